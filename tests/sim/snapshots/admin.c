/* No request has a deadline, so each has an outcome, and the administrator knows which of its snapshots exist. */
#include <stdio.h>

#include "ctrl/snapshot/schedule.h"
#include "tests/sim/calls.h"
#include "tests/sim/holds/holds.h"
#include "tests/sim/snapshots/tenant.h"
#include "tests/sim/txns/bank.h"

#define PAUSE_US 300000u
#define HURRIED_CHANGES 16u
#define WAIT_US 60000000u
#define TENANT_ONE_IN 3u
#define TENANT_CALM_US 2000000u

static void become_idle(struct sim *s)
{
    s->snapshots->state = ADMIN_IDLE;
    if (!s->snapshots->scripted)
        snapshots_later(s, ACTOR_ADMIN, 1 + prng_below(&s->streams.snapshots, PAUSE_US));
}

/* ---- reading a snapshot ---- */

/* Returns SNAPSHOT_NAMES for a scheduled one. */
static unsigned name_number(const struct fs_snapshot *snapshot)
{
    return snapshot->scheduled ? SNAPSHOT_NAMES : (unsigned)(snapshot->name[1] - '0');
}

static void inspect_next(struct sim *s)
{
    struct sim_snapshots *z = s->snapshots;
    struct snapshot_inspection *in = &z->inspection;
    unsigned file = in->step - s->nshards, name = name_number(&in->snapshot);
    struct kv_request q = {.op = KV_LIST, .shard = in->step, .fs_snapshot = in->snapshot.id};
    if (in->step == s->nshards + CHAIN_FILES + MOVER_NAMES) {
        if (!in->snapshot.incomplete)
            writers_check(s, &in->snapshot, &in->seen, name < SNAPSHOT_NAMES ? z->names[name].acknowledged : 0);
        if (!in->snapshot.incomplete && s->bank)
            bank_check_snapshot(s, in->snapshot.id);
        if (!in->snapshot.incomplete && s->holds)
            holders_check_snapshot(s, in->snapshot.id);
        s->counts.snapshots_read++;
        become_idle(s);
        return;
    }
    if (in->step >= s->nshards) {
        q.op = KV_GET;
        q.length = sizeof(uint64_t);
        q.key = bytes_str(file < CHAIN_FILES ? z->writers.chain[file] : z->writers.mover[file - CHAIN_FILES]);
        q.shard = kv_key_shard(q.key, s->nshards);
    }
    snapshots_submit(s, ACTOR_ADMIN, (struct client_request){.kind = CLIENT_KV, .kv = &q});
}

static void inspect(struct sim *s, const struct fs_snapshot *snapshot)
{
    s->snapshots->state = ADMIN_INSPECTING;
    s->snapshots->inspection = (struct snapshot_inspection){.snapshot = *snapshot};
    inspect_next(s);
}

static bool is_left_out(const struct sim *s, uint64_t id, uint32_t shard)
{
    const struct shard_copy *copy = copies_find(s, id, shard);
    return copy && copy->is_left_out;
}

static void inspected(struct sim *s, const struct client_effect *e)
{
    struct snapshot_inspection *in = &s->snapshots->inspection;
    unsigned file = in->step - s->nshards;
    bool is_root = in->step < s->nshards;
    if (e->err == RGKV_STALE && in->snapshot.scheduled) { /* The schedule has dropped it meanwhile. */
        become_idle(s);
        return;
    }
    if (e->err && (is_root || e->err != RGKV_NOT_FOUND))
        sim_fail(s, "snapshot %s cannot be read in shard %u: %s", in->snapshot.name, e->shard, rgkv_err_name(e->err));
    else if (is_root && !in->snapshot.scheduled && is_left_out(s, in->snapshot.id, in->step))
        sim_fail(s, "snapshot %s is not a scheduled one, and has left shard %u out", in->snapshot.name, in->step);
    else if (is_root && !in->snapshot.incomplete)
        copies_compare(s, in->snapshot.id, in->step);
    else if (!is_root && !e->err && file < CHAIN_FILES)
        memcpy(&in->seen.chain[file], e->reply->data.data, MIN(e->reply->data.len, sizeof(uint64_t)));
    else if (!is_root && !e->err)
        in->seen.mover_names++;
    in->step++;
    inspect_next(s);
}

/* ---- the list ---- */

void snapshots_list(struct sim *s)
{
    s->snapshots->state = ADMIN_LISTING;
    snapshots_submit(s, ACTOR_ADMIN, (struct client_request){.kind = CLIENT_READ, .read = CTRL_READ_SNAPSHOTS});
}

static void check_list(struct sim *s)
{
    const struct sim_snapshots *z = s->snapshots;
    unsigned copies[SNAPSHOT_NAMES + 1] = {0};
    for (unsigned i = 0; i < z->n_listed; i++)
        copies[name_number(&z->listed[i].snapshot)]++;
    for (unsigned i = 0; i < SNAPSHOT_NAMES; i++)
        if (copies[i] != z->names[i].exists)
            sim_fail(s, "snapshot s%u is listed %u times, although it %s", i, copies[i],
                     z->names[i].exists ? "was taken" : "was dropped, or its take has failed");
}

