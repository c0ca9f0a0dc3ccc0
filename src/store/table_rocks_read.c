/* Reading a table of RocksDB: with the disk, or from its cache alone. */
#include "store/table_rocks_internal.h"

#define READ_ONCE_BYTES (1u << 20)

struct table_iter {
    rocksdb_iterator_t *iter;
    rocksdb_readoptions_t *read;
    struct buf from, to;       /* RocksDB keeps pointers to the bounds */
    bool started;
};

static enum rgkv_err get(struct table *t, const rocksdb_readoptions_t *read, struct bytes key, struct buf *out)
{
    char *text = NULL;
    table_rocks_count_nothing();
    rocksdb_pinnableslice_t *slice = rocksdb_get_pinned(table_rocks_of(t)->db, read, (const char *)key.data, key.len, &text);
    if (text)
        return table_rocks_failed(text, NULL);
    if (!slice)
        return RGKV_NOT_FOUND;
    size_t len;
    const char *value = rocksdb_pinnableslice_value(slice, &len);
    buf_put(out, bytes_of(value, len));
    rocksdb_pinnableslice_destroy(slice);
    return RGKV_OK;
}

enum rgkv_err table_rocks_get(struct table *t, const struct table_snapshot *s, struct bytes key, struct buf *out)
{
    return get(t, s ? s->read : table_rocks_of(t)->read, key, out);
}

/* A file that is not open yet counts as one that has the key, with an empty value (RocksDB 7.8, TableCache::Get: MarkKeyMayExist; a row that is
 * missing looks like that, too). No row that is read by its key is empty, and if one were, it is read from the disk. */
enum rgkv_err table_rocks_get_now(struct table *t, struct bytes key, struct buf *out)
{
    size_t before = out->len;
    enum rgkv_err err = get(t, table_rocks_of(t)->read_now, key, out);
    return !err && out->len == before ? RGKV_PENDING : err;
}

/* A whole table is read to be sent: a few large reads wait less for a busy disk, and the cache keeps what others read. */
static void read_once(rocksdb_readoptions_t *read)
{
    rocksdb_readoptions_set_fill_cache(read, 0);
    rocksdb_readoptions_set_readahead_size(read, READ_ONCE_BYTES);
}

static struct table_iter *iter_new(struct table *t, rocksdb_readoptions_t *read, struct bytes from, struct bytes to)
{
    struct table_iter *i = mem_zalloc(sizeof(*i));
    buf_put(&i->from, from);
    buf_put(&i->to, to);
    if (to.len)
        rocksdb_readoptions_set_iterate_upper_bound(read, (const char *)i->to.data, i->to.len);
    table_rocks_count_nothing();
    i->read = read;
    i->iter = rocksdb_create_iterator(table_rocks_of(t)->db, read);
    return i;
}

struct table_iter *table_rocks_iter(struct table *t, const struct table_snapshot *s, struct bytes from, struct bytes to)
{
    rocksdb_readoptions_t *read = rocksdb_readoptions_create();
    if (s)
        rocksdb_readoptions_set_snapshot(read, s->snapshot);
    if (!from.len && !to.len)
        read_once(read);
    return iter_new(t, read, from, to);
}

/* In RocksDB 7.8 an iterator over the cache skips the rest of a level at a file that it would have to read, and reports no error (mended in 8.5.2).
 * One that ignores range deletions does report it. */
struct table_iter *table_rocks_iter_now(struct table *t, struct bytes from, struct bytes to)
{
    rocksdb_readoptions_t *read = rocksdb_readoptions_create();
    rocksdb_readoptions_set_read_tier(read, TABLE_ROCKS_FROM_CACHE);
    rocksdb_readoptions_set_ignore_range_deletions(read, 1);
    return iter_new(t, read, from, to);
}

/* Seeking is left to the first step, so that making an iterator reads nothing. */
bool table_rocks_iter_next(struct table_iter *i)
{
    if (!i->started)
        rocksdb_iter_seek(i->iter, (const char *)i->from.data, i->from.len);
    else if (rocksdb_iter_valid(i->iter))
        rocksdb_iter_next(i->iter);
    i->started = true;
    return rocksdb_iter_valid(i->iter);
}

void table_rocks_iter_seek(struct table_iter *i, struct bytes from)
{
    buf_clear(&i->from);
    buf_put(&i->from, from);
    i->started = false;
}

struct bytes table_rocks_iter_key(const struct table_iter *i)
{
    size_t len;
    const char *key = rocksdb_iter_key(i->iter, &len);
    return bytes_of(key, len);
}

struct bytes table_rocks_iter_value(const struct table_iter *i)
{
    size_t len;
    const char *value = rocksdb_iter_value(i->iter, &len);
    return bytes_of(value, len);
}

enum rgkv_err table_rocks_iter_error(const struct table_iter *i)
{
    char *text = NULL;
    rocksdb_iter_get_error(i->iter, &text);
    return table_rocks_failed(text, NULL);
}

void table_rocks_iter_free(struct table_iter *i)
{
    if (!i)
        return;
    rocksdb_iter_destroy(i->iter);
    rocksdb_readoptions_destroy(i->read);
    buf_release(&i->from);
    buf_release(&i->to);
    mem_free(i);
}
