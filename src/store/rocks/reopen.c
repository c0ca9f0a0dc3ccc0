/* A database that has met a full disk or a damaged file is closed and opened again.
 *
 * RocksDB's own recovery is not reliable. After EDQUOT it has none. After ENOSPC, releases before 8.11 keep an internal
 * "stopped" flag: a flush then returns OK without waiting, and an ingestion aborts the process.
 *
 *     working ──ENOSPC, EDQUOT──▶ stopped: reads work, writes and flushes fail
 *        ▲                          │ the next write or flush finds space
 *        └── write the unflushed ◀──┴── read the unflushed rows, wait for the readers, close, open
 *            rows again
 *
 * Opening needs space too, and a closed database answers no reads. So the old one is closed only when that
 * space is reserved, and an empty database could be opened beside it. That space is at most 34 MiB, plus a MANIFEST
 * that grows with the table.
 *
 * A compaction that meets a wrong checksum also makes RocksDB refuse all writes. But the member's vote may be needed
 * until its copy is repaired (P99). So the database is opened again, and runs without compactions from then on. */
#include "store/rocks/internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#define OPEN_BYTES (2u << 20)       /* The small files. */
#define MANIFEST_FILE_BYTES 128u    /* What a MANIFEST says of a table file, without the keys. */
#define FLUSH_BYTES_MAX (32u << 20) /* Larger buffers may compress to less, so their flush is tried. */
#define READERS_WAIT_S 1
#define OPEN_TRIES 150 /* Another writer may take the reserved space just before the open. */
#define OPEN_GAP_US 100000

/* ---- noticing ---- */

enum rgkv_err table_rocks_note(struct table_rocks *t, enum rgkv_err err)
{
    t->stopped = err == RGKV_NO_SPACE ? err : t->stopped;
    return err;
}

enum rgkv_err table_rocks_change_failed(struct table_rocks *t, char *text)
{
    if (!text || !text_starts(text, TABLE_ROCKS_CORRUPTION) || table_rocks_error_of(text) != RGKV_DAMAGED)
        return table_rocks_note(t, table_rocks_failed(text, NULL));
    enum rgkv_err err = table_rocks_read_failed(t, text);
    if (!t->damaged && !t->stopped)
        t->stopped = RGKV_PENDING;
    t->damaged = true;
    return t->stopped ? t->stopped : err;
}

/* RocksDB may recover before any call has returned the error, but its error count stays. An empty write shows whether
 * the error persists. */
enum rgkv_err table_rocks_check(struct table_rocks *t)
{
    char *text = NULL;
    if (!t->stopped && table_rocks_property(t, "rocksdb.background-errors")) {
        rocksdb_writebatch_clear(t->batch);
        rocksdb_write(t->db, t->write, t->batch, &text);
        enum rgkv_err err = table_rocks_change_failed(t, text);
        if (t->stopped || (err && err != RGKV_PENDING))
            return err;
        t->stopped = RGKV_NO_SPACE;
    }
    return t->stopped;
}

/* ---- opening ---- */

static enum rgkv_err open_with(struct table_rocks *t, const char *settings, struct buf *why)
{
    char *text = NULL;
    rocksdb_options_t *o = rocksdb_options_create();
    rocksdb_get_options_from_string(t->options, settings, o, &text);
    t->db = text ? NULL : rocksdb_open(o, t->dir, &text);
    rocksdb_options_destroy(o);
    return table_rocks_failed(text, why);
}

static void close_database(struct table_rocks *t)
{
    rocksdb_close(t->db);
    t->db = NULL;
}

/* RocksDB deletes the files of an ingestion whose MANIFEST record failed, although the record may be on the disk. No
 * record follows that one, so the last state that has all its files is the state before the batch. Without the mark of
 * an ingestion a missing file is damage. */
enum rgkv_err table_rocks_open_database(struct table_rocks *t, const char *settings, struct buf *why)
{
    struct buf message = {0};
    enum rgkv_err err = open_with(t, settings, &message);
    if (err && table_rocks_lost_ingestion(t, buf_string(&message))) {
        buf_clear(&message);
        err = open_with(t, "best_efforts_recovery=true;disable_auto_compactions=true", &message);
        if (!err) {
            close_database(t);
            err = open_with(t, settings, &message);
        }
    }
    if (!err) {
        table_rocks_remove_leftovers(t);
        t->levels.halvings = 0;
        t->levels.defers = t->levels.moves_whole_files = false;
        table_rocks_levels_follow(t);
    } else if (why) {
        buf_printf(why, "%s", buf_string(&message));
    }
    buf_release(&message);
    return err;
}

/* ---- opening again ---- */

/* Opening writes a new MANIFEST, which lists all table files. With RocksDB 9 it has twice the size of that list. */
static uint64_t manifest_bytes(struct table_rocks *t)
{
    const rocksdb_livefiles_t *files = rocksdb_livefiles(t->db);
    uint64_t bytes = 0;
    for (int i = 0; i < rocksdb_livefiles_count(files); i++) {
        size_t first, last;
        rocksdb_livefiles_smallestkey(files, i, &first);
        rocksdb_livefiles_largestkey(files, i, &last);
        bytes += MANIFEST_FILE_BYTES + first + last;
    }
    rocksdb_livefiles_destroy(files);
    return 2 * bytes;
}

