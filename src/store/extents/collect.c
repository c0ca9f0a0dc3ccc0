/* Frees the space of dead extents (P114). To *sweep* a segment is to punch holes between the bytes that it must keep,
 * or to remove its link if there are none. A pass has four phases, each of bounded steps:
 *
 *     RANGES    The extents of deleted ranges become dead.
 *     UNSWEPT   Each segment that has left the log gets a first sweep, which frees the bytes that were never extents.
 *               This also removes a link whose references were all lost in a crash.
 *     CLOSED    Each own segment that is closed gets its first sweep (P130).
 *     DEAD      Segments are swept for their dead extents. If those are worth a flush, the phase runs again after it.
 *
 * The record of a sweep is never durable before the sweep, so a crash at any point just repeats work. A segment that
 * has left the log or is closed gets no new extents, so a sweep needs no lock. */
#include "base/mutant.h"
#include "store/extents/internal.h"
#include "store/garbage.h"

#define STEP_STRIPES 64u
#define PASS_RANGE_STEPS 64u /* So the space of a huge range returns in pieces of 4 GiB. */
#define STEP_SEGMENTS 16u
/* The collector always flushes once the dead extents that wait for a flush reach this many times garbage_bytes_min. */
#define WAITING_MINIMUMS 512u

/* ---- sweeps ---- */

struct sweep {
    uint32_t segment;
    uint64_t serial;
    struct buf kept;
    struct buf freed; /* Only the gaps in `kept` that overlap this set are punched. Empty: all gaps are. */
};

struct sweeps {
    struct sweep all[STEP_SEGMENTS];
    unsigned n;
};

static void sweeps_release(struct sweeps *s)
{
    for (unsigned i = 0; i < s->n; i++) {
        buf_release(&s->all[i].kept);
        buf_release(&s->all[i].freed);
    }
}

/* Punches holes into the gaps between the bytes that the sweep keeps. The holes must be durable before the index
 * durably records the sweep, which happens when a flush of the inner table syncs a new file. Some file systems make all
 * earlier holes durable with that sync; on the others the segment is synced here (P140). */
static enum rgkv_err punch_gaps(const struct extent_table *t, struct vfs_file *f, const struct sweep *s)
{
    const struct vfs_ops *ops = t->o.vfs->ops;
    const struct bytes kept = buf_bytes(&s->kept);
    const uint64_t block = t->o.sizes.block_bytes;
    enum rgkv_err err = RGKV_OK;
    bool has_punched = false;
    for (size_t i = 0, n = intervals_count(kept); !err && i <= n; i++) {
        const struct interval gap = {i ? intervals_at(kept, i - 1).to : 0,
                                     i < n ? intervals_at(kept, i).from : UINT32_MAX};
        uint64_t from = (gap.from + block - 1) / block * block;
        uint64_t to = (i < n ? gap.to : ops->size(f) + block - 1) / block * block;
        if (from >= to || (s->freed.len && !intervals_overlap(buf_bytes(&s->freed), gap)))
            continue;
        err = ops->punch(f, from, to - from);
        has_punched = true;
    }
    return err || !has_punched || ops->orders_holes(f) || MUTANT(extent_hole_unsynced) ? err : ops->sync(f);
}

/* Truncates a segment before its link is removed, so that a mount's open descriptor pins no space and the log does not
 * reuse the file. If that fails, as it may on a full disk, the log's own name of the file is unlinked to prevent the
 * reuse. Otherwise a power cut could bring our link back, and the repeated sweep would empty a reused file. */
static enum rgkv_err empty_file(const struct extent_table *t, struct vfs_file *f, uint32_t segment)
{
    struct vfs *v = t->o.vfs;
    struct buf path = {0};
    if (v->ops->truncate(f, 0) == RGKV_OK || segment_is_own(segment))
        return RGKV_OK;
    enum rgkv_err err = v->ops->unlink(v, wal_places_path(t->o.places, segment, &path));
    buf_release(&path);
    return err == RGKV_NOT_FOUND ? RGKV_OK : err;
}

/* Frees the unused space of one segment. If the sweep keeps some bytes, punches holes between them. Otherwise truncates
 * the file and removes the table's link. A segment without dead extents is unlinked but not truncated, because a link
 * that never had a durable extent may name a file that the log has reused. */
