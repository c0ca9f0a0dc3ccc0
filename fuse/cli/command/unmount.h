/* rgkvfs umount: unmounts. For a volume it then waits for the mount's report (handover/unmount.h). */
#ifndef RGKV_FUSE_COMMAND_UNMOUNT_H
#define RGKV_FUSE_COMMAND_UNMOUNT_H

#include "fuse/cli/command/command.h"
#include "fuse/host/mountpoint.h"

int command_unmount(const struct invocation *in); /* Returns the exit code. */

/* Connects to a socket of that mount with a function of handover/socket.h. Returns a descriptor, or -1 with errno. */
int unmount_connect(const struct mounted *there, int (*connect_to)(int dir, dev_t device));
int unmount_report(const char *path, int code, const char *sentence); /* Prints an error, and returns `code`. */

#endif
