#include "base/mutant.h"
#include "node/internal.h"

#define WRITER_IDLE_US 1000000u
#define RIVAL_BYTES_MAX (16u << 20) /* Hysteresis: two equal writers must not change the chain with each request. */

static uint64_t host_of(const char *addr)
{
    const char *port = addr ? strrchr(addr, ':') : NULL;
    return port ? hash64(bytes_of(addr, (size_t)(port - addr))) : 0;
}

void relays_heard(struct replica *r, const struct msg_raft *m, const char *addr)
{
    if (m->message.kind == RAFT_RELAY_ORDER) {
        struct raft_status s;
        raft_status(r->raft, &s);
        if (m->message.term >= s.term)
            r->relays.leader_epoch_tag = m->epoch_tag;
    } else if (m->message.kind == RAFT_HEARTBEAT_REPLY) {
        const struct raft_config *c = raft_config(r->raft);
        const struct raft_member *sender = raft_config_member(c, m->envelope.from);
        if (sender)
            r->relays.hosts[sender - c->members] = host_of(addr);
    }
}

bool relays_accept_leader(const struct node *n, const struct replica *r, const struct msg_raft *m)
{
    struct raft_status s;
    raft_status(r->raft, &s);
    return boot_epoch_has_tag(n, replica_member_node(n, r, s.leader), m->leader_epoch_tag) ||
           MUTANT(relayed_any_leader);
}

static bool has_follower_on(const struct replica *r, uint64_t host)
{
    const struct raft_config *c = raft_config(r->raft);
    for (unsigned i = 0; host && i < c->n; i++)
        if (r->relays.hosts[i] == host && c->members[i].id != r->desc.member)
            return true;
    return false;
}

void relays_note_request(struct node *n, const struct msg_kv_request *m, const char *addr)
{
    uint64_t bytes = m->request.data.len;
    struct replica *r = bytes >= BULK_PIECE_BYTES_MIN ? node_kv_leader(n, m->gid) : NULL;
    uint64_t host = r ? host_of(addr) : 0;
    if (!r || !has_follower_on(r, host))
        return;
    struct relays *w = &r->relays;
    if (host != w->writer_host) {
        w->rival_bytes += bytes;
        if (w->writer_host && w->rival_bytes < RIVAL_BYTES_MAX && n->now_us < w->writer_us + WRITER_IDLE_US)
            return;
        w->writer_host = host;
        w->rival_bytes = 0;
        relays_tick(n, r);
    }
    w->rival_bytes -= MIN(w->rival_bytes, bytes);
    w->writer_us = n->now_us;
}

/* The source stays the writer after its move, because a change of the chain would resend the last pieces. */
static void note_move_source(const struct node *n, struct replica *r)
{
    const struct raft_config *c = raft_config(r->raft);
    if (!r->moves.n_pulls || n->now_us < r->relays.writer_us + WRITER_IDLE_US || MUTANT(relay_is_source))
        return;
    for (unsigned i = 0; i < c->n; i++)
        if (c->members[i].id != r->desc.member && pulls_come_from(r, replica_member_addr(n, r, c->members[i].id)))
            r->relays.writer_host = r->relays.hosts[i];
}

/* A follower on the leader's own machine uses no network bandwidth, so it stays outside the chain. */
static enum raft_chain_place place_of(const struct node *n, const struct replica *r, uint64_t member, uint64_t host)
{
    if (host_of(replica_member_addr(n, r, member)) == host_of(n->manifest.addr) ||
        health_rank(member_health(n, r, member)) < HEALTH_RANK_BEST)
        return CHAIN_NOWHERE;
    bool writes = host && host == r->relays.writer_host && !MUTANT(relay_is_writer);
    bool unwilling = avoid_leading_is_unwilling(&r->avoid_leading, member) && !MUTANT(relay_unwilling);
    return writes || unwilling ? CHAIN_END : CHAIN_ANYWHERE;
}

void relays_tick(struct node *n, struct replica *r)
{
    if (!replica_is_leader(r))
        return;
    note_move_source(n, r);
    const struct raft_config *c = raft_config(r->raft);
    for (unsigned i = 0; i < c->n; i++) {
        uint64_t member = c->members[i].id;
        struct raft_peer_status peer;
        if (member == r->desc.member || !raft_peer_status(r->raft, member, &peer))
            continue;
        enum raft_chain_place place = place_of(n, r, member, r->relays.hosts[i]);
        if (place != peer.place)
            replica_step(n, r, &(struct raft_input){.kind = RAFT_PLACE, .peer = member, .place = place});
    }
}
