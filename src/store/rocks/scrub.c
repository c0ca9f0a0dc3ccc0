/* The open database answers from its block cache and from the kernel's page cache, which hide a disk that rots. So a
 * scrub opens the same files a second time, read-only, with an empty cache and with O_DIRECT. RocksDB then verifies
 * the checksums of the manifest, and of each index and data block that it reads. Bloom filters are not read: RocksDB
 * does without a damaged one, and reports nothing.
 *
 * Opening costs as much as the table has files. So the second database stays open until the caller ends the scrub. It
 * is also opened again after an error, mostly because a compaction has deleted a file. */
#include "store/rocks/internal.h"

#define SCRUB_CACHE_BYTES (8u << 20)
#define SCRUB_OPEN_FILES 20 /* The least that RocksDB takes. Ten of them may keep deleted files on the disk. */

enum attempt {
    ATTEMPT_QUICK, /* It does not look at the size of each file. */
    ATTEMPT_DIRECT,
    ATTEMPT_BUFFERED, /* For a file system without O_DIRECT. */
};

static rocksdb_options_t *options_new(const struct table_rocks *t, enum attempt attempt)
{
    rocksdb_options_t *o = rocksdb_options_create();
    rocksdb_block_based_table_options_t *blocks = rocksdb_block_based_options_create();
    rocksdb_cache_t *cache = rocksdb_cache_create_lru(SCRUB_CACHE_BYTES);
    rocksdb_block_based_options_set_block_cache(blocks, cache);
    rocksdb_options_set_block_based_table_factory(o, blocks);
    rocksdb_block_based_options_destroy(blocks);
    rocksdb_cache_destroy(cache);
    rocksdb_options_set_env(o, t->shared->env);
    rocksdb_options_set_max_open_files(o, SCRUB_OPEN_FILES);
    rocksdb_options_set_table_cache_numshardbits(o, 0);
    rocksdb_options_set_max_file_opening_threads(o, 1);
    rocksdb_options_set_skip_stats_update_on_db_open(o, 1);
    rocksdb_options_set_stats_dump_period_sec(o, 0);
    rocksdb_options_set_stats_persist_period_sec(o, 0);
    rocksdb_options_set_paranoid_checks(o, attempt != ATTEMPT_QUICK);
    rocksdb_options_set_use_direct_reads(o, attempt != ATTEMPT_BUFFERED);
    return o;
}

/* RocksDB's own readahead grows with the scan. A fixed size would be read in each level, also for a few rows. */
static void read_range(rocksdb_t *db, struct bytes from, struct bytes to, char **ret_error)
{
    rocksdb_readoptions_t *read = rocksdb_readoptions_create();
    rocksdb_readoptions_set_fill_cache(read, 0);
    rocksdb_readoptions_set_ignore_range_deletions(read, 1); /* A compaction will read the deleted rows too. */
    if (to.len)
        rocksdb_readoptions_set_iterate_upper_bound(read, (const char *)to.data, to.len);
    rocksdb_iterator_t *i = rocksdb_create_iterator(db, read);
    for (rocksdb_iter_seek(i, (const char *)from.data, from.len); rocksdb_iter_valid(i);)
        rocksdb_iter_next(i);
    rocksdb_iter_get_error(i, ret_error);
    rocksdb_iter_destroy(i);
    rocksdb_readoptions_destroy(read);
}

static void close_files(struct table_rocks *t)
{
    if (t->scrub)
        rocksdb_close(t->scrub);
    t->scrub = NULL;
}

void table_rocks_scrub_end(struct table *table)
{
    struct table_rocks *t = table_rocks_of(table);
    pthread_mutex_lock(&t->scrubbing);
    close_files(t);
    pthread_mutex_unlock(&t->scrubbing);
}

static void open_files(struct table_rocks *t, enum attempt attempt, char **ret_error)
{
    rocksdb_options_t *o = options_new(t, attempt);
    t->scrub = rocksdb_open_for_read_only(o, t->dir, 0, ret_error);
    rocksdb_options_destroy(o);
}

/* An error closes the second database. NOT_PERMITTED: the file system has no O_DIRECT. */
static enum rgkv_err read_files(struct table_rocks *t, struct bytes from, struct bytes to, enum attempt attempt,
                                struct buf *why)
{
    char *error = NULL;
    pthread_mutex_lock(&t->scrubbing);
    if (!t->scrub)
        open_files(t, attempt, &error);
    if (!error)
        read_range(t->scrub, from, to, &error);
    if (error)
        close_files(t);
    pthread_mutex_unlock(&t->scrubbing);
    bool is_refused = error && (strstr(error, strerror(EINVAL)) || strstr(error, "not supported"));
    enum rgkv_err err = table_rocks_failed(error, why);
    return is_refused && attempt == ATTEMPT_DIRECT && err == RGKV_IO ? RGKV_NOT_PERMITTED : err;
}

/* The first attempt may meet a manifest that is being written. The second attempt uses the page cache only if the
 * file system lacks O_DIRECT, because the cache would hide a bad sector. */
static enum rgkv_err read_twice(struct table_rocks *t, struct bytes from, struct bytes to, struct buf *why)
{
    enum rgkv_err err = read_files(t, from, to, ATTEMPT_DIRECT, NULL);
    enum attempt second = err == RGKV_NOT_PERMITTED ? ATTEMPT_BUFFERED : ATTEMPT_DIRECT;
    return err ? read_files(t, from, to, second, why) : RGKV_OK;
}

/* RocksDB counts the calls, so that deletions begin again only after the last scrub. */
static void enable_file_deletions(rocksdb_t *db, char **ret_error)
{
#ifdef ROCKSDB_CAN_FORCE_DELETIONS
    rocksdb_enable_file_deletions(db, 0, ret_error);
#else
    rocksdb_enable_file_deletions(db, ret_error);
#endif
}

/* An error counts only if no compaction could delete the files that the second database was about to read. */
enum rgkv_err table_rocks_scrub(struct table *table, struct bytes from, struct bytes to, struct buf *why)
{
    struct table_rocks *t = table_rocks_of(table);
    char *error = NULL;
    enum rgkv_err err = RGKV_IO;
    table_rocks_count_nothing();
    if (!read_files(t, from, to, ATTEMPT_QUICK, NULL))
        return RGKV_OK;
    pthread_rwlock_rdlock(&t->in_use);
    if (t->db) {
        rocksdb_disable_file_deletions(t->db, &error);
        err = table_rocks_failed(error, why);
    }
    if (!err) {
        err = read_twice(t, from, to, why);
        enable_file_deletions(t->db, &error);
        enum rgkv_err enabled = table_rocks_failed(error, why);
        err = err ? err : enabled;
    }
    pthread_rwlock_unlock(&t->in_use);
    return err;
}
