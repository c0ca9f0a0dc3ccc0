/* The place of the node's data. --data becomes a bind mount in /etc/fstab (loop/data_disk.h). */
#ifndef RGKV_FUSE_SETUP_DATA_DIR_H
#define RGKV_FUSE_SETUP_DATA_DIR_H

#include "fuse/cli/setup/host.h"

/* Makes the bind mount of /etc/fstab, and reloads `h` with host_read(). Fails while the data's disk is missing. */
MUST_USE enum rgkv_err data_dir_open(struct host *h, struct buf *why);
/* Validates the DIR of --data, which may be NULL or already hold a node's data. Changes nothing on the machine. If DIR
 * needs a bind mount, the function stores DIR in h->new_dir for data_dir_bind(), and reloads `h` with host_read(). */
MUST_USE enum rgkv_err data_dir_choose(struct host *h, const char *given, const char *mountpoint, struct buf *why);
MUST_USE enum rgkv_err data_dir_bind(const struct host *h, struct buf *why); /* Binds h->new_dir, if any. */
void data_dir_print(void); /* Prints the data's path and free space. */

#endif
