/* Each worker does one job at a time. No call has a timeout, as in a mount that has acknowledged the data. */
#include <stdio.h>

#include "client/cache/caching.h"
#include "client/holds.h"
#include "kv/txn/txn.h"
#include "tests/sim/holds/model.h"
#include "tests/sim/outages.h"

#define CLOSE_US 1000000u /* A mount stores the rest of a value at this time after the first reply. */
#define REPEAT_US 1000u
#define GAP_US 400000u
#define CACHE_BYTES (1u << 20)
#define VALUES_IN_FAULTS 200u
#define VALUES_IN_MOVES 20u
#define CALM_JOBS 2u
#define CALM_US 15000000u
#define END_US 40000000u

static uint64_t draw(struct sim *s, uint64_t below) { return prng_below(&s->holds->prng, below); }
static unsigned number_of(const struct sim *s, const struct worker *w) { return (unsigned)(w - s->holds->workers); }
static struct bytes path_of(const struct sim *s, unsigned path) { return bytes_str(s->holds->paths[path % PATHS]); }

static void step_later(struct sim *s, struct worker *w, uint64_t delay_us)
{
    w->n_events++;
    sim_at(s, 1 + delay_us,
           (struct sim_event){.kind = SIM_HOLDS,
                              .who = SIM_MACHINES_MAX + w->mount->index,
                              .from = number_of(s, w),
                              .replica = w->n_events});
}

/* ---- requests ---- */

static struct kv_request by_number(const struct sim *s, const struct worker *w, enum kv_op op)
{
    return (struct kv_request){.op = op,
                               .flags = KV_IF_INO | KV_MUST_EXIST,
                               .key = path_of(s, w->plan.path),
                               .ino = w->ino};
}

static struct kv_request rename_request(const struct sim *s, const struct worker *w)
{
    return (struct kv_request){.op = KV_RENAME,
                               .key = path_of(s, w->plan.path),
                               .key2 = path_of(s, w->plan.path + 1),
                               .hold = w->hold};
}

static void write_part(struct sim *s, struct worker *w)
{
    struct part room[PARTS_MAX];
    const struct kv_range range = {w->step * sizeof(struct part), sizeof(struct part)};
    struct kv_request q = {.op = KV_PUT, .key = path_of(s, w->plan.path), .mode = 0644};
    if (w->step) {
        q = by_number(s, w, KV_PATCH);
        q.n_ranges = 1;
        q.ranges = &range;
    }
    q.data = value_parts(s->holds, w->value, w->step, w->step + 1, room);
    q.hold = w->hold;
    if (w->step && w->step == w->plan.rename_after)
        q = rename_request(s, w);
    call_begin(s, w->mount, &w->call, &q, 0);
}

static void read_file(struct sim *s, struct worker *w)
{
    const unsigned mount = number_of(s, w) - FIRST_READER;
    struct kv_request q = {.op = w->plan.job == JOB_GET ? KV_GET : KV_STAT, .key = path_of(s, w->plan.path)};
    if (w->step)
        q = by_number(s, w, w->step == 1 ? KV_STAT : KV_GET);
    if (q.op == KV_GET) {
        q.length = DATA_BYTES_MAX;
        q.hints.may_be_overtaken = true;
        q.hints.is_held = mount < WRITERS && s->holds->workers[mount].hold;
    }
    call_begin(s, w->mount, &w->call, &q, 0);
}

static struct bytes whole_value(struct sim *s, struct part room[static PARTS_MAX])
{
    return value_parts(s->holds, value_new(s->holds, PARTS_MAX), 0, PARTS_MAX, room);
}

static struct bytes compared_prefix(const struct sim *s, const struct worker *w, struct part room[static PARTS_MAX])
{
    return value_parts(s->holds, w->value, 0, MIN(w->plan.parts, s->holds->values[w->value].count), room);
}

