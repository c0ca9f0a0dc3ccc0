/* Writing the log. One batch is one write_at() and one sync; the next is written only after that sync (P22).
 *
 * What can go wrong, and what then:
 *   no space to reserve or write     nothing has changed, NO_SPACE; without entries the segment's reserve is used
 *   a write fails otherwise,         the log is broken for good: what the disk now holds is not known, and the kernel
 *   or a sync, rename, sync_dir      may have marked unwritten pages clean. Only wal_open recovers (P116). */
#include "base/mutant.h"
#include "store/wal/internal.h"

static enum rgkv_err keep_why(struct wal *w, enum rgkv_err err)
{
    if (err) {
        buf_clear(&w->why);
        buf_printf(&w->why, "%s", w->vfs->ops->error(w->vfs));
    }
    return err;
}

static enum rgkv_err broken(struct wal *w, enum rgkv_err err)
{
    w->broken = true;
    return keep_why(w, err);
}

/* A shortened log keeps its old position in the seal until it has a new segment. So a start in between finds it shortened again. */
struct seal_record wal_seal_record(const struct wal *w, uint64_t term)
{
    struct seal_record record = w->seal.newer;
    if (w->file) {
        record.segment = w->segments[w->n_segments - 1].number;
        record.offset = w->segments[w->n_segments - 1].bytes;
    }
    record.last = (struct raft_entry_id){w->terms.last_index, wal_terms_at(&w->terms, w->terms.last_index)};
    record.commit = w->hard_state.commit;
    record.term_max = MAX(record.term_max, term + RAFT_TERM_MARGIN);
    record.lost = raft_entry_is_before(record.last, w->lost) && !MUTANT(wal_loss_forgotten) ? w->lost : (struct raft_entry_id){0};
    return record;
}

/* After a failed write the seal gets a new file. */
static enum rgkv_err write_seal(struct wal *w, uint64_t term, unsigned slots)
{
    const struct seal_record record = wal_seal_record(w, term);
    enum rgkv_err err = w->seal.file ? RGKV_OK : seal_create(&w->seal, w->vfs, w->dir, &w->id, &record);
    w->lost = record.lost;
    while (!err && slots--)
        err = seal_write(&w->seal, w->vfs, &record);
    if (!err || w->broken) /* The sentence of the first error stays. */
        return err;
    return err == RGKV_NO_SPACE ? keep_why(w, err) : broken(w, err);
}

/* Must precede each write of `term` to the log. An ordinary election stays within the margin, and costs no write here.
 * After a loss of entries the term always jumps beyond the margin, so this call also records the loss in the seal. */
static enum rgkv_err allow_term(struct wal *w, uint64_t term)
{
    return term > w->seal.older.term_max ? write_seal(w, term, WAL_SEAL_SLOTS) : RGKV_OK;
}

void wal_seal(struct wal *w)
{
    if (w->file)
        (void)write_seal(w, w->hard_state.term, WAL_SEAL_SLOTS);
}

/* Entries from `index` on are replaced by what is added now: a batch never goes back within itself, so that its first entry is its
 * lowest and a segment may begin just before it. */
static void batch_cut(struct wal_batch *b, uint64_t index)
{
    while (b->n_entries && b->entries[b->n_entries - 1].index >= index)
        blob_unref(b->entries[--b->n_entries].payload);
}

static void batch_room(struct wal_batch *b, unsigned n)
{
    if (b->n_entries + n <= b->cap_entries)
        return;
    b->cap_entries = MAX(b->n_entries + n, 2 * b->cap_entries);
    b->entries = mem_realloc(b->entries, b->cap_entries * sizeof(*b->entries));
}

static void batch_put(struct wal_batch *b, const struct raft_entry *e)
{
    ASSERT(!b->n_entries || e->index == b->entries[b->n_entries - 1].index + 1);
    b->entries[b->n_entries] = *e;
    blob_ref(b->entries[b->n_entries++].payload);
}

