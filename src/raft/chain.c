#include "base/mutant.h"
#include "raft/internal.h"

#define SAMPLE_FACTOR 32u    /* A measurement takes this many times the bytes of RELAY_BYTES_MIN. */
#define FORGIVEN_SAMPLES 8u  /* A chain that has carried this many times a measurement's bytes ends the back-off. */
#define BACKOFF_SHIFT_MAX 8u /* The longest back-off lasts for 1 GiB. */
#define MEASUREMENT_LASTS_US 60000000u /* Then the followers are measured again. */
#define TOLERANCE_PERCENT 125u         /* A time of up to this share of another one counts as equal. */
#define END_SLOWER_MAX 4u              /* A follower that is slower still takes little bandwidth, and stays direct. */
#define TARGET_WINDOW_BYTES (2ull * INFLIGHT_BYTES_MAX)
#define RELAY_UNSYNCED_BYTES_MAX (6ull * INFLIGHT_BYTES_MAX)

static uint64_t bytes_min(const struct raft *r)
{
    return r->options.relay_bytes_min ? r->options.relay_bytes_min : RELAY_BYTES_MIN;
}

static uint64_t direct_us(const struct raft_peer *p, uint64_t bytes) { return bytes * p->chain.us_per_mib >> 20; }
static uint64_t tolerated_us(uint64_t us) { return us * TOLERANCE_PERCENT / 100; }

/* ---- measuring ---- */

static void samples_clear(struct raft *r)
{
    ARRAY_FOR_EACH(struct raft_peer, p, r->peers, r->n_peers)
        p->chain.sample_bytes = p->chain.sample_us = 0;
}

static void insert_by_position(struct raft *r, const struct raft_peer *p)
{
    struct chain *c = &r->chain;
    unsigned at = c->n++;
    for (; at && raft_peer(r, c->members[at - 1])->sent < p->sent; at--)
        c->members[at] = c->members[at - 1];
    c->members[at] = p->id;
}

static void chain_form(struct raft *r)
{
    struct chain *c = &r->chain;
    *c = (struct chain){.best_us_per_mib = UINT64_MAX,
                        .measured_us = r->now_us,
                        .relayed_index = c->relayed_index,
                        .failures = c->failures};
    ARRAY_FOR_EACH(struct raft_peer, p, r->peers, r->n_peers) {
        struct chain_member *m = &p->chain;
        m->delay_us = 0;
        if (!m->sample_bytes)
            continue;
        m->us_per_mib = (m->sample_us << 20) / m->sample_bytes;
        c->best_us_per_mib = MIN(c->best_us_per_mib, m->us_per_mib);
    }
    ARRAY_FOR_EACH(const struct raft_peer, p, r->peers, r->n_peers)
        if (p->chain.sample_bytes && p->chain.us_per_mib / END_SLOWER_MAX <= c->best_us_per_mib)
            insert_by_position(r, p);
}

/* The measurement of all followers ends when the fastest one has acknowledged a full sample. Small writes are left
 * out, since they show only the latency. */
static void measure(struct raft *r, struct raft_peer *p, uint64_t index)
{
    if (!p->voter || p->state != PEER_REPLICATE || p->match < r->chain.relayed_index ||
        raft_peer_inflight_bytes(r, p) < bytes_min(r))
        return;
    p->chain.sample_bytes += raft_log_bytes(&r->log, p->match, index);
    p->chain.sample_us += r->now_us - p->progress_us;
    if (p->chain.sample_bytes < SAMPLE_FACTOR * bytes_min(r))
        return;
    if (r->chain.measurements_left)
        r->chain.measurements_left--;
    else
        chain_form(r);
    samples_clear(r);
}

/* ---- routes ---- */

void chain_place(struct raft *r, uint64_t peer, enum raft_chain_place place)
{
    struct raft_peer *p = r->role == RAFT_LEADER ? raft_peer(r, peer) : NULL;
    if (p)
        p->chain.place = place;
}

static enum raft_chain_place place_of(const struct raft *r, const struct raft_peer *p)
{
    if (!p || !p->voter || p->state != PEER_REPLICATE || p->paused || p->match < r->log.base_index)
        return CHAIN_NOWHERE;
    bool slow = p->chain.us_per_mib > tolerated_us(r->chain.best_us_per_mib) && !MUTANT(relay_unmeasured);
    return slow ? MIN(p->chain.place, CHAIN_END) : p->chain.place;
}

