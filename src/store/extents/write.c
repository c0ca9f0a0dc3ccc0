/* Writes to an extent table (P113, P130). A row that gets no extent, for whatever reason, is stored whole. */
#include "base/mutant.h"
#include "store/extents/internal.h"
#include "store/extents/match.h"
#include "store/overwrites.h"

#define NUMBER_MAX INT32_MAX /* For segments and offsets, which are stored in 32 bits. */
#define WORTH_PARTS 4u       /* Links prevent reuse and appends cost a sync, so extents must be 1/4 of the batch. */

/* ---- links ---- */

bool extents_can_punch(struct vfs *v, const char *path)
{
    struct vfs_file *f;
    if (v->ops->open(v, path, false, &f))
        return false;
    bool can = v->ops->can_punch(f);
    v->ops->close(f);
    return can;
}

bool extents_make_dir(struct extent_table *t)
{
    struct vfs *v = t->o.vfs;
    if (!t->links.has_dir)
        t->links.has_dir = !v->ops->mkdir(v, t->dir) && !vfs_sync_parent(v, t->dir);
    return t->links.has_dir;
}

/* Makes a durable hard link to a segment of the log. Fails if the link dates from before the table was opened: copying
 * the data directory may have split the two names into separate files, and the table's file would then lack the log's
 * new entries. */
static bool make_link(struct extent_table *t, uint32_t segment)
{
    struct vfs *v = t->o.vfs;
    struct buf path = {0};
    char to[VFS_PATH_BYTES];
    const char *from = wal_places_path(t->o.places, segment, &path);
    extent_table_path(&t->table, segment, to);
    uint64_t oldest = wal_places_oldest(t->o.places);
    bool may_link = segment >= oldest && extents_can_punch(v, from) && extents_make_dir(t);
    enum rgkv_err err = may_link ? v->ops->link(v, from, to) : RGKV_IO;
    buf_release(&path);
    if (err)
        return err == RGKV_EXISTS && MUTANT(extent_old_link_trusted);
    if (!t->index.root.unswept)
        t->index.root.unswept = oldest;
    return MUTANT(extent_link_unsynced) || v->ops->sync_dir(v, t->dir) == RGKV_OK;
}

static bool links_late(const struct extent_table *t) { return MUTANT(extent_link_late) && t->index.root.unswept; }

/* True if the segment may get new extents; links the segment first if `may_link`. Whether the log still has the segment
 * is checked after linking, because a log that drops the segment later sees the link and does not reuse the file. */
static bool holds(struct extent_table *t, uint32_t segment, bool may_link)
{
    struct extent_links *l = &t->links;
    const struct interval number = {segment, segment + 1};
    if (may_link && !intervals_overlap(buf_bytes(&l->made), number) &&
        !intervals_overlap(buf_bytes(&l->refused), number))
        intervals_add(links_late(t) || make_link(t, segment) ? &l->made : &l->refused, number);
    return intervals_overlap(buf_bytes(&l->made), number) && segment >= wal_places_oldest(t->o.places);
}

/* Keeps the sets small: all segments that have left the log become one interval. */
static void forget_links(struct extent_table *t)
{
    uint64_t oldest = wal_places_oldest(t->o.places);
    const struct interval left = {0, (uint32_t)MIN(oldest, NUMBER_MAX)};
    intervals_add(&t->links.made, left);
    intervals_add(&t->links.refused, left);
}

/* ---- choosing extents ---- */

struct write {
    const struct table_change *changes;
    size_t n;
    struct extent_candidate *candidates; /* In the order of the changes. */
    size_t n_candidates, cap_candidates;
    uint64_t bytes, candidate_bytes; /* Of the values. */
    size_t n_listed;                 /* The candidates that the written batch has added to the index. */
};

static struct matcher *matcher_of_offer(const struct extent_table *t)
{
    struct matcher *m = matcher_new(t->o.sizes.row_bytes_min);
    struct wal_payload_place place;
    ARRAY_FOR_EACH(const struct raft_entry, e, t->offered, t->n_offered)
        if (wal_places_find(t->o.places, e, &place) && place.segment < NUMBER_MAX && place.offset < NUMBER_MAX)
            matcher_add(m, blob_bytes(e->payload), place);
    return m;
}

/* Fills *ret_c if change `i` is suitable for an extent, and returns false otherwise. The caller sets the extent's place
 * and checksum. */
