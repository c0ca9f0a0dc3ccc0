/* Turns the outcome of a command into its exit code. */
#ifndef RGKV_FUSE_COMMAND_OUTCOME_H
#define RGKV_FUSE_COMMAND_OUTCOME_H

#include "fuse/cli/command/command.h"

/* Prints the lines of `why` after an error, releases it, and returns the exit code. */
int command_end(enum rgkv_err err, struct buf *why);
/* Flushes the standard output. Returns `code`, but COMMAND_WRONG in place of a success whose output is lost. */
int command_finish(int code);

#endif
