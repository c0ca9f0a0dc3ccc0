/* No spare outlasts its process. The renames into the directory are never synced, so after a crash a name there may
 * be a second name of a live segment. A start therefore only unlinks what it finds.
 *
 * The lock is never held during a system call, because commits and the loop take it. */
#include "store/wal/spares.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>

#include "base/disk_marks.h"
#include "base/mutant.h"
#include "base/prng.h"

#define FILES_MAX 64u /* Short logs have small segments. */

struct spare_file {
    uint64_t number, bytes;
};

struct wal_spares {
    struct vfs *vfs;
    char *dir;
    uint64_t bytes_max;
    pthread_mutex_t lock;               /* Guards the fields below. */
    struct spare_file files[FILES_MAX]; /* The oldest first. */
    unsigned n_files, n_arriving;       /* An arriving file is being renamed, and has its place reserved. */
    uint64_t held_bytes;                /* Files, arriving files, and the slack of all logs. */
    uint64_t last_number, reuses;
    bool has_room;
    bool was_used; /* A file was kept or taken since the last sweep. */
    uint64_t used_us, not_before_us;
    struct prng salts;
};

struct wal_spares *wal_spares_new(struct vfs *v, const char *dir, uint64_t segment_bytes, uint64_t seed)
{
    struct wal_spares *s = mem_alloc(sizeof(*s));
    *s = (struct wal_spares){.vfs = v, .dir = mem_strdup(dir), .bytes_max = WAL_SPARES_SEGMENTS * segment_bytes};
    pthread_mutex_init(&s->lock, NULL);
    prng_init(&s->salts, seed);
    (void)v->ops->remove_tree(v, dir);
    return s;
}

void wal_spares_free(struct wal_spares *s)
{
    if (!s)
        return;
    (void)s->vfs->ops->remove_tree(s->vfs, s->dir);
    pthread_mutex_destroy(&s->lock);
    mem_free(s->dir);
    mem_free(s);
}

static void path_of(const struct wal_spares *s, const struct spare_file *f, char path[static VFS_PATH_BYTES])
{
    char name[24];
    snprintf(name, sizeof(name), "%" PRIu64, f->number);
    vfs_path(path, s->dir, name);
}

/* ---- space ---- */

/* Even with all spares, the disk stays far above the marks at which it warns or refuses. */
static bool is_ample(const struct wal_spares *s, uint64_t free_bytes, uint64_t total_bytes)
{
    return free_bytes + s->held_bytes >= disk_mark_bytes(total_bytes, MARK_SPARES) + s->bytes_max;
}

static void delete_files(struct wal_spares *s)
{
    char path[VFS_PATH_BYTES];
    pthread_mutex_lock(&s->lock);
    while (s->n_files) {
        struct spare_file f = s->files[--s->n_files];
        s->held_bytes -= f.bytes;
        pthread_mutex_unlock(&s->lock);
        path_of(s, &f, path);
        (void)s->vfs->ops->unlink(s->vfs, path);
        pthread_mutex_lock(&s->lock);
    }
    pthread_mutex_unlock(&s->lock);
}

void wal_spares_sweep(struct wal_spares *s, uint64_t now_us, uint64_t free_bytes, uint64_t total_bytes)
{
    pthread_mutex_lock(&s->lock);
    s->has_room = is_ample(s, free_bytes, total_bytes) && now_us >= s->not_before_us;
    s->used_us = s->was_used ? now_us : s->used_us;
    s->was_used = false;
    bool must_go = s->n_files && (!s->has_room || now_us >= s->used_us + WAL_SPARES_IDLE_US);
    pthread_mutex_unlock(&s->lock);
    if (must_go)
        delete_files(s);
}

void wal_spares_release(struct wal_spares *s, uint64_t now_us)
{
    pthread_mutex_lock(&s->lock);
    s->has_room = false;
    s->not_before_us = now_us + WAL_SPARES_PAUSE_US;
    pthread_mutex_unlock(&s->lock);
    delete_files(s);
}

