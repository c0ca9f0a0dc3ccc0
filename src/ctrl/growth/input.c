#include "base/array.h"
#include "base/disk_marks.h"
#include "base/mutant.h"
#include "ctrl/growth/layout.h"
#include "ctrl/growth/input.h"
#include "ctrl/machines/internal.h"
#include "ctrl/machines/record.h"
#include "ctrl/plan/plan_machines.h"
#include "ctrl/plan/plan_room.h"

#define EMPTY_BYTES_MAX (64u << 10)      /* A shard without keys still has some rows of its own. */
#define STALL_SHUNNED_US (60 * US_PER_S) /* After a copy to a node has stalled, steps choose other nodes for so long. */

/* ---- disks ---- */

/* A reinstalled machine counts as a spare until it has replaced the old node that has the same address. */
static enum disk_use use_of(const struct fleet *f, uint64_t node)
{
    const struct machine_record *m = machines_record(f->stored, node);
    const struct plan_node *n = fleet_report(f, node);
    if (m && m->drains)
        return n && !fleet_disk_refuses_copies(f, node) ? USE_LEAVING : USE_DEAD;
    if (fleet_phase(f, node) != MACHINE_ACTIVE)
        return USE_NONE;
    if (fleet_seats(f, node).data)
        return USE_ALL;
    if (!n || fleet_is_dedicated_controller(f, node) || fleet_disk_is_unusable(f, node))
        return USE_NONE;
    return plan_metric(n, CTRL_METRIC_KEPT_SPARE) || fleet_takes_address(f, node) ? USE_SPARE : USE_ALL;
}

bool growth_uses_node(const struct fleet *f, uint64_t node) { return use_of(f, node) == USE_ALL; }

/* A step names its nodes by their records, so the record must have the node's present address. */
static bool is_healthy(const struct fleet *f, uint64_t node)
{
    const struct plan_node *n = fleet_report(f, node);
    const struct machine_record *m = machines_record(f->stored, node);
    uint64_t stalled_at_us = fleet_watch(f, node).stalled_at_us;
    return n && m && n->report.addr[0] && !strcmp(m->addr, n->report.addr) && n->report.format >= f->view->format &&
           plan_node_signs(n).disk.wait_us < HEALTH_HANG_US && !fleet_port_is_closed(f, node) &&
           !fleet_predecessor(f, node) && (!stalled_at_us || f->now_us >= stalled_at_us + STALL_SHUNNED_US);
}

static uint64_t less(uint64_t bytes, uint64_t taken) { return bytes - MIN(bytes, taken); }

/* A replica that has just started has not measured its table yet, so it counts with the size of its group. */
static uint64_t table_bytes(const struct fleet *f, const struct layout *l, const struct plan_node *n)
{
    uint64_t bytes = plan_node_table_bytes(n);
    for (unsigned i = 0; i < l->n_groups; i++) {
        const struct ctrl_group *g = &f->view->groups[i];
        const struct ctrl_member *m = ctrl_member_on_node(g->members, g->n, n->report.node);
        const struct ctrl_report_replica *r = m ? plan_replica(n, g->gid, g->incarnation, m->id) : NULL;
        if (m && m->state == CTRL_MEMBER_IN && (!r || !r->has_sizes))
            bytes += l->groups[i].bytes;
    }
    return bytes;
}

/* Takes tables plus free space as the disk's size, because that sum stays the same while data comes and goes. Raft logs
 * reduce the size, as other programs' files do. */
static void measure(const struct fleet *f, const struct layout *l, struct layout_disk *d)
{
    const struct plan_node *n = plan_node(f->plan, d->node);
    if (!n)
        return;
    uint64_t total = n->report.disk_total, reserve = disk_mark_bytes(total, MARK_STEP);
    uint64_t ours = MIN(MIN(n->report.disk_free + table_bytes(f, l, n), total), REPORTED_BYTES_MAX);
    d->size_bytes = less(ours, disk_low_water_bytes(total));
    d->limit_bytes = less(ours, MAX(reserve, disk_mark_bytes(ours, MARK_PLANNED)));
    if (plan_node_signs(n).full)
        return;
    uint64_t free_bytes = less(n->report.disk_free, plan_incoming_bytes(f->plan, f->view, d->node, f->now_us));
    d->free_bytes = less(free_bytes, reserve);
    d->writable_bytes = less(free_bytes, disk_low_water_bytes(total));
}