void wal_batch_add(struct wal_batch *b, const struct raft_entry *entries, unsigned n, const struct raft_hard_state *hard_state, bool must_sync)
{
    if (n) {
        batch_cut(b, entries[0].index);
        batch_room(b, n);
        b->last_index = entries[n - 1].index;
        b->last_term = entries[n - 1].term;
    }
    for (unsigned i = 0; i < n; i++)
        batch_put(b, &entries[i]);
    if (hard_state) {
        b->hard_state = *hard_state;
        b->has_hard_state = true;
    }
    b->must_sync |= must_sync;
}

void wal_batch_release(struct wal_batch *b)
{
    batch_cut(b, 0);
    mem_free(b->entries);
    *b = (struct wal_batch){0};
}

/* The size at which the next segment starts. A reused file of nearly the full size ends early, so that its reserve
 * still fits into the file: any added blocks would have to be filled with zeros. */
static uint64_t segment_limit(const struct wal *w, const struct wal_segment *s)
{
    uint64_t file_bytes = s->bytes + s->slack_bytes;
    if (!s->slack_bytes || file_bytes < w->segment_bytes / 4 * 3 + WAL_RESERVE_BYTES)
        return w->segment_bytes;
    return MIN(w->segment_bytes, file_bytes - WAL_RESERVE_BYTES);
}

/* True if a batch of this size should start a new segment. */
static bool overflows_segment(struct wal *w, size_t batch_bytes)
{
    const struct wal_segment *s = wal_last_segment(w);
    return s->bytes > WAL_SEGMENT_HEADER_BYTES && s->bytes + batch_bytes > segment_limit(w, s);
}

/* Encodes the batch into w->encoded. Its address is aligned like its expected offset in the file, so that a large batch
 * can bypass the page cache (vfs.h). A batch that lands elsewhere only loses that gain. */
static void encode(struct wal *w, const struct wal_batch *b)
{
    size_t bytes = WAL_BATCH_HEADER_BYTES;
    for (unsigned i = 0; i < b->n_entries; i++)
        bytes += wal_record_bytes(&b->entries[i]);
    uint64_t offset = w->file && !overflows_segment(w, bytes) ? wal_last_segment(w)->bytes : WAL_SEGMENT_HEADER_BYTES;
    size_t cap = bytes + WAL_BLOCK_BYTES; /* wal_write_padded() appends up to one block. */
    buf_clear(&w->encoded_memory);
    uint8_t *memory = buf_grow(&w->encoded_memory, VFS_DIRECT_BYTES + cap);
    uint8_t *aligned = memory + (offset - (uintptr_t)memory) % VFS_DIRECT_BYTES;
    w->encoded = (struct buf){.data = aligned, .len = WAL_BATCH_HEADER_BYTES, .cap = cap};
    memset(w->encoded.data, 0, WAL_BATCH_HEADER_BYTES);
    for (unsigned i = 0; i < b->n_entries; i++)
        wal_record_encode(&b->entries[i], &w->encoded);
    ASSERT(w->encoded.len == bytes);
}

static void encoded_done(struct wal *w)
{
    w->encoded = (struct buf){0};
    if (w->encoded_memory.cap > WAL_ENCODED_KEEP_BYTES)
        buf_release(&w->encoded_memory);
}

/* The lowest index in the batch, 0 without entries. On the way: does it fit to the log? If not, the caller has a bug. */
static uint64_t lowest_index(const struct wal *w, const struct wal_batch *b)
{
    uint64_t lowest = b->n_entries ? b->entries[0].index : 0;
    ASSERT(!lowest || (lowest > wal_terms_base(&w->terms) && lowest <= w->terms.last_index + 1));
    return lowest;
}

static void take_terms(struct wal *w, const struct wal_batch *b)
{
    for (unsigned i = 0; i < b->n_entries; i++)
        wal_terms_put(&w->terms, b->entries[i].index, b->entries[i].term);
}

/* Some file systems want space, or a quota, to make a file shorter. Until it is, nothing is written behind half a batch, nor a segment begun: what is
 * not whole there would pass for damage. */
