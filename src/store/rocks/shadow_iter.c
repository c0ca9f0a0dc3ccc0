/* In RocksDB 7.8.3 the code that applies range deletions to an iterator (table/merging_iterator.cc) loses read errors:
 *
 *     SkipNextDeleted   when a level goes on to its next file, and that file or its first block is unreadable
 *     SkipNextDeleted   in any block, while it steps over rows that a range deletion of the same file hides
 *     SeekImpl          in any block, if a range deletion then makes a lower level seek
 *
 * The iterator goes on without that level, so it lacks rows and shows older ones. Release 8.5.2 has fixed that.
 * Lookups, compactions, and iterators that ignore range deletions do not run that code. The shadow is such an
 * iterator: it reads the same blocks, and keeps their errors. It steps first, so it is the one that meets the disk.
 *
 * The shadow also sees the rows that range deletions hide, and these can be gigabytes. So it jumps over a long run of
 * hidden rows, if it can show that no read error has made the run look empty. If in doubt, it reads each row. */
#include "store/rocks/shadow_iter.h"

#include <stdio.h>

#define RUN_ROWS_BEFORE_JUMP 64u /* A jump costs about as much as this many rows. */
#define RUN_ROW_BYTES 4096u      /* This many bytes of a value count as one more row. */
#define REPEATS_MAX 4u           /* How often a step is repeated at most, until two results agree. */

static struct bytes key_of(const rocksdb_iterator_t *i)
{
    size_t len;
    const char *data = rocksdb_iter_key(i, &len);
    return bytes_of(data, len);
}

static struct bytes value_of(const rocksdb_iterator_t *i)
{
    size_t len;
    const char *data = rocksdb_iter_value(i, &len);
    return bytes_of(data, len);
}

static void seek(rocksdb_iterator_t *i, struct bytes key) { rocksdb_iter_seek(i, (const char *)key.data, key.len); }

static bool has_failed(const rocksdb_iterator_t *i)
{
    char *text = NULL;
    rocksdb_iter_get_error(i, &text);
    return table_rocks_failed(text, NULL) != RGKV_OK;
}

/* An iterator that has ended is behind all rows. */
static bool is_before(const rocksdb_iterator_t *a, const rocksdb_iterator_t *b)
{
    return rocksdb_iter_valid(a) && (!rocksdb_iter_valid(b) || bytes_cmp(key_of(a), key_of(b)) < 0);
}

/* The caller destroys the result. Reads with these options fill the cache, and use RocksDB's default readahead. */
static rocksdb_readoptions_t *options_new(const struct shadow_iter *sh)
{
    rocksdb_readoptions_t *read = rocksdb_readoptions_create();
    rocksdb_readoptions_set_snapshot(read, sh->snapshot);
    if (sh->to.len)
        rocksdb_readoptions_set_iterate_upper_bound(read, (const char *)sh->to.data, sh->to.len);
    return read;
}

static const struct table_rocks_error lost_error = {.err = RGKV_IO, .text = "IO error: a read failed during a scan"};

/* Frees RocksDB's text. */
static void error_take(char *text, struct table_rocks_error *ret_e)
{
    snprintf(ret_e->text, sizeof(ret_e->text), "%s", text);
    ret_e->err = table_rocks_failed(text, NULL);
}

/* True if a lookup proves that the shadow's row is deleted. Otherwise *ret_why is set. */
static bool row_is_hidden(const struct shadow_iter *sh, struct table_rocks_error *ret_why)
{
    char *text = NULL;
    struct bytes key = key_of(sh->iter);
    rocksdb_readoptions_t *read = options_new(sh);
    rocksdb_pinnableslice_t *value = rocksdb_get_pinned(sh->db, read, (const char *)key.data, key.len, &text);
    bool hidden = !value && !text;
    if (value)
        *ret_why = lost_error;
    if (text)
        error_take(text, ret_why);
    rocksdb_pinnableslice_destroy(value);
    rocksdb_readoptions_destroy(read);
    return hidden;
}

/* ---- jumps ---- */

#ifdef ROCKSDB_KEEPS_READ_ERRORS
static uint64_t open_ns(void) { return 0; }
#else
/* The beginning of rocksdb::IOStatsContext, in the releases that need a shadow. The C API has no access to it. */
struct io_counters {
    uint64_t thread_pool_id, bytes_written, bytes_read, open_ns;
};
extern const struct io_counters *io_counters_of_thread(void) __asm__("_ZN7rocksdb19get_iostats_contextEv");

/* Returns the time that this thread has spent in RocksDB's opens of files, while timers were enabled. */
static uint64_t open_ns(void) { return io_counters_of_thread()->open_ns; }
#endif

