/* rgkvfs register FILE VALUE -- COMMAND: runs the command under the lease of a registration (registration.h). */
#ifndef RGKV_FUSE_GUARD_REGISTER_COMMAND_H
#define RGKV_FUSE_GUARD_REGISTER_COMMAND_H

#include "fuse/cli/frame/args.h"

int register_command_run(const struct invocation *in); /* Returns the exit status. */

#endif
