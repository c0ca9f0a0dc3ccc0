/* Requests that wait for the outcome of a proposed entry. */
#ifndef RGKV_NODE_WAITERS_H
#define RGKV_NODE_WAITERS_H

#include "node/node.h"

struct waiter {
    uint64_t index, term;      /* Position of the entry. */
    uint64_t conn, request_id; /* conn is 0 once the connection has closed. */
};
struct waiters {
    struct waiter *ring; /* Sorted by index. */
    unsigned head, n, cap;
};

void waiters_add(struct waiters *q, struct waiter w);
/* Removes a waiter of this index, and all earlier ones. The result is valid until the next add. NULL: none is left. */
const struct waiter *waiters_pop(struct waiters *q, uint64_t index);
unsigned waiters_up_to(const struct waiters *q, uint64_t index);
void waiters_conn_closed(struct waiters *q, uint64_t conn);
void waiters_release(struct waiters *q); /* Sends no replies. The queue is empty and usable afterwards. */

#endif
