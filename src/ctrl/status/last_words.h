/* The remedy in the last log line of a node that exits because of its data. A command ends the line, after "run: ".
 * Pure. */
#ifndef RGKV_CTRL_STATUS_LAST_WORDS_H
#define RGKV_CTRL_STATUS_LAST_WORDS_H

#include "ctrl/status/status.h"

/* Ends the message about a lost file that holds the node's identity. */
#define LAST_WORDS_IDENTITY                                                                                            \
    ": put that file back. A node has lost its identity without it. If it has no peers, restore a backup into a new "  \
    "cluster. Otherwise get a token on another machine, and run: rgkvfs connect --fresh - MOUNTPOINT"

void last_words_put_recovery(const char *data_dir, struct buf *line); /* Ends the message about a damaged copy. */
/* Replaces the problem's advice with the remedies in the last line of a private store's node. */
void last_words_advise(struct bytes line, struct problem *p);

#endif
