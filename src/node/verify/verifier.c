#include "ctrl/plan/plan_state.h"
#include "ctrl/repair/repair_plan.h"
#include "ctrl/verify/record.h"
#include "ctrl/verify/sizes.h"
#include "node/internal.h"

#define OLD_DATE_US (UINT64_C(600) * 1000000)

void verifier_step_down(struct node *n, struct replica *r) { r->verifier = (struct verifier){0}; }

static uint64_t wall_s(const struct node *n) { return node_wall_us(n) / 1000000u; }

static void propose(struct node *n, struct replica *r, const struct verify_command *step)
{
    struct ctrl_command c = {.op = CTRL_VERIFY_STEP, .time_us = replica_time_us(n, r), .verify = *step};
    struct raft_status s;
    c.verify.wall_s = wall_s(n);
    if (replica_propose(n, r, ctrl_command_encode(&c), 0, 0))
        return; /* The next round tries again. */
    raft_status(r->raft, &s);
    r->verifier.proposed_index = s.last_index;
}

/* ---- one check ---- */

static bool node_is_unreachable(const struct ctrl *c, uint64_t node)
{
    unsigned n;
    const struct ctrl_unreachable *all = ctrl_unreachable(c, &n);
    for (unsigned i = 0; i < n; i++)
        if (all[i].node == node)
            return true;
    return false;
}

/* Rounded down, so that a machine that died before the run is not taken for one that reboots. */
static uint64_t run_age_us(const struct node *n, const struct replica *r)
{
    uint64_t started_s = ctrl_verification(r->ctrl)->started_s;
    return wall_s(n) > started_s ? node_wall_us(n) - (started_s + 1) * 1000000u : 0;
}

/* A member that has missed a check would delay each later one by all its attempts. */
static bool is_awaited(const struct node *n, const struct replica *r, const struct ctrl_member *m)
{
    const struct verify_record *record = ctrl_verification(r->ctrl);
    const struct verify_finding *missed = verify_find(record, m->id, FAULT_UNCHECKED);
    bool is_gone = node_is_unreachable(r->ctrl, m->node) && plan_silent_us(r->plan, m->node, n->now_us) &&
                   !checker_node_may_return(n, r, m->node, run_age_us(n, r));
    return m->node && !is_gone && !(missed && missed->run == record->run);
}

static void begin_attempt(struct node *n, struct replica *r)
{
    static const struct ctrl_group no_holder;
    struct verifier *v = &r->verifier;
    const struct verify_record *record = ctrl_verification(r->ctrl);
    const struct ctrl_view *view = ctrl_view(r->ctrl);
    const struct ctrl_group *g = ctrl_view_group(view, view->shards[record->next_shard].holder);
    struct verify_check check = {.first = record->next_shard,
                                 .count = verify_extent(r->plan, view, record->next_shard, n->now_us),
                                 .rate = record->rate,
                                 .audits_counters = true,
                                 .from = record->cursor};
    struct member_set voters = {0};
    if (v->run != record->run)
        *v = (struct verifier){record->run, .proposed_index = v->proposed_index};
    for (unsigned i = 0; g && i < g->n; i++)
        if (g->members[i].state != CTRL_MEMBER_JOINING)
            voters.ids[voters.n++] = g->members[i].id;
    checker_begin(n, &v->checker, view, g ? g : &no_holder, check, &voters);
    v->next_us = 0;
}

static bool check_is_current(const struct verifier *v, const struct ctrl *c)
{
    const struct verify_record *record = ctrl_verification(c);
    return v->run == record->run && v->checker.check.first == record->next_shard &&
           verify_cursor_cmp(&v->checker.check.from, &record->cursor) == 0 &&
           checker_is_current(&v->checker, ctrl_view(c));
}

/* Returns the damage of a member that cannot read because it has halted or retired, or NULL. */
static const struct copy_damage *halting_damage(const struct node *n, const struct replica *r, uint64_t member)
{
    const struct copy_damage *d = damages_find(ctrl_damages(r->ctrl), member);
    struct fleet f = fleet_of(ctrl_view(r->ctrl), r->plan, n->now_us);
    return d && repair_member_has_halted(&f, d) ? d : NULL;
}

static struct member_set awaited(const struct node *n, const struct replica *r)
{
    const struct ctrl_group *g = ctrl_view_group(ctrl_view(r->ctrl), r->verifier.checker.gid);
    struct member_set set = {0};
    for (unsigned i = 0; g && i < g->n; i++)
        if (is_awaited(n, r, &g->members[i]) && !halting_damage(n, r, g->members[i].id))
            set.ids[set.n++] = g->members[i].id;
    return set;
}

static void conclude(struct node *n, struct replica *r)
{
    struct checker *c = &r->verifier.checker;
    struct verify_end end = checker_end(c);
    struct verify_command step = {VERIFY_CHECKED,      .run = r->verifier.run,
                                  .gid = c->gid,       .first = c->check.first,
                                  .count = end.shards, .cursor = end.cursor.len ? &end.cursor : NULL};
    for (unsigned i = 0; i < c->readings.n; i++) {
        const struct copy_damage *d = halting_damage(n, r, c->readings.members[i]);
        if (d && d->cause == DAMAGE_CORRUPT)
            c->readings.of[i].state = READING_DAMAGED;
    }
    verify_compare(&c->readings, &step);
    propose(n, r, &step);
}

