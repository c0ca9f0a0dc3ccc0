#include "store/overwrites.h"

#include <stdlib.h>

#include "rows/rows.h"

#define CHUNK_KEY_BYTES 15u /* Shard, kind, generation and chunk. */

static int by_chunk(const void *a, const void *b) { return memcmp(a, b, CHUNK_KEY_BYTES); }

/* The collector deletes a QUEUE_CHUNK row together with the rows that a write to that chunk has hidden (kv/gc.c). */
struct overwrites overwrites_of_batch(const struct table_change *changes, size_t n)
{
    struct overwrites o = {0};
    ARRAY_FOR_EACH(const struct table_change, c, changes, n) {
        struct reader r = reader_of(c->key);
        uint32_t shard = read_be16(&r);
        struct queue_item item;
        if (c->kind != TABLE_DELETE || read_u8(&r) != ROW_QUEUE || !row_queue_item(c->key, &item) ||
            item.kind != QUEUE_CHUNK)
            continue;
        struct rowkey row = row_data(shard, item.generation, item.chunk, 0);
        buf_put(&o.chunks, bytes_first(rowkey_bytes(&row), CHUNK_KEY_BYTES));
    }
    if (o.chunks.len)
        qsort(o.chunks.data, o.chunks.len / CHUNK_KEY_BYTES, CHUNK_KEY_BYTES, by_chunk);
    return o;
}

void overwrites_release(struct overwrites *o) { buf_release(&o->chunks); }

/* Each overwrite also leaves rows in the queue and in the history. */
bool overwrites_explain(const struct overwrites *o, struct bytes deleted_key)
{
    if (!o->chunks.len || deleted_key.len < CHUNK_KEY_BYTES)
        return false;
    return deleted_key.data[2] == ROW_QUEUE || deleted_key.data[2] == ROW_HISTORY ||
           bsearch(deleted_key.data, o->chunks.data, o->chunks.len / CHUNK_KEY_BYTES, CHUNK_KEY_BYTES, by_chunk);
}