static enum rgkv_err cut(struct wal *w)
{
    uint64_t end = wal_last_segment(w)->bytes;
    enum rgkv_err err = w->vfs->ops->truncate(w->file, end);
    w->uncut = err == RGKV_NO_SPACE;
    if (err)
        return w->uncut ? keep_why(w, err) : broken(w, RGKV_IO);
    w->reserved = end;
    wal_reduce_slack(w, wal_last_segment(w), UINT64_MAX);
    return RGKV_OK;
}

/* A full disk in the middle of a batch: the file gets its old end back, so that no half batch is left lying around. */
static enum rgkv_err cut_back(struct wal *w, enum rgkv_err err)
{
    if (err != RGKV_NO_SPACE)
        return broken(w, err);
    keep_why(w, err);
    enum rgkv_err cut_err = cut(w);
    if (cut_err)
        return cut_err;
    wal_reserve_if_possible(w);
    return err;
}

static enum rgkv_err make_room(struct wal *w, const struct wal_batch *b)
{
    uint64_t end = wal_last_segment(w)->bytes + w->encoded.len;
    enum rgkv_err err = wal_reserve(w, end + WAL_RESERVE_BYTES);
    if (err == RGKV_NO_SPACE && b->n_entries == 0 && end <= w->reserved)
        return RGKV_OK;
    if (err && err != RGKV_NO_SPACE)
        return broken(w, err);
    return keep_why(w, err);
}

/* Only this process knows exactly what was durable, so it removes the rest. Recent ext4 gives EIO for each read of the
 * blocks of a failed sync, until they are truncated. */
static enum rgkv_err sync_failed(struct wal *w, enum rgkv_err err)
{
    broken(w, err);
    (void)w->vfs->ops->truncate(w->file, wal_last_segment(w)->bytes);
    return err;
}

static enum rgkv_err write_here(struct wal *w, const struct wal_batch *b, const struct raft_hard_state *hard_state)
{
    enum rgkv_err err = make_room(w, b);
    if (err)
        return err;
    struct wal_segment *s = wal_last_segment(w);
    struct wal_place place = {.seed = w->seed, .offset = s->bytes, .sequence = w->next_sequence};
    wal_batch_seal(w->encoded.data, w->encoded.len, b->n_entries, &place, hard_state);
    err = wal_write_padded(w, w->file, s->bytes, &w->encoded, w->overwrites ? w->reserved : 0);
    if (err)
        return cut_back(w, err);
    err = MUTANT(wal_unsynced) ? RGKV_OK : w->vfs->ops->sync(w->file);
    if (err && !MUTANT(wal_sync_failure))
        return sync_failed(w, err);
    s->bytes += w->encoded.len;
    wal_bytes_add(w, w->encoded.len);
    wal_reduce_slack(w, s, w->encoded.len);
    return RGKV_OK;
}

/* The reserve of the last segment is given up for the new one, which brings its own; taken back if even that is not enough. */
static enum rgkv_err start_squeezing(struct wal *w, const struct wal_segment_start *start)
{
    enum rgkv_err err = allow_term(w, start->hard_state.term);
    if (err)
        return err;
    err = wal_segment_start(w, start);
    if (err != RGKV_NO_SPACE || w->broken || !w->file)
        return err;
    err = cut(w);
    if (err)
        return err;
    err = wal_segment_start(w, start);
    if (err == RGKV_NO_SPACE && !w->broken)
        wal_reserve_if_possible(w);
    return err;
}

/* The hard state after the batch. A commit beyond the last entry would look like lost entries at the next start; it is
 * advice only, so the log may record less. */
static struct raft_hard_state hard_state_after(const struct wal *w, const struct wal_batch *b)
{
    struct raft_hard_state h = b->has_hard_state ? b->hard_state : w->hard_state;
    h.commit = MIN(h.commit, b->n_entries ? b->last_index : w->terms.last_index);
    return h;
}

