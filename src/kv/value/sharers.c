/* The row that counts the values which share a generation (clone.c). */
#include "kv/fs/fs.h"

struct sharers sharers_read(struct kv *k, uint32_t shard, uint64_t generation)
{
    struct sharers s = {0};
    if (!row_get(k, row_shared(shard, generation)))
        return s;
    struct reader r = reader_of(buf_bytes(&k->row));
    s.count = read_le32(&r);
    if (r.rest.len) {
        s.died = read_le64(&r);
        s.base = read_le64(&r);
        s.size = read_le64(&r);
    }
    return s;
}

void sharers_store(struct kv *k, uint32_t shard, uint64_t generation, const struct sharers *s)
{
    if (!s->count) {
        row_delete(k, row_shared(shard, generation));
        return;
    }
    size_t len = s->died || s->base ? SHARED_ROW_LONG_BYTES : SHARED_ROW_BYTES;
    struct buf row = {.data = row_put(k, row_shared(shard, generation), len), .cap = len};
    buf_put_le32(&row, s->count);
    if (len == SHARED_ROW_BYTES)
        return;
    buf_put_le64(&row, s->died);
    buf_put_le64(&row, s->base);
    buf_put_le64(&row, s->size);
}

void sharers_begin(struct kv *k, uint32_t shard, const struct meta *m)
{
    struct sharers s = {.count = 1};
    if (snapshots_need(k, shard, m->generation)) {
        s.base = m->attr.base;
        s.size = m->attr.size;
    }
    sharers_store(k, shard, m->generation, &s);
}

bool sharers_include_writer(struct kv *k, uint32_t shard, const struct meta *m)
{
    return m->n_shared == SHARED_MAX && m->high && sharers_read(k, shard, m->generation).count;
}

struct shared sharers_own_rows(const struct kv *k, const struct meta *m)
{
    return (struct shared){.generation = m->generation,
                           .high = m->high,
                           .one_put = value_is_one_put(m),
                           .bytes = k->format >= FORMAT_RESTORES ? meta_own_bytes(m) : 0};
}