static void listed(struct sim *s, const struct client_effect *e)
{
    struct sim_snapshots *z = s->snapshots;
    struct reader r = reader_of(e->text);
    z->n_listed = 0;
    while (z->n_listed < LISTED_MAX && fs_snapshot_list_next(&r, &z->listed[z->n_listed]))
        z->n_listed++;
    if ((e->err && e->err != RGKV_NOT_PERMITTED) || !r.ok || r.rest.len)
        sim_fail(s, "the list of snapshots cannot be read, or is too long: %s", rgkv_err_name(e->err));
    check_list(s);
    if (z->scripted || z->caller->idle || !z->n_listed)
        become_idle(s);
    else
        inspect(s, &z->listed[prng_chance(&s->streams.snapshots, 1, 2) ? z->n_listed - 1
                                                                       : prng_below(&s->streams.snapshots, z->n_listed)]
                        .snapshot);
}

/* ---- commands ---- */

static void submit_command(struct sim *s, const struct ctrl_command *c)
{
    struct sim_snapshots *z = s->snapshots;
    ASSERT(z->state == ADMIN_IDLE || s->failed);
    z->state = ADMIN_COMMANDING;
    z->sent_us = s->now_us;
    z->caller->ops[ACTOR_ADMIN].command = *c;
    snapshots_submit(s, ACTOR_ADMIN, (struct client_request){.kind = CLIENT_ADMIN, .admin = c});
    caller_drain(s, z->caller);
}

void snapshots_command(struct sim *s, enum ctrl_op op, unsigned name)
{
    struct sim_snapshots *z = s->snapshots;
    struct ctrl_command c = {.op = op};
    snprintf(c.snapshot.name, sizeof(c.snapshot.name), "s%u", name);
    z->name = name;
    if (!z->names[name].exists)
        z->names[name].acknowledged = z->writers.acknowledged;
    submit_command(s, &c);
}

void snapshots_schedule(struct sim *s, const char *text)
{
    struct ctrl_command c = {.op = CTRL_SNAPSHOT_SCHEDULE};
    enum rgkv_err err = fs_schedule_parse(bytes_str(text), &c.snapshot.schedule, &(struct buf){0});
    ASSERT(!err);
    submit_command(s, &c);
}

static bool is_expected(enum ctrl_op op, bool exists, enum rgkv_err err)
{
    if (err == RGKV_NO_SPACE) /* A controller's disk is full. */
        return true;
    if (op == CTRL_SNAPSHOT_TAKE)
        return exists ? err == RGKV_EXISTS : !err || err == RGKV_NO_GROUP || err == RGKV_FULL;
    return err == (exists ? RGKV_OK : RGKV_NOT_FOUND);
}

static void commanded(struct sim *s, const struct ctrl_command *c, const struct client_effect *e)
{
    struct sim_snapshots *z = s->snapshots;
    bool named = c->op != CTRL_SNAPSHOT_SCHEDULE && c->snapshot.name[0] == 's';
    z->took_us = s->now_us - z->sent_us;
    z->result.err = e->err;
    snprintf(z->result.why, sizeof(z->result.why), "%s", e->why);
    sim_trace(s, "snapshots: command %u for s%u: %s %s", c->op, z->name, rgkv_err_name(e->err), e->why);
    if (named && !is_expected(c->op, z->names[z->name].exists, e->err))
        sim_fail(s, "the %s of snapshot %s ends with %s: %s", c->op == CTRL_SNAPSHOT_TAKE ? "take" : "drop",
                 c->snapshot.name, rgkv_err_name(e->err), e->why);
    if (named && !e->err)
        z->names[z->name].exists = c->op == CTRL_SNAPSHOT_TAKE;
    s->counts.snapshots_taken += c->op == CTRL_SNAPSHOT_TAKE && !e->err;
    s->counts.snapshots_dropped += c->op == CTRL_SNAPSHOT_DROP && !e->err;
    snapshots_list(s);
}

static void do_something(struct sim *s)
{
    struct sim_snapshots *z = s->snapshots;
    unsigned name = (unsigned)prng_below(&s->streams.snapshots, SNAPSHOT_NAMES);
    bool takes = z->names[name].exists == prng_chance(&s->streams.snapshots, 1, 8);
    if (!z->writers.mover_exists) {
        become_idle(s);
    } else if (prng_chance(&s->streams.snapshots, 1, 12)) {
        snapshots_schedule(s, prng_chance(&s->streams.snapshots, 2, 3) ? "every 2s keep 2, every 5s keep 1" : "off");
    } else {
        writers_hurry(s, takes ? HURRIED_CHANGES : 0);
        snapshots_command(s, takes ? CTRL_SNAPSHOT_TAKE : CTRL_SNAPSHOT_DROP, name);
    }
}

