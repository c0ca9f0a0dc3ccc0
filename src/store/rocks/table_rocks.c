/* RocksDB as the table. What is set here, and why:
 *
 *   no write-ahead log       the raft log is replayed from the last flush on; a second log would double every write
 *   one column family        a flush is then one point in the order of batches (P23)
 *   small write buffers      a process has many replicas; and a flush, which compaction of the raft log waits for, is short
 *   writers do not wait      when memtables fill faster than they are flushed, or files more than they are compacted: the write is refused
 *                            (PENDING), and whoever wrote tries again. Nor is anybody slowed down before, or for the levels below, which
 *                            RocksDB would do from 64 GiB on: what they lack makes the first compaction longer, and that is counted
 *   nothing is deleted here  by whoever closes an iterator, which may be the last to hold a gigabyte of files
 *   many files, small ones   every flush has keys from one end to the other, so the first compaction rewrites level 1: that is to be
 *                            small, and rare. What is below it is sorted by file and offset and mostly moves down as it is
 *   levels of fixed sizes    RocksDB 9 would compact level 0 into the lowest level, and so rewrite the ingested files
 *   partitioned indexes      and filters, all in the cache: their memory is bounded, and a miss reads 4 KiB of them
 *   compactions yield        to the loop (`compaction_nice`); flushes do not, for writers would wait for them. But not to everybody, as with the lowest
 *                            priority: beside others' work they got nothing, and at last writers waited for them for ever
 *   bloom filters            in files and in write buffers: most reads are of one key, many of keys that are not there
 *                            (sessions, new files)
 *   deletions go soon        a scan walks over each of them: the empty directory of a queue would take as long as all names that it ever had. A
 *                            write buffer with many is flushed, a file with many is compacted, however small they are
 *   whole keys in indexes    a range of one key then has the size of the block that ends with it (store/garbage.h)
 *   age rewrites nothing     RocksDB would compact files after 30 days. Garbage goes by its amount (garbage.h)
 *   it logs no errors        on a full disk the second line that could not be written ended the process (7.8 has an assertion there). What went wrong
 *                            its calls return
 *   XXH3 for blocks          Debian's build computes CRC32C without the processor's help: a tenth of the speed
 *
 * RocksDB reports errors as text: the first words are its status code. */
#include "store/rocks/internal.h"

#include "rows/rows.h"
#include "store/disk_errors.h"

#define WRITE_BUFFERS_WAITING 3   /* to be flushed: then no write is taken. More than three, and RocksDB slows writers down before */
#define WRITE_BUFFER_BLOOM 0.05 /* of the buffer's size */
#define BLOOM_BITS_PER_KEY 10
#define BLOCK_BYTES 8192u
#define MANIFEST_STEP_BYTES (64u << 10) /* RocksDB would allocate 4 MiB, and so take the headroom at a start. */
#define DELETIONS_MAX 16384u   /* in a write buffer, if they are a third of it */
#define DELETION_PARTS 8u      /* A deletion that scans seldom meet counts as one of so many parts. */
#define DELETIONS_DENSE 15360u /* of as many neighbours in a file. Writes in place reach three quarters, and must not rewrite level 1 at each flush */
#define UNUSED_KEY "\xff" "unused" /* No table has this row. It sorts behind TABLE_APPLIED_KEY. */
#define CHECKSUM_XXH3 4 /* ChecksumType::kXXH3 of rocksdb/table.h; the C API has no name for it */

/* ---- errors ---- */

/* The errno counts before the status code, because RocksDB also calls a file corrupt that it could not open. */
enum rgkv_err table_rocks_error_of(const char *text)
{
    if (text_starts(text, "Result incomplete"))
        return RGKV_PENDING;
    if (text_starts(text, "IO error: While lock file") || text_starts(text, "IO error: lock "))
        return RGKV_CONFLICT;
    enum rgkv_err err = strstr(text, "NoSpace") ? RGKV_NO_SPACE : disk_error_in(text);
    if (err && err != RGKV_EXISTS)
        return err == RGKV_NOT_FOUND ? RGKV_DAMAGED : err;
    if (text_starts(text, TABLE_ROCKS_CORRUPTION) && !strstr(text, "IO error"))
        return RGKV_DAMAGED;
    return RGKV_IO;
}

