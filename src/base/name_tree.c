#include "base/name_tree.h"

#include "base/secret_hash.h"

#define TREAP_NODE struct name_node
#define TREAP_KEY struct bytes
#define TREAP_COMPARE(name, n) bytes_cmp(name, name_node_text(n))
#include "base/treap.h"

void name_tree_insert(struct name_node **root, struct name_node *n, struct bytes name)
{
    *n = (struct name_node){.text = name.data, .len = (uint32_t)name.len, .priority = (uint32_t)secret_hash(name)};
    treap_insert(root, n, name);
}

void name_tree_remove(struct name_node **root, const struct name_node *n) { treap_remove(root, name_node_text(n)); }
struct name_node *name_tree_from(struct name_node *root, struct bytes name) { return treap_seek(root, name, true); }
struct name_node *name_tree_after(struct name_node *root, struct bytes name) { return treap_seek(root, name, false); }

struct name_node *name_tree_before(struct name_node *root, struct bytes name)
{
    struct name_node *highest = NULL;
    while (root) {
        bool is_below = bytes_cmp(name_node_text(root), name) < 0;
        highest = is_below ? root : highest;
        root = is_below ? root->higher : root->lower;
    }
    return highest;
}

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