static bool candidate_of(const struct extent_table *t, const struct write *w, size_t i, struct extent_candidate *ret_c)
{
    const struct table_change *c = &w->changes[i];
    struct reader value = reader_of(c->kind == TABLE_PUT ? c->value : BYTES_EMPTY);
    const uint32_t head = read_le32(&value);
    const struct bytes data = value.rest;
    if (head & DATA_IS_LOST) /* Keep it in the table: a mount that reads an extent would not see the flag. */
        return false;
    if (data.len < t->o.sizes.row_bytes_min || data.len > VALUE_CHUNK_BYTES || head & EXTENT_FLAG ||
        !extent_key_fits(c->key) || !looks_incompressible(data))
        return false;
    *ret_c = (struct extent_candidate){i, data, {head, .len = (uint32_t)data.len}};
    return true;
}

static void add_candidate(struct write *w, const struct extent_candidate *c)
{
    ARRAY_RESERVE_ONE(w->candidates, w->n_candidates, w->cap_candidates);
    w->candidates[w->n_candidates++] = *c;
    w->candidate_bytes += c->data.len;
}

static void find_in_offer(const struct extent_table *t, struct write *w)
{
    struct matcher *m = matcher_of_offer(t);
    struct wal_payload_place place;
    struct extent_candidate c;
    for (size_t i = 0; i < w->n; i++) {
        if (!candidate_of(t, w, i, &c) || !matcher_find(m, c.data, &place))
            continue;
        c.extent.segment = (uint32_t)place.segment;
        c.extent.offset = (uint32_t)place.offset;
        c.extent.checksum = hash64(c.data);
        add_candidate(w, &c);
    }
    matcher_free(m);
}

/* Collects the batch's candidates for an own segment, and reserves that segment. Returns false, with no candidates, if
 * the batch is not worth a sync or no own segment is available. */
static bool find_for_own_segment(struct extent_table *t, struct write *w)
{
    struct extent_candidate c;
    for (size_t i = 0; i < w->n && w->candidate_bytes < NUMBER_MAX / 2; i++)
        if (candidate_of(t, w, i, &c))
            add_candidate(w, &c);
    if (w->n_candidates && w->candidate_bytes >= w->bytes / WORTH_PARTS && own_segments_reserve(t))
        return true;
    w->candidate_bytes = w->n_candidates = 0;
    return false;
}

/* Drops the candidates whose segment has no link. */
static void link_segments(struct extent_table *t, struct write *w)
{
    bool may_link = w->candidate_bytes >= MAX(t->o.sizes.batch_bytes_min, w->bytes / WORTH_PARTS);
    size_t kept = 0;
    forget_links(t);
    for (size_t i = 0; i < w->n_candidates; i++) {
        uint32_t segment = w->candidates[i].extent.segment;
        if (!holds(t, segment, may_link))
            continue;
        w->candidates[kept++] = w->candidates[i];
        t->index.root.newest = MAX(t->index.root.newest, segment);
    }
    w->n_candidates = kept;
}

/* ---- the batch ---- */

void extents_publish(struct extent_table *t)
{
    const struct extent_index *x = &t->index;
    uint64_t returning = x->root.dead_bytes + x->deleted_bytes;
    returning = returning < t->o.sizes.garbage_bytes_min ? 0 : returning;
    extents_shared_count_returning(t->o.shared, t->returning_bytes, returning);
    t->returning_bytes = returning;
    t->collector.unswept = x->root.unswept;
    pthread_mutex_lock(&t->readers.lock);
    t->readers.serial = x->root.serial;
    t->readers.newest_segment = x->root.newest;
    pthread_mutex_unlock(&t->readers.lock);
}

/* Returns the change as the inner table gets it. `candidate` may be NULL. */
static struct table_change translate(struct index_edit *e, struct table_change c, struct extent_candidate *candidate)
{
    if (c.kind == TABLE_DELETE_RANGE)
        index_edit_delete_range(e, c.key, c.end);
    else if (extent_key_fits(c.key))
        index_edit_remove(e, c.key);
    if (candidate && index_edit_add(e, c.key, &candidate->extent)) {
        struct buf reference = {.data = candidate->reference, .cap = sizeof(candidate->reference)};
        extent_encode(&candidate->extent, &reference);
        c.value = buf_bytes(&reference);
    }
    return c;
}

/* Writes the batch without updating the damaged index, and reports the damage. A damaged copy must accept writes until
 * it is replaced (P99); the only cost is that dead extents keep their space. */
static enum rgkv_err write_past_damage(struct extent_table *t, const struct write *w)
{
    struct buf why = {0};
    buf_printf(&why, "the index of the extents in %s is damaged", t->dir);
    extents_note_error(t, RGKV_DAMAGED, buf_bytes(&why));
    buf_release(&why);
    return table_write(t->o.inner, w->changes, w->n);
}