enum rgkv_err table_rocks_failed(char *text, struct buf *why)
{
    if (!text)
        return RGKV_OK;
    enum rgkv_err err = table_rocks_error_of(text);
    if (why)
        buf_printf(why, "%s", text);
    rocksdb_free(text);
    return err;
}

/* ---- options ---- */

static void set_blocks(rocksdb_options_t *o, const struct table_rocks_shared *s)
{
    rocksdb_block_based_table_options_t *b = rocksdb_block_based_options_create();
    rocksdb_block_based_options_set_block_cache(b, s->cache);
    rocksdb_block_based_options_set_block_size(b, BLOCK_BYTES);
    rocksdb_block_based_options_set_cache_index_and_filter_blocks(b, 1);
    rocksdb_block_based_options_set_pin_l0_filter_and_index_blocks_in_cache(b, 1);
    rocksdb_block_based_options_set_index_type(b, rocksdb_block_based_table_index_type_two_level_index_search);
    rocksdb_block_based_options_set_partition_filters(b, 1);
    rocksdb_block_based_options_set_pin_top_level_index_and_filter(b, 0);
    rocksdb_block_based_options_set_format_version(b, 5);
    rocksdb_block_based_options_set_checksum(b, CHECKSUM_XXH3);
    rocksdb_block_based_options_set_filter_policy(b, rocksdb_filterpolicy_create_bloom_full(BLOOM_BITS_PER_KEY));
    rocksdb_options_set_block_based_table_factory(o, b);
    rocksdb_block_based_options_destroy(b);
}

/* Takes `base`. The C API has no setters for these. */
static rocksdb_options_t *with_named_options(rocksdb_options_t *base)
{
    char *text = NULL;
    rocksdb_options_t *o = rocksdb_options_create();
    const char *named = "block_based_table_factory={index_shortening=kNoShortening;"
                        "metadata_cache_options={top_level_index_pinning=kFlushedAndSimilar}};"
                        "ttl=0;periodic_compaction_seconds=0";
    rocksdb_get_options_from_string(base, named, o, &text);
    ASSERT(!text);
    rocksdb_options_destroy(base);
    return o;
}

rocksdb_options_t *table_rocks_options_new(const struct table_rocks_shared *s, const char *dir)
{
    rocksdb_options_t *o = rocksdb_options_create();
    rocksdb_options_set_create_if_missing(o, 1);
    rocksdb_options_set_env(o, s->env);
    rocksdb_options_set_write_buffer_size(o, s->write_buffer_bytes);
    rocksdb_options_set_max_write_buffer_number(o, WRITE_BUFFERS_WAITING);
    rocksdb_options_set_memtable_prefix_bloom_size_ratio(o, WRITE_BUFFER_BLOOM);
    rocksdb_options_set_memtable_whole_key_filtering(o, 1);
    rocksdb_options_set_level0_slowdown_writes_trigger(o, FIRST_FILES_WAITING);
    rocksdb_options_set_level0_stop_writes_trigger(o, FIRST_FILES_WAITING);
    rocksdb_options_set_soft_pending_compaction_bytes_limit(o, 0);
    rocksdb_options_set_hard_pending_compaction_bytes_limit(o, 0);
    table_rocks_levels_configure(o, dir);
    rocksdb_options_add_compact_on_deletion_collector_factory(o, DELETIONS_MAX, DELETIONS_DENSE);
    rocksdb_options_set_avoid_unnecessary_blocking_io(o, 1);
    rocksdb_options_set_max_background_jobs(o, BACKGROUND_JOBS);
    rocksdb_options_set_compression(o, rocksdb_lz4_compression);
    rocksdb_options_set_bytes_per_sync(o, 1u << 20);
    rocksdb_options_set_info_log_level(o, 5 /* only what is said at the start */);
    rocksdb_options_set_keep_log_file_num(o, 1);
    rocksdb_options_set_stats_dump_period_sec(o, 0);
    rocksdb_options_set_stats_persist_period_sec(o, 0);
    rocksdb_options_set_skip_stats_update_on_db_open(o, 1);
    rocksdb_options_set_manifest_preallocation_size(o, MANIFEST_STEP_BYTES);
    rocksdb_options_set_max_open_files(o, 512);
    set_blocks(o, s);
    return with_named_options(o);
}

