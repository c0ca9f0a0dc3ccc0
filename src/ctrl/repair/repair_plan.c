#include "ctrl/repair/repair_plan.h"

#include "base/array.h"
#include "base/mutant.h"
#include "ctrl/growth/outlook.h"
#include "ctrl/plan/plan_health.h"
#include "ctrl/plan/plan_state.h"
#include "ctrl/verify/record.h"

#define BACKOFF_MIN_US UINT64_C(2000000)
#define BACKOFF_MAX_US UINT64_C(3600000000)
#define BACKOFF_DOUBLINGS_MAX 11u
#define ORDER_FRESH_US UINT64_C(600000000) /* An order expires after this time, and needs another audit. */

struct plan_repairs *ctrl_plan_repairs(struct ctrl_plan *p) { return &p->repairs; }

static const struct damages *damages_of(const struct fleet *f) { return f->plan->repairs.damages; }

/* ---- back-off ---- */

struct repair_backoff *repair_backoff_of(const struct plan_repairs *all, const struct copy_damage *d)
{
    ARRAY_FOR_EACH(struct repair_backoff, b, all->backoffs, all->n_backoffs)
        if (b->member == d->member && b->cause == d->cause)
            return b;
    return NULL;
}

void repair_audit_ended(struct ctrl_plan *p, const struct copy_damage *d, const struct repair_audit *a, bool complete,
                        uint64_t now_us)
{
    struct plan_repairs *all = &p->repairs;
    for (unsigned i = all->n_backoffs; i-- > 0;)
        if (now_us > all->backoffs[i].retry_us + 24 * BACKOFF_MAX_US)
            array_remove(all->backoffs, &all->n_backoffs, sizeof(*all->backoffs), i);
    struct repair_backoff *b = repair_backoff_of(all, d);
    if (!b) {
        all->backoffs = array_insert(all->backoffs, &all->n_backoffs, sizeof(*b), 0);
        b = all->backoffs;
        *b = (struct repair_backoff){d->member, d->cause};
    }
    b->retry_us = now_us + MIN(BACKOFF_MIN_US << MIN(b->audits, BACKOFF_DOUBLINGS_MAX), BACKOFF_MAX_US);
    b->audits++;
    b->has_passed = complete;
    b->wall_s = d->wall_s;
    b->proved_whole = complete && member_set_has(&a->whole, d->member);
    b->differed = a->differed && !b->proved_whole && (!complete || d->cause == DAMAGE_IO_ERRORS);
}

/* ---- what the nodes report ---- */

static const struct ctrl_report_replica *reported(const struct fleet *f, const struct ctrl_group *g,
                                                  const struct ctrl_member *m)
{
    const struct plan_node *n = plan_node_fresh(f->plan, m->node, f->now_us);
    return n ? plan_replica(n, g->gid, g->incarnation, m->id) : NULL;
}

/* A member on an unusable disk opens its files again and again. Its audits would fail, and lengthen the back-off. */
static bool runs(const struct fleet *f, const struct ctrl_group *g, const struct ctrl_member *m)
{
    const struct ctrl_report_replica *r = reported(f, g, m);
    return r && !r->lost && !(r->disk_flags & DISK_UNUSABLE);
}

/* Returns DAMAGE_CAUSE_COUNT if the member's node reports no damage. */
static enum damage_cause reported_cause(const struct fleet *f, const struct ctrl_group *g, const struct ctrl_member *m)
{
    const struct ctrl_report_replica *r = reported(f, g, m);
    if (!r)
        return DAMAGE_CAUSE_COUNT;
    enum ailment ailment = plan_member_ailment(f->plan, g, m->id, f->now_us);
    if (ailment == AILMENT_DAMAGED)
        return DAMAGE_CORRUPT;
    if (plan_replica_metric(plan_node(f->plan, m->node), r, CTRL_METRIC_COPY_MUST_GO))
        return DAMAGE_NO_ROOM;
    return ailment == AILMENT_FAILING ? DAMAGE_IO_ERRORS : DAMAGE_CAUSE_COUNT;
}

/* Another member may have the only good copy of a bad row, so a member with bad rows is no witness (P132). */
static bool has_bad_rows(const struct fleet *f, const struct ctrl_group *g, const struct ctrl_member *m)
{
    const struct ctrl_report_replica *r = reported(f, g, m);
    return r && plan_replica_metric(plan_node(f->plan, m->node), r, CTRL_METRIC_BAD_ROWS);
}

