#include "tests/sim/extents/model.h"

#include <stdlib.h>

#include "store/extents/intervals.h"
#include "store/garbage.h"
#include "store/table_mem.h"
#include "store/wal/spares.h"

#define DIR "replica"
#define LOG_PREFIX DIR "/log/"
#define OWN_PREFIX DIR "/links/8"
#define PASS_STEPS_MAX 1000u
#define SETTLING_ROUNDS 3u /* Ranges are resolved; a flush makes that durable; the sweeps are stored. */

enum thread { LOG = 1, RETIRE = 2, SAVE = 4, FLUSH = 8, COLLECT = 16, READ = 32, INNER = 64, MEND = 128, ALL = 255 };

static struct model *running; /* The hooks of the inner table have no argument. */

static unsigned draw_between(struct model *m, unsigned min, unsigned max)
{
    return (unsigned)prng_between(&m->draws, min, max);
}

static bool one_in(struct model *m, unsigned n) { return prng_chance(&m->draws, 1, n); }

/* ---- the log ---- */

static void add_entry(struct model *m, struct blob *payload)
{
    ARRAY_RESERVE_ONE(m->entries, m->n_entries, m->cap_entries);
    struct raft_entry *e = &m->entries[m->n_entries++];
    *e = (struct raft_entry){.index = m->n_entries, .term = m->term, .kind = RAFT_COMMAND, .payload = payload};
}

static bool log_succeeded(struct model *m, enum rgkv_err err)
{
    model_succeeded(m, err);
    m->must_restart |= err == RGKV_IO;
    return !err;
}

static void commit(struct model *m)
{
    if (m->logged == m->n_entries)
        return;
    enum rgkv_err err = rig_commit(&m->rig, m->entries + m->logged, m->n_entries - m->logged);
    if (log_succeeded(m, err))
        m->logged = m->n_entries;
}

/* A member may apply an entry before its log has the entry. */
static void append(struct model *m)
{
    add_entry(m, model_draw_payload(&m->draws));
    if (!one_in(m, 6))
        commit(m);
}

static void replace_entries(struct model *m)
{
    for (unsigned kept = draw_between(m, m->committed, m->n_entries); m->n_entries > kept;)
        blob_unref(m->entries[--m->n_entries].payload);
    m->logged = MIN(m->logged, m->n_entries);
    m->term++;
    append(m);
}

static void compact(struct model *m)
{
    uint64_t oldest = wal_places_oldest(m->rig.places);
    log_succeeded(m, wal_compact(m->rig.wal, MIN(m->flushed, m->logged), one_in(m, 2) ? &m->dropped : NULL));
    m->counts.compactions_in_links += m->busy & SAVE && wal_places_oldest(m->rig.places) > oldest;
}

/* The group sends the later entries again. */
static void reset(struct model *m)
{
    unsigned index = m->flushed;
    if (!index)
        return;
    m->logged = MIN(m->logged, index);
    if (log_succeeded(m, wal_reset(m->rig.wal, index, m->entries[index - 1].term)))
        m->logged = index;
}

static void read_log(struct model *m)
{
    struct wal_range range = {0};
    unsigned last = MIN(m->committed, m->logged);
    if (m->flushed >= last)
        return;
    const struct raft_fetch fetch = {.first = m->flushed + 1, .last = last, .bytes_max = 1u << 20, .entries_max = 8};
    if (log_succeeded(m, wal_read(m->rig.wal, &fetch, &range)))
        model_check_log(m, range.entries, range.n);
    wal_range_release(&range);
}

static void release_slack(struct model *m) { wal_release_slack(m->rig.wal); }

static void retire(struct model *m)
{
    struct buf names = m->dropped;
    m->dropped = (struct buf){0};
    wal_retire(m->rig.vfs, m->rig.spares, buf_bytes(&names));
    buf_release(&names);
}

/* ---- changes of the table ---- */

static uint64_t counted_bytes(struct model *m)
{
    return rig_extent_bytes(m->rig.table, BYTES_EMPTY, RIG_ROWS_END) + extents_shared_returning_bytes(m->rig.shared);
}

