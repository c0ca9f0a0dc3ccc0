/* rgkvfs umount: unmounts. For a volume it then waits for the mount's report (handover/unmount.h). */
#ifndef RGKV_FUSE_COMMAND_UNMOUNT_H
#define RGKV_FUSE_COMMAND_UNMOUNT_H

#include "fuse/command/command.h"

int command_unmount(const struct invocation *in); /* Returns the exit code. */

#endif