static enum rgkv_err sweep(struct extent_table *t, const struct sweep *s)
{
    struct vfs *v = t->o.vfs;
    struct vfs_file *f;
    char path[VFS_PATH_BYTES];
    extent_table_path(&t->table, s->segment, path);
    enum rgkv_err err = v->ops->open(v, path, false, &f);
    if (err)
        return err == RGKV_NOT_FOUND ? RGKV_OK : err;
    if (s->kept.len)
        err = punch_gaps(t, f, s);
    else if (s->freed.len)
        err = empty_file(t, f, s->segment);
    v->ops->close(f);
    return err || s->kept.len ? err : v->ops->unlink(v, path);
}

/* Runs the sweeps of one step. Links are removed first, because punching a hole may need free space. The directory is
 * synced even if a link was already missing, because that link's removal may not be durable yet. */
static enum rgkv_err sweeps_run(struct extent_table *t, const struct sweeps *s, struct buf *why)
{
    struct vfs *v = t->o.vfs;
    enum rgkv_err err = RGKV_OK;
    bool unlinks = false;
    for (const struct sweep *one = s->all; !err && one < s->all + s->n; one++) {
        unlinks |= !one->kept.len;
        err = one->kept.len ? RGKV_OK : sweep(t, one);
    }
    if (!err && unlinks && !MUTANT(extent_unlink_unsynced))
        err = v->ops->sync_dir(v, t->dir);
    if (err == RGKV_NOT_FOUND) /* Some programs do not copy an empty directory. */
        err = RGKV_OK;
    for (const struct sweep *one = s->all; !err && one < s->all + s->n; one++)
        err = one->kept.len ? sweep(t, one) : RGKV_OK;
    return vfs_explain(v, err, why);
}

/* ---- the index ---- */

static struct index_edit lock_index(struct extent_table *t)
{
    pthread_mutex_lock(&t->writing);
    return index_edit_begin(&t->index);
}

static enum rgkv_err unlock_index(struct extent_table *t, struct index_edit *e)
{
    enum rgkv_err err = index_edit_commit(e, NULL, 0);
    if (!err)
        index_edit_report(e, t->o.places);
    index_edit_release(e);
    extents_publish(t);
    pthread_mutex_unlock(&t->writing);
    return err;
}

/* ---- flushes ---- */

enum rgkv_err extent_table_flush(struct table *table)
{
    struct extent_table *t = extent_table_of(table);
    struct extent_collector *c = &t->collector;
    pthread_mutex_lock(&t->writing);
    const struct index_root root = t->index.root;
    pthread_mutex_unlock(&t->writing);
    enum rgkv_err err = t->o.flush(t->o.inner);
    if (err)
        return err;
    uint64_t flushed = c->flushed_serial;
    while (flushed < root.serial && !atomic_compare_exchange_weak(&c->flushed_serial, &flushed, root.serial))
        ;
    c->rewritten_bytes = 0;
    if (root.dead_bytes)
        c->is_due = true;
    return RGKV_OK;
}

/* True if the collector should flush the inner table now, so that dead extents can be freed. Deleted files justify a
 * flush at once. Overwrites do not: they fill the log, which soon causes a flush anyway, and each additional flush
 * costs several syncs (P110). */
static bool flush_is_worth_it(const struct extent_table *t, enum table_pressure pressure, uint64_t now_us)
{
    const struct extent_collector *c = &t->collector;
    if (pressure != TABLE_HAS_ROOM || now_us >= c->waiting_us + GARBAGE_OVERWRITES_QUIET_US ||
        c->pass.unflushed_bytes >= (uint64_t)WAITING_MINIMUMS * t->o.sizes.garbage_bytes_min)
        return true;
    return c->deleted_bytes >= t->o.sizes.garbage_bytes_min && c->pass.unflushed_bytes >= 2 * c->rewritten_bytes;
}

static enum rgkv_err flush_for_garbage(struct extent_table *t)
{
    const uint64_t deleted_bytes = t->collector.deleted_bytes;
    enum rgkv_err err = extent_table_flush(&t->table);
    if (!err)
        t->collector.deleted_bytes -= deleted_bytes;
    return err;
}

/* ---- the phases ---- */

static enum rgkv_err step_ranges(struct extent_table *t, struct collection *p)
{
    struct index_edit e = lock_index(t);
    p->has_ranges_left = index_edit_resolve_ranges(&e, STEP_STRIPES);
    t->collector.deleted_bytes += e.root.dead_bytes - t->index.root.dead_bytes;
    if (!p->has_ranges_left || ++p->range_steps == PASS_RANGE_STEPS)
        p->phase = PASS_UNSWEPT;
    return unlock_index(t, &e);
}

