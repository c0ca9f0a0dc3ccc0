#include "node/internal.h"

#define FRESH_US 5000000u

bool shortage_on(struct msg_disk disk) { return disk.free_bytes < disk_mark_bytes(disk.total_bytes, MARK_SHORTAGE); }

static bool is_fresh(const struct node *n, const struct replica *r)
{
    return replica_votes(r) && r->shortage.heard_us && n->now_us < r->shortage.heard_us + FRESH_US;
}

/* Estimates the disk space that replacing this copy by the leader's data would free, assuming that both compress alike.
 * The result is the larger of two figures. The first counts only the files that the group has deleted. The second also
 * counts old versions and unfinished uploads, which `data_bytes` leaves out. */
static int64_t gain_bytes(const struct replica *r, uint64_t leader_bytes)
{
    double held = (double)(r->table->ops->range_bytes(r->table, bytes_of("\0", 1), bytes_str("\xff\xff\xff")) +
                           replica_log_space(r));
    double own = (double)r->shortage.data_bytes, ratio = held < own ? held / own : 1;
    double needed = (double)MIN(leader_bytes, (uint64_t)INT64_MAX / (4 * REPLICAS_MAX)) * ratio;
    return (int64_t)MAX(own * ratio - needed, held - (double)disk_copy_bytes((uint64_t)needed));
}

/* All groups share the disk, so their gains are added up. Free space counts only up to MARK_SHORTAGE. If writes fail
 * although more is reported, a quota is in force, so the room must come from deleted data. */
static bool data_fits(const struct node *n, const struct replica *r)
{
    int64_t room = (int64_t)MIN(n->disk_free, disk_mark_bytes(n->disk_total, MARK_SHORTAGE));
    for (unsigned i = 0; i < n->n_replicas; i++)
        room += is_fresh(n, n->replicas[i]) ? n->replicas[i]->shortage.gain_bytes : 0;
    uint64_t wanted = disk_mark_bytes(n->disk_total, MARK_COMEBACK);
    return n->disk_total && r->shortage.gain_bytes > 0 && room >= (int64_t)wanted;
}

static bool has_lasted(const struct node *n, uint64_t since_us, uint64_t us)
{
    return since_us && n->now_us >= since_us + us;
}

static void track(const struct node *n, uint64_t *since_us, bool holds)
{
    *since_us = !holds ? 0 : *since_us ? *since_us : n->now_us;
}

/* A rebuild begins only after the log's last write, so a member whose write waits for space asks for no snapshot. A
 * member that is marked for a rebuild normally asks in its reply to entries, but the leader withholds those. So the
 * member asks here, even during a pass of the rebuild, because the leader of that pass may be gone. */
static bool wants_snapshot(const struct node *n, const struct replica *r)
{
    if (r->rebuild.phase != REBUILD_NONE && r->rebuild.phase < REBUILD_UNMARKING)
        return rebuild_room_admits(n, &r->rebuild.room);
    return has_lasted(n, r->shortage.since_us, SHORTAGE_WAIT_US) && !r->pipeline.disk_full && data_fits(n, r);
}

/* A table without room for a save may still have room for a rebuild. So a full table counts as stuck only while
 * the group's data fits on the disk, which gives a rebuild time to begin. The table must count then, because no rebuild
 * begins if this member's log already has all entries. */
static bool is_stuck(const struct node *n, const struct replica *r)
{
    return r->pipeline.disk_full || r->rebuild.room.refuses || (r->save.table_full && data_fits(n, r));
}

void shortage_receive(struct node *n, struct replica *r, const struct msg_room *m)
{
    struct shortage *s = &r->shortage;
    struct raft_status status;
    raft_status(r->raft, &status);
    if (status.leader != m->envelope.from)
        return;
    if (!is_fresh(n, r))
        s->since_us = s->stuck_since_us = 0;
    s->heard_us = n->now_us;
    /* A full table counts as a shortage whatever the free space: a save may need more room than the lowest threshold
     * leaves, and each attempt uses up the free space only for a moment. */
    bool is_short = r->rebuild.phase == REBUILD_NONE && (r->save.table_full || shortage_on(member_disks_report(n, r)));
    if (is_short && !s->since_us)
        node_event(n, "group %lu: member %lu has no room for new entries: its disk is full", r->desc.gid,
                   r->desc.member);
    track(n, &s->since_us, is_short);
    if (r->kv)
        s->data_bytes = table_sizes_estimate(r);
    s->gain_bytes = gain_bytes(r, m->data_bytes);
    track(n, &s->stuck_since_us, is_stuck(n, r));
    if (!wants_snapshot(n, r))
        return;
    struct buf *to = replica_out_to(n, r, status.leader);
    struct msg reply = {.kind = MSG_ROOM, .cluster = n->manifest.cluster};
    reply.room = (struct msg_room){{r->desc.gid, r->desc.incarnation, r->desc.member, status.leader}, .fits = true};
    if (to)
        msg_encode(&reply, to);
}

void shortage_tick(struct node *n, struct replica *r)
{
    struct shortage *s = &r->shortage;
    s->copy_must_go = is_fresh(n, r) && has_lasted(n, s->stuck_since_us, SHORTAGE_STUCK_US) && data_fits(n, r);
}