static rocksdb_writeoptions_t *write_options_new(void)
{
    rocksdb_writeoptions_t *w = rocksdb_writeoptions_create();
    rocksdb_writeoptions_disable_WAL(w, 1);
    rocksdb_writeoptions_set_no_slowdown(w, 1);
    return w;
}

/* ---- writing ---- */

static bool is_empty_range(const struct table_change *c) { return c->kind == TABLE_DELETE_RANGE && bytes_cmp(c->key, c->end) >= 0; }

static void batch_add(rocksdb_writebatch_t *b, const struct table_change *c)
{
    const char *key = (const char *)c->key.data, *value = (const char *)c->value.data, *end = (const char *)c->end.data;
    switch (c->kind) {
    case TABLE_PUT:
        rocksdb_writebatch_put(b, key, c->key.len, value, c->value.len);
        break;
    case TABLE_DELETE:
        rocksdb_writebatch_delete(b, key, c->key.len);
        break;
    case TABLE_DELETE_RANGE:
        rocksdb_writebatch_delete_range(b, key, c->key.len, end, c->end.len);
        /* RocksDB ends a file only at a key. Without this one, a small file could reach from the range over many live
         * rows, and its compaction would need room for them all. */
        rocksdb_writebatch_delete(b, key, c->key.len);
        break;
    }
}

uint64_t table_rocks_property(struct table_rocks *t, const char *name)
{
    uint64_t value = 0;
    rocksdb_property_int(t->db, name, &value);
    return value;
}

/* Each overwritten page leaves a row in the queue and one in the history. Scans seldom meet the collected ones, and
 * each flush for their sake would soon rewrite level 1. */
static unsigned deletion_parts(struct bytes key)
{
    return key.len > 2 && (key.data[2] == ROW_QUEUE || key.data[2] == ROW_HISTORY) ? 1 : DELETION_PARTS;
}

/* A scan of a range steps over all rows that were deleted there since the last flush. */
static void flush_deletions(struct table_rocks *t)
{
    uint64_t deletions = table_rocks_property(t, "rocksdb.num-deletes-active-mem-table");
    t->deletion_parts = MIN(t->deletion_parts, deletions * DELETION_PARTS);
    if (t->deletion_parts < DELETIONS_MAX * DELETION_PARTS ||
        deletions * 3 < table_rocks_property(t, "rocksdb.num-entries-active-mem-table"))
        return;
    t->deletion_parts = 0;
    char *text = NULL;
    rocksdb_flushoptions_t *o = rocksdb_flushoptions_create();
    rocksdb_flushoptions_set_wait(o, 0);
    rocksdb_flush(t->db, o, &text);
    rocksdb_flushoptions_destroy(o);
    table_rocks_change_failed(t, text);
}

enum rgkv_err table_rocks_write_buffered(struct table_rocks *t, const struct table_change *changes, size_t n)
{
    char *text = NULL;
    rocksdb_writebatch_clear(t->batch);
    for (size_t i = 0; i < n; i++)
        if (!is_empty_range(&changes[i]))
            batch_add(t->batch, &changes[i]);
    rocksdb_write(t->db, t->write, t->batch, &text);
    if (text)
        return table_rocks_change_failed(t, text);
    for (size_t i = 0; i < n; i++) {
        if (is_empty_range(&changes[i]))
            continue;
        table_rocks_unflushed_add(t, &changes[i]);
        if (changes[i].kind == TABLE_DELETE_RANGE) /* The list needs a record for each entry of batch_add. */
            table_rocks_unflushed_add(t, &(struct table_change){TABLE_DELETE, changes[i].key});
        t->deletion_parts += changes[i].kind == TABLE_DELETE ? deletion_parts(changes[i].key) : 0;
    }
    return RGKV_OK;
}

