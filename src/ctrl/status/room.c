#include "ctrl/status/room.h"

#include "base/prometheus.h"
#include "ctrl/growth/input.h"
#include "ctrl/plan/plan_room.h"
#include "ctrl/status/members.h"
#include "ctrl/status/phrase.h"

/* Programs read these words. */
static const char *const reason_words[] = {
    [REASON_DRAIN] = "drain",
    [REASON_NEW_MACHINE] = "new_machine",
    [REASON_BALANCE] = "balance",
    [REASON_EMPTY_SHARDS] = "empty_shards",
    [REASON_FEWER_GROUPS] = "fewer_groups",
};
static_assert(ARRAY_LEN(reason_words) == REASON_LAST + 1, "each reason has a word");

struct machine_room room_of_machine(const struct status *s, const struct status_machine *m)
{
    if (!m->up)
        return (struct machine_room){0};
    const struct ctrl_report *r = m->report;
    struct progress free_share = progress_of(r->disk_free, r->disk_total, 0);
    return (struct machine_room){.has_fill = r->disk_total != 0,
                                 .fill_percent = 100 - progress_percent(&free_share),
                                 .has_bytes = s->view->format >= FORMAT_GROWTH,
                                 .held_bytes = plan_node_table_bytes(plan_node(s->plan, m->node))};
}

/* What growth does at this moment. */
struct activity {
    struct fleet fleet;
    enum growth_mode mode;
    const struct growth_step *step; /* Or NULL. */
    struct buf what, reason;
    struct progress progress;
    const char *obstacle; /* Why no step of the balancing can begin, or NULL. */
};

static void activity_init(struct activity *a, const struct status *s)
{
    *a = (struct activity){0};
    if (!s->plan)
        return;
    a->fleet = fleet_of(s->view, s->plan, s->now_us);
    a->mode = a->fleet.growth->mode;
    a->step = growth_describe_step(&a->fleet, &a->what, &a->reason, &a->progress);
    if (!a->step && a->mode == GROWTH_ON)
        a->obstacle = growth_obstacle(&a->fleet);
}

static void activity_release(struct activity *a)
{
    buf_release(&a->what);
    buf_release(&a->reason);
}

/* ---- text ---- */

static void print_outlook(const struct growth_outlook *o, const struct fleet *f, struct buf *out)
{
    buf_printf(out, "room    %s of %s used; one directory can hold %s\n", phrase_bytes(o->stored_bytes).text,
               phrase_bytes(o->capacity_bytes).text, phrase_bytes(o->group_bytes_max).text);
    if (o->after_loss.verdict == DRAIN_UNKNOWN)
        return;
    buf_printf(out, "loss    the cluster could %sheal after the loss of its largest machine, %s",
               o->after_loss.verdict == DRAIN_FITS ? "" : "not ", fleet_addr(f, o->largest_node));
    if (o->after_loss.verdict == DRAIN_LACKS_ROOM)
        buf_printf(out, ": the others lack %s", phrase_bytes(o->after_loss.missing_bytes).text);
    else if (o->after_loss.verdict == DRAIN_LACKS_MACHINE)
        buf_printf(out, ": that needs another machine");
    buf_put_u8(out, '\n');
}

static void print_step(struct activity *a, struct buf *out)
{
    buf_printf(out, "step    %s, %s", buf_string(&a->what), buf_string(&a->reason));
    if (a->progress.total_bytes) {
        buf_printf(out, ": ");
        progress_print(&a->progress, out);
    }
    buf_put_u8(out, '\n');
}

void room_print_lines(const struct status *s, struct buf *out)
{
    struct activity a;
    activity_init(&a, s);
    if (a.obstacle)
        buf_printf(out, "growth  on; balancing waits, because %s\n", a.obstacle);
    else if (a.mode != GROWTH_OFF)
        buf_printf(out, "growth  %s\n", growth_mode_word(a.mode));
    if (a.step)
        print_step(&a, out);
    if (s->outlook.is_known)
        print_outlook(&s->outlook, &a.fleet, out);
    activity_release(&a);
}

/* ---- JSON ---- */

static json_t *loss_json(const struct growth_outlook *o, const struct fleet *f)
{
    if (o->after_loss.verdict == DRAIN_UNKNOWN)
        return json_null();
    return json_pack("{s:o, s:b, s:o}", "addr", json_text(bytes_str(fleet_addr(f, o->largest_node))), "can_heal",
                     o->after_loss.verdict == DRAIN_FITS, "missing_bytes",
                     o->after_loss.verdict == DRAIN_LACKS_MACHINE ? json_null()
                                                                  : json_count(o->after_loss.missing_bytes));
}

