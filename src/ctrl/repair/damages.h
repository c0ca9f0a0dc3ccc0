/* The controller's record of damaged copies. A damaged copy may hold the only good version of another
 * row. So it is deleted only after an *audit*, a fresh check of all shards of its group, has found *witnesses*: a
 * majority of all voters whose copies are whole and equal. Witnesses are ordinary members with data, not the
 * vote-only members that other raft systems call so.
 *
 *     a node's report, or verify ──▶ NOTED ── rgkvfs repair ──▶ REQUESTED
 *                                      │ healing is on             │
 *                                      └────────▶ audit ◀──────────┘
 *                                                   │ witnesses
 *                                                ORDERED ──▶ MSG_RETIRE ──▶ a successor on the same node (P20)
 *
 * Without such a majority the group gets a rescue, in which no member retires (rescue.h).
 *
 * A damage is *open* while its member is in the group. A closed damage is kept for the warnings, and to count the
 * damages of its disk. repair_plan.h decides, repair_audit.h compares, and node/verify/repairer.h drives both. */
#ifndef RGKV_CTRL_REPAIR_DAMAGES_H
#define RGKV_CTRL_REPAIR_DAMAGES_H

#include "ctrl/ctrl.h"

#define DAMAGES_PERIOD_S (UINT64_C(30) * 86400)
#define DAMAGES_FAILING 3u /* This many incidents within the period mark a disk as failing. */
#define DAMAGES_CLOSED_MAX 256u

enum damage_state { DAMAGE_NOTED, DAMAGE_REQUESTED, DAMAGE_ORDERED, DAMAGE_STATE_COUNT }; /* The numbers are stored. */

/* Whether a rescue may delete the member's table first. The numbers are stored. */
enum damage_force { FORCE_NONE, FORCE_ACCEPTED, FORCE_ORDERED, FORCE_COUNT };

struct copy_damage {
    uint64_t node, gid, member;
    enum damage_cause cause;
    enum damage_state state;
    uint64_t wall_s;   /* When the cause was noted, in seconds since 1970. */
    uint64_t run;      /* The newest run of verification at that time. */
    uint64_t incident; /* DAMAGE_CORRUPT: the member whose damage began the incident. Else 0. */
    bool spare_called; /* This damage has started the replacement of the machine. */
    enum damage_force force;
    /* DAMAGE_ORDERED: */
    uint64_t ordered_us; /* Logged time. */
    struct member_set witnesses;
};

struct damages { /* At most one for each member, the oldest first. {0} is empty. */
    struct copy_damage *all;
    unsigned n;
};

const struct damages *ctrl_damages(const struct ctrl *c); /* The pointer lives as long as `c`. */
void damages_encode(const struct damages *d, struct buf *out);
void damages_decode(struct reader *in, struct damages *d); /* `d` is empty. Errors clear in->ok. */

/* Adds the damage, or raises the cause of the member's damage. `noted` has the ids, `cause`, `wall_s` and `run`.
 * Returns false if nothing has changed. Pointers to damages become invalid. */
bool damages_note(struct damages *d, const struct ctrl_view *v, const struct copy_damage *noted);
struct copy_damage *damages_find(const struct damages *d, uint64_t member); /* Or NULL. */
bool damages_condemn(const struct damages *d, uint64_t member); /* True if the member's copy must be replaced. */
/* The number of the node's incidents within the period. Damages of several groups at once are one incident. */
unsigned damages_incidents(const struct damages *d, uint64_t node, uint64_t wall_s);

/* Copies the damage's group, and returns its member in that copy. NULL: the damage is closed. */
const struct ctrl_member *damage_member(const struct ctrl_view *v, const struct copy_damage *d,
                                        struct ctrl_group *ret_g);
uint64_t damage_age_s(const struct copy_damage *d, uint64_t wall_s); /* The absolute difference of the times. */

bool repair_is_majority(const struct ctrl_group *g, unsigned n); /* True if `n` is a majority of all voters. */
/* Returns the voters in `set` that have no known fault. */
struct member_set repair_sound_among(const struct ctrl_group *g, const struct member_set *set);
/* True if an audit may still find the member's copy whole: it has no known fault, or only input/output errors. */
bool repair_may_prove_whole(const struct damages *d, const struct ctrl_member *m);
/* True if a majority of the voters may prove whole. */
bool repair_is_possible(const struct damages *d, const struct ctrl_group *g);
/* True if some voters may prove whole, but no majority, and the format has rescues. */
bool repair_is_rescue(const struct damages *d, const struct ctrl_view *v, const struct ctrl_group *g);
/* True if `n` witnesses are enough for an order: a majority, or one in a rescue. */
bool repair_witnesses_suffice(const struct damages *d, const struct ctrl_view *v, const struct ctrl_group *g,
                              unsigned n);
/* True if a member of the group other than `member` has FORCE_ORDERED. */
bool damages_delete_other_table(const struct damages *d, const struct ctrl_group *g, uint64_t member);

#endif
