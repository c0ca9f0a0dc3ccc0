/* An unhealthy leader still sends heartbeats, so no follower would ever replace it (B39). It must therefore choose a
 * successor, the *heir*, itself. Leadership only moves to a higher health rank, so it cannot circle among equally
 * unhealthy members. */
#include "base/mutant.h"
#include "node/internal.h"

#define URGENT_GAP_US 100000u  /* Between attempts of a leader without room. */
#define FAILED_GAP_US 5000000u /* After an attempt that the heir did not complete. Each attempt stops writes. */
#define GAP_US 1000000u        /* Between other attempts, and before the first one. */
#define LOG_GAP_US 10000000u
#define HEIR_WAIT_US 2000000u    /* Longest wait of a write for a leader with room. */
#define SILENCE_WAIT_US 3000000u /* Longest wait of a write for a member that has room and may be restarting. */

/* ---- the heir ---- */

struct heir {
    uint64_t member; /* 0: there is none. */
    unsigned rank;
    bool willing, ready;
    uint64_t wait_us, match;
};

static bool is_better(const struct heir *a, const struct heir *b)
{
    if (a->rank != b->rank)
        return a->rank > b->rank;
    if (a->ready != b->ready)
        return a->ready;
    if (a->wait_us / HEALTH_SLOW_US != b->wait_us / HEALTH_SLOW_US)
        return a->wait_us < b->wait_us;
    return a->willing != b->willing ? a->willing : a->match > b->match;
}

/* True if a majority of the voters can write a vote to disk, which the heir needs to be elected. The leader's own vote
 * is included only if its disk accepts writes. Without that majority nobody could be elected after the transfer, and
 * the group would stop serving reads too. */
static bool heir_can_win(const struct node *n, const struct replica *r, unsigned others_that_store)
{
    const struct pipeline *p = &r->pipeline;
    bool votes = !p->committing || (!p->disk_full && n->now_us < p->committing_us + HEALTH_STALL_US);
    return 2 * (others_that_store + votes) > raft_config_voters(raft_config(r->raft));
}

static struct heir best_heir(const struct node *n, const struct replica *r)
{
    const struct raft_config *c = raft_config(r->raft);
    struct heir best = {0};
    unsigned storing = 0;
    ARRAY_FOR_EACH(const struct raft_member, m, c->members, c->n) {
        struct raft_peer_status peer;
        if (!m->voter || m->id == r->desc.member || !raft_peer_status(r->raft, m->id, &peer) || !peer.answers)
            continue;
        struct member_health health = member_health(n, r, m->id);
        struct heir heir = {.member = m->id,
                            .rank = health_rank(health),
                            .willing = !avoid_leading_is_unwilling(&r->avoid_leading, m->id),
                            .ready = peer.could_lead,
                            .wait_us = member_last_heard(r, m->id)->disk.wait_us,
                            .match = peer.match};
        storing += health.stores || health.cause == AILMENT_REBUILDS; /* A rebuilding member still votes (P65). */
        bool has_table = !(member_last_heard(r, m->id)->disk.flags & DISK_LOG_ONLY);
        if (health.stores && has_table && (!best.member || is_better(&heir, &best)))
            best = heir;
    }
    return heir_can_win(n, r, storing) ? best : (struct heir){0};
}

/* ---- handing over ---- */

/* Starts a leadership transfer, unless the last attempt is too recent. Raft refuses a member that lags; a later tick
 * then tries again. */
static void transfer(struct node *n, struct replica *r, uint64_t member, uint64_t gap_us)
{
    struct leadership *l = &r->leadership;
    if (n->now_us < l->next_us)
        return;
    enum rgkv_err err = replica_try_step(n, r, &(struct raft_input){.kind = RAFT_TRANSFER, .peer = member});
    l->next_us = n->now_us + (err ? MIN(gap_us, GAP_US) : gap_us);
    if (err || (l->logged_us && n->now_us < l->logged_us + LOG_GAP_US))
        return;
    l->logged_us = n->now_us;
    const char *why = ailment_phrase(member_health(n, r, r->desc.member).cause);
    node_event(n, "group %lu: member %lu hands leadership to member %lu, because %s", r->desc.gid, r->desc.member,
               member, why ? why : "it waits for its disk");
}

