#include "fuse/open/replaced.h"

#define SLOTS 64u
#define VALID_US 1000000u
/* The mount does not learn of a retry that ends with ENOENT. A busy machine may delay the others for seconds. */
#define RETRY_US 10000000u

struct replaced_retry {
    uint64_t missed_us; /* 0: the slot is free. */
    int tid;
    uint64_t dir_id;
    char name[KEY_COMPONENT_BYTES_MAX + 1];
    struct replaced_version version;
};

/* Directories and files are hashed by number, and the newer entry wins a slot. */
struct replaced {
    struct replaced_dir {
        uint64_t id, missed_us;
    } dirs[SLOTS];
    struct replaced_file {
        struct replaced_version version;
        uint64_t fetched_us;
    } files[SLOTS];
    struct replaced_retry retries[SLOTS];
};

static void version_set(struct replaced_version *v, const struct kv_attr *a, struct bytes head)
{
    v->attr = *a;
    buf_clear(&v->head);
    buf_put(&v->head, head);
}

void replaced_missed(struct mount *m, const struct inode *n)
{
    const struct inode *dir = inode_parent(n);
    if (!dir)
        return;
    if (!m->replaced)
        m->replaced = mem_zalloc(sizeof *m->replaced);
    m->replaced->dirs[dir->id % SLOTS] = (struct replaced_dir){.id = dir->id, .missed_us = mount_now_us(m)};
}

bool replaced_expected(const struct mount *m, const struct inode *dir)
{
    const struct replaced_dir *d = m->replaced ? &m->replaced->dirs[dir->id % SLOTS] : NULL;
    return d && d->id == dir->id && mount_now_us(m) - d->missed_us < VALID_US;
}

void replaced_remember(struct mount *m, const struct kv_attr *a, struct bytes head)
{
    struct replaced_file *f = &m->replaced->files[a->ino % SLOTS];
    version_set(&f->version, a, head);
    f->fetched_us = mount_now_us(m);
}

const struct replaced_version *replaced_find(const struct mount *m, uint64_t ino)
{
    const struct replaced_file *f = m->replaced ? &m->replaced->files[ino % SLOTS] : NULL;
    return f && f->version.attr.ino == ino && mount_now_us(m) - f->fetched_us < VALID_US ? &f->version : NULL;
}

void replaced_free(struct replaced *r)
{
    for (unsigned i = 0; r && i < SLOTS; i++) {
        buf_release(&r->files[i].version.head);
        buf_release(&r->retries[i].version.head);
    }
    mem_free(r);
}

/* ---- retries ---- */

void replaced_retry_begin(struct mount *m, int tid, const struct inode *n)
{
    const struct inode *dir = inode_parent(n);
    if (!dir)
        return;
    replaced_retry_end(m, tid);
    struct replaced_retry *oldest = m->replaced->retries;
    for (unsigned i = 1; i < SLOTS; i++)
        if (m->replaced->retries[i].missed_us < oldest->missed_us)
            oldest = &m->replaced->retries[i];
    buf_release(&oldest->version.head);
    *oldest = (struct replaced_retry){.missed_us = mount_now_us(m), .tid = tid, .dir_id = dir->id};
    snprintf(oldest->name, sizeof oldest->name, "%s", inode_name(n));
}

struct replaced_retry *replaced_retry_of(const struct mount *m, int tid, const struct inode *dir, const char *name)
{
    for (unsigned i = 0; dir && m->replaced && i < SLOTS; i++) {
        struct replaced_retry *r = &m->replaced->retries[i];
        if (r->missed_us && r->tid == tid && r->dir_id == dir->id && !strcmp(r->name, name) &&
            mount_now_us(m) - r->missed_us < RETRY_US)
            return r;
    }
    return NULL;
}

void replaced_retry_remember(struct replaced_retry *r, const struct kv_attr *a, struct bytes head)
{
    version_set(&r->version, a, head);
}

const struct replaced_version *replaced_retry_find(const struct replaced_retry *r, uint64_t ino)
{
    return ino && r->version.attr.ino == ino ? &r->version : NULL;
}

/* Threads of another pid namespace all have the id 0, so the open of one says nothing about the retry of another. */
void replaced_retry_end(struct mount *m, int tid)
{
    for (unsigned i = 0; tid && m->replaced && i < SLOTS; i++)
        if (m->replaced->retries[i].tid == tid)
            m->replaced->retries[i].missed_us = 0;
}
