/* The inside of the judgement. status.c collects the facts, and then calls these functions, which add the problems. */
#ifndef RGKV_CTRL_STATUS_JUDGE_H
#define RGKV_CTRL_STATUS_JUDGE_H

#include "ctrl/plan/plan_state.h"
#include "ctrl/status/outage_advice.h"
#include "ctrl/status/phrase.h"
#include "ctrl/status/status.h"

void judge_groups(struct status *s); /* The plan may be NULL; the others need it. */
void judge_machines(struct status *s);
void judge_ports(struct status *s); /* It runs after all that can explain a missed probe. */
void judge_disks(struct status *s);
void judge_damage(struct status *s); /* Call after all judges that describe a damaged copy in more detail. */
void judge_limits(struct status *s);
void judge_moves(struct status *s);
void judge_releases(struct status *s);
void judge_secrets(struct status *s);

/* Appends a clause for each member that runs but cannot store because of its disk. Returns their number. */
unsigned print_stopped_members(const struct status *s, const struct status_group *g, struct buf *out);

/* "old" or "new": which cluster secret the node has while that is renewed. NULL: no renewal is in progress. */
const char *secret_word(const struct plan_node *n, uint64_t new_secret);
uint64_t secret_being_introduced(const struct ctrl_plan *p, uint64_t now_us); /* Its number, or 0. */

#endif
