#include "tests/sim/extents/rig.h"

#include "store/table_mem.h"
#include "store/wal/spares.h"

#define AMPLE_BYTES (1ull << 40)

enum rgkv_err rig_open(struct extent_rig *r, struct wal_recovered *ret_recovered, struct buf *why)
{
    char log[VFS_PATH_BYTES], links[VFS_PATH_BYTES], spares[VFS_PATH_BYTES];
    vfs_path(log, r->dir, "log");
    vfs_path(links, r->dir, "links");
    vfs_path(spares, r->dir, "spares");
    r->spares = wal_spares_new(r->vfs, spares, r->segment_bytes, ++r->starts);
    wal_spares_sweep(r->spares, 1, AMPLE_BYTES, AMPLE_BYTES);
    r->places = wal_places_new(log, r->sizes.row_bytes_min);
    r->shared = extents_shared_new(r->cache_bytes);
    const struct extent_table_options table = {.inner = r->inner,
                                               .flush = r->flush,
                                               .vfs = r->vfs,
                                               .dir = links,
                                               .places = r->places,
                                               .shared = r->shared,
                                               .sizes = r->sizes};
    const struct wal_options wal = {.segment_bytes = r->segment_bytes,
                                    .wanted_after = r->applied,
                                    .table = r->table_name,
                                    .spares = r->spares,
                                    .places = r->places};
    enum rgkv_err err = wal_open(r->vfs, log, &(struct wal_identity){1, 2, 3, 4}, &wal, &r->wal, ret_recovered, why);
    return err ? err : extent_table_open(&table, &r->table, why);
}

void rig_close(struct extent_rig *r)
{
    wal_close(r->wal);
    table_free(r->table);
    extents_shared_free(r->shared);
    wal_places_free(r->places);
    wal_spares_free(r->spares);
    r->wal = NULL;
    r->table = NULL;
    r->shared = NULL;
    r->places = NULL;
    r->spares = NULL;
}

enum rgkv_err rig_commit(struct extent_rig *r, const struct raft_entry *entries, unsigned n)
{
    struct wal_batch batch = {0};
    wal_batch_add(&batch, entries, n, NULL, true);
    enum rgkv_err err = wal_commit(r->wal, &batch);
    wal_batch_release(&batch);
    return err;
}

void rig_put_change(struct buf *payload, unsigned kind, struct bytes key, struct bytes second)
{
    buf_put_u8(payload, (uint8_t)kind);
    buf_put_u8(payload, (uint8_t)key.len);
    buf_put(payload, key);
    buf_put_le32(payload, (uint32_t)second.len);
    buf_put(payload, second);
}

static struct table_change read_change(struct reader *r)
{
    struct table_change c = {.kind = read_u8(r)};
    c.key = read_bytes(r, read_u8(r));
    *(c.kind == TABLE_PUT ? &c.value : &c.end) = read_bytes(r, read_le32(r));
    ASSERT(r->ok);
    return c;
}

enum rgkv_err rig_apply(struct table *t, const struct raft_entry *entries, unsigned n)
{
    struct table_change *changes = NULL;
    size_t used = 0, cap = 0;
    uint8_t index[8];
    ARRAY_FOR_EACH(const struct raft_entry, e, entries, n)
        for (struct reader r = reader_of(blob_bytes(e->payload)); r.rest.len;) {
            ARRAY_RESERVE_ONE(changes, used, cap);
            changes[used++] = read_change(&r);
        }
    le_write(index, entries[n - 1].index, sizeof(index));
    ARRAY_RESERVE_ONE(changes, used, cap);
    changes[used++] = (struct table_change){TABLE_PUT, bytes_str(TABLE_APPLIED_KEY), bytes_of(index, sizeof(index))};
    enum rgkv_err err = table_write(t, changes, used);
    mem_free(changes);
    return err;
}

enum rgkv_err rig_save(struct extent_rig *r, const struct raft_entry *entries, unsigned n)
{
    extent_table_offer(r->table, entries, n);
    enum rgkv_err err = rig_apply(r->table, entries, n);
    extent_table_offer(r->table, NULL, 0);
    return err;
}

enum rgkv_err rig_receive(struct extent_rig *r, const struct raft_entry *entries, unsigned n)
{
    extent_table_allow_own_segments(r->table, true);
    enum rgkv_err err = rig_apply(r->table, entries, n);
    extent_table_allow_own_segments(r->table, false);
    return err;
}

uint64_t rig_extent_bytes(struct table *t, struct bytes from, struct bytes to)
{
    struct table *inner = extent_table_inner(t);
    return t->ops->range_bytes(t, from, to) - inner->ops->range_bytes(inner, from, to);
}

enum rgkv_err rig_flush_memory(struct table *inner)
{
    table_mem_flush(inner);
    return RGKV_OK;
}

void rig_put_noise(struct buf *out, uint64_t name, size_t len)
{
    for (uint64_t word[2] = {name, 0}; word[1] < len; word[1] += 8) {
        unsigned bytes = (unsigned)MIN(8, len - word[1]);
        le_write(buf_grow(out, bytes), hash64(bytes_of(word, sizeof(word))), bytes);
    }
}
