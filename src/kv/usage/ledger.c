/* The usage rows of a shard in the overlay. */
#include "base/mutant.h"
#include "kv/usage/usage.h"

#define VALUE_ROOM (32u + KEY_COMPONENT_BYTES_MAX)

static void value_store(struct kv *k, struct rowkey key, const struct buf *value)
{
    memcpy(row_put(k, key, value->len), value->data, value->len);
}

static bool decoded(struct kv *k, bool ok)
{
    if (!ok)
        k->rows.err = RGKV_DAMAGED;
    return ok;
}

struct growth *growth_of(struct kv *k, uint64_t top)
{
    struct buf *all = k->usage_growth;
    if (!all)
        return NULL;
    for (size_t at = 0; at < all->len; at += sizeof(struct growth))
        if (((struct growth *)(all->data + at))->top == top)
            return (struct growth *)(all->data + at);
    struct growth *g = (struct growth *)buf_grow(all, sizeof(*g));
    *g = (struct growth){.top = top};
    return g;
}

/* ---- counters ---- */

struct usage_counter counter_read(struct ledger l, uint64_t top)
{
    struct usage_counter c;
    bool found = top && row_get(l.k, row_usage(l.shard, USAGE_COUNTER, top)) &&
                 decoded(l.k, usage_counter_decode(buf_bytes(&l.k->row), &c));
    return found ? c : (struct usage_counter){0};
}

/* A removed directory keeps its counter until the passes have taken everything away. */
static void counter_change(struct ledger l, uint64_t top, struct usage_counter by)
{
    if (!top || !(by.amount.files || by.amount.bytes || by.uploading || by.passes || by.overdrawn))
        return;
    struct usage_counter c = counter_read(l, top);
    struct growth *g = growth_of(l.k, top);
    if (g && by.passes && !c.passes)
        g->began_count = true;
    uint64_t since_us = c.passes ? c.since_us : kv_shard_time(l.k, &l.k->shards[l.shard]);
    c.amount.files += by.amount.files;
    c.amount.bytes += by.amount.bytes;
    c.uploading += by.uploading;
    c.passes += by.passes;
    c.overdrawn += by.overdrawn;
    c.since_us = c.passes ? since_us : 0;

    uint8_t room[VALUE_ROOM];
    struct buf value = {.data = room, .cap = sizeof(room)};
    usage_counter_encode(&c, &value);
    if (c.amount.files || c.amount.bytes || c.uploading || c.passes)
        value_store(l.k, row_usage(l.shard, USAGE_COUNTER, top), &value);
    else
        row_delete(l.k, row_usage(l.shard, USAGE_COUNTER, top));
}

void counter_add(struct ledger l, uint64_t top, struct amount a)
{
    struct growth *g = growth_of(l.k, top);
    if (g)
        g->charge += (int64_t)amount_charge(a);
    counter_change(l, top, (struct usage_counter){.amount = a});
}

void counter_add_uploading(struct ledger l, uint64_t top, uint64_t bytes)
{
    counter_change(l, top, (struct usage_counter){.uploading = bytes});
}

uint64_t counter_overdraw(struct ledger l, uint64_t top, uint64_t limit, uint64_t added_bytes)
{
    struct usage_counter c = counter_read(l, top);
    uint64_t used = amount_charge(c.amount);
    uint64_t overdrawn = MIN(c.overdrawn + added_bytes, limit && used > limit ? used - limit : 0);
    counter_change(l, top, (struct usage_counter){.overdrawn = overdrawn - c.overdrawn});
    return overdrawn;
}

/* ---- tags ---- */

bool tag_read(struct ledger l, struct bytes prefix, struct usage_tag *ret_t)
{
    if (row_get(l.k, row_usage_tag(l.shard, prefix)) && decoded(l.k, usage_tag_decode(buf_bytes(&l.k->row), ret_t)))
        return true;
    *ret_t = usage_tag_idle(0);
    return false;
}

static void passes_add(struct ledger l, const struct usage_tag *t, uint64_t n)
{
    const uint64_t tops[] = {t->owner, t->next, t->wanted};
    for (size_t i = 0; t->running && i < ARRAY_LEN(tops); i++)
        counter_change(l, tops[i], (struct usage_counter){.passes = n});
}

/* The new passes come first, so that `since_us` stays. */
void tag_store(struct ledger l, struct bytes prefix, const struct usage_tag *t)
{
    uint8_t room[VALUE_ROOM];
    struct buf value = {.data = room, .cap = sizeof(room)};
    struct usage_tag old;
    tag_read(l, prefix, &old);
    passes_add(l, t, 1);
    passes_add(l, &old, UINT64_MAX);
    usage_tag_encode(t, &value);
    value_store(l.k, row_usage_tag(l.shard, prefix), &value);
}

void tag_create(struct ledger l, struct bytes prefix, uint64_t owner)
{
    uint8_t room[VALUE_ROOM];
    struct buf value = {.data = room, .cap = sizeof(room)};
    struct usage_tag t = usage_tag_idle(owner);
    usage_tag_encode(&t, &value);
    value_store(l.k, row_usage_tag(l.shard, prefix), &value);
}

