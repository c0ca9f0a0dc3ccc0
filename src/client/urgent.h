/* What the engine and its outside do so that a thin line ends no lease.
 *
 * *Urgent* requests keep leases alive or pass locks on. They are small, and their order among other requests does not
 * matter, so the outside may send them on a connection of their own. The other requests may wait behind bulk data for
 * seconds. A second copy would lengthen that wait, so the engine sends none while the data moves. */
#ifndef RGKV_CLIENT_URGENT_H
#define RGKV_CLIENT_URGENT_H

#include "client/client.h"

enum urgency {
    URGENCY_NONE,
    URGENCY_SUPPORT, /* The placement and a shard's time: every client needs them, and a lease may wait for them. */
    URGENCY_LEASE,   /* Renewals and lock commands. Recalls and notices come back on their connection. */
};

enum urgency client_urgency(const struct msg *sent);
/* A part of a long transfer to or from `addr` has arrived, and more follows. */
void client_link_busy(struct client *c, const char *addr, uint64_t now_us);

#endif
