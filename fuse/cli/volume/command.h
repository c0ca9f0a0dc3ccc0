/* rgkvfs volume VERB ARGUMENT... [MOUNTPOINT]. A verb (verb.h) parses, prints and draws; fuse/catalog does the work. */
#ifndef RGKV_FUSE_CLI_VOLUME_COMMAND_H
#define RGKV_FUSE_CLI_VOLUME_COMMAND_H

#include "fuse/cli/frame/args.h"

/* The words of `in` are not parsed yet. INVALID: wrong usage. UNREACHABLE: the cluster does not answer. */
MUST_USE enum rgkv_err volume_command_run(const struct invocation *in, struct buf *why);
/* Prints the help of that verb, or that of the command if `word` is NULL or no verb. */
void volume_command_help(const char *word);

#endif