/* The entries are copied, because the log's thread may move their array meanwhile. */
static void save(struct model *m)
{
    struct raft_entry entries[4];
    unsigned n = MIN(m->n_entries - m->applied, ARRAY_LEN(entries));
    if (!n)
        return;
    memcpy(entries, m->entries + m->applied, n * sizeof(*entries));
    m->committed = MAX(m->committed, m->applied + n);
    uint64_t before = counted_bytes(m);
    bool is_pass = m->has_passes && !one_in(m, 3);
    if (!model_succeeded(m, (is_pass ? rig_receive : rig_save)(&m->rig, entries, n)))
        return;
    model_succeeded(m, rig_apply(m->plain, entries, n));
    m->applied += n;
    uint64_t after = counted_bytes(m);
    model_expect(m, after + m->rig.sizes.garbage_bytes_min > before, "deleted extents do not count as returning");
    m->counts.extent_bytes += after - MIN(after, before);
}

static void flush(struct model *m) { model_succeeded(m, extent_table_flush(m->rig.table)); }

void model_make_durable(struct model *m)
{
    vfs_mem_commit_holes(m->rig.vfs);
    table_mem_flush(m->rig.inner);
}

/* The extent table does not learn of this flush. */
static void flush_by_itself(struct model *m)
{
    model_make_durable(m);
    m->flushed = m->applied;
}

static void collect_steps(struct model *m, unsigned steps_max)
{
    struct buf why = {0};
    enum table_pressure pressure = one_in(m, 4) ? TABLE_DISK_FULL : TABLE_HAS_ROOM;
    unsigned applied = m->applied;
    m->now_us += GARBAGE_OVERWRITES_QUIET_US / 4;
    for (bool more = true; more && steps_max--;)
        model_succeeded(m, extent_table_collect(m->rig.table, pressure, m->now_us, &more, &why));
    m->counts.saves_in_sweeps += m->applied > applied;
    buf_release(&why);
}

static void collect(struct model *m) { collect_steps(m, draw_between(m, 1, 8)); }

/* ---- reads ---- */

/* The plain table is read first, since other threads may change the row before its extent is read. */
static void get(struct model *m)
{
    struct table *t = m->rig.table;
    struct rowkey key = model_draw_key(&m->draws);
    struct buf found = {0}, expected = {0};
    struct table_snapshot **s = m->views[draw_between(m, 0, MODEL_VIEWS - 1)].snapshots;
    enum rgkv_err plain = table_get(m->plain, s[1], rowkey_bytes(&key), &expected);
    enum rgkv_err err = s[0] ? RGKV_PENDING : t->ops->get_now(t, rowkey_bytes(&key), &found);
    if (err == RGKV_PENDING)
        err = table_get(t, s[0], rowkey_bytes(&key), &found);
    if (err == RGKV_DAMAGED && !found.len)
        model_check_bad_read(m, rowkey_bytes(&key), buf_bytes(&expected));
    else if (err == RGKV_NOT_FOUND || model_succeeded(m, err))
        model_expect(m, err == plain && bytes_eq(buf_bytes(&found), buf_bytes(&expected)), "a get gives a wrong row");
    else
        model_expect(m, !found.len, "a failed get leaves bytes in its buffer");
    buf_release(&found);
    buf_release(&expected);
}

static void scan_now(struct model *m)
{
    struct table *t = m->rig.table;
    struct rowkey first, end;
    uint64_t calls = m->calls;
    model_draw_range(&m->draws, &first, &end);
    const struct bytes from = rowkey_bytes(&first), to = rowkey_bytes(&end);
    struct table_iter *iters[] = {t->ops->iter_now(t, from, to), table_iter(m->plain, NULL, from, to)};
    model_compare_iters(m, iters);
    model_expect(m, m->calls == calls, "iter_now makes a system call");
}

