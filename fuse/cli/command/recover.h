/* The two halves of `rgkvfs recover`: recover.c gives orders to running nodes, and recover_local.c treats a node that
 * has no peers and therefore exits on damage. */
#ifndef RGKV_FUSE_COMMAND_RECOVER_H
#define RGKV_FUSE_COMMAND_RECOVER_H

#include <limits.h>

#include "fuse/cli/command/command.h"

/* Finds the data directory of a node without peers: the user's private store if `is_private` is set, and otherwise
 * this machine's service. False: there is no such node. */
bool recover_find_local(bool is_private, char ret_dir[static PATH_MAX]);
int recover_local(const struct invocation *in, const char *dir); /* Returns the exit code. */

/* Prints the question, and reads one line without its newline. False: there is no terminal, or no answer. */
bool recover_ask(const char *question, struct buf *answer);
/* True with --yes, or if the user answers yes. Otherwise it prints that nothing was changed. */
bool recover_is_confirmed(const struct invocation *in);

#endif
