/* rgkvfs lock FILE -- COMMAND: takes the lock as flock(1) does, and runs the command under it (supervise.h). */
#ifndef RGKV_FUSE_GUARD_LOCK_COMMAND_H
#define RGKV_FUSE_GUARD_LOCK_COMMAND_H

#include "fuse/cli/frame/args.h"

int lock_command_run(const struct invocation *in); /* The first operand is FILE. Returns the exit status. */

#endif
