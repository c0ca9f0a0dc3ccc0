#include "fuse/open/replaced.h"

#define SLOTS 64u
#define VALID_US 1000000u

/* The tables are hashed by number, and the newer entry wins a slot. */
struct replaced {
    struct replaced_dir {
        uint64_t id, missed_us;
    } dirs[SLOTS];
    struct replaced_file {
        struct kv_attr attr;
        struct buf head;
        uint64_t fetched_us;
    } files[SLOTS];
    struct replaced_attempt {
        int tid;
        uint64_t missed_us;
    } attempts[SLOTS];
};

void replaced_missed(struct mount *m, const struct inode *n)
{
    const struct inode *dir = inode_parent(n);
    if (!dir)
        return;
    if (!m->replaced)
        m->replaced = mem_zalloc(sizeof *m->replaced);
    m->replaced->dirs[dir->id % SLOTS] = (struct replaced_dir){.id = dir->id, .missed_us = mount_now_us(m)};
}

bool replaced_note_attempt(struct mount *m, int tid)
{
    if (!m->replaced)
        return false;
    struct replaced_attempt *a = &m->replaced->attempts[(unsigned)tid % SLOTS];
    bool repeated = a->tid == tid && mount_now_us(m) - a->missed_us < VALID_US;
    *a = (struct replaced_attempt){tid, mount_now_us(m)};
    return repeated;
}

void replaced_end_attempts(struct mount *m, int tid)
{
    struct replaced_attempt *a = m->replaced ? &m->replaced->attempts[(unsigned)tid % SLOTS] : NULL;
    if (a && a->tid == tid)
        *a = (struct replaced_attempt){0};
}

bool replaced_expected(const struct mount *m, const struct inode *dir)
{
    const struct replaced_dir *d = m->replaced ? &m->replaced->dirs[dir->id % SLOTS] : NULL;
    return d && d->id == dir->id && mount_now_us(m) - d->missed_us < VALID_US;
}

void replaced_remember(struct mount *m, const struct kv_attr *a, struct bytes head)
{
    struct replaced_file *f = &m->replaced->files[a->ino % SLOTS];
    f->attr = *a;
    f->fetched_us = mount_now_us(m);
    buf_clear(&f->head);
    buf_put(&f->head, head);
}

bool replaced_find(const struct mount *m, uint64_t ino, struct kv_attr *ret_a, struct bytes *ret_head)
{
    const struct replaced_file *f = m->replaced ? &m->replaced->files[ino % SLOTS] : NULL;
    if (!f || f->attr.ino != ino || mount_now_us(m) - f->fetched_us >= VALID_US)
        return false;
    *ret_a = f->attr;
    *ret_head = buf_bytes(&f->head);
    return true;
}

void replaced_free(struct replaced *r)
{
    for (unsigned i = 0; r && i < SLOTS; i++)
        buf_release(&r->files[i].head);
    mem_free(r);
}