/* ---- hooks ---- */

void snapshots_event(struct sim *s, const struct sim_event *e)
{
    struct sim_snapshots *z = s->snapshots;
    if (e->replica == ACTOR_TENANT) {
        tenant_event(s, e);
        return;
    }
    if (z->caller->idle || z->caller->ops[e->replica].busy || e->at_us != z->writers.due_us[e->replica])
        return;
    if (e->replica == ACTOR_ADMIN)
        do_something(s);
    else
        writers_step(s, e->replica);
    caller_drain(s, z->caller);
}

void snapshots_done(struct sim *s, struct sim_op *o, const struct client_effect *e)
{
    struct sim_snapshots *z = s->snapshots;
    enum actor actor = (enum actor)(o - z->caller->ops);
    if (s->failed)
        return;
    if (actor != ACTOR_ADMIN)
        writers_done(s, actor, e);
    else if (z->state == ADMIN_COMMANDING)
        commanded(s, &o->command, e);
    else if (z->state == ADMIN_LISTING)
        listed(s, e);
    else
        inspected(s, e);
}

/* ---- a run ---- */

void snapshots_new(struct sim *s, bool scripted)
{
    s->snapshots = mem_zalloc(sizeof(*s->snapshots));
    s->snapshots->scripted = scripted;
    s->snapshots->caller = caller_add(s);
    s->snapshots->caller->of_snapshots = true;
    writers_begin(s);
    become_idle(s);
}

void snapshots_begin(struct sim *s)
{
    snapshots_new(s, false);
    if (sim_one_in(s->seed, "adds a tenant's directory", TENANT_ONE_IN))
        tenant_begin(s, s->nshards / 2, true);
}

static bool is_idle(struct sim *s) { return s->snapshots->state == ADMIN_IDLE; }

void snapshots_await(struct sim *s)
{
    caller_drain(s, s->snapshots->caller);
    if (!is_idle(s) && !sim_until(s, s->now_us + WAIT_US, is_idle) && !is_idle(s))
        sim_fail(s, "a request of the snapshots' administrator has no outcome");
}

void snapshots_inspect_all(struct sim *s)
{
    snapshots_list(s);
    snapshots_await(s);
    for (unsigned i = 0; i < s->snapshots->n_listed && !s->failed; i++) {
        inspect(s, &s->snapshots->listed[i].snapshot);
        snapshots_await(s);
    }
}

void snapshots_run_calm(struct sim *s)
{
    if (s->snapshots->tenant)
        tenant_run(s, TENANT_CALM_US);
    if (s->failed || !s->snapshots->writers.mover_exists)
        return;
    snapshots_command(s, CTRL_SNAPSHOT_TAKE, 0);
    snapshots_await(s);
}

static void drop_all(struct sim *s)
{
    struct sim_snapshots *z = s->snapshots;
    while (z->n_listed && !s->failed) {
        const struct fs_snapshot *snapshot = &z->listed[prng_below(&s->streams.snapshots, z->n_listed)].snapshot;
        struct ctrl_command c = {.op = CTRL_SNAPSHOT_DROP};
        memcpy(c.snapshot.name, snapshot->name, sizeof(c.snapshot.name));
        z->name = snapshot->scheduled ? z->name : name_number(snapshot);
        submit_command(s, &c);
        snapshots_await(s);
    }
}

static bool nothing_is_pending(struct sim *s)
{
    struct node_replica_info r;
    for (unsigned i = 0; i < s->n_machines; i++)
        for (unsigned k = 0; s->machines[i].node && node_replica_info(s->machines[i].node, k, &r); k++)
            if (r.ctrl && ctrl_snapshots(r.ctrl)->pending.id)
                return false;
    return true;
}

static void await_live_rows(struct sim *s)
{
    struct buf why = {0};
    uint64_t end_us = s->now_us + WAIT_US;
    while (!s->failed && !copies_only_live_rows(s, &why)) {
        if (s->now_us > end_us)
            sim_fail(s, "long after the last snapshot was dropped, %.*s", (int)why.len, (const char *)why.data);
        sim_until(s, s->now_us + 100000, NULL);
    }
    buf_release(&why);
}

void snapshots_end(struct sim *s)
{
    struct sim_snapshots *z = s->snapshots;
    if (s->failed)
        return;
    z->scripted = z->caller->idle = true;
    if (z->tenant)
        tenant_end(s);
    snapshots_schedule(s, "off");
    snapshots_await(s);
    if (!nothing_is_pending(s) && !sim_until(s, s->now_us + WAIT_US, nothing_is_pending))
        sim_fail(s, "a scheduled snapshot stays pending");
    snapshots_inspect_all(s);
    drop_all(s);
    await_live_rows(s);
}

void snapshots_free(struct sim_snapshots *z)
{
    if (z) {
        copies_release(z);
        tenant_free(z->tenant);
    }
    mem_free(z);
}
