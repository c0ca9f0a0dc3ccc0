/* A *rescue* is the repair of a group that has a whole voter, but no majority of them (P133). The damaged members are
 * needed for the majority, so none retires. One of them at a time gets a successor, and leaves as in any replacement
 * (P20). This file chooses that member, and the place of its new copy. repair_plan.h decides when the step is taken. */
#ifndef RGKV_CTRL_REPAIR_RESCUE_H
#define RGKV_CTRL_REPAIR_RESCUE_H

#include "ctrl/machines/roles.h"
#include "ctrl/repair/damages.h"

/* In ascending order of preference. */
enum rescue_way {
    RESCUE_WAITS,         /* The group has no leader, or cannot do without the vote of any damaged member. */
    RESCUE_NEEDS_FORCE,   /* There is no spare and no room. */
    RESCUE_DELETES_TABLE, /* The same, and an administrator has accepted the risk. */
    RESCUE_ON_SPARE,
    RESCUE_BESIDE,       /* The new copy is made on the member's own disk. */
    RESCUE_DROPS_JOINER, /* The member is a successor whose new copy is damaged already. */
    RESCUE_RUNS,         /* A member joins or leaves. */
};

struct rescue {
    enum rescue_way way;
    const struct copy_damage *damage; /* Of the chosen member. NULL with RESCUE_WAITS and RESCUE_RUNS. */
    uint64_t spare;                   /* RESCUE_ON_SPARE: a node id. */
    uint64_t missing_bytes;           /* RESCUE_NEEDS_FORCE: the room that the member's disk lacks. */
};

struct rescue rescue_next(const struct fleet *f, const struct ctrl_group *g);
/* Returns the command that takes the step, or a command with op 0. */
struct ctrl_command rescue_command(const struct fleet *f, const struct ctrl_group *g, const struct rescue *r);
/* True if the group needs a rescue, and has no leader although all its nodes run. That lasts if most logs are damaged,
 * too, or if the logs no longer have the entries that the whole member lacks. */
bool rescue_lacks_leader(const struct fleet *f, const struct ctrl_group *g);

#endif
