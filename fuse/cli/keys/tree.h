/* Reads all that is below a key, page by page (kv/scan/protocol.h). */
#ifndef RGKV_FUSE_KEYS_TREE_H
#define RGKV_FUSE_KEYS_TREE_H

#include "fuse/cli/keys/store.h"

/* The first member of its user's struct. */
struct tree_reader {
    struct store *store;
    struct bytes key;    /* Borrowed. It is empty for the root. */
    struct bytes prefix; /* Borrowed. Only the names that begin with it count in that directory. */
    bool has_values;

    /* Gets each entry, which lasts until the end of its page. An errno ends the reading. */
    int (*visit)(struct tree_reader *r, const struct scan_entry *e);
    /* Optional. Follows each page, and may use the store. */
    int (*end_page)(struct tree_reader *r, bool is_last);

    bool is_of_root;   /* The key is the store's root, whose shards are read one after another. */
    uint64_t revision; /* Of the page that is being visited. */
    /* `visit` may set this to the length of a directory in its entry's path. If the page ends with that entry, the rest
     * of the directory is left out. */
    size_t skipped_len;
    bool repeats_page; /* `end_page` may set this to get a new version of its page. */
};

/* Each returns 0 or an errno, with a sentence in the store's `why`. */

/* Reads the first page of at most so many names. `*ret_first` lasts until the store is used again. Its type is 0 if the
 * page is empty. Only for the store's root does the page begin with a name. */
MUST_USE int tree_probe(const struct tree_reader *r, uint32_t shard, uint32_t names_max, struct scan_page *ret_page,
                        struct scan_entry *ret_first);
/* Reads the present tree. Each page is of another moment. */
MUST_USE int tree_list(struct tree_reader *r);
/* Reads the tree as it is at one moment, or for the store's root, at one moment in each shard. `visit` may take any
 * time, but must not use the store. */
MUST_USE int tree_read_snapshot(struct tree_reader *r);

#endif
