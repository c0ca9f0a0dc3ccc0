/* A leader's call to the leader of another group.
 *
 *     remote_begin ──▶ due ──remote_send──▶ waiting ──a reply──▶ `replied`: remote_end, remote_begin or remote_retry
 *                       ▲                      │ timeout
 *                       └── the next member ◀──┘
 *
 * The sender's tick builds the request whenever the call is due. All copies have one id, so the reply to an earlier
 * copy still counts. The first copy goes to the member that last replied to this node as the group's leader.
 * The pulls of a shard move ask several members at once, so they send their copies without remote_send. */
#ifndef RGKV_NODE_REMOTE_H
#define RGKV_NODE_REMOTE_H

#include "base/hash_table.h"
#include "node/node.h"

#define REMOTE_RETRY_MIN_US 5000u

struct remote {                /* One for each node. */
    struct remote_call *calls; /* Those that have begun, by id. */
    struct remote_leader *leaders;
    unsigned n_leaders, leaders_cap;
};

typedef void remote_replied(struct node *n, struct replica *r, struct remote_call *c, const struct msg *reply);

/* {0} has not begun. A call that has begun must stay in place, and must end before its memory is freed. */
struct remote_call {
    uint64_t id;               /* Of the request. 0: the call has not begun, or has ended. */
    uint64_t due_us;           /* Time of the next copy. The sender may postpone it. */
    char hint[ADDR_BYTES_MAX]; /* The leader's address, or "". It overrides `member`. The sender may set it. */

    uint64_t gid;    /* Of the last copy. */
    unsigned member; /* Position in that group, modulo its size. */
    unsigned failures;
    bool waiting; /* The last copy has neither failed nor timed out. */
    enum msg_kind reply_kind;
    remote_replied *replied;
    struct replica *replica;
    struct remote *remote;
    UT_hash_handle hh;
};

/* Begins a call for `r` that is due at once. An earlier call in `c` ends. */
void remote_begin(struct node *n, struct replica *r, struct remote_call *c, enum msg_kind reply_kind,
                  remote_replied *replied);
void remote_end(struct remote_call *c); /* Later replies are dropped. The call need not have begun. */
static inline uint64_t remote_due_us(const struct remote_call *c) { return c->id ? c->due_us : UINT64_MAX; }

/* Sends the next copy, and sets its id. If `g` is NULL, the call only waits for the timeout. */
void remote_send(struct node *n, struct remote_call *c, const struct ctrl_group *g, struct msg *m, uint64_t timeout_us);
/* The same for a request to the group that holds its shard. */
void remote_send_kv(struct node *n, struct remote_call *c, const struct kv_request *q, uint64_t timeout_us);
/* Schedules the next copy after a refusal. `hint` is the leader's address in that reply, or "". */
void remote_retry(const struct node *n, struct remote_call *c, const char *hint);
/* True if the error is about one copy or one member, so that another copy may succeed. */
bool remote_is_transient(enum rgkv_err err);
uint64_t remote_holder(const struct node *n, uint32_t shard); /* The group, by the newest view. 0: unknown. */

void remote_receive(struct node *n, const struct msg *reply, enum rgkv_err err); /* `err` is the reply's. */
void remote_release(struct remote *all);                                         /* All calls must have ended. */

#endif