uint64_t wal_spares_free_bytes(struct wal_spares *s, uint64_t free_bytes, uint64_t total_bytes)
{
    pthread_mutex_lock(&s->lock);
    if (is_ample(s, free_bytes, total_bytes))
        free_bytes += MIN(s->held_bytes, total_bytes - MIN(total_bytes, free_bytes));
    pthread_mutex_unlock(&s->lock);
    return free_bytes;
}

bool wal_spares_slack_is_due(struct wal_spares *s, uint64_t reused_us, uint64_t now_us)
{
    pthread_mutex_lock(&s->lock);
    bool is_due = !s->has_room || now_us >= reused_us + WAL_SPARES_IDLE_US;
    pthread_mutex_unlock(&s->lock);
    return is_due;
}

void wal_spares_reduce_slack(struct wal_spares *s, uint64_t bytes)
{
    if (!s || !bytes)
        return;
    pthread_mutex_lock(&s->lock);
    ASSERT(bytes <= s->held_bytes);
    s->held_bytes -= bytes;
    pthread_mutex_unlock(&s->lock);
}

/* ---- keeping and taking ---- */

/* The only place that decides whether a segment's bytes may be overwritten. A segment that has had extents is refused
 * (P113): it still has its second link, or the sweep has emptied or unlinked it. */
static bool is_reusable(struct vfs *v, const char *path, uint64_t *ret_bytes)
{
    struct vfs_file *f;
    if (v->ops->open(v, path, false, &f))
        return false;
    bool can_overwrite = v->ops->can_overwrite(f);
    *ret_bytes = v->ops->size(f);
    v->ops->close(f);
    return can_overwrite && *ret_bytes;
}

/* Reserves a place for the file, and numbers it. False: the file is not wanted. */
static bool begin_arrival(struct wal_spares *s, struct spare_file *f)
{
    pthread_mutex_lock(&s->lock);
    bool is_wanted = s->has_room && s->n_files + s->n_arriving < FILES_MAX && s->held_bytes + f->bytes <= s->bytes_max;
    if (is_wanted) {
        s->n_arriving++;
        s->held_bytes += f->bytes;
        s->was_used = true;
        f->number = ++s->last_number;
    }
    pthread_mutex_unlock(&s->lock);
    return is_wanted;
}

static void end_arrival(struct wal_spares *s, const struct spare_file *f, bool has_arrived)
{
    pthread_mutex_lock(&s->lock);
    s->n_arriving--;
    if (has_arrived)
        s->files[s->n_files++] = *f;
    else
        s->held_bytes -= f->bytes;
    pthread_mutex_unlock(&s->lock);
}

bool wal_spares_keep(struct wal_spares *s, const char *path)
{
    struct spare_file f;
    char to[VFS_PATH_BYTES];
    if (!s || !is_reusable(s->vfs, path, &f.bytes) || !begin_arrival(s, &f))
        return false;
    path_of(s, &f, to);
    bool has_arrived = !s->vfs->ops->mkdir(s->vfs, s->dir) && !s->vfs->ops->rename(s->vfs, path, to);
    end_arrival(s, &f, has_arrived);
    return has_arrived;
}

bool wal_spares_take(struct wal_spares *s, struct wal_spare *ret_spare)
{
    if (!s)
        return false;
    pthread_mutex_lock(&s->lock);
    bool has_file = s->n_files && s->has_room;
    if (has_file) {
        path_of(s, &s->files[0], ret_spare->path);
        ret_spare->bytes = s->files[0].bytes;
        ret_spare->salt = prng_next(&s->salts) | 1;
        s->n_files--;
        memmove(s->files, s->files + 1, s->n_files * sizeof(*s->files));
        s->was_used = true;
        s->reuses++;
    }
    pthread_mutex_unlock(&s->lock);
    return has_file;
}

uint64_t wal_spares_reuses(struct wal_spares *s)
{
    pthread_mutex_lock(&s->lock);
    uint64_t reuses = s->reuses;
    pthread_mutex_unlock(&s->lock);
    return reuses;
}
