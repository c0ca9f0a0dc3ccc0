/* What table_rocks.c (opening and writing) and the other files of this folder share. */
#ifndef RGKV_STORE_ROCKS_INTERNAL_H
#define RGKV_STORE_ROCKS_INTERNAL_H

#include "store/rocks/table_rocks.h"

#include <pthread.h>
#include <rocksdb/c.h>

#define BACKGROUND_JOBS 2
#define TABLE_ROCKS_CORRUPTION "Corruption" /* The first word of an error's text. */
#define FIRST_FILES_WAITING 40 /* on level 0, to be compacted: then no write is taken */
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

/* The changes that are not in files yet, without their values. */
struct unflushed {
    struct buf records;
    uint64_t written, durable;   /* Changes since the database was opened; the records are those in between. */
    size_t pruned_bytes;         /* Length of the records after the last pruning. */
};

struct table_rocks_levels {
    unsigned halvings; /* Of the size of level 1 in the table's options. */
    uint64_t reopens;  /* The table's count of reopenings at the last write. */
    uint64_t bulk_bytes; /* How far the recent writes of extents outweigh those of other rows. */
    uint64_t row_bytes;  /* Of the other rows that were written since the last requested flush. */
    uint64_t cap_bytes;  /* The limit of level 1 while flushes are tiny, or 0. */
    bool moves_whole_files; /* The table's options let files from before the cap move down unchanged. */
    bool defers;       /* The table's options defer the compaction of level 0. */
};

/* The memory of the open files, as last measured. The lock of table_rocks_shared protects it. */
struct table_rocks_readers {
    uint64_t bytes;
    uint64_t looks_left; /* Until it is measured again. */
};

struct table_rocks_error {
    enum rgkv_err err;
    char text[320];
};

/* `db` is replaced under both `writing` and `in_use`, which are taken in this order. A thread that holds either may use it. */
struct table_rocks {
    struct table table;
    struct table_rocks_shared *shared;
    struct table_rocks *prev, *next;
    rocksdb_t *db;               /* NULL: it could not be opened again, and every call fails with IO. */
    bool is_read_only;
    pthread_rwlock_t in_use;     /* Shared by readers. A thread may take it repeatedly, so a waiting writer must not have priority. */
    pthread_mutex_t snapshots_lock;
    struct table_snapshot *snapshots;
    pthread_mutex_t writing;     /* Protects the next five fields, `batch` and `deletion_parts`. */
    enum rgkv_err stopped;       /* Not OK: the database must be opened again, and writes return this error till then. */
    bool damaged;                /* A write, flush or compaction has met a wrong checksum, so compactions are off. */
    uint64_t reopens;
    struct unflushed unflushed;
    struct table_rocks_levels levels;
    struct table_rocks_readers readers;
    struct table_rocks_garbage *garbage;
    struct table_rocks_error *_Atomic read_error; /* Of the first read that has failed since it was taken, or NULL. */
    pthread_mutex_t scrubbing;   /* Protects `scrub`. */
    rocksdb_t *scrub;            /* The second database of scrub.c, or NULL. */
    char *dir;
    rocksdb_options_t *options;
    rocksdb_readoptions_t *read, *read_now;
    rocksdb_writeoptions_t *write;
    rocksdb_writebatch_t *batch; /* reused: write is called by one thread at a time */
    uint64_t deletion_parts;     /* About what a scan would walk over in the write buffer. */
};

struct table_snapshot {
    const rocksdb_snapshot_t *snapshot; /* NULL: its database was closed. */
    rocksdb_readoptions_t *read;
    struct table_iter *iters;
    struct table_snapshot *prev, *next;
};

static inline struct table_rocks *table_rocks_of(struct table *t) { return (struct table_rocks *)t; }

/* Unless each thread turns that off, RocksDB counts every comparison of keys: a sixth of a busy node's time. */
static inline void table_rocks_count_nothing(void) { rocksdb_set_perf_level(rocksdb_disable); }

