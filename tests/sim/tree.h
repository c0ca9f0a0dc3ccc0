/* All names of a shard, read from the rows of one replica. This also works between two commands of a run. */
#ifndef RGKV_TESTS_SIM_TREE_H
#define RGKV_TESTS_SIM_TREE_H

#include "kv/kv.h"

#define TREE_DEPTH_MAX 8u
#define TREE_PATH_BYTES 160u

struct name_entry {
    char path[TREE_PATH_BYTES];
    unsigned depth;                /* The number of its components. */
    uint64_t dirs[TREE_DEPTH_MAX]; /* The directory of each component; the first is the root, 0. */
    struct kv_attr attr;           /* Of its file. */
    bool shared;                   /* The file has the rows of one with several names. */
};
struct bytes entry_last_name(const struct name_entry *e);
const char *entry_path_from(const struct name_entry *e, uint64_t dir); /* NULL: it is not below that directory. */
bool entry_is_below(const struct name_entry *e, uint64_t dir);

struct tree {
    struct name_entry *entries; /* From the top down. The caller frees them. */
    unsigned n, cap;
};
struct tree tree_read(struct kv *k, uint32_t shard);

#endif
