/* rgkvfs status, join, …: recognizes a command, parses its arguments and prints its help. The commands themselves are
 * listed in table.c. */
#ifndef RGKV_FUSE_COMMAND_H
#define RGKV_FUSE_COMMAND_H

#include "fuse/cli/frame/args.h"

/* The exit codes: success; refused or degraded; the cluster does not answer; wrong usage or no mount. */
enum { COMMAND_OK, COMMAND_REFUSED, COMMAND_DOWN, COMMAND_WRONG };

/* Returns true if the command line is a command, or a misspelling of one. A word before -o, -f or -d is a mount point
 * if a directory has that name. A word that is alone is one only if that directory is empty, and not inside a mount. */
bool command_is(int argc, char *const *argv);
int command_run(int argc, char **argv); /* It reorders argv. Returns the exit code. */
/* Appends a hint if a command was typed as an option, like --status. */
void command_meant(int argc, char *const *argv, struct buf *out);
/* Prints the text of rgkvfs --help. */
void command_print_usage(void);

#endif
