/* Finds out what a copy holds by opening a clone of it, as a start after a recovery would. Uses no inspection. */
#include <stdio.h>

#include "ctrl/machines/machines.h"
#include "node/request/apply.h"
#include "store/table_mem.h"
#include "tests/sim/extents/rig.h"
#include "tests/sim/recover/model.h"
#include "tests/sim/reuse.h"
#include "tests/unit/kv_save.h"

static const struct manifest *manifest_of(const struct sim_machine *m)
{
    static struct manifest manifest;
    enum rgkv_err err = manifest_decode(buf_bytes(&m->manifest), &manifest);
    ASSERT(!err);
    return &manifest;
}

struct manifest_replica trial_manifest_entry(const struct sim_machine *m, const struct sim_stored *st)
{
    const struct manifest *manifest = manifest_of(m);
    ARRAY_FOR_EACH(const struct manifest_replica, r, manifest->replicas, manifest->n_replicas)
        if (r->gid == st->gid && r->member == st->member)
            return *r;
    return (struct manifest_replica){0};
}

/* ---- the table ---- */

bool trial_find_block(const struct sim_stored *st, struct table *t, struct bytes block, char ret_path[VFS_PATH_BYTES],
                      uint64_t *ret_offset)
{
    char dir[96];
    struct extent e = {0};
    struct table_iter *i = table_iter(t, NULL, BYTES_EMPTY, BYTES_EMPTY);
    bool found = false;
    while (!found && t->ops->iter_next(i))
        found = extent_decode(t->ops->iter_key(i), t->ops->iter_value(i), &e) && extent_matches(&e, block);
    t->ops->iter_free(i);
    disk_dir(st, dir, sizeof(dir));
    snprintf(ret_path, VFS_PATH_BYTES, "%s.links/%08x" EXTENT_FILE_SUFFIX, dir, e.segment);
    *ret_offset = e.offset;
    return found;
}

bool trial_block_is_bad(struct vfs *disk, const struct sim_stored *st, struct table *table, struct bytes block)
{
    char path[VFS_PATH_BYTES];
    uint64_t offset;
    struct vfs_file *f;
    struct buf data = {0};
    if (!trial_find_block(st, table, block, path, &offset))
        return false;
    if (disk->ops->open_to_read(disk, path, &f))
        return true;
    bool is_bad = disk->ops->read(f, offset, block.len, &data) || !bytes_eq(buf_bytes(&data), block);
    disk->ops->close(f);
    buf_release(&data);
    return is_bad;
}

static uint64_t changes_in_table(uint64_t gid, struct table *t)
{
    uint64_t changes = 0;
    struct ctrl *c;
    if (!gid && !ctrl_open(t, &c)) {
        changes = changes_up_to(ctrl_machines(c)->policy.heal_s);
        ctrl_free(c);
    }
    struct table_iter *i = table_iter(t, NULL, BYTES_EMPTY, BYTES_EMPTY);
    while (gid && t->ops->iter_next(i))
        changes |= changes_named_in(t->ops->iter_key(i));
    t->ops->iter_free(i);
    return changes;
}

static void read_position(struct table *t, struct raft_entry_id *applied, struct raft_config *config)
{
    struct buf row = {0};
    if (!table_get(t, NULL, bytes_str(TABLE_APPLIED_KEY), &row))
        applied_row_decode(buf_bytes(&row), &applied->index, &applied->term, config);
    buf_release(&row);
}

/* ---- the log ---- */

static uint64_t changes_in_entry(uint64_t gid, const struct raft_entry *e)
{
    struct arena a = {0};
    struct ctrl_command k;
    if (gid)
        return changes_named_in(blob_bytes(e->payload));
    bool sets = e->kind == RAFT_COMMAND && !ctrl_command_decode(blob_bytes(e->payload), &a, &k) &&
                k.op == CTRL_MACHINES && k.machines.action == MACHINES_SET_HEAL;
    arena_release(&a);
    return sets ? changes_up_to(k.machines.heal_s) : 0;
}