enum disk_mark growth_step_mark(const struct fleet *f, const struct growth_step *s, uint64_t node)
{
    const struct ctrl_group *from = s->n_shards ? ctrl_view_group(f->view, f->view->shards[s->shards[0]].holder) : NULL;
    bool holds_shard_twice = from && ctrl_member_on_node(from->members, from->n, node);
    return s->reason == REASON_DRAIN && holds_shard_twice ? MARK_LOW_WATER : MARK_STEP;
}

/* Returns the index of the first disk on the node's machine. fleet_share_machine() is slow if all nodes are on one
 * machine, so it is called only for the first node with the same machine id. */
static unsigned machine_of(const struct fleet *f, const struct layout *l, uint64_t node)
{
    uint64_t id = plan_machine_id(f->plan, node, f->now_us);
    ARRAY_FOR_EACH(const struct layout_disk, d, l->disks, l->n_disks) {
        if (!id || plan_machine_id(f->plan, d->node, f->now_us) != id)
            continue;
        if (fleet_share_machine(f, node, d->node))
            return d->machine;
        break;
    }
    ARRAY_FOR_EACH(const struct layout_disk, d, l->disks, l->n_disks)
        if (!strcmp(fleet_addr(f, d->node), fleet_addr(f, node)))
            return d->machine;
    return l->n_disks;
}

static void add_disk(const struct fleet *f, struct layout *l, uint64_t node)
{
    struct layout_disk d = {node, machine_of(f, l, node), use_of(f, node), is_healthy(f, node)};
    l->disks = array_insert(l->disks, &l->n_disks, sizeof(d), l->n_disks);
    l->disks[l->n_disks - 1] = d;
}

/* ---- groups and shards ---- */

static bool is_slow(enum ailment a) { return a == AILMENT_SLOW_READS || a == AILMENT_SLOW_WRITES; }

bool growth_group_is_whole(const struct fleet *f, const struct ctrl_group *g)
{
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n) {
        if (m->state != CTRL_MEMBER_IN)
            continue;
        enum ailment a = plan_member_ailment(f->plan, g, m->id, f->now_us);
        if (!fleet_report(f, m->node) || (a != AILMENT_NONE && a != AILMENT_FULL && !is_slow(a)))
            return false;
    }
    return plan_leader(f->plan, g, f->now_us).replica != NULL;
}

/* True while a member comes or goes, or is about to go for another reason than a drain. */
static bool members_change(const struct fleet *f, const struct ctrl_group *g)
{
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n) {
        const struct machine_record *record = machines_record(f->stored, m->node);
        if ((m->state != CTRL_MEMBER_IN && !m->non_voter) || (machine_departs(record) && !record->drains))
            return true;
    }
    return false;
}

static bool has_non_voter(const struct ctrl_group *g)
{
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
        if (m->non_voter)
            return true;
    return false;
}

static void add_group(const struct fleet *f, struct layout *l, const struct ctrl_group *g,
                      const struct plan_leader *leader)
{
    struct layout_group added = {.gid = g->gid,
                                 .is_measured = plan_sizes_are_known(leader),
                                 .is_busy = members_change(f, g) || g->n == MEMBERS_MAX,
                                 .takes_shards = g->in_config && !has_non_voter(g) && growth_group_is_whole(f, g)};
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n) {
        struct layout_disk *d = layout_disk(l, m->node);
        if (!d || m->state == CTRL_MEMBER_LEAVING || ctrl_member_successor(g->members, g->n, m->id))
            continue;
        enum ailment a = plan_member_ailment(f->plan, g, m->id, f->now_us);
        d->is_healthy &= a != AILMENT_DAMAGED && a != AILMENT_FAILING && a != AILMENT_SHORTAGE;
        d->is_slow |= is_slow(a);
        added.disks[added.n++] = (unsigned)(d - l->disks);
    }
    layout_add_group(l, added);
}