/* Only an allocation detects a quota. An allocation that cannot succeed is skipped, because it would briefly take the
 * last free space from the log. */
static enum rgkv_err reserve(struct table_rocks *t)
{
    struct statvfs s;
    uint64_t buffers = MIN(table_rocks_property(t, "rocksdb.cur-size-all-mem-tables"), FLUSH_BYTES_MAX);
    uint64_t bytes = OPEN_BYTES + manifest_bytes(t) + buffers;
    if (statvfs(t->dir, &s) == 0 && s.f_blocks && (uint64_t)s.f_bavail * s.f_frsize < bytes)
        return RGKV_NO_SPACE;
    return table_rocks_file_make(t, TABLE_ROCKS_RESERVE, bytes);
}

/* Free bytes do not prove that an open succeeds: it also needs new inodes, and some file systems report a full disk
 * only in a sync. */
static enum rgkv_err try_empty_database(struct table_rocks *t)
{
    struct buf path = {0};
    char *text = NULL, *ignored = NULL;
    buf_printf(&path, "%s/trial", t->dir);
    buf_put_u8(&path, 0);
    rocksdb_t *db = rocksdb_open(t->options, (const char *)path.data, &text);
    if (db)
        rocksdb_close(db);
    rocksdb_destroy_db(t->options, (const char *)path.data, &ignored); /* The next trial reuses what is left. */
    rocksdb_free(ignored);
    buf_release(&path);
    return table_rocks_failed(text, NULL) == RGKV_NO_SPACE ? RGKV_NO_SPACE : RGKV_OK;
}

/* A compaction may lack space until rows are deleted. So the level-0 files that already wait for it must not stall the
 * writes that delete those rows. */
static enum rgkv_err start_compactions(struct table_rocks *t)
{
    char *text = NULL, *waiting = rocksdb_property_value(t->db, "rocksdb.num-files-at-level0"), limit[32];
    snprintf(limit, sizeof(limit), "%lu", (waiting ? strtoul(waiting, NULL, 10) : 0) + FIRST_FILES_WAITING);
    rocksdb_free(waiting);
    const char *names[] = {"disable_auto_compactions", "level0_slowdown_writes_trigger", "level0_stop_writes_trigger"};
    rocksdb_set_options(t->db, ARRAY_LEN(names), names, (const char *[]){"false", limit, limit}, &text);
    return table_rocks_failed(text, NULL);
}

/* Compactions start after the replay. RocksDB would refuse the replay while many files wait for a compaction, or after
 * a compaction has failed. */
static enum rgkv_err open_and_replay(struct table_rocks *t, const struct replay *r)
{
    enum rgkv_err err = table_rocks_open_database(t, "disable_auto_compactions=true", NULL);
    if (err)
        return err;
    buf_release(&t->unflushed.records);
    t->unflushed = (struct unflushed){0};
    err = table_rocks_write_buffered(t, r->changes, r->n);
    if (err) {
        close_database(t);
        return err;
    }
    t->stopped = !t->damaged && start_compactions(t) ? RGKV_NO_SPACE : RGKV_OK;
    return RGKV_OK;
}

/* The caller has excluded all readers. */
static enum rgkv_err replace_database(struct table_rocks *t, const struct replay *r)
{
    struct buf keys = t->unflushed.records; /* the replay borrows them */
    t->unflushed.records = (struct buf){0};
    table_rocks_snapshots_end(t);
    table_rocks_shared_remove(t);
    close_database(t);
    table_rocks_file_remove(t, TABLE_ROCKS_RESERVE);
    t->reopens++;
    enum rgkv_err err = open_and_replay(t, r);
    for (unsigned i = 1; err == RGKV_NO_SPACE && i < OPEN_TRIES; i++) {
        usleep(OPEN_GAP_US);
        err = open_and_replay(t, r);
    }
    buf_release(&keys);
    if (err)
        return err == RGKV_NO_MEMORY ? err : RGKV_IO;
    table_rocks_shared_add(t);
    return t->stopped;
}

static enum rgkv_err reopen(struct table_rocks *t)
{
    struct replay r;
    struct timespec until;
    rocksdb_cancel_all_background_work(t->db, 1); /* This also ends a trim or flush on another thread. Reads go on. */
    table_rocks_unflushed_prune(t);
    enum rgkv_err err = table_rocks_probe_flushed(t);
    if (!err)
        err = table_rocks_unflushed_read(t, &r);
    if (err)
        return err;
    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += READERS_WAIT_S;
    err = t->stopped;
    if (pthread_rwlock_timedwrlock(&t->in_use, &until) == 0) {
        err = replace_database(t, &r);
        pthread_rwlock_unlock(&t->in_use);
    }
    table_rocks_replay_release(&r);
    return err;
}

enum rgkv_err table_rocks_recover(struct table_rocks *t)
{
    if (!t->db)
        return RGKV_IO;
    if (!t->stopped)
        return RGKV_OK;
    enum rgkv_err err = reserve(t);
    if (!err)
        err = try_empty_database(t);
    if (!err)
        err = reopen(t);
    table_rocks_file_remove(t, TABLE_ROCKS_RESERVE);
    return err;
}
