/* `status` and `check` without a mount. */
#ifndef RGKV_FUSE_COMMAND_UNMOUNTED_H
#define RGKV_FUSE_COMMAND_UNMOUNTED_H

#include "fuse/cli/command/command.h"
#include "fuse/host/target.h"

/* Each prints the state, and returns the exit code that a mount would give. With COMMAND_WRONG the state is not known,
 * and a sentence is appended to `why`. */
int command_status_unmounted(const struct target *t, const struct invocation *in, struct buf *why);
int command_check_unmounted(const struct target *t, const struct invocation *in, struct buf *why);

#endif