static enum rgkv_err write_batch(struct table_rocks *t, const struct table_change *changes, size_t n)
{
    enum rgkv_err err;
    /* A refused batch comes again every few milliseconds, so it is not copied before RocksDB would take it. */
    bool stopped = !table_rocks_levels_admit(t) || table_rocks_property(t, "rocksdb.is-write-stopped");
    /* A damaged table ingests no files: an ingestion reads the files that it overlaps, and one may be damaged. */
    if (!stopped && !t->damaged && table_rocks_write_files(t, changes, n, &err))
        return err;
    err = stopped ? RGKV_PENDING : table_rocks_write_buffered(t, changes, n);
    if (err == RGKV_PENDING) { /* The flush or compaction that it waits for may have failed. */
        enum rgkv_err cause = table_rocks_check(t);
        return cause ? cause : err;
    }
    if (!err && t->deletion_parts >= DELETIONS_MAX * DELETION_PARTS)
        flush_deletions(t);
    table_rocks_unflushed_bound(t);
    return err;
}

/* A shard begins with the deletion of its range. No file that is ingested there could pass that deletion on its way to
 * a low level, so compactions would rewrite them all. */
static bool deletes_nothing(struct table_rocks *t, const struct table_change *c)
{
    if (c->kind != TABLE_DELETE_RANGE)
        return false;
    struct buf key = {0};
    bool nothing = is_empty_range(c) || table_rocks_first_key(t, c->key, c->end, &key) == RGKV_NOT_FOUND;
    buf_release(&key);
    return nothing;
}

static enum rgkv_err rocks_write(struct table *table, const struct table_change *changes, size_t n)
{
    struct table_rocks *t = table_rocks_of(table);
    table_rocks_count_nothing();
    pthread_mutex_lock(&t->writing);
    enum rgkv_err err = table_rocks_recover(t);
    for (; !err && n && deletes_nothing(t, changes); n--)
        changes++;
    if (!err)
        err = table_rocks_note(t, write_batch(t, changes, n));
    if (!err)
        table_rocks_levels_count(t, changes, n);
    pthread_mutex_unlock(&t->writing);
    if (!err)
        table_rocks_garbage_note(t, changes, n);
    return err;
}

/* ---- opening and closing ---- */

static void rocks_free(struct table *table)
{
    struct table_rocks *t = table_rocks_of(table);
    if (t->db && t->stopped)
        (void)!table_rocks_recover(t); /* Only a working database flushes when it is closed. */
    if (t->db && !t->is_read_only)
        table_rocks_shared_remove(t);
    table_rocks_garbage_close(t);
    table_rocks_scrub_end(table);
    if (t->db)
        rocksdb_close(t->db);
    rocksdb_writebatch_destroy(t->batch);
    rocksdb_writeoptions_destroy(t->write);
    rocksdb_readoptions_destroy(t->read);
    rocksdb_readoptions_destroy(t->read_now);
    rocksdb_options_destroy(t->options);
    buf_release(&t->unflushed.records);
    mem_free(t->read_error);
    pthread_rwlock_destroy(&t->in_use);
    pthread_mutex_destroy(&t->snapshots_lock);
    pthread_mutex_destroy(&t->writing);
    pthread_mutex_destroy(&t->scrubbing);
    mem_free(t->dir);
    mem_free(t);
}

