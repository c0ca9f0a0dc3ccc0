/* Three lockers on one real state machine. Requests are applied at once, unless the test cuts a mount off. */
#ifndef RGKV_TESTS_LOCKER_RIG_H
#define RGKV_TESTS_LOCKER_RIG_H

#include "client/lock/locker.h"
#include "kv/lock/state.h"
#include "tests/unit/kv_help.h"

enum { MOUNTS = 3, HELD_BACK_MAX = 64, WAITING = -1 };
#define RIG_TIMEOUT_US (30 * SECOND)

struct outcome {
    int err; /* WAITING */
    uint64_t id;
    struct lock_result result;
};

struct mount {
    struct world *w;
    struct client *engine;
    struct locker *locker;
    uint64_t seq, oldest_stamp; /* A stamp of 0: nothing is buffered. */
    bool cut_off, flushes_wait;
    unsigned n_held_back, n_flushes, n_lost, n_closes;
    struct locker_effect held_back[HELD_BACK_MAX];
    struct flush_scope scope; /* Of the last flush. */
    uint64_t reports_version; /* Of the reports that the leader has. */
    size_t n_reports;         /* In all renewals. */
    size_t status_bytes;      /* In the reply to the last renewal. */
};

struct world {
    struct rig *rig;
    uint64_t now_us;
    bool old_leader; /* It gives reports no version. */
    struct mount mounts[MOUNTS];
};

static inline uint64_t mount_id(const struct mount *m) { return client_id(m->engine); }

static inline int world_setup(void **state)
{
    struct world *w = *state = mem_zalloc(sizeof(*w));
    w->rig = rig_new(1);
    w->now_us = SECOND;
    for (unsigned i = 0; i < MOUNTS; i++) {
        struct mount *m = &w->mounts[i];
        m->w = w;
        m->engine = client_new(&(struct client_options){.client = 100 + i, .n_controllers = 1, .controllers = {"a:1"}});
        m->locker = locker_new(&(struct locker_options){m->engine, "host", RIG_TIMEOUT_US});
    }
    assert_int_equal(on(w->rig, KV_MKDIR, "d"), RGKV_OK);
    assert_int_equal(on(w->rig, KV_MKDIR, "e"), RGKV_OK);
    const char *const files[] = {"d/f", "d/g", "e/f", "top"};
    for (size_t i = 0; i < ARRAY_LEN(files); i++)
        assert_int_equal(put(w->rig, files[i], ""), RGKV_OK);
    return 0;
}

static inline int world_teardown(void **state)
{
    struct world *w = *state;
    for (unsigned i = 0; i < MOUNTS; i++) {
        locker_free(w->mounts[i].locker);
        client_free(w->mounts[i].engine);
    }
    rig_free(w->rig);
    mem_free(w);
    return 0;
}

static inline void send_notices(struct world *w)
{
    const struct lock_change *change;
    for (size_t i = 0; (change = kv_lock_change_at(w->rig->kv, i)); i++) {
        struct mount *m = &w->mounts[change->client - 100];
        struct buf status = {0};
        kv_lock_status(w->rig->kv, 0, change->client, change->ino, &status);
        if (!m->cut_off)
            locker_notice(m->locker, buf_bytes(&status), w->now_us);
        buf_release(&status);
    }
}

static inline enum rgkv_err mount_apply(struct mount *m, struct kv_request q)
{
    struct rig *r = m->w->rig;
    uint64_t client = r->client, seq = r->seq;
    r->client = mount_id(m);
    r->seq = m->seq++;
    enum rgkv_err err = rig_do(r, q);
    r->client = client;
    r->seq = seq;
    send_notices(m->w);
    return err;
}