static void view_end(struct model *m, struct model_view *v)
{
    if (!v->iters[0])
        return;
    model_compare_iters(m, v->iters);
    table_snapshot_free(m->rig.table, v->snapshots[0]);
    table_snapshot_free(m->plain, v->snapshots[1]);
    *v = (struct model_view){0};
}

static void change_view(struct model *m)
{
    struct model_view *v = &m->views[draw_between(m, 0, MODEL_VIEWS - 1)];
    struct table *tables[] = {m->rig.table, m->plain};
    bool begins = !v->iters[0] && one_in(m, 2), has_snapshot = one_in(m, 2);
    view_end(m, v);
    for (unsigned i = 0; begins && i < ARRAY_LEN(tables); i++) {
        v->snapshots[i] = has_snapshot ? table_snapshot(tables[i]) : NULL;
        v->iters[i] = table_iter(tables[i], v->snapshots[i], BYTES_EMPTY, BYTES_EMPTY);
    }
}

/* ---- threads ---- */

#define INDEX_USERS (FLUSH | COLLECT | READ | MEND)

static void mend(struct model *m)
{
    bool is_alone = m->busy == MEND && !m->has_fault;
    ARRAY_FOR_EACH(const struct model_view, v, m->views, MODEL_VIEWS)
        is_alone &= !v->iters[0];
    model_mend_step(m, is_alone);
}

static const struct operation {
    void (*run)(struct model *m);
    unsigned weight;
    enum thread thread;
    unsigned excludes; /* A save holds the lock of the index, and reaches the plain table only at its end. */
} operations[] = {
    {append, 20, LOG},   {replace_entries, 2, LOG},   {compact, 10, LOG},     {reset, 2, LOG},
    {read_log, 2, LOG},  {release_slack, 1, LOG},     {retire, 3, RETIRE},    {save, 20, SAVE, INDEX_USERS},
    {flush, 5, FLUSH},   {flush_by_itself, 4, INNER}, {collect, 16, COLLECT}, {get, 6, READ},
    {scan_now, 3, READ}, {change_view, 6, READ},
};
static const struct operation mending = {mend, .thread = MEND};

void model_step(struct model *m)
{
    const struct operation *op = operations;
    unsigned busy = m->busy, weights = 0;
    for (size_t i = 0; i < ARRAY_LEN(operations); i++)
        weights += operations[i].weight;
    for (unsigned left = draw_between(m, 1, weights); left > op->weight; op++)
        left -= op->weight;
    if (m->has_mends && one_in(m, 3))
        op = &mending;
    if (busy & op->thread || m->must_restart || m->failure)
        return;
    m->busy |= op->thread | op->excludes;
    op->run(m);
    m->busy = busy;
}

static void cut(struct model *m)
{
    if (prng_chance(&m->luck, 1, 2))
        model_make_durable(m);
    vfs_mem_halt_after(m->rig.vfs, 0);
    m->must_restart = true;
}

static void system_call(struct model *m, unsigned interleaves_one_in)
{
    if (++m->calls == m->cut_at)
        cut(m);
    for (unsigned n = one_in(m, interleaves_one_in) ? draw_between(m, 1, 12) : 0; n; n--)
        model_step(m);
}

/* A cut in a write destroys the block at the file's end. The inner table may begin to refuse writes during a sync. */
static void before_own_segment_call(struct model *m, enum vfs_mem_call call, const char *path)
{
    const uint64_t size = vfs_mem_file_used(m->rig.vfs, path), shared = size % VFS_MEM_BLOCK_BYTES;
    m->counts.own_segments += call == VFS_MEM_CREATE;
    m->counts.own_holes += call == VFS_MEM_PUNCH;
    if (call == VFS_MEM_WRITE && m->calls + 1 == m->cut_at && shared)
        vfs_mem_damage(m->rig.vfs, path, DAMAGE_GARBAGE, size - shared, shared);
    if (call == VFS_MEM_SYNC && m->has_fault && one_in(m, 3)) {
        table_mem_hold(m->rig.inner, true);
        m->counts.late_refusals++;
    }
}

