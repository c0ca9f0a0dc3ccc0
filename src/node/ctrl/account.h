/* The node's own account of the cluster, which needs no leader (ctrl/status/roll_call.h). */
#ifndef RGKV_NODE_ACCOUNT_H
#define RGKV_NODE_ACCOUNT_H

#include "ctrl/status/roll_call.h"
#include "node/node.h"

struct account_cache { /* The last account, for the next roll calls. */
    struct buf text;
    uint64_t until_us;
};

/* Begins a roll call with the groups that this node knows. The caller releases it. */
void account_begin_roll_call(const struct node *n, struct roll_call *ret_s);
/* Replies if the message asks for the account. Otherwise the function returns false. */
bool account_serve(struct node *n, uint64_t conn, const struct msg *m);
void account_cache_release(struct account_cache *c);

#endif
