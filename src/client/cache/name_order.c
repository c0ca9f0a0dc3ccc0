/* A treap: a search tree by name, and a heap by the secret hash that the table of names has computed. */
#include "client/cache/cache_internal.h"

static struct cached_name **child_towards(struct cached_name *n, struct bytes name)
{
    return bytes_cmp(name, cached_name_text(n)) < 0 ? &n->lower : &n->higher;
}

void name_order_insert(struct cached_name **root, struct cached_name *n)
{
    while (*root && (*root)->hh.hashv > n->hh.hashv)
        root = child_towards(*root, cached_name_text(n));
    struct cached_name *rest = *root, **lower = &n->lower, **higher = &n->higher;
    *root = n;
    while (rest) {
        struct cached_name **child = child_towards(rest, cached_name_text(n));
        struct cached_name ***side = child == &rest->higher ? &lower : &higher;
        **side = rest;
        *side = child;
        rest = *child;
    }
    *lower = *higher = NULL;
}

static struct cached_name *join(struct cached_name *lower, struct cached_name *higher)
{
    if (!lower || !higher)
        return lower ? lower : higher;
    if (lower->hh.hashv > higher->hh.hashv) {
        lower->higher = join(lower->higher, higher);
        return lower;
    }
    higher->lower = join(lower, higher->lower);
    return higher;
}

void name_order_remove(struct cached_name **root, const struct cached_name *n)
{
    while (*root != n)
        root = child_towards(*root, cached_name_text(n));
    *root = join(n->lower, n->higher);
}

bool name_order_each(const struct cached_name *root, struct bytes after, name_visitor *visit, void *arg)
{
    for (const struct cached_name *n = root; n; n = n->higher) {
        if (bytes_cmp(cached_name_text(n), after) <= 0)
            continue;
        if (!name_order_each(n->lower, after, visit, arg) || !visit(n, arg))
            return false;
    }
    return true;
}