/* Starts a segment with the batch in it, after the entry at `base`. */
static enum rgkv_err write_in_new(struct wal *w, const struct wal_batch *b, uint64_t base, bool must,
                                  const struct raft_hard_state *after)
{
    struct wal_segment_start start = {.base_index = base, .base_term = wal_terms_at(&w->terms, base),
                                      .oldest_needed = w->segments[0].number,
                                      .hard_state = w->hard_state, .batch = b, .after_batch = *after};
    return must ? start_squeezing(w, &start) : wal_segment_start(w, &start);
}

static enum rgkv_err write_batch(struct wal *w, const struct wal_batch *b, uint64_t lowest, const struct raft_hard_state *after)
{
    const struct wal_segment *s = wal_last_segment(w);
    uint64_t base = lowest ? lowest - 1 : w->terms.last_index;
    if (base < s->base_index || !w->file)
        return write_in_new(w, b, base, true, after);
    if (overflows_segment(w, w->encoded.len)) {
        enum rgkv_err err = write_in_new(w, b, base, false, after);
        if (err != RGKV_NO_SPACE || w->broken)
            return err; /* else there may be room in the old one yet */
    }
    return write_here(w, b, after);
}

/* The batch is durable, and ends the last segment. */
static void note_places(struct wal *w, const struct wal_batch *b)
{
    const struct wal_segment *s = wal_last_segment(w);
    uint64_t record = s->bytes - w->encoded.len + WAL_BATCH_HEADER_BYTES;
    ARRAY_FOR_EACH(const struct raft_entry, e, b->entries, b->n_entries) {
        wal_places_add(w->places, e, (struct wal_payload_place){s->number, record + WAL_RECORD_HEADER_BYTES});
        record += wal_record_bytes(e);
    }
}

static enum rgkv_err commit_batch(struct wal *w, const struct wal_batch *b)
{
    if (wal_batch_is_empty(b))
        return RGKV_OK;
    if (w->uncut && cut(w))
        return w->broken ? RGKV_IO : RGKV_NO_SPACE;
    uint64_t lowest = lowest_index(w, b);
    struct raft_hard_state after = hard_state_after(w, b);
    bool promise = after.term != w->hard_state.term || after.vote != w->hard_state.vote;
    if (lowest || b->must_sync || promise) {
        enum rgkv_err err = allow_term(w, after.term);
        if (err)
            return err;
        encode(w, b);
        err = write_batch(w, b, lowest, &after);
        if (!err)
            note_places(w, b);
        encoded_done(w);
        if (err)
            return err;
        take_terms(w, b);
        w->next_sequence++;
    }
    w->hard_state = after;
    return RGKV_OK;
}

enum rgkv_err wal_commit(struct wal *w, const struct wal_batch *b)
{
    if (w->broken)
        return RGKV_IO;
    w->lost = raft_later_entry(w->lost, b->lost);
    enum rgkv_err err = commit_batch(w, b);
    if (!err && b->seals)
        err = write_seal(w, w->hard_state.term, 1);
    if (err) /* The replica now halts or waits for space, and asks for no seal meanwhile. */
        wal_seal(w);
    return err;
}

enum rgkv_err wal_rewrite(struct wal *w, uint64_t number, struct raft_entry_id base, const struct wal_batch *b)
{
    encode(w, b);
    return wal_segment_start(w, &(struct wal_segment_start){.number = number, .base_index = base.index, .base_term = base.term, .alone = true,
                                                            .hard_state = w->hard_state, .batch = b, .after_batch = w->hard_state});
}

/* How many of the oldest segments hold nothing after `index` that counts, if a new one is started now. Looked for from the
 * end: a truncation leaves a lower base behind a higher one, and the log must begin below all of them. */
static size_t segments_before(const struct wal *w, uint64_t index)
{
    size_t n = w->n_segments;
    if (w->terms.last_index <= index && w->segments[n - 1].bytes > WAL_SEGMENT_HEADER_BYTES)
        return n;
    while (--n > 0 && w->segments[n].base_index > index)
        ;
    return n;
}

void wal_retire(struct vfs *v, struct wal_spares *spares, struct bytes names)
{
    for (size_t len; names.len; names = bytes_from(names, len)) {
        len = strlen((const char *)names.data) + 1;
        if (!wal_spares_keep(spares, (const char *)names.data))
            (void)v->ops->unlink(v, (const char *)names.data);
    }
}

