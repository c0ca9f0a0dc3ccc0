/* Changes of the stored state (growth.h), for the controller's state machine.
 *
 *     ROW_GROWTH    u8 mode, le64 last gid, and the step of each slot. The first `grow on` writes the row. */
#ifndef RGKV_CTRL_GROWTH_RECORD_H
#define RGKV_CTRL_GROWTH_RECORD_H

#include "ctrl/growth/growth.h"

#define ROW_GROWTH 'w'

void ctrl_apply_growth(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r);
/* Call it after each successful command of an administrator. If the command places data, balancing pauses (P102). */
void growth_note_command(struct ctrl *c, const struct ctrl_command *k);
void growth_store(struct ctrl *c); /* Writes the row. The view gets a new version, so steps in flight become stale. */
void growth_load(struct ctrl *c, struct reader *key, struct reader *value); /* An error clears value->ok. */

#endif
