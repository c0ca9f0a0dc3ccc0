/* Shards that have fewer copies than others, and the commands that lead to them. */
#ifndef RGKV_CTRL_STATUS_COPIES_H
#define RGKV_CTRL_STATUS_COPIES_H

#include "ctrl/status/status.h"

void judge_copies(struct status *s);
void copies_print_metrics(const struct status *s, struct buf *out);
/* Appends a sentence if a join, leave or move gives shards fewer copies than they have. The view may be from before
 * the command or from just after it. */
void copies_print_warning(const struct ctrl_view *v, const struct ctrl_command *command, struct buf *out);

#endif
