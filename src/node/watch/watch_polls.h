/* The leader holds each KV_WATCH_POLL until its shard has events for it (kv/watch/protocol.h).
 *
 * Applied events are committed, so a held poll needs no round of heartbeats. A poll gets one first if the client is
 * looking for the leader, or if this replica may be behind the watch: it lacks that revision, or the history. */
#ifndef RGKV_NODE_WATCH_POLLS_H
#define RGKV_NODE_WATCH_POLLS_H

#include "node/core/pending.h"

struct watch_polls {
    struct pending_list *of_shard; /* Each has at most one poll of a connection. NULL before the first. */
    uint32_t nshards;
    unsigned n;
    struct held_poll *awake;
    uint64_t applied_index;  /* The sleeping polls have no events up to this entry. */
    uint64_t batch_end_us;   /* The earliest one of the polls that batch, or UINT64_MAX. */
    bool deferred;           /* Some polls may be ready, so the node needs another turn. */
    struct buf request_data; /* Scratch. */
};

bool watch_poll_needs_round(const struct replica *r, const struct kv_request *q);
/* Takes a checked request, and replies to it sooner or later. An earlier poll of the connection for the shard ends. */
void watch_polls_hold(struct node *n, struct replica *r, uint64_t conn, uint64_t request_id,
                      const struct kv_request *q);
/* Call it in each turn, after entries were applied. A replica that no longer leads refuses all its polls. */
void watch_polls_serve(struct node *n, struct replica *r);
uint64_t watch_polls_deadline_us(const struct node *n, const struct replica *r);
void watch_polls_prefetched(struct watch_polls *w, uint64_t job);
void watch_polls_release(struct replica *r); /* No poll is held. */

#endif