static inline void renew(struct mount *m, struct bytes data, struct buf *out)
{
    const struct kv *k = m->w->rig->kv;
    struct buf statuses = {0};
    for (struct reader r = reader_of(data); r.rest.len;) {
        struct lock_renewal renewal;
        lock_renewal_read(&r, &renewal);
        assert_true(r.ok);
        m->n_reports += renewal.reports.len / LOCK_REPORT_BYTES;
        const struct lock_session *s = kv_lock_session(k, renewal.shard, renewal.token);
        bool live = s && !s->ending && !s->barred;
        buf_put_u8(out, live ? SESSION_CONFIRMED : SESSION_LOST);
        if (live)
            kv_lock_contended_statuses(k, s, &statuses);
    }
    m->status_bytes = statuses.len;
    buf_put(out, buf_bytes(&statuses));
    buf_release(&statuses);
}

static inline uint64_t reports_version(struct mount *m, const struct kv_request *q)
{
    if (!q->reports_hash)
        m->reports_version = m->w->now_us;
    bool lacks = m->w->old_leader || (q->reports_hash && q->reports_hash != m->reports_version);
    return lacks ? 0 : m->reports_version;
}

static inline void submit(struct mount *m, const struct locker_effect *e)
{
    const struct kv_request *q = e->request;
    struct buf data = {0};
    struct kv_reply reply = {.attr.version = q->op == KV_LOCK_RENEW ? reports_version(m, q) : 0};
    if (q->op == KV_LOCK_RENEW)
        renew(m, q->data, &data);
    else if (q->shard == 0) /* The rig has no other shard, and lets the requests for one succeed. */
        reply.err = mount_apply(m, *q);
    if (q->op == KV_LOCK)
        kv_lock_status(m->w->rig->kv, 0, mount_id(m), le_read(q->data.data, 8), &data);
    m->n_closes += q->op == KV_LOCK_CLOSE;
    reply.data = buf_bytes(&data);
    locker_replied(m->locker, e->id, &(struct client_effect){.err = reply.err, .reply = &reply}, m->w->now_us);
    buf_release(&data);
}

static inline void carry_out(struct mount *m, const struct locker_effect *e)
{
    if ((e->kind == LOCKER_SUBMIT && m->cut_off) || (e->kind == LOCKER_FLUSH && m->flushes_wait)) {
        assert_true(m->n_held_back < HELD_BACK_MAX);
        m->held_back[m->n_held_back++] = *e;
        return;
    }
    switch (e->kind) {
    case LOCKER_DONE:
        *(struct outcome *)e->tag = (struct outcome){.err = e->result.err, .result = e->result};
        break;
    case LOCKER_SUBMIT:
        submit(m, e);
        break;
    case LOCKER_FLUSH:
        m->n_flushes++;
        m->scope = e->scope;
        locker_flushed(m->locker, e->id, m->w->now_us);
        break;
    case LOCKER_LOST:
        m->n_lost++;
        break;
    case LOCKER_DRAIN:
        locker_drained(m->locker, m->oldest_stamp ? m->oldest_stamp : locker_stamp(m->locker));
        break;
    }
}

static inline void settle(struct world *w)
{
    struct locker_effect e;
    for (unsigned i = 0, quiet = 0, steps = 0; quiet < MOUNTS; i = (i + 1) % MOUNTS, steps++) {
        bool any = locker_next(w->mounts[i].locker, &e);
        assert_true(steps < 1000000);
        if (any)
            carry_out(&w->mounts[i], &e);
        quiet = any ? 0 : quiet + 1;
    }
}

static inline void resume(struct mount *m)
{
    m->cut_off = m->flushes_wait = false;
    for (unsigned i = 0; i < m->n_held_back; i++)
        carry_out(m, &m->held_back[i]);
    m->n_held_back = 0;
    settle(m->w);
}

/* Ticks only at the lockers' deadlines, so that a missing one shows. */
static inline void pass(struct world *w, uint64_t us)
{
    for (uint64_t end_us = w->now_us + us;;) {
        struct mount *first = &w->mounts[0];
        for (unsigned i = 1; i < MOUNTS; i++)
            if (locker_deadline_us(w->mounts[i].locker) < locker_deadline_us(first->locker))
                first = &w->mounts[i];
        uint64_t due_us = locker_deadline_us(first->locker);
        w->now_us = MAX(w->now_us, MIN(due_us, end_us));
        if (due_us > end_us)
            return;
        locker_tick(first->locker, w->now_us);
        assert_true(locker_deadline_us(first->locker) > w->now_us);
        settle(w);
    }
}

