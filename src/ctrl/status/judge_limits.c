/* Notices about volumes and other top-level directories: their limits, unfinished rollbacks and silent owners. */
#include "base/quote.h"
#include "base/staging_name.h"
#include "ctrl/status/judge.h"
#include "ctrl/status/members.h"

static bool is_full(const struct ctrl_report_directory *d) { return d->fact == DIRECTORY_FULL; }

static void put_name(struct remedy *r, struct bytes name)
{
    if (bytes_starts(name, bytes_str("-")))
        remedy_put_words(r, "--");
    remedy_put_word(r, name);
}

static void advise(const struct ctrl_report_directory *d, struct problem *p)
{
    struct remedy *r =
        remedy_add(p, REMEDY_RUN, NULL, "Writes that need more space %s there. Delete files, or raise the limit:",
                   is_full(d) ? "fail" : "will soon fail");
    remedy_put_words(r, "rgkvfs volume set");
    put_name(r, bytes_str(d->name));
    remedy_put_words(r, "size=%luM", ((MAX(d->used_bytes, d->limit_bytes) >> 10) * 3 / 2 >> 10) + 1);
}

static void add_notice(struct status *s, const struct ctrl_report_directory *d)
{
    const char *how = is_full(d) ? "full" : "nearly full";
    struct problem *p =
        problem_add(&s->problems, is_full(d) ? PROBLEM_VOLUME_FULL : PROBLEM_VOLUME_NEARLY_FULL, NULL, "%s", "");
    if (!s->plan->inventory.shows_directories) {
        buf_printf(&p->text, "a directory with a limit is %s", how);
        buf_printf(&p->detail, "`rgkvfs status` names it to root, on a mount with the cluster secret.");
        return;
    }
    buf_put(&p->volume, bytes_str(d->name));
    buf_printf(&p->text, "the directory ");
    quote_name(&p->text, buf_bytes(&p->volume));
    buf_printf(&p->text, " is %s (%s of its limit of %s)", how, phrase_bytes(d->used_bytes).text,
               phrase_bytes(d->limit_bytes).text);
    advise(d, p);
}

static void add_rollback_notice(struct status *s, const struct ctrl_report_directory *d)
{
    struct problem *p = problem_add(&s->problems, PROBLEM_ROLLBACK_UNFINISHED, NULL, "%s", "");
    if (!s->plan->inventory.shows_directories) {
        buf_printf(&p->text, "the rollback of a volume is unfinished");
        buf_printf(&p->detail, "`rgkvfs status` names it to root, on a mount with the cluster secret.");
        return;
    }
    buf_put(&p->volume, bytes_str(d->name));
    buf_printf(&p->text, "the rollback of the volume ");
    quote_name(&p->text, buf_bytes(&p->volume));
    buf_printf(&p->text, " is unfinished");
    struct remedy *r =
        remedy_add(p, REMEDY_RUN, NULL, "The volume does not start until a rollback has ended. This command goes on:");
    if (staging_is_of_restore(bytes_str(d->snapshot))) {
        remedy_put_words(r, "rgkvfs restore --resume");
        return;
    }
    struct buf source = {0};
    buf_printf(&source, "%s@%s", d->name, d->snapshot);
    remedy_put_words(r, "rgkvfs volume rollback");
    put_name(r, buf_bytes(&source));
    buf_release(&source);
}

static void add_owner_notice(struct status *s, const char *volume)
{
    struct problem *p = problem_add(&s->problems, PROBLEM_OWNER_SILENT, NULL, "%s", "");
    if (!s->plan->inventory.shows_directories) {
        buf_printf(&p->text, "a volume is read-only, because its owner is silent");
        buf_printf(&p->detail, "`rgkvfs status` names it to root, on a mount with the cluster secret.");
        return;
    }
    buf_put(&p->volume, bytes_str(volume));
    buf_printf(&p->text, "the volume ");
    quote_name(&p->text, buf_bytes(&p->volume));
    buf_printf(&p->text, " is read-only, because its owner is silent");
    remedy_add(p, REMEDY_INSPECT, NULL, "Bring the owner back, or mount the volume elsewhere.");
    struct remedy *r = remedy_add(
        p, REMEDY_RUN, NULL,
        "To write there through shared mounts, end the ownership; the owner then loses its unsynced changes.");
    r->loses_data = true;
    remedy_put_words(r, "rgkvfs evict");
    put_name(r, buf_bytes(&p->volume));
}

/* Filters duplicates: just after a shard has moved, two groups report its directories. `seen` has NUL-ended names. */
static bool is_new(struct buf *seen, struct bytes name)
{
    for (struct bytes rest = buf_bytes(seen); rest.len;)
        if (bytes_eq(bytes_take_field(&rest, 0), name))
            return false;
    buf_put(seen, name);
    buf_put_u8(seen, 0);
    return true;
}

void judge_limits(struct status *s)
{
    struct buf seen = {0}, seen_rollbacks = {0}, seen_owners = {0};
    ARRAY_FOR_EACH(const struct status_group, g, s->groups, s->n_groups) {
        struct plan_leader l = status_leader(s, g);
        if (!l.replica)
            continue;
        ARRAY_FOR_EACH(const struct ctrl_report_directory, d, l.replica->directories, l.replica->n_directories) {
            const struct bytes name = bytes_str(d->name);
            if ((d->fact == DIRECTORY_NEAR_LIMIT || d->fact == DIRECTORY_FULL) && is_new(&seen, name))
                add_notice(s, d);
            if (d->fact == DIRECTORY_ROLLBACK && is_new(&seen_rollbacks, name))
                add_rollback_notice(s, d);
            if (d->fact == DIRECTORY_SILENT_OWNER && is_new(&seen_owners, name))
                add_owner_notice(s, d->name);
        }
    }
    buf_release(&seen);
    buf_release(&seen_rollbacks);
    buf_release(&seen_owners);
}
