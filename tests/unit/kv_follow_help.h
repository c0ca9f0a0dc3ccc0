/* One machine with several shards. Requests follow redirects as a client does, and cross-shard renames are carried out
 * as leaders do. */
#ifndef RGKV_TESTS_KV_FOLLOW_HELP_H
#define RGKV_TESTS_KV_FOLLOW_HELP_H

#include "tests/unit/kv_move_help.h"

#define SHARDS 8u
#define HOPS 4u

static char names[SHARDS][16]; /* a top-level name of each shard */
static const char *const A = names[1], *const B = names[2], *const C = names[3], *const D = names[4];

static inline struct rig *rig_with_names(void)
{
    for (unsigned i = 0; i < 1000; i++) {
        char name[16];
        snprintf(name, sizeof name, "n%u", i);
        uint32_t shard = kv_key_shard(bytes_str(name), SHARDS);
        if (!names[shard][0])
            strcpy(names[shard], name);
    }
    return rig_new(SHARDS);
}

static inline const char *path(const char *dir, const char *name)
{
    static char paths[4][40];
    static unsigned at;
    char *to = paths[at++ % ARRAY_LEN(paths)];
    snprintf(to, sizeof paths[0], "%.16s/%.16s", dir, name);
    return to;
}

/* ---- as a client ---- */

static inline enum rgkv_err change_at(struct rig *r, struct kv_request q, uint32_t shard)
{
    q.client = r->client;
    q.seq = q.floor = ++r->seq;
    q.shard = shard;
    q.flags |= KV_FOLLOWS_REDIRECTS | (q.key.len && shard != kv_key_shard(q.key, SHARDS) ? KV_NAME_REDIRECTED : 0);
    struct kv_shard_status s;
    kv_shard_status(r->kv, shard, &s);
    q.born_us = MAX(s.time_us, r->time_us);
    struct kv_command c = {.kind = KV_REQUEST, .request = q};
    return rig_apply(r, &c);
}

static inline enum rgkv_err read_at(struct rig *r, struct kv_request q, uint32_t shard)
{
    q.shard = shard;
    q.flags |= KV_FOLLOWS_REDIRECTS | (q.key.len && shard != kv_key_shard(q.key, SHARDS) ? KV_NAME_REDIRECTED : 0);
    if (r->in_batch)
        rig_finish(r);
    buf_clear(&r->out);
    assert_int_equal(kv_read(r->kv, &q, &r->out, &r->reply), RGKV_OK);
    return r->reply.err;
}

/* ELSEWHERE: a rename is between its steps. */
static inline enum rgkv_err follow(struct rig *r, struct kv_request q)
{
    uint32_t shard = kv_key_shard(q.key, SHARDS);
    enum rgkv_err err = RGKV_OK;
    for (unsigned i = 0; i < HOPS; i++) {
        err = kv_op_reads(q.op) ? read_at(r, q, shard) : change_at(r, q, shard);
        const struct kv_reply *reply = kv_op_reads(q.op) ? &r->reply : &r->last.reply;
        if (err != RGKV_ELSEWHERE)
            return err;
        assert_true(reply->has_attr && reply->attr.size < SHARDS && reply->attr.size != shard);
        shard = (uint32_t)reply->attr.size;
        q.flags |= kv_by_number(&q) && kv_format(r->kv) >= FORMAT_INODES ? KV_NUMBER_REDIRECTED : 0;
    }
    return err;
}

static inline enum rgkv_err go(struct rig *r, enum kv_op op, const char *key) { return follow(r, ask(op, key)); }

static inline enum rgkv_err write_to(struct rig *r, const char *key, const char *value)
{
    struct kv_request q = ask(KV_PUT, key);
    q.data = bytes_str(value);
    return follow(r, q);
}

static inline void assert_holds(struct rig *r, const char *key, const char *value)
{
    struct kv_request q = ask(KV_GET, key);
    q.length = 1000;
    assert_int_equal(follow(r, q), RGKV_OK);
    assert_true(bytes_eq(r->reply.data, bytes_str(value)));
}

static inline enum rgkv_err begin_rename(struct rig *r, const char *from, const char *to, uint32_t flags)
{
    struct kv_request q = ask(KV_RENAME, from);
    q.key2 = bytes_str(to);
    q.flags = flags;
    return follow(r, q);
}

/* ---- as the leaders ---- */

static inline enum rgkv_err between(struct rig *r, struct kv_request q)
{
    struct kv_command c = {.kind = KV_REQUEST, .request = q};
    return rig_apply(r, &c);
}

/* Sends an intent to its target, and logs the result. */
static inline void step(struct rig *r, unsigned i)
{
    struct buf out = {0};
    struct kv_range range;
    struct kv_request q;
    if (r->in_batch)
        rig_finish(r);
    const struct kv_intent *open = kv_intent_at(r->kv, i);
    assert_int_equal(kv_rename_target_request(r->kv, open, 0, 1 << 16, &out, &range, &q), RGKV_OK);
    enum rgkv_err err = between(r, q);
    const struct kv_reply *said = &r->last.reply;
    between(r, (struct kv_request){.op = KV_SETTLE,
                                   .shard = open->shard,
                                   .flags = KV_NAME_REDIRECTED,
                                   .key = open->key,
                                   .intent = {.number = open->number, .outcome = err},
                                   .key2_hint = {said->has_attr, said->has_attr ? said->attr.size : 0}});
    buf_release(&out);
}

/* The intents take turns, because one may wait for another. */
static inline void carry_out(struct rig *r)
{
    for (unsigned i = 0, steps = 0; kv_intent_at(r->kv, 0); i++, steps++) {
        assert_true(steps < 1000);
        if (!kv_intent_at(r->kv, i))
            i = 0;
        step(r, i);
    }
}

static inline enum rgkv_err renamed(struct rig *r, const char *from, const char *to, uint32_t flags)
{
    enum rgkv_err err = begin_rename(r, from, to, flags);
    if (err != RGKV_PENDING) {
        carry_out(r);
        return err;
    }
    uint64_t seq = r->seq;
    const struct kv_intent *i = kv_intent_at(r->kv, 0);
    uint32_t shard = i->shard;
    carry_out(r);
    r->seq = seq - 1;
    struct kv_request q = ask(KV_RENAME, from);
    q.key2 = bytes_str(to);
    q.flags = flags;
    return change_at(r, q, shard); /* the caller asks again */
}

#endif
