/* Decides when a pass gives its table snapshot up, because programs need the space that the snapshot keeps (P139).
 * The pass then *yields*: it waits until that space is free, and a new pass compares what the member already has.
 * The state outlasts those passes. {0} is the state of a copy that has never yielded. */
#ifndef RGKV_NODE_PASS_ROOM_H
#define RGKV_NODE_PASS_ROOM_H

#include "base/base.h"

struct pass_disk { /* The leader's disk at one moment. */
    uint64_t now_us;
    uint64_t free_bytes, total_bytes;
    uint64_t garbage_bytes; /* The space that the table would free without readers. */
    bool is_wanted;         /* Lately a write has waited for space, or the group's disks were nearly full. */
};

struct pass_room {
    uint64_t yields;
    uint64_t lasting_bytes; /* The least garbage since the last yield. Another yield would not free it. */
    uint64_t yielded_bytes; /* The garbage at the last yield. */
    uint64_t yielded_us;    /* Time of the last yield. */
    uint64_t freed_us;      /* When the garbage last shrank after that yield. */
};

/* Poll pass_room_must_yield() while the snapshot is open. Once it returns true, poll pass_room_may_resume(). */
bool pass_room_must_yield(struct pass_room *room, const struct pass_disk *d);
bool pass_room_may_resume(struct pass_room *room, const struct pass_disk *d);
/* How long a pass may use its iterators. They keep the table files that compactions have replaced. */
uint64_t pass_room_iterators_us(const struct pass_disk *d);

#endif
