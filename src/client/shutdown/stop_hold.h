/* Decides when a machine that shuts down may stop its node. Pure; rgkvd/holder.c sends the requests.
 *
 * A *hold* delays the node's stop. It begins when the machine's own mounts have ended, polls the accounts of all nodes
 * (wire/shutdown.h) in rounds, and needs no leader. The node may stop if each of its groups keeps a majority without
 * the node, or has no majority even with it. Otherwise the node stays while another machine owns a volume, or is going
 * down and has not unmounted. A voter counts towards a kept majority only if it can acknowledge a write now. A majority
 * counts as lost only through voters that are off or stuck.
 *
 *     staying ──enough others seem to stay──▶ leaving ──its node confirms──▶ later replies show a majority ──▶ stop
 *        ▲                                       │
 *        └───────── too few of them stay ────────┘
 *
 * A hold relies only on replies to requests that it sent after its own node said "leaving". So of several nodes that
 * stop together, the last to say so relies on none of the others. In a tie the higher addresses stay. */
#ifndef RGKV_CLIENT_SHUTDOWN_STOP_HOLD_H
#define RGKV_CLIENT_SHUTDOWN_STOP_HOLD_H

#include "ctrl/status/roll_call.h"
#include "wire/shutdown.h"

#define HOLD_TICK_US 20000u
#define HOLD_SILENT_US 4000000u /* A node that has not replied for this long counts as off. */
#define HOLD_STALL_US 12000000u /* The same for a node that has replied before, and was not about to stop. */
/* The node must be unneeded for this long, since a notice may be in flight or a standby may take over a volume. */
#define HOLD_QUIET_US 2000000u
#define HOLD_BOUND_US 300000000u

enum hold_verdict {
    HOLD_WAITS,
    HOLD_DISPENSABLE, /* Each of the node's groups keeps a majority. */
    HOLD_UNNEEDED,    /* No other machine needs the cluster. */
    HOLD_USELESS,     /* The majority is lost even with this node. */
    HOLD_NO_NODE,     /* The machine's own node does not reply, or refuses to delay its stop. */
    HOLD_EXPIRED,     /* HOLD_BOUND_US has passed. */
};

struct hold_peer {
    uint64_t round;    /* Id of its newest reply, or 0. */
    uint64_t heard_us; /* Time of that reply, or of the first request. */
};

struct stop_hold {
    struct roll_call roll_call;                     /* machines[0] is this machine. */
    struct hold_peer peers[ROLL_CALL_MACHINES_MAX]; /* Parallel to roll_call.machines. */
    uint64_t began_us;
    uint64_t round;           /* Id of the newest round of requests: the time at which they were sent. */
    uint64_t leaving_round;   /* The round since which SHUTDOWN_LEAVING is being sent. 0: the node stays. */
    uint64_t confirmed_round; /* The value of `round` when the node confirmed "leaving", or 0. */
    uint64_t needed_us;       /* The last time at which the node was needed, or may have been. */
    uint64_t blind_us;        /* The last time at which this hold could not see some owner's lease renewals. */
    json_t *owner_hosts;      /* {address: host name}. A machine keeps its name when it has released its volumes. */
    struct buf awaited;       /* The machines that need the node now, as text for messages. */
};

void stop_hold_init(struct stop_hold *h, const char *own_addr, uint64_t now_us); /* `now_us` must not be 0. */
void stop_hold_release(struct stop_hold *h);

/* Sends one request, which may be lost. The callback must not call stop_hold_*(). */
typedef void hold_sender(void *arg, const char *addr, uint64_t id, uint64_t number);
/* The caller repeats this every HOLD_TICK_US while it returns HOLD_WAITS. */
enum hold_verdict stop_hold_tick(struct stop_hold *h, uint64_t now_us, hold_sender *send, void *arg);
void stop_hold_add_reply(struct stop_hold *h, const char *addr, uint64_t id, struct bytes account, uint64_t now_us);

/* Appends a sentence about the last verdict, without a full stop. */
void stop_hold_print(const struct stop_hold *h, enum hold_verdict verdict, uint64_t now_us, struct buf *out);

#endif
