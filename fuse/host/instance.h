/* The settings file of one instance of rgkvfs@.service. Its name is the mount point as systemd escapes it, which is
 * easy to get wrong: the mount point /srv/my-db has the file rgkvfs@srv-my\x2ddb. */
#ifndef RGKV_FUSE_HOST_INSTANCE_H
#define RGKV_FUSE_HOST_INSTANCE_H

#include "loop/config_file.h"

/* `argv` is the command line that `c` was read from. INVALID: it names an instance's file that is missing, and a
 * misspelt file in the same directory has settings that the mount would lack. `why` then has the command that renames
 * that file. */
MUST_USE enum rgkv_err instance_check_file(const struct config *c, int argc, char **argv, struct buf *why);

#endif
