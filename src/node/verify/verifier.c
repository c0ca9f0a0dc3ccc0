#include "ctrl/verify/record.h"
#include "ctrl/verify/sizes.h"
#include "node/internal.h"

#define ROUND_US 250000u
#define STALLED_US 10000000u /* An attempt is abandoned after so long without progress. A restart takes less. */
#define ATTEMPTS_MAX 3u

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

/* A member that has missed a check would delay each later one by all its attempts. */
static bool is_awaited(const struct ctrl *c, const struct ctrl_member *m)
{
    const struct verify_record *record = ctrl_verification(c);
    const struct verify_finding *missed = verify_find(record, m->id, FAULT_UNCHECKED);
    return m->node && !node_is_unreachable(c, m->node) && !(missed && missed->run == record->run);
}

static void begin_attempt(struct node *n, struct replica *r)
{
    struct verifier *v = &r->verifier;
    const struct verify_record *record = ctrl_verification(r->ctrl);
    const struct ctrl_view *view = ctrl_view(r->ctrl);
    const struct ctrl_group *g = ctrl_view_group(view, view->shards[record->next_shard].holder);
    bool repeats = v->run == record->run && v->check.first == record->next_shard && g && v->gid == g->gid;
    v->attempts = repeats ? v->attempts + 1 : 1;
    if (v->run != record->run)
        v->meter = (struct progress_meter){0};
    v->run = record->run;
    v->gid = g ? g->gid : 0;
    v->incarnation = g ? g->incarnation : 0;
    v->check = (struct verify_check){.id = prng_next(&n->prng) | 1,
                                     .first = record->next_shard,
                                     .count = verify_extent(r->plan, view, record->next_shard, n->now_us),
                                     .rate = record->rate};
    v->readings = (struct verify_readings){0};
    for (unsigned i = 0; g && i < g->n; i++)
        if (g->members[i].state != CTRL_MEMBER_JOINING)
            v->readings.members[v->readings.n++] = g->members[i].id;
    v->advanced_us = n->now_us;
    v->next_us = 0;
}

/* A shard that has moved away may have been checked after its rows were dropped. */
static bool check_is_current(const struct verifier *v, const struct ctrl *c)
{
    const struct verify_record *record = ctrl_verification(c);
    const struct ctrl_view *view = ctrl_view(c);
    const struct ctrl_group *g = ctrl_view_group(view, v->gid);
    bool current = v->check.id && v->run == record->run && v->check.first == record->next_shard;
    for (uint32_t i = 0; current && i < v->check.count; i++)
        current = view->shards[v->check.first + i].holder == v->gid;
    for (unsigned i = 0; current && i < v->readings.n; i++)
        current = g && ctrl_member_find(g->members, g->n, v->readings.members[i]);
    return current;
}

static const struct ctrl_member *checked_member(const struct verifier *v, const struct ctrl *c, unsigned i)
{
    const struct ctrl_group *g = ctrl_view_group(ctrl_view(c), v->gid);
    return ctrl_member_find(g->members, g->n, v->readings.members[i]);
}

/* Finished members are asked too, because one of them may be the leader that must log the entry again. */
static void send_requests(struct node *n, const struct replica *r)
{
    const struct verifier *v = &r->verifier;
    for (unsigned i = 0; i < v->readings.n; i++) {
        const struct ctrl_member *member = checked_member(v, r->ctrl, i);
        struct msg m = {.kind = MSG_VERIFY, .verify = {v->gid, v->incarnation, member->id, v->check}};
        if (member->node)
            node_send(n, member->addr, &m);
    }
}

static unsigned count_awaited(const struct verifier *v, const struct ctrl *c, enum reading_state state)
{
    unsigned count = 0;
    for (unsigned i = 0; i < v->readings.n; i++)
        count += v->readings.of[i].state == state && is_awaited(c, checked_member(v, c, i));
    return count;
}

static void conclude(struct node *n, struct replica *r)
{
    const struct verifier *v = &r->verifier;
    struct verify_command step = {
        .action = VERIFY_CHECKED, .run = v->run, .gid = v->gid, .first = v->check.first, .count = v->check.count};
    verify_compare(&v->readings, &step);
    propose(n, r, &step);
}