static const struct table_ops rocks_ops = {
    .free = rocks_free,
    .get = table_rocks_get,
    .write = rocks_write,
    .snapshot = table_rocks_snapshot,
    .snapshot_free = table_rocks_snapshot_free,
    .iter = table_rocks_iter,
    .iter_next = table_rocks_iter_next,
    .iter_seek = table_rocks_iter_seek,
    .iter_key = table_rocks_iter_key,
    .iter_value = table_rocks_iter_value,
    .iter_error = table_rocks_iter_error,
    .iter_free = table_rocks_iter_free,
    .get_now = table_rocks_get_now,
    .iter_now = table_rocks_iter_now,
    .iter_cached = table_rocks_iter_cached,
    .range_bytes = table_rocks_range_bytes,
    .has_garbage = table_rocks_has_garbage,
    .take_read_error = table_rocks_take_read_error,
    .returning_bytes = table_rocks_returning_bytes,
    .uncounted_bytes = table_rocks_uncounted_bytes,
};

/* Files that are ingested into a new database leave its sequence number at 0. While a snapshot with that number lives,
 * a compaction drops all their rows (RocksDB 7.8, CompactionIterator::NextFromInput). Any other write raises the
 * number. */
static enum rgkv_err raise_first_sequence_number(struct table_rocks *t)
{
    const struct table_change nothing = {TABLE_DELETE, bytes_str(UNUSED_KEY)};
    return rocksdb_get_latest_sequence_number(t->db) ? RGKV_OK : table_rocks_write_buffered(t, &nothing, 1);
}

static struct table_rocks *closed_table_new(const char *dir, struct table_rocks_shared *shared)
{
    struct table_rocks *t = mem_zalloc(sizeof(*t));
    pthread_rwlock_init(&t->in_use, NULL);
    pthread_mutex_init(&t->snapshots_lock, NULL);
    pthread_mutex_init(&t->writing, NULL);
    pthread_mutex_init(&t->scrubbing, NULL);
    t->table.ops = &rocks_ops;
    t->shared = shared;
    t->options = table_rocks_options_new(shared, dir);
    t->read = rocksdb_readoptions_create();
    t->read_now = rocksdb_readoptions_create();
    rocksdb_readoptions_set_read_tier(t->read_now, TABLE_ROCKS_FROM_CACHE);
    t->write = write_options_new();
    t->batch = rocksdb_writebatch_create();
    t->dir = mem_strdup(dir);
    return t;
}

/* Opens the database of `t` read-only. Takes ownership of `t`. */
static enum rgkv_err open_read_only(struct table_rocks *t, struct table **ret_t, struct buf *why)
{
    t->is_read_only = true;
    enum rgkv_err err = table_rocks_open_read_only(t, &t->db, why);
    if (err)
        rocks_free(&t->table);
    else
        *ret_t = &t->table;
    return err;
}

enum rgkv_err table_rocks_open_to_read(const char *dir, struct table_rocks_shared *shared, struct table **ret_t,
                                       struct buf *why)
{
    return open_read_only(closed_table_new(dir, shared), ret_t, why);
}

enum rgkv_err table_rocks_open_to_keep(const char *dir, struct table_rocks_shared *shared, struct table **ret_t,
                                       struct buf *why)
{
    struct table_rocks *t = closed_table_new(dir, shared);
    rocksdb_options_set_max_open_files(t->options, -1);
    return open_read_only(t, ret_t, why);
}

enum rgkv_err table_rocks_open(const char *dir, struct table_rocks_shared *shared, struct table **ret_t, struct buf *why)
{
    struct table_rocks *t = closed_table_new(dir, shared);
    struct buf words = {0};
    enum rgkv_err err = table_rocks_open_database(t, "", &words);
    if (err && why) {
        buf_printf(why, "the table in %s cannot be opened: ", dir);
        buf_printf(why, "%.*s", (int)words.len, (const char *)words.data);
    }
    buf_release(&words);
    if (err) {
        rocks_free(&t->table);
        return err;
    }
    table_rocks_garbage_open(t);
    table_rocks_shared_add(t);
    err = raise_first_sequence_number(t);
    if (err) {
        if (why)
            buf_printf(why, "the new table in %s takes no write: %s", dir, rgkv_err_name(err));
        rocks_free(&t->table);
        return err;
    }
    *ret_t = &t->table;
    return RGKV_OK;
}

