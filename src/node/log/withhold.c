#include "node/internal.h"

#define ROOM_GAP_US 1000000u

static bool is_enabled(const struct replica *r) { return r->kv && replica_is_leader(r); }

static bool majority_has_room(const struct node *n, const struct replica *r)
{
    const struct raft_config *c = raft_config(r->raft);
    unsigned with_room = 0;
    ARRAY_FOR_EACH(const struct raft_member, m, c->members, c->n)
        with_room += m->voter && member_health(n, r, m->id).has_room;
    return 2 * with_room > raft_config_voters(c);
}

void withhold_update(struct node *n, struct replica *r)
{
    const struct raft_config *c = raft_config(r->raft);
    for (unsigned i = 0; is_enabled(r) && i < c->n; i++) {
        const struct raft_member *m = &c->members[i];
        struct raft_peer_status peer;
        if (m->id == r->desc.member || !raft_peer_status(r->raft, m->id, &peer))
            continue;
        bool withheld = m->voter && shortage_on(member_disks_of(r, m->id)) && majority_has_room(n, r);
        withheld |= !m->voter && duty_cycle_rests(&r->duty_cycle, m->id);
        if (withheld != peer.paused)
            replica_step(n, r, &(struct raft_input){.kind = withheld ? RAFT_PAUSE : RAFT_RESUME, .peer = m->id});
    }
}

static void send_data_bytes(struct node *n, struct replica *r, uint64_t member)
{
    struct buf *to = replica_out_to(n, r, member);
    struct msg m = {.kind = MSG_ROOM, .cluster = n->manifest.cluster};
    m.room = (struct msg_room){{r->desc.gid, r->desc.incarnation, r->desc.member, member}, table_sizes_estimate(r)};
    if (to)
        msg_encode(&m, to);
}

void withhold_tick(struct node *n, struct replica *r)
{
    withhold_update(n, r);
    if (!is_enabled(r) || n->now_us < r->withhold.next_us)
        return;
    r->withhold.next_us = n->now_us + ROOM_GAP_US;
    const struct raft_config *c = raft_config(r->raft);
    ARRAY_FOR_EACH(const struct raft_member, m, c->members, c->n)
        if (m->voter && m->id != r->desc.member && member_last_heard(r, m->id)->full)
            send_data_bytes(n, r, m->id);
}

/* The snapshot must include the deletions, so a save may be needed first. The request is dropped until that save is
 * done, because the member repeats it. */
void withhold_data_fits(struct node *n, struct replica *r, uint64_t member)
{
    struct raft_peer_status peer;
    if (!is_enabled(r) || !raft_peer_status(r->raft, member, &peer) || peer.snapshotting)
        return;
    /* A member with a full table may have more free space than the lowest threshold, and is then not paused. It gets
     * the snapshot too. */
    if (!peer.paused && !(member_last_heard(r, member)->full && majority_has_room(n, r)))
        return;
    if (!save_reaches(n, r, &r->withhold.save_target) || peer.match >= save_index(r))
        return;
    replica_step(n, r, &(struct raft_input){.kind = RAFT_SEND_SNAPSHOT, .peer = member});
}
