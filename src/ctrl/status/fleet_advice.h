/* Problems and advice in terms of whole machines: votes, spares and healing (ctrl/machines/roles.h). The functions need
 * the plan. */
#ifndef RGKV_CTRL_STATUS_FLEET_ADVICE_H
#define RGKV_CTRL_STATUS_FLEET_ADVICE_H

#include "ctrl/status/status.h"

void judge_fleet(struct status *s);
/* Appends to the advice and the commands how the silent machine is replaced. */
void advise_replacement(struct status *s, const struct status_machine *m, struct problem *p);
/* Rewrites the notices of silent spares for the text of `status`. Such a machine may have died as a member and been
 * drained, so the text calls it unused. The JSON keeps the word "spare". */
void reword_silent_spares(struct status *s);

#endif
