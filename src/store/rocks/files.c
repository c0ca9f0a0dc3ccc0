/* A large batch is written as SST files, which RocksDB ingests.
 *
 * Through the write buffers its bytes would be written two or three times: by the flush, and by the compactions of the
 * first levels, because every flush spans the whole key range. The rows of a large value are adjacent, and no older
 * file has keys between them. So they get a file of their own, which RocksDB puts on a level where nothing rewrites it.
 * A node then writes each byte twice: to the log, and to that file. Rows with extents (P113) need no such file.
 *
 *     the batch, by key     few bytes │ a large value │ few bytes
 *     files                 level 0   │ lowest level  │ level 0
 *
 * RocksDB ingests all files of a batch or none. Each batch has the row `applied`, so it overlaps the write buffers, and
 * RocksDB flushes those first. So a crash never leaves a batch without the earlier ones.
 *
 * A large value is still written more than twice if its batches stay below LARGE_BYTES, as when many groups share the
 * node's memory for rows; if a batch also deletes a range, as when a large file is removed; or if the value is
 * overwritten in place. In a group with many small files, compactions also rewrite the rows of those files. */
#include "store/rocks/internal.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "store/disk_errors.h"

#define LARGE_ROW_BYTES (16u << 10)
/* Least bytes in the large rows of a batch. Below that, two more syncs and a level-0 file cost more than they save. */
#define LARGE_BYTES (8u << 20)
#define SMALL_ROWS_BETWEEN 8u /* so many small rows (ends of values) between large ones stay in the same file */
#define FILES_MAX 16u         /* a file on level 0 makes reading slower, however small it is */
/* Fewer bytes in adjacent large rows get no file of their own, since it would stay for good. */
#define RUN_BYTES_MIN (1u << 20)
#define SEEKS_MAX 16u /* For each batch. A value that is written in place has older keys everywhere. */
#define FILE_NAME_BYTES 32u
/* This empty file marks an ingestion until it has succeeded. RocksDB syncs the directory before its MANIFEST. */
#define INGESTING "ingesting"

struct part {
    size_t first, n; /* a range of the batch's changes */
};

static bool is_large(const struct table_change *c) { return c->value.len >= LARGE_ROW_BYTES; }

/* An SST file needs unique keys in order. A range deletion could overlap another file. */
static bool may_be_files(const struct table_change *changes, size_t n)
{
    uint64_t large = 0;
    for (size_t i = 0; i < n; i++) {
        if (changes[i].kind == TABLE_DELETE_RANGE || (i && bytes_cmp(changes[i - 1].key, changes[i].key) >= 0))
            return false;
        large += is_large(&changes[i]) ? changes[i].value.len : 0;
    }
    return large >= LARGE_BYTES;
}

/* The end of the large rows that begin at `first`. */
static size_t run_end(const struct table_change *changes, size_t n, size_t first)
{
    size_t end = first + 1;
    for (size_t i = end; i < n && i - end <= SMALL_ROWS_BETWEEN; i++)
        end = is_large(&changes[i]) ? i + 1 : end;
    return end;
}

/* Shortens a run so that the table has no key between its rows. Such keys are of another value that grows at the same
 * time, or of a chunk that two batches share. The file would have to lie above theirs, and the next one above this. */
static size_t end_before_older_key(struct table_rocks *t, const struct table_change *changes, size_t first, size_t end)
{
    struct buf older = {0};
    if (end - first > 1 && !table_rocks_first_key(t, changes[first].key, changes[end - 1].key, &older))
        while (end - first > 1 && bytes_cmp(changes[end - 1].key, buf_bytes(&older)) >= 0)
            end--;
    buf_release(&older);
    return end;
}

static bool deserves_a_file(const struct table_change *changes, size_t first, size_t end)
{
    uint64_t bytes = 0;
    for (size_t i = first; i < end; i++)
        bytes += changes[i].value.len;
    return bytes >= RUN_BYTES_MIN;
}

/* Each long run is a part, and so is all between two runs. Returns their number. 0: there are more than FILES_MAX. */
static size_t parts_of(struct table_rocks *t, const struct table_change *changes, size_t n,
                       struct part parts[FILES_MAX])
{
    size_t n_parts = 0, seeks = 0;
    bool after_run = true;
    for (size_t at = 0, end; at < n; at = end) {
        end = is_large(&changes[at]) ? run_end(changes, n, at) : at + 1;
        if (deserves_a_file(changes, at, end) && seeks++ < SEEKS_MAX)
            end = end_before_older_key(t, changes, at, end);
        bool is_run = deserves_a_file(changes, at, end);
        if (is_run || after_run) {
            if (n_parts == FILES_MAX)
                return 0;
            parts[n_parts++] = (struct part){.first = at};
        }
        parts[n_parts - 1].n += end - at;
        after_run = is_run;
    }
    return n_parts;
}

