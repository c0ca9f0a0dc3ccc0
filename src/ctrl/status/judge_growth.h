/* Notices and advice in a cluster that grows (ctrl/growth/outlook.h). */
#ifndef RGKV_CTRL_STATUS_JUDGE_GROWTH_H
#define RGKV_CTRL_STATUS_JUDGE_GROWTH_H

#include "ctrl/status/status.h"

#define DIRECTORY_WARNING_PERCENT 85u /* Of the most that a group can hold. */

enum growth_mode status_growth_mode(const struct status *s); /* GROWTH_OFF without a plan. */
void judge_growth(struct status *s);                         /* It needs the plan, and sets s->outlook. */
/* True if balancing replaces a member of the group. Such a change needs no attention. */
bool status_balances_group(const struct status *s, uint64_t gid);
void growth_advise_room(const struct status *s, struct problem *p); /* Extends the advice for a (nearly) full disk. */

#endif
