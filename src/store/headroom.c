/* A *loan* frees a part of the headroom for one write. Other writers may take that space meanwhile, so a loan begins
 * small, and doubles. */
#include "store/headroom.h"

#include <pthread.h>

#include "base/disk_marks.h"
#include "store/padding.h"

#define STEP_BYTES (64u << 10)

struct headroom {
    pthread_mutex_t lock;
    struct vfs *vfs;
    const char *dir;
    struct vfs_file *file; /* NULL: not open yet. */
    uint64_t wanted_bytes;
    bool allocated; /* This process has allocated the file. */
    unsigned borrowers;
};

struct headroom *headroom_new(struct vfs *v, const char *dir)
{
    struct headroom *h = mem_alloc(sizeof(*h));
    *h = (struct headroom){.vfs = v, .dir = dir};
    pthread_mutex_init(&h->lock, NULL);
    return h;
}

void headroom_free(struct headroom *h)
{
    if (h->file)
        h->vfs->ops->close(h->file);
    pthread_mutex_destroy(&h->lock);
    mem_free(h);
}

static uint64_t held_bytes(const struct headroom *h) { return h->file ? h->vfs->ops->size(h->file) : 0; }

/* Opens the file if necessary, and returns the disk's free space. A failure counts as no space. */
static uint64_t measure(struct headroom *h)
{
    char path[VFS_PATH_BYTES];
    uint64_t free_bytes, total_bytes;
    if (h->vfs->ops->free_space(h->vfs, h->dir, &free_bytes, &total_bytes))
        return 0;
    h->wanted_bytes = disk_headroom_bytes(total_bytes);
    vfs_path(path, h->dir, HEADROOM_NAME);
    enum rgkv_err err = h->file ? RGKV_OK : h->vfs->ops->open(h->vfs, path, false, &h->file);
    if (err == RGKV_NOT_FOUND)
        err = h->vfs->ops->open(h->vfs, path, true, &h->file);
    return err ? 0 : free_bytes;
}

/* Takes only the space that is reported as free: ZFS accepts more, and then stays full after the next loan. */
static void grow_by_writing(struct headroom *h)
{
    uint64_t len = held_bytes(h) + measure(h) / STEP_BYTES * STEP_BYTES;
    if (len > held_bytes(h) && !padding_write(h->vfs, h->file, MIN(len, h->wanted_bytes)))
        (void)h->vfs->ops->sync(h->file);
}

/* Grows the file towards `wanted_bytes`, as far as the disk has space. */
static void grow(struct headroom *h)
{
    for (uint64_t step = HEADROOM_BYTES_MAX; h->file && step >= STEP_BYTES && held_bytes(h) < h->wanted_bytes;) {
        enum rgkv_err err = padding_allocate(h->vfs, h->file, MIN(held_bytes(h) + step, h->wanted_bytes));
        if (err == RGKV_NOT_PERMITTED) {
            grow_by_writing(h);
            return;
        }
        if (err)
            step /= 2;
    }
}

/* In a copied data directory the file may be sparse, so each process allocates it anew. The file grows only if twice
 * its size is free: some file systems release a loan's space late, and the write that waits for that space must get
 * it. A small disk is measured each time, because the size of a ZFS dataset follows the free space of its pool. */
void headroom_fill(struct headroom *h)
{
    pthread_mutex_lock(&h->lock);
    bool is_due = !h->borrowers && (!h->allocated || held_bytes(h) < HEADROOM_BYTES_MAX);
    uint64_t free_bytes = is_due ? measure(h) : 0;
    if (free_bytes > 2 * h->wanted_bytes) {
        h->allocated = h->allocated || !h->vfs->ops->truncate(h->file, 0);
        grow(h);
    }
    pthread_mutex_unlock(&h->lock);
}

static void begin_loan(struct headroom *h)
{
    pthread_mutex_lock(&h->lock);
    h->borrowers++;
    measure(h);
    pthread_mutex_unlock(&h->lock);
}

/* Returns false if nothing is left of the share. */
static bool lend(struct headroom *h, enum headroom_share share, uint64_t bytes)
{
    pthread_mutex_lock(&h->lock);
    uint64_t held = held_bytes(h), kept = share == HEADROOM_HALF ? h->wanted_bytes / 2 : 0;
    if (held > kept) /* A full ZFS reports an error, but frees the space. */
        (void)h->vfs->ops->truncate(h->file, held - MIN(bytes, held - kept));
    bool lent = held_bytes(h) < held;
    pthread_mutex_unlock(&h->lock);
    return lent;
}

static void end_loan(struct headroom *h)
{
    pthread_mutex_lock(&h->lock);
    if (!--h->borrowers)
        grow(h);
    pthread_mutex_unlock(&h->lock);
}

enum rgkv_err headroom_run(struct headroom *h, enum headroom_share share, enum rgkv_err (*write)(void *arg), void *arg)
{
    enum rgkv_err err = write(arg);
    if (err != RGKV_NO_SPACE || share == HEADROOM_NONE)
        return err;
    begin_loan(h);
    for (uint64_t bytes = STEP_BYTES; err == RGKV_NO_SPACE && lend(h, share, bytes); bytes *= 2)
        err = write(arg);
    end_loan(h);
    return err;
}
