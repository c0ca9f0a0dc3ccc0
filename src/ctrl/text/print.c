/* Control files for programs: one thing a line, numbers as they are. */
#include "base/json.h"
#include "ctrl/growth/input.h"
#include "ctrl/plan/plan_room.h"
#include "ctrl/status/members.h"
#include "ctrl/status/outage_advice.h"
#include "ctrl/status/status_json.h"
#include "ctrl/text/text.h"

void ctrl_print_config(const struct ctrl_config *c, struct buf *out)
{
    buf_printf(out, "num %lu\n", c->num);
    for (uint32_t s = 0; s < c->nshards; s++)
        buf_printf(out, "shard %u %lu\n", s, c->shards[s]);
    for (unsigned i = 0; i < c->n_groups; i++) {
        buf_printf(out, "group %lu", c->groups[i].gid);
        for (unsigned k = 0; k < c->groups[i].n; k++)
            buf_printf(out, " %s", c->groups[i].addrs[k]);
        buf_printf(out, "\n");
    }
}

void ctrl_print_shards(const struct ctrl_view *v, struct buf *out)
{
    for (uint32_t s = 0; s < v->nshards; s++)
        buf_printf(out, "%u %lu %s %lu\n", s, v->shards[s].holder, shard_state_word(&v->shards[s]), v->shards[s].epoch);
}

enum rgkv_err ctrl_print_settled(const struct ctrl_view *v, struct buf *out)
{
    for (uint32_t s = 0; s < v->nshards; s++)
        if (!shard_settled(&v->shards[s]))
            return RGKV_MOVING;
    if (!ctrl_settled(v))
        return RGKV_NO_GROUP;
    buf_printf(out, "ok\n");
    return RGKV_OK;
}

/* ---- moves: what is on its way and what it waits for ---- */

static void print_move(const struct ctrl_view *v, const struct ctrl_plan *p, uint32_t shard, uint64_t now_us, struct buf *out)
{
    struct status_move m;
    status_move_init(&m, v, p, shard, now_us);
    buf_printf(out, "%u from=%lu to=%lu state=%s bytes=%lu age_us=%lu why=\"%s\"", shard, m.from, m.to, m.state, m.bytes,
               m.age_us, buf_string(&m.why));
    if (m.has_progress)
        progress_print_fields(&m.progress, out);
    if (m.slows_writers)
        buf_printf(out, " slows_writers=1");
    if (m.aborts)
        buf_printf(out, " aborts=%u reason=%s", m.aborts, m.reason);
    buf_printf(out, "\n");
    status_move_release(&m);
}

void ctrl_print_moves(const struct ctrl_view *v, const struct ctrl_plan *p, uint64_t now_us, struct buf *out)
{
    for (uint32_t s = 0; s < v->nshards; s++)
        if (!shard_settled(&v->shards[s]))
            print_move(v, p, s, now_us, out);
}

/* ---- members and nodes ---- */

static void print_member(const struct ctrl_group *g, const struct ctrl_member *m, const struct plan_leader *l, const struct ctrl_plan *p, uint64_t now_us,
                         struct buf *out)
{
    const struct plan_node *n = p ? plan_node(p, m->node) : NULL;
    const struct ctrl_report_replica *r = n ? plan_replica(n, g->gid, g->incarnation, m->id) : NULL;
    const struct ctrl_report_member *told = plan_member(l, m->id);
    buf_printf(out, "%lu addr=%s node=%016lx state=%s", m->id, m->addr, m->node, member_word(g, m, p, now_us));
    if (r)
        buf_printf(out, " term=%lu applied=%lu log_bytes=%lu disk_bytes=%lu", r->term, r->applied, r->log_bytes, r->disk_bytes);
    if (told)
        buf_printf(out, " role=%s behind=%lu", told->voter ? "voter" : "learner", told->behind);
    if (m->replaces)
        buf_printf(out, " replaces=%lu", m->replaces);
    if (member_change_word(m)) {
        buf_printf(out, " change=%s why=\"", member_change_word(m));
        member_print_wait(m, l, out);
        buf_printf(out, "\"");
    }
    struct progress progress;
    if (plan_progress_of_member(l, m->id, &progress))
        progress_print_fields(&progress, out);
    buf_printf(out, "\n");
}

void ctrl_print_members(const struct ctrl_view *v, uint64_t gid, const struct ctrl_plan *p, uint64_t now_us, struct buf *out)
{
    struct ctrl_group ctl;
    ctrl_view_controllers(v, &ctl);
    const struct ctrl_group *g = gid ? ctrl_view_group(v, gid) : &ctl;
    struct plan_leader l = g && p ? plan_leader(p, g, now_us) : (struct plan_leader){0};
    for (unsigned i = 0; g && i < g->n; i++)
        print_member(g, &g->members[i], &l, p, now_us, out);
}

static void print_report(const struct status_machine *m, struct buf *out)
{
    const struct ctrl_report *r = m->report;
    buf_printf(out, " version=%s uptime_us=%lu groups=", r->version[0] ? r->version : "-", r->boot_us);
    machine_print_replicas(m, out);
    buf_printf(out, " disk_used=%lu disk_free=%lu disk_total=%lu memory=%lu stall_us=%lu age_us=%lu", m->disk_used,
               r->disk_free, r->disk_total, r->memory_bytes, r->stall_us, m->age_us);
    if (m->secret)
        buf_printf(out, " key=%s", m->secret);
    uint64_t free_soon = ctrl_report_metric(r, 0, CTRL_METRIC_DISK_FREE_SOON);
    if (free_soon)
        buf_printf(out, " disk_free_soon=%lu", free_soon);
}

