/* Whether a machine's disk can hold a copy. Healing treats a machine whose disk cannot like a silent one (P123). */
#include "base/disk_marks.h"
#include "base/mutant.h"
#include "ctrl/machines/internal.h"
#include "ctrl/plan/plan_health.h"
#include "ctrl/plan/plan_room.h"

/* With growth the sizes are those of the tables. Else they are the sizes of the files, in which holes and clones count,
 * so the space in use on the leader's disk is the bound. */
uint64_t fleet_copy_bytes(const struct fleet *f, const struct plan_leader *l)
{
    bool by_tables = f->growth->mode != GROWTH_OFF && plan_sizes_are_known(l);
    uint64_t bytes = 0;
    if (!l->replica)
        return 0;
    ARRAY_FOR_EACH(const struct ctrl_report_shard, s, l->replica->shards, l->replica->n_shards)
        bytes += by_tables ? plan_shard_table_bytes(l, s->shard) : ctrl_row_bytes(s->keys, s->bytes);
    const struct ctrl_report *r = &l->node->report;
    return r->disk_total ? MIN(bytes, r->disk_total - MIN(r->disk_total, r->disk_free)) : bytes;
}

/* The free space that a copy of `bytes` must leave. With growth the node may be receiving other groups, too. */
static uint64_t kept_bytes(const struct fleet *f, const struct plan_node *n, uint64_t bytes)
{
    if (!n || !bytes || f->growth->mode == GROWTH_OFF)
        return disk_low_water_bytes(n ? n->report.disk_total : 0);
    return disk_mark_bytes(n->report.disk_total, MARK_STEP) +
           plan_incoming_bytes(f->plan, f->view, n->report.node, f->now_us);
}

uint64_t fleet_needed_bytes(const struct fleet *f, const struct plan_node *n, uint64_t bytes)
{
    return disk_copy_bytes(bytes) + kept_bytes(f, n, bytes);
}

static bool has_room_for(const struct fleet *f, const struct plan_node *n, const struct ctrl_group *g)
{
    struct plan_leader l = plan_leader(f->plan, g, f->now_us);
    return n->report.disk_free >= fleet_needed_bytes(f, n, fleet_copy_bytes(f, &l));
}

/* True if the damaged member has retired, and its disk has no room for the new copy. The new member on that disk says
 * so. Once healing has dropped that member, the free space decides. */
static bool repair_lacks_room(const struct fleet *f, const struct copy_damage *d)
{
    struct ctrl_group g;
    const struct plan_node *n = fleet_report(f, d->node);
    if (!damage_member(f->view, d, &g) || !plan_is_old(n, &g, d->member))
        return false;
    const struct ctrl_member *next = ctrl_member_successor(g.members, g.n, d->member);
    bool is_in_place = next && next->node == d->node;
    const struct ctrl_report_replica *r = is_in_place ? plan_replica(n, g.gid, g.incarnation, next->id) : NULL;
    if (r)
        return plan_node_signs(n).full || plan_replica_metric(n, r, CTRL_METRIC_ROOM_MISSING);
    return fleet_departs(f, d->node) && (plan_node_signs(n).full || !has_room_for(f, n, &g));
}

bool fleet_disk_refuses_copies(const struct fleet *f, uint64_t node)
{
    const struct damages *all = f->plan->repairs.damages;
    if (MUTANT(unusable_disk_stays))
        return false;
    for (unsigned i = 0; all && i < all->n; i++)
        if (all->all[i].node == node && repair_lacks_room(f, &all->all[i]))
            return true;
    return fleet_disk_is_unusable(f, node);
}

bool fleet_needs_healing(const struct fleet *f, uint64_t node)
{
    return !fleet_hears(f, node) || fleet_disk_refuses_copies(f, node);
}

bool fleet_all_members_store(const struct fleet *f, uint64_t node)
{
    for (struct seat s = {0}; fleet_next_seat(f, node, &s);)
        if (!plan_member_health(f->plan, &s.group, s.member->id, f->now_us).stores)
            return false;
    return true;
}
