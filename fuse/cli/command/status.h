/* The commands that report on the cluster, as text or as JSON. Each returns the exit code. */
#ifndef RGKV_FUSE_COMMAND_STATUS_H
#define RGKV_FUSE_COMMAND_STATUS_H

#include "base/json.h"
#include "fuse/cli/command/command.h"

int command_status(const struct invocation *in);
int command_health(const struct invocation *in);
int command_rows(const struct invocation *in); /* nodes, shards and moves */
int command_locks(const struct invocation *in);

/* Returns the output of `health --json`. NULL: the file cannot be read, and errno says why. */
json_t *command_health_json(const char *mount);

#endif
