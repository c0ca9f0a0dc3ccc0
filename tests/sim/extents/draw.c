/* The model has few keys, so that most changes meet earlier rows. They span two shards, generations and stripes. */
#include "tests/sim/extents/model.h"

struct rowkey model_draw_key(struct prng *p)
{
    static const uint32_t chunks[] = {0, 1, 15, 16, 40, CHUNK_MAP};
    uint64_t bits = prng_next(p);
    const struct data_id id = {.generation = 1 + (bits & 1),
                               .revision = 1,
                               .slice = bits >> 1 & 1,
                               .chunk = chunks[prng_below(p, ARRAY_LEN(chunks))]};
    return row_data_of(bits & 4 ? 3 : 0, &id);
}

/* A bound may be any prefix of a key. */
static struct rowkey draw_bound(struct prng *p)
{
    struct rowkey k = model_draw_key(p);
    if (prng_chance(p, 1, 2))
        k.len = prng_between(p, 2, k.len);
    return k;
}

void model_draw_range(struct prng *p, struct rowkey *ret_from, struct rowkey *ret_to)
{
    struct rowkey a = draw_bound(p), b = draw_bound(p);
    bool is_ordered = bytes_cmp(rowkey_bytes(&a), rowkey_bytes(&b)) <= 0;
    *ret_from = is_ordered ? a : b;
    *ret_to = is_ordered ? b : a;
}

static void draw_value(struct prng *p, struct buf *value)
{
    size_t len = prng_between(p, 100, 500);
    uint64_t kind = prng_below(p, 8);
    buf_put_le32(value, (uint32_t)prng_below(p, 2) * DATA_KEEPS_REST);
    if (kind == 0)
        memset(buf_grow(value, len), 'x', len);
    else if (kind == 1) /* Equal rows, and rows that begin with another row. */
        rig_put_noise(value, 0, len / 100 * 100);
    else
        rig_put_noise(value, prng_next(p), len);
}

static void draw_change(struct prng *p, struct buf *payload)
{
    struct rowkey key = model_draw_key(p), end;
    struct buf value = {0};
    uint64_t kind = prng_below(p, 16);
    if (kind == 0) {
        model_draw_range(p, &key, &end);
        rig_put_change(payload, TABLE_DELETE_RANGE, rowkey_bytes(&key), rowkey_bytes(&end));
    } else if (kind < 5) {
        rig_put_change(payload, TABLE_DELETE, rowkey_bytes(&key), BYTES_EMPTY);
    } else {
        draw_value(p, &value);
        rig_put_change(payload, TABLE_PUT, rowkey_bytes(&key), buf_bytes(&value));
    }
    buf_release(&value);
}

struct blob *model_draw_payload(struct prng *p)
{
    struct buf changes = {0};
    for (uint64_t n = prng_between(p, 1, 6); n; n--)
        draw_change(p, &changes);
    struct blob *payload = blob_new(buf_bytes(&changes));
    buf_release(&changes);
    return payload;
}
