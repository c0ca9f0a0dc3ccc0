/* What the controller's leader does about damages (damages.h). The repairer acts on these functions' results, and the
 * status texts show the same results. `f->plan->repairs.damages` must be set. */
#ifndef RGKV_CTRL_REPAIR_PLAN_H
#define RGKV_CTRL_REPAIR_PLAN_H

#include "ctrl/machines/roles.h"
#include "ctrl/repair/memory.h"
#include "ctrl/repair/repair_audit.h"
#include "ctrl/repair/rescue.h"

enum repair_stage {
    REPAIR_CLOSED,
    REPAIR_IMPOSSIBLE,     /* Too many voters are damaged or faulty. */
    REPAIR_NEEDS_REQUEST,  /* Healing is off. */
    REPAIR_NEEDS_FORCE,    /* A rescue has no spare and no room. */
    REPAIR_AWAITS_TURN,    /* A rescue replaces another member first. */
    REPAIR_AWAITS_MEMBER,  /* The damaged member's node is silent, or the member has halted on input/output errors. */
    REPAIR_AWAITS_OTHERS,  /* Too few sound members are up. */
    REPAIR_AWAITS_MENDS,   /* Too few sound members are up and without bad rows. */
    REPAIR_AWAITS_RETRY,   /* The next audit follows after a back-off. */
    REPAIR_MEMBERS_DIFFER, /* The same, and the last audit found members that differ. */
    REPAIR_AUDITS,         /* An audit runs, or is due. */
    REPAIR_REPLACES,
};

struct plan_repairs *ctrl_plan_repairs(struct ctrl_plan *p);
enum repair_stage repair_stage(const struct fleet *f, const struct copy_damage *d);
bool repair_member_has_halted(const struct fleet *f, const struct copy_damage *d); /* As its node reports. */
/* As damages_condemn(), but false while an audit shall check whether the damage has passed (P122). */
bool repair_condemns(const struct fleet *f, uint64_t member);
/* The members that are up, and that may prove whole in an audit. */
struct member_set repair_candidates(const struct fleet *f, const struct ctrl_group *g);
bool repair_may_retire(const struct fleet *f, const struct copy_damage *d); /* True if MSG_RETIRE may be sent now. */
bool repair_may_delete_table(const struct fleet *f, const struct copy_damage *d); /* The same for MSG_DELETE_TABLE. */
/* True if an audit in which `n_whole` members are left can still end with an order. */
bool repair_audit_may_succeed(const struct fleet *f, const struct ctrl_group *g, unsigned n_whole, bool differed);
bool repair_may_drop(const struct fleet *f, const struct copy_damage *d); /* True if REPAIR_DROP is due. */
unsigned repair_incidents(const struct fleet *f, uint64_t node); /* Damages and mends within DAMAGES_PERIOD_S. */
/* Returns the cause of a damage that the member's node reports but the controller has not recorded yet. Returns
 * DAMAGE_CAUSE_COUNT if there is no such damage. */
enum damage_cause repair_unrecorded_cause(const struct fleet *f, const struct ctrl_group *g,
                                          const struct ctrl_member *m);
/* Returns the next command that needs no new audit, or a command with op 0. */
struct ctrl_command repair_next_command(const struct fleet *f);
struct ctrl_command repair_command_for(enum repair_action action, const struct copy_damage *d);
/* Starts the back-off for a damage that was audited. `complete`: the audit has checked all shards. */
void repair_audit_ended(struct ctrl_plan *p, const struct copy_damage *d, const struct repair_audit *a, bool complete,
                        uint64_t now_us);
struct repair_backoff *repair_backoff_of(const struct plan_repairs *all, const struct copy_damage *d); /* Or NULL. */
void repair_forget_audits(struct ctrl_plan *p, uint64_t member); /* New errors of the member need a new audit. */

#endif