static void write_file(struct table_rocks *t, const char *path, const struct table_change *changes, size_t n,
                       char **text)
{
    rocksdb_envoptions_t *env = rocksdb_envoptions_create();
    rocksdb_sstfilewriter_t *w = rocksdb_sstfilewriter_create(env, t->options);
    /* A leftover may be a hard link to a live file of the table, so it must not be overwritten. */
    (void)remove(path);
    rocksdb_sstfilewriter_open(w, path, text);
    for (const struct table_change *c = changes; !*text && c < changes + n; c++)
        if (c->kind == TABLE_PUT)
            rocksdb_sstfilewriter_put(w, (const char *)c->key.data, c->key.len, (const char *)c->value.data,
                                      c->value.len, text);
        else
            rocksdb_sstfilewriter_delete(w, (const char *)c->key.data, c->key.len, text);
    if (!*text)
        rocksdb_sstfilewriter_finish(w, text);
    rocksdb_sstfilewriter_destroy(w);
    rocksdb_envoptions_destroy(env);
}

static char *named_path_new(const struct table_rocks *t, const char *name)
{
    size_t room = strlen(t->dir) + FILE_NAME_BYTES;
    char *path = mem_alloc(room);
    snprintf(path, room, "%s/%s", t->dir, name);
    return path;
}

static char *path_new(const struct table_rocks *t, size_t part)
{
    char name[FILE_NAME_BYTES];
    snprintf(name, sizeof(name), "batch-%zu", part);
    return named_path_new(t, name);
}

enum rgkv_err table_rocks_file_make(const struct table_rocks *t, const char *name, uint64_t bytes)
{
    char *path = named_path_new(t, name);
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    int error = fd < 0 ? errno : bytes ? posix_fallocate(fd, 0, (off_t)bytes) : 0;
    if (fd >= 0)
        close(fd);
    enum rgkv_err err = error ? disk_error_of(error, path) : RGKV_OK;
    mem_free(path);
    return err == RGKV_NOT_FOUND ? RGKV_DAMAGED : err;
}

void table_rocks_file_remove(const struct table_rocks *t, const char *name)
{
    char *path = named_path_new(t, name);
    (void)remove(path);
    mem_free(path);
}

/* If N.sst is missing, RocksDB also tries LevelDB's name N.ldb, so the error may have either suffix. */
bool table_rocks_lost_ingestion(const struct table_rocks *t, const char *error)
{
    if (!strstr(error, "No such file") || (!strstr(error, ".sst") && !strstr(error, ".ldb")))
        return false;
    char *path = named_path_new(t, INGESTING);
    bool marked = access(path, F_OK) == 0;
    mem_free(path);
    return marked;
}

void table_rocks_remove_leftovers(const struct table_rocks *t)
{
    for (size_t i = 0; i < FILES_MAX; i++) {
        char *path = path_new(t, i);
        (void)remove(path);
        mem_free(path);
    }
    table_rocks_file_remove(t, INGESTING);
    table_rocks_file_remove(t, TABLE_ROCKS_RESERVE);
}

static enum rgkv_err take_files(struct table_rocks *t, const char *const *paths, size_t n)
{
    char *text = NULL;
    enum rgkv_err err = table_rocks_file_make(t, INGESTING, 0);
    if (!err)
        err = table_rocks_check(t);
    if (err)
        return err;
    rocksdb_ingestexternalfileoptions_t *o = rocksdb_ingestexternalfileoptions_create();
    rocksdb_ingestexternalfileoptions_set_move_files(o, 1);
    rocksdb_ingest_external_file(t->db, paths, n, o, &text);
    rocksdb_ingestexternalfileoptions_destroy(o);
    if (!text)
        table_rocks_file_remove(t, INGESTING);
    table_rocks_unflushed_prune(t); /* A deleted range that is older than these files must not be replayed over them. */
    return table_rocks_change_failed(t, text);
}

bool table_rocks_write_files(struct table_rocks *t, const struct table_change *changes, size_t n,
                             enum rgkv_err *ret_err)
{
    struct part parts[FILES_MAX];
    char *paths[FILES_MAX], *text = NULL;
    size_t n_parts = may_be_files(changes, n) ? parts_of(t, changes, n, parts) : 0;
    if (!n_parts)
        return false;
    for (size_t i = 0; i < n_parts; i++) {
        paths[i] = path_new(t, i);
        if (!text)
            write_file(t, paths[i], changes + parts[i].first, parts[i].n, &text);
    }
    *ret_err = text ? table_rocks_failed(text, NULL) : take_files(t, (const char *const *)paths, n_parts);
    for (size_t i = 0; i < n_parts; i++) {
        (void)remove(paths[i]);
        mem_free(paths[i]);
    }
    return true;
}
