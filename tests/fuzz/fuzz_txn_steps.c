/* Input: requests to a machine with two shards. Each is u8 choice, le16 length and the data. Bit 0 of the choice
 * selects the shard, and the other bits an `enum fuzz_action`.
 *
 * A transaction that has passed its check must be executed without an error, which the machine asserts. Its parts must
 * be read again from the saved rows, and no name may stay reserved after they have ended. */
#include "kv/cache/facts.h"
#include "kv/txn/steps.h"
#include "store/table_mem.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/txn_actions.h"
#include "tests/unit/kv_save.h"

struct machine {
    struct kv *kv;
    uint64_t seq;
};

static void must(enum rgkv_err err) { ASSERT(err == RGKV_OK); }

static enum rgkv_err apply(struct machine *m, struct kv_command c)
{
    struct kv_result r;
    struct buf cold = {0};
    kv_is_cached(m->kv, &c, 0, &cold);
    must(kv_apply(m->kv, &c, &r));
    must(kv_finish(m->kv, bytes_str("applied")));
    buf_release(&cold);
    return r.err;
}

static enum rgkv_err request(struct machine *m, struct kv_request q)
{
    q.client = 1;
    q.seq = q.floor = ++m->seq;
    if (q.key.len && !kv_key_check(q.key))
        q.shard = kv_key_shard(q.key, FUZZ_SHARDS);
    return apply(m, (struct kv_command){.kind = KV_REQUEST, .request = q});
}

static enum rgkv_err change(struct machine *m, enum kv_op op, const char *key, const char *key2)
{
    return request(m, (struct kv_request){.op = op, .key = bytes_str(key), .key2 = bytes_str(key2), .mode = 0755});
}

static void machine_fill(struct machine *m)
{
    must(apply(m, (struct kv_command){.kind = KV_FORMAT, .epoch = FORMAT_NEWEST}));
    for (uint32_t shard = 0; shard < FUZZ_SHARDS; shard++) {
        must(apply(m, (struct kv_command){.kind = KV_IMPORT, .shard = shard, .epoch = 1}));
        must(apply(m, (struct kv_command){.kind = KV_ACTIVATE, .shard = shard, .epoch = 1}));
    }
    must(change(m, KV_MKDIR, "d", ""));
    must(change(m, KV_MKDIR, "a", ""));
    must(change(m, KV_PUT, "d/f", ""));
    must(change(m, KV_PUT, "a/f", ""));
    must(change(m, KV_HARD_LINK, "a/f", "a/l"));
}

/* Commits the first part without a vote, or ends it. */
static void advance(struct machine *m)
{
    const struct kv_txn *t = kv_txn_at(m->kv, 0);
    struct buf data = {0};
    if (!t)
        return;
    struct txn_step step = {.kind = TXN_FORGET, .id = t->id};
    if (t->state == TXN_OPEN || t->state == TXN_PREPARED)
        step.kind = t->state == TXN_OPEN ? TXN_DECIDE : TXN_FINISH;
    request(m, txn_step_request(t->shard, &step, &data));
    buf_release(&data);
}

static void send_due_step(struct machine *m)
{
    const struct kv_txn *t = kv_txn_at(m->kv, 0);
    struct buf data = {0};
    if (t && t->n_participants)
        request(m, kv_txn_step_for(m->kv, t, t->participants[0], &data));
    buf_release(&data);
}

/* Both keys must be in one shard, because nobody would end a cross-shard rename. */
static void interfere(struct machine *m, struct bytes data)
{
    static const enum kv_op ops[] = {KV_PUT, KV_DELETE, KV_MKDIR, KV_RMDIR, KV_RENAME, KV_EXCHANGE, KV_HARD_LINK};
    struct reader r = reader_of(data);
    struct kv_request q = {.op = ops[read_u8(&r) % ARRAY_LEN(ops)]};
    q.key = bytes_take_word(&r.rest, " ");
    q.key2 = bytes_take_word(&r.rest, " ");
    if (!kv_key_check(q.key) && !kv_key_check(q.key2) &&
        kv_key_shard(q.key, FUZZ_SHARDS) == kv_key_shard(q.key2, FUZZ_SHARDS))
        request(m, q);
}

static void step(struct machine *m, struct reader *r)
{
    unsigned choice = read_u8(r);
    struct bytes data = read_bytes(r, read_le16(r));
    enum fuzz_action action = (choice >> 1) % FUZZ_ACTIONS;
    if (action == FUZZ_TXN || action == FUZZ_STEP)
        request(m, (struct kv_request){.op = action == FUZZ_TXN ? KV_TXN : KV_TXN_STEP,
                                       .shard = choice & 1,
                                       .data = data});
    else if (action == FUZZ_SEND)
        send_due_step(m);
    else if (action == FUZZ_ADVANCE)
        advance(m);
    else
        interfere(m, data);
}

static unsigned count_parts(const struct machine *m)
{
    unsigned n = 0;
    while (kv_txn_at(m->kv, n))
        n++;
    return n;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct table *t = table_mem_new();
    struct machine m = {0};
    must(kv_open(t, 1, FUZZ_SHARDS, &m.kv));
    kv_report_changes(m.kv, true);
    machine_fill(&m);
    for (struct reader r = reader_of(bytes_of(data, size)); r.ok && r.rest.len;)
        step(&m, &r);
    unsigned n = count_parts(&m);
    must(kv_save(m.kv));
    kv_free(m.kv);
    must(kv_open(t, 1, FUZZ_SHARDS, &m.kv));
    ASSERT(count_parts(&m) == n);
    for (unsigned i = 0; i < 2 * n; i++)
        advance(&m);
    ASSERT(!count_parts(&m));
    ASSERT(change(&m, KV_SETATTR, "d", "") != RGKV_MOVING && change(&m, KV_SETATTR, "a", "") != RGKV_MOVING);
    kv_free(m.kv);
    table_free(t);
    return 0;
}