/* A new leader may have been elected for a read that only it can serve, so it stays leader for GAP_US. */
static bool is_new(const struct node *n, const struct replica *r)
{
    return n->now_us < r->leadership.elected_us + GAP_US;
}

void leadership_elected(struct node *n, struct replica *r)
{
    r->leadership.elected_us = n->now_us;
    r->leadership.next_us = 0;
}

void leadership_tick(struct node *n, struct replica *r)
{
    struct leadership *l = &r->leadership;
    bool full = replica_is_leader(r) && replica_disk_full(n, r);
    l->full_since_us = !full ? 0 : l->full_since_us ? l->full_since_us : n->now_us;
    if (!replica_is_leader(r) || n->now_us < l->next_us)
        return;
    struct member_health own = member_health(n, r, r->desc.member);
    if (health_rank(own) == HEALTH_RANK_BEST || (own.has_room && is_new(n, r)))
        return;
    struct heir heir = best_heir(n, r);
    if (heir.member && heir.rank > health_rank(own))
        transfer(n, r, heir.member, full ? URGENT_GAP_US : FAILED_GAP_US);
}

void leadership_pass_for_read(struct node *n, struct replica *r, uint64_t member)
{
    struct heir heir = best_heir(n, r);
    if (heir.rank > health_rank(member_health(n, r, r->desc.member)) && heir.member != member &&
        member_health(n, r, heir.member).reads)
        member = heir.member;
    if (heir.member && !is_new(n, r))
        transfer(n, r, member, GAP_US);
}

/* ---- room ---- */

struct room_count {
    unsigned voters, with_room, full, just_silent;
};

static struct room_count count_room(const struct node *n, const struct replica *r)
{
    const struct raft_config *c = raft_config(r->raft);
    struct room_count count = {0};
    ARRAY_FOR_EACH(const struct raft_member, m, c->members, c->n) {
        if (!m->voter)
            continue;
        const struct member_heard *heard = member_last_heard(r, m->id);
        struct member_health h = member_health(n, r, m->id);
        bool full = m->id == r->desc.member ? replica_disk_full(n, r) : heard->full;
        bool was_here = n->now_us < MAX(heard->at_us, r->leadership.elected_us) + SILENCE_WAIT_US;
        struct raft_peer_status peer; /* A new leader has not heard every member yet. */
        bool unheard = h.has_room && raft_peer_status(r->raft, m->id, &peer) && !peer.answers;
        count.voters++;
        count.with_room += h.has_room && !unheard;
        count.full += full && (h.stores || was_here || m->id == r->desc.member);
        count.just_silent += unheard || (h.cause == AILMENT_SILENT && was_here);
    }
    return count;
}

static bool lacks_room(struct room_count c) { return health_lacks_room(c.voters, c.with_room, c.full); }

bool leadership_majority_is_full(const struct node *n, const struct replica *r)
{
    return member_health_any_full(n, r) && lacks_room(count_room(n, r));
}

/* While a majority has room, no client notices a full disk. Otherwise writes that need space are refused, so that the
 * remaining space is kept for deletions. */
enum rgkv_err leadership_room(struct node *n, struct replica *r)
{
    if (!member_health_any_full(n, r))
        return RGKV_OK;
    struct room_count count = count_room(n, r);
    if (lacks_room(count))
        return 2 * (count.with_room + count.just_silent) > count.voters ? RGKV_BUSY : RGKV_NO_SPACE;
    if (!replica_disk_full(n, r))
        return RGKV_OK;
    leadership_tick(n, r);
    return n->now_us < r->leadership.full_since_us + HEIR_WAIT_US ? RGKV_BUSY : RGKV_NO_SPACE;
}
