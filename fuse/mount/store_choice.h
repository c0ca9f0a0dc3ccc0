/* Decides where the files of a mount without controllers are: in this machine's cluster, or in a private store. */
#ifndef RGKV_FUSE_MOUNT_STORE_CHOICE_H
#define RGKV_FUSE_MOUNT_STORE_CHOICE_H

#include "fuse/host/options.h"
#include "loop/config_file.h"

/* For options that name no controllers. On a machine that belongs to a cluster, a volume without data= or the source
 * `none` gets that cluster's controllers and key in `o`. The mount is refused if the private store has that
 * volume and was not taken over, or if this user cannot read the cluster's key. Any private mount on such a machine
 * gets one line on the standard error.
 *
 * INVALID: the mount must not begin, and `why` has the remedy. Other errors: the private store cannot be examined. */
MUST_USE enum rgkv_err store_choose(struct config *c, struct options *o, struct buf *why);

#endif
