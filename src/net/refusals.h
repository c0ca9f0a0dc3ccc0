/* The nodes that refuse a client's key, and whether that locks the client out of the whole cluster. Pure.
 *
 * One node with a wrong cluster secret must not fail calls that the others would serve. A revoked credential is
 * different: each node reads the cluster's list before it refuses one, so its refusal is the cluster's. */
#ifndef RGKV_NET_REFUSALS_H
#define RGKV_NET_REFUSALS_H

#include "ctrl/ctrl.h"

struct refusals {
    bool revoked;    /* A node has refused our credential, and none has accepted it since. */
    bool unreadable; /* The key file cannot be used, so no connection can be made. */
    unsigned n, cap;
    char (*addrs)[ADDR_BYTES_MAX]; /* The nodes that refused us at the last attempt. */
};

void refusals_release(struct refusals *r); /* The struct is empty afterwards, and can be used again. */
void refusals_add(struct refusals *r, const char *addr);
void refusals_accepted(struct refusals *r, const char *addr);
/* Returns true if waiting is useless until a person has changed the key. */
bool refusals_lock_out(const struct refusals *r, const struct ctrl_view *v, bool controller_reached);

/* The client retries without a back-off for this long, because a volume survives a lockout that ends in this time. */
#define LOCKOUT_EAGER_US 10000000u
#define LOCKOUT_PAUSE_US_MAX 60000000u

/* The back-off of a client that is locked out. {0}: the lockout has just begun. */
struct lockout {
    uint64_t since_us, next_us;
};

/* Returns true if the client may connect until the next call. Each pause is half as long as the lockout has lasted. */
bool lockout_allows_attempt(struct lockout *l, uint64_t now_us);

#endif
