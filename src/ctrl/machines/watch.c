/* Silence is a sum of samples, not a difference of times. So only the time counts in which a leader of the controller
 * was watching, and the machine's groups had leaders too. The sum is logged now and then for the next leader. */
#include "base/array.h"
#include "base/mutant.h"
#include "ctrl/machines/internal.h"

#define SAMPLE_GAP_US 50000u
#define SAMPLE_US_MAX US_PER_S /* A longer gap is a stall of this leader, which has seen nothing meanwhile. */
#define PROBE_GAP_US US_PER_S
#define PORT_OPEN_US (3 * US_PER_S)   /* A reply to a probe counts for so long. */
#define PORT_CLOSED_US (8 * US_PER_S) /* The port is closed after so much probing without a reply. */

void machines_watch_borrow(struct ctrl_plan *p, const struct ctrl *c)
{
    p->machines.stored = ctrl_machines(c);
    p->growth.stored = ctrl_growth(c);
}

static struct machine_watch *find(const struct machine_watches *watches, uint64_t node)
{
    unsigned at = ARRAY_SEARCH(watches->all, watches->n, node, node);
    return at < watches->n && watches->all[at].node == node ? &watches->all[at] : NULL;
}

struct machine_watch fleet_watch(const struct fleet *f, uint64_t node)
{
    const struct machine_watch *w = find(&f->plan->machines, node);
    return w ? *w : (struct machine_watch){0};
}

bool fleet_is_overdue(const struct fleet *f, uint64_t node)
{
    return f->stored->policy.heal_s && fleet_watch(f, node).silent_us >= f->stored->policy.heal_s * US_PER_S;
}

static bool is_needed(const struct machines *stored)
{
    ARRAY_FOR_EACH(const struct machine_record, m, stored->records, stored->n_records)
        if (machine_departs(m) || m->silent_s)
            return true;
    return stored->policy.copies || stored->policy.heal_s;
}

/* ---- probes ---- */

const struct machine_watches *machines_probes_due(struct ctrl_plan *p, uint64_t now_us)
{
    if (now_us < p->machines.probed_us + PROBE_GAP_US)
        return NULL;
    p->machines.probed_us = now_us;
    return &p->machines;
}

void machines_probe_replied(struct ctrl_plan *p, uint64_t node, uint64_t now_us)
{
    struct machine_watch *w = find(&p->machines, node);
    if (w)
        w->replied_us = now_us;
}

static bool needs_probes(const struct fleet *f, uint64_t node)
{
    return fleet_report(f, node) && fleet_phase(f, node) != MACHINE_REMOVED &&
           fleet_seats(f, node).votes <= f->view->n_groups;
}

bool fleet_port_is_closed(const struct fleet *f, uint64_t node)
{
    struct machine_watch w = fleet_watch(f, node);
    return w.probed_since_us && f->now_us >= MAX(w.probed_since_us, w.replied_us) + PORT_CLOSED_US;
}

bool fleet_port_is_unknown(const struct fleet *f, uint64_t node)
{
    uint64_t replied_us = fleet_watch(f, node).replied_us;
    bool open = replied_us && f->now_us < replied_us + PORT_OPEN_US;
    return !open && is_needed(f->stored) && needs_probes(f, node) && !fleet_port_is_closed(f, node);
}

/* ---- samples ---- */

/* A member on a failing disk may work for a moment after each opening. That pauses the count, but does not reset it. */
static void sample_silence(const struct fleet *f, struct machine_watch *w, uint64_t passed_us)
{
    const struct machine_record *m = machines_record(f->stored, w->node);
    uint32_t recorded_s = m ? m->silent_s : 0;
    /* A command may have restarted the count, and a new leader may still be applying its predecessor's entries. */
    if (recorded_s != w->recorded_s && !MUTANT(silence_forgotten))
        w->silent_us = recorded_s ? MAX(w->silent_us, recorded_s * US_PER_S) : 0;
    w->recorded_s = recorded_s;
    if (!f->stored->policy.heal_s || !fleet_needs_healing(f, w->node) || !fleet_seats(f, w->node).all)
        w->silent_us = 0;
    else if ((fleet_has_majorities(f, w->node) || MUTANT(outage_counted)) &&
             !(fleet_hears(f, w->node) && fleet_all_members_store(f, w->node)))
        w->silent_us += passed_us;
}

/* Behind a thin link a member is silent while each large message travels, but it gains. */
static bool copy_stands_still(const struct fleet *f, const struct seat *s)
{
    const struct ctrl_report_member *reported = plan_member(&s->leader, s->member->id);
    const struct plan_node *n = fleet_report(f, s->member->node);
    const struct ctrl_report_replica *r = n ? plan_replica(n, s->group.gid, s->group.incarnation, s->member->id) : NULL;
    if (r && (plan_replica_metric(n, r, CTRL_METRIC_ROOM_MISSING) || plan_metric(n, CTRL_METRIC_DISK_FULL)))
        return true;
    return reported && !reported->recent && !plan_member_metric(&s->leader, CTRL_METRIC_CATCH_UP_RATE, s->member->id);
}

static bool is_stalled(const struct fleet *f, uint64_t node)
{
    for (struct seat s = {0}; fleet_next_seat(f, node, &s);)
        if (s.member->state == CTRL_MEMBER_JOINING &&
            (copy_stands_still(f, &s) || fleet_member_fault(f, &s.group, s.member->id)))
            return true;
    return fleet_predecessor(f, node) &&
           (!fleet_report(f, node) || fleet_port_is_closed(f, node) || fleet_disk_is_unusable(f, node));
}

static struct machine_watch sample(const struct fleet *f, uint64_t node, uint64_t passed_us)
{
    struct machine_watch w = fleet_watch(f, node);
    w.node = node;
    sample_silence(f, &w, passed_us);
    bool has_returned = w.was_absent && fleet_report(f, node); /* Its replicas need a moment to open. */
    w.was_absent = plan_silent_us(f->plan, node, f->now_us) >= STALLED_US;
    w.stalled_us = is_stalled(f, node) && !has_returned ? w.stalled_us + passed_us : 0;
    if (w.stalled_us >= STALLED_US)
        w.stalled_at_us = f->now_us;
    if (!needs_probes(f, node))
        w.probed_since_us = 0;
    else if (!w.probed_since_us)
        w.probed_since_us = f->now_us;
    return w;
}

bool machines_watch_sample(struct ctrl_plan *p, const struct fleet *f)
{
    struct machine_watches *watches = &p->machines;
    struct machine_watch *all = NULL;
    unsigned n = 0;
    if (f->now_us < watches->sampled_us + SAMPLE_GAP_US)
        return false;
    uint64_t passed_us = watches->n ? MIN(f->now_us - watches->sampled_us, SAMPLE_US_MAX) : 0;
    for (uint64_t node = is_needed(f->stored) ? fleet_next(f, 0) : 0; node; node = fleet_next(f, node)) {
        all = array_insert(all, &n, sizeof(*all), n);
        all[n - 1] = sample(f, node, passed_us);
    }
    mem_free(watches->all);
    watches->all = all;
    watches->n = n;
    watches->sampled_us = f->now_us;
    return n || f->stored->n_records; /* A policy that has ended may have left non-voters. */
}
