#include <inttypes.h>

#include "base/array.h"
#include "base/mutant.h"
#include "ctrl/plan/plan_state.h"
#include "ctrl/repair/old_copies.h"
#include "ctrl/repair/repair_plan.h"
#include "ctrl/verify/sizes.h"
#include "node/internal.h"

#define SAVE_GAP_US 1000000u /* Small shards are checked in quick succession. */

static struct fleet fleet(const struct node *n, const struct replica *r)
{
    return fleet_of(ctrl_view(r->ctrl), r->plan, n->now_us);
}

static void propose(struct node *n, struct replica *r, struct ctrl_command k)
{
    struct raft_status s;
    if (k.repair.action == REPAIR_DROP)
        repair_forget_audits(r->plan, k.member);
    k.repair.wall_s = ctrl_plan_repairs(r->plan)->wall_s;
    replica_propose_ctrl(n, r, &k);
    raft_status(r->raft, &s);
    r->repairer.proposed_index = s.last_index;
}

/* ---- the audit ---- */

static void forget_audit(struct repairer *p)
{
    repair_audit_release(&p->audit);
    p->meter = (struct progress_meter){0};
    p->checker = (struct checker){0};
}

/* Without an audit in memory, this deletes the saved audit. */
static void save_audit(struct node *n, struct replica *r)
{
    struct buf saved = {0};
    if (repairer_audits(&r->repairer))
        repair_audit_encode(&r->repairer.audit, ctrl_view(r->ctrl), &saved);
    propose(n, r, (struct ctrl_command){.op = CTRL_REPAIR, .repair = {REPAIR_SAVE_AUDIT, .audit = buf_bytes(&saved)}});
    buf_release(&saved);
    r->repairer.save_us = n->now_us + SAVE_GAP_US;
}

/* An audit is saved only while a check remains, so the order of a new leader still rests on a fresh check. */
static void save_audit_if_due(struct node *n, struct replica *r)
{
    if (n->now_us >= r->repairer.save_us && !MUTANT(audit_not_saved))
        save_audit(n, r);
}

/* A saved audit is that of an earlier leader, or one that this leader has ended. */
static void resume_or_delete_audit(struct node *n, struct replica *r)
{
    struct repairer *p = &r->repairer;
    if (!p->has_audited && !ctrl_plan_settled_in(r->plan, n->now_us))
        return; /* Without the nodes' reports the audit would seem hopeless. */
    if (p->has_audited || !repair_audit_decode(ctrl_saved_audit(r->ctrl), ctrl_view(r->ctrl), &p->audit))
        save_audit(n, r);
}

static void begin_audit(struct node *n, struct replica *r)
{
    struct repairer *p = &r->repairer;
    const struct damages *all = ctrl_damages(r->ctrl);
    struct fleet f = fleet(n, r);
    struct ctrl_group g;
    ARRAY_FOR_EACH(const struct copy_damage, d, all->all, all->n) {
        if ((p->audit.n_subjects && d->gid != p->audit.gid) || repair_stage(&f, d) != REPAIR_AUDITS)
            continue;
        if (!p->audit.n_subjects && damage_member(f.view, d, &g))
            repair_audit_begin(&p->audit, f.view, g.gid, repair_candidates(&f, &g));
        repair_audit_add_subject(&p->audit, d);
    }
    old_copies_begin_audit(&f, &p->audit);
    p->save_us = n->now_us + SAVE_GAP_US;
}

/* First drops the damages of members that have proved whole, so that these members count as witnesses in the orders
 * that follow. */
static void end_audit(struct node *n, struct replica *r, bool complete)
{
    struct repairer *p = &r->repairer;
    const struct damages *all = ctrl_damages(r->ctrl);
    struct fleet f = fleet(n, r);
    ARRAY_FOR_EACH(const struct copy_damage, d, all->all, all->n) {
        if (!repair_audit_is_for(&p->audit, d))
            continue;
        repair_audit_ended(r->plan, d, &p->audit, complete, n->now_us);
        if (repair_may_drop(&f, d))
            propose(n, r, repair_command_for(REPAIR_DROP, d));
    }
    ARRAY_FOR_EACH(const struct copy_damage, d, all->all, all->n) {
        if (!complete || !repair_audit_is_for(&p->audit, d) || !repair_condemns(&f, d->member))
            continue;
        struct ctrl_command k = repair_command_for(REPAIR_ORDER, d);
        char name[32];
        k.repair.witnesses = p->audit.whole;
        node_event(n, "%s: %u %s, so member %" PRIu64 " can be repaired", ctrl_group_name(d->gid, name),
                   p->audit.whole.n, p->audit.whole.n == 1 ? "member is whole" : "members are whole and equal",
                   d->member);
        propose(n, r, k);
    }
    old_copies_audit_ended(r->plan, &f, &p->audit, complete);
    forget_audit(p);
}

