/* Decides whether a rebuild has room for a range, and when it takes another pass after it had none (P67). Sizes of
 * rows are before compression. {0} is the state in which nothing is missing. */
#ifndef RGKV_NODE_REBUILD_ROOM_H
#define RGKV_NODE_REBUILD_ROOM_H

#include "node/node.h"

struct rebuild_room {
    uint64_t unflushed_bytes; /* Rows that were written since the last flush, and may take no space yet. */
    uint64_t emptied_bytes;   /* The leader's rows in the ranges that the newest pass has emptied. */
    bool tight;               /* The pass may take the room that compactions need. */
    bool refuses;             /* The table has refused the last write for lack of space. */
    uint64_t begun_us;        /* Start of the newest pass. */
    uint64_t retry_us;        /* The next pass begins then, even without room. */
    uint64_t missing_bytes;   /* For `status`. */
};

bool rebuild_room_fits(const struct node *n, const struct rebuild_room *room, uint64_t bytes);
bool rebuild_room_admits(const struct node *n, const struct rebuild_room *room); /* True if a pass may begin. */
void rebuild_room_begin(const struct node *n, struct rebuild_room *room);
void rebuild_room_failed(const struct node *n, struct rebuild_room *room);  /* A pass has ended with emptied ranges. */
void rebuild_room_measure(const struct node *n, struct rebuild_room *room); /* Sets missing_bytes. */

#endif
