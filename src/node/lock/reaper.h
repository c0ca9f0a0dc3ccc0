/* The leader removes the files whose lifetime is over (kv/lifetime.h), and renews the owner sessions of mounts.
 *
 * A TTL counts logged time, which a new leader continues from the last entry. So a group logs its time twice a second
 * while it has a file with a TTL. A group without such a file logs nothing here. */
#ifndef RGKV_NODE_REAPER_H
#define RGKV_NODE_REAPER_H

#include "kv/expiry/state.h"
#include "node/node.h"

struct reaper {
    uint64_t index, term;     /* Position of the last proposed KV_EXPIRE. */
    uint64_t sessions_opened; /* kv_owner_sessions_opened(), when the leases last followed it. */
};

void reaper_tick(struct node *n, struct replica *r); /* At each tick, and after a run of entries. */
/* The node's clock has advanced by `step_us` at once, and nothing was logged with the new time yet. */
void reaper_clock_stepped(struct node *n, uint64_t step_us);
/* KV_OWNER_RENEW, after its read round. The reply's data borrows from n->scratch. False: as renew_serve(). */
MUST_USE bool reaper_renew_owner(struct node *n, struct replica *r, uint64_t client, struct kv_reply *ret_reply);

#endif
