/* The health of members, as the controller's leader knows it from reports (P84). */
#ifndef RGKV_CTRL_PLAN_HEALTH_H
#define RGKV_CTRL_PLAN_HEALTH_H

#include "base/health.h"
#include "ctrl/plan/plan.h"

struct plan_node;

/* A member is silent if the leader of its group does not hear it, or if its replica has halted. In a group without a
 * leader, a member is silent unless its node reports the member's replica. */
struct member_health plan_member_health(const struct ctrl_plan *p, const struct ctrl_group *g, uint64_t member,
                                        uint64_t now_us);
static inline enum ailment plan_member_ailment(const struct ctrl_plan *p, const struct ctrl_group *g, uint64_t member,
                                               uint64_t now_us)
{
    return plan_member_health(p, g, member, now_us).cause;
}

/* The signs that all members on the node share, as of its last report. */
struct member_signs plan_node_signs(const struct plan_node *n);

#endif
