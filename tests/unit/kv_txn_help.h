/* Transactions on one machine with several shards, and the steps that leaders take for them. */
#ifndef RGKV_TESTS_KV_TXN_HELP_H
#define RGKV_TESTS_KV_TXN_HELP_H

#include "kv/txn/steps.h"
#include "tests/unit/kv_lock_help.h"

/* One transaction of a client. */
struct script {
    struct txn_caller caller;
    struct buf lines, encoded;
    uint32_t n_lines;
    struct kv_request request; /* Its shard is that of the first line. */
    struct txn_result result;
};

static inline void script_clear(struct script *s)
{
    buf_release(&s->lines);
    buf_release(&s->encoded);
    *s = (struct script){0};
}

static inline void add_line_at(struct script *s, struct txn_line l, uint32_t shard)
{
    l.number = ++s->n_lines;
    l.shard = shard;
    if (l.number == 1)
        s->request.shard = shard;
    txn_line_put(&s->lines, &l);
}

static inline void add_line(struct script *s, struct txn_line l) { add_line_at(s, l, kv_key_shard(l.key, SHARDS)); }

/* `word` is the new name, the name of the attribute, or the data. */
static inline void add(struct script *s, enum txn_verb verb, const char *key, const char *word)
{
    struct txn_line l = {.verb = verb, .key = bytes_str(key), .data = bytes_str(word)};
    if (verb == TXN_RENAME || verb == TXN_SET_XATTR)
        l.key2 = l.data;
    add_line(s, l);
}

/* The first call makes a new request, and later ones repeat it. */
static inline enum rgkv_err submit(struct rig *r, struct script *s)
{
    struct kv_request *q = &s->request;
    if (!q->seq) {
        txn_caller_put(&s->encoded, &s->caller);
        buf_put(&s->encoded, buf_bytes(&s->lines));
        q->op = KV_TXN;
        q->data = buf_bytes(&s->encoded);
        q->now_ns = 2000;
        q->seq = ++r->seq;
        q->client = q->client ? q->client : 1000 + q->seq;
    }
    send_as(r, q->client, *q);
    s->result = txn_result_of(&r->last.reply);
    return s->result.err;
}

/* The coordinator's part, or NULL. */
static inline const struct kv_txn *part_of(struct rig *r, const struct script *s)
{
    const struct kv_txn *t;
    for (unsigned i = 0; (t = kv_txn_at(r->kv, i)); i++)
        if (t->state != TXN_PREPARED && t->client == s->request.client && t->seq == s->request.seq)
            return t;
    return NULL;
}

/* A step on its way, which can be delivered at any time. */
struct message {
    struct kv_request request;
    struct buf data, fence;
};

static inline struct message message_for(struct rig *r, const struct script *s, uint32_t participant)
{
    struct message m = {0};
    m.request = kv_txn_step_for(r->kv, part_of(r, s), participant, &m.data);
    buf_put(&m.fence, m.request.fence);
    m.request.fence = buf_bytes(&m.fence);
    return m;
}

static inline void message_release(struct message *m)
{
    buf_release(&m->data);
    buf_release(&m->fence);
}

/* Delivers the step that is due to each participant, and merges their votes. */
static inline struct txn_result tell_participants(struct rig *r, const struct script *s)
{
    struct txn_result result = {0};
    for (unsigned i = 0; i < part_of(r, s)->n_participants; i++) {
        struct message m = message_for(r, s, part_of(r, s)->participants[i]);
        between(r, m.request);
        result = txn_votes_merge(result, txn_result_of(&r->last.reply));
        message_release(&m);
    }
    return result;
}

static inline enum rgkv_err log_step(struct rig *r, uint32_t shard, struct txn_step step)
{
    struct buf data = {0};
    enum rgkv_err err = between(r, txn_step_request(shard, &step, &data));
    buf_release(&data);
    return err;
}

static inline enum rgkv_err decide(struct rig *r, const struct script *s, struct txn_result result)
{
    return log_step(r, s->request.shard, (struct txn_step){TXN_DECIDE, part_of(r, s)->id, .result = result});
}

static inline void finish_and_forget(struct rig *r, const struct script *s)
{
    assert_int_equal(tell_participants(r, s).err, RGKV_OK);
    assert_int_equal(log_step(r, s->request.shard, (struct txn_step){TXN_FORGET, part_of(r, s)->id}), RGKV_OK);
    assert_null(part_of(r, s));
}

static inline void begin_and_prepare(struct rig *r, struct script *s)
{
    assert_int_equal(submit(r, s), RGKV_PENDING);
    assert_int_equal(tell_participants(r, s).err, RGKV_OK);
}

static inline void commit_prepared(struct rig *r, struct script *s)
{
    assert_int_equal(decide(r, s, (struct txn_result){0}), RGKV_OK);
    finish_and_forget(r, s);
}

/* Takes all steps, and returns the client's result. */
static inline enum rgkv_err run(struct rig *r, struct script *s)
{
    if (submit(r, s) != RGKV_PENDING)
        return s->result.err;
    decide(r, s, tell_participants(r, s));
    finish_and_forget(r, s);
    return submit(r, s);
}

/* Runs the script and clears it for the next one, which has the same caller. `line` is 0 for OK. */
#define assert_result(r, s, error, failed_line)                                                                        \
    do {                                                                                                               \
        const struct txn_caller caller_ = (s)->caller;                                                                 \
        assert_int_equal(run(r, s), error);                                                                            \
        assert_int_equal((s)->result.line, failed_line);                                                               \
        script_clear(s);                                                                                               \
        (s)->caller = caller_;                                                                                         \
    } while (0)

static inline void link_to(struct rig *r, const char *from, const char *to)
{
    assert_int_equal(rename_to(r, KV_HARD_LINK, from, to, 0), RGKV_OK);
}

#endif
