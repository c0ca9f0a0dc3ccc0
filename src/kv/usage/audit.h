/* Checks the usage rows of a shard against its meta rows, in one scan and constant memory (P71).
 *
 * Each number of each counter gets a weight that is a hash of its directory. The weighted counters, less the weighted
 * rows that they stand for, must sum to 0. And each directory's tag must want the owner of the directory's name. */
#ifndef RGKV_KV_USAGE_AUDIT_H
#define RGKV_KV_USAGE_AUDIT_H

#include "kv/usage/usage_rows.h"
#include "rows/table.h"

struct usage_audit {
    struct table *table;                   /* Borrowed, for the tags. */
    const struct table_snapshot *snapshot; /* Borrowed. */
    bool has_rows;                         /* The shard has usage rows. They sort before its meta rows. */
    bool wrong;
    uint64_t sum;
    struct rowkey tag_key; /* Of `tag`, which belongs to the last meta row. */
    struct usage_tag tag;
    bool has_tag;
};
/* Takes all rows of one shard, in order. Errors are the table's. */
MUST_USE enum rgkv_err usage_audit_row(struct usage_audit *a, uint32_t shard, struct bytes key, struct bytes value);
/* In place of those calls: reads about `bytes_max` of the rows that matter, and adds their size to *bytes. `next` is
 * the position. It is empty before the first step, and after the last step. */
MUST_USE enum rgkv_err usage_audit_step(struct usage_audit *a, uint32_t shard, struct buf *next, uint64_t bytes_max,
                                        uint64_t *bytes);
static inline bool usage_audit_passed(const struct usage_audit *a) { return !a->wrong && !a->sum; }

#endif
