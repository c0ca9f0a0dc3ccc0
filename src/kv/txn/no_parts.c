/* The state machine does not run two-phase commit yet, so no shard has a part in a transaction. */
#include "kv/txn/steps.h"

const struct kv_txn *kv_txn_at(const struct kv *k, unsigned i) { return NULL; }

struct kv_request kv_txn_step_for(const struct kv *k, const struct kv_txn *t, uint32_t participant, struct buf *out)
{
    ASSERT(false);
    return (struct kv_request){0};
}
