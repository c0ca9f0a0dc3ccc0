/* Finds files that have names in several top-level directories (FORMAT_VOLUMES). Only renames make such files, and
 * their tags are `spread`. A directory that may have one is *suspect*, and only then are the shard's tags searched.
 *
 * A suspect's row has the cursor of that search, so each entry does a bounded part. The row goes when a search finds
 * nothing. Files from older formats have made nobody suspect, so the first check in a shard searches for their
 * directories. The row of directory 0 has that cursor, and at the end the root's tag is `searched`. */
#include "kv/usage/usage.h"

#define TAGS_AT_ONCE 512u

struct search {
    struct op *o;
    struct ledger l;
    bool is_probe;
};

static void cursor_store(struct ledger l, uint64_t top, struct bytes cursor)
{
    uint8_t *to = row_put(l.k, row_usage(l.shard, USAGE_SUSPECT, top), cursor.len);
    if (cursor.len)
        memcpy(to, cursor.data, cursor.len);
}

void spread_note(struct ledger l, uint64_t top)
{
    if (top && l.k->format >= FORMAT_VOLUMES)
        cursor_store(l, top, BYTES_EMPTY);
}

void spread_forget(struct ledger l, uint64_t top)
{
    if (l.k->format >= FORMAT_VOLUMES)
        row_delete(l.k, row_usage(l.shard, USAGE_SUSPECT, top));
}

/* ---- the search ---- */

/* True if the file has names in `top` and outside it. For `top` 0 it makes their directories suspect instead. */
static bool file_visit(const struct search *s, uint64_t ino, uint64_t top)
{
    struct rowkey from = row_alias(s->l.shard, ino, BYTES_EMPTY), to = rowkey_end(from);
    bool inside = false, outside = false;
    struct scan names;
    for (scan_open(&names, s->o->rows, rowkey_bytes(&from), rowkey_bytes(&to)); scan_next(&names);) {
        uint64_t owner = owner_of(s->l, bytes_from(names.key, from.len));
        inside |= owner == top;
        outside |= owner != top;
        if (!top && !s->is_probe)
            spread_note(s->l, owner);
    }
    scan_close(&names);
    return top && inside && outside;
}

/* Visits the next tags from the cursor on. OK: none is left. MOVING: the cursor has advanced. */
static enum rgkv_err search_some(const struct search *s, uint64_t top, struct bytes cursor)
{
    struct rowkey from = row_usage_tag(s->l.shard, cursor), to = rowkey_end(row_usage_kind(s->l.shard, USAGE_TAG));
    enum rgkv_err err = RGKV_OK;
    struct scan tags;
    scan_open_for(&tags, s->o->rows, rowkey_bytes(&from), rowkey_bytes(&to), TAGS_AT_ONCE + 1);
    for (unsigned n = 0; !err && scan_next(&tags); n++) {
        struct bytes prefix = bytes_from(tags.key, USAGE_KEY_HEAD_BYTES), below;
        struct usage_tag t;
        uint64_t ino;
        if (n == TAGS_AT_ONCE)
            err = RGKV_MOVING;
        else if (usage_tag_decode(tags.value, &t) && t.spread && key_number(prefix, &ino, &below))
            err = file_visit(s, ino, top) ? RGKV_CROSS_SHARD : RGKV_OK;
        if (err == RGKV_MOVING && !s->is_probe)
            cursor_store(s->l, top, prefix);
    }
    scan_close(&tags);
    return err;
}

/* A count that has not reached a name has not found its file to be spread. */
static bool shard_is_counting(const struct search *s)
{
    struct rowkey from = row_usage_kind(s->l.shard, USAGE_COUNTER), to = rowkey_end(from);
    struct usage_counter c;
    struct usage_tag root;
    struct scan counters;
    bool counting = !tag_read(s->l, BYTES_EMPTY, &root) || root.running;
    scan_open(&counters, s->o->rows, rowkey_bytes(&from), rowkey_bytes(&to));
    while (!counting && scan_next(&counters))
        counting = usage_counter_decode(counters.value, &c) && c.passes;
    scan_close(&counters);
    return counting;
}

static enum rgkv_err suspects_find(const struct search *s)
{
    struct buf *row = &s->l.k->row;
    struct usage_tag root;
    if (tag_read(s->l, BYTES_EMPTY, &root) && root.searched)
        return RGKV_OK;
    bool begun = row_get(s->l.k, row_usage(s->l.shard, USAGE_SUSPECT, 0));
    /* The search reads the alias index, and an owner names its files by number. */
    if (!begun && (shard_is_counting(s) || gc_has_backfill(s->l.k, s->l.shard)))
        return RGKV_MOVING;
    enum rgkv_err err = search_some(s, 0, begun ? buf_bytes(row) : BYTES_EMPTY);
    if (err || s->is_probe)
        return err;
    root.searched = true;
    tag_store(s->l, BYTES_EMPTY, &root);
    spread_forget(s->l, 0);
    return RGKV_OK;
}

static enum rgkv_err check(const struct search *s, struct bytes dentry, const struct meta *dir)
{
    uint64_t top = dir->attr.ino;
    enum rgkv_err err = usage_is_counting(s->l, dentry, dir) ? RGKV_MOVING : suspects_find(s);
    if (err || !row_get(s->l.k, row_usage(s->l.shard, USAGE_SUSPECT, top)))
        return err;
    err = search_some(s, top, buf_bytes(&s->l.k->row));
    if (!err && !s->is_probe)
        spread_forget(s->l, top);
    return err;
}

enum rgkv_err spread_check(struct op *o, struct bytes dentry, const struct meta *dir)
{
    return check(&(struct search){o, ledger_of(o), false}, dentry, dir);
}

void spread_probe(struct op *o, struct bytes dentry, const struct meta *dir)
{
    check(&(struct search){o, ledger_of(o), true}, dentry, dir);
}
