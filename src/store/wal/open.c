/* Recovery: from a directory to hard state and entries.
 *
 *   1. The newest segment is synced, because its process may have been killed before a sync. All reads then come from
 *      the disk and not from the page cache, where a failed sync leaves pages that the disk lacks (P116).
 *   2. The newest segment's header says which segments are needed. Each must be there, be ours, and continue the one
 *      before: its base is an entry that the log has, its first batch has the next sequence number.
 *   3. Batches are applied in order. A segment that is kept only for other members is not read, if the headers give its
 *      term. wal_read checks what it reads of it.
 *   4. The recorded commit must not be beyond the last entry. A log that ends before its seal is shortened (P117).
 *   5. Only now do files change, and only those of a whole log (P120). The newest segment is truncated after its last
 *      batch: a later torn write at the same offset could otherwise complete the parts of a torn batch. The directory
 *      and its parent are synced again. Then the segments that are not needed go, and the old bytes of reused ones. */
#include "store/wal/internal.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/mutant.h"
#include "store/wal/walk.h"

#define WAY_OUT "do not repair or remove any file: see FAILURES in rgkvd(8)"

struct recovery {
    struct wal *w;
    struct buf *why;
    uint64_t *numbers;          /* of the segment files, ascending */
    size_t n_numbers;
    struct buf file;            /* the segment being read */
    const char *path;           /* its path, in path_text */
    struct buf path_text;
    struct raft_entry *entries; /* from the base, or wanted_after, + 1 */
    uint64_t wanted_after;      /* those up to here are at most checked */
    const char *table;
    size_t n_entries, cap_entries;
    uint64_t torn_bytes;
    size_t n_unneeded;           /* So many of the first numbers are leftovers of a deletion. */
    bool must_have_seal;
    bool is_shortened;
    bool table_is_old;
    struct buf read_error;       /* Of a block of the newest segment that was taken for zeros. Empty: there is none. */
    bool created;
    bool keeps_no_entries;
};

static enum rgkv_err io_failed(struct recovery *r, enum rgkv_err err)
{
    if (err)
        buf_printf(r->why, "%s", r->w->vfs->ops->error(r->w->vfs));
    return err == RGKV_NOT_FOUND || err == RGKV_EXISTS ? RGKV_IO : err;
}

static enum rgkv_err damaged(struct recovery *r, uint64_t offset, const char *what)
{
    return FAILURE(r->why, RGKV_DAMAGED, "%s is damaged at offset %" PRIu64 ": %s; " WAY_OUT, r->path, offset, what);
}

static bool parse_name(const char *name, uint64_t *ret_number)
{
    if (strlen(name) != 20 || strcmp(name + 16, ".wal") != 0 || strspn(name, "0123456789abcdef") != 16)
        return false;
    *ret_number = strtoull(name, NULL, 16);
    return true;
}

/* Names come sorted, and so do their numbers. */
static enum rgkv_err list_segments(struct recovery *r)
{
    struct buf names = {0};
    enum rgkv_err err = r->w->vfs->ops->list(r->w->vfs, r->w->dir, &names);
    err = err == RGKV_NOT_FOUND ? RGKV_OK : io_failed(r, err);
    for (size_t at = 0; at < names.len; at += strlen((char *)names.data + at) + 1) {
        uint64_t number;
        if (!parse_name((char *)names.data + at, &number))
            continue;
        r->numbers = mem_realloc(r->numbers, (r->n_numbers + 1) * sizeof(*r->numbers));
        r->numbers[r->n_numbers++] = number;
    }
    buf_release(&names);
    return err;
}

