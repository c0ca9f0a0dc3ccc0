#include "fuse/open/locks.h"

#include <utlist.h>

struct held {
    struct lock lock;
    struct held *prev, *next;
};

struct file_key {
    uint64_t file, kind;
};

struct locked_file {
    struct file_key key;
    struct held *held;         /* grouped by owner, then sorted by offset; NULL only during a change */
    struct lock_wait *waiting; /* the longest waiting first */
    bool released;             /* a lock was released since the waiters last retried */
    UT_hash_handle hh;
};

/* ---- held locks ---- */

static struct locked_file *file_find(const struct locks *t, uint64_t file, enum lock_kind kind)
{
    struct file_key key = {file, kind};
    struct locked_file *f;
    HASH_FIND(hh, t->files, &key, sizeof key, f);
    return f;
}

static struct locked_file *file_new(struct locks *t, uint64_t file, enum lock_kind kind)
{
    struct locked_file *f = mem_zalloc(sizeof *f);
    f->key = (struct file_key){file, kind};
    HASH_ADD(hh, t->files, key, sizeof f->key, f);
    return f;
}

static struct held *hold(struct locks *t, const struct lock *l)
{
    struct held *h = mem_zalloc(sizeof *h);
    h->lock = *l;
    t->held++;
    return h;
}

static void drop(struct locks *t, struct locked_file *f, struct held *h)
{
    DL_DELETE(f->held, h);
    mem_free(h);
    t->held--;
}

static bool overlap(const struct lock *a, const struct lock *b) { return a->first <= b->last && b->first <= a->last; }

static bool touch(const struct lock *a, const struct lock *b)
{
    return a->first - 1 <= b->last && b->first - 1 <= a->last;
}

static bool conflict(const struct lock *want, const struct lock *held)
{
    if (want->type == LOCK_NONE || want->owner == held->owner || !overlap(want, held))
        return false;
    return want->type == LOCK_EXCLUSIVE || held->type == LOCK_EXCLUSIVE;
}

static const struct lock *first_conflict(const struct locked_file *f, const struct lock *want)
{
    const struct held *h;
    for (h = f->held; h && !conflict(want, &h->lock); h = h->next)
        ;
    return h ? &h->lock : NULL;
}

static struct held *first_of(const struct locked_file *f, uint64_t owner)
{
    struct held *h;
    for (h = f->held; h && h->lock.owner != owner; h = h->next)
        ;
    return h;
}

/* Merges an older lock of the same owner into the new one, or cuts it. `old` follows `new` in the list. */
static void merge_or_cut(struct locks *t, struct locked_file *f, struct held *old, struct held *new)
{
    struct lock *o = &old->lock, *n = &new->lock;
    if (o->type == n->type && touch(o, n)) {
        n->first = MIN(n->first, o->first);
        n->last = MAX(n->last, o->last);
        drop(t, f, old);
        return;
    }
    f->released |= overlap(o, n);
    if (o->first < n->first) {
        struct held *left = hold(t, o);
        left->lock.last = MIN(o->last, n->first - 1);
        DL_PREPEND_ELEM(f->held, new, left);
    }
    if (o->last > n->last)
        o->first = MAX(o->first, n->last + 1);
    else
        drop(t, f, old);
}

/* The insertion point: the owner's first lock that does not end before `want` could touch it. NULL: the list's end. */
static struct held *place_of(const struct locked_file *f, const struct lock *want)
{
    struct held *h;
    for (h = first_of(f, want->owner); h && h->lock.owner == want->owner && h->lock.last < want->first - 1; h = h->next)
        ;
    return h;
}

static void take(struct locks *t, struct locked_file *f, const struct lock *want)
{
    struct held *old = place_of(f, want), *new = hold(t, want), *next;
    if (old)
        DL_PREPEND_ELEM(f->held, old, new);
    else
        DL_APPEND(f->held, new);
    for (; old && old->lock.owner == want->owner && old->lock.first - 1 <= new->lock.last; old = next) {
        next = old->next;
        merge_or_cut(t, f, old, new);
    }
    if (want->type == LOCK_NONE)
        drop(t, f, new);
}

/* Unlocking the middle of a lock makes two of it. */
static bool splits(const struct locked_file *f, const struct lock *want)
{
    const struct held *h;
    for (h = first_of(f, want->owner); h && h->lock.owner == want->owner; h = h->next)
        if (h->lock.first < want->first && h->lock.last > want->last)
            return true;
    return false;
}

static bool too_many(const struct locks *t, const struct locked_file *f, const struct lock *want)
{
    return t->held + 2 > LOCKS_HELD_MAX && (want->type != LOCK_NONE || splits(f, want));
}

/* ---- waiters ---- */

/* Follows the chain of waiting owners. The steps are bounded, because the chain may run into another cycle: an owner
 * with several threads may wait for several locks. */
