/* Adds, replaces and removes whole machines. The controller stores one policy, and a record for
 * each machine. Its leader turns them into changes of the groups' members, one step at a time:
 *
 *                 silent for the healing time,          its successor
 *                 or reinstalled                        votes in a group
 *        ACTIVE ─────────────────────────────▶ HEALING ─────────────────▶ REPLACED
 *        │  ▲ ▲─────────── it returns ────────────┘                           │
 *        │  ├───────────────────── it is in no group: a spare ────────────────┘
 *        │  └── keep ─────────┐
 *        └─ remove, replace ─▶ LEAVING ── it is in no group ──▶ REMOVED
 *
 * A machine whose disk refuses copies counts as silent (P123).
 *
 * record.h changes the stored state, admin.h has the commands, roles.h the queries, and internal.h the planner. */
#ifndef RGKV_CTRL_MACHINES_MACHINES_H
#define RGKV_CTRL_MACHINES_MACHINES_H

#include "ctrl/ctrl.h"

struct machines_policy {
    uint32_t copies; /* The members that each group shall have: 3 or 5. 0: only administrators add members. */
    uint32_t heal_s; /* The *healing time*: a machine is replaced after so much silence. 0: never. */
};

enum machine_phase { MACHINE_ACTIVE, MACHINE_HEALING, MACHINE_REPLACED, MACHINE_LEAVING, MACHINE_REMOVED };

struct machine_record {
    uint64_t node;
    char addr[ADDR_BYTES_MAX];
    enum machine_phase phase;
    uint64_t successor;   /* The node that replaces this one in its groups, or 0. */
    bool successor_named; /* An administrator chose the successor. */
    bool drains;          /* It has no successor, and its copies go to the machines that have room (growth/growth.h). */
    uint32_t silent_s;    /* How long it has been silent, without the time in which a majority was missing. */
};

/* True if the machine is on its way out of all its groups. NULL is an active machine. */
static inline bool machine_departs(const struct machine_record *m)
{
    return m && m->phase != MACHINE_ACTIVE && m->phase != MACHINE_REMOVED;
}

/* True if the machine departs because it has failed, and not by a command. */
static inline bool machine_has_failed(const struct machine_record *m)
{
    return machine_departs(m) && m->phase != MACHINE_LEAVING;
}

struct machines {
    struct machines_policy policy;
    struct machine_record *records; /* Sorted by node. Without a policy, only commands create them. */
    unsigned n_records;
    uint64_t *manual; /* The groups whose size an administrator has set. They heal, but neither grow nor shrink. */
    unsigned n_manual;
    bool placed_by_hand; /* An administrator has changed single members since the number of copies was set. */
};

const struct machines *ctrl_machines(const struct ctrl *c); /* The pointer lives as long as `c`. */
const struct machine_record *machines_record(const struct machines *all, uint64_t node); /* Or NULL. */

static inline bool machines_is_removed(const struct machines *all, uint64_t node)
{
    const struct machine_record *m = machines_record(all, node);
    return m && m->phase == MACHINE_REMOVED;
}
bool machines_is_manual(const struct machines *all, uint64_t gid);

#endif
