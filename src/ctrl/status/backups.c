#include "ctrl/status/backups.h"

#include "base/prometheus.h"
#include "ctrl/backup/backup_text.h"
#include "ctrl/plan/plan_state.h"
#include "ctrl/snapshot/schedule.h"
#include "ctrl/status/phrase.h"
#include "ctrl/status/remedy.h"

static const struct backup_record *record_of(const struct status *s)
{
    const struct backup_record *r = s->plan ? s->plan->backup.record : NULL;
    return r && r->in_use ? r : NULL;
}

static uint64_t wall_s(const struct status *s) { return s->plan->backup.wall_s; }

static struct phrase time_since(const struct status *s, uint64_t then_s)
{
    return phrase_duration((wall_s(s) - MIN(wall_s(s), then_s)) * 1000000);
}

static bool is_held_back(const struct backup_record *r)
{
    return r && r->failure.fault == BACKUP_FAULT_COMMAND && r->failure.exit_status == BACKUP_EXIT_HELD_BACK;
}

/* The remedy has no command, because the right one depends on whether the destination's backup is still needed. */
static void add_held_back(struct status *s, const struct backup_failure *f)
{
    struct problem *p = problem_add(&s->problems, PROBLEM_BACKUP_FAILED, NULL,
                                    "the last backup failed on %s: it might replace that of another cluster", f->host);
    remedy_add(p, REMEDY_INSPECT, NULL,
               "Restore that backup first, or allow its replacement: see \"A new cluster\" in rgkv-backup(7).");
}

static void add_failure(struct status *s, const struct backup_failure *f)
{
    struct problem *p =
        problem_add(&s->problems, PROBLEM_BACKUP_FAILED, NULL, "the last backup failed on %s: ", f->host);
    if (f->fault == BACKUP_FAULT_COMMAND)
        buf_printf(&p->text, "its command ended with status %u", f->exit_status);
    else if (f->fault == BACKUP_FAULT_SNAPSHOT)
        buf_printf(&p->text, "its snapshot was not taken, or did not last");
    else
        buf_printf(&p->text, "that machine or its run fell silent");
    struct remedy *r = remedy_add(p, REMEDY_RUN, NULL,
                                  "The next success ends this problem. To see the cause and try again, run there:");
    remedy_set_script(r, "journalctl -u rgkvfs-backup\nsystemctl start rgkvfs-backup");
}

static void add_overdue(struct status *s, const struct backup_record *r)
{
    struct problem *p = problem_add(&s->problems, PROBLEM_BACKUP_OVERDUE, NULL, "%s", "");
    if (r->success.exists)
        buf_printf(&p->text, "the last good backup is %s old", time_since(s, r->success.snapshot_s).text);
    else
        buf_printf(&p->text, "no backup has succeeded in %s", time_since(s, r->first_run_s).text);
    buf_printf(&p->detail, "One is due every ");
    fs_period_print(r->period_s, &p->detail);
    buf_printf(&p->detail, ".");
    remedy_add(p, REMEDY_INSPECT, NULL, "See whether rgkvfs-backup.timer runs.");
    struct remedy *stop = remedy_add(p, REMEDY_RUN, NULL, "If you have stopped making backups, end this check.");
    remedy_set_script(stop, "echo off > .ctrl/backup");
}

/* Silent machines count, too, so that the notice outlasts a reboot. */
static void note_idle_timers(struct status *s)
{
    const struct status_machine *first = NULL;
    unsigned n = 0;
    ARRAY_FOR_EACH(const struct status_machine, m, s->machines, s->n_machines)
        if (m->report && ctrl_report_metric(m->report, 0, CTRL_METRIC_BACKUP_TIMER) && !n++)
            first = m;
    if (!first)
        return;
    struct problem *p = problem_add(&s->problems, PROBLEM_BACKUP_NEVER_SUCCEEDED, NULL,
                                    "no backup has succeeded yet, although its timer is enabled on %s", first->addr);
    if (n > 1)
        buf_printf(&p->text, " and %u more", n - 1);
    struct remedy *r =
        remedy_add(p, REMEDY_RUN, NULL, "To make one now, and to see why it fails if it does, run there:");
    remedy_set_script(r, "systemctl start rgkvfs-backup\njournalctl -u rgkvfs-backup");
}

