/* Decides whether a raft snapshot of the controller is tried again after one has filled the disk (P62). Sizes of
 * snapshots are before compression. {0} is the state in which none has failed. */
#ifndef RGKV_NODE_ROOM_H
#define RGKV_NODE_ROOM_H

#include "base/base.h"

struct room_attempt {
    uint64_t free_bytes; /* Free space when the snapshot began. */
    uint64_t received_bytes;
};

struct room {
    struct room_attempt failed; /* The last snapshot, if the disk had no space for it. */
    uint64_t failed_us;
    uint64_t missing_bytes; /* Space that was missing at the last refusal. 0: there was none lately. */
    uint64_t refused_us;
};

/* Records a snapshot that has filled the disk. Returns the free space with which it should have fit. */
uint64_t room_failed(struct room *room, const struct room_attempt *attempt, uint64_t now_us);
/* Returns false, and sets missing_bytes, if a snapshot would fill the disk again. */
bool room_admits(struct room *room, uint64_t free_bytes, uint64_t now_us);
void room_tick(struct room *room, uint64_t now_us);

#endif
