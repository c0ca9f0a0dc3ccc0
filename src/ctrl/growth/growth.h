/* Growth: the cluster spreads its data over all its machines (P100 to P102).
 *
 *     view, reports ──input.h──▶ layout ──planner.h──▶ a step ──round.h──▶ CTRL_GROWTH_STEP ──record.h──▶ config
 *                                   └──outlook.h──▶ status, and the refusals of `remove`
 *
 * verdict.h decides whether a running step goes on, wait.h says what it waits for, and job.h how much is left.
 *
 * A *step* only changes the config. The ordinary changes of members and moves of shards then copy the data. A machine
 * *drains* if it departs without a successor, and steps take its copies to other machines. All other steps are called
 * *balancing*. */
#ifndef RGKV_CTRL_GROWTH_GROWTH_H
#define RGKV_CTRL_GROWTH_GROWTH_H

#include "ctrl/ctrl.h"

#define GROWTH_PAUSE_WARNING "balancing is paused, so that it does not undo this command. To resume it: rgkvfs grow on"

enum growth_mode {
    GROWTH_OFF, /* No balancing, and no machine begins to drain. A drain that has begun is finished. */
    GROWTH_ON,
    GROWTH_PAUSED, /* No balancing, because an administrator has placed something by hand. Machines still drain. */
};

/* One step runs in each slot. Steps that move empty shards or found an empty group share the second slot, so they do
 * not wait for a long copy. A drain may take SLOT_DATA from a running step. That step goes on in
 * SLOT_ASIDE, and returns when SLOT_DATA is free (P137). */
enum step_slot { SLOT_DATA, SLOT_EMPTY_SHARDS, SLOT_ASIDE, SLOT_COUNT };

/* The slot in which the step begins. */
static inline enum step_slot growth_slot_of(const struct growth_step *s)
{
    return s->reason == REASON_EMPTY_SHARDS || s->reason == REASON_NEW_MACHINE ? SLOT_EMPTY_SHARDS : SLOT_DATA;
}

/* The stored state. */
struct growth_state {
    enum growth_mode mode;
    uint64_t last_gid; /* Of the group that a step has founded last. */
    struct growth_step running[SLOT_COUNT];
};

/* True unless growth is off and has never founded a group. */
static inline bool growth_is_in_use(const struct growth_state *g) { return g->mode != GROWTH_OFF || g->last_gid; }

static inline bool ctrl_op_places_shards(enum ctrl_op op)
{
    return op == CTRL_JOIN || op == CTRL_LEAVE || op == CTRL_MOVE;
}

/* True for the commands by hand that balancing could undo. Balancing never changes the controller, which has gid 0. */
static inline bool growth_is_paused_by(const struct ctrl_command *k)
{
    bool names_member =
        k->op == CTRL_ADD_MEMBER || k->op == CTRL_REMOVE_MEMBER || k->op == CTRL_KEEP_MEMBER || k->op == CTRL_TRANSFER;
    return ctrl_op_places_shards(k->op) || (names_member && k->gid);
}

const struct growth_state *ctrl_growth(const struct ctrl *c); /* The pointer lives as long as `c`. */
const char *growth_mode_word(enum growth_mode mode);          /* "off", "on" or "paused" */

/* The new member of a STEP_REPLACE while it joins, and the member that will leave for it; else NULL. The replaced
 * member is the one on nodes[0], unless another member needs healing (record.h). */
const struct ctrl_member *growth_step_joiner(const struct ctrl_view *v, const struct growth_step *s);
const struct ctrl_member *growth_step_replaced(const struct ctrl_view *v, const struct growth_step *s);
/* The running step whose new member has this id, or NULL. */
const struct growth_step *growth_step_of_joiner(const struct growth_state *g, const struct ctrl_view *v,
                                                uint64_t member);

#endif