static void print_stamps(const struct ctrl_report *r, struct buf *out)
{
    const char *separator = " stamps=";
    ARRAY_FOR_EACH(const struct ctrl_report_replica, replica, r->replicas, r->n_replicas) {
        if (!replica->returning_stamp_us)
            continue;
        buf_printf(out, "%s%lu:%lu", separator, replica->gid, replica->returning_stamp_us);
        separator = ",";
    }
}

/* Lists the groups in which the node's member stores no write yet, each with an enum ctrl_filling. */
static void print_filling(const struct fleet *f, const struct ctrl_report *r, struct buf *out)
{
    const char *separator = " filling=";
    ARRAY_FOR_EACH(const struct ctrl_report_replica, replica, r->replicas, r->n_replicas) {
        const struct ctrl_group *g = replica->gid ? ctrl_view_group(f->view, replica->gid) : NULL;
        const struct ctrl_member *m = g ? ctrl_member_find(g->members, g->n, replica->member) : NULL;
        if (!m)
            continue;
        const struct plan_leader l = plan_leader(f->plan, g, f->now_us);
        const bool joins = m->state == CTRL_MEMBER_JOINING;
        if (!joins && !(l.replica && plan_member_metric(&l, CTRL_METRIC_NEEDS_SNAPSHOT, m->id)))
            continue;
        buf_printf(out, "%s%lu:%d", separator, g->gid, joins ? CTRL_FILLING_LEARNER : CTRL_FILLING_VOTER);
        separator = ",";
    }
}

/* A machine is numbered by the line of its first node. */
static void print_growth(const struct fleet *f, const struct status *s, const struct status_machine *m, struct buf *out)
{
    const struct status_machine *first = s->machines;
    while (first < m && !fleet_share_machine(f, first->node, m->node))
        first++;
    buf_printf(out, " tables=%lu", plan_node_table_bytes(plan_node(f->plan, m->node)));
    if (growth_uses_node(f, m->node))
        buf_printf(out, " machine=%td", first - s->machines + 1);
}

static void print_nodes(const struct ctrl_view *v, const struct ctrl_plan *p, uint64_t now_us, bool for_statfs, struct buf *out)
{
    const struct fleet f = p && for_statfs ? fleet_of(v, p, now_us) : (struct fleet){0};
    enum growth_mode mode = f.growth ? f.growth->mode : GROWTH_OFF;
    struct status s;
    if (mode != GROWTH_OFF)
        buf_printf(out, "growth copies=%u missing=%lu\n", f.stored->policy.copies, growth_missing_copies(&f).bytes);
    status_init(&s, v, p, now_us);
    ARRAY_FOR_EACH(const struct status_machine, m, s.machines, s.n_machines) {
        buf_printf(out, "%s node=%016lx state=%s", m->addr, m->node, machine_word(m));
        if (m->report)
            print_report(m, out);
        if (m->report && mode == GROWTH_ON)
            print_growth(&f, &s, m, out);
        if (m->report && for_statfs) {
            print_stamps(m->report, out);
            print_filling(&f, m->report, out);
        }
        buf_printf(out, "\n");
    }
    status_release(&s);
}

void ctrl_print_nodes(const struct ctrl_view *v, const struct ctrl_plan *p, uint64_t now_us, struct buf *out)
{
    print_nodes(v, p, now_us, false, out);
}

void ctrl_print_disks(const struct ctrl_view *v, const struct ctrl_plan *p, uint64_t now_us, struct buf *out)
{
    print_nodes(v, p, now_us, true, out);
}

/* ---- the last lines of `health` ---- */

static void print_survival(const struct status_group *g, struct buf *out)
{
    buf_printf(out, "survives ");
    group_print_id(g->group.gid, out);
    if (g->leader || g->silent_leader)
        buf_printf(out, " %u\n", g->spare);
    else
        buf_printf(out, " down\n");
}

static void print_losses(const struct status *s, struct buf *out)
{
    struct buf commands = {0};
    for (unsigned i = 0; i < s->n_groups; i++)
        print_survival(&s->groups[i], out);
    ARRAY_FOR_EACH(const struct status_machine, m, s->machines, s->n_machines) {
        if (!machine_is_lost(s, m))
            continue;
        buf_printf(out, "lost %s silent_us=%lu groups=", m->addr, m->silent_us);
        machine_print_groups(s, m, out);
        buf_printf(out, "\n");
        machine_print_replacements(s, m, &commands);
    }
    ctrl_print_lines("do ", buf_bytes(&commands), out);
    buf_release(&commands);
}

void ctrl_print_losses(const struct ctrl_view *v, const struct ctrl_plan *p, uint64_t now_us, struct buf *out)
{
    struct status s;
    status_init(&s, v, p, now_us);
    if (status_knows_losses(&s))
        print_losses(&s, out);
    status_release(&s);
}

void ctrl_print_lines(const char *prefix, struct bytes lines, struct buf *out)
{
    for (struct bytes line; (line = bytes_take_word(&lines, "\n")).len;)
        buf_printf(out, "%s%.*s\n", prefix, (int)line.len, (const char *)line.data);
}

/* ---- JSON ---- */

enum rgkv_err ctrl_print_json(const struct ctrl_view *v, const struct ctrl_plan *p, uint64_t now_us, uint64_t part,
                              struct buf *out)
{
    struct status s;
    size_t start = out->len;
    if (part >= STATUS_JSON_PART_COUNT)
        return RGKV_INVALID;
    status_init(&s, v, p, now_us);
    json_print(status_json(&s, (enum status_json_part)part), out);
    status_release(&s);
    if (out->len - start <= DATA_BYTES_MAX)
        return RGKV_OK;
    out->len = start;
    return RGKV_TOO_LARGE;
}
