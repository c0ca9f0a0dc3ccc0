/* A member lacks a snapshot, entries of the log, or both. Bytes count as done when that sum falls, and new writes raise
 * the total. So the rate is what the member gains on the others, and a member that gains nothing has no time left. */
#include "node/internal.h"

#define MEASURE_GAP_US 100000u
#define FAR_BYTES (2 * INFLIGHT_BYTES_MAX) /* A voter of a busy group always lacks less than this. */
#define NEAR_BYTES (INFLIGHT_BYTES_MAX / 4)

/* Entries that are only in the log's files are taken to be of equal size. */
static uint64_t log_bytes_after(const struct replica *r, const struct raft_status *s, uint64_t index)
{
    uint64_t evicted = s->first_index - 1, bytes = raft_bytes_after(r->raft, index);
    if (index >= evicted || s->kept_index == evicted)
        return bytes;
    uint64_t entry_bytes = (r->disk_bytes - MIN(r->disk_bytes, s->log_bytes)) / (evicted - s->kept_index);
    return bytes + entry_bytes * (evicted - MAX(index, s->kept_index));
}

static uint64_t lacking_bytes(const struct replica *r, uint64_t member, const struct raft_peer_status *peer)
{
    struct raft_status s;
    raft_status(r->raft, &s);
    if (!peer->snapshotting && peer->match >= s.kept_index)
        return log_bytes_after(r, &s, peer->match);
    struct transfer_status snapshot = {.index = save_index(r)};
    transfer_status(r, member, &snapshot);
    uint64_t table = snapshot.total_bytes ? snapshot.total_bytes : table_sizes_estimate(r);
    return table - MIN(table, snapshot.sent_bytes) + log_bytes_after(r, &s, snapshot.index);
}

static const struct backlog *backlog_of(const struct backlogs *all, uint64_t member)
{
    for (unsigned i = 0; i < all->n; i++)
        if (all->items[i].member == member)
            return &all->items[i];
    return NULL;
}

/* Returns false if the member has no backlog worth showing. */
static bool measure(const struct node *n, const struct replica *r, const struct raft_member *m, struct backlog *ret_b)
{
    const struct backlog *before = backlog_of(&r->backlogs, m->id);
    struct raft_peer_status peer;
    if (m->id == r->desc.member || !raft_peer_status(r->raft, m->id, &peer))
        return false;
    if (!before && (!peer.answers || (m->voter && !peer.match && !peer.snapshotting)))
        return false; /* A new leader does not know yet what a voter has. */
    uint64_t lacking = lacking_bytes(r, m->id, &peer);
    if (m->voter && lacking < (before ? NEAR_BYTES : FAR_BYTES))
        return false;
    *ret_b = before ? *before : (struct backlog){.member = m->id};
    uint64_t total = ret_b->progress.total_bytes, done = MAX(ret_b->progress.done_bytes, total - MIN(total, lacking));
    /* The meter counts down from a large number, so that it sees new writes as a loss. */
    progress_meter_update(&ret_b->meter, UINT64_MAX - lacking, n->now_us);
    ret_b->progress = progress_of(done, done + lacking, ret_b->meter.bytes_per_second);
    return true;
}

void backlog_tick(struct node *n, struct replica *r)
{
    if (n->now_us < r->backlogs.next_us)
        return;
    const struct raft_config *c = raft_config(r->raft);
    struct backlogs next = {.next_us = n->now_us + MEASURE_GAP_US};
    for (unsigned i = 0; i < c->n; i++)
        next.n += measure(n, r, &c->members[i], &next.items[next.n]);
    r->backlogs = next;
}
