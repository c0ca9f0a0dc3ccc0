/* A treap (Seidel and Aragon, 1996): a search tree by key, and a heap by priority. With random priorities, the expected
 * cost of each call is logarithmic. A root is a pointer, and NULL is the empty tree. The caller owns the nodes.
 *
 * This header is a template, so that comparisons are inlined. A .c file defines these macros, and then includes it:
 *
 *     TREAP_NODE                a struct with the fields `lower`, `higher` and `priority` (unsigned)
 *     TREAP_KEY                 the type of a key
 *     TREAP_COMPARE(key, node)  negative, 0 or positive: the key is below, equal to or above the node's key
 *     TREAP_UNSHARE(node)       optional, if trees share nodes: returns the node, or a copy that may be changed */
#ifndef RGKV_BASE_TREAP_H
#define RGKV_BASE_TREAP_H

#include "base/base.h"

#ifndef TREAP_UNSHARE
#define TREAP_UNSHARE(node) (node)
#endif

/* Returns the node with the key, or NULL. */
static inline TREAP_NODE *treap_find(TREAP_NODE *n, TREAP_KEY key)
{
    for (int order; n && (order = TREAP_COMPARE(key, n));)
        n = order < 0 ? n->lower : n->higher;
    return n;
}

/* Returns the lowest node above the key, or NULL. With `inclusive`, a node with the key itself counts too. */
static inline TREAP_NODE *treap_seek(TREAP_NODE *n, TREAP_KEY key, bool inclusive)
{
    TREAP_NODE *above = NULL;
    while (n) {
        int order = TREAP_COMPARE(key, n);
        if (!order && inclusive)
            return n;
        above = order < 0 ? n : above;
        n = order < 0 ? n->lower : n->higher;
    }
    return above;
}

/* Divides a tree into the nodes below the key, and all others. */
static inline void treap_split(TREAP_NODE *n, TREAP_KEY key, TREAP_NODE **ret_lower, TREAP_NODE **ret_higher)
{
    while (n) {
        n = TREAP_UNSHARE(n);
        if (TREAP_COMPARE(key, n) > 0) {
            *ret_lower = n;
            ret_lower = &n->higher;
            n = n->higher;
        } else {
            *ret_higher = n;
            ret_higher = &n->lower;
            n = n->lower;
        }
    }
    *ret_lower = *ret_higher = NULL;
}

/* Unites two trees, and returns the root. All keys of `lower` must be below those of `higher`. */
static inline TREAP_NODE *treap_join(TREAP_NODE *lower, TREAP_NODE *higher)
{
    TREAP_NODE *root, **link = &root;
    while (lower && higher) {
        if (lower->priority >= higher->priority) {
            *link = TREAP_UNSHARE(lower);
            link = &(*link)->higher;
            lower = *link;
        } else {
            *link = TREAP_UNSHARE(higher);
            link = &(*link)->lower;
            higher = *link;
        }
    }
    *link = lower ? lower : higher;
    return root;
}

/* Follows the key down. Returns the link to the first node that has the key or a lower priority, or an empty link. */
static inline TREAP_NODE **treap_descend(TREAP_NODE **link, TREAP_KEY key, uint64_t priority)
{
    while (*link && (*link)->priority >= priority) {
        *link = TREAP_UNSHARE(*link);
        int order = TREAP_COMPARE(key, *link);
        if (!order)
            break;
        link = order < 0 ? &(*link)->lower : &(*link)->higher;
    }
    return link;
}

/* The node's key must be new, and its priority set. */
static inline void treap_insert(TREAP_NODE **root, TREAP_NODE *n, TREAP_KEY key)
{
    TREAP_NODE **link = treap_descend(root, key, n->priority);
    treap_split(*link, key, &n->lower, &n->higher);
    *link = n;
}

/* Removes the node with the key, which must exist, and returns that node without children. */
static inline TREAP_NODE *treap_remove(TREAP_NODE **root, TREAP_KEY key)
{
    TREAP_NODE **link = treap_descend(root, key, 0), *n = *link;
    ASSERT(n);
    *link = treap_join(n->lower, n->higher);
    n->lower = n->higher = NULL;
    return n;
}

#endif
