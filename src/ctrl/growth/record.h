/* Changes of the stored state (growth.h), for the controller's state machine.
 *
 *     ROW_GROWTH    u8 mode, le64 last gid, and the step of each slot. The first `grow on` writes the row.
 *                   An empty SLOT_ASIDE is left out. */
#ifndef RGKV_CTRL_GROWTH_RECORD_H
#define RGKV_CTRL_GROWTH_RECORD_H

#include "ctrl/growth/growth.h"

#define ROW_GROWTH 'w'

void ctrl_apply_growth(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r);
/* Call it after each successful command of an administrator. If the command places data, balancing pauses (P102). */
void growth_note_command(struct ctrl *c, const struct ctrl_command *k);
/* Call it when a machine's healing has begun or was cancelled. If a step adds a member to one of that machine's groups,
 * the new member replaces the dead member for as long as the healing lasts (P137). */
void growth_redirect_joiners(struct ctrl *c, struct ctrl_result *r);
void growth_store(struct ctrl *c); /* Writes the row. The view gets a new version, so steps in flight become stale. */
void growth_load(struct ctrl *c, struct reader *key, struct reader *value); /* An error clears value->ok. */

#endif
