/* The disk of the service's data. The unit's user can write only to DATA_DIR, so another disk is mounted there, or a
 * line in /etc/fstab binds one of its directories there.
 *
 * DATA_DISK_RECORD names the mount point of the file system that had the data at the last start. The record is a path,
 * because device numbers change between boots, and a new disk has another UUID. The file is outside of /var, which may
 * be on the data disk, and outside of /etc/rgkvfs, which people copy to other machines. */
#ifndef RGKV_LOOP_DATA_DISK_H
#define RGKV_LOOP_DATA_DISK_H

#include <limits.h>

#include "base/bytes.h"

#define DATA_LINK "/var/lib/rgkv" /* systemd makes this link to DATA_DIR. */
#define DATA_PARENT "/var/lib/private"
#define DATA_DIR DATA_PARENT "/rgkv"
#define DATA_DISK_RECORD "/etc/rgkvd-disk"
#define DATA_DISK_FSTAB "/etc/fstab"

struct data_disk {
    char dir[PATH_MAX];         /* The data's directory: DATA_DIR, DATA_LINK, or the source of the bind mount. */
    char mount_point[PATH_MAX]; /* The mount point of the file system that has `dir` now. */
    char recorded[PATH_MAX];    /* The content of DATA_DISK_RECORD, or "". */
    char unmounted[PATH_MAX];   /* A mount point of /etc/fstab that `dir` needs and that is not mounted, or "". */
    bool is_bound;              /* `dir` is the source of the bind mount. */
    bool has_node;              /* `dir` has a manifest. */
};

const char *data_disk_service_dir(void);       /* DATA_LINK, or DATA_DIR if only that exists. */
void data_disk_probe(struct data_disk *ret_d); /* Changes nothing. */
/* True if a node with its data in `dir` would need a mount point of /etc/fstab that is not mounted. */
bool data_disk_is_unmounted(const char *dir, char ret_mount_point[static PATH_MAX]);
/* Returns the mount point of the disk that the node must wait for, or NULL. Pure. */
const char *data_disk_missing(const struct data_disk *d);
void data_disk_explain(const struct data_disk *d, struct buf *out); /* Appends two sentences on a missing disk. */
bool data_disk_is_in_use(const char *dir);                          /* True if a node has locked `dir`. */
/* Bind-mounts `dir` at DATA_DIR, in place of what is mounted there. On failure returns IO, with a sentence in `why`. */
MUST_USE enum rgkv_err data_disk_bind(const char *dir, struct buf *why);

bool path_is_within(const char *path, const char *dir); /* Compares the strings. Also true for equal paths. */
bool path_is_same_file(const char *a, const char *b);
bool path_is_mount_point(const char *path);

#endif
