#include "tests/unit/usage_recount.h"

#include "kv/pin/pins.h"
#include "kv/usage/usage.h"

struct recount {
    struct op op;
    uint64_t top;
    struct amount amount; /* Of `top`. */
    struct buf counted;   /* The numbers of the files with several names that have found their owner. */
};

static bool was_counted(const struct recount *r, uint64_t ino)
{
    for (struct reader all = reader_of(buf_bytes(&r->counted)); all.rest.len;)
        if (read_le64(&all) == ino)
            return true;
    return false;
}

/* Such a file may count for any of its names, so its tag says for which. */
static void add_shared_file(struct recount *r, uint64_t ino)
{
    uint8_t room[KEY_NUMBER_BYTES + 1];
    struct bytes dentry = shared_dentry(ino, room);
    struct meta file;
    if (was_counted(r, ino) || owner_of(ledger_of(&r->op), dentry) != r->top || !op_find(&r->op, dentry, &file))
        return;
    buf_put_le64(&r->counted, ino);
    r->amount.bytes += meta_charged(&file);
}

static void scan_prefix(struct scan *s, struct kv *k, struct rowkey from)
{
    struct rowkey to = rowkey_end(from);
    scan_open(s, &k->rows, rowkey_bytes(&from), rowkey_bytes(&to));
}

/* NOLINTNEXTLINE(misc-no-recursion): the trees of tests are shallow. */
static void add_children(struct recount *r, struct bytes dir_dentry, const struct meta *dir)
{
    uint8_t room[KEY_BYTES_MAX];
    struct buf dentry = {0};
    struct meta *m = mem_alloc(sizeof(*m));
    struct scan s;
    scan_prefix(&s, r->op.k, row_children(r->op.q->shard, dir_prefix(dir, dir_dentry, room)));
    for (; scan_next(&s) && meta_decode(s.value, m) && row_meta_key(s.key, &dentry); buf_clear(&dentry)) {
        r->amount.files++;
        if (m->attr.alias)
            add_shared_file(r, m->attr.ino);
        else if (m->attr.type == KV_DIR)
            add_children(r, buf_bytes(&dentry), m);
        else
            r->amount.bytes += meta_charged(m);
    }
    scan_close(&s);
    mem_free(m);
    buf_release(&dentry);
}

/* Of the nameless files that count for `top`; 0: for any directory. A new count leaves them without an owner. */
static uint64_t nameless_bytes(struct op *o, uint64_t top)
{
    uint8_t room[KEY_NUMBER_BYTES + 1];
    struct rowkey from = row_kind(o->q->shard, ROW_REMOVED);
    struct removed removed;
    struct meta file;
    struct scan s;
    uint64_t bytes = 0;
    for (scan_prefix(&s, o->k, from); scan_next(&s);) {
        struct reader number = reader_of(bytes_from(s.key, from.len));
        uint64_t ino = read_be64(&number);
        struct bytes dentry = shared_dentry(ino, room);
        if (!removed_read(o->k, o->q->shard, ino, &removed) || removed.due_us || !op_find(o, dentry, &file))
            continue;
        if (owner_of(ledger_of(o), dentry) && (!top || top == removed.origin.top))
            bytes += meta_charged(&file);
    }
    scan_close(&s);
    return bytes;
}

uint64_t usage_nameless_bytes(struct kv *k, uint32_t shard, uint64_t top)
{
    return nameless_bytes(&(struct op){.k = k, .rows = &k->rows, .q = &(struct kv_request){.shard = shard}}, top);
}

static bool pass_is_running(struct kv *k, uint32_t shard)
{
    struct usage_tag t;
    struct scan s;
    bool running = false;
    for (scan_prefix(&s, k, row_usage_kind(shard, USAGE_TAG)); scan_next(&s);)
        running |= usage_tag_decode(s.value, &t) && t.running;
    scan_close(&s);
    return running;
}

static bool has_name_in(struct ledger l, uint64_t ino, uint64_t top)
{
    struct rowkey from = row_alias(l.shard, ino, BYTES_EMPTY);
    struct scan s;
    bool found = false;
    for (scan_prefix(&s, l.k, from); !found && scan_next(&s);)
        found = owner_of(l, bytes_from(s.key, from.len)) == top;
    scan_close(&s);
    return found;
}

/* True if a file with several names counts for a directory that has none of the names in the alias index. */
static bool has_stray_file(struct kv *k, uint32_t shard)
{
    struct usage_tag t;
    struct bytes below;
    struct scan s;
    uint64_t ino;
    bool found = false;
    for (scan_prefix(&s, k, row_usage_kind(shard, USAGE_TAG)); !found && scan_next(&s);)
        found = usage_tag_decode(s.value, &t) && t.spread &&
                key_number(bytes_from(s.key, USAGE_KEY_HEAD_BYTES), &ino, &below) &&
                !has_name_in((struct ledger){k, shard}, ino, t.owner);
    scan_close(&s);
    return found;
}

/* True if the counters sum to `all`, and have no passes but the bytes of the uploads that are charged. */
static bool nothing_else_counts(struct kv *k, uint32_t shard, struct amount all)
{
    struct usage_counter c;
    struct usage_upload u;
    struct scan s;
    uint64_t passes = 0, uploading = 0;
    for (scan_prefix(&s, k, row_usage_kind(shard, USAGE_COUNTER));
         scan_next(&s) && usage_counter_decode(s.value, &c);) {
        all = amount_less(all, c.amount);
        passes |= c.passes;
        uploading += c.uploading;
    }
    scan_close(&s);
    for (scan_prefix(&s, k, row_usage_kind(shard, USAGE_UPLOAD)); scan_next(&s) && usage_upload_decode(s.value, &u);) {
        struct reader id = reader_of(bytes_from(s.key, USAGE_KEY_HEAD_BYTES));
        uploading -= row_get(k, row_upload(shard, read_be64(&id))) ? u.bytes : 0;
    }
    scan_close(&s);
    return !all.files && !all.bytes && !passes && !uploading;
}

enum recount_result usage_recount(struct kv *k, uint32_t shard)
{
    if (k->format < FORMAT_LARGE || shard >= k->nshards || kv_serving(&k->shards[shard]) || pass_is_running(k, shard))
        return RECOUNT_POSTPONED;
    struct recount r = {.op = {.k = k, .rows = &k->rows, .q = &(struct kv_request){.shard = shard}}};
    struct amount all = {.bytes = nameless_bytes(&r.op, 0)};
    struct meta top;
    struct scan s;
    bool equal = true;
    for (scan_prefix(&s, k, row_children(shard, BYTES_EMPTY)); scan_next(&s) && meta_decode(s.value, &top);) {
        if (top.attr.type != KV_DIR)
            continue;
        r.top = top.attr.ino;
        r.amount = (struct amount){0};
        add_children(&r, bytes_from(s.key, row_children(shard, BYTES_EMPTY).len), &top);
        struct amount stored = counter_read(ledger_of(&r.op), r.top).amount;
        equal &= stored.files == r.amount.files && stored.bytes == r.amount.bytes + nameless_bytes(&r.op, r.top);
        all = (struct amount){all.files + r.amount.files, all.bytes + r.amount.bytes};
    }
    scan_close(&s);
    buf_release(&r.counted);
    if (equal && nothing_else_counts(k, shard, all))
        return RECOUNT_EQUAL;
    return gc_has_backfill(k, shard) && has_stray_file(k, shard) ? RECOUNT_POSTPONED : RECOUNT_DIFFERS;
}