static enum rgkv_err header_of(struct recovery *r, uint64_t number, struct wal_segment_header *ret_h, uint64_t *ret_seed)
{
    enum rgkv_err err = wal_segment_header_decode(buf_bytes(&r->file), ret_h, ret_seed);
    if (err == RGKV_PROTOCOL)
        return FAILURE(r->why, RGKV_DAMAGED, "%s was written by another version of this program", r->path);
    if (err || ret_h->number != number || ret_h->oldest_needed > number)
        return damaged(r, 0, "its header is not valid");
    const struct wal_identity *ours = &r->w->id, *found = &ret_h->id;
    if (memcmp(ours, found, sizeof(*ours)) != 0)
        return FAILURE(r->why, RGKV_CONFLICT, "%s belongs to cluster %016" PRIx64 ", group %" PRIu64 ", incarnation %" PRIu64 ", member %016" PRIx64
                       ", not to cluster %016" PRIx64 ", group %" PRIu64 ", incarnation %" PRIu64 ", member %016" PRIx64,
                       r->path, found->cluster, found->group, found->incarnation, found->member,
                       ours->cluster, ours->group, ours->incarnation, ours->member);
    return RGKV_OK;
}

static uint64_t newest_number(const struct recovery *r) { return r->numbers[r->n_numbers - 1]; }

/* The blocks of a failed sync or a torn write can be unreadable. Such a block is taken for zeros if it fails twice while
 * the first block is readable. read_log() checks that the log does not need the block. */
static enum rgkv_err read_around_bad_blocks(struct recovery *r, struct vfs_file *f)
{
    const struct vfs_ops *ops = r->w->vfs->ops;
    struct buf first = {0};
    enum rgkv_err err = RGKV_OK;
    for (uint64_t at = 0, failures = 0; !err && at < ops->size(f);) {
        size_t len = MIN(ops->size(f) - at, WAL_BLOCK_BYTES);
        if (failures == 2) {
            vfs_explain(r->w->vfs, RGKV_IO, &r->read_error);
            memset(buf_grow(&r->file, len), 0, len);
        } else if ((err = ops->read_uncached(f, at, len, &r->file)) == RGKV_IO) {
            failures++;
            err = ops->read_uncached(f, 0, 1, &first);
            continue;
        }
        at += len;
        failures = 0;
    }
    buf_release(&first);
    return err;
}

/* Reads up to len bytes of a segment into r->file; leaves it open in *ret_f. */
static enum rgkv_err read_segment(struct recovery *r, uint64_t number, uint64_t len_max, struct vfs_file **ret_f)
{
    const struct vfs_ops *ops = r->w->vfs->ops;
    r->path = wal_segment_path(r->w, number, &r->path_text);
    buf_clear(&r->file);
    enum rgkv_err err = io_failed(r, ops->open(r->w->vfs, r->path, false, ret_f));
    if (err)
        return err;
    err = ops->read_uncached(*ret_f, 0, MIN(ops->size(*ret_f), len_max), &r->file);
    if (err == RGKV_IO && len_max == UINT64_MAX && number == newest_number(r) && r->w->seal.file)
        err = read_around_bad_blocks(r, *ret_f);
    if (err)
        ops->close(*ret_f);
    return io_failed(r, err);
}

static enum rgkv_err missing(struct recovery *r, uint64_t number)
{
    return FAILURE(r->why, RGKV_DAMAGED, "%s is missing; " WAY_OUT, wal_segment_path(r->w, number, &r->path_text));
}

static enum rgkv_err read_header(struct recovery *r, uint64_t number, struct wal_segment_header *ret_h,
                                 uint64_t *ret_file_bytes)
{
    struct vfs_file *f;
    uint64_t seed;
    enum rgkv_err err = read_segment(r, number, WAL_SEGMENT_HEADER_BYTES, &f);
    if (err)
        return err;
    *ret_file_bytes = r->w->vfs->ops->size(f);
    r->w->vfs->ops->close(f);
    return header_of(r, number, ret_h, &seed);
}

static enum rgkv_err choose_segments(struct recovery *r)
{
    struct wal_segment_header h;
    uint64_t bytes;
    enum rgkv_err err = read_header(r, newest_number(r), &h, &bytes);
    if (err)
        return err;
    while (r->numbers[r->n_unneeded] < h.oldest_needed)
        r->n_unneeded++;
    for (size_t i = 0; r->n_unneeded + i < r->n_numbers; i++)
        if (r->numbers[r->n_unneeded + i] != h.oldest_needed + i)
            return missing(r, h.oldest_needed + i);
    return RGKV_OK;
}