/* ---- flushes and trims ---- */

/* Work that runs beside the writes. */
struct long_job {
    uint64_t reopens, written; /* The table's, when the job began. */
};

/* After OK the database stays open until job_end. `compacts`: the job serves only a compaction. */
static enum rgkv_err job_begin(struct table_rocks *t, bool compacts, struct long_job *ret_j)
{
    pthread_mutex_lock(&t->writing);
    enum rgkv_err err = t->db ? table_rocks_check(t) : RGKV_IO;
    if (t->stopped)
        err = table_rocks_recover(t);
    if (!err && compacts && t->damaged)
        err = RGKV_DAMAGED;
    *ret_j = (struct long_job){.reopens = t->reopens, .written = t->unflushed.written};
    if (!err) {
        if (compacts)
            table_rocks_levels_before_trim(t);
        else
            table_rocks_levels_before_flush(t);
        table_rocks_levels_follow(t);
        pthread_rwlock_rdlock(&t->in_use);
    }
    pthread_mutex_unlock(&t->writing);
    return err;
}

/* Takes RocksDB's `text`. Returns OK only if the first `durable` changes are in files. */
static enum rgkv_err job_end(struct table_rocks *t, const struct long_job *j, char *text, uint64_t durable)
{
    enum rgkv_err err;
    pthread_rwlock_unlock(&t->in_use);
    pthread_mutex_lock(&t->writing);
    if (t->reopens != j->reopens || t->stopped) {
        rocksdb_free(text);
        err = t->damaged && t->stopped != RGKV_NO_SPACE ? RGKV_PENDING : RGKV_NO_SPACE;
    } else if (!(err = table_rocks_change_failed(t, text))) {
        err = table_rocks_check(t);
        table_rocks_unflushed_prune(t);
        if (t->unflushed.durable < durable) /* A buffer that filled up during the first count was counted twice. */
            table_rocks_unflushed_prune(t);
        if (!err && t->unflushed.durable < durable)
            err = table_rocks_note(t, RGKV_NO_SPACE);
    }
    pthread_mutex_unlock(&t->writing);
    return err;
}

static enum rgkv_err flush(struct table_rocks *t, bool compacts)
{
    struct long_job j;
    char *text = NULL;
    enum rgkv_err err = job_begin(t, compacts, &j);
    if (err)
        return err;
    rocksdb_flushoptions_t *o = rocksdb_flushoptions_create();
    rocksdb_flushoptions_set_wait(o, 1);
    rocksdb_flush(t->db, o, &text);
    rocksdb_flushoptions_destroy(o);
    return job_end(t, &j, text, j.written);
}

enum rgkv_err table_rocks_flush(struct table *table)
{
    enum rgkv_err err = flush(table_rocks_of(table), false);
    /* PENDING: a compaction has just met damage, and the second flush reopens the database. */
    return err == RGKV_PENDING ? flush(table_rocks_of(table), false) : err;
}

/* Files wholly inside the range are not simply deleted: one of them may hold what hides older rows in a file that stays. */
enum rgkv_err table_rocks_rewrite(struct table_rocks *t, struct bytes from, struct bytes to)
{
    struct long_job j;
    enum rgkv_err err = job_begin(t, true, &j);
    if (err)
        return err;
    table_rocks_compact(t, from, to);
    err = job_end(t, &j, NULL, 0);
    return err == RGKV_PENDING ? RGKV_DAMAGED : err;
}

enum rgkv_err table_rocks_trim(struct table *table, struct bytes from, struct bytes to)
{
    enum rgkv_err err = flush(table_rocks_of(table), true);
    return err && err != RGKV_PENDING ? err : table_rocks_rewrite(table_rocks_of(table), from, to);
}
