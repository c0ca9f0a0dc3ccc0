/* The commands that report on the cluster, as text or as JSON. Each returns the exit code. */
#ifndef RGKV_FUSE_COMMAND_STATUS_H
#define RGKV_FUSE_COMMAND_STATUS_H

#include "fuse/cli/command/command.h"

int command_status(const struct invocation *in);
int command_health(const struct invocation *in);
int command_rows(const struct invocation *in); /* nodes, shards and moves */
int command_locks(const struct invocation *in);

#endif