/* An interrupted reading is repeated only after the attempt has stalled, so that its cause has time to pass. */
static void advance_check(struct node *n, struct replica *r)
{
    struct verifier *v = &r->verifier;
    if (!check_is_current(v, r->ctrl))
        begin_attempt(n, r);
    bool waits = count_awaited(v, r->ctrl, READING_ABSENT) || count_awaited(v, r->ctrl, READING_RUNS) ||
                 count_awaited(v, r->ctrl, READING_INTERRUPTED);
    if (waits && n->now_us < v->advanced_us + STALLED_US)
        return;
    if ((waits || !verify_comparable(&v->readings)) && v->attempts < ATTEMPTS_MAX)
        begin_attempt(n, r);
    else
        conclude(n, r);
}

void verifier_reply(struct node *n, const struct msg_verify_reply *m)
{
    struct replica *r = node_group(n, 0);
    struct verifier *v = r ? &r->verifier : NULL;
    if (!v || !v->check.id || m->id != v->check.id)
        return;
    for (unsigned i = 0; i < v->readings.n; i++) {
        struct verify_reading *known = &v->readings.of[i];
        bool is_final = known->state == READING_DONE || known->state == READING_DAMAGED;
        if (v->readings.members[i] != m->member || is_final)
            continue;
        if (m->reading.state > known->state || m->reading.bytes > known->bytes)
            v->advanced_us = n->now_us;
        *known = m->reading;
    }
    verifier_tick(n, r);
}

/* The slowest member that is reading decides how far the check is. */
static uint64_t check_bytes_done(const struct verifier *v, uint64_t check_bytes)
{
    uint64_t done = UINT64_MAX;
    for (unsigned i = 0; i < v->readings.n; i++)
        if (v->readings.of[i].state == READING_RUNS || v->readings.of[i].state == READING_DONE)
            done = MIN(done, v->readings.of[i].bytes);
    return done == UINT64_MAX ? 0 : MIN(done, check_bytes);
}

static void measure(struct node *n, struct replica *r)
{
    struct verifier *v = &r->verifier;
    const struct ctrl_view *view = ctrl_view(r->ctrl);
    uint64_t done = verify_bytes(r->plan, view, 0, v->check.first, n->now_us) +
                    check_bytes_done(v, verify_bytes(r->plan, view, v->check.first, v->check.count, n->now_us));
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
        if (verify_is_sound(ctrl_verification(r->ctrl), g->members[i].id) && is_up(n, r, g->gid, g->members[i].id))
            ret_members[count++] = g->members[i].id;
    return count;
}

/* A faulty leader would serve its rows to clients and copy them to new members. A member retires only while the sound
 * ones can go on without it. */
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
    } else if (!f->repair || 2 * n_sound <= g->n - (ctrl_member_successor(g->members, g->n, member->id) != NULL)) {
        return;
    }
    node_send(n, member->addr, &m);
}

/* ---- the rounds ---- */

static void schedule(struct node *n, struct replica *r)
{
    const struct verify_record *record = ctrl_verification(r->ctrl);
    if (!record->due_s)
        propose(n, r, &(struct verify_command){.action = VERIFY_SCHEDULE});
    else if (verify_is_due(record, wall_s(n)))
        propose(n, r, &(struct verify_command){.action = VERIFY_DUE});
}

void verifier_tick(struct node *n, struct replica *r)
{
    struct verifier *v = &r->verifier;
    if (!r->plan || !replica_leads(n, r) || !replica_serves(n, r) || ctrl_view(r->ctrl)->format < FORMAT_SNAPSHOTS ||
        r->applied.index < v->proposed_index)
        return;
    const struct verify_record *record = ctrl_verification(r->ctrl);
    if (record->running)
        advance_check(n, r);
    if (n->now_us < v->next_us)
        return;
    v->next_us = n->now_us + ROUND_US;
    for (unsigned i = 0; i < record->n_findings; i++)
        handle_fault(n, r, &record->findings[i]);
    if (!record->running) {
        schedule(n, r);
        return;
    }
    send_requests(n, r);
    measure(n, r);
}