bool repair_member_has_halted(const struct fleet *f, const struct copy_damage *d)
{
    struct ctrl_group g;
    const struct ctrl_member *m = damage_member(f->view, d, &g);
    const struct ctrl_report_replica *r = m ? reported(f, &g, m) : NULL;
    return r && r->lost;
}

/* ---- doubted damage ---- */

static bool later_run_has_ended(const struct fleet *f, const struct copy_damage *d)
{
    const struct verify_record *r = f->plan->verification.record;
    return r && !r->running && r->run > d->run && r->result != RESULT_STOPPED;
}

/* A recorded damage is *doubted* if its member runs and no longer reports damage, and nothing else would clear the
 * record. That is so if no repair is possible, or if the member is a controller and a later verification has ended:
 * verifications skip the controller. An audit then checks the member itself. */
static bool is_doubted(const struct fleet *f, const struct copy_damage *d)
{
    struct ctrl_group g;
    const struct verify_record *r = f->plan->verification.record;
    const struct ctrl_member *m = d ? damage_member(f->view, d, &g) : NULL;
    if (!m || d->cause != DAMAGE_CORRUPT || d->state == DAMAGE_ORDERED || MUTANT(damage_never_doubted) ||
        (r && verify_find(r, d->member, FAULT_DAMAGED)))
        return false;
    return runs(f, &g, m) && reported_cause(f, &g, m) == DAMAGE_CAUSE_COUNT &&
           (!repair_is_possible(damages_of(f), &g) || (!d->gid && later_run_has_ended(f, d)));
}

bool repair_condemns(const struct fleet *f, uint64_t member)
{
    return damages_condemn(damages_of(f), member) && !is_doubted(f, damages_find(damages_of(f), member));
}

static bool may_prove_whole(const struct fleet *f, const struct ctrl_member *m)
{
    return repair_may_prove_whole(damages_of(f), m) || is_doubted(f, damages_find(damages_of(f), m->id));
}

static bool majority_may_prove_whole(const struct fleet *f, const struct ctrl_group *g)
{
    unsigned n = 0;
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
        n += m->state == CTRL_MEMBER_IN && may_prove_whole(f, m);
    return repair_is_majority(g, n);
}

/* ---- the stage ---- */

static bool witnesses_suffice(const struct fleet *f, const struct ctrl_group *g, unsigned n)
{
    return repair_witnesses_suffice(damages_of(f), f->view, g, n);
}

/* If members differ, only a majority can tell which is right. */
bool repair_audit_may_succeed(const struct fleet *f, const struct ctrl_group *g, unsigned n_whole, bool differed)
{
    return differed ? repair_is_majority(g, n_whole) : witnesses_suffice(f, g, n_whole);
}

struct member_set repair_candidates(const struct fleet *f, const struct ctrl_group *g)
{
    struct plan_leader leader = plan_leader(f->plan, g, f->now_us);
    struct member_set set = {0};
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n) {
        bool is_up = damages_find(damages_of(f), m->id) ? runs(f, g, m) : plan_member_commits(&leader, m->id);
        if (is_up && may_prove_whole(f, m) && !has_bad_rows(f, g, m))
            set.ids[set.n++] = m->id;
    }
    return set;
}

/* A damaged leader transfers its leadership by itself. The audit waits for that transfer, because each check needs a
 * leader that logs the check's entry. */
static bool can_audit(const struct fleet *f, const struct ctrl_group *g)
{
    struct plan_leader leader = plan_leader(f->plan, g, f->now_us);
    struct member_set candidates = repair_candidates(f, g);
    unsigned voters = 0;
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
        voters += m->state == CTRL_MEMBER_IN && member_set_has(&candidates, m->id);
    return leader.replica && !repair_condemns(f, leader.replica->member) && witnesses_suffice(f, g, voters) &&
           !ctrl_recovery_runs(f->view);
}

static bool has_retired(const struct fleet *f, const struct ctrl_group *g, const struct copy_damage *d)
{
    return plan_is_old(plan_node_fresh(f->plan, d->node, f->now_us), g, d->member);
}

static bool order_holds(const struct fleet *f, const struct ctrl_group *g, const struct copy_damage *d)
{
    bool is_fresh = f->now_us + f->plan->time_ahead_us < d->ordered_us + ORDER_FRESH_US;
    return d->state == DAMAGE_ORDERED && witnesses_suffice(f, g, repair_sound_among(g, &d->witnesses).n) &&
           (is_fresh || has_retired(f, g, d));
}