/* The group's leader takes part even if it is not in `whole`, because only a request makes it log the check's entry. */
static void begin_check(struct node *n, struct replica *r, const struct ctrl_group *g, uint32_t first)
{
    struct repairer *p = &r->repairer;
    const struct ctrl_view *v = ctrl_view(r->ctrl);
    struct verify_check check = {.first = first,
                                 .count = g->gid ? verify_extent(r->plan, v, first, n->now_us) : 1,
                                 .from = repair_audit_cursor(&p->audit, v, first)};
    struct member_set members = {0};
    char leader_addr[ADDR_BYTES_MAX];
    uint64_t leader = ctrl_plan_leader(r->plan, v, g->gid, n->now_us, leader_addr);
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
        if (member_set_has(&p->audit.whole, m->id) || m->id == leader)
            members.ids[members.n++] = m->id;
    repair_audit_begin_check(&p->audit, v, check.first, check.count);
    checker_begin(n, &p->checker, v, g, check, &members);
    checker_send(n, &p->checker, v);
}

static void end_check(struct node *n, struct replica *r)
{
    struct repairer *p = &r->repairer;
    const struct verify_readings *readings = &p->checker.readings;
    for (unsigned i = 0; i < readings->n; i++) {
        struct copy_damage found = {.gid = p->audit.gid, .member = readings->members[i], .cause = DAMAGE_CORRUPT};
        if (readings->of[i].state == READING_DAMAGED)
            propose(n, r, repair_command_for(REPAIR_NOTE, &found));
    }
    struct verify_end end = checker_end(&p->checker);
    repair_audit_end_check(&p->audit, readings, &end);
}

/* A doubted damage (P122) counts as condemned whenever its member is not reported as running: in a reboot, and after
 * an election. That must not end the audit. */
static bool is_condemned(const struct replica *r, const struct fleet *f, uint64_t member)
{
    const struct copy_damage *d = damages_find(ctrl_damages(r->ctrl), member);
    return repair_condemns(f, member) &&
           (!repair_audit_is_for(&r->repairer.audit, d) || repair_member_has_halted(f, d));
}

/* Leaves out members whose copies were condemned meanwhile: they may have halted, and cannot be witnesses anyway. */
static struct member_set awaited(const struct node *n, const struct replica *r)
{
    struct fleet f = fleet(n, r);
    struct member_set set = {0};
    ARRAY_FOR_EACH(const uint64_t, id, r->repairer.audit.whole.ids, r->repairer.audit.whole.n)
        if (!is_condemned(r, &f, *id))
            set.ids[set.n++] = *id;
    return set;
}

static bool is_for_damage(const struct replica *r, const struct ctrl_group *g)
{
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
        if (repair_audit_is_for(&r->repairer.audit, damages_find(ctrl_damages(r->ctrl), m->id)))
            return true;
    return false;
}

static void advance_audit(struct node *n, struct replica *r)
{
    struct repairer *p = &r->repairer;
    const struct ctrl_view *v = ctrl_view(r->ctrl);
    struct ctrl_group g;
    uint32_t shard;
    p->has_audited = true;
    if (!ctrl_view_copy_group(v, p->audit.gid, &g) ||
        (!is_for_damage(r, &g) && !old_copies_need_audit(&p->audit, &g))) {
        forget_audit(p);
        return;
    }
    struct member_set members = awaited(n, r);
    enum checker_outcome outcome =
        checker_is_current(&p->checker, v) ? checker_outcome(n, r, &p->checker, &members, UINT64_MAX) : CHECKER_REPEATS;
    if (outcome == CHECKER_WAITS)
        return;
    if (outcome == CHECKER_ENDED)
        end_check(n, r);
    struct fleet f = fleet(n, r);
    const unsigned n_whole = awaited(n, r).n; /* An old copy has no vote to lose, so one whole member is enough. */
    if (is_for_damage(r, &g) ? !repair_audit_may_succeed(&f, &g, n_whole, p->audit.differed)
                             : !n_whole || p->audit.differed)
        end_audit(n, r, false);
    else if (repair_audit_next(&p->audit, v, &shard))
        begin_check(n, r, &g, shard);
    else
        end_audit(n, r, true);
    if (outcome == CHECKER_ENDED && repairer_audits(p))
        save_audit_if_due(n, r);
}

