/* Open damages in the control file `verify` (rgkvfs-ctrl(5)), and the sentence that `status` shares with it. */
#ifndef RGKV_CTRL_REPAIR_TEXT_H
#define RGKV_CTRL_REPAIR_TEXT_H

#include "ctrl/repair/repair_plan.h"

void repair_print(const struct fleet *f, struct buf *out); /* A line for each open or newly reported damage. */
/* One sentence without a full stop: the member, the cause, and what the repair waits for. The damage is open. */
void repair_print_damage(const struct fleet *f, const struct copy_damage *d, struct buf *out);
/* True, with a sentence, if a plain `repair` would start nothing, and some damage needs `repair force`. */
bool repair_refuses_without_force(const struct fleet *f, struct buf *why);

#endif