static void apply(struct kv *kv, const struct raft_entry *e)
{
    struct arena a = {0};
    struct kv_command command;
    struct kv_result result;
    enum rgkv_err err = kv_command_decode(blob_bytes(e->payload), &a, &command);
    err = err ? err : kv_apply(kv, &command, &result);
    err = err ? err : kv_finish(kv, bytes_str("unused"));
    err = err ? err : kv_save(kv);
    ASSERT(!err);
    arena_release(&a);
}

/* Applies the entries that follow the table's last one, which is `t->reach`. A log that contradicts the table is
 * ignored. */
static void replay(uint64_t gid, struct kv *kv, const struct wal_recovered *w, struct holdings *t,
                   struct raft_config *config)
{
    t->last_change = (struct raft_entry_id){w->compacted_index, w->compacted_term};
    ARRAY_FOR_EACH(const struct raft_entry, e, w->entries, w->n_entries) {
        const struct raft_entry_id id = {e->index, e->term};
        const uint64_t changes = changes_in_entry(gid, e);
        const struct bytes payload = blob_bytes(e->payload);
        if (changes || (payload.len && memmem(payload.data, payload.len, FILLER_PREFIX, strlen(FILLER_PREFIX))))
            t->last_change = id;
        if (e->index != t->reach.index + 1 || e->term < t->reach.term)
            continue;
        t->reach = id;
        t->changes |= gid ? 0 : changes;
        if (kv && e->kind == RAFT_COMMAND)
            apply(kv, e);
        enum rgkv_err err = e->kind == RAFT_CONFIG ? raft_config_decode(blob_bytes(e->payload), config) : RGKV_OK;
        ASSERT(!err);
    }
}

static bool salvage_log(const struct sim_machine *m, const struct sim_stored *st, struct kv *kv, struct holdings *t,
                        struct raft_config *config)
{
    const struct wal_identity id = {manifest_of(m)->cluster, st->gid, st->incarnation, st->member};
    const struct wal_options options = {.segment_bytes = SIM_SEGMENT_BYTES,
                                        .must_exist = true,
                                        .must_have_seal = trial_manifest_entry(m, st).sealed,
                                        .salvages = true,
                                        .wanted_after = t->reach.index,
                                        .table = "table"};
    char dir[96];
    struct wal *wal;
    struct wal_recovered recovered;
    struct buf why = {0};
    disk_dir(st, dir, sizeof(dir));
    struct vfs *clone = vfs_mem_clone(m->disk, dir);
    enum rgkv_err err = wal_open(clone, dir, &id, &options, &wal, &recovered, &why);
    if (!err) {
        replay(st->gid, kv, &recovered, t, config);
        wal_recovered_release(&recovered);
        wal_close(wal);
    }
    vfs_mem_free(clone);
    buf_release(&why);
    return !err;
}

struct holdings trial_open(const struct sim *s, const struct sim_machine *m, const struct sim_stored *st)
{
    struct holdings t = {0};
    struct manifest_replica desc = trial_manifest_entry(m, st);
    if (st->damage.table || st->table_is_deleted)
        return t;
    struct table *table = table_mem_copy(st->table);
    read_position(table, &t.reach, &desc.founding);
    const bool is_marked = mark_read(table, NULL) == RGKV_OK;
    const uint64_t in_table = changes_in_table(st->gid, table);
    t.blocks = st->damage.rows ? 0 : in_table;
    for (unsigned i = 0; i < LARGE_FILES; i++)
        if (t.blocks & CHANGE(i) &&
            trial_block_is_bad(m->disk, st, table, bytes_of(s->recovery->large[i], LARGE_FILE_BYTES)))
            t.blocks &= ~CHANGE(i);

    struct kv *kv = NULL;
    enum rgkv_err err = st->gid && !is_marked ? kv_open(table, st->gid, s->nshards, &kv) : RGKV_OK;
    ASSERT(!err);
    t.can_continue = salvage_log(m, st, kv, &t, &desc.founding) && !is_marked && !desc.table_deleted &&
                     raft_config_member(&desc.founding, st->member);
    t.changes |= changes_in_table(st->gid, table);
    t.intact = t.changes & (t.blocks | ~in_table);
    kv_free(kv);
    table_free(table);
    return t;
}
