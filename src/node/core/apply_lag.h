/* Keeps slow entries from outrunning the members that must apply them (P165).
 *
 * A commit needs only the followers' logs, and the limits on unapplied entries count bytes. A large transaction and a
 * step of the garbage collector are small, but slow to apply. A follower could fall minutes behind on them, and would
 * serve nobody for that long once it is elected. So the leader logs such a *slow entry* only when each voter has
 * applied all but the last APPLY_LAG_ENTRIES - 1 of them.
 *
 * A stuck member must not stop the group. If a voter has not applied a slow entry APPLY_LAG_WAIT_US after it was
 * logged, the leader no longer waits for that voter, until it has applied that entry. */
#ifndef RGKV_NODE_APPLY_LAG_H
#define RGKV_NODE_APPLY_LAG_H

#include "kv/request.h"

#define APPLY_LAG_ENTRIES 64u
#define APPLY_LAG_WAIT_US 10000000u
#define LARGE_TXN_LINES 32u

struct node;
struct replica;

struct slow_entry {
    uint64_t index, logged_us;
};

struct apply_lag {                                /* {0} is the state of a new leader. */
    struct slow_entry entries[APPLY_LAG_ENTRIES]; /* A ring of the last ones. */
    unsigned oldest;
    uint64_t overdue_index; /* The leader does not wait for a voter that has not applied this entry. */
};

bool txn_is_large(const struct kv_request *q); /* True for a KV_TXN with at least LARGE_TXN_LINES lines. */
/* True if the leader may log a slow entry now. Otherwise the caller tries again later. */
bool apply_lag_admits(const struct node *n, struct replica *r);
void apply_lag_logged(const struct node *n, struct replica *r); /* Records that the log's last entry is a slow one. */
void apply_lag_step_down(struct node *n, struct replica *r);

#endif
