/* The parts of `rgkvfs recover`: recover.c gives orders to running nodes, recover_local.c treats a node that has no
 * peers and therefore exits on damage, and recover_export.c makes old copies readable. */
#ifndef RGKV_FUSE_ADMIN_RECOVER_H
#define RGKV_FUSE_ADMIN_RECOVER_H

#include "fuse/cli/command/command.h"

bool recover_is_service_dir(const char *dir); /* True for any path to the data directory of the service rgkvd. */
int recover_local(const struct invocation *in, const char *dir); /* Returns the exit code. */
/* Makes a private store below `dir` for each old copy in the data directory `data`. With `all` it does so for the
 * current copies too. The controller's copies are left out. Returns the exit code. */
int recover_export(const char *data, const char *dir, bool all);

/* Prints the question, and reads one line without its newline. False: there is no terminal, or no answer. */
bool recover_ask(const char *question, struct buf *answer);
/* True with --yes, or if the user answers yes. Otherwise it prints that nothing was changed. */
bool recover_is_confirmed(const struct invocation *in);

#endif
