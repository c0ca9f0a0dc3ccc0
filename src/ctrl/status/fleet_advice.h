/* Problems and advice in terms of whole machines: votes, spares and healing (ctrl/machines/roles.h). The functions need
 * the plan. */
#ifndef RGKV_CTRL_STATUS_FLEET_ADVICE_H
#define RGKV_CTRL_STATUS_FLEET_ADVICE_H

#include "ctrl/status/remedy.h"

#define DELETE_FILES "Delete files in the cluster that you no longer need."

void judge_fleet(struct status *s);

/* Each of the following functions adds only the remedies that can work at this moment, so perhaps none. */

void advise_token(const struct status *s, struct problem *p, const char *sentence); /* To connect a machine. */
void advise_deleting(const struct status *s, uint64_t node, struct problem *p);     /* To relieve this node's disk. */
void advise_removal(const struct status *s, uint64_t node, struct problem *p, const char *sentence);
void advise_successor(const struct status *s, uint64_t node, struct problem *p); /* To replace a machine that runs. */
void advise_member_replacement(const struct status *s, uint64_t gid, const struct ctrl_member *m, struct problem *p);
/* Says how the silent machine is replaced. */
void advise_replacement(struct status *s, const struct status_machine *m, struct problem *p);

/* Rewrites the notices of silent spares for the text of `status`. Such a machine may have died as a member and been
 * drained, so the text calls it unused. The JSON keeps the word "spare". */
void reword_silent_spares(struct status *s);

#endif
