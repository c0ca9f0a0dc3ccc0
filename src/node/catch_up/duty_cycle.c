#include "node/internal.h"

#define BURST_US_MAX 5000000u /* After this the burst counts as lost. */
#define LOG_PARTS 4u          /* The rests stop once the log is 1/4 as large as the remaining room. */

/* True if the voter's disk is almost full. The copy may be meant to relieve that disk, so the copy must not pause. */
static bool is_short_of_room(const struct node *n, const struct replica *r, uint64_t voter)
{
    struct msg_disk d =
        voter == r->desc.member ? (struct msg_disk){n->disk_free, n->disk_total} : member_disks_of(r, voter);
    return d.free_bytes < disk_mark_bytes(d.total_bytes, MARK_DUTY_CYCLE);
}

/* True if the copy to `member` should pause between bursts: the member joins for balancing, and programs are busy
 * nearby. The copy does not pause if a voter is unhealthy or nearly full, because the group then needs the new member
 * urgently, or if the log, which is kept during a copy, threatens to fill the disks. */
bool duty_cycle_applies(const struct node *n, const struct replica *r, uint64_t member)
{
    const struct raft_config *c = raft_config(r->raft);
    const struct ctrl_member *in_view = replica_member_in_view(n, r, member);
    if (!in_view || !in_view->paced || !replica_is_leader(r) || !demand_is_near(n))
        return false;
    ARRAY_FOR_EACH(const struct raft_member, m, c->members, c->n)
        if (m->voter &&
            (m->id == member || is_short_of_room(n, r, m->id) || !health_is_dependable(member_health(n, r, m->id))))
            return false;
    return replica_log_space(r) < member_disks_room(n, r, MARK_LOW_WATER) / LOG_PARTS;
}

/* Returns the member whose log entries are sent with pauses, or 0. The last INFLIGHT_BYTES_MAX of a backlog are sent at
 * full speed, because a learner becomes a voter only if it catches up within an election timeout (member/members.c). */
static uint64_t resting_member(const struct node *n, const struct replica *r)
{
    ARRAY_FOR_EACH(const struct backlog, b, r->backlogs.items, r->backlogs.n)
        if (b->progress.total_bytes - b->progress.done_bytes > INFLIGHT_BYTES_MAX &&
            duty_cycle_applies(n, r, b->member))
            return b->member;
    return 0;
}

/* Alternates between bursts of entries and rests. A rest ends early once the writers have logged half as many entries
 * as the burst had, so that a member that could catch up at full speed also catches up with rests. */
void duty_cycle_tick(struct node *n, struct replica *r)
{
    struct duty_cycle *p = &r->duty_cycle;
    struct raft_peer_status peer;
    struct raft_status s;
    uint64_t member = resting_member(n, r);
    if (!member || !raft_peer_status(r->raft, member, &peer) || peer.snapshotting || !peer.match) {
        *p = (struct duty_cycle){0};
        return;
    }
    raft_status(r->raft, &s);
    if (!p->rest_until_us && peer.match + 1 >= peer.next)
        p->rest_until_us = n->now_us + pacing_rest_us(n->now_us - p->began_us);
    bool gains = peer.next > p->next + 2 * (s.last_index - p->last_index);
    uint64_t until_us = p->rest_until_us ? p->rest_until_us : p->began_us + BURST_US_MAX;
    p->rests = p->member == member && gains && n->now_us < until_us;
    if (!p->rests)
        *p =
            (struct duty_cycle){.member = member, .began_us = n->now_us, .next = peer.next, .last_index = s.last_index};
}

uint64_t duty_cycle_deadline_us(const struct node *n, const struct replica *r)
{
    return r->duty_cycle.member ? n->now_us + TICK_US : UINT64_MAX;
}
