/* Mounts that lock files of a machine: each call is one logged request. */
#ifndef RGKV_TESTS_KV_LOCK_HELP_H
#define RGKV_TESTS_KV_LOCK_HELP_H

#include "kv/lock/fence.h"
#include "kv/lock/state.h"
#include "tests/unit/kv_follow_help.h"

/* One client's view of one file. */
struct mount {
    struct rig *rig;
    const char *key;
    uint64_t client, within;
    uint32_t shard, flags;
    struct bytes fence;
    struct lock_update update; /* Its holdings are borrowed from `room` or from the status. */
    struct lock_range room;
    struct lock_status status;
};

static inline struct lock_range shared(uint64_t first, uint64_t last)
{
    return (struct lock_range){first, last, LOCK_SHARED};
}

static inline struct lock_range exclusive(uint64_t first, uint64_t last)
{
    return (struct lock_range){first, last, LOCK_EXCLUSIVE};
}

static inline uint64_t ino_of(struct rig *r, const char *key)
{
    assert_int_equal(rig_read(r, ask(KV_STAT, key)), RGKV_OK);
    return r->reply.attr.ino;
}

static inline struct mount *mount_new(struct rig *r, uint64_t client, const char *key)
{
    struct mount *m = mem_zalloc(sizeof(*m));
    m->rig = r;
    m->key = mem_strdup(key);
    m->client = client;
    m->shard = kv_key_shard(bytes_str(key), r->nshards);
    m->update.ino = ino_of(r, key);
    m->update.root_epoch = 1;
    m->update.host = bytes_str("host");
    return m;
}

static inline void mount_free(struct mount *m)
{
    range_set_release(&m->status.holdings);
    mem_free((void *)(uintptr_t)m->key);
    mem_free(m);
}

/* Reads the current status, as a notice brings it. */
static inline const struct lock_status *status_now(struct mount *m)
{
    struct buf out = {0};
    kv_lock_status(m->rig->kv, m->shard, m->client, m->update.ino, &out);
    struct reader r = reader_of(buf_bytes(&out));
    range_set_release(&m->status.holdings);
    lock_status_read(&r, &m->status);
    assert_true(r.ok && !r.rest.len);
    buf_release(&out);
    return &m->status;
}

static inline enum rgkv_err send_as(struct rig *r, uint64_t client, struct kv_request q)
{
    struct kv_shard_status s;
    kv_shard_status(r->kv, q.shard, &s);
    q.client = client;
    q.seq = q.floor = q.seq ? q.seq : ++r->seq;
    q.born_us = MAX(s.time_us, r->time_us);
    return between(r, q);
}

/* Sends m->update as it is. The mount keeps the token of the reply. */
static inline enum rgkv_err send_update(struct mount *m)
{
    struct buf data = {0};
    struct kv_request q = {.op = KV_LOCK, .shard = m->shard, .flags = m->flags, .fence = m->fence};
    m->update.serial++;
    lock_update_put(&data, &m->update);
    q.data = buf_bytes(&data);
    if (!m->update.token) {
        q.key = bytes_str(m->key);
        q.flags |= KV_IF_INO | KV_FOLLOWS_REDIRECTS | KV_NAME_REDIRECTED;
        q.ino = m->update.ino;
        q.within = m->within;
    }
    enum rgkv_err err = send_as(m->rig, m->client, q);
    buf_release(&data);
    m->update.holdings = (struct range_set){0};
    m->update.token = status_now(m)->token;
    return err;
}

/* Keeps all holdings, and replaces the wants by this one. */
static inline enum rgkv_err try_want(struct mount *m, struct lock_range range, uint8_t flags)
{
    m->update.holdings = status_now(m)->holdings;
    m->update.n_wants = 1;
    m->update.wants[0] = (struct lock_want){m->update.serial + 1, range, flags};
    return send_update(m);
}

static inline enum want_state state_now(struct mount *m)
{
    assert_int_equal(status_now(m)->n_wants, 1);
    return m->status.wants[0].state;
}

static inline enum want_state want(struct mount *m, struct lock_range range, uint8_t flags)
{
    assert_int_equal(try_want(m, range, flags), RGKV_OK);
    return state_now(m);
}

/* Acknowledges the recalls, drops the wants and keeps only this range, which may be LOCK_NONE. */
static inline void keep(struct mount *m, struct lock_range range)
{
    m->room = range;
    m->update.seen = status_now(m)->revision;
    m->update.holdings = (struct range_set){&m->room, range.type != LOCK_NONE};
    m->update.n_wants = 0;
    assert_int_equal(send_update(m), RGKV_OK);
}

static inline void give_up(struct mount *m) { keep(m, (struct lock_range){0}); }

static inline bool holds_exactly(struct mount *m, struct lock_range range)
{
    return range_set_equal(&status_now(m)->holdings, &(struct range_set){&range, 1});
}

static inline bool is_delegated(struct mount *m) { return holds_exactly(m, lock_everything(LOCK_EXCLUSIVE)); }

/* KV_LOCK_CLOSE, KV_LOCK_END, or a step of a leader. */
static inline enum rgkv_err on_target(struct rig *r, enum kv_op op, uint32_t shard, struct lock_target target)
{
    struct buf data = {0};
    lock_target_put(&data, &target);
    struct kv_request q = {.op = op, .shard = shard, .data = buf_bytes(&data)};
    enum rgkv_err err =
        kv_op_is_step(op) ? between(r, q) : send_as(r, op == KV_LOCK_CLOSE ? target.client : r->client, q);
    buf_release(&data);
    return err;
}

static inline void on_session(struct mount *m, enum kv_op op)
{
    struct lock_target target = {m->client, {op == KV_LOCK_END ? 0 : m->update.token}};
    assert_int_equal(on_target(m->rig, op, m->shard, target), RGKV_OK);
}

/* The clients of the last command's changes, each as one bit. */
static inline uint64_t notified(const struct rig *r)
{
    uint64_t clients = 0;
    const struct lock_change *change;
    for (size_t i = 0; (change = kv_lock_change_at(r->kv, i)); i++)
        clients |= 1ull << change->client;
    return clients;
}

#endif