/* What RocksDB said as an error; OK when it said nothing. Takes the text, and appends it to `why`, which may be NULL. */
enum rgkv_err table_rocks_failed(char *text, struct buf *why);

rocksdb_options_t *table_rocks_options_new(const struct table_rocks_shared *s, const char *dir);
uint64_t table_rocks_property(struct table_rocks *t, const char *name); /* 0 if it is unknown */
/* Writes one batch into the write buffers. The caller holds `writing`. */
enum rgkv_err table_rocks_write_buffered(struct table_rocks *t, const struct table_change *changes, size_t n);
/* As table_rocks_trim, but it flushes only if the write buffers have keys of the range. The caller holds no lock. */
MUST_USE enum rgkv_err table_rocks_rewrite(struct table_rocks *t, struct bytes from, struct bytes to);

/* ---- unflushed.c: the caller holds `writing` ---- */

/* One batch that takes the files to the present state. Its keys are borrowed from the records. */
struct replay {
    struct table_change *changes;
    size_t n;
    struct buf values;
};

void table_rocks_unflushed_add(struct table_rocks *t, const struct table_change *c);
void table_rocks_unflushed_prune(struct table_rocks *t); /* Advances `durable`. */
void table_rocks_unflushed_bound(struct table_rocks *t); /* Prunes if the records have grown. */
MUST_USE enum rgkv_err table_rocks_unflushed_read(struct table_rocks *t, struct replay *ret_r);
void table_rocks_replay_release(struct replay *r);

/* ---- reopen.c: the caller holds `writing` ---- */

/* Sets t->db. `settings` changes t->options, in RocksDB's syntax; `why` may be NULL. */
MUST_USE enum rgkv_err table_rocks_open_database(struct table_rocks *t, const char *settings, struct buf *why);
/* As table_rocks_failed(), for a call that changes the database. NO_SPACE stops the table. So does the first DAMAGED,
 * which is returned as PENDING, because the call can succeed after table_rocks_recover(). */
enum rgkv_err table_rocks_change_failed(struct table_rocks *t, char *text);
enum rgkv_err table_rocks_note(struct table_rocks *t, enum rgkv_err err); /* Returns err. NO_SPACE stops the table. */
MUST_USE enum rgkv_err table_rocks_check(struct table_rocks *t);          /* Also finds errors of background threads. */
/* Opens a stopped table again. NO_SPACE, PENDING: not yet. */
MUST_USE enum rgkv_err table_rocks_recover(struct table_rocks *t);

/* ---- probe.c: the caller holds `writing`, and has ended the background work ---- */

/* DAMAGED: a new open would not find all changes that were flushed. */
MUST_USE enum rgkv_err table_rocks_probe_flushed(struct table_rocks *t);
MUST_USE enum rgkv_err table_rocks_open_read_only(const struct table_rocks *t, rocksdb_t **ret_db, struct buf *why);

/* ---- levels.c ---- */

void table_rocks_levels_configure(rocksdb_options_t *o, const char *dir); /* For the disk that will hold `dir`. */
/* Adapts the upper levels to the free space. Returns the free space, or UINT64_MAX. The caller holds `writing`. */
uint64_t table_rocks_levels_follow(struct table_rocks *t);
/* The same before a write. False: a write must wait for a compaction. The caller holds `writing`. */
MUST_USE bool table_rocks_levels_admit(struct table_rocks *t);
/* Takes account of a written batch. The caller holds `writing`. */
void table_rocks_levels_count(struct table_rocks *t, const struct table_change *changes, size_t n);
/* These two set or lift the cap of level 1, which table_rocks_levels_follow() applies. The caller holds `writing`. */
void table_rocks_levels_before_flush(struct table_rocks *t);
void table_rocks_levels_before_trim(struct table_rocks *t);
/* Sets whether level 0 collects more files before its compaction. The caller holds no lock. */
void table_rocks_levels_defer(struct table_rocks *t, bool defers);

/* ---- read.c: of table_ops ---- */

