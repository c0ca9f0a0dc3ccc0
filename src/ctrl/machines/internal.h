/* The inside of the planner for machines. Each section calls only those above it. */
#ifndef RGKV_CTRL_MACHINES_INTERNAL_H
#define RGKV_CTRL_MACHINES_INTERNAL_H

#include "ctrl/machines/watch.h"
#include "ctrl/plan/plan_state.h"

#define US_PER_S UINT64_C(1000000)
#define STALLED_US (10 * US_PER_S) /* The planner stops waiting for a copy that has been stalled this long. */
#define SUCCESSOR_TIMEOUT_US (300 * US_PER_S) /* A copy that has taken hours should outlive a reboot. */

/* ---- fleet.c: facts of this moment ---- */

/* A *seat* is a node's membership in one group or in the controller. An iteration begins with {0}. */
struct seat {
    unsigned next;
    struct ctrl_group group;
    const struct ctrl_member *member; /* It points into `group`. */
    struct plan_leader leader;
};
bool fleet_next_seat(const struct fleet *f, uint64_t node, struct seat *s);

struct seat_counts {
    unsigned all;
    unsigned data;  /* Seats in data groups that are not leaving. */
    unsigned votes; /* Seats in the state CTRL_MEMBER_IN. */
};
struct seat_counts fleet_seats(const struct fleet *f, uint64_t node);
/* The seats in which the node joins for a step of growth. Healing leaves those seats to growth/verdict.h, so that the
 * copy outlives the node's absence (P137). 0 for a node that is being removed. */
unsigned fleet_seats_of_steps(const struct fleet *f, uint64_t node);
bool fleet_has_own_seats(const struct fleet *f, uint64_t node); /* It has other seats, which healing would replace. */

const struct plan_node *fleet_report(const struct fleet *f, uint64_t node); /* NULL: the node is silent. */
enum machine_phase fleet_phase(const struct fleet *f, uint64_t node);
bool fleet_departs(const struct fleet *f, uint64_t node);
bool fleet_hears(const struct fleet *f, uint64_t node);           /* The controller's or a group's leader hears it. */
bool fleet_has_majorities(const struct fleet *f, uint64_t node);  /* Each of the node's groups has a leader. */
uint64_t fleet_predecessor(const struct fleet *f, uint64_t node); /* The node that `node` is replacing, or 0. */
/* Returns the node that now runs at the address of the silent `node`, or 0. */
uint64_t fleet_reinstalled_as(const struct fleet *f, uint64_t node);
bool fleet_takes_address(const struct fleet *f, uint64_t node); /* A member on another node has this node's address. */
/* Returns a member of the group that is on the machine of `node`, or whose planned successor is; else NULL. The member
 * `replaced`, which may be NULL, and its successor do not count. */
const struct ctrl_member *fleet_member_beside(const struct fleet *f, const struct ctrl_group *g, uint64_t node,
                                              const struct ctrl_member *replaced);
/* True if `node` as the successor of `old` would give its machine a second member in some group. */
bool fleet_would_double(const struct fleet *f, uint64_t old, uint64_t node);
/* True while the node has to delete an earlier replica of the group. */
bool fleet_must_delete(const struct fleet *f, uint64_t node, const struct ctrl_group *g);
bool fleet_sizes(const struct fleet *f, const struct ctrl_group *g); /* True if the policy decides the group's size. */
/* True if the member's node is silent, or its leader has missed it for seconds. One late heartbeat does not count. */
bool fleet_member_is_down(const struct fleet *f, const struct ctrl_group *g, const struct ctrl_member *m);
/* The fault of its disk or copy that keeps a learner from getting a vote (health_may_vote()), as a phrase; or NULL. */
const char *fleet_member_fault(const struct fleet *f, const struct ctrl_group *g, uint64_t member);
bool fleet_member_caught_up(const struct plan_leader *l, uint64_t member);
bool fleet_member_votes(const struct plan_leader *l, uint64_t member);

/* ---- disks.c ---- */

uint64_t fleet_copy_bytes(const struct fleet *f, const struct plan_leader *l); /* The estimated size of a copy. */
/* The free space that the node needs for copies of `bytes`. `n` may be NULL. */
uint64_t fleet_needed_bytes(const struct fleet *f, const struct plan_node *n, uint64_t bytes);
bool fleet_needs_healing(const struct fleet *f, uint64_t node); /* Nobody hears the node, or its disk refuses copies. */
bool fleet_all_members_store(const struct fleet *f, uint64_t node);

/* ---- watch.c ---- */

bool machines_watch_sample(struct ctrl_plan *p, const struct fleet *f); /* False: no round of planning is due yet. */
struct machine_watch fleet_watch(const struct fleet *f, uint64_t node); /* {0} if it is not watched. */
bool fleet_port_is_unknown(const struct fleet *f, uint64_t node);       /* The probes of its port have no result yet. */
bool fleet_is_overdue(const struct fleet *f, uint64_t node);            /* Its healing time has passed. */

/* ---- choice.c ---- */

struct candidate {
    enum fitness { /* From worst to best. */
                   FIT_NEVER,
                   FIT_NO_ROOM,
                   FIT_PORT_CLOSED,
                   FIT_SOON, /* The node's port is being probed, or it must first delete an earlier replica. */
                   FIT_NOW,
    } fitness;
    uint64_t node; /* 0 with FIT_NEVER. */
    uint64_t needed_bytes;
};
bool fleet_is_dedicated_controller(const struct fleet *f, uint64_t node); /* No controller is in a data group. */
/* These judge `node` as a further member of the group, or as the successor of `old` in the groups that `node` lacks. */
struct candidate fleet_judge_member(const struct fleet *f, const struct ctrl_group *g, uint64_t node);
struct candidate fleet_judge_successor(const struct fleet *f, uint64_t old, uint64_t node);
struct candidate fleet_best_member(const struct fleet *f, const struct ctrl_group *g);
struct candidate fleet_best_successor(const struct fleet *f, uint64_t old); /* Never the present successor of `old`. */

/* ---- groups.c ---- */

/* Steps are commands; one with op 0 is no step. */
struct ctrl_command fleet_step(const struct fleet *f, enum machines_action action, uint64_t node);
struct ctrl_command fleet_group_step(const struct fleet *f, const struct ctrl_group *g);
bool fleet_majority_remains(const struct plan_leader *l, uint64_t without_member);

#endif
