/* The notes of store/garbage.h for a RocksDB table: their lock, their file, and the compactions that they ask for.
 *
 * The file is written right after the batch with the deletions. A crash before that nearly always loses the batch, too,
 * and the log brings it again. Other releases ignore the file; notes that they have outdated are measured again. */
#include "store/rocks/internal.h"

#include <dirent.h>
#include <stdatomic.h>
#include <sys/stat.h>
#include <utlist.h>

#include "store/garbage.h"
#include "store/smallfile.h"

#define UNSAVED_BYTES_MIN (4u << 20) /* A crash may forget so much garbage, … */
#define UNSAVED_BYTES_PER_NOTE 4096u /* … or this for each note, so that writing the file costs little beside it. */
#define PIECE_FILES 4u               /* One call compacts about so many table files, … */
#define BUSY_PIECE_UPPERS 2u         /* … or so many times the upper levels, if it may have to rewrite those. */
#define LISTED_FILES_MAX 1024u       /* With more files, compactions take too small a share to be measured. */
#define PREALLOCATED_BYTES_MIN (1u << 20)

struct table_rocks_garbage {
    pthread_mutex_t lock; /* Taken before `in_use`, and never together with `writing`. */
    struct garbage notes;
    uint64_t unsaved_bytes; /* Of garbage that came or went since the file was written. */
    atomic_bool any;        /* The loop reads this without the lock. */
    struct vfs *vfs;
    struct buf path;
    struct table_rocks_returning returning; /* As last measured, … */
    uint64_t returning_version;             /* … with this version of the table's files. 0: the notes have changed. */
    _Atomic uint64_t returning_bytes;       /* returning.dead_bytes, for the loop. */
};

/* A failure costs no row. The next change tries again. */
static void save(struct table_rocks_garbage *g)
{
    struct buf content = {0};
    garbage_encode(&g->notes, &content);
    if (!small_file_write(g->vfs, (const char *)g->path.data, buf_bytes(&content), NULL))
        g->unsaved_bytes = 0;
    buf_release(&content);
}

static void changed(struct table_rocks_garbage *g, uint64_t bytes)
{
    /* Only another call of garbage_choose() ends the deferral of level 0. So `any` stays set during the deferral, even
     * if RocksDB has compacted the garbage meanwhile. */
    g->any = garbage_bytes(&g->notes) >= GARBAGE_BYTES_MIN || g->notes.overwrites.go_on;
    g->unsaved_bytes += bytes;
    g->returning_version = bytes ? 0 : g->returning_version;
    if (bytes && g->unsaved_bytes >= MAX(UNSAVED_BYTES_MIN, g->notes.n * UNSAVED_BYTES_PER_NOTE))
        save(g);
}

void table_rocks_garbage_open(struct table_rocks *t)
{
    struct table_rocks_garbage *g = t->garbage = mem_zalloc(sizeof(*g));
    struct buf content = {0};
    pthread_mutex_init(&g->lock, NULL);
    g->notes = (struct garbage){.table = &t->table,
                                .file_bytes = rocksdb_options_get_target_file_size_base(t->options),
                                .upper_bytes = 2 * rocksdb_options_get_max_bytes_for_level_base(t->options)};
    prng_init(&g->notes.prng, 0);
    g->vfs = vfs_posix_new();
    buf_printf(&g->path, "%s/garbage", t->dir);
    if (!small_file_read(g->vfs, buf_string(&g->path), &content, NULL))
        garbage_decode(&g->notes, buf_bytes(&content));
    buf_release(&content);
    changed(g, 0);
}

void table_rocks_garbage_close(struct table_rocks *t)
{
    struct table_rocks_garbage *g = t->garbage;
    if (!g)
        return;
    if (g->unsaved_bytes >= GARBAGE_BYTES_MIN)
        save(g);
    garbage_release(&g->notes);
    vfs_posix_free(g->vfs);
    buf_release(&g->path);
    pthread_mutex_destroy(&g->lock);
    mem_free(g);
}

void table_rocks_garbage_note(struct table_rocks *t, const struct table_change *changes, size_t n)
{
    struct table_rocks_garbage *g = t->garbage;
    pthread_mutex_lock(&g->lock);
    changed(g, garbage_add_batch(&g->notes, changes, n));
    pthread_mutex_unlock(&g->lock);
}

bool table_rocks_has_garbage(struct table *t) { return table_rocks_of(t)->garbage->any; }

/* A short note needs no list of all files. */
static void piece_end(struct table_rocks *t, const struct garbage_note *note, bool space_is_short, struct buf *end)
{
    const struct garbage *notes = &t->garbage->notes;
    bool busy = !space_is_short && !garbage_is_quiet(notes);
    uint64_t bytes = busy ? BUSY_PIECE_UPPERS * notes->upper_bytes : PIECE_FILES * notes->file_bytes;
    if (!space_is_short && note->bytes <= bytes)
        buf_set(end, buf_bytes(&note->to));
    else
        table_rocks_piece_end(t, buf_bytes(&note->from), buf_bytes(&note->to), bytes, end);
}

/* Sets g->notes.taken, or returns false. A compaction keeps the rows that a snapshot of the table can see. */
static bool take_piece(struct table_rocks *t, enum table_pressure pressure, uint64_t now_us)
{
    const bool space_is_short = pressure != TABLE_HAS_ROOM;
    struct garbage *notes = &t->garbage->notes;
    struct buf end = {0};
    pthread_rwlock_rdlock(&t->in_use);
    bool may = t->db && (space_is_short || !table_rocks_property(t, "rocksdb.num-snapshots"));
    const struct garbage_note *note = may ? garbage_choose(notes, space_is_short, now_us) : NULL;
    if (may && !note && pressure == TABLE_DISK_FULL)
        note = garbage_last_resort(notes);
    if (note) {
        piece_end(t, note, space_is_short, &end);
        garbage_take(notes, note, buf_bytes(&end));
    }
    pthread_rwlock_unlock(&t->in_use);
    buf_release(&end);
    return note;
}