/* The witnesses must also be a majority in the leader's configuration, which may have a voter that the view lacks. A
 * witness whose node reports a damage does not count, even before that damage is logged. */
bool repair_may_retire(const struct fleet *f, const struct copy_damage *d)
{
    struct ctrl_group g;
    if (!damage_member(f->view, d, &g) || !order_holds(f, &g, d) || ctrl_recovery_runs(f->view))
        return false;
    struct plan_leader leader = plan_leader(f->plan, &g, f->now_us);
    struct member_set sound = repair_sound_among(&g, &d->witnesses);
    unsigned up = 0;
    ARRAY_FOR_EACH(const struct ctrl_member, m, g.members, g.n)
        up += member_set_has(&sound, m->id) && plan_member_commits(&leader, m->id) && runs(f, &g, m) &&
              reported_cause(f, &g, m) == DAMAGE_CAUSE_COUNT && !has_bad_rows(f, &g, m);
    return (repair_is_majority(&g, up) && 2 * up > plan_strength(&leader).voters) || MUTANT(rescue_retires);
}

/* Counts the leader's voters, because after `rgkvd --lost` the view still lists the lost members as voters. */
static bool is_only_voter(const struct fleet *f, const struct ctrl_group *g, const struct copy_damage *d)
{
    struct plan_leader leader = plan_leader(f->plan, g, f->now_us);
    return leader.replica && leader.replica->member == d->member && plan_strength(&leader).voters == 1;
}

/* A leader that has committed an entry of its term has all committed entries. */
static bool witness_leads(const struct fleet *f, const struct ctrl_group *g, const struct copy_damage *d)
{
    struct plan_leader leader = plan_leader(f->plan, g, f->now_us);
    struct member_set sound = repair_sound_among(g, &d->witnesses);
    if (!leader.replica || !leader.replica->configured || !member_set_has(&sound, leader.replica->member))
        return false;
    const struct ctrl_member *m = ctrl_member_find(g->members, g->n, leader.replica->member);
    return !has_bad_rows(f, g, m) && runs(f, g, m) && reported_cause(f, g, m) == DAMAGE_CAUSE_COUNT &&
           !ctrl_recovery_runs(f->view);
}

/* Copies the damage's group, and returns the step of a rescue that may be taken for this damage now. */
static struct rescue due_rescue(const struct fleet *f, const struct copy_damage *d, struct ctrl_group *ret_g)
{
    struct rescue r = {RESCUE_WAITS};
    if (damage_member(f->view, d, ret_g) && repair_is_rescue(damages_of(f), f->view, ret_g) &&
        order_holds(f, ret_g, d) && witness_leads(f, ret_g, d))
        r = rescue_next(f, ret_g);
    return r.damage == d ? r : (struct rescue){RESCUE_WAITS};
}

bool repair_may_delete_table(const struct fleet *f, const struct copy_damage *d)
{
    struct ctrl_group g;
    return d->force == FORCE_ORDERED && due_rescue(f, d, &g).way == RESCUE_DELETES_TABLE;
}

static bool is_being_replaced(const struct fleet *f, const struct ctrl_group *g, const struct copy_damage *d)
{
    return ctrl_member_find(g->members, g->n, d->member)->state == CTRL_MEMBER_LEAVING ||
           ctrl_member_successor(g->members, g->n, d->member) || has_retired(f, g, d);
}

static bool needs_request(const struct fleet *f, const struct copy_damage *d)
{
    return d->state == DAMAGE_NOTED && !f->stored->policy.heal_s;
}

/* The stage of a repair that lacks witnesses. */
static enum repair_stage witness_stage(const struct fleet *f, const struct ctrl_group *g)
{
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
        if (may_prove_whole(f, m) && has_bad_rows(f, g, m))
            return REPAIR_AWAITS_MENDS;
    return REPAIR_AWAITS_OTHERS;
}

static enum repair_stage audit_stage(const struct fleet *f, const struct ctrl_group *g, const struct copy_damage *d)
{
    const struct repair_backoff *b = repair_backoff_of(&f->plan->repairs, d);
    if (!can_audit(f, g))
        return witness_stage(f, g);
    if (b && f->now_us < b->retry_us)
        return b->differed ? REPAIR_MEMBERS_DIFFER : REPAIR_AWAITS_RETRY;
    return REPAIR_AUDITS;
}