static enum rgkv_err write_indexed(struct extent_table *t, struct write *w)
{
    struct table_change *stored = mem_alloc((w->n + 1) * sizeof(*stored));
    struct index_edit e = index_edit_begin(&t->index);
    struct overwrites overwrites = overwrites_of_batch(w->changes, w->n);
    uint64_t deleted_bytes = 0;
    for (size_t i = 0, next = 0; i < w->n; i++) {
        const uint64_t dead_bytes = e.root.dead_bytes;
        bool is_candidate = next < w->n_candidates && w->candidates[next].change == i;
        stored[i] = translate(&e, w->changes[i], is_candidate ? &w->candidates[next++] : NULL);
        if (e.root.dead_bytes > dead_bytes && !overwrites_explain(&overwrites, w->changes[i].key))
            deleted_bytes += e.root.dead_bytes - dead_bytes;
    }
    overwrites_release(&overwrites);
    enum rgkv_err err = index_edit_commit(&e, stored, w->n);
    if (!err) {
        index_edit_report(&e, t->o.places);
        w->n_listed = e.n_added;
    }
    if (!err && e.makes_garbage) {
        t->collector.rewritten_bytes += w->bytes - w->candidate_bytes;
        t->collector.deleted_bytes += deleted_bytes;
        t->collector.is_due = true;
    }
    if (e.err)
        err = e.err == RGKV_DAMAGED ? write_past_damage(t, w) : e.err == RGKV_NO_MEMORY ? e.err : RGKV_IO;
    index_edit_release(&e);
    mem_free(stored);
    return err;
}

static enum rgkv_err write_linking(struct extent_table *t, struct write *w)
{
    if (t->n_offered)
        find_in_offer(t, w);
    pthread_mutex_lock(&t->writing);
    if (w->n_candidates) {
        link_segments(t, w);
        extents_publish(t); /* A snapshot that sees this batch must know its segments. */
    }
    enum rgkv_err err = t->index.root.unswept ? write_indexed(t, w) : table_write(t->o.inner, w->changes, w->n);
    for (size_t i = 0; links_late(t) && i < w->n_candidates; i++)
        make_link(t, w->candidates[i].extent.segment);
    extents_publish(t);
    pthread_mutex_unlock(&t->writing);
    return err;
}

/* Appends the candidates to an own segment, and writes the batch. To avoid appending bytes for a batch that the inner
 * table then refuses, an empty batch is written first: it is nearly always refused if the real batch would be. */
static enum rgkv_err write_appending(struct extent_table *t, struct write *w)
{
    const size_t n_appended = w->n_candidates;
    pthread_mutex_lock(&t->writing);
    enum rgkv_err err = table_write(t->o.inner, w->changes, 0);
    if (!err) {
        if (!own_segments_append(t, w->candidates, n_appended))
            w->candidate_bytes = w->n_candidates = 0;
        err = write_indexed(t, w);
        t->own.was_refused = err != RGKV_OK;
        own_segments_end_batch(t, w->n_listed == n_appended);
        extents_publish(t);
    }
    pthread_mutex_unlock(&t->writing);
    return err;
}

static bool is_reserved(const struct table_change *c)
{
    if (c->kind == TABLE_DELETE_RANGE)
        return bytes_cmp(c->end, bytes_str(EXTENT_INDEX_KEYS)) > 0;
    return extent_row_is_reserved(c->key, c->kind == TABLE_PUT ? c->value : BYTES_EMPTY);
}

enum rgkv_err extents_write(struct table *table, const struct table_change *changes, size_t n)
{
    struct extent_table *t = extent_table_of(table);
    struct write w = {changes, n};
    ARRAY_FOR_EACH(const struct table_change, c, changes, n) {
        if (is_reserved(c))
            return RGKV_INVALID;
        w.bytes += c->kind == TABLE_PUT ? c->value.len : 0;
    }
    /* The caller retries a refused batch, and the retries must not append the same bytes again. */
    bool may_append = t->own.is_allowed && !t->own.was_refused;
    enum rgkv_err err = may_append && find_for_own_segment(t, &w) ? write_appending(t, &w) : write_linking(t, &w);
    if (!err)
        t->own.was_refused = false;
    mem_free(w.candidates);
    return err;
}

void extent_table_offer(struct table *table, const struct raft_entry *entries, unsigned n)
{
    extent_table_of(table)->offered = entries;
    extent_table_of(table)->n_offered = n;
}

void extent_table_allow_own_segments(struct table *table, bool is_allowed)
{
    extent_table_of(table)->own.is_allowed = is_allowed;
}