static inline struct lock_file file_of(struct world *w, const char *key)
{
    assert_int_equal(stat_of(w->rig, key), RGKV_OK);
    return (struct lock_file){.id = w->rig->reply.attr.ino};
}

/* Each owner has one handle, with its own number. */
static inline struct lock_call call_of(struct world *w, const char *key, uint64_t owner, struct lock_range range)
{
    return (struct lock_call){.file = file_of(w, key),
                              .key = bytes_str(key),
                              .want = {.range = range, .owner = owner, .handle = owner}};
}

static inline int begin(struct mount *m, enum lock_call_kind kind, struct lock_call call, struct outcome *o)
{
    call.kind = kind;
    call.tag = o;
    o->id = locker_call(m->locker, &call, m->w->now_us, &o->result);
    o->err = o->id ? WAITING : o->result.err;
    settle(m->w);
    return o->err;
}

static inline int finish(struct mount *m, enum lock_call_kind kind, struct lock_call call, struct outcome *o)
{
    begin(m, kind, call, o);
    while (o->err == WAITING)
        pass(m->w, SECOND / 100);
    return o->err;
}

static inline int try_lock(struct mount *m, const char *key, uint64_t owner, struct lock_range range)
{
    struct outcome o;
    return finish(m, LOCK_CALL_TRY, call_of(m->w, key, owner, range), &o);
}

static inline void release(struct mount *m, const char *key, uint64_t owner)
{
    locker_released(m->locker, file_of(m->w, key), owner, m->w->now_us);
    settle(m->w);
}

static inline struct locker_stats stats_of(const struct mount *m)
{
    struct locker_stats s;
    locker_stats(m->locker, &s);
    return s;
}

/* A write that the mount accepted at `stamp`. */
static inline enum rgkv_err write_at(struct mount *m, uint64_t stamp, const char *key)
{
    struct kv_request q = ask(KV_APPEND, key);
    enum rgkv_err err = locker_fence(m->locker, stamp, 0, &q);
    return err ? err : mount_apply(m, q);
}

static inline enum rgkv_err write_now(struct mount *m, const char *key)
{
    return write_at(m, locker_stamp(m->locker), key);
}

static inline void leader_step(struct world *w, enum kv_op op, struct lock_target target)
{
    struct buf data = {0};
    lock_target_put(&data, &target);
    struct kv_command c = {.kind = KV_REQUEST, .request = {.op = op, .data = buf_bytes(&data)}};
    assert_int_equal(rig_apply(w->rig, &c), RGKV_OK);
    buf_release(&data);
    send_notices(w);
}

/* Ends the mount's session that has a claim on the file, as a leader does. */
static inline void expire(struct mount *m, const char *key)
{
    struct world *w = m->w;
    struct buf bytes = {0};
    struct lock_status status;
    kv_lock_status(w->rig->kv, 0, mount_id(m), file_of(w, key).id, &bytes);
    struct reader r = reader_of(buf_bytes(&bytes));
    lock_status_read(&r, &status);
    range_set_release(&status.holdings);
    buf_release(&bytes);
    assert_int_not_equal(status.token, 0);
    struct lock_target target = {.client = mount_id(m), .token = status.token};
    uint64_t epoch = kv_lock_session(w->rig->kv, 0, status.token)->root_epoch;
    leader_step(w, KV_LOCK_EXPIRE, target);
    if (status.dir == LOCK_ROOT) {
        leader_step(w, KV_LOCK_BAR, (struct lock_target){.client = mount_id(m), .root_epoch = epoch});
        leader_step(w, KV_LOCK_BARRED, target);
    }
    settle(w);
}

#endif
