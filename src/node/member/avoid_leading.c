/* Every raft message says whether its sender avoids leading, and leadership only goes to a member that does not. So it
 * cannot circle among such nodes, and one of them keeps it while no other member can lead.
 *
 * A transfer stops writes until it succeeds or times out. Therefore the successor must first show that it applies new
 * entries promptly, and attempts get rarer if leadership stays or comes back. */
#include "node/internal.h"

#define ROUND_ELECTIONS 2u /* The length of a round, in election timeouts. */
#define BACKOFF_SHIFT_MAX 7u
#define FORGET_ELECTIONS (2u << BACKOFF_SHIFT_MAX) /* After so long without an attempt, the next one is the first. */

void avoid_leading_heard(struct replica *r, uint64_t member, bool avoids)
{
    struct avoid_leading *a = &r->avoid_leading;
    if (avoids == avoid_leading_is_unwilling(a, member))
        return;
    const struct raft_config *c = raft_config(r->raft);
    struct avoid_leading before = *a;
    a->n_unwilling = 0;
    for (unsigned i = 0; i < c->n; i++)
        if (c->members[i].id == member ? avoids : avoid_leading_is_unwilling(&before, c->members[i].id))
            a->unwilling[a->n_unwilling++] = c->members[i].id;
}

/* Never chooses a less healthy member, which would hand leadership back (P85). */
static uint64_t successor_with(const struct node *n, const struct replica *r, uint64_t applied)
{
    const unsigned own_rank = health_rank(member_health(n, r, r->desc.member));
    const struct raft_config *c = raft_config(r->raft);
    uint64_t best = 0, best_match = 0;
    for (unsigned i = 0; i < c->n; i++) {
        uint64_t id = c->members[i].id;
        struct raft_peer_status peer;
        struct member_health health = member_health(n, r, id);
        if (avoid_leading_is_unwilling(&r->avoid_leading, id) || !health.has_room || health_rank(health) < own_rank)
            continue;
        if (!raft_peer_status(r->raft, id, &peer) || !peer.could_lead || peer.applied < applied)
            continue;
        if (!best || peer.match > best_match) {
            best = id;
            best_match = peer.match;
        }
    }
    return best;
}

uint64_t avoid_leading_successor(const struct node *n, const struct replica *r) { return successor_with(n, r, 0); }

static bool backs_off(const struct node *n, struct avoid_leading *a)
{
    uint64_t since_us = n->now_us - a->attempt_us;
    if (since_us > FORGET_ELECTIONS * n->options.election_us)
        a->attempts = 0;
    return a->attempts && since_us < n->options.election_us << MIN(a->attempts, BACKOFF_SHIFT_MAX);
}

void avoid_leading_tick(struct node *n, struct replica *r)
{
    struct avoid_leading *a = &r->avoid_leading;
    if (!n->options.avoid_leading || !replica_is_leader(r) || backs_off(n, a)) {
        a->round_index = 0;
        return;
    }
    struct raft_status s;
    raft_status(r->raft, &s);
    if (!a->round_index || n->now_us > a->round_us + ROUND_ELECTIONS * n->options.election_us) {
        a->round_index = s.last_index;
        a->round_us = n->now_us;
    }
    uint64_t successor = successor_with(n, r, a->round_index);
    if (!successor || replica_try_step(n, r, &(struct raft_input){.kind = RAFT_TRANSFER, .peer = successor}))
        return;
    a->attempts++;
    a->attempt_us = n->now_us;
    node_event(n, "group %lu: handing leadership to member %lu (--avoid-leading)", r->desc.gid, successor);
}