static bool closes_cycle(const struct locks *t, const struct lock *want, const struct lock *other)
{
    for (unsigned left = HASH_CNT(by_owner, t->waiting); other && left; left--) {
        const struct lock_wait *w;
        HASH_FIND(by_owner, t->waiting, &other->owner, sizeof other->owner, w);
        other = w ? first_conflict(w->at, &w->want) : NULL;
        if (other && other->owner == want->owner)
            return true;
    }
    return false;
}

static int try(struct locks *t, struct locked_file *f, const struct lock *want, bool waits)
{
    const struct lock *other = first_conflict(f, want);
    if (other && waits && want->kind == LOCK_RANGES && closes_cycle(t, want, other))
        return EDEADLK;
    if (other)
        return waits ? EINPROGRESS : EAGAIN;
    if (too_many(t, f, want))
        return ENOLCK;
    take(t, f, want);
    return 0;
}

static void wait_begin(struct locks *t, struct locked_file *f, const struct lock *want, struct lock_wait *w)
{
    *w = (struct lock_wait){.want = *want, .at = f};
    DL_APPEND(f->waiting, w);
    if (want->kind == LOCK_RANGES)
        HASH_ADD(by_owner, t->waiting, want.owner, sizeof w->want.owner, w);
}

void locks_cancel(struct locks *t, struct lock_wait *w)
{
    DL_DELETE(w->at->waiting, w);
    if (w->want.kind == LOCK_RANGES)
        HASH_DELETE(by_owner, t->waiting, w);
}

/* A granted lock may be a downgrade, which unblocks further waiters. */
static void retry_waiters(struct locks *t, struct locked_file *f)
{
    while (f->released) {
        struct lock_wait *w, *next;
        f->released = false;
        DL_FOREACH_SAFE(f->waiting, w, next) {
            w->err = try(t, f, &w->want, true);
            if (w->err == EINPROGRESS)
                continue;
            locks_cancel(t, w);
            DL_APPEND(t->ended, w);
        }
    }
}

static void settle(struct locks *t, struct locked_file *f)
{
    retry_waiters(t, f);
    if (f->held)
        return;
    ASSERT(!f->waiting);
    HASH_DELETE(hh, t->files, f);
    mem_free(f);
}

struct lock_wait *locks_ended(struct locks *t)
{
    struct lock_wait *w = t->ended;
    if (w)
        DL_DELETE(t->ended, w);
    return w;
}

/* ---- requests ---- */

int locks_set(struct locks *t, const struct lock *want, struct lock_wait *wait)
{
    struct locked_file *f = file_find(t, want->file, want->kind);
    if (!f && want->type == LOCK_NONE)
        return 0;
    if (!f)
        f = file_new(t, want->file, want->kind);
    struct held *own = want->kind == LOCK_FILES ? first_of(f, want->owner) : NULL;
    if (own && own->lock.type != want->type) {
        f->released = true;
        drop(t, f, own);
    }
    int err = try(t, f, want, wait != NULL);
    if (err == EINPROGRESS)
        wait_begin(t, f, want, wait);
    settle(t, f);
    return err;
}

const struct lock *locks_test(const struct locks *t, const struct lock *want)
{
    const struct locked_file *f = file_find(t, want->file, want->kind);
    if (!f || want->type != LOCK_NONE)
        return f ? first_conflict(f, want) : NULL;
    const struct held *h;
    for (h = first_of(f, want->owner); h && h->lock.owner == want->owner; h = h->next)
        if (overlap(&h->lock, want))
            return &h->lock;
    return NULL;
}

static bool is_owned(const struct lock *l, uint64_t owner) { return l->owner == owner; }
static bool is_through(const struct lock *l, uint64_t through) { return l->through == through; }

static void release_matching(struct locks *t, uint64_t file, enum lock_kind kind,
                             bool (*is)(const struct lock *l, uint64_t whose), uint64_t whose)
{
    struct locked_file *f = file_find(t, file, kind);
    if (!f)
        return;
    struct held *h, *next;
    DL_FOREACH_SAFE(f->held, h, next)
        if (is(&h->lock, whose)) {
            f->released = true;
            drop(t, f, h);
        }
    settle(t, f);
}

void locks_closed(struct locks *t, uint64_t file, uint64_t owner)
{
    release_matching(t, file, LOCK_RANGES, is_owned, owner);
}

void locks_released(struct locks *t, uint64_t file, uint64_t through)
{
    release_matching(t, file, LOCK_RANGES, is_through, through);
    release_matching(t, file, LOCK_FILES, is_through, through);
}

void locks_free(struct locks *t)
{
    struct locked_file *f, *next;
    HASH_ITER(hh, t->files, f, next) {
        while (f->held)
            drop(t, f, f->held);
        HASH_DELETE(hh, t->files, f);
        mem_free(f);
    }
}
