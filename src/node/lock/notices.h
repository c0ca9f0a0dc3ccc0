/* The statuses of claims on their way to mounts: in the reply to KV_LOCK, and in MSG_NOTICE when an entry of another
 * mount has changed them. A notice may be dropped, because the next renewal brings the same status. */
#ifndef RGKV_NODE_NOTICES_H
#define RGKV_NODE_NOTICES_H

#include "kv/lock/state.h"
#include "node/node.h"

struct notices {
    struct listener *listeners; /* Sorted by client. */
    unsigned n_listeners, listeners_cap;
    struct lock_change *changes; /* Of the current run of entries. */
    unsigned n_changes, changes_cap;
};

/* The client has sent a KV_LOCK or a renewal, so it understands notices. They go to this connection from now on. */
void notices_listen(struct notices *q, uint64_t client, uint64_t conn);
void notices_conn_closed(struct replica *r, uint64_t conn);
void notices_step_down(struct node *n, struct replica *r);

/* After each command. Returns the claim that it has updated, or inode number 0 if it is no KV_LOCK. */
struct lock_change notices_applied(struct replica *r, const struct kv_command *c);
/* After the run: puts the claim's status into the successful reply to a KV_LOCK. It borrows from n->scratch. */
void notices_fill_reply(struct node *n, const struct replica *r, const struct lock_change *claim,
                        struct kv_reply *reply);
void notices_send(struct node *n, struct replica *r); /* After the replies of the run. */

#endif
