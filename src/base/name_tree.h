/* A set of names in byte order, whose nodes lie inside their owners. A root is a pointer, and NULL is the empty set.
 * The expected cost of each call is logarithmic. */
#ifndef RGKV_BASE_NAME_TREE_H
#define RGKV_BASE_NAME_TREE_H

#include "base/bytes.h"

struct name_node {
    struct name_node *lower, *higher;
    const uint8_t *text;
    uint32_t len, priority;
};
static inline struct bytes name_node_text(const struct name_node *n) { return bytes_of(n->text, n->len); }

/* The name must be new, and stays borrowed. */
void name_tree_insert(struct name_node **root, struct name_node *n, struct bytes name);
void name_tree_remove(struct name_node **root, const struct name_node *n);     /* It must be in the set. */
struct name_node *name_tree_from(struct name_node *root, struct bytes name);   /* The lowest not below it, or NULL. */
struct name_node *name_tree_after(struct name_node *root, struct bytes name);  /* The lowest above it, or NULL. */
struct name_node *name_tree_before(struct name_node *root, struct bytes name); /* The highest below it, or NULL. */

typedef bool name_visitor(struct name_node *n, void *arg);
/* Visits the names above `after` in byte order. False: a visit has returned false, and was the last one. */
bool name_tree_each(struct name_node *root, struct bytes after, name_visitor *visit, void *arg);

#endif
