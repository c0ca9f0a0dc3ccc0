/* The health of a group's members, as a replica knows it from their messages (P84). Only a leader hears all members. */
#ifndef RGKV_NODE_MEMBER_HEALTH_H
#define RGKV_NODE_MEMBER_HEALTH_H

#include "node/node.h"

#define PAUSES_KEPT 5u

/* How a replica hears another member. */
enum member_contact {
    CONTACT_STEADY,
    CONTACT_STUTTERS, /* Its messages have lately paused repeatedly, for more than an election timeout. */
    CONTACT_SILENT,
};

struct member_healths {
    struct member_heard {
        uint64_t member, at_us;
        struct disk_signs disk;
        bool full;
        uint64_t pause_ended_us[PAUSES_KEPT]; /* Ends of the last pauses between its messages, the newest first. */
    } of[MEMBERS_MAX];                        /* The last message of each member. */
    uint64_t led_us; /* When the replica last got a message from a leader, or as the leader. 0: never. */
};

void member_health_heard(const struct node *n, struct replica *r, const struct msg_raft *m);
/* The member may be the replica itself, or a learner. A new leader assumes that all members are up during its first
 * election timeout. */
struct member_health member_health(const struct node *n, const struct replica *r, uint64_t member);
const struct member_heard *member_last_heard(const struct replica *r, uint64_t member); /* Zeros if never heard. */
/* Cheaper than a call of member_health() for each member. */
bool member_health_any_full(const struct node *n, const struct replica *r);
/* The minimum log write latency of the group's slowest disk, capped at HEALTH_STALL_US. 0 if below HEALTH_SLOW_US. */
uint64_t member_health_slow_write_us(const struct node *n, const struct replica *r);

/* These two functions work in any role and across elections, so they can explain why the group keeps losing leaders. */
enum member_contact member_contact(const struct node *n, const struct replica *r, uint64_t member);
/* Returns a voter that stutters, if the steady voters are no majority. Else 0. */
uint64_t member_needed_stutterer(const struct node *n, const struct replica *r);

#endif