/* True if the group's leader may be whole, but was not part of the damage's audit, such as a new copy of this rescue.
 * No step is taken under such a leader, so the audit must be repeated. */
static bool leader_is_unaudited(const struct fleet *f, const struct ctrl_group *g, const struct copy_damage *d)
{
    struct plan_leader leader = plan_leader(f->plan, g, f->now_us);
    return leader.replica && !member_set_has(&d->witnesses, leader.replica->member) &&
           !repair_condemns(f, leader.replica->member);
}

static enum repair_stage rescue_stage(const struct fleet *f, const struct ctrl_group *g, const struct copy_damage *d)
{
    struct rescue next = rescue_next(f, g);
    if (next.way == RESCUE_NEEDS_FORCE)
        return REPAIR_NEEDS_FORCE;
    if (next.damage != d && is_being_replaced(f, g, d))
        return REPAIR_REPLACES;
    if (needs_request(f, d))
        return REPAIR_NEEDS_REQUEST;
    if (next.way == RESCUE_WAITS)
        return REPAIR_AWAITS_OTHERS;
    if (next.damage && (!order_holds(f, g, next.damage) || leader_is_unaudited(f, g, next.damage)))
        return needs_request(f, next.damage) ? REPAIR_NEEDS_REQUEST : audit_stage(f, g, d);
    if (next.damage != d)
        return REPAIR_AWAITS_TURN;
    return witness_leads(f, g, d) ? REPAIR_REPLACES : witness_stage(f, g);
}

enum repair_stage repair_stage(const struct fleet *f, const struct copy_damage *d)
{
    struct ctrl_group g;
    const struct ctrl_member *m = damage_member(f->view, d, &g);
    bool may_pass = !repair_condemns(f, d->member);
    if (!m)
        return REPAIR_CLOSED;
    bool is_rescue = d->cause != DAMAGE_NO_ROOM && repair_is_rescue(damages_of(f), f->view, &g);
    if (is_rescue && !may_pass && !is_only_voter(f, &g, d))
        return rescue_stage(f, &g, d);
    if (is_being_replaced(f, &g, d))
        return REPAIR_REPLACES;
    if ((!is_rescue && !majority_may_prove_whole(f, &g)) || (!may_pass && is_only_voter(f, &g, d)))
        return REPAIR_IMPOSSIBLE;
    if (!may_pass && needs_request(f, d))
        return REPAIR_NEEDS_REQUEST;
    if (may_pass ? !runs(f, &g, m) : !reported(f, &g, m))
        return REPAIR_AWAITS_MEMBER;
    if (order_holds(f, &g, d))
        return repair_may_retire(f, d) ? REPAIR_REPLACES : witness_stage(f, &g);
    return audit_stage(f, &g, d);
}

/* ---- commands ---- */

struct ctrl_command repair_command_for(enum repair_action action, const struct copy_damage *d)
{
    return (struct ctrl_command){.op = CTRL_REPAIR, .gid = d->gid, .member = d->member, .repair = {action, d->cause}};
}

static bool later_run_found_sound(const struct fleet *f, const struct copy_damage *d, const struct ctrl_member *m)
{
    return later_run_has_ended(f, d) && verify_is_sound(f->plan->verification.record, d->member) && d->gid &&
           m->state == CTRL_MEMBER_IN && ctrl_view_is_holder(f->view, d->gid);
}

bool repair_may_drop(const struct fleet *f, const struct copy_damage *d)
{
    struct ctrl_group g;
    const struct ctrl_member *m = damage_member(f->view, d, &g);
    const struct repair_backoff *b = repair_backoff_of(&f->plan->repairs, d);
    if (!m || d->state == DAMAGE_ORDERED || !runs(f, &g, m) || reported_cause(f, &g, m) != DAMAGE_CAUSE_COUNT)
        return false;
    if (b && b->proved_whole && !repair_condemns(f, d->member))
        return true;
    return d->cause == DAMAGE_NO_ROOM || (d->cause == DAMAGE_CORRUPT && later_run_found_sound(f, d, m));
}

enum damage_cause repair_unrecorded_cause(const struct fleet *f, const struct ctrl_group *g,
                                          const struct ctrl_member *m)
{
    const enum damage_cause cause = reported_cause(f, g, m);
    const struct copy_damage *known = damages_find(damages_of(f), m->id);
    return known && known->cause >= cause ? DAMAGE_CAUSE_COUNT : cause;
}

