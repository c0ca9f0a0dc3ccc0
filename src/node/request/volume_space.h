/* Decides which batches of volumes the disks admit (V12). */
#ifndef RGKV_NODE_VOLUME_SPACE_H
#define RGKV_NODE_VOLUME_SPACE_H

#include "kv/volume/growth.h"
#include "node/node.h"

#define SMALL_FILE_BYTES (256u << 10)
#define ALLOWANCE_BYTES (2u << 20) /* Reserve for a volume's small files, at most the volume's share. */
#define REUSABLE_BYTES (16u << 20) /* Small files and fallocate may reuse this much space that the volume freed. */
#define RESERVE_WAIT_US 5000000u   /* Changes wait, and fail only once the reserve has been empty this long. */

/* Allowances exist only at a leader whose group is short of disk space. A new leader starts with fresh allowances. */
struct volume_space {
    struct allowance *allowances;
    unsigned n, cap;
    uint64_t reserve_seen_us;   /* The last time at which the disks had space above MARK_RESERVE. */
    struct batch_growth growth; /* Of the batch that is being checked. */
};

/* As space_check(), for a KV_VOLUME_BATCH. Also returns BUSY while rows are prefetched or the reserve is empty. */
MUST_USE enum rgkv_err volume_space_check(struct node *n, struct replica *r, const struct kv_request *q);
void volume_space_tick(struct node *n, struct replica *r);
void volume_space_prefetched(struct volume_space *s, uint64_t job);
void volume_space_step_down(struct node *n, struct replica *r);

#endif
