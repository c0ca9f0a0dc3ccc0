/* The leader's choice of the followers that relay large writes (P108). relay.h has the followers' side.
 *
 *     leader ──▶ relay ──▶ relay ──▶ the end          Followers outside of the chain get their entries directly.
 *
 *     measure ──each follower's send time is known──▶ relay ──a target is late, or the times are old──▶ measure
 *
 * A follower's *send time* is the time that it needs for a MiB while the leader sends to all followers directly.
 * Nothing here affects what is committed: a wrong choice costs only time. */
#ifndef RGKV_RAFT_CHAIN_H
#define RGKV_RAFT_CHAIN_H

#include "raft/raft.h"

struct raft_peer;

struct chain_route {     /* How a target's unacknowledged entries travel. {0}: directly. */
    uint64_t relay;      /* Member id. */
    uint64_t arrived;    /* The last index that the target has reported, durable or not. */
    uint64_t counted_us; /* The time up to which `delay_us` is counted. */
    uint64_t startup_us; /* How long the first order queues behind other entries. 0 once an entry has arrived. */
    uint64_t late_round; /* The round of the first heartbeat sent after the target became late. 0: it is not late. */
};

struct chain_member {
    enum raft_chain_place place;
    uint64_t sample_bytes, sample_us; /* Of the running measurement. */
    uint64_t us_per_mib;              /* The send time in the last measurement. */
    uint64_t delay_us;                /* How much longer relayed entries have taken than the send time explains. */
    struct chain_route route;
};

struct chain {
    uint64_t members[MEMBERS_MAX]; /* The followers that are fast enough, those with more entries first. */
    unsigned n;                    /* 0: nothing is relayed until a measurement has ended. */
    uint64_t best_us_per_mib;
    uint64_t measured_us;       /* The end of the last measurement. */
    uint64_t relayed_bytes;     /* Bytes in the orders sent to relays since then. */
    uint64_t relayed_index;     /* The end of the log at the last order. Only later entries are measured. */
    unsigned failures;          /* Recent failures of the chain. Each one doubles the back-off. */
    unsigned measurements_left; /* The back-off: so many measurements are discarded. */
};

void chain_place(struct raft *r, uint64_t peer, enum raft_chain_place place);
void chain_review(struct raft *r); /* Before a collect: ends the routes that no longer fit. */
/* Sets the route for the follower's next entries. False: they must wait for an acknowledgement. */
bool chain_choose_route(struct raft *r, struct raft_peer *p);
uint64_t chain_window_bytes(const struct raft *r, const struct raft_peer *p); /* The limit of unacknowledged bytes. */
void chain_send_order(struct raft *r, struct raft_peer *p, unsigned n);       /* For `n` entries from p->next on. */
void chain_acknowledged(struct raft *r, struct raft_peer *p, uint64_t index); /* Before p->match rises to `index`. */
void chain_heartbeat_sent(struct raft *r, struct raft_peer *p);
void chain_heartbeat_answered(struct raft *r, struct raft_peer *p, uint64_t arrived);
void chain_fail(struct raft *r); /* Sends all relayed entries in flight again, directly, and backs off. */

#endif
