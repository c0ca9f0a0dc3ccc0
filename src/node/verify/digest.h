/* The digests of some shards in a snapshot of a table (ctrl/verify/verify.h). The outside computes them in steps, on a
 * thread of its pool (NODE_DIGEST). The node touches the struct only between steps. */
#ifndef RGKV_NODE_DIGEST_H
#define RGKV_NODE_DIGEST_H

#include "ctrl/verify/verify.h"
#include "kv/usage/audit.h"
#include "rows/table.h"

struct digest {
    struct table *table;
    struct table_snapshot *snapshot;
    bool of_controller;    /* The table is the controller's. All its rows count as one shard. */
    uint32_t first, count; /* The shards. */
    uint32_t done;         /* Shards whose digest is complete. */
    uint64_t digests[VERIFY_SHARDS_MAX];
    uint64_t miscounted;      /* As in struct verify_reading. */
    struct usage_audit audit; /* Of the current shard. */
    uint64_t step_bytes;      /* A step ends after about so many bytes of rows. */
    uint64_t bytes;           /* Of all steps. */
    struct buf from, to;      /* The keys [from, to) of the last step. The outside checks them on disk. */
};

struct digest *digest_new(struct table *t); /* Takes the snapshot. The caller then sets the shards and `step_bytes`. */
void digest_free(struct digest *d);         /* Before the table is closed. NULL is fine. */
MUST_USE enum rgkv_err digest_step(struct digest *d); /* Errors are the table's; no step may follow one. */

#endif