static uint64_t wanted_after(const struct recovery *r) { return MUTANT(replayed_from_log) ? 0 : r->wanted_after; }

static uint64_t given_after(const struct recovery *r) { return MAX(wanted_after(r), wal_terms_base(&r->w->terms)); }

static void truncate_entries(struct recovery *r, uint64_t last_index)
{
    uint64_t after = given_after(r), keep = last_index - MIN(last_index, after);
    while (r->n_entries > keep)
        blob_unref(r->entries[--r->n_entries].payload);
}

static void push_entry(struct recovery *r, const struct wal_record *record)
{
    if (record->index <= given_after(r) || r->keeps_no_entries)
        return;
    ARRAY_RESERVE_ONE(r->entries, r->n_entries, r->cap_entries);
    r->entries[r->n_entries++] = (struct raft_entry){
        .index = record->index, .term = record->term, .kind = record->kind,
        .payload = record->kind == RAFT_NOOP ? NULL : blob_new(record->payload)};
}

static enum rgkv_err apply_batch(struct recovery *r, const struct wal_found *found, uint64_t base, uint64_t offset)
{
    struct wal_terms *terms = &r->w->terms;
    struct bytes body = found->body;
    struct wal_record record;
    bool ok;
    uint32_t n = 0;
    while (wal_record_next(&body, &record, &ok)) {
        if (record.index <= base || record.index > terms->last_index + 1)
            return damaged(r, offset, "an entry's index does not continue the log");
        truncate_entries(r, record.index - 1);
        wal_terms_put(terms, record.index, record.term);
        push_entry(r, &record);
        n++;
    }
    if (!ok || n != found->n_records)
        return damaged(r, offset, "a batch is malformed");
    r->w->hard_state = found->hard_state;
    return RGKV_OK;
}

static enum rgkv_err begin_segment(struct recovery *r, const struct wal_segment_header *h)
{
    struct wal *w = r->w;
    if (w->n_segments == 0) {
        r->table_is_old = r->table && h->base_index > r->wanted_after && !MUTANT(older_table_opened);
        if (r->table_is_old)
            return FAILURE(r->why, RGKV_DAMAGED, "the table in %s is older than the beginning of its log, so files are "
                           "missing or cut short: see FAILURES in rgkvd(8)", r->table);
        wal_terms_reset(&w->terms, h->base_index, h->base_term);
    } else {
        bool joins = h->first_sequence == w->next_sequence && wal_terms_has(&w->terms, h->base_index) &&
                     wal_terms_at(&w->terms, h->base_index) == h->base_term;
        if (!joins)
            return damaged(r, 0, "it does not continue the segment before it");
        truncate_entries(r, h->base_index);
        wal_terms_truncate(&w->terms, h->base_index);
    }
    w->hard_state = h->hard_state;
    return RGKV_OK;
}

/* Old bytes or a lost tail may follow the batches of an older segment, so only the next header shows whether a batch is missing. */
static enum rgkv_err read_batches(struct recovery *r, const struct wal_segment_header *h, uint64_t seed,
                                  const struct wal_segment_header *next, uint64_t *ret_end)
{
    struct wal_scan scan;
    struct wal_found found;
    enum wal_scanned what;
    wal_scan_init(&scan, buf_bytes(&r->file), seed, h);
    for (;;) {
        struct wal_place place = scan.next;
        what = wal_scan_next(&scan, &found);
        if (what != WAL_BATCH)
            break;
        enum rgkv_err err = apply_batch(r, &found, h->base_index, place.offset);
        if (err)
            return err;
    }
    if (what == WAL_DAMAGED || (next && scan.next.sequence != next->first_sequence))
        return damaged(r, scan.next.offset, "a batch is not valid, and a later one was written");
    r->torn_bytes = what == WAL_TORN ? wal_scan_torn_bytes(&scan) : 0;
    r->w->next_sequence = scan.next.sequence;
    *ret_end = scan.next.offset;
    return RGKV_OK;
}

