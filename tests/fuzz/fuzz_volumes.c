/* Input: two clients take the volume "d", send batches and release it (volume_actions.h).
 *
 * Nothing outside the volume may change, an ordinary request must not change it while it is owned, the usage counters
 * must equal a recount, and a reopened machine must have the same owner. */
#include "kv/usage/names.h"
#include "kv/volume/batch.h"
#include "kv/volume/owners.h"
#include "store/table_mem.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/volume_actions.h"
#include "tests/unit/kv_save.h"
#include "tests/unit/usage_recount.h"

struct owner {
    uint64_t client, token, number, numbers_from;
};

struct machine {
    struct kv *kv;
    uint64_t seq, time_us;
    uint64_t inos[SMALL_FIRST_NUMBER];
    struct owner owners[2];
    bool refused; /* A batch of ACTION_BATCH has failed. */
};

static bool accepted;
bool fuzz_was_accepted(void) { return accepted; }

static void must(enum rgkv_err err) { ASSERT(err == RGKV_OK); }

static struct kv_result apply(struct machine *m, struct kv_command c)
{
    struct kv_result r;
    struct buf cold = {0};
    c.time_us = c.request.born_us = m->time_us;
    c.request.seq = c.request.floor = ++m->seq;
    if (kv_waits(m->kv, &c))
        must(kv_save(m->kv));
    kv_is_cached(m->kv, &c, 0, &cold);
    must(kv_apply(m->kv, &c, &r));
    must(kv_finish(m->kv, bytes_str("applied")));
    buf_release(&cold);
    return r;
}

static struct kv_result request(struct machine *m, const struct owner *o, struct kv_request q)
{
    q.client = o->client;
    q.key = q.key.len ? q.key : bytes_str("d");
    q.mode = 0755;
    q.large = true;
    return apply(m, (struct kv_command){.kind = KV_REQUEST, .request = q});
}

static struct kv_attr read_one(struct machine *m, struct kv_request q)
{
    struct kv_reply reply;
    struct buf out = {0};
    must(kv_read(m->kv, &q, &out, &reply));
    buf_release(&out);
    return reply.attr;
}

static uint64_t version_of(struct machine *m, const char *key)
{
    return read_one(m, (struct kv_request){.op = KV_STAT, .key = bytes_str(key)}).version;
}

static uint64_t live_token(const struct machine *m)
{
    const struct lock_session *s = volume_session(m->kv, 0, m->inos[SMALL_VOLUME]);
    return s ? s->token : 0;
}

/* ---- batches ---- */

static uint64_t real_ino(const struct machine *m, const struct owner *o, uint64_t small)
{
    if (small < SMALL_FIRST_NUMBER)
        return m->inos[small];
    return small < SMALL_NUMBERS ? o->numbers_from + small - SMALL_FIRST_NUMBER : small;
}

/* A change that is decoded must be encoded as the same bytes. A malformed rest stays. */
static void put_changes(const struct machine *m, const struct owner *o, struct bytes changes, struct buf *out)
{
    struct reader r = reader_of(changes);
    for (struct change c; change_next(&r, &c); changes = r.rest) {
        size_t at = out->len;
        change_put(out, &c);
        ASSERT(bytes_eq(bytes_from(buf_bytes(out), at), bytes_first(changes, changes.len - r.rest.len)));
        out->len = at;
        c.ino = real_ino(m, o, c.ino);
        c.dir = real_ino(m, o, c.dir);
        c.to_dir = real_ino(m, o, c.to_dir);
        change_put(out, &c);
    }
    buf_put(out, changes);
}

static enum rgkv_err send_raw(struct machine *m, struct owner *o, struct bytes batch)
{
    uint8_t room[KEY_BYTES_MAX];
    uint64_t dir = version_of(m, "e"), file = version_of(m, "e/f");
    struct kv_request q = {.op = KV_VOLUME_BATCH, .key = key_for_ino(m->inos[SMALL_VOLUME], room), .data = batch};
    struct kv_result r = request(m, o, q);
    ASSERT(version_of(m, "e") == dir && version_of(m, "e/f") == file);
    if (!r.err && !o->numbers_from)
        o->numbers_from = batch_reply_of(&r.reply).numbers_from;
    const struct lock_session *s = kv_lock_session(m->kv, 0, o->token);
    o->number = s ? kv_volume_stored_batch(s) : o->number;
    return r.err;
}

static enum rgkv_err send_batch(struct machine *m, struct owner *o, struct bytes changes, bool checked)
{
    struct buf batch = {0};
    bool is_live = o->token && o->token == live_token(m);
    batch_head_put(&batch, &(struct batch_head){.token = o->token, .number = o->number + 1, .checked = checked});
    put_changes(m, o, changes, &batch);
    enum rgkv_err err = send_raw(m, o, buf_bytes(&batch));
    ASSERT(is_live ? !checked || o->token == live_token(m) : err != RGKV_OK);
    buf_release(&batch);
    return err;
}

