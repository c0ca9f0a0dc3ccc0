/* A client's express connections: a second connection to a node, for urgent requests (client/urgent.h). So these and
 * their replies wait in no buffer behind bulk data. Nodes of all releases treat it as any other connection.
 *
 * An express connection opens with the first renewal or lock command, and ends with the first connection at the latest.
 * While it is not up, the first connection carries everything. */
#ifndef RGKV_NET_EXPRESS_H
#define RGKV_NET_EXPRESS_H

#include "net/link.h"

struct express_conns {
    const struct links_events *events; /* Borrowed. Only `hello` and `message` are called, the latter for no HELLO. */
    void *arg;
    struct express *by_addr;
};

/* Returns the connection for a message to `addr`. `first` is the link's connection, which is up. */
struct conn *express_choose(struct express_conns *all, const char *addr, struct conn *first, const struct msg *m);
void express_drop(struct express_conns *all, const char *addr); /* The first connection has ended. */
void express_drop_all(struct express_conns *all);

#endif
