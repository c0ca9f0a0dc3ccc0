/* The leader changes its group's raft configuration to the members that the controller wants (P20). */
#ifndef RGKV_NODE_MEMBERS_H
#define RGKV_NODE_MEMBERS_H

#include "node/node.h"

struct members {
    uint64_t next_us; /* Time of the next check. */
    struct catch_up { /* A learner's current round: it must reach the index `target`. */
        uint64_t member, target, since_us;
    } catch_up;
};

void members_tick(struct node *n, struct replica *r);
void members_wake(struct replica *r); /* The view or the role has changed, so the next tick checks the members. */
uint64_t members_deadline_us(const struct node *n, const struct replica *r);
void members_report(const struct replica *r, struct ctrl_report_replica *to);

#endif