/* The chain consists of all members that may relay, and then of the first member that may only be its end. */
static const struct raft_peer *relay_for(struct raft *r, const struct raft_peer *target)
{
    const struct raft_peer *relay = NULL, *end = NULL;
    for (unsigned i = 0; i < r->chain.n; i++) {
        const struct raft_peer *p = raft_peer(r, r->chain.members[i]);
        enum raft_chain_place place = place_of(r, p);
        if (place == CHAIN_ANYWHERE && p == target)
            return relay;
        if (place == CHAIN_ANYWHERE)
            relay = p;
        else if (place == CHAIN_END && !end)
            end = p;
    }
    return end == target ? relay : NULL;
}

static void route_end(struct raft *r, struct raft_peer *p)
{
    if (p->chain.route.relay && p->state == PEER_REPLICATE)
        raft_peer_replicate(r, p);
    p->chain.route = (struct chain_route){0};
}

static void measurement_forget(struct raft *r)
{
    if (r->chain.relayed_bytes / FORGIVEN_SAMPLES >= SAMPLE_FACTOR * bytes_min(r))
        r->chain.failures = 0;
    r->chain.n = 0;
}

void chain_fail(struct raft *r)
{
    measurement_forget(r);
    ARRAY_FOR_EACH(struct raft_peer, p, r->peers, r->n_peers)
        route_end(r, p);
    r->chain.measurements_left = (1u << r->chain.failures) - 1;
    r->chain.failures = MIN(r->chain.failures + 1, BACKOFF_SHIFT_MAX);
}

/* A change of the chain with entries in flight counts as a failure, so the back-off limits the retransmissions that a
 * flapping member causes. When the measurement expires, each route ends once its entries are acknowledged. */
void chain_review(struct raft *r)
{
    if (r->chain.n && r->now_us >= r->chain.measured_us + MEASUREMENT_LASTS_US)
        measurement_forget(r);
    ARRAY_FOR_EACH(struct raft_peer, p, r->peers, r->n_peers) {
        if (!p->chain.route.relay)
            continue;
        const struct raft_peer *relay = relay_for(r, p);
        if (relay && relay->id == p->chain.route.relay)
            continue;
        if (!p->inflight_n)
            route_end(r, p);
        else if (r->chain.n)
            chain_fail(r);
    }
}

/* A target would have to wait for a relay that lags. A relay far ahead may no longer have the entries in memory. */
static bool is_near(const struct raft *r, const struct raft_peer *relay, const struct raft_peer *target)
{
    return relay->sent >= target->match && raft_log_bytes(&r->log, target->sent, relay->match) <= TARGET_WINDOW_BYTES;
}

/* The time for the entries in flight to the relay. Two followers shared the leader's link when it was measured,
 * and the relay now has that link alone. So half the measured time counts. */
static uint64_t queue_us(const struct raft *r, const struct raft_peer *relay)
{
    return direct_us(relay, MIN(raft_peer_inflight_bytes(r, relay), INFLIGHT_BYTES_MAX)) / 2;
}

/* A follower refuses entries that have overtaken others. So a route begins only when no direct entries are in flight,
 * and the few bytes that are in flight when it ends are sent again. */
bool chain_choose_route(struct raft *r, struct raft_peer *p)
{
    if (raft_log_bytes(&r->log, p->match, raft_log_last(&r->log)) < bytes_min(r)) {
        route_end(r, p);
        return true;
    }
    if (p->chain.route.relay)
        return r->chain.n != 0;
    const struct raft_peer *relay = relay_for(r, p);
    if (!relay || !is_near(r, relay, p))
        return true;
    if (p->inflight_n && !MUTANT(relay_overtakes))
        return false;
    p->chain.route = (struct chain_route){.relay = relay->id,
                                          .arrived = p->match,
                                          .counted_us = r->now_us,
                                          .startup_us = queue_us(r, relay)};
    return true;
}

/* A target's window is larger, because the orders for it queue behind the entries sent to the relay. Entries that the
 * target has acknowledged do not count against the relay's window, so a pause of the relay's disk delays no commit. */
