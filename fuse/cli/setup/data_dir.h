/* init and connect: the place of the node's data. --data becomes a bind mount in /etc/fstab (loop/data_disk.h). */
#ifndef RGKV_FUSE_SETUP_DATA_DIR_H
#define RGKV_FUSE_SETUP_DATA_DIR_H

#include "fuse/cli/setup/host.h"

/* Refuses while the data's disk is missing. Otherwise it makes the bind mount of /etc/fstab, and reads `h` anew. */
MUST_USE enum rgkv_err data_dir_open(struct host *h, struct buf *why);
/* Checks the DIR of --data, which may be NULL, and changes nothing. `ret_dir` is "" if no bind mount is to be made. */
MUST_USE enum rgkv_err data_dir_choose(const char *given, const char *mountpoint, char ret_dir[static PATH_MAX],
                                       struct buf *why);
MUST_USE enum rgkv_err data_dir_bind(const char *dir, struct buf *why); /* Takes the result of data_dir_choose(). */
void data_dir_print(void);                                              /* Prints the data's path and free space. */

#endif