static void before_call(void *arg, enum vfs_mem_call call, const char *path)
{
    struct model *m = arg;
    if (m->is_checking)
        return;
    if (text_starts(path, OWN_PREFIX))
        before_own_segment_call(m, call, path);
    system_call(m, call == VFS_MEM_LINK ? 2 : m->busy == COLLECT || m->busy == MEND ? 8 : 40);
    m->counts.holes += call == VFS_MEM_PUNCH;
    if (call != VFS_MEM_RENAME || !text_starts(path, LOG_PREFIX) || !vfs_mem_file_used(m->rig.vfs, path))
        return;
    uint32_t segment = (uint32_t)strtoul(path + strlen(LOG_PREFIX), NULL, 16);
    model_expect(m, !intervals_overlap(buf_bytes(&m->had_extents), (struct interval){segment, segment + 1}),
                 "a segment that had extents becomes a spare");
}

/* The batches that are written during a flush may or may not be durable after it. */
static enum rgkv_err flush_inner(struct table *inner)
{
    struct model *m = running;
    system_call(m, 8);
    if (m->must_restart || (m->has_fault && one_in(m, 4)))
        return RGKV_NO_SPACE;
    flush_by_itself(m);
    system_call(m, 4);
    return RGKV_OK;
}

static enum rgkv_err before_inner_read(const struct table *t, struct bytes key, bool may_wait)
{
    return running->read_fails_in && --running->read_fails_in == 0 ? RGKV_IO : RGKV_OK;
}

/* ---- steps ---- */

static void draw_fault(struct model *m)
{
    unsigned kind = draw_between(m, 0, 7);
    enum rgkv_err err = one_in(m, 2) ? RGKV_IO : RGKV_NO_SPACE;
    table_mem_refuse(m->rig.inner, kind == 0);
    table_mem_hold(m->rig.inner, kind == 1);
    m->read_fails_in = kind == 2 ? draw_between(m, 1, 20) : 0;
    for (enum vfs_mem_call call = 0; kind > 2 && call < VFS_MEM_CALLS; call++)
        vfs_mem_fail(m->rig.vfs, call, one_in(m, 3) ? draw_between(m, 1, 2) : 0, err);
}

void model_step_with_fault(struct model *m)
{
    m->has_fault = true;
    draw_fault(m);
    model_step(m);
    table_mem_refuse(m->rig.inner, false);
    table_mem_hold(m->rig.inner, false);
    m->read_fails_in = 0;
    for (enum vfs_mem_call call = 0; call < VFS_MEM_CALLS; call++)
        vfs_mem_fail(m->rig.vfs, call, 0, RGKV_OK);
    log_succeeded(m, wal_commit(m->rig.wal, &(struct wal_batch){0})); /* NO_SPACE may have broken the log. */
    m->has_fault = false;
}

void model_collect_all(struct model *m)
{
    unsigned busy = m->busy;
    m->busy = ALL;
    collect_steps(m, PASS_STEPS_MAX);
    m->busy = busy;
}

/* Each round has an empty entry, because the index stores the first sweeps only with a batch. A sweep may close
 * an own segment, whose first sweep takes one more round. */
void model_settle(struct model *m)
{
    m->busy = ALL;
    ARRAY_FOR_EACH(struct model_view, v, m->views, MODEL_VIEWS)
        view_end(m, v);
    model_mend_all(m);
    for (unsigned round = 0; round < SETTLING_ROUNDS + m->has_passes; round++) {
        add_entry(m, blob_new(BYTES_EMPTY));
        commit(m);
        while (m->applied < m->n_entries && !m->failure)
            save(m);
        flush(m);
        if (round == 0)
            model_succeeded(m, wal_compact(m->rig.wal, m->flushed, NULL));
        model_collect_all(m);
    }
    retire(m);
    m->busy = 0;
}

/* ---- the process ---- */

static void rebuild_plain(struct model *m)
{
    struct buf row = {0};
    bool has_row = table_get(m->rig.inner, NULL, bytes_str(TABLE_APPLIED_KEY), &row) == RGKV_OK;
    m->applied = m->flushed = has_row ? (unsigned)le_read(row.data, 8) : 0;
    buf_release(&row);
    table_free(m->plain);
    m->plain = table_mem_new();
    if (m->applied)
        model_succeeded(m, rig_apply(m->plain, m->entries, m->applied));
}

