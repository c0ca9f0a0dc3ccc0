/* What the controller's leader knows about each machine, for texts and the status. All queries are pure. */
#ifndef RGKV_CTRL_MACHINES_ROLES_H
#define RGKV_CTRL_MACHINES_ROLES_H

#include "ctrl/growth/growth.h"
#include "ctrl/machines/machines.h"
#include "ctrl/plan/plan.h"

/* The spares that a status text has already proposed for other machines, so that it proposes none twice. */
struct offered_spares {
    uint64_t *nodes;
    unsigned n;
};

/* The *fleet* is all machines of the cluster at one moment. Its pointers are valid until the next command or report. */
struct fleet {
    const struct ctrl_view *view;
    const struct ctrl_plan *plan;
    const struct machines *stored; /* The policy and the records. */
    const struct growth_state *growth;
    uint64_t now_us;
    struct offered_spares offered; /* These spares count as taken. */
};
struct fleet fleet_of(const struct ctrl_view *v, const struct ctrl_plan *p, uint64_t now_us); /* `p` is not NULL. */
/* Returns the next higher node id among members, records and reports. Pass 0 for the first; 0 is the end. */
uint64_t fleet_next(const struct fleet *f, uint64_t after_node);
const char *fleet_addr(const struct fleet *f, uint64_t node);            /* "" for an unknown node. */
bool fleet_share_machine(const struct fleet *f, uint64_t a, uint64_t b); /* As plan_share_machine(). */

enum machine_role {
    ROLE_VOTER,
    ROLE_COPYING,   /* It catches up in some group. */
    ROLE_NON_VOTER, /* It waits for one more machine, to keep the voters odd. See ctrl_member.non_voter. */
    ROLE_SPARE,     /* It is in no group. It may be silent. */
    ROLE_LEAVING,
    ROLE_REMOVED, /* It may still run. */
};
enum machine_role fleet_role(const struct fleet *f, uint64_t node);
/* Returns a spare that cannot replace `old` because its machine would get two votes in a group (P93), or 0. */
uint64_t fleet_spare_beside_member(const struct fleet *f, uint64_t old);
const char *machine_role_word(enum machine_role role);
/* True for a silent node that is in no group, and at whose address another node has run since. Lists leave it out. */
bool fleet_is_superseded(const struct fleet *f, uint64_t node);
/* True if a node that could join a group reports, but does not reply to the probes of the controller's leader. */
bool fleet_port_is_closed(const struct fleet *f, uint64_t node);
bool fleet_disk_is_unusable(const struct fleet *f, uint64_t node); /* The node reports DISK_UNUSABLE. */
/* True if the node's disk is unusable, or has no room for the repair of a copy. */
bool fleet_disk_refuses_copies(const struct fleet *f, uint64_t node);
/* True for a spare that runs, has an open port and a usable disk, and is not promised to another machine. */
bool fleet_is_free_spare(const struct fleet *f, uint64_t node);
uint64_t fleet_spare_for(const struct fleet *f, uint64_t node); /* The spare that can replace `node` now, or 0. */
/* Returns the machine that would join the group if it had *ret_needed_bytes free, or 0. */
uint64_t fleet_spare_without_room(const struct fleet *f, const struct ctrl_group *g, uint64_t *ret_needed_bytes);

/* Whether and when a machine that is silent or refuses copies will be replaced, and by which spare. */
struct healing {
    enum healing_state {
        HEALING_OFF,
        HEALING_NOT_NEEDED,  /* The controller's leader or a group's leader hears it, or it is in no group. */
        HEALING_STEP_WAITS,  /* The machine has only the new member of a step of growth (P137). */
        HEALING_NO_MAJORITY, /* One of its groups has no leader, so the healing time does not run. */
        HEALING_NO_SPARE,
        HEALING_NO_ROOM,     /* `spare` has less than `needed_bytes` free. */
        HEALING_PORT_CLOSED, /* The port of `spare` is closed. */
        HEALING_DUE,         /* `spare` replaces it in `left_us`. */
        HEALING_RUNS,        /* `spare` is replacing it, perhaps on a command. A forced removal has no spare. */
        /* With growth, if no spare can replace the machine: */
        HEALING_DRAIN_DUE, /* It drains in `left_us`. `needed_bytes`: the room that the other machines lack. */
        HEALING_DRAINS,    /* Its copies are going to the other machines. */
    } state;
    uint64_t spare; /* A node id. With HEALING_OFF it is a machine that `replace` would accept, or 0. */
    uint64_t left_us, needed_bytes;
};
struct healing fleet_healing(const struct fleet *f, uint64_t node);
/* If the departure of `node` waits for an administrator, this appends why, and the writes to control files that
 * would help. Returns a spare that could take over from a blocked successor, or 0. */
uint64_t fleet_print_obstacle(const struct fleet *f, uint64_t node, struct buf *sentence, struct buf *commands);

#endif
