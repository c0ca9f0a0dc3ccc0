#include "ctrl/status/snapshots.h"

#include "base/prometheus.h"
#include "base/quote.h"
#include "base/removed_volume.h"
#include "base/staging_name.h"
#include "ctrl/plan/plan_state.h"
#include "ctrl/snapshot/list.h"
#include "ctrl/snapshot/schedule.h"
#include "ctrl/status/phrase.h"
#include "ctrl/status/remedy.h"

static const struct fs_snapshots *snapshots_of(const struct status *s)
{
    return s->plan ? s->plan->snapshots.all : NULL;
}

struct census {
    unsigned n, incomplete;
    uint64_t newest_s; /* 0: there is none. */
};

/* Counts the snapshots with a scope, or those of the whole cluster. */
static struct census census_of(const struct fs_snapshots *all, bool with_scope)
{
    struct census c = {0};
    for (unsigned i = 0; i < all->n; i++) {
        const struct fs_snapshot *s = &all->complete[i];
        if ((s->scope.ino != 0) == with_scope)
            c = (struct census){c.n + 1, c.incomplete + s->incomplete, s->time_s};
    }
    return c;
}

static void advise_on_disks(struct status *s)
{
    uint64_t held_bytes = s->plan->snapshots.held_bytes;
    ARRAY_FOR_EACH(struct problem, p, s->problems.all, s->problems.n) {
        bool lacks_space =
            p->kind == PROBLEM_DISK_FULL || p->kind == PROBLEM_DISK_LOW || p->kind == PROBLEM_DISK_FILLING;
        if (!held_bytes || !lacks_space)
            continue;
        struct remedy *r =
            remedy_add(p, REMEDY_INSPECT, NULL,
                       "Snapshots hold %s until you drop them. To list them, run:", phrase_bytes(held_bytes).text);
        remedy_put_words(r, "rgkvfs snapshots");
    }
}

static void advise_on_neighbour(const struct fs_shard_note *note, struct problem *p)
{
    buf_printf(&p->detail, "A schedule leaves out only whole shards. ");
    if (bytes_starts(note->neighbour, bytes_str(REMOVED_PREFIX)) ||
        bytes_starts(note->neighbour, bytes_str(STAGING_PREFIX))) {
        buf_printf(&p->detail, "The other directory is a removed or unfinished volume, and counts until it is erased.");
        return;
    }
    struct buf path = {0};
    buf_printf(&path, "./");
    buf_put(&path, note->off);
    struct remedy *r =
        remedy_add(p, REMEDY_INSPECT, NULL,
                   "A copy gets a shard of its own, if one is empty. Stop the volume's users, run this in the "
                   "top directory of a mount of all files with the volume's other options, and then use the "
                   "copy. Its files have no user.rgkv.ttl:");
    buf_printf(&r->command, "rgkvfs volume import ");
    quote_shell(&r->command, buf_bytes(&path));
    buf_printf(&r->command, " NEW-NAME snapshots=off");
    buf_release(&path);
}

static void judge_note(struct status *s, const struct fs_shard_note *note)
{
    struct problem *p = problem_add(&s->problems, PROBLEM_SNAPSHOTS_NOT_OFF, NULL, "%s", "scheduled snapshots keep ");
    if (!s->plan->inventory.shows_directories) {
        buf_printf(&p->text, "a directory with snapshots=off, because it shares shard %u", note->shard);
        buf_printf(&p->detail, "`rgkvfs status` names it to root, on a mount with the cluster secret.");
        return;
    }
    buf_put(&p->volume, note->off);
    quote_name(&p->text, note->off);
    buf_printf(&p->text, " in spite of snapshots=off, because it shares shard %u with ", note->shard);
    quote_name(&p->text, note->neighbour);
    advise_on_neighbour(note, p);
}

static void judge_incomplete(struct status *s, struct census c, const char *kind, const char *command)
{
    if (!c.incomplete)
        return;
    struct problem *p = problem_add(&s->problems, PROBLEM_SNAPSHOT_INCOMPLETE, NULL,
                                    "%u of %u %s %s incomplete, because a group was abandoned since, or recovered",
                                    c.incomplete, c.n, kind, c.incomplete == 1 ? "is" : "are");
    remedy_put_words(remedy_add(p, REMEDY_INSPECT, NULL, "%s", ""), "%s", command);
}

void judge_snapshots(struct status *s)
{
    const struct fs_snapshots *all = snapshots_of(s);
    if (!all)
        return;
    advise_on_disks(s);
    if (all->schedule_failure[0]) {
        struct problem *p = problem_add(&s->problems, PROBLEM_SNAPSHOT_FAILED, NULL,
                                        "the last scheduled snapshot failed: %s", all->schedule_failure);
        remedy_add(p, REMEDY_INSPECT, NULL, "Remove that cause. The next scheduled snapshot then ends this problem.");
    }
    judge_incomplete(s, census_of(all, false), "snapshots", "rgkvfs snapshots");
    judge_incomplete(s, census_of(all, true), "snapshots of volumes", "rgkvfs volume list");
    struct reader notes = reader_of(s->plan->snapshots.shard_notes);
    for (struct fs_shard_note note; all->schedule.n && fs_shard_note_next(&notes, &note);)
        judge_note(s, &note);
}

void snapshots_print_line(const struct status *s, struct buf *out)
{
    const struct fs_snapshots *all = snapshots_of(s);
    if (!all || (!all->n && !all->schedule.n))
        return;
    unsigned n = census_of(all, false).n;
    buf_printf(out, "history %s snapshot%s", phrase_count(n).text, n == 1 ? "" : "s");
    if (n < all->n)
        buf_printf(out, " and %s of volumes", phrase_count(all->n - n).text);
    buf_printf(out, " hold%s %s%s", all->n == 1 && n == 1 ? "s" : "", phrase_bytes(s->plan->snapshots.held_bytes).text,
               all->schedule.n ? "; " : "\n");
    if (all->schedule.n)
        fs_schedule_print(&all->schedule, out);
}

void snapshots_print_metrics(const struct status *s, struct buf *out)
{
    const struct fs_snapshots *all = snapshots_of(s);
    if (!all)
        return;
    struct census c = census_of(all, false);
    prometheus_gauge("rgkv_fs_snapshots", "Snapshots of the files.", c.n, out);
    prometheus_gauge("rgkv_fs_snapshot_held_bytes", "Removed and replaced data that snapshots keep, in one copy.",
                     s->plan->snapshots.held_bytes, out);
    prometheus_gauge("rgkv_fs_snapshot_newest_timestamp_seconds", "Time of the newest snapshot. 0: there is none.",
                     c.newest_s, out);
}

json_t *snapshots_json(const struct status *s)
{
    const struct fs_snapshots *all = snapshots_of(s);
    if (!all)
        return json_null();
    struct buf schedule = {0};
    fs_schedule_print(&all->schedule, &schedule);
    json_t *o = json_object();
    struct census c = census_of(all, false);
    json_put(o, "count", json_count(c.n));
    json_put(o, "incomplete", json_count(c.incomplete));
    json_put(o, "held_bytes", json_count(s->plan->snapshots.held_bytes));
    json_put(o, "newest_s", c.n ? json_count(c.newest_s) : json_null());
    json_put(o, "schedule", json_text(bytes_first(buf_bytes(&schedule), schedule.len - 1)));
    buf_release(&schedule);
    return o;
}
