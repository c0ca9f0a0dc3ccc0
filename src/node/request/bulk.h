/* A large upload yields to the small changes of its group.
 *
 * A small change waits in the log and on the connections behind all pieces that are in flight. A mount sends its next
 * piece when it gets a reply. So while small changes come, the leader spaces the replies to pieces: one piece is in
 * flight at a time, and a pause follows it. The piece is applied by then, so the delay is like that of a network. */
#ifndef RGKV_NODE_BULK_H
#define RGKV_NODE_BULK_H

#include "node/core/pending.h"

#define BULK_PIECE_BYTES_MIN (256u << 10) /* A change with less data is small. */
#define BULK_OFFSET_MIN (8u << 20)        /* The pieces before this offset never yield. */
#define BULK_YIELD_US 250000u             /* Pieces yield for so long after a small change. */
#define BULK_HOLD_US_MAX 200000u          /* Of one reply. */

struct bulk {
    uint64_t yield_until_us;
    uint64_t commit_us;     /* The shortest time from the proposal of a small change to its outcome. 0: none yet. */
    uint64_t last_reply_us; /* The time of the latest reply to a piece, which may be in the future. */
    struct pending_list held;
};

/* Notes an applied command. Returns the time at which its reply is due, or 0 if that is now. */
uint64_t bulk_applied(struct node *n, struct replica *r, const struct kv_command *c);
/* True if the reply is kept and sent at `due_us`. False: the caller sends it. */
bool bulk_hold_reply(struct node *n, struct replica *r, uint64_t due_us, uint64_t conn, uint64_t request_id,
                     const struct kv_reply *reply);

#endif
