/* The file is unlinked, so a node that restarts on a full disk finds the space free, and so does an older release. */
#include "store/ballast.h"

#include <pthread.h>

#include "base/disk_marks.h"
#include "store/padding.h"

struct ballast {
    pthread_mutex_t lock;
    struct vfs *vfs;
    const char *dir;
    struct vfs_file *file; /* NULL: the space is not held. */
    uint64_t wanted_bytes; /* The size that `file` is to reach. */
    uint64_t not_before_us;
};

struct ballast *ballast_new(struct vfs *v, const char *dir)
{
    struct ballast *b = mem_alloc(sizeof(*b));
    *b = (struct ballast){.vfs = v, .dir = dir};
    pthread_mutex_init(&b->lock, NULL);
    return b;
}

static void drop(struct ballast *b, uint64_t now_us)
{
    if (b->file)
        b->vfs->ops->close(b->file);
    b->file = NULL;
    b->not_before_us = now_us + BALLAST_PAUSE_US;
}

void ballast_free(struct ballast *b)
{
    drop(b, 0);
    pthread_mutex_destroy(&b->lock);
    mem_free(b);
}

static void allocate(struct ballast *b, uint64_t bytes, uint64_t now_us)
{
    char path[VFS_PATH_BYTES];
    vfs_path(path, b->dir, "ballast");
    b->wanted_bytes = bytes;
    enum rgkv_err err = vfs_create_over(b->vfs, path, &b->file);
    err = err ? err : b->vfs->ops->unlink(b->vfs, path);
    err = err ? err : padding_allocate(b->vfs, b->file, bytes);
    if (err && err != RGKV_NOT_PERMITTED)
        drop(b, now_us);
}

static uint64_t unwritten_bytes(const struct ballast *b)
{
    return b->file ? b->wanted_bytes - b->vfs->ops->size(b->file) : 0;
}

void ballast_fill(struct ballast *b, uint64_t now_us)
{
    pthread_mutex_lock(&b->lock);
    uint64_t step = MIN(unwritten_bytes(b), BALLAST_STEP_BYTES);
    if (step && padding_write(b->vfs, b->file, b->vfs->ops->size(b->file) + step))
        drop(b, now_us);
    pthread_mutex_unlock(&b->lock);
}

enum rgkv_err ballast_measure(struct ballast *b, uint64_t now_us, uint64_t *ret_free, uint64_t *ret_total)
{
    pthread_mutex_lock(&b->lock);
    enum rgkv_err err = b->vfs->ops->free_space(b->vfs, b->dir, ret_free, ret_total);
    if (!err)
        *ret_free -= MIN(*ret_free, unwritten_bytes(b));
    if (!err && !b->file && *ret_free < disk_mark_bytes(*ret_total, MARK_BALLAST)) {
        uint64_t bytes = disk_ballast_bytes(*ret_total);
        *ret_free -= MIN(*ret_free, bytes);
        if (*ret_free >= disk_low_water_bytes(*ret_total) && now_us >= b->not_before_us)
            allocate(b, bytes, now_us);
    }
    pthread_mutex_unlock(&b->lock);
    return err;
}

void ballast_release(struct ballast *b, uint64_t now_us)
{
    pthread_mutex_lock(&b->lock);
    drop(b, now_us);
    pthread_mutex_unlock(&b->lock);
}