static void transact(struct sim *s, struct worker *w)
{
    struct part room[PARTS_MAX];
    struct buf data = {0};
    const bool compares = w->plan.job == JOB_COMPARE;
    txn_caller_put(&data, &(struct txn_caller){0});
    txn_line_put(&data, &(struct txn_line){compares ? TXN_IF_VALUE : TXN_PUT, 1, .key = path_of(s, w->plan.path),
                                           .data = compares ? compared_prefix(s, w, room) : whole_value(s, room)});
    txn_line_put(&data,
                 &(struct txn_line){TXN_APPEND, 2, .key = path_of(s, w->plan.path + 1), .data = whole_value(s, room)});
    call_begin(s, w->mount, &w->call, &(struct kv_request){.op = KV_TXN, .data = buf_bytes(&data)}, 0);
    buf_release(&data);
}

static void next_call(struct sim *s, struct worker *w)
{
    struct part room[PARTS_MAX];
    struct kv_request q = {.key = path_of(s, w->plan.path), .mode = 0755};
    switch (w->plan.job) {
    case JOB_WRITE:
        write_part(s, w);
        return;
    case JOB_OPEN:
    case JOB_GET:
        read_file(s, w);
        return;
    case JOB_COMPARE:
    case JOB_TXN_PUT:
        transact(s, w);
        return;
    case JOB_RENAME:
        q = rename_request(s, w);
        break;
    case JOB_MKDIR:
        q.op = KV_MKDIR;
        q.key.len -= strlen("/f");
        break;
    case JOB_PUT:
    case JOB_APPEND:
        q.op = w->plan.job == JOB_PUT ? KV_PUT : KV_APPEND;
        q.data = whole_value(s, room);
        break;
    }
    call_begin(s, w->mount, &w->call, &q, 0);
}

/* ---- jobs ---- */

void worker_begin(struct sim *s, unsigned worker, struct plan plan)
{
    struct sim_holds *z = s->holds;
    struct worker *w = &z->workers[worker];
    if (s->failed)
        return;
    ASSERT(!w->is_working);
    w->plan = plan;
    w->is_working = true;
    w->step = 0;
    w->began_us = s->now_us;
    w->n_events++;
    if (plan.job == JOB_WRITE) {
        z->newest[plan.path] = value_new(z, plan.parts);
        z->values[z->newest[plan.path]].client = client_id(w->mount->client);
        z->values[z->newest[plan.path]].hold = w->hold = client_hold_begin(w->mount->client);
    }
    if (plan.job == JOB_WRITE || plan.job == JOB_COMPARE)
        w->value = z->newest[plan.path];
    next_call(s, w);
}

static void job_end(struct sim *s, struct worker *w)
{
    if (w->hold)
        client_hold_end(w->mount->client, w->hold, s->now_us);
    w->hold = 0;
    w->is_working = false;
    w->n_jobs++;
    w->took_us = s->now_us - w->began_us;
    w->longest_us = MAX(w->longest_us, w->took_us);
    step_later(s, w, w->plan.repeats ? REPEAT_US : draw(s, w->plan.job > JOB_GET ? 3 * GAP_US : GAP_US));
}

/* Returns false if the writer has no more to do. NOT_FOUND is no excuse, because the file has been replaced. */
static bool writer_continues(struct sim *s, struct worker *w, const struct client_effect *e)
{
    if (e->op == KV_RENAME) {
        s->counts.held_renames += !e->err;
        w->plan.path = (w->plan.path + !e->err) % PATHS;
        w->plan.rename_after = 0;
        return true;
    }
    if (e->err) {
        s->holds->values[w->value].has_failed = e->err != RGKV_NOT_FOUND;
        return false;
    }
    value_check_size(s, w->value, ++w->step, w->call.attr.size);
    if (w->step == 1) {
        w->ino = w->call.attr.ino;
        w->close_by_us = s->now_us + CLOSE_US;
    }
    return w->step < w->plan.parts;
}