static bool trims_have_ended(struct table_rocks_shared *s)
{
    pthread_mutex_lock(&s->lock);
    bool ended = s->trims_end;
    pthread_mutex_unlock(&s->lock);
    return ended;
}

/* RocksDB flushes by itself if the write buffers have keys of the range. Any other flush makes a file on level 0 that
 * spans all keys, and each piece would rewrite level 1 for it. A full disk is noticed sooner by a flush. */
static enum rgkv_err trim_piece(struct table_rocks *t, const struct garbage_note *piece, bool space_is_short)
{
    struct bytes from = buf_bytes(&piece->from), to = buf_bytes(&piece->to);
    return space_is_short ? table_rocks_trim(&t->table, from, to) : table_rocks_rewrite(t, from, to);
}

enum rgkv_err table_rocks_trim_garbage(struct table *table, enum table_pressure pressure, uint64_t now_us,
                                       bool *ret_compacted)
{
    struct table_rocks *t = table_rocks_of(table);
    struct table_rocks_garbage *g = t->garbage;
    const struct garbage_note *piece = &g->notes.taken;
    pthread_mutex_lock(&g->lock);
    bool taken = take_piece(t, pressure, now_us);
    pthread_mutex_unlock(&g->lock);
    enum rgkv_err err = taken ? trim_piece(t, piece, pressure != TABLE_HAS_ROOM) : RGKV_OK;
    *ret_compacted = taken && !err && !trims_have_ended(t->shared);
    pthread_mutex_lock(&g->lock);
    uint64_t gone = *ret_compacted ? piece->dead_bytes : 0;
    if (taken)
        garbage_taken_ends(&g->notes, *ret_compacted);
    changed(g, gone);
    bool overwrites_go_on = g->notes.overwrites.go_on;
    pthread_mutex_unlock(&g->lock);
    table_rocks_levels_defer(t, overwrites_go_on);
    return err;
}

/* ---- the space that will return ---- */

uint64_t table_rocks_uncounted_bytes(struct table *t, struct bytes from, struct bytes to)
{
    struct table_rocks_garbage *g = table_rocks_of(t)->garbage;
    pthread_mutex_lock(&g->lock);
    uint64_t bytes = garbage_uncounted_bytes(&g->notes, from, to);
    pthread_mutex_unlock(&g->lock);
    return bytes;
}

/* RocksDB allocates the whole size of a file before it writes the file. */
static uint64_t table_file_bytes(DIR *dir, const char *name)
{
    struct stat st;
    size_t digits = strspn(name, "0123456789");
    if (!digits || strcmp(name + digits, ".sst") != 0 || fstatat(dirfd(dir), name, &st, 0))
        return 0;
    uint64_t size = (uint64_t)st.st_size, allocated = (uint64_t)st.st_blocks * S_BLKSIZE;
    return allocated > size + PREALLOCATED_BYTES_MIN ? allocated : size;
}

/* RocksDB reports neither the output of a running compaction nor the replaced files that it has yet to remove. So this
 * lists the directory, and subtracts the live files. */
static uint64_t compaction_bytes(struct table_rocks *t)
{
    uint64_t live = table_rocks_property(t, "rocksdb.live-sst-files-size"), all = 0;
    DIR *dir = live / t->garbage->notes.file_bytes < LISTED_FILES_MAX ? opendir(t->dir) : NULL;
    if (!dir)
        return 0;
    for (const struct dirent *e; (e = readdir(dir));)
        all += table_file_bytes(dir, e->d_name);
    closedir(dir);
    return all - MIN(all, live);
}

static void measure_returning(struct table_rocks *t)
{
    struct table_rocks_garbage *g = t->garbage;
    uint64_t version = table_rocks_property(t, "rocksdb.current-super-version-number");
    bool is_current = version == g->returning_version;
    if (!is_current)
        g->returning.dead_bytes = garbage_returning_bytes(&g->notes);
    if (!is_current || g->returning.compaction_bytes || table_rocks_property(t, "rocksdb.num-running-compactions"))
        g->returning.compaction_bytes = compaction_bytes(t);
    g->returning_version = version;
    g->returning_bytes = g->returning.dead_bytes;
}

uint64_t table_rocks_returning_bytes(struct table *t) { return table_rocks_of(t)->garbage->returning_bytes; }

/* A table that is being opened again holds `in_use` and waits for the list's lock, so it is left out. */
struct table_rocks_returning table_rocks_returning(struct table_rocks_shared *s)
{
    struct table_rocks_returning sum = {0};
    struct table_rocks *t;
    pthread_mutex_lock(&s->lock);
    DL_FOREACH(s->tables, t) {
        if (pthread_rwlock_tryrdlock(&t->in_use))
            continue;
        pthread_mutex_lock(&t->garbage->lock);
        measure_returning(t);
        sum.dead_bytes += t->garbage->returning.dead_bytes;
        sum.compaction_bytes += t->garbage->returning.compaction_bytes;
        pthread_mutex_unlock(&t->garbage->lock);
        pthread_rwlock_unlock(&t->in_use);
    }
    pthread_mutex_unlock(&s->lock);
    return sum;
}
