#include "base/disk_marks.h"
#include "base/mutant.h"
#include "ctrl/plan/plan_state.h"

#define US_PER_SECOND UINT64_C(1000000)

/* `full` uses the metric besides the free bytes, because only the metric shows a quota or a lack of inodes. A node with
 * --avoid-leading is known to be slow, so it is never judged slow by its writes. */
struct member_signs plan_node_signs(const struct plan_node *n)
{
    const struct ctrl_report *r = &n->report;
    uint64_t wait_s = MIN(plan_metric(n, CTRL_METRIC_DISK_WAIT), UINT32_MAX);
    bool is_small = plan_metric(n, CTRL_METRIC_AVOIDS_LEADING);
    return (struct member_signs){
        .disk.wait_us = wait_s * US_PER_SECOND,
        .disk.write_min_us = is_small ? 0 : r->write_min_us,
        .disk.write_max_us = r->write_max_us,
        .full = plan_metric(n, CTRL_METRIC_DISK_FULL) ||
                (r->disk_total && r->disk_free < disk_low_water_bytes(r->disk_total)),
    };
}

static struct member_signs signs_of(const struct ctrl_plan *p, const struct ctrl_group *g, const struct plan_leader *l,
                                    const struct ctrl_member *m, uint64_t now_us)
{
    const struct plan_node *n = plan_node_fresh(p, m->node, now_us);
    const struct ctrl_report_replica *r = n ? plan_replica(n, g->gid, g->incarnation, m->id) : NULL;
    const struct ctrl_report_member *heard = plan_member(l, m->id);
    struct member_signs s = n ? plan_node_signs(n) : (struct member_signs){0};
    s.disk.flags = r ? r->disk_flags : 0;
    s.silent = (r && r->lost) || (l->replica ? !heard || !heard->recent : !r);
    s.rebuilds = l->replica && plan_member_metric(l, CTRL_METRIC_NEEDS_SNAPSHOT, m->id);
    s.unsound = m->unsound;
    return s;
}

struct member_health plan_member_health(const struct ctrl_plan *p, const struct ctrl_group *g, uint64_t member,
                                        uint64_t now_us)
{
    const struct plan_leader l = plan_leader(p, g, now_us);
    struct member_signs judged = {.silent = true}, others[MEMBERS_MAX];
    unsigned n_others = 0;
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n) {
        if (m->id == member)
            judged = signs_of(p, g, &l, m, now_us);
        else if (m->state != CTRL_MEMBER_JOINING)
            others[n_others++] = signs_of(p, g, &l, m, now_us);
    }
    return health_judge(&judged, others, n_others);
}

bool plan_member_commits(const struct plan_leader *l, uint64_t member)
{
    const struct ctrl_report_member *m = plan_member(l, member);
    return m && m->voter && plan_member_health(l->plan, l->group, member, l->now_us).stores;
}

bool plan_member_is_dependable(const struct plan_leader *l, uint64_t member)
{
    const struct ctrl_report_member *m = plan_member(l, member);
    if (MUTANT(sick_counted))
        return m && m->voter && m->recent;
    if (m && plan_member_lag(l->plan, l->group->gid, member).is_stalled && !MUTANT(stalled_counted))
        return false;
    return m && m->voter && health_is_dependable(plan_member_health(l->plan, l->group, member, l->now_us));
}

bool plan_disk_full(const struct plan_leader *l) { return l->node && plan_node_signs(l->node).full; }
