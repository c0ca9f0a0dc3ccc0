/* The place of the node's data. --data becomes a bind mount in /etc/fstab (loop/data_disk.h). */
#ifndef RGKV_FUSE_SETUP_DATA_DIR_H
#define RGKV_FUSE_SETUP_DATA_DIR_H

#include "fuse/cli/setup/host.h"

/* Refuses while the data's disk is missing. Otherwise it makes the bind mount of /etc/fstab, and reads `h` anew. */
MUST_USE enum rgkv_err data_dir_open(struct host *h, struct buf *why);
/* Checks the DIR of --data, which may be NULL, and changes nothing on the machine. DIR may have the data of a node.
 * If DIR needs a bind mount, the function sets h->new_dir, and reads `h` anew. */
MUST_USE enum rgkv_err data_dir_choose(struct host *h, const char *given, const char *mountpoint, struct buf *why);
MUST_USE enum rgkv_err data_dir_bind(const struct host *h, struct buf *why); /* Binds h->new_dir, if any. */
void data_dir_print(void); /* Prints the data's path and free space. */

#endif
