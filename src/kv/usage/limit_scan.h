/* Finds the directories that may be near their limits, by the lower threshold of the hysteresis (base/near_limit.h).
 * The caller sets their `level`. Only the limit rows are scanned, so directories without a limit cost nothing. But in
 * one shard the scan can visit all directories, to find the largest. */
#ifndef RGKV_KV_USAGE_LIMIT_SCAN_H
#define RGKV_KV_USAGE_LIMIT_SCAN_H

#include "base/near_limit.h"

#define LIMIT_PAGE_ROWS 32u

struct kv;
struct limit_cursor { /* {0} is the beginning. At the end `shard` is the number of shards. */
    uint32_t shard;
    uint64_t top; /* The next directory has at least this inode number. */
    bool seeks_largest;
    uint32_t sought_shard; /* The shard whose largest directory is sought. */
};
struct limit_page {
    struct limit_cursor next;
    unsigned n;
    struct near_limit found[LIMIT_PAGE_ROWS];
    struct largest_directory largest;       /* If the cursor seeks it. `next` never does. */
    struct unfinished_rollbacks unfinished; /* Filled only in the last page, for all shards. */
};

/* Reads up to LIMIT_PAGE_ROWS limits of the serving shards. Never waits for the disk. PENDING: prefetch the rows that
 * were appended to `misses`, and retry. After any error the page is meaningless. */
MUST_USE enum rgkv_err kv_limit_page(struct kv *k, struct limit_cursor from, struct limit_page *ret_page,
                                     struct buf *misses);

/* The reads of kv_limit_page(), for kv/cold.c. */
void limit_page_read(struct kv *k, struct limit_cursor from, struct limit_page *ret_page);

#endif
