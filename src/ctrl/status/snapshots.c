#include "ctrl/status/snapshots.h"

#include "base/prometheus.h"
#include "ctrl/plan/plan_state.h"
#include "ctrl/snapshot/schedule.h"
#include "ctrl/status/phrase.h"

static const struct fs_snapshots *snapshots_of(const struct status *s)
{
    return s->plan && s->view->format >= FORMAT_SNAPSHOTS ? s->plan->snapshots.all : NULL;
}

static unsigned count_incomplete(const struct fs_snapshots *all)
{
    unsigned n = 0;
    for (unsigned i = 0; i < all->n; i++)
        n += all->complete[i].incomplete;
    return n;
}

static uint64_t newest_s(const struct fs_snapshots *all) { return all->n ? all->complete[all->n - 1].time_s : 0; }

static void advise_on_disks(struct status *s)
{
    uint64_t held_bytes = s->plan->snapshots.held_bytes;
    ARRAY_FOR_EACH(struct problem, p, s->problems.all, s->problems.n) {
        if (!held_bytes || (p->kind != PROBLEM_DISK_FULL && p->kind != PROBLEM_DISK_LOW))
            continue;
        buf_printf(&p->advice, " Snapshots hold %s, which only dropping them frees:", phrase_bytes(held_bytes).text);
        buf_printf(&p->commands, "rgkvfs snapshots\n");
    }
}

void judge_snapshots(struct status *s)
{
    const struct fs_snapshots *all = snapshots_of(s);
    if (!all)
        return;
    advise_on_disks(s);
    if (all->schedule_failure[0])
        problem_add(&s->problems, PROBLEM_SNAPSHOT_FAILED, NULL, "the last scheduled snapshot failed: %s",
                    all->schedule_failure);
    unsigned incomplete = count_incomplete(all);
    if (!incomplete)
        return;
    struct problem *p = problem_add(&s->problems, PROBLEM_SNAPSHOT_INCOMPLETE, NULL,
                                    "%u of %u snapshots %s incomplete, because a group was abandoned since, "
                                    "or recovered",
                                    incomplete, all->n, incomplete == 1 ? "is" : "are");
    buf_printf(&p->commands, "rgkvfs snapshots\n");
}

void snapshots_print_line(const struct status *s, struct buf *out)
{
    const struct fs_snapshots *all = snapshots_of(s);
    if (!all || (!all->n && !all->schedule.n))
        return;
    buf_printf(out, "history %s snapshot%s %s%s", phrase_count(all->n).text, all->n == 1 ? " holds" : "s hold",
               phrase_bytes(s->plan->snapshots.held_bytes).text, all->schedule.n ? "; " : "\n");
    if (all->schedule.n)
        fs_schedule_print(&all->schedule, out);
}

void snapshots_print_metrics(const struct status *s, struct buf *out)
{
    const struct fs_snapshots *all = snapshots_of(s);
    if (!all)
        return;
    prometheus_gauge("rgkv_fs_snapshots", "Snapshots of the files.", all->n, out);
    prometheus_gauge("rgkv_fs_snapshot_held_bytes", "Removed and replaced data that snapshots keep, in one copy.",
                     s->plan->snapshots.held_bytes, out);
    prometheus_gauge("rgkv_fs_snapshot_newest_timestamp_seconds", "Time of the newest snapshot. 0: there is none.",
                     newest_s(all), out);
}

json_t *snapshots_json(const struct status *s)
{
    const struct fs_snapshots *all = snapshots_of(s);
    if (!all)
        return json_null();
    struct buf schedule = {0};
    fs_schedule_print(&all->schedule, &schedule);
    json_t *o = json_object();
    json_put(o, "count", json_count(all->n));
    json_put(o, "incomplete", json_count(count_incomplete(all)));
    json_put(o, "held_bytes", json_count(s->plan->snapshots.held_bytes));
    json_put(o, "newest_s", all->n ? json_count(newest_s(all)) : json_null());
    json_put(o, "schedule", json_text(bytes_first(buf_bytes(&schedule), schedule.len - 1)));
    buf_release(&schedule);
    return o;
}
