#include "kv/usage/limit_scan.h"

#include "kv/usage/names.h"
#include "kv/usage/usage.h"
#include "kv/volume/owners.h"

#define LARGEST_AMONG_MAX 128u

static_assert(NAME_ROOM_BYTES == USAGE_NAME_BYTES, "a directory without room for a name is full");

/* Returns the length of the name, or 0 if the directory is no longer at the top level. */
static size_t name_read(struct ledger l, uint64_t top, void *ret_name)
{
    uint8_t room[KEY_BYTES_MAX];
    struct op o = {.k = l.k, .rows = &l.k->rows, .q = &(struct kv_request){.shard = l.shard}};
    struct bytes name = dentry_of_ino(&o, top, room);
    if (!name.len || name.len > KEY_COMPONENT_BYTES_MAX || key_parent(name).len)
        return 0;
    memcpy(ret_name, name.data, name.len);
    return name.len;
}

/* A scan that must not wait for the disk can return a deleted row, so the limit is looked up again. */
static void directory_read(struct ledger l, uint64_t top, struct limit_page *page)
{
    struct near_limit d = {amount_charge(counter_read(l, top).amount), limit_read(l, top)};
    if (limit_level_of(d.used_bytes, d.limit_bytes, LIMIT_NEAR) == LIMIT_FAR)
        return;
    d.name_len = name_read(l, top, d.name);
    if (d.name_len)
        page->found[page->n++] = d;
}

/* Returns the number of directories, which is at most `max`. */
static unsigned tops_read(struct kv *k, enum usage_kind kind, struct limit_cursor at, unsigned max, uint64_t *ret_tops)
{
    struct rowkey from = row_usage(at.shard, kind, at.top);
    struct rowkey to = rowkey_end(row_usage_kind(at.shard, kind));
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

/* A shard with too many directories has no result, because an unread directory could be the largest. */
static struct largest_directory largest_read(struct ledger l)
{
    uint64_t tops[LARGEST_AMONG_MAX + 1];
    struct largest_directory largest = {0};
    unsigned n = tops_read(l.k, USAGE_COUNTER, (struct limit_cursor){l.shard}, ARRAY_LEN(tops), tops);
    for (unsigned i = 0; n <= LARGEST_AMONG_MAX && i < n; i++) {
        struct largest_directory d = {l.shard, amount_charge(counter_read(l, tops[i]).amount)};
        if (d.used_bytes > largest.used_bytes && name_read(l, tops[i], d.name))
            largest = d;
    }
    return largest;
}

void limit_page_read(struct kv *k, struct limit_cursor from, struct limit_page *ret_page)
{
    uint64_t tops[LIMIT_PAGE_ROWS];
    ret_page->n = 0;
    ret_page->largest.used_bytes = 0;
    if (from.seeks_largest && !kv_serving(&k->shards[from.sought_shard]))
        ret_page->largest = largest_read((struct ledger){k, from.sought_shard});
    for (unsigned budget = LIMIT_PAGE_ROWS; budget && from.shard < k->nshards;) {
        const struct shard *s = &k->shards[from.shard];
        unsigned n = s->has_limits && !kv_serving(s) ? tops_read(k, USAGE_LIMIT, from, budget, tops) : 0;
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
