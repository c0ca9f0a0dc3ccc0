/* A *promise* of disk space to a volume (V13) is not stored. It never exceeds the volume's share of the space that is
 * kept for accepted changes. So it holds under any leader, whatever other groups write meanwhile. Only write-back, and
 * the acknowledged writes of shared mounts, take from that space without a promise. */
#include "node/space/member_disks.h"

#include "kv/lock/state.h"
#include "node/internal.h"

/* Caps the free space at MARK_RESERVE, for a disk that refuses writes although it reports free space (a quota). */
static struct msg_disk without_reserve(struct msg_disk d)
{
    d.free_bytes = MIN(d.free_bytes, disk_mark_bytes(d.total_bytes, MARK_RESERVE));
    return d;
}

static struct msg_disk own_disk(const struct node *n, const struct replica *r)
{
    struct msg_disk d = {r->pipeline.disk_full ? 0 : n->disk_total ? n->disk_free : UINT64_MAX, n->disk_total};
    for (unsigned i = 0; i < n->n_replicas; i++)
        d.volumes += n->replicas[i]->kv ? kv_lock_counts(n->replicas[i]->kv).volumes : 0;
    d.returning_bytes = n->returning.expected_bytes;
    return r->save.table_full ? without_reserve(d) : d;
}

struct msg_disk member_disks_report(const struct node *n, const struct replica *r)
{
    bool is_wanted = r->desc.gid && !replica_is_leader(r);
    return is_wanted && n->disk_total ? own_disk(n, r) : (struct msg_disk){0};
}

void member_disks_heard(struct replica *r, const struct msg_raft *m)
{
    const struct raft_config *c = raft_config(r->raft);
    for (unsigned i = 0; i < c->n; i++)
        if (c->members[i].id == m->envelope.from)
            r->member_disks.at[i] = (struct member_disk){m->envelope.from, m->disk, m->full};
}

struct msg_disk member_disks_of(const struct replica *r, uint64_t member)
{
    const struct raft_member *m = raft_config_member(raft_config(r->raft), member);
    const struct member_disk *known = m ? &r->member_disks.at[m - raft_config(r->raft)->members] : NULL;
    return known && known->member == member ? known->disk : (struct msg_disk){0};
}

/* ---- what a majority has ---- */

typedef uint64_t disk_measure(struct msg_disk d, enum disk_mark mark);

static uint64_t room_of(struct msg_disk d, enum disk_mark mark)
{
    return d.free_bytes - MIN(d.free_bytes, disk_mark_bytes(d.total_bytes, mark));
}

static uint64_t later_room_of(struct msg_disk d, enum disk_mark mark)
{
    uint64_t room = room_of(d, mark);
    return room + MIN(d.returning_bytes, UINT64_MAX - room);
}

/* Only half of the room is shared out, because a change is written twice: to the log and to the table. */
static uint64_t share_of(struct msg_disk d, enum disk_mark mark)
{
    uint64_t pool = disk_mark_bytes(d.total_bytes, MARK_RESERVE) - disk_mark_bytes(d.total_bytes, MARK_ACCEPTED);
    return MIN(pool, room_of(d, mark) / 2) / MAX(d.volumes, 1);
}

/* A member that has not reported its disk is assumed to have the leader's, without the reserve if it says "full". */
static struct msg_disk disk_at(const struct replica *r, unsigned place, struct msg_disk own)
{
    const struct member_disk *known = &r->member_disks.at[place];
    if (known->member != raft_config(r->raft)->members[place].id)
        return own;
    return known->disk.total_bytes ? known->disk : known->full ? without_reserve(own) : own;
}

bool member_disks_any_below(const struct node *n, const struct replica *r, enum disk_mark mark)
{
    const struct raft_config *c = raft_config(r->raft);
    const struct msg_disk own = own_disk(n, r);
    for (unsigned i = 0; i < c->n; i++)
        if (!room_of(c->members[i].id == r->desc.member ? own : disk_at(r, i, own), mark))
            return true;
    return false;
}

/* Only members that can store entries now count, so with one of three machines dead the smaller disk decides. If these
 * members are no majority, nothing commits and calls must wait instead of failing. The leader's disk then decides. */
static uint64_t of_majority(const struct node *n, const struct replica *r, disk_measure *measure, enum disk_mark mark)
{
    const struct raft_config *c = raft_config(r->raft);
    const struct msg_disk own = own_disk(n, r);
    uint64_t values[MEMBERS_MAX], best = 0;
    unsigned voters = raft_config_voters(c), storing = 0;
    for (unsigned i = 0; i < c->n; i++)
        if (c->members[i].voter && (c->members[i].id == r->desc.member || member_health(n, r, c->members[i].id).stores))
            values[storing++] = measure(disk_at(r, i, own), mark);
    if (2 * storing <= voters)
        return measure(own, mark);
    for (unsigned i = 0; i < storing; i++) {
        unsigned as_large = 0;
        for (unsigned j = 0; j < storing; j++)
            as_large += values[j] >= values[i];
        best = 2 * as_large > voters ? MAX(best, values[i]) : best;
    }
    return mark == MARK_LOW_WATER ? best : MIN(best, measure(own, mark));
}

/* Subtracts the entries that are not applied yet. For accepted changes it also subtracts the unflushed log: a table
 * without room for those rows could never be flushed, so no deletion would free space. For the other marks a long log
 * is ignored, because it would make calls fail, whereas accepted changes only wait. */
uint64_t member_disks_room(const struct node *n, const struct replica *r, enum disk_mark mark)
{
    uint64_t room = of_majority(n, r, room_of, mark);
    uint64_t unflushed = mark == MARK_ACCEPTED ? n->logs_bytes - MIN(n->logs_bytes, LOGS_ON_FULL_DISK_BYTES) : 0;
    return room - MIN(room, unflushed + raft_bytes_after(r->raft, r->applied.index));
}

uint64_t member_disks_returning(const struct node *n, const struct replica *r)
{
    return of_majority(n, r, later_room_of, MARK_LOW_WATER) - of_majority(n, r, room_of, MARK_LOW_WATER);
}

uint64_t member_disks_share(const struct node *n, const struct replica *r)
{
    return of_majority(n, r, share_of, MARK_ACCEPTED);
}

uint64_t member_disks_promise(const struct node *n, const struct replica *r)
{
    return replica_disk_full(n, r) ? 0 : of_majority(n, r, share_of, MARK_LOW_WATER);
}