struct table_snapshot *table_rocks_snapshot(struct table *t);
void table_rocks_snapshot_free(struct table *t, struct table_snapshot *s);
void table_rocks_snapshots_end(struct table_rocks *t); /* Before the database is closed; the caller holds `in_use` alone. */
/* Sets `key` to the first one in [from, to). NOT_FOUND. PENDING: many deleted rows come first, so it is not known. */
enum rgkv_err table_rocks_first_key(struct table_rocks *t, struct bytes from, struct bytes to, struct buf *key);
uint64_t table_rocks_range_bytes(struct table *t, struct bytes from, struct bytes to);
enum rgkv_err table_rocks_get(struct table *t, const struct table_snapshot *s, struct bytes key, struct buf *out);
enum rgkv_err table_rocks_get_now(struct table *t, struct bytes key, struct buf *out);
struct table_iter *table_rocks_iter(struct table *t, const struct table_snapshot *s, struct bytes from, struct bytes to);
struct table_iter *table_rocks_iter_now(struct table *t, struct bytes from, struct bytes to);
struct table_iter *table_rocks_iter_cached(struct table *t, struct bytes from, struct bytes to);
bool table_rocks_iter_next(struct table_iter *i);
void table_rocks_iter_seek(struct table_iter *i, struct bytes from);
struct bytes table_rocks_iter_key(const struct table_iter *i);
struct bytes table_rocks_iter_value(const struct table_iter *i);
enum rgkv_err table_rocks_iter_error(const struct table_iter *i);
void table_rocks_iter_free(struct table_iter *i);
enum rgkv_err table_rocks_read_failed(struct table_rocks *t, char *text); /* As table_rocks_failed(), and keeps the error. */
enum rgkv_err table_rocks_error_of(const char *text); /* A missing file is DAMAGED. */
enum rgkv_err table_rocks_take_read_error(struct table *t, struct buf *why);

/* ---- compact.c: the caller holds `in_use`, and then looks for errors with table_rocks_check ---- */

void table_rocks_compact(struct table_rocks *t, struct bytes from, struct bytes to);
/* Sets `end` to where the first piece of [from, to) ends: behind a file, after about so many bytes, or at `to`. */
void table_rocks_piece_end(struct table_rocks *t, struct bytes from, struct bytes to, uint64_t bytes, struct buf *end);

/* ---- garbage.c: the caller holds no lock ---- */

void table_rocks_garbage_open(struct table_rocks *t);
void table_rocks_garbage_close(struct table_rocks *t);
void table_rocks_garbage_note(struct table_rocks *t, const struct table_change *changes, size_t n); /* Once written. */
bool table_rocks_has_garbage(struct table *t);
uint64_t table_rocks_returning_bytes(struct table *t);
uint64_t table_rocks_uncounted_bytes(struct table *t, struct bytes from, struct bytes to);

/* ---- files.c ---- */

#define TABLE_ROCKS_RESERVE "reserve" /* The file that holds the space for opening the database again. */

/* False: the batch is to be written as others are; nothing has happened. True: all of it was taken, or nothing, and *ret_err says why. */
bool table_rocks_write_files(struct table_rocks *t, const struct table_change *changes, size_t n, enum rgkv_err *ret_err);
/* True if an ingestion that failed or was interrupted explains RocksDB's `error` of an open. */
bool table_rocks_lost_ingestion(const struct table_rocks *t, const char *error);
void table_rocks_remove_leftovers(const struct table_rocks *t); /* of a crash during that */
/* A file of our own in the table's directory, with so many bytes allocated. NO_SPACE, IO. */
MUST_USE enum rgkv_err table_rocks_file_make(const struct table_rocks *t, const char *name, uint64_t bytes);
void table_rocks_file_remove(const struct table_rocks *t, const char *name);

/* ---- shared.c ---- */

/* From when the database is open until it is closed. */
void table_rocks_shared_add(struct table_rocks *t);
void table_rocks_shared_remove(struct table_rocks *t);

#endif
