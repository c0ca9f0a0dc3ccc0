#include "ctrl/status/room.h"

#include "base/prometheus.h"
#include "ctrl/growth/input.h"
#include "ctrl/growth/wait.h"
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
                                 .has_bytes = true,
                                 .held_bytes = plan_node_table_bytes(plan_node(s->plan, m->node))};
}

struct shown_step {
    const struct growth_step *step; /* NULL: there is no such step. */
    struct buf what, reason, waits;
    struct progress progress;
    enum wait_cause cause;
};

/* What growth does at this moment. */
struct activity {
    struct fleet fleet;
    enum growth_mode mode;
    struct shown_step first, second; /* The second step is the one in SLOT_ASIDE. */
    struct job_estimate job;
    const char *obstacle; /* Why no step of the balancing can begin, or NULL. */
};

static void shown_step_init(struct shown_step *shown, const struct fleet *f, enum step_slot slot)
{
    const struct growth_step *step = &f->growth->running[slot];
    if (!step->kind)
        return;
    struct step_wait wait = step_wait_of(f, step);
    *shown = (struct shown_step){step, .progress = growth_step_progress(f, step), .cause = wait.cause};
    growth_describe(f, step, &shown->what, &shown->reason);
    step_wait_print(f, wait, &shown->waits);
    if (wait.cause)
        shown->progress.bytes_per_second = 0;
}

static void shown_step_release(struct shown_step *shown)
{
    buf_release(&shown->what);
    buf_release(&shown->reason);
    buf_release(&shown->waits);
}

static void activity_init(struct activity *a, const struct status *s)
{
    *a = (struct activity){0};
    if (!s->plan)
        return;
    a->fleet = fleet_of(s->view, s->plan, s->now_us);
    a->mode = a->fleet.growth->mode;
    shown_step_init(&a->first, &a->fleet, a->fleet.growth->running[SLOT_DATA].kind ? SLOT_DATA : SLOT_EMPTY_SHARDS);
    shown_step_init(&a->second, &a->fleet, SLOT_ASIDE);
    if (!a->first.step && a->mode == GROWTH_ON)
        a->obstacle = growth_obstacle(&a->fleet);
    a->job = s->plan->growth.job.estimate;
    if (a->first.cause || a->obstacle) /* Nobody knows how long a wait lasts. */
        a->job.left_us = 0;
}

static void activity_release(struct activity *a)
{
    shown_step_release(&a->first);
    shown_step_release(&a->second);
}

/* ---- text ---- */

void room_print_least_free(const struct status *s, struct buf *out)
{
    const struct status_machine *m = s->least_free;
    if (m)
        buf_printf(out, "free    %s of %s on %s, which has the least\n", phrase_bytes(m->report->disk_free).text,
                   phrase_bytes(m->report->disk_total).text, m->addr);
}

void room_print_capacity(const struct status *s, struct buf *out)
{
    const struct growth_outlook *o = &s->outlook;
    if (o->is_known)
        buf_printf(out, "room    %s of %s used; one directory can hold %s\n", phrase_bytes(o->stored_bytes).text,
                   phrase_bytes(o->capacity_bytes).text, phrase_bytes(o->group_bytes_max).text);
}

void room_print_loss(const struct status *s, struct buf *out)
{
    const struct growth_outlook *o = &s->outlook;
    if (o->after_loss.verdict == DRAIN_UNKNOWN)
        return;
    const struct fleet f = fleet_of(s->view, s->plan, s->now_us);
    buf_printf(out, "loss    the cluster could %sheal after the loss of its largest machine, %s",
               o->after_loss.verdict == DRAIN_FITS ? "" : "not ", fleet_addr(&f, o->largest_node));
    if (o->after_loss.verdict == DRAIN_LACKS_ROOM)
        buf_printf(out, ": the others lack %s", phrase_bytes(o->after_loss.missing_bytes).text);
    else if (o->after_loss.verdict == DRAIN_LACKS_MACHINE)
        buf_printf(out, ": that needs another machine");
    buf_put_u8(out, '\n');
}

static void print_step(struct shown_step *shown, struct buf *out)
{
    if (!shown->step)
        return;
    buf_printf(out, "step    %s, %s", buf_string(&shown->what), buf_string(&shown->reason));
    if (shown->progress.total_bytes) {
        buf_printf(out, ": ");
        progress_print(&shown->progress, out);
    }
    buf_put_u8(out, '\n');
    if (shown->cause)
        buf_printf(out, "        this step waits, because %s\n", buf_string(&shown->waits));
}

