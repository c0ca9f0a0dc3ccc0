/* Which nodes run on one machine, as the controller's leader knows it (P93). Each node reports a *machine id*
 * (server/machine_id.h), and the inventory remembers that id while the node is silent. */
#ifndef RGKV_CTRL_PLAN_MACHINES_H
#define RGKV_CTRL_PLAN_MACHINES_H

#include "ctrl/plan/plan.h"

/* 0: the node reports no machine, or is not known. A reboot changes the id of all nodes of the machine. */
uint64_t plan_machine_id(const struct ctrl_plan *p, uint64_t node, uint64_t now_us);

/* True if the two nodes count as one machine. If the whole cluster runs on one machine, each
 * node counts as a machine of its own. Node 0 shares a machine with no node. */
bool plan_share_machine(const struct ctrl_plan *p, const struct ctrl_view *v, uint64_t a, uint64_t b, uint64_t now_us);

/* The voters of one group. */
struct plan_votes {
    unsigned voters;
    unsigned n_up;
    uint64_t up[MEMBERS_MAX]; /* The node of each voter that the group can rely on. 0: the node is not known. */
};
/* How many more machines may fail, whichever they are, while the group keeps its majority. */
unsigned plan_machines_may_fail(const struct ctrl_plan *p, const struct ctrl_view *v, const struct plan_votes *votes,
                                uint64_t now_us);

#endif