/* `next` is the header of the following segment, or NULL for the newest one. */
static enum rgkv_err recover_segment(struct recovery *r, uint64_t number, const struct wal_segment_header *next)
{
    struct vfs_file *f;
    struct wal_segment_header h;
    uint64_t seed, end = 0;
    enum rgkv_err err = read_segment(r, number, UINT64_MAX, &f);
    if (err)
        return err;
    err = header_of(r, number, &h, &seed);
    if (!err)
        err = begin_segment(r, &h);
    if (!err)
        err = read_batches(r, &h, seed, next, &end);
    if (err || next) {
        r->w->vfs->ops->close(f);
    } else {
        r->w->file = f;
        r->w->seed = seed;
    }
    if (!err)
        wal_segments_push(r->w, &(struct wal_segment){.number = number, .base_index = h.base_index, .bytes = end});
    return err;
}

/* Terms never fall along a log, so all entries between two bases of one term have that term. */
static bool can_skip(const struct recovery *r, const struct wal_segment_header *h,
                     const struct wal_segment_header *next)
{
    return h->base_index < next->base_index && next->base_index <= wanted_after(r) && h->base_term == next->base_term;
}

static enum rgkv_err recover_older_segment(struct recovery *r, uint64_t number)
{
    struct wal_segment_header h, next;
    uint64_t bytes, next_bytes;
    enum rgkv_err err = read_header(r, number + 1, &next, &next_bytes);
    if (!err)
        err = read_header(r, number, &h, &bytes);
    if (err)
        return err;
    if (!can_skip(r, &h, &next))
        return recover_segment(r, number, &next);
    err = begin_segment(r, &h);
    if (err)
        return err;
    wal_terms_extend(&r->w->terms, next.base_index);
    r->w->next_sequence = next.first_sequence;
    wal_segments_push(r->w, &(struct wal_segment){.number = number, .base_index = h.base_index, .bytes = bytes});
    return RGKV_OK;
}

static enum rgkv_err check_commit(struct recovery *r)
{
    const struct wal *w = r->w;
    if (w->hard_state.commit <= w->terms.last_index)
        return RGKV_OK;
    return damaged(r, w->segments[w->n_segments - 1].bytes, "entries are missing that were recorded as committed");
}

/* A file system without direct reads serves read_uncached() from the cache, so the cache must be empty, too. */
static enum rgkv_err sync_and_evict(struct recovery *r, uint64_t number)
{
    const struct vfs_ops *ops = r->w->vfs->ops;
    struct vfs_file *f;
    enum rgkv_err err = ops->open(r->w->vfs, wal_segment_path(r->w, number, &r->path_text), false, &f);
    if (err)
        return io_failed(r, err);
    err = ops->sync(f);
    if (!MUTANT(wal_cache_trusted))
        ops->evict(f);
    ops->close(f);
    return io_failed(r, err ? RGKV_IO : RGKV_OK);
}

/* Even a tail of zeros is truncated, because the kernel may ignore an eviction. On ext4 of Linux 6.12, a cached page of
 * a failed sync swallows all later writes: their syncs succeed, but the block reads as zeros after a reboot. */
static enum rgkv_err make_durable(struct recovery *r)
{
    struct wal *w = r->w;
    const struct vfs_ops *ops = w->vfs->ops;
    w->reserved = wal_last_segment(w)->bytes;
    enum rgkv_err err = ops->truncate(w->file, w->reserved);
    if (err)
        return io_failed(r, err);
    wal_reserve_if_possible(w); /* Before the sync, or another writer could take the freed space of a full disk. */
    err = ops->sync(w->file);
    if (!err)
        err = ops->sync_dir(w->vfs, w->dir);
    return io_failed(r, err ? err : vfs_sync_parent(w->vfs, w->dir));
}