static void print_job(const struct job_estimate *job, struct buf *out)
{
    if (!job->steps)
        return;
    buf_printf(out, "left    %s%s in %u step%s", job->is_partial ? "at least " : "", phrase_bytes(job->left_bytes).text,
               job->steps, job->steps == 1 ? "" : "s");
    if (job->left_us)
        buf_printf(out, ", about %s", phrase_duration(job->left_us).text);
    buf_put_u8(out, '\n');
}

static void print_activity(struct activity *a, struct buf *out)
{
    if (a->obstacle)
        buf_printf(out, "growth  on; balancing waits, because %s\n", a->obstacle);
    print_step(&a->first, out);
    print_step(&a->second, out);
    print_job(&a->job, out);
}

void room_print_work(const struct status *s, struct buf *out)
{
    struct activity a;
    activity_init(&a, s);
    if (a.job.steps && !a.obstacle && !a.first.step && !a.second.step) /* Alone, "left" would read as free room. */
        buf_printf(out, "step    the next step that moves data has not begun yet\n");
    print_activity(&a, out);
    activity_release(&a);
}

void room_print_lines(const struct status *s, struct buf *out)
{
    struct activity a;
    activity_init(&a, s);
    if (!a.obstacle && a.mode != GROWTH_OFF)
        buf_printf(out, "growth  %s\n", growth_mode_word(a.mode));
    print_activity(&a, out);
    room_print_capacity(s, out);
    room_print_loss(s, out);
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

static json_t *step_json(const struct shown_step *shown)
{
    if (!shown->step)
        return json_null();
    json_t *waits = shown->cause ? json_pack("{s:s, s:o}", "cause", wait_cause_word(shown->cause), "text",
                                             json_text(buf_bytes(&shown->waits)))
                                 : json_null();
    return json_pack("{s:o, s:o, s:s, s:o, s:o}", "gid", json_count(shown->step->gid), "text",
                     json_text(buf_bytes(&shown->what)), "reason", reason_words[shown->step->reason], "why",
                     json_text(buf_bytes(&shown->reason)), "waits", waits);
}

static json_t *job_json(const struct job_estimate *job)
{
    if (!job->steps)
        return json_null();
    return json_pack("{s:o, s:o, s:o, s:b}", "steps", json_count(job->steps), "bytes", json_count(job->left_bytes),
                     "us", job->left_us ? json_count(job->left_us) : json_null(), "at_least", job->is_partial);
}

json_t *room_json(const struct status *s, struct progress *ret_first, struct progress *ret_second)
{
    struct activity a;
    activity_init(&a, s);
    json_t *o = json_null();
    if (s->plan)
        o = json_pack("{s:s, s:s?, s:o, s:o, s:o, s:o, s:o}", "mode", growth_mode_word(a.mode), "waits", a.obstacle,
                      "step", step_json(&a.first), "second_step", step_json(&a.second), "left", job_json(&a.job),
                      "room", outlook_json(&s->outlook), "after_loss", loss_json(&s->outlook, &a.fleet));
    *ret_first = a.first.progress;
    *ret_second = a.second.progress;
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
                   (a->first.step && a->first.step->reason == reason) ||
                       (a->second.step && a->second.step->reason == reason));
    prometheus_head("rgkv_growth_step_waits", "gauge", "1: a running step waits for this cause.", out);
    for (enum wait_cause cause = WAIT_NONE + 1; cause <= WAIT_CAUSE_LAST; cause++)
        buf_printf(out, "rgkv_growth_step_waits{cause=\"%s\"} %d\n", wait_cause_word(cause),
                   a->first.cause == cause || a->second.cause == cause);
    prometheus_gauge("rgkv_growth_step_done_bytes", "Bytes that the step has copied.", a->first.progress.done_bytes,
                     out);
    prometheus_gauge("rgkv_growth_step_total_bytes", "Estimate of the bytes that the step copies in all.",
                     a->first.progress.total_bytes, out);
}

static void print_job_metrics(const struct job_estimate *job, struct buf *out)
{
    prometheus_gauge("rgkv_growth_left_steps", "Estimate of the running and future steps.", job->steps, out);
    prometheus_gauge("rgkv_growth_left_bytes", "Estimate of the bytes that all steps have yet to copy.",
                     job->left_bytes, out);
    if (job->left_us || !job->steps)
        prometheus_gauge("rgkv_growth_left_seconds", "Estimate of the time until all steps have ended.",
                         job->left_us / 1000000, out);
}

void room_print_metrics(const struct status *s, struct buf *out)
{
    struct activity a;
    activity_init(&a, s);
    print_disk_metrics(s, out);
    prometheus_gauge("rgkv_growth_mode", "0: off, 1: on, 2: paused by a command.", a.mode, out);
    print_step_metrics(&a, out);
    print_job_metrics(&a.job, out);
    if (s->outlook.is_known)
        print_outlook_metrics(&s->outlook, out);
    activity_release(&a);
}