void judge_backups(struct status *s)
{
    const struct backup_record *r = record_of(s);
    if (is_held_back(r))
        add_held_back(s, &r->failure);
    else if (r && r->failure.fault)
        add_failure(s, &r->failure);
    if (r && backup_is_overdue(r, wall_s(s)))
        add_overdue(s, r);
    if (s->plan->backup.record && !(r && r->success.exists) && !is_held_back(r))
        note_idle_timers(s);
}

void backups_print_line(const struct status *s, struct buf *out)
{
    const struct backup_record *r = record_of(s);
    if (!r)
        return;
    if (r->success.exists)
        buf_printf(out, "backup  %s old, made by %s", time_since(s, r->success.snapshot_s).text, r->success.host);
    else
        buf_printf(out, "backup  none has succeeded");
    if (r->period_s) {
        buf_printf(out, "; every ");
        fs_period_print(r->period_s, out);
    }
    if (r->run.id)
        buf_printf(out, "; running on %s for %s", r->run.host, time_since(s, r->run.began_s).text);
    if (r->rehearsal.time_s)
        buf_printf(out, "; restore checked %s ago", time_since(s, r->rehearsal.time_s).text);
    buf_printf(out, "\n");
}

void backups_print_metrics(const struct status *s, struct buf *out)
{
    const struct backup_record *r = record_of(s);
    const struct {
        const char *name, *help;
        uint64_t value;
    } gauges[] = {
        {"rgkv_backup_age_seconds", "Age of the last good backup; without one, the time since the first attempt.",
         r ? backup_age_s(r, wall_s(s)) : 0},
        {"rgkv_backup_success_timestamp_seconds", "Time of the snapshot of the last good backup. 0: there is none.",
         r ? r->success.snapshot_s : 0},
        {"rgkv_backup_period_seconds", "A backup is due once in this time. 0: there is no period.",
         r ? r->period_s : 0},
        {"rgkv_backup_overdue", "1: the age exceeds two periods.", r && backup_is_overdue(r, wall_s(s))},
        {"rgkv_backup_failed", "1: the last backup has failed.", r && r->failure.fault},
        {"rgkv_backup_running", "1: a backup is running.", r && r->run.id},
        {"rgkv_backup_rehearsal_timestamp_seconds", "Time of the last successful restore --check. 0: there is none.",
         r ? r->rehearsal.time_s : 0},
    };
    for (size_t i = 0; i < ARRAY_LEN(gauges); i++)
        if (r)
            prometheus_gauge(gauges[i].name, gauges[i].help, gauges[i].value, out);
        else
            prometheus_head(gauges[i].name, "gauge", gauges[i].help, out);
}

static json_t *run_json(const char *host, uint64_t time_s)
{
    return json_pack("{s:o, s:o}", "host", json_text(bytes_str(host)), "time_s", json_count(time_s));
}

static json_t *failure_json(const struct backup_failure *f)
{
    json_t *o = run_json(f->host, f->began_s);
    json_put(o, "cause", json_string(backup_fault_word(f->fault)));
    json_put(o, "exit_status", f->fault == BACKUP_FAULT_COMMAND ? json_count(f->exit_status) : json_null());
    return o;
}

static json_t *rehearsal_json(const struct status *s, const struct backup_rehearsal *r)
{
    return json_pack("{s:o, s:o, s:o}", "time_s", json_count(r->time_s), "age_s",
                     json_count(wall_s(s) - MIN(wall_s(s), r->time_s)), "backup_time_s",
                     r->backup_s ? json_count(r->backup_s) : json_null());
}

json_t *backups_json(const struct status *s)
{
    const struct backup_record *r = record_of(s);
    if (!r)
        return json_null();
    json_t *o = json_object();
    json_put(o, "age_s", r->success.exists ? json_count(backup_age_s(r, wall_s(s))) : json_null());
    json_put(o, "period_s", r->period_s ? json_count(r->period_s) : json_null());
    json_put(o, "overdue", json_boolean(backup_is_overdue(r, wall_s(s))));
    json_put(o, "success", r->success.exists ? run_json(r->success.host, r->success.snapshot_s) : json_null());
    json_put(o, "failure", r->failure.fault ? failure_json(&r->failure) : json_null());
    json_put(o, "running", r->run.id ? run_json(r->run.host, r->run.began_s) : json_null());
    json_put(o, "rehearsal", r->rehearsal.time_s ? rehearsal_json(s, &r->rehearsal) : json_null());
    return o;
}
