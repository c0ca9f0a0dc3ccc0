/* The table on disk: RocksDB with its own log off (durability is the raft log's until a flush has ended).
 *
 * One database per replica; all of one process share a block cache. Each has write buffers of its own, which a flush empties.
 *
 * Reads, snapshots, iterators and flushes may run on any threads; table_write on one at a time. A full disk makes writes
 * and flushes fail with NO_SPACE, without waiting, and reads go on. The first write or flush that finds space opens the
 * database again: no row is lost, readers wait meanwhile, and older snapshots fail with IO from then on. If the space is gone again
 * before the database is open, and stays so for 15 seconds, every call fails with IO. Freeing keeps everything that was written, if the disk lets it.
 *
 * The database is also reopened after a compaction or write has met a wrong checksum. take_read_error() reports the
 * damage, and one write may fail with PENDING. Writes and flushes then work without compactions, and trims fail with
 * DAMAGED. */
#ifndef RGKV_STORE_TABLE_ROCKS_H
#define RGKV_STORE_TABLE_ROCKS_H

#include "rows/table.h"

struct table_rocks_shared;  /* cache, background threads */

/* The threads that compact have the caller's nice value and `compaction_nice` more (of the first call: a process has them once). */
struct table_rocks_shared *table_rocks_shared_new(uint64_t budget_bytes, int compaction_nice);
void table_rocks_shared_free(struct table_rocks_shared *s);
/* Appends the value that table_rocks_open() would find for `key`, and changes no file. NOT_FOUND: there is no such row,
 * or no database yet. DAMAGED: a file is missing or wrong, and an open might delete the others. Blocks. */
MUST_USE enum rgkv_err table_rocks_probe(const char *dir, struct table_rocks_shared *shared, struct bytes key,
                                         struct buf *out, struct buf *why);
/* Opens the table that table_rocks_open() would find, but changes no file. The result serves only gets and iterators.
 * NOT_FOUND: there is no database. Blocks. */
MUST_USE enum rgkv_err table_rocks_open_to_read(const char *dir, struct table_rocks_shared *shared, struct table **ret_t,
                                                struct buf *why);
/* The same, but the table keeps all its files open, so it stays readable when another process compacts them away. */
MUST_USE enum rgkv_err table_rocks_open_to_keep(const char *dir, struct table_rocks_shared *shared,
                                                struct table **ret_t, struct buf *why);
/* Opens or creates; whoever names `dir` syncs the directory that it is in. `why` gets RocksDB's own words on failure (DAMAGED, IO, CONFLICT, NO_SPACE). */
MUST_USE enum rgkv_err table_rocks_open(const char *dir, struct table_rocks_shared *shared, struct table **ret_t, struct buf *why);
/* Makes everything written before the call durable; OK only if the write buffers are seen to hold none of it.
 * Blocks; may run on a pool thread while the loop reads and writes. */
MUST_USE enum rgkv_err table_rocks_flush(struct table *t);
/* Flushes, and writes what lives in [from, to) once more, so that the disk has back what does not. Blocks for as long as reading the
 * range takes; may run on a pool thread as a flush may. */
MUST_USE enum rgkv_err table_rocks_trim(struct table *t, struct bytes from, struct bytes to);
/* Trims one piece of the ranges in which deleted rows are worth it (store/garbage.h). If *ret_compacted, the next call
 * may follow at once; otherwise some seconds later. One call at a time for each table. The clock is monotonic. */
MUST_USE enum rgkv_err table_rocks_trim_garbage(struct table *t, enum table_pressure pressure, uint64_t now_us,
                                                bool *ret_compacted);
/* The disk space that all open tables will give back by themselves, at the latest on a full disk. */
struct table_rocks_returning {
    uint64_t dead_bytes;       /* Of deleted rows. */
    uint64_t compaction_bytes; /* Of the files that compactions are writing, or have replaced. */
};
struct table_rocks_returning table_rocks_returning(struct table_rocks_shared *s); /* Blocks. Idle tables cost no I/O. */
/* Adds the bytes that each shard has in the write buffers, where deleted rows stay until a flush. Blocks. */
void table_rocks_add_buffered(struct table *t, uint32_t nshards, uint64_t *shards);
/* Reads the files' blocks of [from, to) from the disk itself, and verifies their checksums. DAMAGED: one is wrong, or
 * the disk cannot read it. Other errors say nothing about the files.
 * It covers the files that the table had at the first call after table_rocks_scrub_end(). Blocks; any thread. */
MUST_USE enum rgkv_err table_rocks_scrub(struct table *t, struct bytes from, struct bytes to, struct buf *why);
/* Closes the files that those calls keep open for the next one. May block. Freeing the table does it, too. */
void table_rocks_scrub_end(struct table *t);
/* No trim goes on, nor begins: for who is to end soon. What was rewritten so far stays so. Any thread; waits until those that run have noticed
 * (RocksDB 7.8: one that waits for an ordinary compaction notices when that has ended). */
void table_rocks_trims_end(struct table_rocks_shared *s);

/* Of all open tables together, for people. Any thread. */
struct table_rocks_memory {
    uint64_t buffers;          /* written and not flushed yet */
    uint64_t cache;
    uint64_t indexes;          /* of readers, outside the cache */
};
void table_rocks_memory(struct table_rocks_shared *s, struct table_rocks_memory *ret_m);

#endif