/* That a name is still there after a failure or a crash is no harm: the newest header says what is needed. */
static void forget_segments(struct wal *w, size_t n, struct buf *ret_names)
{
    struct buf path = {0};
    for (size_t i = 0; i < n; i++) {
        const char *name = wal_segment_path(w, w->segments[i].number, &path);
        buf_put(ret_names, (struct bytes){(const uint8_t *)name, strlen(name) + 1});
        wal_bytes_add(w, 0 - w->segments[i].bytes);
        wal_reduce_slack(w, &w->segments[i], UINT64_MAX);
    }
    buf_release(&path);
    w->n_segments -= n;
    memmove(w->segments, w->segments + n, w->n_segments * sizeof(*w->segments));
    wal_places_set_oldest(w->places, w->segments[0].number);
}

static void delete_segments(struct wal *w, size_t n)
{
    struct buf names = {0};
    forget_segments(w, n, &names);
    wal_retire(w->vfs, w->spares, buf_bytes(&names));
    buf_release(&names);
    wal_reserve_if_possible(w);
}

enum rgkv_err wal_compact(struct wal *w, uint64_t index, struct buf *ret_names)
{
    if (w->broken)
        return RGKV_IO;
    if (index <= wal_terms_base(&w->terms))
        return RGKV_OK;
    ASSERT(index <= w->terms.last_index);
    size_t gone = segments_before(w, index);
    /* If the log's only segment has dead extents, start a new segment, so that a later compaction can drop the old one.
     * Otherwise a trickle of entries would keep that segment in the log until it is full. */
    if (gone == 0 && (w->n_segments > 1 || !wal_places_extents(w->places).dead))
        return RGKV_OK;
    struct wal_segment_start start = {.base_index = w->terms.last_index,
                                      .base_term = wal_terms_at(&w->terms, w->terms.last_index),
                                      .alone = gone == w->n_segments,
                                      .hard_state = w->hard_state};
    start.hard_state.vote = MUTANT(wal_segment_no_vote) ? 0 : start.hard_state.vote;
    if (!start.alone)
        start.oldest_needed = w->segments[gone].number;
    enum rgkv_err err = w->uncut && !start.alone ? cut(w) : RGKV_OK;
    if (!err)
        err = start_squeezing(w, &start);
    if (err)
        return err;
    if (ret_names)
        forget_segments(w, gone, ret_names);
    else
        delete_segments(w, gone);
    wal_terms_forget_before(&w->terms, w->segments[0].base_index);
    return RGKV_OK;
}

enum rgkv_err wal_reset(struct wal *w, uint64_t index, uint64_t term)
{
    if (w->broken)
        return RGKV_IO;
    struct wal_segment_start start = {.base_index = index, .base_term = term, .alone = true, .hard_state = w->hard_state};
    start.hard_state.commit = index;
    start.hard_state.vote = MUTANT(install_forgets) ? 0 : start.hard_state.vote;
    enum rgkv_err err = start_squeezing(w, &start);
    if (err)
        return err;
    delete_segments(w, w->n_segments - 1);
    wal_terms_reset(&w->terms, index, term);
    w->hard_state = start.hard_state;
    return RGKV_OK;
}

void wal_close(struct wal *w)
{
    if (!w)
        return;
    if (w->file)
        w->vfs->ops->close(w->file);
    seal_close(&w->seal, w->vfs);
    wal_spares_reduce_slack(w->spares, w->slack_bytes);
    wal_terms_release(&w->terms);
    buf_release(&w->reading.batch);
    buf_release(&w->why);
    buf_release(&w->encoded_memory);
    mem_free(w->segments);
    mem_free(w->dir);
    mem_free(w);
}

uint64_t wal_bytes(const struct wal *w) { return __atomic_load_n(&w->bytes, __ATOMIC_RELAXED); }

const char *wal_error(const struct wal *w)
{
    return w->why.len ? (const char *)w->why.data : "";
}