static json_t *outlook_json(const struct growth_outlook *o)
{
    if (!o->is_known)
        return json_null();
    return json_pack("{s:o, s:o, s:o, s:o}", "capacity_bytes", json_count(o->capacity_bytes), "stored_bytes",
                     json_count(o->stored_bytes), "directory_max_bytes", json_count(o->group_bytes_max),
                     "largest_shard_bytes", json_count(o->largest_shard_bytes));
}

static json_t *step_json(const struct activity *a)
{
    if (!a->step)
        return json_null();
    return json_pack("{s:o, s:o, s:s, s:o}", "gid", json_count(a->step->gid), "text", json_text(buf_bytes(&a->what)),
                     "reason", reason_words[a->step->reason], "why", json_text(buf_bytes(&a->reason)));
}

json_t *room_json(const struct status *s, struct progress *ret_progress)
{
    struct activity a;
    activity_init(&a, s);
    json_t *o = json_null();
    if (s->plan)
        o = json_pack("{s:s, s:s?, s:o, s:o, s:o}", "mode", growth_mode_word(a.mode), "waits", a.obstacle, "step",
                      step_json(&a), "room", outlook_json(&s->outlook), "after_loss", loss_json(&s->outlook, &a.fleet));
    *ret_progress = a.progress;
    activity_release(&a);
    return o;
}

/* ---- metrics ---- */

static void print_disk_metrics(const struct status *s, struct buf *out)
{
    prometheus_head("rgkv_node_disk_fill_ratio", "gauge", "Used share of the file system of the data directory.", out);
    ARRAY_FOR_EACH(const struct status_machine, m, s->machines, s->n_machines) {
        struct machine_room use = room_of_machine(s, m);
        if (use.has_fill)
            buf_printf(out, "rgkv_node_disk_fill_ratio{node=\"%s\"} %u.%02u\n", m->addr, use.fill_percent / 100,
                       use.fill_percent % 100);
    }
    prometheus_head("rgkv_replica_table_bytes", "gauge", "Disk space of the node's copy of a group's files.", out);
    ARRAY_FOR_EACH(const struct status_machine, m, s->machines, s->n_machines)
        for (unsigned i = 0; m->up && i < m->report->n_replicas; i++) {
            const struct ctrl_report_replica *r = &m->report->replicas[i];
            if (r->has_sizes)
                buf_printf(out, "rgkv_replica_table_bytes{node=\"%s\",group=\"%lu\",member=\"%lu\"} %lu\n", m->addr,
                           r->gid, r->member, r->table_bytes);
        }
}

static void print_outlook_metrics(const struct growth_outlook *o, struct buf *out)
{
    prometheus_gauge("rgkv_capacity_bytes", "Data that the disks can hold with all its copies.", o->capacity_bytes,
                     out);
    prometheus_gauge("rgkv_stored_bytes", "Size of one copy of all data.", o->stored_bytes, out);
    prometheus_gauge("rgkv_directory_max_bytes", "The most that one group can hold.", o->group_bytes_max, out);
    prometheus_gauge("rgkv_largest_shard_bytes", "Size of the largest shard.", o->largest_shard_bytes, out);
    if (o->after_loss.verdict == DRAIN_UNKNOWN)
        return;
    prometheus_gauge("rgkv_can_heal", "1: the other machines could take the copies of the largest machine.",
                     o->after_loss.verdict == DRAIN_FITS, out);
    prometheus_gauge("rgkv_heal_missing_bytes", "Room that the others lack for the copies of the largest machine.",
                     o->after_loss.missing_bytes, out);
}

static void print_step_metrics(const struct activity *a, struct buf *out)
{
    prometheus_gauge("rgkv_growth_waits", "1: balancing waits, and status says why.", a->obstacle != NULL, out);
    prometheus_head("rgkv_growth_step", "gauge", "1: a step of growth runs for this reason.", out);
    for (enum step_reason reason = 0; reason <= REASON_LAST; reason++)
        buf_printf(out, "rgkv_growth_step{reason=\"%s\"} %d\n", reason_words[reason],
                   a->step && a->step->reason == reason);
    prometheus_gauge("rgkv_growth_step_done_bytes", "Bytes that the step has copied.", a->progress.done_bytes, out);
    prometheus_gauge("rgkv_growth_step_total_bytes", "Estimate of the bytes that the step copies in all.",
                     a->progress.total_bytes, out);
}

void room_print_metrics(const struct status *s, struct buf *out)
{
    struct activity a;
    activity_init(&a, s);
    print_disk_metrics(s, out);
    prometheus_gauge("rgkv_growth_mode", "0: off, 1: on, 2: paused by a command.", a.mode, out);
    print_step_metrics(&a, out);
    if (s->outlook.is_known)
        print_outlook_metrics(&s->outlook, out);
    activity_release(&a);
}
