/* Old rows: the meta rows that snapshots need, named by their dentry key and the revision that ended them.
 *
 * A read at revision r takes the live row if its version is at most r. Otherwise it takes the first old row that ended
 * after r, if that had begun by then. So a row that is stored under a new key must get a new version. */
#include <inttypes.h>
#include <stdio.h>

#include "base/mutant.h"
#include "kv/expiry/lifetimes.h"
#include "kv/fs/fs.h"
#include "kv/snapshot/cells.h"

bool old_row_split(struct bytes value, struct old_row *ret_row)
{
    struct reader r = reader_of(value);
    ret_row->meta = read_bytes(&r, read_le32(&r));
    ret_row->xattrs = r.rest;
    return r.ok;
}

/* ---- saving ---- */

/* Reads the live row into the catalog's scratch. True if a snapshot needs it. */
static bool live_row_needed(struct kv *k, uint32_t shard, const struct rowkey *key, struct kv_attr *ret_a)
{
    if (!overlay_get(&k->rows, rowkey_bytes(key), &k->catalog->meta_row))
        return false;
    if (attr_decode(buf_bytes(&k->catalog->meta_row), ret_a))
        return snapshots_need(k, shard, ret_a->version);
    k->rows.err = RGKV_DAMAGED;
    return false;
}

/* The file's extended attributes as a snapshot has them: with LIFETIME_KEPT_XATTR if the file has a lifetime. */
static struct bytes live_xattrs(struct kv *k, uint32_t shard, const struct kv_attr *a)
{
    struct rowkey key = row_xattr(shard, a->ino);
    struct buf *row = &k->catalog->xattr_row;
    struct bytes stored = a->xattrs && overlay_get(&k->rows, rowkey_bytes(&key), row) ? buf_bytes(row) : BYTES_EMPTY;
    uint32_t ttl_s = lifetime_kept_s(k, shard, a->ino);
    if (!ttl_s)
        return stored;
    char text[16];
    struct bytes value = bytes_of(text, (size_t)snprintf(text, sizeof text, "%" PRIu32, ttl_s));
    struct buf all = {0};
    xattr_row_with(stored, bytes_str(LIFETIME_KEPT_XATTR), &value, &all);
    buf_release(row);
    *row = all;
    return buf_bytes(row);
}

/* Makes the meta row in the catalog's scratch say that the file has extended attributes. */
static void announce_xattrs(struct kv *k)
{
    struct buf all = {0};
    struct meta m;
    if (!meta_decode(buf_bytes(&k->catalog->meta_row), &m))
        return;
    m.attr.xattrs = true;
    meta_encode(&m, buf_grow(&all, meta_size(&m)));
    buf_release(&k->catalog->meta_row);
    k->catalog->meta_row = all;
}

void old_row_save(struct kv *k, uint32_t shard, struct bytes dentry, uint64_t revision, uint64_t next_version)
{
    struct rowkey key = row_meta(shard, dentry);
    struct kv_attr a;
    if (!live_row_needed(k, shard, &key, &a) || a.version == next_version)
        return;
    struct bytes xattrs = live_xattrs(k, shard, &a);
    if (xattrs.len && !a.xattrs && !a.alias)
        announce_xattrs(k);
    struct bytes meta = buf_bytes(&k->catalog->meta_row);
    size_t len = sizeof(uint32_t) + meta.len + xattrs.len;
    key = row_old(key, MUTANT(ownversion) ? a.version : revision);
    struct buf row = {.data = overlay_put(&k->rows, rowkey_bytes(&key), len), .cap = len};
    buf_put_le32(&row, (uint32_t)meta.len);
    buf_put(&row, meta);
    buf_put(&row, xattrs);
    struct hold h = {.born = a.version, .died = revision, .bytes = len};
    cells_add(k, shard, rowkey_bytes(&key), &h);
    hold_add(k, shard, rowkey_bytes(&key), &h);
}

void old_row_probe(struct kv *k, uint32_t shard, struct bytes dentry)
{
    struct rowkey key = row_meta(shard, dentry);
    struct kv_attr a;
    if (dentry.len && live_row_needed(k, shard, &key, &a))
        live_xattrs(k, shard, &a);
}

/* ---- finding ---- */

static bool decode(struct kv *k, struct bytes row, struct meta *ret_m)
{
    bool sound = meta_decode(row, ret_m);
    if (!sound)
        k->rows.err = RGKV_DAMAGED;
    return sound;
}

bool old_row_get(struct kv *k, const struct rowkey *live, uint64_t died, struct meta *ret_m)
{
    struct rowkey key = row_old(*live, died);
    struct buf *value = &k->catalog->meta_row;
    struct old_row row;
    bool found = overlay_get(&k->rows, rowkey_bytes(&key), value);
    if (!found && (k->rows.err || (k->rows.cold && k->rows.missed)))
        return false;
    return decode(k, found && old_row_split(buf_bytes(value), &row) ? row.meta : BYTES_EMPTY, ret_m);
}

static bool old_find(struct kv *k, const struct rowkey *live, uint64_t revision, struct meta *ret_m)
{
    struct rowkey from = row_old(*live, revision + 1), to = row_old(*live, UINT64_MAX);
    struct old_row row;
    struct scan s;
    scan_open_for(&s, &k->rows, rowkey_bytes(&from), rowkey_bytes(&to), 1);
    bool found = scan_next(&s);
    if (found) {
        found = decode(k, old_row_split(s.value, &row) ? row.meta : BYTES_EMPTY, ret_m);
        buf_set(&k->catalog->xattr_row, row.xattrs);
    }
    scan_close(&s);
    return found && ret_m->attr.version <= revision;
}

bool old_row_find(const struct snapshot_view *v, struct bytes dentry, struct meta *ret_m, struct bytes *ret_xattrs)
{
    struct kv *k = v->k;
    struct rowkey key = row_meta(v->shard, dentry);
    struct buf *live = &k->catalog->meta_row;
    if (overlay_get(&k->rows, rowkey_bytes(&key), live) && decode(k, buf_bytes(live), ret_m) &&
        ret_m->attr.version <= v->revision) {
        if (ret_xattrs)
            *ret_xattrs = live_xattrs(k, v->shard, &ret_m->attr);
        return true;
    }
    bool found = view_has_old_rows(v) && old_find(k, &key, v->revision, ret_m);
    if (ret_xattrs)
        *ret_xattrs = buf_bytes(&k->catalog->xattr_row);
    return found;
}
