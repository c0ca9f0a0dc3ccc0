/* A tally is a data row of its generation, and goes with it. It has the highest revision, so no cut collects it. */
#include "kv/value/tally.h"

#define TALLY_BYTES (DATA_HEAD_BYTES + 8u + TALLY_CHUNKS)

struct rowkey row_tally(uint32_t shard, uint64_t generation, uint32_t chunk)
{
    return row_data(shard, generation, CHUNK_TALLIES + chunk / TALLY_CHUNKS, UINT64_MAX);
}

struct tally tally_decode(struct overlay *o, struct bytes value)
{
    struct tally t = {0};
    if (value.len != TALLY_BYTES) {
        o->err = RGKV_DAMAGED;
        return t;
    }
    t.revision = le_read(value.data + DATA_HEAD_BYTES, 8);
    memcpy(t.rows, value.data + DATA_HEAD_BYTES + 8, TALLY_CHUNKS);
    return t;
}

static struct tally tally_read(struct kv *k, struct rowkey key)
{
    return row_get(k, key) ? tally_decode(&k->rows, buf_bytes(&k->row)) : (struct tally){0};
}

uint32_t tally_rows(struct kv *k, uint32_t shard, uint64_t generation, uint32_t chunk)
{
    return tally_read(k, row_tally(shard, generation, chunk)).rows[chunk % TALLY_CHUNKS] + 1u;
}

void tally_add(struct kv *k, uint32_t shard, const struct data_id *row, bool whole)
{
    struct rowkey key = row_tally(shard, row->generation, row->chunk);
    struct tally t = tally_read(k, key);
    uint8_t *rows = &t.rows[row->chunk % TALLY_CHUNKS];
    *rows = whole ? 0 : (uint8_t)MIN(*rows + 1, UINT8_MAX);
    struct buf out = {.data = row_put(k, key, TALLY_BYTES), .cap = TALLY_BYTES};
    buf_put_le32(&out, 0);
    buf_put_le64(&out, row->revision);
    buf_put(&out, bytes_of(t.rows, TALLY_CHUNKS));
}
