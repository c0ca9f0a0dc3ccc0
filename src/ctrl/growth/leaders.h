/* Spreads the leaders of the shard groups evenly over the nodes (P106). Every write to a group passes through its
 * leader, also a write that followers relay, so a node that leads many groups is their bottleneck. The decision is
 * pure, and nothing is logged. */
#ifndef RGKV_CTRL_GROWTH_LEADERS_H
#define RGKV_CTRL_GROWTH_LEADERS_H

#include "base/base.h"

#define LEADERS_CHECK_US 2000000u /* Between two checks. All nodes report in between. */
#define LEADER_ATTEMPTS_MAX 64u

struct leader_transfer {
    uint64_t gid, member; /* The member that shall lead. {0}: none. */
};

/* The memory of the controller's leader. It begins as zeros. */
struct leader_spread {
    uint64_t next_us;
    uint64_t candidate; /* The member that the last check has chosen, or 0. */
    struct leader_attempt {
        uint64_t member, at_us;
        unsigned count;
    } attempts[LEADER_ATTEMPTS_MAX];
};

struct fleet;
/* Returns the transfer to request now, and remembers it. There is none unless growth is on and has no obstacle. */
struct leader_transfer leaders_next_transfer(struct leader_spread *s, const struct fleet *f);

#endif
