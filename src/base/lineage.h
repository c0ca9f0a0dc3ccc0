/* Tells whether one copy of a shard contains all changes of another (P151).
 *
 * Within one life of a shard (kv/move/life.c), the epochs order its copies. But two recoveries can each begin a life
 * from the same copy, and the old life can continue too, so epochs of two lives prove nothing. */
#ifndef RGKV_BASE_LINEAGE_H
#define RGKV_BASE_LINEAGE_H

#include "base/base.h"

struct shard_lineage {     /* {0}: the first life, or one that began before FORMAT_HISTORIES. */
    uint64_t life;         /* A random id. */
    uint64_t parent;       /* The life of the copy that was revived. */
    uint64_t parent_epoch; /* The epoch of that copy. 0: the life began empty. */
};

/* True if a copy with lineage `l` belongs to `life`, or was revived from a copy of `life` whose epoch was above
 * `epoch`. A more distant ancestor is not recorded, so it counts as unrelated. */
static inline bool lineage_continues(const struct shard_lineage *l, uint64_t life, uint64_t epoch)
{
    return l->life == life || (l->parent == life && l->parent_epoch > epoch);
}

#endif
