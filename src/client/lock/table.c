/* Each lock is in three treaps, one for each order in which locks are searched. The tree by position is an interval
 * tree. A subtree records how far the locks of its two farthest owners reach, so that a search for a conflict skips
 * all locks of the requesting owner. */
#include "client/lock/table.h"

#include "base/prng.h"

enum order { BY_POSITION, BY_OWNER, BY_HANDLE, ORDERS };

struct reach {
    uint64_t end, owner; /* The position behind the farthest lock, or 0; that lock's owner. */
    uint64_t other_end;  /* The same for the locks of all other owners. */
};

struct link {
    struct link *lower, *higher;
    uint32_t priority;
    enum order order; /* Of its tree. */
};

struct lock_node {
    struct link links[ORDERS];
    struct lock lock;
    struct reach all, exclusive; /* Of the subtree by position. */
};

struct lock_table {
    struct link *root[ORDERS];
    unsigned n;
    struct prng priorities;
};

/* ---- the treaps ---- */

static struct lock_node *node_of(enum order order, struct link *l)
{
    return l ? CONTAINER_OF(l - order, lock_node, links) : NULL;
}

/* The locks of one owner are disjoint, so no two locks are equal in any order. */
static inline int compare(enum order order, const struct lock *a, const struct lock *b)
{
    if (order == BY_POSITION && a->range.first != b->range.first)
        return a->range.first < b->range.first ? -1 : 1;
    if (order == BY_HANDLE && a->handle != b->handle)
        return a->handle < b->handle ? -1 : 1;
    if (a->owner != b->owner)
        return a->owner < b->owner ? -1 : 1;
    return a->range.last < b->range.last ? -1 : a->range.last > b->range.last;
}

#define TREAP_NODE struct link
#define TREAP_KEY const struct lock *
#define TREAP_COMPARE(key, l) compare((l)->order, key, &node_of((l)->order, l)->lock)
#include "base/treap.h"

/* With NULL, no owner is excepted. */
static uint64_t reach_end(struct reach r, const uint64_t *except)
{
    return except && *except == r.owner ? r.other_end : r.end;
}

static struct reach reach_join(struct reach a, struct reach b)
{
    struct reach farther = a.end >= b.end ? a : b;
    farther.other_end = MAX(reach_end(a, &farther.owner), reach_end(b, &farther.owner));
    return farther;
}

static void reach_add(struct lock_node *n, const struct lock_node *child)
{
    n->all = reach_join(n->all, child->all);
    n->exclusive = reach_join(n->exclusive, child->exclusive);
}

/* Computes the reaches again after a lock was added or removed. Only the nodes on the paths to that lock and to its
 * two neighbours have other subtrees than before. */
static void refresh(struct link *l, const struct lock *changed)
{
    struct lock_node *n = node_of(BY_POSITION, l);
    if (!n)
        return;
    int order = compare(BY_POSITION, changed, &n->lock);
    if (order <= 0)
        refresh(l->lower, changed);
    if (order >= 0)
        refresh(l->higher, changed);
    n->all = (struct reach){.end = n->lock.range.last + 1, .owner = n->lock.owner};
    n->exclusive = n->lock.range.type == LOCK_EXCLUSIVE ? n->all : (struct reach){0};
    if (l->lower)
        reach_add(n, node_of(BY_POSITION, l->lower));
    if (l->higher)
        reach_add(n, node_of(BY_POSITION, l->higher));
}

/* The first node that does not precede `key`, or NULL. */
static struct lock_node *tree_seek(const struct lock_table *t, enum order order, const struct lock *key)
{
    return node_of(order, treap_seek(t->root[order], key, true));
}

static void add(struct lock_table *t, const struct lock *l, uint64_t first, uint64_t last)
{
    struct lock_node *n = mem_alloc(sizeof *n);
    uint32_t priority = (uint32_t)prng_next(&t->priorities);
    n->lock = *l;
    n->lock.range.first = first;
    n->lock.range.last = last;
    for (enum order order = 0; order < ORDERS; order++) {
        n->links[order] = (struct link){.priority = priority, .order = order};
        treap_insert(&t->root[order], &n->links[order], &n->lock);
    }
    refresh(t->root[BY_POSITION], &n->lock);
    t->n++;
}

static void drop(struct lock_table *t, struct lock_node *n)
{
    for (enum order order = 0; order < ORDERS; order++)
        treap_remove(&t->root[order], &n->lock);
    refresh(t->root[BY_POSITION], &n->lock);
    mem_free(n);
    t->n--;
}

struct lock_table *lock_table_new(void)
{
    struct lock_table *t = mem_alloc(sizeof *t);
    *t = (struct lock_table){0};
    prng_init(&t->priorities, 1);
    return t;
}

static void tree_free(struct link *l)
{
    if (!l)
        return;
    tree_free(l->lower);
    tree_free(l->higher);
    mem_free(node_of(BY_POSITION, l));
}

