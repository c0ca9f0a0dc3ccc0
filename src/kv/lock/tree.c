/* A treap: a search tree by key, and a heap by the hash of the key. */
#include "kv/lock/tree.h"

#include "base/secret_hash.h"

static bool is_before(struct tree_key a, struct tree_key b)
{
    return a.major != b.major ? a.major < b.major : a.minor < b.minor;
}

static struct tree_node **child_towards(struct tree_node *node, struct tree_key key)
{
    return is_before(key, node->key) ? &node->left : &node->right;
}

void tree_insert(struct tree_node **root, struct tree_node *node, struct tree_key key)
{
    *node = (struct tree_node){.key = key, .priority = secret_hash(bytes_of(&key, sizeof(key)))};
    while (*root && (*root)->priority > node->priority)
        root = child_towards(*root, key);
    struct tree_node *rest = *root, **lower = &node->left, **higher = &node->right;
    *root = node;
    while (rest) {
        if (is_before(rest->key, key)) {
            *lower = rest;
            lower = &rest->right;
            rest = rest->right;
        } else {
            *higher = rest;
            higher = &rest->left;
            rest = rest->left;
        }
    }
    *lower = *higher = NULL;
}

void tree_remove(struct tree_node **root, const struct tree_node *node)
{
    while (*root != node) {
        ASSERT(*root);
        root = child_towards(*root, node->key);
    }
    struct tree_node *lower = node->left, *higher = node->right;
    while (lower && higher) {
        if (lower->priority > higher->priority) {
            *root = lower;
            root = &lower->right;
            lower = lower->right;
        } else {
            *root = higher;
            root = &higher->left;
            higher = higher->left;
        }
    }
    *root = lower ? lower : higher;
}

struct tree_node *tree_find(struct tree_node *root, struct tree_key key)
{
    while (root && (root->key.major != key.major || root->key.minor != key.minor))
        root = *child_towards(root, key);
    return root;
}

struct tree_node *tree_after(struct tree_node *root, struct tree_key key)
{
    struct tree_node *best = NULL;
    for (; root; root = *child_towards(root, key))
        if (is_before(key, root->key))
            best = root;
    return best;
}
