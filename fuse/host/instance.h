/* The settings file of one instance of rgkvfs@.service. Its name is the mount point as systemd escapes it, which is
 * easy to get wrong: the mount point /srv/my-db has the file rgkvfs@srv-my\x2ddb. */
#ifndef RGKV_FUSE_HOST_INSTANCE_H
#define RGKV_FUSE_HOST_INSTANCE_H

#include "fuse/host/options.h"
#include "loop/config_file.h"

bool instance_is_this_process(void); /* True in the mount that rgkvfs@.service runs. */
/* Appends the instance's name for an absolute mount point, as `systemd-escape --path` prints it. */
void instance_put_name(const char *mountpoint, struct buf *out);
const char *instance_put_mountpoint(const char *instance, struct buf *out); /* The reverse. Returns the string. */

/* `argv` is the command line that `c` and `o` were read from. If it names an instance's file that is missing, the
 * function looks in the same directory for files with settings that this mount lacks. INVALID: such a file is evidently
 * meant for this mount, and `why` has the command that renames the file. c->notes gets a warning line for each file
 * that may be meant for this mount. */
MUST_USE enum rgkv_err instance_check_file(struct config *c, const struct options *o, int argc, char **argv,
                                           struct buf *why);

#endif
