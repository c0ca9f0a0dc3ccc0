#include "kv/lock/tree.h"

#include "base/secret_hash.h"

static inline int compare(struct tree_key a, struct tree_key b)
{
    if (a.major != b.major)
        return a.major < b.major ? -1 : 1;
    return a.minor < b.minor ? -1 : a.minor > b.minor;
}

#define TREAP_NODE struct tree_node
#define TREAP_KEY struct tree_key
#define TREAP_COMPARE(wanted, n) compare(wanted, (n)->key)
#include "base/treap.h"

void tree_insert(struct tree_node **root, struct tree_node *node, struct tree_key key)
{
    *node = (struct tree_node){.key = key, .priority = secret_hash(bytes_of(&key, sizeof(key)))};
    treap_insert(root, node, key);
}

void tree_remove(struct tree_node **root, const struct tree_node *node)
{
    const struct tree_node *removed = treap_remove(root, node->key);
    ASSERT(removed == node);
}

struct tree_node *tree_find(struct tree_node *root, struct tree_key key) { return treap_find(root, key); }
struct tree_node *tree_after(struct tree_node *root, struct tree_key key) { return treap_seek(root, key, false); }
