/* Reads the tree below a key, page by page (kv/scan/protocol.h). */
#ifndef RGKV_FUSE_KEYS_TREE_H
#define RGKV_FUSE_KEYS_TREE_H

#include "fuse/cli/keys/store.h"

/* The state of one scan. Callers embed it as the first member of their own struct. */
struct tree_reader {
    struct store *store;
    struct bytes key;    /* Borrowed. It is empty for the root. */
    struct bytes prefix; /* Borrowed. Selects the names directly in `key` that begin with it. */
    bool has_values;

    /* Called for each entry, which is valid until the next page is read. Returning an errno stops the scan. */
    int (*visit)(struct tree_reader *r, const struct scan_entry *e);
    /* Optional. Called after each *run*, which is `run_pages` pages in a row. It may use the store. */
    int (*end_run)(struct tree_reader *r, bool is_last);
    unsigned run_pages; /* The number of pages in the next run. 0 counts as 1. */

    bool is_of_root;   /* The key is the store's root, whose shards are read one after another. */
    uint64_t revision; /* Of the page that is being visited. */
    /* `visit` may set this to the length of a directory in its entry's path. If the page ends with that entry, the rest
     * of the directory is left out. */
    size_t skipped_len;
    bool repeats_run; /* `end_run` may set this to restart the scan at the beginning of the run. */
};

/* Each returns 0 or an errno, with a sentence in the store's `why`. */

/* Reads the first page, of at most `names_max` names. `*ret_first` is valid until the store is used again, and its type
 * is 0 if the page is empty. The first entry is the key itself, except in a scan of the store's root. */
MUST_USE int tree_probe(const struct tree_reader *r, uint32_t shard, uint32_t names_max, struct scan_page *ret_page,
                        struct scan_entry *ret_first);
/* Reads the current tree without a snapshot, so each page may show a different point in time. */
MUST_USE int tree_list(struct tree_reader *r);
/* Reads the tree from one snapshot, or for the store's root from one snapshot per shard. `visit` may block
 * indefinitely, but must not use the store. */
MUST_USE int tree_read_snapshot(struct tree_reader *r);

#endif
