/* Each lock is a node of three treaps (Seidel and Aragon, 1996), one for each order in which locks are searched. The
 * tree by position is an interval tree. A subtree records how far the locks of its two farthest owners reach, so that
 * a search for a conflict skips all locks of the requesting owner. */
#include "client/lock/table.h"

#include "base/prng.h"

enum order { BY_POSITION, BY_OWNER, BY_HANDLE, ORDERS };

struct reach {
    uint64_t end, owner; /* The position behind the farthest lock, or 0; that lock's owner. */
    uint64_t other_end;  /* The same for the locks of all other owners. */
};

struct lock_node {
    struct lock lock;
    uint64_t priority;
    struct lock_node *child[ORDERS][2];
    struct reach all, exclusive; /* Of the subtree by position. */
};

struct lock_table {
    struct lock_node *root[ORDERS];
    unsigned n;
    struct prng priorities;
};

/* ---- the treaps ---- */

/* The locks of one owner are disjoint, so no two locks are equal in any order. */
static bool precedes(enum order order, const struct lock *a, const struct lock *b)
{
    if (order == BY_POSITION && a->range.first != b->range.first)
        return a->range.first < b->range.first;
    if (order == BY_HANDLE && a->handle != b->handle)
        return a->handle < b->handle;
    return a->owner != b->owner ? a->owner < b->owner : a->range.last < b->range.last;
}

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

static struct lock_node *refresh(enum order order, struct lock_node *n)
{
    if (order != BY_POSITION)
        return n;
    n->all = (struct reach){.end = n->lock.range.last + 1, .owner = n->lock.owner};
    n->exclusive = n->lock.range.type == LOCK_EXCLUSIVE ? n->all : (struct reach){0};
    for (unsigned side = 0; side < 2; side++) {
        const struct lock_node *child = n->child[order][side];
        if (child) {
            n->all = reach_join(n->all, child->all);
            n->exclusive = reach_join(n->exclusive, child->exclusive);
        }
    }
    return n;
}

/* These functions return the new root. */
static struct lock_node *tree_insert(enum order order, struct lock_node *root, struct lock_node *n)
{
    if (!root)
        return refresh(order, n);
    bool side = precedes(order, &root->lock, &n->lock);
    struct lock_node *child = tree_insert(order, root->child[order][side], n);
    if (child->priority <= root->priority) {
        root->child[order][side] = child;
        return refresh(order, root);
    }
    root->child[order][side] = child->child[order][!side];
    child->child[order][!side] = refresh(order, root);
    return refresh(order, child);
}

static struct lock_node *tree_join(enum order order, struct lock_node *left, struct lock_node *right)
{
    if (!left || !right)
        return left ? left : right;
    if (left->priority > right->priority) {
        left->child[order][1] = tree_join(order, left->child[order][1], right);
        return refresh(order, left);
    }
    right->child[order][0] = tree_join(order, left, right->child[order][0]);
    return refresh(order, right);
}

static struct lock_node *tree_remove(enum order order, struct lock_node *root, const struct lock_node *n)
{
    ASSERT(root);
    if (root == n)
        return tree_join(order, n->child[order][0], n->child[order][1]);
    bool side = precedes(order, &root->lock, &n->lock);
    root->child[order][side] = tree_remove(order, root->child[order][side], n);
    return refresh(order, root);
}

/* The first node that does not precede `key`, or NULL. */
static struct lock_node *tree_seek(const struct lock_table *t, enum order order, const struct lock *key)
{
    struct lock_node *found = NULL;
    for (struct lock_node *n = t->root[order]; n;) {
        bool side = precedes(order, &n->lock, key);
        if (!side)
            found = n;
        n = n->child[order][side];
    }
    return found;
}

static void add(struct lock_table *t, const struct lock *l, uint64_t first, uint64_t last)
{
    struct lock_node *n = mem_alloc(sizeof *n);
    *n = (struct lock_node){.lock = *l, .priority = prng_next(&t->priorities)};
    n->lock.range.first = first;
    n->lock.range.last = last;
    for (enum order order = 0; order < ORDERS; order++)
        t->root[order] = tree_insert(order, t->root[order], n);
    t->n++;
}

static void drop(struct lock_table *t, struct lock_node *n)
{
    for (enum order order = 0; order < ORDERS; order++)
        t->root[order] = tree_remove(order, t->root[order], n);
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

static void tree_free(struct lock_node *n)
{
    if (!n)
        return;
    tree_free(n->child[BY_POSITION][0]);
    tree_free(n->child[BY_POSITION][1]);
    mem_free(n);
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
    const struct lock_node *n = t->root[BY_POSITION];
    while (n) {
        bool left = subtree_reaches(n->child[BY_POSITION][0], range, except);
        if (!left && lock_ranges_conflict(n->lock.range, range) && !(except && *except == n->lock.owner))
            return &n->lock;
        n = n->child[BY_POSITION][!left];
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

static bool tree_each(const struct lock_node *n, bool (*visit)(const struct lock *l, void *arg), void *arg)
{
    return !n || (tree_each(n->child[BY_POSITION][0], visit, arg) && visit(&n->lock, arg) &&
                  tree_each(n->child[BY_POSITION][1], visit, arg));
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
