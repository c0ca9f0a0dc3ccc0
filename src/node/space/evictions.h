/* A leader evicts the idle uploads whose space is needed, and lets writers wait for that space (kv/open_uploads.h).
 *
 *     the space is needed by                            an upload is evicted after a silence of
 *     a limit, a full group, or a refused write         UPLOAD_IDLE_US
 *     a member's disk that is below MARK_STEP           UPLOAD_TTL_US
 *
 * An evicted upload is deleted data like any other, so its space returns as space/returning.h describes. */
#ifndef RGKV_NODE_EVICTIONS_H
#define RGKV_NODE_EVICTIONS_H

#include "node/node.h"

/* A *spell* begins when this node refuses a client for lack of space, unless it has refused that client lately. From
 * then on, each upload of another client is in doubt until it shows a sign of life. */
struct node_evictions {
    uint64_t spell_began_us;
    struct refused_client {
        uint64_t client, until_us;
    } refused[32]; /* While all places are in use, a refusal of another client begins no spell. */
};

struct replica_evictions {
    uint64_t spell_began_us;  /* The group's time when the node's last spell began. */
    uint64_t wanted_until_us; /* A refused write needs the space of idle uploads until this time. */
    uint64_t last_tick_us;    /* The replica's last tick as a leader. */
    uint64_t next_search_us;
};

void evictions_tick(struct node *n, struct replica *r);
/* Notes that a leader has refused `q` for lack of space. True: the request should wait, because deleted data and the
 * uploads that are in doubt may free enough space for `bytes` more bytes. */
bool evictions_note_refusal(struct node *n, struct replica *r, const struct kv_request *q, uint64_t bytes);
/* The quota of a credential (auth/quota.h) needs the space of this idle upload. */
void evictions_want(struct node *n, uint64_t gid, uint32_t shard, uint64_t id);

#endif
