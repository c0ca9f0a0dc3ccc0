/* The planner's part of a recovery after a lost majority; ctrl/recovery.h draws it. */
#ifndef RGKV_CTRL_PLAN_RECOVERY_H
#define RGKV_CTRL_PLAN_RECOVERY_H

#include "ctrl/plan/plan_state.h"

void plan_recovery(struct plan_round *r);
/* True if a running recovery lacks a report of this group's shards. */
bool plan_recovery_awaits(const struct ctrl_plan *p, const struct ctrl_view *v, const struct ctrl_group *g,
                          uint64_t now_us);
/* True if all nodes of the group answer, and none has data of it: the group has left in the lost part of the
 * controller's log. */
bool plan_recovery_is_dissolved(const struct ctrl_plan *p, const struct ctrl_view *v, const struct ctrl_group *g,
                                uint64_t now_us);

/* A *rival* is a copy of a shard that may have changes which the shard's holder lacks (P151). */
struct plan_rival { /* {0} is before the first. */
    uint64_t gid;
    const struct ctrl_report_shard *copy;
    unsigned group_at, shard_at;
};
/* Advances the iterator `at` to the next rival, or returns false if none is left. The result is reliable once all
 * groups have reported, and no shard is in doubt. */
bool plan_recovery_next_rival(const struct ctrl_plan *p, const struct ctrl_view *v, uint64_t now_us,
                              struct plan_rival *at);
/* True if only rivals keep the recovery from ending, and none of them is served any more. */
bool plan_recovery_awaits_user(const struct ctrl_plan *p, const struct ctrl_view *v, uint64_t now_us);

#endif