static void measure_audit(const struct node *n, struct replica *r)
{
    struct repairer *p = &r->repairer;
    struct plan_verification *shown = ctrl_plan_verification(r->plan);
    const struct ctrl_view *v = ctrl_view(r->ctrl);
    uint64_t done = checker_bytes_done(&p->checker), total = 0;
    shown->audited_gid = p->checker.gid;
    if (!shown->audited_gid)
        return;
    for (uint32_t s = 0; s < v->nshards; s++) {
        uint64_t bytes = v->shards[s].holder == p->audit.gid ? verify_bytes(r->plan, v, s, 1, n->now_us) : 0;
        total += bytes;
        done += repair_audit_has_checked(&p->audit, v, s) ? bytes : 0;
    }
    progress_meter_update(&p->meter, done, n->now_us);
    shown->audit_progress = progress_of(done, total, p->meter.bytes_per_second);
}

/* ---- the rounds ---- */

static void send_orders(struct node *n, const struct replica *r)
{
    const struct damages *all = ctrl_damages(r->ctrl);
    struct fleet f = fleet(n, r);
    struct ctrl_group g;
    ARRAY_FOR_EACH(const struct copy_damage, d, all->all, all->n) {
        enum msg_kind kind = repair_may_retire(&f, d)         ? MSG_RETIRE
                             : repair_may_delete_table(&f, d) ? MSG_DELETE_TABLE
                                                              : 0;
        const struct ctrl_member *member = kind ? damage_member(f.view, d, &g) : NULL;
        if (member)
            node_send(n, member->addr, &(struct msg){.kind = kind, .retire = {g.gid, g.incarnation, member->id}});
    }
}

static void release_old_copies(struct node *n, const struct fleet *f)
{
    for (struct old_copy_cursor at = {0}; old_copies_next(f, &at);) {
        const struct old_copy *c = &at.copy;
        const struct msg_recover order = {RECOVER_DISCARD, c->gid, c->incarnation, c->member, .stamp = c->stamp};
        if (old_copy_verdict(f, &at) == OLD_COPY_MAY_GO)
            node_send(n, at.node->report.addr, &(struct msg){.kind = MSG_RECOVER, .recover = order});
    }
}

static void run_round(struct node *n, struct replica *r)
{
    struct repairer *p = &r->repairer;
    struct fleet f = fleet(n, r);
    struct ctrl_command k = repair_next_command(&f);
    p->next_us = n->now_us + CHECKER_ROUND_US;
    send_orders(n, r);
    release_old_copies(n, &f);
    if (checker_is_current(&p->checker, f.view))
        checker_send(n, &p->checker, f.view);
    measure_audit(n, r);
    if (k.op)
        propose(n, r, k);
    else if (!repairer_audits(p) && ctrl_saved_audit(r->ctrl).len)
        resume_or_delete_audit(n, r);
    else if (!repairer_audits(p))
        begin_audit(n, r);
}

static bool may_decide(const struct node *n, const struct replica *r)
{
    return replica_leads(n, r) && replica_serves(n, r) && r->applied.index >= r->repairer.proposed_index;
}

void repairer_tick(struct node *n, struct replica *r)
{
    if (!r->plan)
        return;
    ctrl_plan_repairs(r->plan)->wall_s = node_wall_us(n) / 1000000u;
    if (may_decide(n, r) && n->now_us >= r->repairer.next_us)
        run_round(n, r);
    if (may_decide(n, r) && repairer_audits(&r->repairer))
        advance_audit(n, r);
}

/* A new leader decides nothing until it has applied its predecessor's entries, which may record that a witness is
 * damaged. */
void repairer_elected(struct node *n, struct replica *r)
{
    struct raft_status s;
    raft_status(r->raft, &s);
    r->repairer.proposed_index = s.last_index;
    *ctrl_plan_repairs(r->plan) =
        (struct plan_repairs){ctrl_damages(r->ctrl), node_wall_us(n) / 1000000u, .mends = ctrl_mends(r->ctrl)};
}

void repairer_reply(struct node *n, const struct msg_verify_reply *m)
{
    struct replica *r = node_group(n, 0);
    if (r && checker_take_reply(n, &r->repairer.checker, m))
        repairer_tick(n, r);
}

void repairer_step_down(struct node *n, struct replica *r)
{
    forget_audit(&r->repairer);
    r->repairer = (struct repairer){0};
}
