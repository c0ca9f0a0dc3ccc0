/* Input: requests to a machine with three files. Each is u8 choice, u8 length and the data, u8 length and the fence.
 * The bits of the choice select the client (0 and 1), the file (2 and 3), the operation (4 to 6) and KV_SHARED_ONLY.
 *
 * Holdings must never conflict, and a machine that is opened on the saved rows must report the same statuses. */
#include "kv/lock/state.h"
#include "store/table_mem.h"
#include "tests/fuzz/fuzz.h"
#include "tests/unit/kv_save.h"

#define SHARDS 2u
#define CLIENTS 4u
#define FILES 3u
#define FOREIGN "a" /* A name of shard 1. */

static const char *const keys[FILES] = {"d/f", "d/g", "e"}; /* In shard 0. */

struct machine {
    struct kv *kv;
    uint64_t seq, inos[FILES];
};

static void must(enum rgkv_err err) { ASSERT(err == RGKV_OK); }

static struct kv_result apply(struct machine *m, struct kv_command c)
{
    struct kv_result r;
    struct buf cold = {0};
    c.request.seq = c.request.floor = ++m->seq;
    kv_is_cached(m->kv, &c, 0, &cold);
    must(kv_apply(m->kv, &c, &r));
    must(kv_finish(m->kv, bytes_str("applied")));
    buf_release(&cold);
    return r;
}

static uint64_t create(struct machine *m, enum kv_op op, const char *key)
{
    struct kv_result r =
        apply(m, (struct kv_command){.kind = KV_REQUEST, .request = {.op = op, .key = bytes_str(key)}});
    must(r.err);
    return r.reply.attr.ino;
}

static void machine_fill(struct machine *m)
{
    apply(m, (struct kv_command){.kind = KV_FORMAT, .epoch = FORMAT_NEWEST});
    apply(m, (struct kv_command){.kind = KV_IMPORT, .epoch = 1});
    apply(m, (struct kv_command){.kind = KV_ACTIVATE, .epoch = 1});
    create(m, KV_MKDIR, "d");
    for (unsigned i = 0; i < FILES; i++)
        m->inos[i] = create(m, KV_PUT, keys[i]);
}

/* An update gets the number of the chosen file, which the fuzzer would hardly guess. */
static void address_update(struct kv_request *q, uint8_t *data, uint64_t ino)
{
    if (q->data.len < 2 * sizeof(uint64_t))
        return;
    le_write(data, ino, sizeof(ino));
    if (le_read(data + sizeof(ino), sizeof(uint64_t)))
        q->key = BYTES_EMPTY;
    q->flags |= KV_IF_INO;
    q->ino = ino;
}

static void step(struct machine *m, struct reader *r)
{
    static const enum kv_op ops[] = {KV_LOCK,        KV_LOCK_CLOSE, KV_LOCK_END, KV_LOCK_EXPIRE,
                                     KV_LOCK_BARRED, KV_LOCK_BAR,   KV_RENAME,   KV_DELETE};
    struct buf data = {0};
    unsigned choice = read_u8(r), file = (choice >> 2 & 3) % FILES;
    buf_put(&data, read_bytes(r, read_u8(r)));
    struct kv_request q = {.op = ops[choice >> 4 & 7],
                           .client = 1 + choice % CLIENTS,
                           .flags = choice >> 7 ? KV_SHARED_ONLY : 0,
                           .key2 = bytes_str(FOREIGN),
                           .data = buf_bytes(&data)};
    q.fence = read_bytes(r, read_u8(r));
    if (q.op == KV_LOCK || !kv_op_is_lock(q.op))
        q.key = bytes_str(keys[file]);
    if (q.op == KV_LOCK)
        address_update(&q, data.data, m->inos[file]);
    apply(m, (struct kv_command){.kind = KV_REQUEST, .request = q});
    buf_release(&data);
}

static void file_check(const struct machine *m, uint64_t ino, struct buf *statuses)
{
    struct range_set held = {0};
    for (uint64_t client = 1; client <= CLIENTS; client++) {
        struct lock_status s;
        size_t before = statuses->len;
        kv_lock_status(m->kv, 0, client, ino, statuses);
        struct reader r = reader_of(bytes_from(buf_bytes(statuses), before));
        lock_status_read(&r, &s);
        ASSERT(r.ok && !r.rest.len);
        for (unsigned i = 0; i < s.holdings.n; i++) {
            ASSERT(!range_set_conflict(&held, s.holdings.ranges[i]));
            range_set_raise(&held, s.holdings.ranges[i]);
        }
        range_set_release(&s.holdings);
    }
    range_set_release(&held);
}

static uint64_t machine_check(const struct machine *m)
{
    struct buf statuses = {0};
    for (unsigned i = 0; i < FILES; i++)
        file_check(m, m->inos[i], &statuses);
    uint64_t hash = hash64(buf_bytes(&statuses));
    buf_release(&statuses);
    return hash;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct table *t = table_mem_new();
    struct machine m = {0};
    must(kv_open(t, 1, SHARDS, &m.kv));
    machine_fill(&m);
    uint64_t hash = machine_check(&m);
    for (struct reader r = reader_of(bytes_of(data, size)); r.ok && r.rest.len; hash = machine_check(&m))
        step(&m, &r);
    must(kv_save(m.kv));
    kv_free(m.kv);
    must(kv_open(t, 1, SHARDS, &m.kv));
    ASSERT(machine_check(&m) == hash);
    kv_free(m.kv);
    table_free(t);
    return 0;
}