/* True if a new iterator finds no row from `from` up to the main iterator's row, and neither opens a file nor reads a
 * block for that. An unreadable block or file never gets into a cache, so the new iterator has then met no error. */
static bool cache_shows_no_row(const struct shadow_iter *sh, struct bytes from, const rocksdb_iterator_t *main_iter)
{
    rocksdb_readoptions_t *read = options_new(sh);
    rocksdb_iterator_t *i = rocksdb_create_iterator(sh->db, read);
    rocksdb_perfcontext_t *counters = rocksdb_perfcontext_create();
    uint64_t reads = rocksdb_perfcontext_metric(counters, rocksdb_block_read_count), opens_ns = open_ns();

    rocksdb_set_perf_level(rocksdb_enable_time_except_for_mutex);
    seek(i, from);
    table_rocks_count_nothing();
    bool none = rocksdb_perfcontext_metric(counters, rocksdb_block_read_count) == reads && open_ns() == opens_ns &&
                !has_failed(i) && !is_before(i, main_iter);

    rocksdb_perfcontext_destroy(counters);
    rocksdb_iter_destroy(i);
    rocksdb_readoptions_destroy(read);
    return none;
}

/* Moves the shadow to the last row of the run. True if a lookup confirms that this row is deleted. */
static bool run_ends_hidden(struct shadow_iter *sh, const rocksdb_iterator_t *main_iter)
{
    if (rocksdb_iter_valid(main_iter)) {
        struct bytes end = key_of(main_iter);
        rocksdb_iter_seek_for_prev(sh->iter, (const char *)end.data, end.len);
        if (rocksdb_iter_valid(sh->iter) && !is_before(sh->iter, main_iter))
            rocksdb_iter_prev(sh->iter);
    } else {
        rocksdb_iter_seek_to_last(sh->iter);
    }
    return rocksdb_iter_valid(sh->iter) && row_is_hidden(sh, &(struct table_rocks_error){0});
}

/* True: the shadow is on the last row of the run. Otherwise it stays where it is. */
static bool jump(struct shadow_iter *sh, const rocksdb_iterator_t *main_iter)
{
    struct buf from = {0};
    buf_put(&from, key_of(sh->iter));
    bool empty = false;
    for (unsigned attempt = 0; attempt < 2 && !empty; attempt++) /* The first attempt may have to fill the cache. */
        empty = cache_shows_no_row(sh, buf_bytes(&from), main_iter);
    bool jumped = empty && run_ends_hidden(sh, main_iter);
    if (empty && !jumped)
        seek(sh->iter, buf_bytes(&from));
    buf_release(&from);
    return jumped;
}

/* The main iterator may have lost a level in the blocks that the shadow has jumped over. A seek restores the level.
 * False: the seek has failed. */
static bool seek_again(rocksdb_iterator_t *main_iter)
{
    if (!rocksdb_iter_valid(main_iter))
        return true;
    struct buf key = {0};
    buf_put(&key, key_of(main_iter));
    seek(main_iter, buf_bytes(&key));
    buf_release(&key);
    return !has_failed(main_iter);
}

/* ---- following ---- */

/* Steps on from a hidden row. An unreadable block inside a deleted range is jumped over, so that a table can be copied
 * once its damaged files are deleted (P124). False: the scan has failed. */
static bool leave_hidden_row(struct shadow_iter *sh, rocksdb_iterator_t *main_iter)
{
    char *text = NULL;
    buf_set(&sh->hidden, key_of(sh->iter));
    rocksdb_iter_next(sh->iter);
    if (!rocksdb_iter_valid(sh->iter))
        rocksdb_iter_get_error(sh->iter, &text);
    if (!text)
        return true;
    error_take(text, &sh->error);
    seek(sh->iter, buf_bytes(&sh->hidden));
    if (!rocksdb_iter_valid(sh->iter) || !jump(sh, main_iter) || !seek_again(main_iter))
        return false;
    sh->error.err = RGKV_OK;
    rocksdb_iter_next(sh->iter);
    return true;
}

/* Moves the shadow up to the main iterator's row. With a snapshot, a lookup proves that each row on the way is
 * deleted. Scans of snapshots do not fill the cache, so the disk may fail for the main iterator alone. */
static void catch_up(struct shadow_iter *sh, rocksdb_iterator_t *main_iter)
{
    for (uint64_t rows = 0, jump_at = RUN_ROWS_BEFORE_JUMP; is_before(sh->iter, main_iter);) {
        if (sh->snapshot && !row_is_hidden(sh, &sh->error))
            return;
        rows += 1 + value_of(sh->iter).len / RUN_ROW_BYTES;
        if (rows >= jump_at) {
            jump_at = 2 * rows;
            if (jump(sh, main_iter) && !seek_again(main_iter))
                return;
        }
        if (rocksdb_iter_valid(sh->iter) && !leave_hidden_row(sh, main_iter))
            return;
    }
}