static void add_shard(const struct fleet *f, struct layout *l, uint32_t number, const struct plan_leader *leaders)
{
    const struct ctrl_shard *s = &f->view->shards[number];
    const struct ctrl_group *holder = ctrl_view_group(f->view, s->holder),
                            *wanted = ctrl_view_group(f->view, s->wanted);
    if (wanted && wanted != holder)
        l->groups[wanted - f->view->groups].n_shards++;
    if (!holder)
        return;
    unsigned group = (unsigned)(holder - f->view->groups);
    const struct ctrl_report_shard *reported = plan_shard(&leaders[group], number);
    uint64_t bytes = MIN(plan_shard_table_bytes(&leaders[group], number), REPORTED_BYTES_MAX);
    if (reported && s->active && !s->target && wanted == holder) {
        layout_add_shard(l, (struct layout_shard){(uint16_t)number, group, bytes,
                                                  !reported->keys && bytes <= EMPTY_BYTES_MAX});
    } else {
        layout_add_bytes(l, group, (int64_t)bytes);
        l->groups[group].n_shards++;
    }
}

void growth_build_layout(const struct fleet *f, struct layout *ret_l)
{
    struct plan_leader *leaders = mem_zalloc(f->view->n_groups * sizeof(*leaders));
    *ret_l = (struct layout){.copies = f->stored->policy.copies, .last_gid = f->growth->last_gid};
    for (uint64_t node = 0; (node = fleet_next(f, node));)
        if (fleet_report(f, node) || fleet_seats(f, node).all)
            add_disk(f, ret_l, node);
    for (unsigned i = 0; i < f->view->n_groups; i++) {
        leaders[i] = plan_leader(f->plan, &f->view->groups[i], f->now_us);
        add_group(f, ret_l, &f->view->groups[i], &leaders[i]);
    }
    for (uint32_t shard = 0; shard < f->view->nshards; shard++)
        add_shard(f, ret_l, shard, leaders);
    ARRAY_FOR_EACH(struct layout_disk, d, ret_l->disks, ret_l->n_disks)
        measure(f, ret_l, d);
    layout_sort_shards(ret_l);
    mem_free(leaders);
}

/* Puts a moving shard into its destination. add_shard() has counted the shard in both groups, and its bytes at the
 * holder. */
static void finish_move(const struct fleet *f, struct layout *l, uint32_t number)
{
    const struct ctrl_shard *s = &f->view->shards[number];
    const struct ctrl_group *holder = ctrl_view_group(f->view, s->holder),
                            *wanted = ctrl_view_group(f->view, s->wanted);
    if (!holder || !wanted || (wanted == holder && s->active && !s->target))
        return;
    const struct plan_leader leader = plan_leader(f->plan, holder, f->now_us);
    unsigned from = (unsigned)(holder - f->view->groups), to = (unsigned)(wanted - f->view->groups);
    uint64_t bytes = MIN(plan_shard_table_bytes(&leader, number), REPORTED_BYTES_MAX);
    layout_add_bytes(l, from, -(int64_t)bytes);
    l->groups[from].n_shards--;
    l->groups[to].n_shards -= to != from;
    layout_add_shard(l, (struct layout_shard){(uint16_t)number, to, bytes, bytes <= EMPTY_BYTES_MAX});
}

void growth_build_final_layout(const struct fleet *f, struct layout *ret_l)
{
    growth_build_layout(f, ret_l);
    for (uint32_t shard = 0; shard < f->view->nshards; shard++)
        finish_move(f, ret_l, shard);
    layout_sort_shards(ret_l);
    ARRAY_FOR_EACH(struct layout_disk, d, ret_l->disks, ret_l->n_disks)
        d->free_bytes = d->writable_bytes = UINT64_MAX;
    for (unsigned i = 0; i < ret_l->n_groups; i++) {
        ret_l->groups[i].is_busy = false;
        ret_l->groups[i].takes_shards = f->view->groups[i].in_config;
    }
}