static void check_reply(struct sim *s, const struct worker *w, const struct client_effect *e)
{
    struct part room[PARTS_MAX];
    if (e->op == KV_GET)
        value_check_contents(s, buf_bytes(&w->call.data), e->cached ? "a cached GET" : "a GET");
    else if (e->op == KV_STAT && w->step)
        value_check_attr(s, &w->call.attr, client_id(w->mount->client));
    else if (w->plan.job == JOB_COMPARE)
        value_check_contents(s, compared_prefix(s, w, room), "a transaction");
}

static bool is_expected(enum rgkv_err err)
{
    return !err || call_is_outage(err) || call_is_unknown(err) || err == RGKV_NOT_FOUND || err == RGKV_EXISTS ||
           err == RGKV_CONDITION || err == RGKV_CONFLICT || err == RGKV_ABORTED;
}

static void call_ended(struct sim *s, struct call *call, const struct client_effect *e)
{
    struct worker *w = CONTAINER_OF(call, worker, call);
    sim_trace(s, "worker %u: %s at path %u, value %u, step %u: %s, inode %lu version %lu size %lu", number_of(s, w),
              kv_op_name(e->op), w->plan.path, w->value, w->step, rgkv_err_name(e->err), call->attr.ino,
              call->attr.version, call->attr.size);
    if (!is_expected(e->err))
        sim_fail(s, "the %s of worker %u ends with %s", kv_op_name(e->op), number_of(s, w), rgkv_err_name(e->err));
    if (!e->err)
        check_reply(s, w, e);
    if (w->plan.job == JOB_MKDIR && (!e->err || e->err == RGKV_EXISTS))
        s->holds->n_dirs_made++;
    if (w->plan.job == JOB_WRITE && writer_continues(s, w, e)) {
        step_later(s, w, MIN(w->plan.pause_us, w->close_by_us - MIN(w->close_by_us, s->now_us)));
    } else if (w->plan.job == JOB_OPEN && !e->err && ++w->step < 3) {
        w->ino = call->attr.ino;
        step_later(s, w, 0);
    } else {
        job_end(s, w);
    }
}

/* ---- the random workload ---- */

static struct plan draw_plan(struct sim *s, unsigned worker)
{
    struct plan p = {.path = (unsigned)draw(s, PATHS)};
    if (worker >= FIRST_OTHER) {
        p.job = (enum job)(JOB_PUT + draw(s, JOB_RENAME - JOB_PUT + 1));
        p.parts = 1 + (unsigned)draw(s, PARTS_MAX);
        p.job = p.job == JOB_COMPARE && !s->holds->newest[p.path] ? JOB_TXN_PUT : p.job;
    } else if (worker >= FIRST_READER) {
        p.job = draw(s, 2) ? JOB_OPEN : JOB_GET;
    } else {
        p.parts = 2 + (unsigned)draw(s, PARTS_MAX - 1);
        p.rename_after = draw(s, 4) ? 0 : 1 + (unsigned)draw(s, p.parts - 1);
        p.pause_us = draw(s, UINT64_C(2000) << 2 * draw(s, 5));
    }
    return p;
}

static void begin_random_job(struct sim *s, unsigned worker)
{
    const struct sim_holds *z = s->holds;
    const struct ctrl_view *view = client_view(z->workers[worker].mount->client);
    struct plan plan = draw_plan(s, worker);
    if (worker == FIRST_OTHER && z->n_dirs_made < PATHS - 1)
        plan = (struct plan){JOB_MKDIR, z->n_dirs_made};
    else if (!view || view->format < FORMAT_HOLDS)
        plan.job = JOB_GET;
    worker_begin(s, worker, plan);
}

void holders_event(struct sim *s, const struct sim_event *e)
{
    const struct sim_holds *z = s->holds;
    struct worker *w = &s->holds->workers[e->from];
    if (e->replica != w->n_events)
        return;
    if (w->hold && s->faults_on && draw(s, 50) == 0) {
        outage_freeze(s, w->mount, draw(s, 3000000));
        step_later(s, w, 0);
    } else if (w->is_working) {
        next_call(s, w);
    } else if (w->plan.repeats) {
        worker_begin(s, e->from, w->plan);
    } else if (z->n_values < z->n_values_max && (z->is_calm || !w->mount->idle)) {
        begin_random_job(s, e->from);
    }
}

