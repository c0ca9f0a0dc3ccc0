/* How much of the log each member holds, so that every member can keep the entries that an absent voter lacks (P61).
 *
 * The leader knows the positions from acknowledgements, and each heartbeat carries one of them, in turns. A follower
 * remembers them, so it still knows an absent voter's position when it leads. Positions decide only how long the log
 * is kept: a wrong one costs disk space or a snapshot, never an entry. */
#include "base/mutant.h"
#include "raft/internal.h"

/* Ids have 64 bits, but a message with a number beyond NUMBER_MAX is ignored. The result is never 0. */
static uint64_t name_of(const struct raft_peer *p) { return p->id % NUMBER_MAX + 1; }

/* Entries beyond the commit index do not count, since the next leader may replace them. */
void raft_positions_update(struct raft *r)
{
    ARRAY_FOR_EACH(struct raft_peer, p, r->peers, r->n_peers) {
        uint64_t match = p->id == r->options.id ? r->persisted : p->match;
        if (match)
            p->position = (struct raft_position){MIN(match, r->hard.commit), true};
    }
}

void raft_position_put(const struct raft *r, struct raft_peer *to, struct raft_message *heartbeat)
{
    const struct raft_peer *p = &r->peers[to->positions_sent++ % r->n_peers];
    heartbeat->position.member = name_of(p);
    heartbeat->position.next = p->position.known ? p->position.index + 1 : 0;
}

void raft_position_take(struct raft *r, const struct raft_message *heartbeat)
{
    ARRAY_FOR_EACH(struct raft_peer, p, r->peers, r->n_peers) {
        if (MUTANT(positions_unshared))
            p->position = (struct raft_position){r->hard.commit, false};
        else if (heartbeat->position.member == name_of(p) && heartbeat->position.next)
            p->position = (struct raft_position){heartbeat->position.next - 1, true};
    }
}

uint64_t raft_lowest_position(const struct raft *r, uint64_t low, uint64_t high)
{
    ARRAY_FOR_EACH(const struct raft_peer, p, r->peers, r->n_peers)
        if (p->voter && p->id != r->options.id && p->position.index >= low)
            high = MIN(high, p->position.index);
    return high;
}