/* ---- the other actions ---- */

static void take(struct machine *m, struct owner *o, struct bytes host)
{
    struct kv_result r = request(m, o, (struct kv_request){.op = KV_VOLUME_TAKE, .data = host});
    if (r.err || r.reply.attr.version == o->token)
        return;
    *o = (struct owner){.client = o->client, .token = r.reply.attr.version};
    must(send_batch(m, o, BYTES_EMPTY, false));
}

static void put(struct machine *m, const struct owner *o, struct bytes key)
{
    struct kv_result r = request(m, o, (struct kv_request){.op = KV_PUT, .key = key, .data = key});
    ASSERT(r.err || !live_token(m) || !bytes_starts(key, bytes_str("d/")));
}

static void read_volumes(struct machine *m, struct bytes data)
{
    struct buf again = {0};
    struct reader r = reader_of(data);
    read_one(m, (struct kv_request){.op = KV_VOLUME_STAT, .key = data});
    read_one(m, (struct kv_request){.op = KV_VOLUME_LIST, .list_after = data});
    for (struct volume_entry e; volume_entry_next(&r, &e);)
        volume_entry_put(&again, &e);
    ASSERT(!r.ok || bytes_eq(buf_bytes(&again), data));
    buf_clear(&again);
    r = reader_of(data);
    for (struct volume_part p; volume_part_next(&r, &p);)
        volume_part_put(&again, &p);
    ASSERT(!r.ok || bytes_eq(buf_bytes(&again), data));
    buf_release(&again);
}

static void act(struct machine *m, enum volume_action action, struct owner *o, struct bytes data)
{
    switch (action) {
    case ACTION_BATCH:
        m->refused |= send_batch(m, o, data, false) != RGKV_OK;
        break;
    case ACTION_CHECKED:
        send_batch(m, o, data, true);
        break;
    case ACTION_RAW:
        send_raw(m, o, data);
        break;
    case ACTION_TAKE:
        take(m, o, data);
        break;
    case ACTION_RELEASE:
    case ACTION_END:
        request(m, o, (struct kv_request){.op = action == ACTION_END ? KV_VOLUME_END : KV_VOLUME_RELEASE});
        break;
    case ACTION_PUT:
        put(m, o, data);
        break;
    case ACTION_LIMIT:
        request(m, o, (struct kv_request){.op = KV_XATTR_SET, .xattr_name = bytes_str(USAGE_MAX_XATTR), .data = data});
        break;
    case ACTION_READ:
        read_volumes(m, data);
        break;
    case ACTION_WAIT:
    case VOLUME_ACTIONS:
        m->time_us += data.len * 1000000;
        apply(m, (struct kv_command){.kind = KV_CLOCK});
        break;
    }
}

static void machine_prepare(struct machine *m)
{
    static const char *const keys[SMALL_FIRST_NUMBER] = {NULL, "d", "e", "e/f"};
    must(apply(m, (struct kv_command){.kind = KV_FORMAT, .epoch = FORMAT_NEWEST}).err);
    must(apply(m, (struct kv_command){.kind = KV_IMPORT, .epoch = 1}).err);
    must(apply(m, (struct kv_command){.kind = KV_ACTIVATE, .epoch = 1}).err);
    for (unsigned i = SMALL_VOLUME; i < SMALL_FIRST_NUMBER; i++) {
        struct kv_request q = {.op = i == SMALL_OTHER_FILE ? KV_PUT : KV_MKDIR, .key = bytes_str(keys[i])};
        m->inos[i] = request(m, m->owners, q).reply.attr.ino;
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct table *t = table_mem_new();
    struct machine m = {.time_us = 1, .owners = {{.client = 1}, {.client = 2}}};
    must(kv_open(t, 1, 1, &m.kv));
    machine_prepare(&m);
    for (struct reader r = reader_of(bytes_of(data, size)); r.ok && r.rest.len;) {
        unsigned choice = read_u8(&r);
        act(&m, (choice >> 1) % VOLUME_ACTIONS, &m.owners[choice & 1], read_bytes(&r, read_le16(&r)));
    }
    ASSERT(usage_recount(m.kv, 0) != RECOUNT_DIFFERS);
    uint64_t token = live_token(&m);
    must(kv_save(m.kv));
    kv_free(m.kv);
    must(kv_open(t, 1, 1, &m.kv));
    ASSERT(live_token(&m) == token);
    accepted = !m.refused;
    kv_free(m.kv);
    table_free(t);
    return 0;
}
