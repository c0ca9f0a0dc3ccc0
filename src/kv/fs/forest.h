/* Rooted trees in memory, whose nodes have byte strings as keys. Each call takes amortized logarithmic time, whatever
 * the depth and however subtrees move. A node takes about 130 bytes.
 *
 * A key that the forest does not have is a root without children. A key that a call returns is valid until the next
 * forest_cut or forest_clear. */
#ifndef RGKV_KV_FS_FOREST_H
#define RGKV_KV_FS_FOREST_H

#include "base/bytes.h"

struct forest { /* {0} is empty. */
    struct forest_node *nodes;
};

void forest_clear(struct forest *f);
void forest_link(struct forest *f, struct bytes root, struct bytes parent); /* `parent` must be in another tree. */
void forest_cut(struct forest *f, struct bytes key);       /* Makes `key` a root. Frees nodes without edges. */
uint64_t forest_level(struct forest *f, struct bytes key); /* A root has the level 0. */
/* Returns the ancestor of `key` at `level`, or `key` itself at its own level. Empty: `level` is deeper than `key`. */
struct bytes forest_ancestor(struct forest *f, struct bytes key, uint64_t level);

#endif
