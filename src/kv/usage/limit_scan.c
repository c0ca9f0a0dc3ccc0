#include "kv/usage/limit_scan.h"

#include "kv/usage/names.h"
#include "kv/usage/usage.h"
#include "kv/volume/owners.h"

static_assert(NAME_ROOM_BYTES == USAGE_NAME_BYTES, "a directory without room for a name is full");

/* A scan that must not wait for the disk can return a deleted row, so the limit is looked up again. */
static void directory_read(struct ledger l, uint64_t top, struct limit_page *page)
{
    uint8_t room[KEY_BYTES_MAX];
    struct op o = {.k = l.k, .rows = &l.k->rows, .q = &(struct kv_request){.shard = l.shard}};
    struct near_limit d = {amount_charge(counter_read(l, top).amount), limit_read(l, top)};
    if (limit_level_of(d.used_bytes, d.limit_bytes, LIMIT_NEAR) == LIMIT_FAR)
        return;
    struct bytes name = dentry_of_ino(&o, top, room);
    if (!name.len || name.len > sizeof(d.name) || key_parent(name).len)
        return;
    d.name_len = name.len;
    memcpy(d.name, name.data, name.len);
    page->found[page->n++] = d;
}

/* Returns the number of directories, which is at most `max`. */
static unsigned tops_read(struct kv *k, struct limit_cursor at, unsigned max, uint64_t *ret_tops)
{
    struct rowkey from = row_usage(at.shard, USAGE_LIMIT, at.top);
    struct rowkey to = rowkey_end(row_usage_kind(at.shard, USAGE_LIMIT));
    struct scan rows;
    unsigned n = 0;
    for (scan_open_for(&rows, &k->rows, rowkey_bytes(&from), rowkey_bytes(&to), max + 1);
         n < max && scan_next(&rows);) {
        struct reader r = reader_of(bytes_from(rows.key, USAGE_KEY_HEAD_BYTES));
        ret_tops[n++] = read_be64(&r);
    }
    scan_close(&rows);
    return n;
}

void limit_page_read(struct kv *k, struct limit_cursor from, struct limit_page *ret_page)
{
    uint64_t tops[LIMIT_PAGE_ROWS];
    ret_page->n = 0;
    for (unsigned budget = LIMIT_PAGE_ROWS; budget && from.shard < k->nshards;) {
        const struct shard *s = &k->shards[from.shard];
        unsigned n = s->has_limits && !kv_serving(s) ? tops_read(k, from, budget, tops) : 0;
        for (unsigned i = 0; i < n; i++)
            directory_read((struct ledger){k, from.shard}, tops[i], ret_page);
        budget -= n;
        from = budget ? (struct limit_cursor){from.shard + 1} : (struct limit_cursor){from.shard, tops[n - 1] + 1};
    }
    ret_page->next = from;
    ret_page->unfinished.n = 0;
    if (from.shard == k->nshards)
        volume_marks_find_unfinished(k, &ret_page->unfinished);
}