static uint64_t oldest_logged(const struct extent_table *t)
{
    return wal_places_oldest(t->o.places) + MUTANT(extent_punched_in_log);
}

/* Plans one step's first sweeps of the segments [next, end). Returns the first segment that is left. */
static uint64_t plan_first_sweeps(struct index_edit *e, uint64_t next, uint64_t end, struct sweeps *sweeps)
{
    for (; next < end && sweeps->n < STEP_SEGMENTS; next++) {
        const struct index_segment segment = index_edit_segment(e, (uint32_t)next);
        struct sweep *s = &sweeps->all[sweeps->n++];
        s->segment = (uint32_t)next;
        buf_set(&s->kept, segment.live);
        for (size_t i = 0; i < intervals_count(segment.dead) && !MUTANT(extent_first_sweep_takes_dead); i++)
            intervals_add(&s->kept, intervals_at(segment.dead, i));
    }
    return next;
}

static enum rgkv_err step_unswept(struct extent_table *t, struct collection *p, struct buf *why)
{
    struct sweeps sweeps = {0};
    struct index_edit e = lock_index(t);
    uint64_t next = plan_first_sweeps(&e, e.root.unswept, MIN(oldest_logged(t), OWN_SEGMENT_FIRST), &sweeps);
    bool has_closed = e.root.own.unswept < t->own.current;
    enum rgkv_err err = unlock_index(t, &e);
    err = err ? err : sweeps_run(t, &sweeps, why);
    if (!err) {
        e = lock_index(t);
        t->index.root.unswept = next;
        err = unlock_index(t, &e);
    }
    if (err || sweeps.n < STEP_SEGMENTS)
        p->phase = has_closed ? PASS_CLOSED : PASS_DEAD;
    sweeps_release(&sweeps);
    return err;
}

/* Gives the next closed own segments their first sweep. The batches that refer to these segments need no flush first,
 * because a crash that loses such a batch also loses the later record of the sweep. */
static enum rgkv_err step_closed(struct extent_table *t, struct collection *p, struct buf *why)
{
    struct sweeps sweeps = {0};
    struct index_edit e = lock_index(t);
    uint64_t next = plan_first_sweeps(&e, e.root.own.unswept, t->own.current, &sweeps);
    enum rgkv_err err = unlock_index(t, &e);
    err = err ? err : sweeps_run(t, &sweeps, why);
    if (!err) {
        e = lock_index(t);
        e.root.own.unswept = (uint32_t)next;
        err = unlock_index(t, &e);
    }
    if (err || sweeps.n < STEP_SEGMENTS)
        p->phase = PASS_DEAD;
    sweeps_release(&sweeps);
    return err;
}

/* True if the segment's dead extents may be freed now: the log has dropped the segment, no reader can see the extents,
 * and their deletion is durable (P114). Extents that only wait for a flush are added to `unflushed_bytes`. */
static bool may_sweep(struct extent_table *t, uint32_t number, const struct index_segment *segment)
{
    struct extent_collector *c = &t->collector;
    if (!segment_is_own(number) && number >= oldest_logged(t))
        return false;
    if (extents_may_be_read(t, number, segment->serial) && !MUTANT(extent_punched_under_reader))
        c->is_due = true;
    else if (segment->serial > c->flushed_serial && !MUTANT(extent_punched_unflushed))
        c->pass.unflushed_bytes += intervals_bytes(segment->dead);
    else
        return true;
    return false;
}

/* Removes the dead extents of the swept segments from the index. A segment in which more extents have died during the
 * sweep keeps its entry, and is swept again. */
static enum rgkv_err forget_swept(struct extent_table *t, const struct sweeps *sweeps)
{
    struct index_edit e = lock_index(t);
    for (const struct sweep *s = sweeps->all; s < sweeps->all + sweeps->n; s++)
        if (index_edit_segment(&e, s->segment).serial == s->serial || MUTANT(extent_late_death_forgotten))
            index_edit_forget_dead(&e, s->segment);
    return unlock_index(t, &e);
}

