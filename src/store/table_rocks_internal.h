/* What table_rocks.c (opening and writing), table_rocks_files.c, table_rocks_read.c and table_rocks_shared.c share. */
#ifndef RGKV_STORE_TABLE_ROCKS_INTERNAL_H
#define RGKV_STORE_TABLE_ROCKS_INTERNAL_H

#include "store/table_rocks.h"

#include <pthread.h>
#include <rocksdb/c.h>

#define BACKGROUND_JOBS 2
#define TABLE_ROCKS_FROM_CACHE 1 /* ReadTier::kBlockCacheTier of rocksdb/options.h; the C API has no name for it */

struct table_rocks_shared {
    rocksdb_cache_t *cache;
    rocksdb_env_t *env;
    int compaction_nice;
    uint64_t write_buffer_bytes;
    pthread_mutex_t lock;        /* tables are opened and closed on any threads */
    struct table_rocks *tables;  /* open ones */
    bool trims_end;              /* the lock's, as the tables are */
};

struct table_rocks {
    struct table table;
    struct table_rocks_shared *shared;
    struct table_rocks *prev, *next;
    rocksdb_t *db;
    char *dir;
    rocksdb_options_t *options;
    rocksdb_readoptions_t *read, *read_now;
    rocksdb_writeoptions_t *write;
    rocksdb_writebatch_t *batch; /* reused: write is called by one thread at a time */
    unsigned deletions;          /* written since it was looked at how many a scan would walk over */
};

struct table_snapshot {
    const rocksdb_snapshot_t *snapshot;
    rocksdb_readoptions_t *read;
};

static inline struct table_rocks *table_rocks_of(struct table *t) { return (struct table_rocks *)t; }

/* Unless each thread turns that off, RocksDB counts every comparison of keys: a sixth of a busy node's time. */
static inline void table_rocks_count_nothing(void) { rocksdb_set_perf_level(rocksdb_disable); }

/* What RocksDB said as an error; OK when it said nothing. Takes the text, and appends it to `why`, which may be NULL. */
enum rgkv_err table_rocks_failed(char *text, struct buf *why);

/* ---- table_rocks_read.c: of table_ops ---- */

enum rgkv_err table_rocks_get(struct table *t, const struct table_snapshot *s, struct bytes key, struct buf *out);
enum rgkv_err table_rocks_get_now(struct table *t, struct bytes key, struct buf *out);
struct table_iter *table_rocks_iter(struct table *t, const struct table_snapshot *s, struct bytes from, struct bytes to);
struct table_iter *table_rocks_iter_now(struct table *t, struct bytes from, struct bytes to);
bool table_rocks_iter_next(struct table_iter *i);
void table_rocks_iter_seek(struct table_iter *i, struct bytes from);
struct bytes table_rocks_iter_key(const struct table_iter *i);
struct bytes table_rocks_iter_value(const struct table_iter *i);
enum rgkv_err table_rocks_iter_error(const struct table_iter *i);
void table_rocks_iter_free(struct table_iter *i);

/* ---- table_rocks_files.c ---- */

/* False: the batch is to be written as others are; nothing has happened. True: all of it was taken, or nothing, and *text says why. */
bool table_rocks_write_files(struct table_rocks *t, const struct table_change *changes, size_t n, char **text);
void table_rocks_remove_leftovers(const struct table_rocks *t); /* of a crash during that */

/* ---- table_rocks_shared.c ---- */

/* From when the database is open until it is closed. */
void table_rocks_shared_add(struct table_rocks *t);
void table_rocks_shared_remove(struct table_rocks *t);

#endif
