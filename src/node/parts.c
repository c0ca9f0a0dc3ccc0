#include "node/parts.h"

#include "node/cache/lease_holders.h"
#include "node/core/floor.h"
#include "node/ctrl/handover.h"
#include "node/internal.h"

/* Pending replies need none of these hooks: node/core/pending.h has their deadlines and their clean-up. */
struct part {
    /* These four are called only for a running replica. */
    void (*elected)(struct node *n, struct replica *r);
    void (*tick)(struct node *n, struct replica *r);
    void (*applied)(struct node *n, struct replica *r);                     /* After a run of entries. */
    uint64_t (*deadline_us)(const struct node *n, const struct replica *r); /* Of its next tick, or UINT64_MAX. */
    void (*conn_closed)(struct replica *r, uint64_t conn);
    /* Frees what only a leader has, and leaves the part usable. It is also called when any replica is closed. */
    void (*step_down)(struct node *n, struct replica *r);
    void (*release)(struct replica *r); /* Frees the rest, while the table is still open. */
};

/* A row must name every hook, or it does not compile. NULL says that the part needs none. */
/* clang-format off */
#define PART(elected, tick, applied, deadline_us, conn_closed, step_down, release) \
    {elected, tick, applied, deadline_us, conn_closed, step_down, release}

#define PEER_PARTS \
    PART(NULL, floor_tick, floor_tick, NULL, NULL, NULL, NULL), \
    PART(NULL, members_tick, NULL, members_deadline_us, NULL, NULL, NULL), \
    PART(NULL, backlog_tick, NULL, NULL, NULL, NULL, NULL), \
    PART(NULL, avoid_leading_tick, NULL, NULL, NULL, NULL, NULL)
#define DISK_PARTS \
    PART(NULL, apply_tick, NULL, NULL, NULL, NULL, apply_release), \
    PART(NULL, NULL, NULL, NULL, NULL, NULL, pipeline_release), /* node.c ticks it, also during a rebuild. */ \
    PART(NULL, disk_watch_table, NULL, NULL, NULL, NULL, NULL), \
    PART(leadership_elected, leadership_tick, NULL, NULL, NULL, NULL, NULL), \
    PART(NULL, NULL, NULL, save_deadline_us, NULL, NULL, NULL), \
    PART(NULL, NULL, NULL, save_offer_deadline_us, NULL, NULL, save_offer_release)

/* Parts propose entries in this order. A row that relies on an earlier one says so. */
static const struct part shard_group_parts[] = {
    PEER_PARTS,
    PART(precheck_elected, NULL, NULL, NULL, NULL, precheck_step_down, NULL),
    PART(holds_elected, holds_tick, holds_tick, holds_deadline_us, NULL, holds_step_down, holds_release),
    PART(NULL, NULL, NULL, NULL, NULL, hold_gate_step_down, NULL),
    PART(NULL, NULL, NULL, NULL, NULL, apply_lag_step_down, NULL),
    PART(NULL, duty_cycle_tick, NULL, duty_cycle_deadline_us, NULL, NULL, NULL), /* After backlog. */
    PART(NULL, withhold_tick, NULL, NULL, NULL, NULL, NULL), /* After duty_cycle. */
    PART(NULL, relays_tick, NULL, NULL, NULL, NULL, NULL),
    PART(NULL, pass_tick, NULL, pass_deadline_us, NULL, NULL, pass_free),
    PART(NULL, NULL, NULL, NULL, NULL, NULL, rebuild_release), /* node.c ticks it, since it outlasts the machine. */
    PART(NULL, evictions_tick, NULL, NULL, NULL, NULL, NULL), /* Before moves, whose KV_CLOCK would block KV_EVICT. */
    PART(NULL, NULL, trim_reclaim, NULL, NULL, NULL, NULL), /* Before moves, whose KV_CLOCK would block this one's. */
    PART(NULL, moves_tick, moves_tick, moves_deadline_us, NULL, NULL, moves_release),
    PART(NULL, intents_tick, intents_tick, intents_deadline_us, NULL, intents_step_down, NULL),
    PART(NULL, txns_tick, txns_tick, txns_deadline_us, NULL, txns_step_down, NULL),
    /* After txns and holds. */
    PART(NULL, fs_barrier_tick, fs_barrier_check_drained, fs_barrier_deadline_us, NULL, fs_barrier_step_down, NULL),
    PART(leases_begin, leases_update, NULL, leases_deadline_us, NULL, leases_step_down, NULL),
    PART(lease_holders_changed, lease_holders_tick, lease_holders_tick, lease_holders_deadline_us, NULL, NULL, NULL),
    PART(NULL, NULL, NULL, NULL, streams_conn_closed, streams_step_down, NULL),
    PART(NULL, NULL, NULL, NULL, NULL, holdback_step_down, NULL), /* After streams, which open recalls. */
    PART(NULL, NULL, NULL, NULL, NULL, grants_step_down, NULL),
    PART(NULL, expiry_tick, NULL, expiry_deadline_us, NULL, expiry_step_down, NULL), /* After leases. */
    PART(NULL, reaper_tick, reaper_tick, NULL, NULL, NULL, NULL),
    PART(NULL, reading_tick, reading_tick, reading_deadline_us, reading_conn_closed, NULL, reading_release),
    PART(NULL, bars_tick, bars_tick, bars_deadline_us, NULL, bars_step_down, NULL), /* After leases. */
    PART(NULL, NULL, NULL, NULL, notices_conn_closed, notices_step_down, NULL),
    PART(NULL, NULL, NULL, watch_polls_deadline_us, NULL, NULL, watch_polls_release),
    PART(NULL, volume_space_tick, NULL, NULL, NULL, volume_space_step_down, NULL),
    PART(NULL, limit_monitor_tick, NULL, NULL, NULL, limit_monitor_step_down, NULL),
    PART(NULL, silent_owners_tick, NULL, NULL, NULL, silent_owners_step_down, NULL), /* After leases. */
    DISK_PARTS,
    PART(NULL, trim_tick, NULL, NULL, NULL, NULL, NULL),
    PART(NULL, returning_tick, NULL, NULL, NULL, NULL, NULL),
    PART(NULL, NULL, NULL, NULL, NULL, NULL, table_sizes_release), /* node.c ticks it, also during a rebuild. */
    PART(NULL, NULL, NULL, NULL, NULL, NULL, prefetch_release),
};