static enum rgkv_err step_dead(struct extent_table *t, struct collection *p, struct buf *why)
{
    struct sweeps sweeps = {0};
    uint32_t numbers[STEP_SEGMENTS];
    struct index_edit e = lock_index(t);
    unsigned n = e.root.dead_bytes ? index_edit_list_dead(&e, p->next_segment, STEP_SEGMENTS, numbers) : 0;
    for (unsigned i = 0; i < n; i++) {
        const struct index_segment segment = index_edit_segment(&e, numbers[i]);
        p->next_segment = numbers[i] + 1;
        if (!may_sweep(t, numbers[i], &segment))
            continue;
        if (numbers[i] == t->own.current && !MUTANT(own_swept_while_open))
            own_segments_close(t);
        struct sweep *s = &sweeps.all[sweeps.n++];
        *s = (struct sweep){.segment = numbers[i], .serial = segment.serial};
        buf_set(&s->kept, segment.live);
        buf_set(&s->freed, segment.dead);
    }
    if (n < STEP_SEGMENTS)
        p->phase = PASS_ENDING;
    enum rgkv_err err = unlock_index(t, &e);
    err = err ? err : sweeps_run(t, &sweeps, why);
    err = err ? err : forget_swept(t, &sweeps);
    sweeps_release(&sweeps);
    return err;
}

/* True if a flush would free at least garbage_bytes_min of dead extents. The node flushes by itself once the dead
 * extents in the log's segments reach that minimum (node/log/compact.c), so only a smaller amount is counted here.
 * If it were left out, writes could wait for space that is reported as soon to be free, while nobody flushes. */
static bool has_enough_for_flush(const struct extent_table *t)
{
    const uint64_t unflushed = t->collector.pass.unflushed_bytes, logged = wal_places_extents(t->o.places).dead;
    const uint64_t minimum = t->o.sizes.garbage_bytes_min;
    return unflushed + (logged < minimum ? logged : 0) >= minimum;
}

static enum rgkv_err step_ending(struct extent_table *t, enum table_pressure pressure, uint64_t now_us)
{
    struct extent_collector *c = &t->collector;
    bool waits = has_enough_for_flush(t);
    c->waiting_us = !waits ? 0 : c->waiting_us ? c->waiting_us : now_us;
    if (waits)
        c->is_due = true;
    if (!waits || c->pass.has_flushed || !flush_is_worth_it(t, pressure, now_us)) {
        c->pass = (struct collection){c->pass.has_ranges_left ? PASS_RANGES : PASS_NONE};
        return RGKV_OK;
    }
    c->waiting_us = 0;
    c->pass = (struct collection){PASS_DEAD, .has_ranges_left = c->pass.has_ranges_left, .has_flushed = true};
    return flush_for_garbage(t);
}

static enum rgkv_err step(struct extent_table *t, enum table_pressure pressure, uint64_t now_us, struct buf *why)
{
    struct extent_collector *c = &t->collector;
    switch (c->pass.phase) {
    case PASS_NONE:
        c->is_due = false;
        c->pass.phase = PASS_RANGES;
        return step_ranges(t, &c->pass);
    case PASS_RANGES:
        return step_ranges(t, &c->pass);
    case PASS_UNSWEPT:
        return step_unswept(t, &c->pass, why);
    case PASS_CLOSED:
        return step_closed(t, &c->pass, why);
    case PASS_DEAD:
        return step_dead(t, &c->pass, why);
    case PASS_ENDING:
        return step_ending(t, pressure, now_us);
    }
    return RGKV_INVALID;
}

bool extents_are_due(struct extent_table *t)
{
    const struct extent_collector *c = &t->collector;
    return c->unswept && (c->is_due || c->is_in_pass || c->unswept < wal_places_oldest(t->o.places));
}

/* A failed step is retried in the next pass. The current pass continues, because its later steps may free the space
 * that the failed step lacked. */
enum rgkv_err extent_table_collect(struct table *table, enum table_pressure pressure, uint64_t now_us, bool *ret_more,
                                   struct buf *why)
{
    struct extent_table *t = extent_table_of(table);
    struct extent_collector *c = &t->collector;
    enum rgkv_err err = extents_are_due(t) ? step(t, pressure, now_us, why) : RGKV_OK;
    if (err && c->pass.phase == PASS_RANGES)
        c->pass.phase = PASS_UNSWEPT;
    if (err)
        c->is_due = true;
    c->is_in_pass = c->pass.phase != PASS_NONE;
    *ret_more = !err && c->is_in_pass;
    return err == RGKV_PENDING ? RGKV_OK : err;
}
