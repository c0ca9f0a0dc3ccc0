/* Advice for words that users know from Docker and ZFS, and that rgkvfs lacks or uses for something else. Pure. */
#ifndef RGKV_FUSE_FRAME_HINTS_H
#define RGKV_FUSE_FRAME_HINTS_H

#include "base/bytes.h"

/* Appends "; " and what to run instead of `rgkvfs COMMAND WORD`. COMMAND is "" for an unknown command, and otherwise
 * "volume" or "plugin". Returns false if there is no advice for the word. */
bool hints_for_unknown(const char *command, const char *word, struct buf *why);
/* Returns advice if the command needs the number of a group or shard, but its first word is none. Otherwise returns
 * NULL. `word` is NULL if the command has no words. */
const char *hints_for_misuse(const char *command, const char *word);

#endif
