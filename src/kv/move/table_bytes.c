/* A measurement is le64 the bytes of all files, and for each shard le64 its bytes in files and in buffers. */
#include "kv/move/table_bytes.h"

#include "kv/move/move.h"

#define KEY_ROWS_BYTES 256u      /* About what the rows of a key take beside its value. */
#define RESIDUE_BYTES (4u << 20) /* An emptied shard may keep so much: events, and garbage that no note covers. */

struct measurement {
    struct table *table;
    const uint64_t *buffered;
    struct buf *sizes;
};

/* A table holds few of the thousands of shards, so bisection skips most of them. */
static void measure_shards(const struct measurement *m, uint32_t first, uint32_t count)
{
    struct rowkey from = row_shard_range(first), to = rowkey_end(row_shard_range(first + count - 1));
    uint64_t bytes = 0;
    if (count == 1) {
        bytes = table_uncounted_bytes(m->table, rowkey_bytes(&from), rowkey_bytes(&to));
    } else if (m->table->ops->range_bytes(m->table, rowkey_bytes(&from), rowkey_bytes(&to))) {
        measure_shards(m, first, count / 2);
        measure_shards(m, first + count / 2, count - count / 2);
        return;
    }
    for (uint32_t shard = first; shard < first + count; shard++) {
        buf_put_le64(m->sizes, bytes);
        buf_put_le64(m->sizes, m->buffered ? m->buffered[shard] : 0);
    }
}

void table_bytes_measure(struct table *t, uint32_t nshards, const uint64_t *buffered, struct buf *sizes)
{
    buf_put_le64(sizes, t->ops->range_bytes(t, bytes_of("\0", 1), bytes_str("\xff\xff\xff")));
    measure_shards(&(struct measurement){t, buffered, sizes}, 0, nshards);
}

static void add_unsaved(const struct overlay_layer *l, uint32_t nshards, uint64_t *shards)
{
    for (unsigned i = 0; i < l->n_rows; i++) {
        const struct overlay_row *row = l->rows[i];
        uint32_t shard = (uint32_t)row->key[0] << 8 | row->key[1];
        if (shard < nshards && row->value)
            shards[shard] += row->key_len + row->len;
    }
}

/* The size by the shard's counters, in which holes and clones count. */
static uint64_t apparent_bytes(const struct kv *k, uint32_t shard)
{
    const struct shard *s = &k->shards[shard];
    if (s->state == KV_IMPORTING)
        return s->import_bytes;
    return s->state == KV_NONE ? 0 : s->bytes + s->keys * KEY_ROWS_BYTES + k->catalog->shards[shard].held_bytes;
}

/* An idle table keeps deleted and overwritten rows in its write buffers for ever, so the apparent size bounds the rows
 * in memory. It does not bound the files, because it lacks uploads and old versions, which a move must copy. */
uint64_t table_bytes_learn(const struct kv *k, struct bytes sizes, uint32_t nshards, uint64_t *ret_shards)
{
    struct reader r = reader_of(sizes);
    uint64_t total = read_le64(&r);
    memset(ret_shards, 0, nshards * sizeof(*ret_shards));
    if (k)
        add_unsaved(&k->rows.top, nshards, ret_shards);
    if (k && k->rows.frozen)
        add_unsaved(&k->rows.under, nshards, ret_shards);
    for (uint32_t shard = 0; shard < nshards; shard++) {
        uint64_t in_files = read_le64(&r);
        uint64_t in_memory = read_le64(&r) + ret_shards[shard];
        uint64_t apparent = k ? apparent_bytes(k, shard) : UINT64_MAX;
        in_memory = MIN(in_memory, apparent);
        total += in_memory;
        ret_shards[shard] = !apparent && in_files < RESIDUE_BYTES ? 0 : MAX(in_files + in_memory, 1);
    }
    return total;
}
