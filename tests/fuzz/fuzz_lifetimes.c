/* Input: requests to a machine with a few names. Each is u8 choice, u8 length and the data. The bits of the choice
 * select the name (0 and 1), the client (2) and the step (3 to 7). The data is also read as a reply to KV_OWNER_RENEW.
 *
 * A KV_EXPIRE for a file that is due must remove a name, and a reopened machine must find no more to do. */
#include "kv/expiry/state.h"
#include "store/table_mem.h"
#include "tests/fuzz/fuzz.h"
#include "tests/unit/kv_save.h"

#define FOREIGN_INO (2ull << INO_SHARD_BIT)

enum step { SET_TTL, SET_OWNER, UNSET_TTL, UNSET_OWNER, PUT, DELETE, LINK, RENAME, ARRIVE, END, WAIT, STEPS };

static const char *const keys[] = {"d/f", "d/g", "d/h", "d/i"};

struct machine {
    struct kv *kv;
    uint64_t seq, time_us;
};

static void must(enum rgkv_err err) { ASSERT(err == RGKV_OK); }

static enum rgkv_err apply(struct machine *m, struct kv_command c)
{
    struct kv_result r;
    struct buf cold = {0};
    c.time_us = m->time_us;
    c.request.seq = c.request.floor = c.request.intent.number = ++m->seq;
    c.request.born_us = m->time_us;
    kv_is_cached(m->kv, &c, 0, &cold);
    must(kv_apply(m->kv, &c, &r));
    must(kv_finish(m->kv, bytes_str("applied")));
    buf_release(&cold);
    return r.err;
}

static enum rgkv_err request(struct machine *m, struct kv_request q)
{
    return apply(m, (struct kv_command){.kind = KV_REQUEST, .request = q});
}

static void remove_due(struct machine *m)
{
    for (struct due_file f; kv_due_files(m->kv, m->time_us, &f, 1);)
        must(request(m, (struct kv_request){.op = KV_EXPIRE, .flags = KV_IF_INO, .ino = f.ino}));
}

/* The last piece of an empty file from another shard. All its data is attributes and lifetime. */
static void arrive(struct machine *m, struct kv_request q)
{
    static const struct kv_range range = {0};
    q.op = KV_RENAME_TARGET;
    q.flags = KV_LIFETIMES;
    q.n_ranges = 1;
    q.ranges = &range;
    q.target = (struct kv_target){.type = KV_FILE, .ino = FOREIGN_INO + m->seq};
    request(m, q);
}

static void end_client(struct machine *m, uint64_t client)
{
    struct buf data = {0};
    lock_target_put(&data, &(struct lock_target){.client = client});
    request(m, (struct kv_request){.op = KV_LOCK_END, .client = client, .data = buf_bytes(&data)});
    buf_release(&data);
}

static void step(struct machine *m, unsigned choice, struct bytes data)
{
    static const enum kv_op ops[STEPS] = {KV_XATTR_SET, KV_XATTR_SET, KV_XATTR_REMOVE, KV_XATTR_REMOVE,
                                          KV_PUT,       KV_DELETE,    KV_HARD_LINK,    KV_RENAME};
    enum step what = (choice >> 3) % STEPS;
    struct kv_request q = {.op = ops[what], .client = 1 + (choice >> 2 & 1), .key = bytes_str(keys[choice & 3])};
    q.data = data;
    if (what == LINK || what == RENAME)
        q.key2 = bytes_str(keys[data.len % ARRAY_LEN(keys)]);
    else if (what <= UNSET_OWNER)
        q.xattr_name = bytes_str(what == SET_TTL || what == UNSET_TTL ? LIFETIME_TTL_XATTR : LIFETIME_OWNER_XATTR);
    if (what == ARRIVE)
        arrive(m, q);
    else if (what == END)
        end_client(m, q.client);
    else if (what == WAIT)
        m->time_us += data.len * 1000000;
    else
        request(m, q);
}

static void statuses_check(struct bytes data)
{
    struct buf again = {0};
    struct reader r = reader_of(data);
    for (struct owner_status s; owner_status_next(&r, &s);)
        owner_status_put(&again, &s);
    ASSERT(!r.ok || bytes_eq(buf_bytes(&again), data));
    buf_release(&again);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct table *t = table_mem_new();
    struct machine m = {.time_us = 1};
    must(kv_open(t, 1, 1, &m.kv));
    must(apply(&m, (struct kv_command){.kind = KV_FORMAT, .epoch = FORMAT_NEWEST}));
    must(apply(&m, (struct kv_command){.kind = KV_IMPORT, .epoch = 1}));
    must(apply(&m, (struct kv_command){.kind = KV_ACTIVATE, .epoch = 1}));
    must(request(&m, (struct kv_request){.op = KV_MKDIR, .client = 1, .key = bytes_str("d")}));
    for (struct reader r = reader_of(bytes_of(data, size)); r.ok && r.rest.len; remove_due(&m)) {
        unsigned choice = read_u8(&r);
        struct bytes argument = read_bytes(&r, read_u8(&r));
        statuses_check(argument);
        step(&m, choice, argument);
    }
    bool has_ttl = kv_has_ttl(m.kv);
    must(kv_save(m.kv));
    kv_free(m.kv);
    must(kv_open(t, 1, 1, &m.kv));
    ASSERT(kv_has_ttl(m.kv) == has_ttl && !kv_due_files(m.kv, m.time_us, &(struct due_file){0}, 1));
    kv_free(m.kv);
    table_free(t);
    return 0;
}
