#include "store/wal/seal.h"

#include "store/wal/format.h"

#define HASHED_BYTES (sizeof(uint64_t) + sizeof(struct seal_record))

static uint64_t seed_of(const struct wal_identity *id)
{
    const uint64_t numbers[] = {htole64(id->cluster), htole64(id->group), htole64(id->incarnation),
                                htole64(id->member)};
    return hash64(bytes_of(numbers, sizeof(numbers)));
}

static uint64_t slot_offset(uint64_t generation) { return generation % WAL_SEAL_SLOTS * WAL_BLOCK_BYTES; }

/* The whole block is written, so the kernel need not read a block that may be bad. */
static enum rgkv_err write_slot(const struct seal *s, struct vfs *v, uint64_t generation, const struct seal_record *r)
{
    const uint64_t numbers[] = {generation, r->segment,  r->offset,     r->last.index, r->last.term,
                                r->commit,  r->term_max, r->lost.index, r->lost.term};
    static_assert(sizeof(numbers) == HASHED_BYTES, "a slot has each field of the record");
    uint8_t block[WAL_BLOCK_BYTES] = {0};
    for (size_t i = 0; i < ARRAY_LEN(numbers); i++)
        le_write(block + 8 * i, numbers[i], 8);
    le_write(block + HASHED_BYTES, hash64_seeded(bytes_of(block, HASHED_BYTES), s->seed), 8);
    return v->ops->write_at(s->file, slot_offset(generation), bytes_of(block, sizeof(block)));
}

static void take_if_valid(struct seal *s, struct bytes slot)
{
    struct reader in = reader_of(slot);
    struct seal_record r;
    uint64_t generation = read_le64(&in);
    r.segment = read_le64(&in);
    r.offset = read_le64(&in);
    r.last.index = read_le64(&in);
    r.last.term = read_le64(&in);
    r.commit = read_le64(&in);
    r.term_max = read_le64(&in);
    r.lost.index = read_le64(&in);
    r.lost.term = read_le64(&in);
    uint64_t hash = read_le64(&in);
    if (!in.ok || hash != hash64_seeded(bytes_first(slot, HASHED_BYTES), s->seed))
        return;
    s->older = generation > s->generation ? s->newer : r;
    s->newer = generation > s->generation ? r : s->newer;
    s->generation = MAX(s->generation, generation);
}

/* One valid slot is enough: the next write replaces the other one. */
static enum rgkv_err read_slots(struct seal *s, struct vfs *v)
{
    enum rgkv_err failure = RGKV_DAMAGED;
    for (unsigned i = 0; i < WAL_SEAL_SLOTS; i++) {
        struct buf slot = {0};
        enum rgkv_err err = v->ops->read_uncached(s->file, slot_offset(i), WAL_BLOCK_BYTES, &slot);
        failure = err ? err : failure;
        take_if_valid(s, buf_bytes(&slot));
        buf_release(&slot);
    }
    return s->generation ? RGKV_OK : failure;
}

enum rgkv_err seal_open(struct seal *s, struct vfs *v, const char *dir, const struct wal_identity *id)
{
    char path[VFS_PATH_BYTES];
    vfs_path(path, dir, WAL_SEAL_NAME);
    *s = (struct seal){.seed = seed_of(id)};
    enum rgkv_err err = v->ops->open(v, path, false, &s->file);
    if (err)
        return err;
    err = v->ops->sync(s->file);
    v->ops->evict(s->file);
    err = err ? RGKV_IO : read_slots(s, v);
    if (err)
        seal_close(s, v);
    return err;
}

enum rgkv_err seal_create(struct seal *s, struct vfs *v, const char *dir, const struct wal_identity *id,
                          const struct seal_record *record)
{
    char path[VFS_PATH_BYTES], temporary[VFS_PATH_BYTES];
    vfs_path(path, dir, WAL_SEAL_NAME);
    vfs_path(temporary, dir, WAL_SEAL_NAME ".tmp");
    seal_close(s, v);
    *s = (struct seal){.seed = seed_of(id), .newer = *record, .older = *record};
    enum rgkv_err err = vfs_create_over(v, temporary, &s->file);
    while (!err && s->generation < WAL_SEAL_SLOTS)
        err = write_slot(s, v, ++s->generation, record);
    err = err ? err : v->ops->sync(s->file);
    seal_close(s, v);
    err = err ? err : v->ops->rename(v, temporary, path);
    err = err ? err : v->ops->sync_dir(v, dir);
    return err ? err : v->ops->open(v, path, false, &s->file);
}

enum rgkv_err seal_write(struct seal *s, struct vfs *v, const struct seal_record *record)
{
    if (!memcmp(&s->newer, record, sizeof(*record)) && !memcmp(&s->older, record, sizeof(*record)))
        return RGKV_OK;
    enum rgkv_err err = write_slot(s, v, s->generation + 1, record);
    if (err == RGKV_NO_SPACE)
        return err;
    if (err || v->ops->sync(s->file)) { /* The pages of a failed sync must not be written again (P116). */
        seal_close(s, v);
        return err ? err : RGKV_IO;
    }
    s->generation++;
    s->older = s->newer;
    s->newer = *record;
    return RGKV_OK;
}

void seal_close(struct seal *s, struct vfs *v)
{
    if (s->file)
        v->ops->close(s->file);
    s->file = NULL;
}
