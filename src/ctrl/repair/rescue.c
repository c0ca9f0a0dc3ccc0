#include "ctrl/repair/rescue.h"

#include "base/disk_marks.h"
#include "base/mutant.h"
#include "ctrl/machines/internal.h"
#include "ctrl/plan/plan_health.h"

#define MEASURED_US 10000000u /* A node that reports no disk size so long after its start cannot measure its disk. */

static const struct copy_damage *corruption_of(const struct fleet *f, uint64_t member)
{
    const struct copy_damage *d = damages_find(f->plan->repairs.damages, member);
    return d && d->cause == DAMAGE_CORRUPT ? d : NULL;
}

/* Returns 0 if the node does not report the member. */
static uint64_t disk_flags_of(const struct plan_node *n, const struct ctrl_group *g, uint64_t member)
{
    const struct ctrl_report_replica *r = n ? plan_replica(n, g->gid, g->incarnation, member) : NULL;
    return r ? r->disk_flags : 0;
}

static bool table_is_gone(const struct fleet *f, const struct ctrl_group *g, const struct copy_damage *d)
{
    const struct plan_node *n = fleet_report(f, d->node);
    return disk_flags_of(n, g, d->member) & DISK_TABLE_DELETED;
}

static struct rescue without_room(const struct fleet *f, const struct ctrl_group *g, const struct copy_damage *d,
                                  uint64_t missing_bytes)
{
    if (damages_delete_other_table(f->plan->repairs.damages, g, d->member))
        return (struct rescue){RESCUE_WAITS};
    return (struct rescue){d->force || MUTANT(rescue_unforced) ? RESCUE_DELETES_TABLE : RESCUE_NEEDS_FORCE, d,
                           .missing_bytes = missing_bytes};
}

/* The size of a copy is an estimate, and the disk may fill meanwhile. So a successor may still run out of room. */
static struct rescue follow_change(const struct fleet *f, const struct ctrl_group *g, const struct ctrl_member *m)
{
    const struct copy_damage *own = corruption_of(f, m->id), *old = corruption_of(f, m->replaces);
    const struct plan_node *n = fleet_report(f, m->node);
    if (own && m->state == CTRL_MEMBER_JOINING)
        return (struct rescue){RESCUE_DROPS_JOINER, own};
    if (!n || !old || old->node != m->node || table_is_gone(f, g, old) || plan_is_old(n, g, old->member))
        return (struct rescue){RESCUE_RUNS};
    const struct ctrl_report_replica *r = n ? plan_replica(n, g->gid, g->incarnation, m->id) : NULL;
    uint64_t missing_bytes = r ? plan_replica_metric(n, r, CTRL_METRIC_ROOM_MISSING) : 0;
    if (plan_node_signs(n).full)
        missing_bytes = MAX(missing_bytes, disk_low_water_bytes(n->report.disk_total));
    return missing_bytes ? without_room(f, g, old, missing_bytes) : (struct rescue){RESCUE_RUNS};
}

/* A successor on the member's own machine votes only after the member has lost its vote (P93). */
static struct rescue on_own_disk(const struct fleet *f, const struct plan_leader *l, const struct copy_damage *d)
{
    const struct plan_node *n = fleet_report(f, d->node);
    if (!fleet_majority_remains(l, d->member) || fleet_departs(f, d->node) || fleet_disk_is_unusable(f, d->node))
        return (struct rescue){RESCUE_WAITS};
    uint64_t needed_bytes = fleet_needed_bytes(f, n, fleet_copy_bytes(f, l));
    if (!n->report.disk_total || n->report.disk_free >= needed_bytes || table_is_gone(f, l->group, d))
        return (struct rescue){RESCUE_BESIDE, d};
    return without_room(f, l->group, d, needed_bytes - n->report.disk_free);
}

static struct rescue way_for(const struct fleet *f, const struct plan_leader *l, const struct copy_damage *d)
{
    const struct plan_node *n = fleet_report(f, d->node);
    if (!n || (!n->report.disk_total && n->report.boot_us < MEASURED_US))
        return (struct rescue){RESCUE_WAITS};
    struct rescue own = on_own_disk(f, l, d);
    if (own.way == RESCUE_BESIDE)
        return own;
    struct candidate spare = fleet_best_member(f, l->group);
    if (spare.fitness == FIT_SOON)
        return (struct rescue){RESCUE_WAITS};
    return spare.fitness == FIT_NOW ? (struct rescue){RESCUE_ON_SPARE, d, spare.node} : own;
}

/* A member that still serves its table is worth more than one that does not, so the former is replaced later. */
static unsigned preference(const struct fleet *f, const struct plan_leader *l, const struct rescue *r)
{
    if (!r->damage)
        return 0;
    uint64_t member = r->damage->member;
    uint64_t flags = disk_flags_of(fleet_report(f, r->damage->node), l->group, member);
    return 3 * r->way + (!plan_member_commits(l, member) ? 2 : flags & DISK_LOG_ONLY ? 1 : 0);
}

struct rescue rescue_next(const struct fleet *f, const struct ctrl_group *g)
{
    struct plan_leader l = plan_leader(f->plan, g, f->now_us);
    struct rescue best = {RESCUE_WAITS};
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
        if (m->state != CTRL_MEMBER_IN && !m->non_voter)
            return follow_change(f, g, m);
    if (!l.replica || !ctrl_plan_settled_in(f->plan, f->now_us)) /* A new leader may not know the spares yet. */
        return best;
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n) {
        const struct copy_damage *d = m->state == CTRL_MEMBER_IN ? corruption_of(f, m->id) : NULL;
        struct rescue r = d ? way_for(f, &l, d) : best;
        if (preference(f, &l, &r) > preference(f, &l, &best))
            best = r;
    }
    return best;
}

struct ctrl_command rescue_command(const struct fleet *f, const struct ctrl_group *g, const struct rescue *r)
{
    struct ctrl_command k = {0};
    if (r->way == RESCUE_BESIDE)
        k = (struct ctrl_command){.op = CTRL_RENEW, .incarnation = g->incarnation};
    else if (r->way == RESCUE_ON_SPARE)
        k = fleet_step(f, MACHINES_ADD_MEMBER, r->spare);
    else if (r->way == RESCUE_DROPS_JOINER)
        k = fleet_step(f, MACHINES_DROP_MEMBER, 0);
    else if (r->way == RESCUE_DELETES_TABLE && r->damage->force != FORCE_ORDERED)
        k = (struct ctrl_command){.op = CTRL_REPAIR, .repair.action = REPAIR_DELETE_TABLE};
    else
        return k;
    k.gid = g->gid;
    k.member = r->damage->member;
    return k;
}

bool rescue_lacks_leader(const struct fleet *f, const struct ctrl_group *g)
{
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
        if (!fleet_report(f, m->node))
            return false;
    return repair_is_rescue(f->plan->repairs.damages, f->view, g) && !plan_leader(f->plan, g, f->now_us).replica;
}
