#include "fuse/shared/open/replaced.h"

#define SLOTS 64u
#define VALID_US 1000000u

/* Directories and files are hashed by number, and the newer entry wins a slot. */
struct replaced {
    struct replaced_dir {
        uint64_t id, missed_us;
    } dirs[SLOTS];
    struct replaced_file {
        struct fetched_version version;
        uint64_t fetched_us;
    } files[SLOTS];
};

static void version_set(struct fetched_version *v, const struct kv_attr *a, struct bytes head)
{
    v->attr = *a;
    buf_clear(&v->head);
    buf_put(&v->head, head);
}

static struct replaced *table_of(struct mount *m)
{
    if (!m->shared->replaced)
        m->shared->replaced = mem_zalloc(sizeof *m->shared->replaced);
    return m->shared->replaced;
}

void replaced_missed(struct mount *m, const struct inode *n)
{
    const struct inode *dir = inode_parent(n);
    if (dir)
        table_of(m)->dirs[dir->id % SLOTS] = (struct replaced_dir){.id = dir->id, .missed_us = mount_now_us(m)};
}

bool replaced_expected(const struct mount *m, const struct inode *dir)
{
    const struct replaced_dir *d = m->shared->replaced ? &m->shared->replaced->dirs[dir->id % SLOTS] : NULL;
    return d && d->id == dir->id && mount_now_us(m) - d->missed_us < VALID_US;
}

void replaced_remember(struct mount *m, struct retry *retry, const struct kv_attr *a, struct bytes head)
{
    struct replaced_file *f = &table_of(m)->files[a->ino % SLOTS];
    version_set(&f->version, a, head);
    f->fetched_us = mount_now_us(m);
    if (retry)
        version_set(&retry->fetched, a, head);
}

const struct fetched_version *replaced_find(const struct mount *m, const struct inode *n)
{
    const struct replaced_file *f = m->shared->replaced ? &m->shared->replaced->files[n->ino % SLOTS] : NULL;
    if (!f || f->version.attr.ino != n->ino || mount_now_us(m) - f->fetched_us >= VALID_US)
        return NULL;
    /* The caller's own lookup may have seen a newer version without fetching it. */
    return f->version.attr.version >= n->last.version ? &f->version : NULL;
}

void replaced_free(struct replaced *r)
{
    for (unsigned i = 0; r && i < SLOTS; i++)
        buf_release(&r->files[i].version.head);
    mem_free(r);
}

struct retry *replaced_retry(const struct call *c, const struct inode *dir, const char *name)
{
    return dir ? retry_of((struct attempt){RETRY_FILE_GONE, call_thread(c), dir->id, name}, mount_now_us(c->m)) : NULL;
}
