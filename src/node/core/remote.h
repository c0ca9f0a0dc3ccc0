/* A leader's request to the leader of the group that holds a shard. The sender repeats it until it has an outcome, and
 * this struct chooses the member and the time of each attempt. */
#ifndef RGKV_NODE_REMOTE_H
#define RGKV_NODE_REMOTE_H

#include "node/node.h"

#define REMOTE_RETRY_MIN_US 5000u

struct remote_call {           /* {0} is due at once. */
    uint64_t deadline_us;      /* Time of the next attempt. */
    unsigned member, refusals; /* The member to try next; failed attempts. */
    char addr[ADDR_BYTES_MAX]; /* Hint at the leader. It overrides `member`. */
    bool waiting;              /* A reply is due. */
};

uint64_t remote_holder(const struct node *n, uint32_t shard); /* The group, by the newest view. 0: unknown. */
/* Begins an attempt if one is due, and returns the address to which the caller sends it. NULL: none is due, or no
 * address is known. The attempt fails after `timeout_us`. */
const char *remote_attempt(const struct node *n, struct remote_call *c, uint32_t shard, uint64_t timeout_us,
                           uint64_t *ret_gid);
/* The same for a group, which may be NULL. */
const char *remote_attempt_group(const struct node *n, struct remote_call *c, const struct ctrl_group *g,
                                 uint64_t timeout_us);
/* Schedules the next attempt, after a failed one. `hint` is the leader's address, or "". */
void remote_retry(const struct node *n, struct remote_call *c, const char *hint);

struct remote_leaders { /* The members that have served the last requests. {0}: none. */
    struct remote_leader *items;
    unsigned n, cap;
};
/* The last attempt of `c` has succeeded. */
void remote_leaders_note(const struct node *n, struct remote_leaders *all, uint64_t gid, const struct remote_call *c);
/* Directs the first attempt of `c` to the noted member. */
void remote_leaders_suggest(const struct remote_leaders *all, uint64_t gid, struct remote_call *c);
void remote_leaders_release(struct remote_leaders *all);

#endif
