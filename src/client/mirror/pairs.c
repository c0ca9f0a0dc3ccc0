/* Preserves hard links: maps the inodes of the source one to one onto those of the target. */
#include "client/mirror/tasks.h"

void place_set(struct place *p, const struct task *t)
{
    p->dir = t->parent->ino;
    volume_hold(t->m->volume, p->dir);
    buf_set(&p->name, t->name);
}

void place_release(struct mirror *m, struct place *p)
{
    if (p->dir)
        volume_forget(m->volume, p->dir, 1);
    buf_release(&p->name);
}

struct pair *pair_find(const struct task *t)
{
    struct pair *p;
    HASH_FIND(by_source, t->m->by_source, &t->source.ino, sizeof p->source, p);
    return p;
}

struct pair *pair_get(const struct task *t)
{
    struct pair *p = pair_find(t);
    if (p)
        return p;
    p = mem_zalloc(sizeof *p);
    p->source = t->source.ino;
    HASH_ADD(by_source, t->m->by_source, source, sizeof p->source, p);
    return p;
}

bool pair_claim(const struct task *t, uint64_t target)
{
    struct pair *p = pair_find(t), *other;
    if (p && p->target)
        return p->target == target;
    HASH_FIND(by_target, t->m->by_target, &target, sizeof target, other);
    if (other)
        return false;
    p = pair_get(t);
    p->target = target;
    place_set(&p->place, t);
    HASH_ADD(by_target, t->m->by_target, target, sizeof p->target, p);
    return true;
}

void pairs_free(struct mirror *m)
{
    struct pair *p = m->by_source;
    HASH_CLEAR(by_target, m->by_target);
    HASH_CLEAR(by_source, m->by_source);
    for (struct pair *next; p; p = next) {
        next = p->by_source.next;
        place_release(m, &p->place);
        mem_free(p);
    }
}
