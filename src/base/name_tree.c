/* A treap: a search tree by name, and a heap by the secret hash of the name. */
#include "base/name_tree.h"

#include "base/secret_hash.h"

static struct name_node **child_towards(struct name_node *n, struct bytes name)
{
    return bytes_cmp(name, name_node_text(n)) < 0 ? &n->lower : &n->higher;
}

void name_tree_insert(struct name_node **root, struct name_node *n, struct bytes name)
{
    *n = (struct name_node){.text = name.data, .len = (uint32_t)name.len, .priority = (uint32_t)secret_hash(name)};
    while (*root && (*root)->priority > n->priority)
        root = child_towards(*root, name);
    struct name_node *rest = *root, **lower = &n->lower, **higher = &n->higher;
    *root = n;
    while (rest) {
        struct name_node **child = child_towards(rest, name);
        struct name_node ***side = child == &rest->higher ? &lower : &higher;
        **side = rest;
        *side = child;
        rest = *child;
    }
    *lower = *higher = NULL;
}

static struct name_node *join(struct name_node *lower, struct name_node *higher)
{
    if (!lower || !higher)
        return lower ? lower : higher;
    if (lower->priority > higher->priority) {
        lower->higher = join(lower->higher, higher);
        return lower;
    }
    higher->lower = join(lower, higher->lower);
    return higher;
}

void name_tree_remove(struct name_node **root, const struct name_node *n)
{
    while (*root != n)
        root = child_towards(*root, name_node_text(n));
    *root = join(n->lower, n->higher);
}

static struct name_node *lowest(struct name_node *n, struct bytes name, bool inclusive)
{
    struct name_node *found = NULL;
    while (n) {
        int order = bytes_cmp(name_node_text(n), name);
        if (!order && inclusive)
            return n;
        found = order > 0 ? n : found;
        n = order > 0 ? n->lower : n->higher;
    }
    return found;
}

struct name_node *name_tree_from(struct name_node *root, struct bytes name) { return lowest(root, name, true); }
struct name_node *name_tree_after(struct name_node *root, struct bytes name) { return lowest(root, name, false); }

bool name_tree_each(struct name_node *root, struct bytes after, name_visitor *visit, void *arg)
{
    for (struct name_node *n = root; n; n = n->higher) {
        if (bytes_cmp(name_node_text(n), after) <= 0)
            continue;
        if (!name_tree_each(n->lower, after, visit, arg) || !visit(n, arg))
            return false;
    }
    return true;
}