static void advance_check(struct node *n, struct replica *r)
{
    if (!check_is_current(&r->verifier, r->ctrl))
        begin_attempt(n, r);
    struct member_set members = awaited(n, r);
    enum checker_outcome outcome = checker_outcome(n, r, &r->verifier.checker, &members, run_age_us(n, r));
    if (outcome == CHECKER_REPEATS)
        begin_attempt(n, r);
    else if (outcome == CHECKER_ENDED)
        conclude(n, r);
}

void verifier_reply(struct node *n, const struct msg_verify_reply *m)
{
    struct replica *r = node_group(n, 0);
    if (r && checker_take_reply(n, &r->verifier.checker, m))
        verifier_tick(n, r);
}

static void measure(struct node *n, struct replica *r)
{
    struct verifier *v = &r->verifier;
    const struct checker *c = &v->checker;
    const struct ctrl_view *view = ctrl_view(r->ctrl);
    uint64_t done = verify_bytes(r->plan, view, 0, c->check.first, n->now_us) +
                    MIN(checker_bytes_done(c), verify_bytes(r->plan, view, c->check.first, c->check.count, n->now_us));
    uint64_t total = verify_bytes(r->plan, view, 0, view->nshards, n->now_us);
    progress_meter_update(&v->meter, done, n->now_us);
    ctrl_plan_verification(r->plan)->progress = progress_of(done, total, v->meter.bytes_per_second);
}

/* ---- faulty members ---- */

static bool is_up(const struct node *n, const struct replica *r, uint64_t gid, uint64_t member)
{
    return ctrl_plan_member_commits(r->plan, ctrl_view(r->ctrl), gid, member, n->now_us);
}

/* Lists the sound members that help to commit. Returns their number. */
static unsigned list_sound(const struct node *n, const struct replica *r, const struct ctrl_group *g,
                           uint64_t ret_members[MEMBERS_MAX])
{
    unsigned count = 0;
    for (unsigned i = 0; i < g->n; i++)
        if (verify_is_sound(ctrl_verification(r->ctrl), g->members[i].id) && !g->members[i].unsound &&
            is_up(n, r, g->gid, g->members[i].id))
            ret_members[count++] = g->members[i].id;
    return count;
}

/* A faulty leader would serve its rows to clients and copy them to new members. A member retires only while the sound
 * ones can go on without it. The repairer retires a member that has a damage. */
static void handle_fault(struct node *n, const struct replica *r, const struct verify_finding *f)
{
    const struct ctrl_view *view = ctrl_view(r->ctrl);
    const struct ctrl_member *member = verify_finding_member(view, f);
    uint64_t sound[MEMBERS_MAX];
    char leader_addr[ADDR_BYTES_MAX];
    if (!member || (f->fault != FAULT_DIFFERS && f->fault != FAULT_DAMAGED))
        return;
    const struct ctrl_group *g = ctrl_view_group(view, f->gid);
    unsigned n_sound = list_sound(n, r, g, sound);
    struct msg m = {.kind = MSG_RETIRE, .retire = {g->gid, g->incarnation, member->id}};
    if (ctrl_plan_leader(r->plan, view, g->gid, n->now_us, leader_addr) == member->id) {
        if (!n_sound)
            return;
        uint64_t heir = sound[prng_below(&n->prng, n_sound)];
        m = (struct msg){.kind = MSG_TRANSFER, .transfer = {g->gid, g->incarnation, heir}};
    } else if (!f->repair || damages_condemn(ctrl_damages(r->ctrl), member->id) ||
               2 * n_sound <= g->n - (ctrl_member_successor(g->members, g->n, member->id) != NULL)) {
        return;
    }
    node_send(n, member->addr, &m);
}

/* ---- the rounds ---- */

/* True while a run is put off because the wall clock is far behind. A due time far in the future starts a run, because
 * a wrong clock may have set it. But a machine without a real-time clock boots with an old date, which looks the same
 * and is corrected within minutes. */
static bool waits_for_clock(const struct node *n, struct verifier *v, const struct verify_record *record)
{
    if (wall_s(n) >= record->due_s || !verify_is_due(record, wall_s(n)))
        v->trust_clock_us = 0;
    else if (!v->trust_clock_us)
        v->trust_clock_us = n->now_us + OLD_DATE_US;
    return n->now_us < v->trust_clock_us;
}

static void schedule(struct node *n, struct replica *r)
{
    const struct verify_record *record = ctrl_verification(r->ctrl);
    if (!record->due_s)
        propose(n, r, &(struct verify_command){.action = VERIFY_SCHEDULE});
    else if (!waits_for_clock(n, &r->verifier, record) && verify_is_due(record, wall_s(n)))
        propose(n, r, &(struct verify_command){.action = VERIFY_DUE});
}

/* The check is repeated after the audit. */
static void pause_checks(struct replica *r)
{
    r->verifier.checker.check.id = 0;
    ctrl_plan_verification(r->plan)->progress.bytes_per_second = 0;
}

void verifier_tick(struct node *n, struct replica *r)
{
    struct verifier *v = &r->verifier;
    if (!r->plan || !replica_leads(n, r) || !replica_serves(n, r) || r->applied.index < v->proposed_index)
        return;
    const struct verify_record *record = ctrl_verification(r->ctrl);
    bool checks = record->running && !repairer_audits(&r->repairer);
    if (checks)
        advance_check(n, r);
    else
        pause_checks(r);
    if (n->now_us < v->next_us)
        return;
    v->next_us = n->now_us + CHECKER_ROUND_US;
    for (unsigned i = 0; i < record->n_findings; i++)
        handle_fault(n, r, &record->findings[i]);
    if (!record->running)
        schedule(n, r);
    if (!v->checker.check.id)
        return;
    checker_send(n, &v->checker, ctrl_view(r->ctrl));
    measure(n, r);
}