/* A segment with a second link is left to the sweep of its extents, which may lie in a lost tail. */
static void drop_old_bytes(struct recovery *r, const struct wal_segment *s)
{
    const struct vfs_ops *ops = r->w->vfs->ops;
    struct vfs_file *f;
    if (ops->open(r->w->vfs, wal_segment_path(r->w, s->number, &r->path_text), false, &f))
        return;
    if (ops->size(f) > s->bytes && ops->can_overwrite(f))
        (void)ops->truncate(f, s->bytes);
    ops->close(f);
}

/* The newest segment's name is durable by now. A failure only wastes space. */
static void drop_leftovers(struct recovery *r)
{
    for (size_t i = 0; i < r->n_unneeded; i++)
        (void)r->w->vfs->ops->unlink(r->w->vfs, wal_segment_path(r->w, r->numbers[i], &r->path_text));
    for (size_t i = 0; i + 1 < r->w->n_segments; i++)
        drop_old_bytes(r, &r->w->segments[i]);
}

static enum rgkv_err read_seal(struct recovery *r)
{
    enum rgkv_err err = seal_open(&r->w->seal, r->w->vfs, r->w->dir, &r->w->id);
    return err == RGKV_NOT_FOUND || err == RGKV_DAMAGED ? RGKV_OK : io_failed(r, err);
}

static enum rgkv_err check_sealed_segment(struct recovery *r)
{
    uint64_t sealed = r->w->seal.newer.segment;
    return sealed > newest_number(r) && !MUTANT(wal_seal_ignored) ? missing(r, sealed) : RGKV_OK;
}

/* Only a log of an older release may lack its seal. */
static enum rgkv_err check_has_seal(struct recovery *r)
{
    if (!r->w->seal.file && r->must_have_seal && !MUTANT(wal_seal_optional))
        return FAILURE(r->why, RGKV_DAMAGED, "%s/" WAL_SEAL_NAME " is missing or damaged; " WAY_OUT, r->w->dir);
    return RGKV_OK;
}

/* The table may have extents in a lost tail, so that segment stays as it is, and the next write begins a new one. */
static void compare_with_seal(struct recovery *r)
{
    struct wal *w = r->w;
    const struct seal_record *sealed = &w->seal.newer;
    const struct wal_segment *s = wal_last_segment(w);
    r->is_shortened = s->number == sealed->segment && s->bytes < sealed->offset && !MUTANT(wal_seal_ignored);
    w->lost = sealed->lost;
    if (!r->is_shortened) {
        w->hard_state.commit = MAX(w->hard_state.commit, MIN(sealed->commit, w->terms.last_index));
        return;
    }
    w->lost = raft_later_entry(sealed->lost, sealed->last);
    if (!MUTANT(wal_loss_keeps_term))
        w->hard_state = (struct raft_hard_state){.term = sealed->term_max + 1, .commit = w->hard_state.commit};
    r->torn_bytes = 0;
}

static enum rgkv_err read_log(struct recovery *r)
{
    enum rgkv_err err = sync_and_evict(r, newest_number(r));
    err = err ? err : read_seal(r);
    err = err ? err : check_sealed_segment(r);
    err = err ? err : choose_segments(r);
    for (size_t i = r->n_unneeded; !err && i + 1 < r->n_numbers; i++)
        err = recover_older_segment(r, r->numbers[i]);
    err = err ? err : recover_segment(r, newest_number(r), NULL);
    err = err ? err : check_commit(r);
    err = err ? err : check_has_seal(r);
    if (!err)
        compare_with_seal(r);
    if (!r->read_error.len || (!err && !r->is_shortened))
        return err;
    buf_clear(r->why); /* The log needs the unreadable block, and the error may pass (P122). */
    return FAILURE(r->why, RGKV_IO, "%s", buf_string(&r->read_error));
}

static enum rgkv_err recover(struct recovery *r)
{
    enum rgkv_err err = read_log(r);
    if (r->w->file && (err || r->is_shortened)) {
        r->w->vfs->ops->close(r->w->file);
        r->w->file = NULL;
    }
    if (!r->w->file)
        return err;
    err = make_durable(r);
    if (!err)
        drop_leftovers(r);
    return err;
}

