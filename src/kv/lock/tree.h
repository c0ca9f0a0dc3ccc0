/* An ordered set of nodes that lie inside their owners. A root is a pointer, and NULL is the empty set. The expected
 * cost of each call is logarithmic. */
#ifndef RGKV_KV_LOCK_TREE_H
#define RGKV_KV_LOCK_TREE_H

#include "base/bytes.h"

struct tree_key {
    uint64_t major, minor;
};

struct tree_node {
    struct tree_key key;
    uint64_t priority;
    struct tree_node *lower, *higher;
};

void tree_insert(struct tree_node **root, struct tree_node *node, struct tree_key key); /* The key must be new. */
void tree_remove(struct tree_node **root, const struct tree_node *node);                /* It must be in the set. */
struct tree_node *tree_find(struct tree_node *root, struct tree_key key);               /* Or NULL. */
struct tree_node *tree_after(struct tree_node *root, struct tree_key key); /* The lowest node above the key, or NULL. */

#endif