void model_start(struct model *m)
{
    struct wal_recovered found = {0};
    struct buf why = {0};
    m->must_restart = false;
    rebuild_plain(m);
    if (model_succeeded(m, rig_open(&m->rig, &found, &why))) {
        model_expect(m, found.compacted_index <= m->applied && found.compacted_index + found.n_entries >= m->logged,
                     "the log has lost entries");
        model_check_log(m, found.entries, found.n_entries);
        m->logged = MAX(m->logged, (unsigned)found.compacted_index);
        model_check_rows(m);
    }
    m->busy = 0;
    wal_recovered_release(&found);
    buf_release(&why);
}

static uint64_t newest_segment(struct vfs *v)
{
    struct buf names = {0};
    uint64_t newest = 0;
    (void)v->ops->list(v, DIR "/log", &names);
    for (struct bytes rest = buf_bytes(&names); rest.len;) {
        uint64_t number = strtoull((const char *)bytes_take_field(&rest, 0).data, NULL, 16);
        newest = MAX(newest, number);
    }
    buf_release(&names);
    return newest;
}

static void copy_disk(struct model *m)
{
    struct vfs *copy = vfs_mem_copy(m->rig.vfs);
    vfs_mem_free(m->rig.vfs);
    m->rig.vfs = copy;
    vfs_mem_before_call(copy, before_call, m);
    m->first_shared = newest_segment(copy) + 1;
}

static void close_files(struct model *m)
{
    vfs_mem_halt_after(m->rig.vfs, 0);
    m->must_restart = true;
    m->busy = ALL;
    m->cut_at = 0;
    ARRAY_FOR_EACH(struct model_view, v, m->views, MODEL_VIEWS)
        view_end(m, v);
    m->counts.reuses += m->rig.spares ? wal_spares_reuses(m->rig.spares) : 0;
    rig_close(&m->rig);
    buf_release(&m->dropped);
    buf_release(&m->had_extents);
}

void model_end(struct model *m, enum model_end how)
{
    close_files(m);
    table_mem_crash(m->rig.inner);
    if (how == MODEL_KILL)
        vfs_mem_process_ended(m->rig.vfs);
    else
        vfs_mem_crash(m->rig.vfs, &m->luck);
    if (how == MODEL_COPY)
        copy_disk(m);
}

struct model *extent_model_new(struct prng draws)
{
    struct model *m = running = mem_alloc(sizeof(*m));
    struct vfs *v = vfs_mem_new();
    *m = (struct model){.draws = draws, .luck = draws, .term = 1, .busy = ALL};
    m->rig = (struct extent_rig){v, DIR, table_mem_new(), flush_inner, RIG_SMALL_SIZES};
    m->rig.sizes.batch_bytes_min = one_in(m, 2) ? 1 : 600;
    m->rig.sizes.garbage_bytes_min = one_in(m, 2) ? 1 : 600;
    m->rig.segment_bytes = draw_between(m, 2000, 8000);
    m->rig.cache_bytes = draw_between(m, 0, 20000);
    model_succeeded(m, v->ops->mkdir(v, DIR));
    model_succeeded(m, vfs_sync_parent(v, DIR));
    vfs_mem_preallocate_grows(v, true);
    vfs_mem_before_call(v, before_call, m);
    table_mem_before_read(m->rig.inner, before_inner_read);
    return m;
}

void extent_model_free(struct model *m)
{
    close_files(m);
    ARRAY_FOR_EACH(struct raft_entry, e, m->entries, m->n_entries)
        blob_unref(e->payload);
    mem_free(m->entries);
    mem_free(m->mends.damaged);
    buf_release(&m->mends.answer);
    table_free(m->plain);
    table_free(m->rig.inner);
    vfs_mem_free(m->rig.vfs);
    mem_free(m);
}