static enum rgkv_err create_seal(struct recovery *r)
{
    struct wal *w = r->w;
    const struct seal_record record = wal_seal_record(w, w->hard_state.term);
    return io_failed(r, seal_create(&w->seal, w->vfs, w->dir, &w->id, &record));
}

static enum rgkv_err found_log(struct recovery *r)
{
    struct wal *w = r->w;
    w->next_sequence = 1;
    wal_terms_reset(&w->terms, 0, 0);
    enum rgkv_err err = wal_segment_start(w, &(struct wal_segment_start){.number = 1, .alone = true});
    if (err)
        buf_printf(r->why, "%s", wal_error(w));
    return err ? err : io_failed(r, vfs_sync_parent(w->vfs, w->dir));
}

static struct wal *wal_new(struct vfs *v, const char *dir, const struct wal_identity *id, const struct wal_options *options)
{
    struct wal *w = mem_zalloc(sizeof(*w));
    w->vfs = v;
    w->dir = mem_strdup(dir);
    w->id = *id;
    w->spares = options->spares;
    w->places = options->places;
    w->segment_bytes = options->segment_bytes ? options->segment_bytes : WAL_SEGMENT_BYTES_DEFAULT;
    return w;
}

static struct recovery recovery_begin(struct vfs *v, const char *dir, const struct wal_identity *id,
                                      const struct wal_options *options, struct buf *why)
{
    return (struct recovery){.w = wal_new(v, dir, id, options), .why = why, .wanted_after = options->wanted_after,
                             .table = options->table, .must_have_seal = options->must_have_seal};
}

static void give(struct recovery *r, struct wal **ret_wal, struct wal_recovered *ret)
{
    const struct wal *w = r->w;
    uint64_t after = MIN(given_after(r), w->terms.last_index);
    *ret = (struct wal_recovered){.hard_state = w->hard_state, .compacted_index = after,
                                  .compacted_term = wal_terms_at(&w->terms, after),
                                  .n_kept = after - wal_terms_base(&w->terms), .entries = r->entries,
                                  .n_entries = (unsigned)r->n_entries, .torn_bytes = r->torn_bytes,
                                  .lost = w->lost, .shortened_segment = r->is_shortened ? newest_number(r) : 0,
                                  .created = r->created};
    wal_places_set_oldest(w->places, w->segments[0].number);
    *ret_wal = r->w;
    r->w = NULL;
    r->entries = NULL;
    r->n_entries = 0;
}

static void recovery_release(struct recovery *r)
{
    wal_recovered_release(&(struct wal_recovered){.entries = r->entries, .n_entries = (unsigned)r->n_entries});
    wal_close(r->w);
    mem_free(r->numbers);
    buf_release(&r->file);
    buf_release(&r->path_text);
    buf_release(&r->read_error);
    *r = (struct recovery){0};
}

/* Leaves the log in r->w, also after an error. */
static enum rgkv_err open_once(struct recovery *r, struct vfs *v, const char *dir, const struct wal_identity *id, const struct wal_options *options,
                               struct buf *why)
{
    *r = recovery_begin(v, dir, id, options, why);
    enum rgkv_err err = options->must_exist ? RGKV_OK : io_failed(r, v->ops->mkdir(v, dir));
    if (!err)
        err = list_segments(r);
    r->created = !err && r->n_numbers == 0;
    if (r->created && options->must_exist)
        err = RGKV_NOT_FOUND;
    if (!err)
        err = r->created ? found_log(r) : recover(r);
    return err || r->w->seal.file ? err : create_seal(r);
}

/* True if a salvage can replace the log after this error. If all segments are missing, only the seal shows which numbers
 * they had, and the table may still have extents under those numbers. */
