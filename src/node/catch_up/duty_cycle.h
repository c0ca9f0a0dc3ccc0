/* The copy to a member that joins for balancing rests beside busy programs (P104, node/core/pacing.h). This file
 * decides when the copy rests, and paces the entries of the log. pass.c paces the ranges. */
#ifndef RGKV_NODE_DUTY_CYCLE_H
#define RGKV_NODE_DUTY_CYCLE_H

#include "node/node.h"

/* One burst of entries, and the rest after it. A group has one paced member at most. */
struct duty_cycle {
    uint64_t member; /* 0: no member is paced. */
    uint64_t began_us;
    uint64_t next, last_index; /* The member's next entry and the end of the log when the burst began. */
    uint64_t rest_until_us;    /* 0: the burst is not acknowledged yet. */
    bool rests;                /* The member gets no entries now (withhold.h). */
};

bool duty_cycle_applies(const struct node *n, const struct replica *r, uint64_t member);
static inline bool duty_cycle_rests(const struct duty_cycle *p, uint64_t member)
{
    return p->rests && p->member == member;
}
void duty_cycle_tick(struct node *n, struct replica *r);
uint64_t duty_cycle_deadline_us(const struct node *n, const struct replica *r);

#endif