/* ---- the phases ---- */

void holders_new(struct sim *s)
{
    struct sim_holds *z = s->holds = mem_zalloc(sizeof(*z));
    struct sim_caller *mounts[MOUNTS];
    z->prng = sim_stream(s, "holds", 0);
    value_new(z, 0);
    for (unsigned i = 0; i < PATHS; i++)
        for (unsigned k = 0; !k || kv_key_shard(path_of(s, i), s->nshards) != i % s->nshards; k++)
            snprintf(z->paths[i], PATH_BYTES, "held%u_%u%s", i, k, i < PATHS - 1 ? "/f" : "");
    for (unsigned i = 0; i < MOUNTS; i++) {
        mounts[i] = call_caller_new(s, NULL);
        caller_draw_local_machines(s, mounts[i]);
        if (s->caches && i % 2)
            client_cache_set(mounts[i]->client, &(struct cache_options){.bytes_max = CACHE_BYTES}, s->now_us);
    }
    for (unsigned i = 0; i < WORKERS; i++) {
        const unsigned mount = i < FIRST_READER ? i : MIN(i - FIRST_READER, MOUNTS - 1);
        z->workers[i] = (struct worker){{.ended = call_ended}, mounts[mount]};
    }
}

static void work_until_value(struct sim *s, unsigned n_values_max)
{
    s->holds->n_values_max = n_values_max;
    ARRAY_FOR_EACH(struct worker, w, s->holds->workers, WORKERS) {
        w->n_jobs = 0;
        if (!w->is_working)
            step_later(s, w, draw(s, GAP_US));
    }
}

void holders_begin(struct sim *s)
{
    holders_new(s);
    work_until_value(s, VALUES_IN_FAULTS);
}

static bool all_have_worked(struct sim *s)
{
    ARRAY_FOR_EACH(const struct worker, w, s->holds->workers, WORKERS)
        if (w->n_jobs <= CALM_JOBS) /* The first one may have begun during the faults. */
            return false;
    return true;
}

void holders_run_calm(struct sim *s)
{
    s->holds->is_calm = true;
    work_until_value(s, UINT16_MAX);
    if (!sim_until(s, s->now_us + CALM_US, all_have_worked))
        sim_fail(s, "a worker starves beside the holds, without any fault");
    s->holds->n_values_max = s->holds->n_values + VALUES_IN_MOVES;
}

bool workers_are_idle(struct sim *s)
{
    ARRAY_FOR_EACH(const struct worker, w, s->holds->workers, WORKERS)
        if (w->is_working)
            return false;
    return true;
}

static void await_idle(struct sim *s)
{
    if (!workers_are_idle(s) && !sim_until(s, s->now_us + END_US, workers_are_idle) && !workers_are_idle(s))
        sim_fail(s, "a call beside the holds has no outcome");
}

void holders_end(struct sim *s)
{
    struct sim_holds *z = s->holds;
    z->n_values_max = 0;
    ARRAY_FOR_EACH(struct worker, w, z->workers, WORKERS)
        w->plan.repeats = false;
    await_idle(s);
    for (unsigned i = 0; i < PATHS; i++)
        worker_begin(s, FIRST_READER + 1 + i, (struct plan){JOB_GET, i});
    await_idle(s);
    for (unsigned i = 0; i < MOUNTS; i++) {
        client_cache_set(z->workers[FIRST_READER + i].mount->client, &(struct cache_options){0}, s->now_us);
        caller_drain(s, z->workers[FIRST_READER + i].mount);
    }
}

void holders_free(struct sim_holds *z)
{
    if (!z)
        return;
    ARRAY_FOR_EACH(struct worker, w, z->workers, WORKERS)
        call_release(&w->call);
    mem_free(z->values);
    mem_free(z);
}