static bool may_salvage(struct recovery *r, enum rgkv_err err)
{
    if (err == RGKV_NOT_FOUND && !r->n_numbers)
        return !read_seal(r) && r->w->seal.file;
    return err == RGKV_DAMAGED && !r->table_is_old;
}

/* Reads a log, and changes no file. NOT_FOUND: it has no segment. */
static enum rgkv_err read_existing(struct recovery *r)
{
    enum rgkv_err err = list_segments(r);
    return err ? err : r->n_numbers ? read_log(r) : RGKV_NOT_FOUND;
}

enum rgkv_err wal_view(struct vfs *v, const char *dir, const struct wal_identity *id, const struct wal_options *options,
                       struct wal_recovered *ret_recovered, struct buf *why)
{
    struct recovery r = recovery_begin(v, dir, id, options, why);
    struct wal *w = NULL;
    enum rgkv_err err = read_existing(&r);
    if (!err)
        give(&r, &w, ret_recovered);
    wal_close(w);
    recovery_release(&r);
    return err;
}

enum rgkv_err wal_inspect(struct vfs *v, const char *dir, const struct wal_identity *id, const struct wal_options *options,
                          struct wal_walk *walk, struct wal_findings *ret_f, struct buf *why)
{
    struct recovery r = recovery_begin(v, dir, id, options, why);
    r.keeps_no_entries = true;
    enum rgkv_err err = read_existing(&r);
    struct wal_findings f = {.is_damaged = may_salvage(&r, err), .table_is_old = r.table_is_old};
    const struct wal *w = r.w;
    walk->applied = options->wanted_after;
    walk->skips_unreadable = !f.is_damaged;
    enum rgkv_err walked = vfs_explain(v, wal_walk(w, r.numbers, r.n_numbers, walk), why);
    if (!err) {
        f.reach = (struct raft_entry_id){w->terms.last_index, wal_terms_at(&w->terms, w->terms.last_index)};
        f.promise = raft_later_entry(f.reach, w->lost);
    } else {
        struct raft_entry_id sealed = raft_later_entry(w->seal.newer.last, w->seal.newer.lost);
        f.reach = walk->reach;
        f.promise = w->seal.file ? raft_later_entry(walk->last, sealed) : WAL_PROMISE_UNKNOWN;
    }
    *ret_f = f;
    recovery_release(&r);
    return f.is_damaged ? walked : err;
}

enum rgkv_err wal_open(struct vfs *v, const char *dir, const struct wal_identity *id, const struct wal_options *options,
                       struct wal **ret_wal, struct wal_recovered *ret_recovered, struct buf *ret_why)
{
    static const struct wal_options defaults;
    struct recovery r;
    options = options ? options : &defaults;
    enum rgkv_err err = open_once(&r, v, dir, id, options, ret_why);
    if (options->salvages && may_salvage(&r, err)) {
        buf_clear(ret_why);
        err = wal_salvage(r.w, r.numbers, r.n_numbers, r.wanted_after, ret_why);
        recovery_release(&r);
        err = err ? err : open_once(&r, v, dir, id, options, ret_why);
    }
    if (!err)
        give(&r, ret_wal, ret_recovered);
    recovery_release(&r);
    return err;
}

/* The log may be far larger than the memory, so a first opening only finds the commit index. */
enum rgkv_err wal_open_without_table(struct vfs *v, const char *dir, const struct wal_identity *id, struct wal_options options,
                                     struct wal **ret_wal, struct wal_recovered *ret_recovered, struct buf *ret_why)
{
    struct recovery r;
    options.wanted_after = UINT64_MAX;
    enum rgkv_err err = open_once(&r, v, dir, id, &options, ret_why);
    options.wanted_after = r.w->hard_state.commit;
    recovery_release(&r);
    return err ? err : wal_open(v, dir, id, &options, ret_wal, ret_recovered, ret_why);
}

void wal_recovered_release(struct wal_recovered *r)
{
    for (unsigned i = 0; i < r->n_entries; i++)
        blob_unref(r->entries[i].payload);
    mem_free(r->entries);
    *r = (struct wal_recovered){0};
}
