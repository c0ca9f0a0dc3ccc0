/* A revived shard may have missed the rename of a file to another group. Both shards then have a file with that inode
 * number, and a mount would take the two for one. No record names these files, so all get new numbers before
 * the shard is served. Directories never leave their shard, and neither do files with several names.
 *
 * The versions stay, so snapshots keep no further rows. */
#include "kv/expiry/lifetimes.h"
#include "kv/move/move.h"

#define ROWS_AT_ONCE 512u

static void move_xattrs(struct kv *k, uint32_t shard, uint64_t from, uint64_t to)
{
    if (!row_get(k, row_xattr(shard, from)))
        return;
    memcpy(row_put(k, row_xattr(shard, to), k->row.len), k->row.data, k->row.len);
    row_delete(k, row_xattr(shard, from));
}

static void renumber_file(struct op *o, struct bytes dentry)
{
    uint32_t shard = o->q->shard;
    struct meta m;
    if (dentry_is_shared(dentry) || !op_find(o, dentry, &m) || m.attr.type == KV_DIR || m.attr.alias)
        return;
    uint64_t old = m.attr.ino;
    struct lifetime life = lifetime_of(o->k, shard, old);
    index_remove(o, dentry, &m);
    m.attr.ino = number_take(o);
    index_put(o, dentry, &m);
    op_store(o, dentry, &m);
    if (m.attr.xattrs)
        move_xattrs(o->k, shard, old, m.attr.ino);
    lifetime_drop(o->k, shard, old);
    lifetime_store(o->k, shard, m.attr.ino, life);
}

/* Appends the next dentry keys, each after its le16 length, and advances the cursor. True: there are no more. */
static bool list_dentries(struct kv *k, uint32_t shard, struct buf *out)
{
    struct buf *cursor = &k->shards[shard].cursor, dentry = {0};
    struct rowkey from = row_metas(shard), to = rowkey_end(from);
    struct scan s;
    unsigned n = 0;
    if (cursor->len) {
        memcpy(from.data, cursor->data, from.len = cursor->len);
        from.data[from.len++] = 0;
    }
    for (scan_open(&s, &k->rows, rowkey_bytes(&from), rowkey_bytes(&to)); n < ROWS_AT_ONCE && scan_next(&s); n++) {
        buf_set(cursor, s.key);
        buf_clear(&dentry);
        if (!row_meta_key(s.key, &dentry))
            continue;
        buf_put_le16(out, (uint16_t)dentry.len);
        buf_put(out, buf_bytes(&dentry));
    }
    scan_close(&s);
    buf_release(&dentry);
    return n < ROWS_AT_ONCE;
}

bool renumber_some(struct kv *k, uint32_t shard)
{
    const struct kv_request q = {.shard = shard};
    struct op o = op_begin(k, &q);
    o.guarded = true; /* The shard serves no requests yet. */
    struct buf dentries = {0};
    bool done = list_dentries(k, shard, &dentries);
    for (struct reader r = reader_of(buf_bytes(&dentries)); r.rest.len;)
        renumber_file(&o, read_bytes(&r, read_le16(&r)));
    buf_release(&dentries);
    return done;
}