uint64_t chain_window_bytes(const struct raft *r, const struct raft_peer *p)
{
    uint64_t bytes = p->chain.route.relay ? TARGET_WINDOW_BYTES : INFLIGHT_BYTES_MAX;
    ARRAY_FOR_EACH(const struct raft_peer, target, r->peers, r->n_peers)
        if (target->chain.route.relay == p->id)
            bytes += MIN(raft_log_bytes(&r->log, p->match, target->match), RELAY_UNSYNCED_BYTES_MAX);
    return bytes;
}

/* ---- a target's delay ---- */

/* The time in which the target waits for its own disk is not the relay's fault, and does not count. */
static void delay_count(const struct raft *r, struct raft_peer *p, uint64_t arrived)
{
    struct chain_route *route = &p->chain.route;
    if (route->arrived < p->sent && route->arrived <= p->match)
        p->chain.delay_us += r->now_us - route->counted_us;
    route->counted_us = r->now_us;
    arrived = MIN(arrived, p->sent);
    uint64_t explained_us = tolerated_us(direct_us(p, raft_log_bytes(&r->log, route->arrived, arrived)));
    p->chain.delay_us -= MIN(p->chain.delay_us, explained_us);
    if (arrived > route->arrived)
        route->startup_us = 0;
    route->arrived = MAX(route->arrived, arrived);
}

/* True if the target's delay has reached the time after which a direct message counts as lost: LOST_HEARTBEATS, or the
 * time to send the bytes ahead of a heartbeat if that is longer. Here those bytes are one relayed message and the
 * entries in flight to the relay. */
static bool is_late(struct raft *r, const struct raft_peer *p)
{
    const struct raft_peer *relay = raft_peer(r, p->chain.route.relay);
    uint64_t ahead_us = direct_us(p, MIN(raft_log_bytes(&r->log, p->chain.route.arrived, p->sent), ENTRY_BYTES_MAX));
    if (relay)
        ahead_us += MAX(queue_us(r, relay), p->chain.route.startup_us);
    return p->chain.delay_us >= MAX(LOST_HEARTBEATS * r->options.heartbeat_us, ahead_us) && !MUTANT(relay_never_late);
}

void chain_send_order(struct raft *r, struct raft_peer *p, unsigned n)
{
    struct raft_message m = raft_message_new(r, RAFT_RELAY_ORDER, p->chain.route.relay);
    delay_count(r, p, 0);
    m.log_index = p->next - 1;
    m.order.target = p->id;
    m.order.last = p->sent = m.log_index + n;
    raft_send(r, &m);
    r->chain.relayed_bytes += raft_log_bytes(&r->log, m.log_index, p->sent);
    r->chain.relayed_index = raft_log_last(&r->log);
    samples_clear(r);
}

void chain_acknowledged(struct raft *r, struct raft_peer *p, uint64_t index)
{
    ARRAY_FOR_EACH(struct raft_peer, target, r->peers, r->n_peers)
        if (MUTANT(relay_acks_for_target) && target->chain.route.relay == p->id)
            target->match = MAX(target->match, MIN(index, target->sent));
    if (p->chain.route.relay)
        delay_count(r, p, index);
    else
        measure(r, p, index);
}

void chain_heartbeat_sent(struct raft *r, struct raft_peer *p)
{
    struct chain_route *route = &p->chain.route;
    if (!route->relay)
        return;
    delay_count(r, p, 0);
    if (!is_late(r, p))
        route->late_round = 0;
    else if (!route->late_round)
        route->late_round = r->reads.round;
}

/* The delay may stem from a pause of the leader or of the target. So the relay is blamed only if the reply to a later
 * heartbeat shows that the target still lacks entries, although it has synced all that it has received. */
void chain_heartbeat_answered(struct raft *r, struct raft_peer *p, uint64_t arrived)
{
    struct chain_route *route = &p->chain.route;
    if (!route->relay)
        return;
    delay_count(r, p, arrived);
    route->arrived = MAX(p->match, MIN(route->arrived, arrived)); /* A restart loses the unsynced entries. */
    if (route->late_round && p->round >= route->late_round && is_late(r, p) && route->arrived < p->sent &&
        route->arrived <= p->match)
        chain_fail(r);
}