static struct ctrl_command next_note(const struct fleet *f, const struct ctrl_group *g)
{
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n) {
        struct copy_damage noted = {.gid = g->gid, .member = m->id, .cause = repair_unrecorded_cause(f, g, m)};
        if (noted.cause != DAMAGE_CAUSE_COUNT)
            return repair_command_for(REPAIR_NOTE, &noted);
    }
    return (struct ctrl_command){0};
}

/* A machine that leaves loses all its copies. So it leaves only when no damage in its groups awaits an audit. */
static bool may_leave(const struct fleet *f, uint64_t node)
{
    struct ctrl_group g;
    ARRAY_FOR_EACH(const struct copy_damage, d, damages_of(f)->all, damages_of(f)->n)
        if (damage_member(f->view, d, &g) && ctrl_group_has_node(&g, node) &&
            (!order_holds(f, &g, d) || !repair_is_possible(damages_of(f), &g)))
            return false;
    return fleet_role(f, node) != ROLE_SPARE && fleet_role(f, node) != ROLE_REMOVED &&
           !machine_departs(machines_record(f->stored, node));
}

unsigned repair_incidents(const struct fleet *f, uint64_t node)
{
    const struct plan_repairs *r = &f->plan->repairs;
    return damages_incidents(r->damages, node, r->wall_s) + mends_incidents(r->mends, node, r->wall_s);
}

/* A spare is called only once for each incident (`spare_called`). So an administrator who keeps the machine is not
 * overruled until its next incident. */
static struct ctrl_command next_spare(const struct fleet *f, uint64_t node)
{
    struct ctrl_command k = {.op = CTRL_REPAIR, .node = node, .repair.action = REPAIR_CALL_SPARE};
    if (!f->stored->policy.heal_s || repair_incidents(f, node) < DAMAGES_FAILING || !may_leave(f, node))
        return (struct ctrl_command){0};
    const char *addr = fleet_addr(f, node);
    memcpy(k.addr, addr, strlen(addr));
    k.repair.spare = fleet_spare_for(f, node);
    bool drains =
        !k.repair.spare && f->growth->mode != GROWTH_OFF && growth_forecast_drain(f, node).verdict == DRAIN_FITS;
    return k.repair.spare || drains ? k : (struct ctrl_command){0};
}

static struct ctrl_command next_for_damage(const struct fleet *f, const struct copy_damage *d)
{
    if (repair_may_drop(f, d))
        return repair_command_for(REPAIR_DROP, d);
    return d->incident == d->member && !d->spare_called ? next_spare(f, d->node) : (struct ctrl_command){0};
}

static struct ctrl_command next_for_mends(const struct fleet *f, const struct plan_node *n)
{
    const struct mend_count count = {n->report.mended_boot, plan_metric(n, CTRL_METRIC_MENDED_ROWS)};
    const struct mend_incident *last = mends_newest(f->plan->repairs.mends, n->report.node);
    const struct repair_command record = {REPAIR_MENDED, .mended = count};
    if (mends_unrecorded(f->plan->repairs.mends, n->report.node, count))
        return (struct ctrl_command){.op = CTRL_REPAIR, .node = n->report.node, .repair = record};
    return last && !last->spare_called ? next_spare(f, last->node) : (struct ctrl_command){0};
}

struct ctrl_command repair_next_command(const struct fleet *f)
{
    const struct damages *all = damages_of(f);
    struct ctrl_command k = {0};
    struct ctrl_group g;
    for (unsigned i = 0; !k.op && ctrl_view_group_at(f->view, i, &g); i++)
        k = next_note(f, &g);
    for (unsigned i = 0; !k.op && i < all->n; i++)
        k = next_for_damage(f, &all->all[i]);
    for (unsigned i = 0; !k.op && i < f->plan->n_nodes; i++)
        k = next_for_mends(f, &f->plan->nodes[i]);
    for (unsigned i = 0; !k.op && i < all->n; i++) {
        struct rescue due = due_rescue(f, &all->all[i], &g);
        k = rescue_command(f, &g, &due);
    }
    return k;
}

void repair_forget_audits(struct ctrl_plan *p, uint64_t member)
{
    struct plan_repairs *all = &p->repairs;
    for (unsigned i = all->n_backoffs; i-- > 0;)
        if (all->backoffs[i].member == member)
            array_remove(all->backoffs, &all->n_backoffs, sizeof(*all->backoffs), i);
}
