/* The facts of a shard (kv/cache/facts.h) become read leases and recalls. The facts of a read grant leases on their
 * keys. The facts of a change recall them, except those that its own client has suspended (P46). */
#ifndef RGKV_NODE_GRANTS_H
#define RGKV_NODE_GRANTS_H

#include "node/cache/lease_set.h"
#include "node/node.h"

#define READ_LEASES_MAX 1000000u /* Of one node. Beyond it, the largest stream loses its leases. */
#define FIRST_COOLING_US 200000u /* A key that another client has changed is not leased again for this long, */
#define COOLING_US 10000000u     /* or for this long if the key keeps changing. */
#define STORM_CONFLICTS 16u      /* So many in a second, and a stream has no leases in that shard for COOLING_US. */

struct grants {
    struct lease_set cooling[2]; /* The keys that were paused in this period, and in the one before. */
    uint64_t period_ends_us;
    struct freeze_mark *freezes; /* By shard. NULL until the first move. */
    struct buf read_facts;       /* For the reply to the last read. */
    struct buf change_facts;     /* For the replies to the current run of entries. */
};

struct facts_range { /* In `change_facts`. */
    size_t offset, len;
};

/* After a read was served. Returns the facts for its reply, which are valid until the next read. */
struct bytes grants_for_read(struct node *n, struct replica *r, const struct kv_request *q);

void grants_begin_run(struct replica *r);
/* After each command: opens its recalls, and returns the facts for its reply. */
struct facts_range grants_applied(struct node *n, struct replica *r, const struct kv_command *c,
                                  const struct kv_result *result);
struct bytes grants_facts(const struct grants *g, struct facts_range range);

/* Stops the grants in a shard and recalls its leases. True: they have ended, and KV_FREEZE may be the next entry. */
bool grants_prepare_freeze(struct node *n, struct replica *r, uint32_t shard);
void grants_step_down(struct node *n, struct replica *r);

#endif
