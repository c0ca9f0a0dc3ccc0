/* rgkvfs status, join, …: the control files as commands. Each reads or writes one file below .ctrl;
 * only `rgkvfs lock` is different (guard/lock_command.h). */
#ifndef RGKV_FUSE_COMMAND_H
#define RGKV_FUSE_COMMAND_H

#include "base/bytes.h"

/* The exit codes: success; refused or degraded; the cluster does not answer; wrong usage or no mount. */
enum { COMMAND_OK, COMMAND_REFUSED, COMMAND_DOWN, COMMAND_WRONG };

/* True if the command line is a command. `rgkvfs status`, alone or before -o, -f or -d, is a mount if a directory has
 * that name. */
bool command_is(int argc, char *const *argv);
int command_run(int argc, char *const *argv);
/* Appends a hint if a command was typed as an option, like --status. */
void command_meant(int argc, char *const *argv, struct buf *out);
extern const char command_usage[];

#endif