void tag_delete(struct ledger l, struct bytes prefix)
{
    struct usage_tag old;
    if (!tag_read(l, prefix, &old))
        return;
    passes_add(l, &old, UINT64_MAX);
    row_delete(l.k, row_usage_tag(l.shard, prefix));
}

uint64_t owner_of(struct ledger l, struct bytes dentry)
{
    struct bytes prefix = key_parent(dentry);
    struct usage_tag t;
    return prefix.len && tag_read(l, prefix, &t) ? usage_tag_owner(&t, dentry) : 0;
}

/* ---- uploads ---- */

bool upload_charge_read(struct ledger l, uint64_t id, struct usage_upload *ret_u)
{
    if (row_get(l.k, row_usage(l.shard, USAGE_UPLOAD, id)) &&
        decoded(l.k, usage_upload_decode(buf_bytes(&l.k->row), ret_u)))
        return true;
    *ret_u = (struct usage_upload){0};
    return false;
}

void upload_charge_store(struct ledger l, uint64_t id, const struct usage_upload *u)
{
    uint8_t room[VALUE_ROOM];
    struct buf value = {.data = room, .cap = sizeof(room)};
    usage_upload_encode(u, &value);
    value_store(l.k, row_usage(l.shard, USAGE_UPLOAD, id), &value);
}

/* ---- settings ---- */

uint64_t limit_read(struct ledger l, uint64_t top)
{
    if (!top || !l.k->shards[l.shard].has_limits || !row_get(l.k, row_usage(l.shard, USAGE_LIMIT, top)))
        return 0;
    struct reader r = reader_of(buf_bytes(&l.k->row));
    uint64_t bytes = read_le64(&r);
    return decoded(l.k, reader_done(&r)) ? bytes : 0;
}

uint64_t limit_with_credential(struct ledger l, uint64_t top, uint64_t max_bytes)
{
    uint64_t own = limit_read(l, top);
    return own && max_bytes ? MIN(own, max_bytes) : own + max_bytes;
}

void limit_store(struct ledger l, uint64_t top, uint64_t bytes)
{
    if (bytes) {
        struct buf value = {.data = row_put(l.k, row_usage(l.shard, USAGE_LIMIT, top), sizeof(bytes)),
                            .cap = sizeof(bytes)};
        buf_put_le64(&value, bytes);
        l.k->shards[l.shard].has_limits = true;
    } else if (limit_read(l, top)) {
        row_delete(l.k, row_usage(l.shard, USAGE_LIMIT, top));
    }
}

bool snapshots_off_read(struct ledger l, uint64_t top)
{
    return l.k->shards[l.shard].has_snapshots_off && row_get(l.k, row_usage(l.shard, USAGE_OFF, top));
}

void snapshots_off_store(struct ledger l, uint64_t top, bool off)
{
    if (off) {
        row_put(l.k, row_usage(l.shard, USAGE_OFF, top), 0);
        l.k->shards[l.shard].has_snapshots_off = true;
    } else if (snapshots_off_read(l, top)) {
        row_delete(l.k, row_usage(l.shard, USAGE_OFF, top));
    }
}

void settings_forget(struct ledger l, uint64_t top)
{
    limit_store(l, top, 0);
    snapshots_off_store(l, top, false);
}

static bool has_rows(uint32_t shard, enum usage_kind kind, struct scan *s)
{
    struct rowkey from = row_usage_kind(shard, kind), to = rowkey_end(from);
    scan_seek(s, rowkey_bytes(&from), rowkey_bytes(&to));
    return scan_next(s);
}

static uint64_t newest_rollback_us(uint32_t shard, struct scan *s)
{
    uint64_t newest_us = 0;
    for (bool found = has_rows(shard, USAGE_ROLLED_BACK, s); found; found = scan_next(s)) {
        struct reader r = reader_of(s->value);
        uint64_t time_us = read_le64(&r);
        newest_us = MAX(newest_us, time_us);
    }
    return newest_us;
}

void usage_load(struct kv *k, uint32_t shard, struct scan *s)
{
    k->shards[shard].has_limits = has_rows(shard, USAGE_LIMIT, s);
    k->shards[shard].has_snapshots_off = k->format >= FORMAT_ROLLBACK && has_rows(shard, USAGE_OFF, s);
    k->shards[shard].has_marks =
        k->format >= FORMAT_ROLLBACK && has_rows(shard, USAGE_MARK, s) && !MUTANT(mark_not_loaded);
    k->shards[shard].rolled_back_us = k->format >= FORMAT_HISTORIES ? newest_rollback_us(shard, s) : 0;
}

bool usage_is_counting(struct ledger l, struct bytes dentry, const struct meta *top)
{
    uint8_t room[KEY_BYTES_MAX];
    struct usage_tag tag;
    return !tag_read(l, dir_prefix(top, dentry, room), &tag) || counter_read(l, top->attr.ino).passes;
}
