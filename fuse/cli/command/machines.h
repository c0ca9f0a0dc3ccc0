/* The commands for whole machines. They use .ctrl/machines, and return the exit code. The controller does the work, so
 * an interrupted command only stops showing it. */
#ifndef RGKV_FUSE_COMMAND_MACHINES_H
#define RGKV_FUSE_COMMAND_MACHINES_H

#include "fuse/cli/command/command.h"

int command_machines(const struct invocation *in);
int command_remove(const struct invocation *in);
int command_replace(const struct invocation *in);
int command_copies(const struct invocation *in);
int command_heal(const struct invocation *in);
int command_grow(const struct invocation *in);

/* Shows progress until the node at `addr` ("host:port", as it announces itself) has its lasting role. Then it prints
 * that role, the room that the node adds, and how many machines may fail. It does not wait for balancing. It fails with
 * a message if the node does not report, was removed, lacks room or has a closed port, or if the cluster stays silent.
 * `is_kept_spare`: the node runs with --spare. */
int command_await_machine(const char *mount, const char *addr, bool is_kept_spare);

#endif