void lock_table_free(struct lock_table *t)
{
    if (t)
        tree_free(t->root[BY_POSITION]);
    mem_free(t);
}

/* ---- queries ---- */

/* The owner's first lock that overlaps the positions, or NULL. */
static struct lock_node *find_own(const struct lock_table *t, uint64_t owner, uint64_t first, uint64_t last)
{
    struct lock_node *n = tree_seek(t, BY_OWNER, &(struct lock){.owner = owner, .range.last = first});
    return n && first <= last && n->lock.owner == owner && n->lock.range.first <= last ? n : NULL;
}

static bool subtree_reaches(const struct lock_node *n, struct lock_range range, const uint64_t *except)
{
    return n && reach_end(range.type == LOCK_EXCLUSIVE ? n->all : n->exclusive, except) > range.first;
}

/* If a lock on the left reaches the range without a conflict, it begins behind the range, as do all later locks. */
static const struct lock *find_conflict(const struct lock_table *t, struct lock_range range, const uint64_t *except)
{
    for (struct link *l = t->root[BY_POSITION]; l;) {
        const struct lock *lock = &node_of(BY_POSITION, l)->lock;
        bool left = subtree_reaches(node_of(BY_POSITION, l->lower), range, except);
        if (!left && lock_ranges_conflict(lock->range, range) && !(except && *except == lock->owner))
            return lock;
        l = left ? l->lower : l->higher;
    }
    return NULL;
}

unsigned lock_table_count(const struct lock_table *t) { return t->n; }

bool lock_table_has_owner(const struct lock_table *t, uint64_t owner) { return find_own(t, owner, 0, LOCK_FLOCK); }

const struct lock *lock_table_conflict(const struct lock_table *t, const struct lock *want)
{
    return find_conflict(t, want->range, &want->owner);
}

const struct lock *lock_table_conflict_any(const struct lock_table *t, struct lock_range range)
{
    return find_conflict(t, range, NULL);
}

const struct lock *lock_table_own(const struct lock_table *t, const struct lock *want)
{
    const struct lock_node *n = find_own(t, want->owner, want->range.first, want->range.last);
    return n ? &n->lock : NULL;
}

bool lock_table_splits(const struct lock_table *t, const struct lock *want)
{
    const struct lock *own = lock_table_own(t, want);
    return own && own->range.first < want->range.first && own->range.last > want->range.last;
}

static bool tree_each(struct link *l, bool (*visit)(const struct lock *l, void *arg), void *arg)
{
    return !l || (tree_each(l->lower, visit, arg) && visit(&node_of(BY_POSITION, l)->lock, arg) &&
                  tree_each(l->higher, visit, arg));
}

void lock_table_each(const struct lock_table *t, bool (*visit)(const struct lock *l, void *arg), void *arg)
{
    tree_each(t->root[BY_POSITION], visit, arg);
}

/* ---- changes ---- */

/* Merges an older lock of the same owner into `want`, or cuts `want` out of it. */
static void merge_or_cut(struct lock_table *t, struct lock_node *n, struct lock *want)
{
    struct lock old = n->lock;
    struct lock_range *range = &want->range;
    if (old.range.type == range->type) {
        range->first = MIN(range->first, old.range.first);
        range->last = MAX(range->last, old.range.last);
        want->since_us = MIN(want->since_us, old.since_us);
        drop(t, n);
    } else if (lock_ranges_overlap(old.range, *range)) {
        drop(t, n);
        if (old.range.first < range->first)
            add(t, &old, old.range.first, range->first - 1);
        if (old.range.last > range->last)
            add(t, &old, range->last + 1, old.range.last);
    }
}

void lock_table_set(struct lock_table *t, const struct lock *want)
{
    struct lock l = *want;
    /* Neighbours may merge too, but the last byte is no neighbour of the flock position. */
    uint64_t from = l.range.first && l.range.first != LOCK_FLOCK ? l.range.first - 1 : l.range.first;
    uint64_t to = l.range.last < LOCK_BYTE_LAST ? l.range.last + 1 : l.range.last;
    for (struct lock_node *n; (n = find_own(t, l.owner, from, to));) {
        from = n->lock.range.last + 1;
        merge_or_cut(t, n, &l);
    }
    if (l.range.type != LOCK_NONE)
        add(t, &l, l.range.first, l.range.last);
}

void lock_table_close(struct lock_table *t, uint64_t owner)
{
    lock_table_set(t, &(struct lock){.range = {0, LOCK_BYTE_LAST, LOCK_NONE}, .owner = owner});
}

void lock_table_release(struct lock_table *t, uint64_t handle)
{
    const struct lock key = {.handle = handle};
    for (struct lock_node *n; (n = tree_seek(t, BY_HANDLE, &key)) && n->lock.handle == handle;)
        drop(t, n);
}