/* True if both iterators have the same row, or have both ended. */
static bool agree(const rocksdb_iterator_t *a, const rocksdb_iterator_t *b)
{
    if (!rocksdb_iter_valid(a) || !rocksdb_iter_valid(b))
        return rocksdb_iter_valid(a) == rocksdb_iter_valid(b);
    const struct bytes x = value_of(a), y = value_of(b); /* Mostly both point into the same cached block. */
    return bytes_eq(key_of(a), key_of(b)) && x.len == y.len && (x.data == y.data || bytes_eq(x, y));
}

static bool has_error(const struct shadow_iter *sh, const rocksdb_iterator_t *main_iter)
{
    return sh->error.err || (!rocksdb_iter_valid(sh->iter) && has_failed(sh->iter)) ||
           (!rocksdb_iter_valid(main_iter) && has_failed(main_iter));
}

/* Sets `row` to bytes that identify the iterator's row, or its end. */
static void row_note(const rocksdb_iterator_t *i, struct buf *row)
{
    buf_clear(row);
    if (!rocksdb_iter_valid(i))
        return;
    buf_put_le64(row, key_of(i).len);
    buf_put(row, key_of(i));
    buf_put(row, value_of(i));
}

/* Confirms a step after which the iterators disagree, in a scan without a snapshot. A lookup proves nothing there,
 * because the row may have been written since. Instead the shadow reads the blocks of the step, which puts them into
 * the cache or fails. The main iterator then repeats the step, until it finds the same row twice in a row. */
static void repeat_step(struct shadow_iter *sh, rocksdb_iterator_t *main_iter)
{
    struct buf from = {0}, before = {0}, after = {0};
    bool is_confirmed = false;
    buf_put(&from, key_of(is_before(sh->iter, main_iter) ? sh->iter : main_iter));
    for (unsigned i = 0; i < REPEATS_MAX && !is_confirmed; i++) {
        if (i)
            seek(sh->iter, buf_bytes(&from));
        row_note(main_iter, &before);
        catch_up(sh, main_iter);
        if (has_error(sh, main_iter))
            break;
        seek(main_iter, buf_bytes(&from));
        row_note(main_iter, &after);
        is_confirmed = bytes_eq(buf_bytes(&before), buf_bytes(&after));
    }
    if (!is_confirmed && !has_error(sh, main_iter))
        sh->error = lost_error;
    buf_release(&from);
    buf_release(&before);
    buf_release(&after);
}

bool shadow_iter_confirms(struct shadow_iter *sh, rocksdb_iterator_t *main_iter)
{
    if (!sh->iter)
        return true;
    if (has_error(sh, main_iter))
        return false;
    if (sh->snapshot) {
        catch_up(sh, main_iter);
        if (!has_error(sh, main_iter) && !agree(sh->iter, main_iter))
            sh->error = lost_error;
    } else if (!agree(sh->iter, main_iter)) {
        repeat_step(sh, main_iter);
    }
    sh->is_ahead = is_before(main_iter, sh->iter);
    return !has_error(sh, main_iter);
}

void shadow_iter_seek(struct shadow_iter *sh, struct bytes from)
{
    sh->error.err = RGKV_OK;
    if (sh->iter)
        seek(sh->iter, from);
}

void shadow_iter_next(struct shadow_iter *sh)
{
    if (sh->iter && rocksdb_iter_valid(sh->iter) && !sh->is_ahead)
        rocksdb_iter_next(sh->iter);
}

/* A compaction may end between the creation of the two iterators. That is harmless: the compaction has just read the
 * files that only the main iterator has. An iterator copies its options, so `read` can serve both. */
void shadow_iter_open(struct shadow_iter *sh, rocksdb_t *db, rocksdb_readoptions_t *read,
                      const rocksdb_snapshot_t *snapshot, struct bytes to)
{
    *sh = (struct shadow_iter){.db = db, .snapshot = snapshot, .to = to};
#ifndef ROCKSDB_KEEPS_READ_ERRORS
    rocksdb_readoptions_set_ignore_range_deletions(read, 1);
    sh->iter = rocksdb_create_iterator(db, read);
    rocksdb_readoptions_set_ignore_range_deletions(read, 0);
#endif
}

void shadow_iter_close(struct shadow_iter *sh)
{
    if (sh->iter)
        rocksdb_iter_destroy(sh->iter);
    sh->iter = NULL;
    buf_release(&sh->hidden);
}