/* A joining member counts with the bytes that it has received so far. */
static uint64_t missing_bytes(const struct fleet *f, const struct ctrl_group *g)
{
    const struct plan_leader leader = plan_leader(f->plan, g, f->now_us);
    uint64_t lacking = f->stored->policy.copies, received_bytes = 0, bytes = 0;
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n) {
        const struct plan_node *n = plan_node(f->plan, m->node);
        const struct ctrl_report_replica *r = n ? plan_replica(n, g->gid, g->incarnation, m->id) : NULL;
        if (m->state != CTRL_MEMBER_JOINING)
            lacking = less(lacking, 1);
        else if (r)
            received_bytes += r->table_bytes;
    }
    for (uint32_t shard = 0; lacking && shard < f->view->nshards; shard++)
        if (f->view->shards[shard].holder == g->gid)
            bytes += MIN(plan_shard_table_bytes(&leader, shard), REPORTED_BYTES_MAX);
    return less(lacking * bytes, received_bytes);
}

struct missing_copies growth_missing_copies(const struct fleet *f)
{
    struct missing_copies m = {f->stored->policy.copies};
    ARRAY_FOR_EACH(const struct ctrl_group, g, f->view->groups, f->view->n_groups) {
        if (!fleet_sizes(f, g))
            continue;
        m.fewest = MIN(m.fewest, g->n);
        m.bytes += missing_bytes(f, g);
    }
    return m;
}

/* ---- obstacles ---- */

/* A disk whose size is not reported would count as full. */
static bool sizes_are_known(const struct fleet *f, const struct ctrl_group *g, const struct plan_leader *leader)
{
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n) {
        const struct plan_node *n = fleet_report(f, m->node);
        if (n && !n->report.disk_total)
            return false;
    }
    return plan_sizes_are_known(leader);
}

static const char *obstacle_in(const struct fleet *f, const struct ctrl_group *g)
{
    const struct growth_step *running = &f->growth->running[SLOT_DATA];
    const struct plan_leader leader = plan_leader(f->plan, g, f->now_us);
    if (!leader.replica)
        return "a group has no leader";
    if (!growth_group_is_whole(f, g) && !MUTANT(growth_while_degraded))
        return "a member is missing or sick";
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
        if (m->non_voter && !fleet_member_caught_up(&leader, m->id))
            return "a new member has not caught up";
    if (members_change(f, g) ? running->kind != STEP_REPLACE || running->gid != g->gid : fleet_group_step(f, g).op != 0)
        return "the members of a group are changing";
    return g->gid && !sizes_are_known(f, g, &leader) ? "a group has not reported its sizes yet" : NULL;
}

const char *growth_obstacle(const struct fleet *f)
{
    const char *obstacle = NULL;
    struct ctrl_group g;
    if (ctrl_recovery_runs(f->view))
        return "a recovery is open";
    if (!f->stored->policy.copies)
        return "copies is off";
    if (!ctrl_plan_settled_in(f->plan, f->now_us))
        return "the controller has a new leader";
    for (unsigned i = 0; !obstacle && ctrl_view_group_at(f->view, i, &g); i++)
        obstacle = obstacle_in(f, &g);
    return obstacle;
}

bool growth_awaits_node(const struct fleet *f, const struct layout *l)
{
    ARRAY_FOR_EACH(const struct layout_disk, d, l->disks, l->n_disks) {
        bool lacks_record = !machines_record(f->stored, d->node) && machines_can_store(f->stored, d->node);
        if (d->use <= USE_SPARE && (fleet_port_is_unknown(f, d->node) || (lacks_record && l->copies)))
            return true;
    }
    return false;
}