static const struct part controller_parts[] = {
    PART(NULL, transfer_tick, NULL, transfer_deadline_us, NULL, NULL, transfer_free),
    PART(NULL, install_tick, NULL, install_deadline_us, NULL, NULL, install_free),
    PEER_PARTS,
    PART(NULL, NULL, NULL, NULL, NULL, census_step_down, NULL), /* Before admin, which frees the plan. */
    PART(admin_elected, admin_tick, admin_view_changed, admin_deadline_us, NULL, admin_step_down, admin_release),
    PART(census_elected, census_tick, census_applied, NULL, NULL, NULL, NULL), /* After admin. */
    PART(NULL, handover_tick, NULL, NULL, NULL, NULL, NULL),
    PART(NULL, fs_snapshots_tick, fs_snapshots_tick, fs_snapshots_deadline_us, NULL, fs_snapshots_step_down, NULL),
    PART(NULL, fs_snapshot_sync_tick, fs_snapshot_sync_tick, fs_snapshot_sync_deadline_us, NULL,
         fs_snapshot_sync_step_down, NULL),
    PART(NULL, reading_tick, reading_tick, reading_deadline_us, reading_conn_closed, NULL, reading_release),
    PART(repairer_elected, repairer_tick, repairer_tick, NULL, NULL, repairer_step_down, NULL), /* After admin. */
    PART(NULL, verifier_tick, verifier_tick, NULL, NULL, verifier_step_down, NULL),
    DISK_PARTS,
};

/* Points `p` to each part of the replica that has the hook. */
#define FOR_HOOK(r, hook) \
    for (const struct part *p = (r)->desc.gid ? shard_group_parts : controller_parts, \
         *end = p + ((r)->desc.gid ? ARRAY_LEN(shard_group_parts) : ARRAY_LEN(controller_parts)); p < end; p++) \
        if (p->hook)

void parts_elected(struct node *n, struct replica *r) { FOR_HOOK(r, elected) p->elected(n, r); }
void parts_applied(struct node *n, struct replica *r) { FOR_HOOK(r, applied) p->applied(n, r); }
void parts_conn_closed(struct replica *r, uint64_t conn) { FOR_HOOK(r, conn_closed) p->conn_closed(r, conn); }

void parts_tick(struct node *n, struct replica *r)
{
    FOR_HOOK(r, tick)
        if (r->state == REPLICA_RUNNING) /* install_tick() may close the state machine. */
            p->tick(n, r);
}

uint64_t parts_deadline_us(const struct node *n, const struct replica *r)
{
    uint64_t at_us = UINT64_MAX;
    FOR_HOOK(r, deadline_us) {
        uint64_t part_us = p->deadline_us(n, r);
        at_us = MIN(at_us, part_us);
    }
    return at_us;
}

void parts_step_down(struct node *n, struct replica *r)
{
    r->role = RAFT_FOLLOWER;
    pending_step_down(n, r);
    FOR_HOOK(r, step_down) p->step_down(n, r);
}

void parts_release(struct node *n, struct replica *r)
{
    pending_drop(n, r);
    parts_step_down(n, r);
    FOR_HOOK(r, release) p->release(r);
}
/* clang-format on */
