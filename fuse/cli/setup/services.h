/* Starts and stops the node and the mount. Without systemd the user does that. */
#ifndef RGKV_FUSE_SETUP_SERVICES_H
#define RGKV_FUSE_SETUP_SERVICES_H

#include <limits.h>

#include "fuse/cli/setup/host.h"

struct services {
    bool has_systemd;
    char mountpoint[PATH_MAX]; /* Absolute, and without links. */
    char mount_unit[NAME_MAX + 1];
};

/* Makes the mount point, and checks that the units are installed. The mount point must be empty, or an rgkvfs mount. */
MUST_USE enum rgkv_err services_init(struct services *s, const char *mountpoint, bool with_node, struct buf *why);
/* Refuses if another mount is a service: a first RGKVFS_CONTROLLERS could switch it to the new cluster. */
MUST_USE enum rgkv_err services_check_no_others(const struct services *s, struct buf *why);
bool services_is_mounted(const struct services *s);
/* Refuses a running mount, unless it is of the node's cluster or uses the machine's key file, as after a purge. */
MUST_USE enum rgkv_err services_check_mount_is_own(const struct services *s, const struct host *h, struct buf *why);

/* Both also enable the service. PENDING, without a sentence: there is no systemd, and the process does not run. */
MUST_USE enum rgkv_err services_start_node(const struct services *s, struct buf *why);
MUST_USE enum rgkv_err services_start_mount(const struct services *s, struct buf *why);
/* As services_start_mount(), but does not wait. The service tries again until the cluster answers. */
MUST_USE enum rgkv_err services_queue_mount(const struct services *s, struct buf *why);
/* Both also disable the service, so that a reboot does not start a half-made set-up. */
MUST_USE enum rgkv_err services_stop_node(const struct services *s, struct buf *why);
MUST_USE enum rgkv_err services_stop_mount(const struct services *s, struct buf *why);

/* Prints the commands for those of the two that do not run, and then that of `rgkvfs NEXT MOUNTPOINT`. */
void services_print_commands(const struct services *s, bool node, bool mount, const char *next);

#endif
