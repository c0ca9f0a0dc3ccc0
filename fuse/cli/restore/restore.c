/* The order of the steps, and what remains after a failure. */
#include "fuse/cli/restore/restore.h"

#include <time.h>
#include <unistd.h>

#include "base/staging_name.h"
#include "fuse/catalog/registry.h"
#include "fuse/cli/backup/backup_mount.h"
#include "fuse/cli/restore/run.h"

static enum rgkv_err enter_stage(struct run *r, enum stage stage, struct buf *why)
{
    r->journal.stage = stage;
    return journal_save_plan(&r->journal, why);
}

/* ---- the backup ---- */

static enum rgkv_err choose_backup(struct run *r, const char *id, const char *path, struct buf *why)
{
    char date[32] = "";
    const struct backup_watcher watcher = run_watcher(r);
    enum rgkv_err err = repository_choose(r->job->settings, id, path, &watcher, &r->backup, why);
    if (err)
        return err;
    (void)strftime(date, sizeof date, "%Y-%m-%d %H:%M:%S", gmtime(&(time_t){(time_t)r->backup.manifest.time_s}));
    if (r->backup.proof == BACKUP_NO_MANIFEST)
        run_say(r, "using the backup %s, which has no manifest: its size and its completeness are unknown",
                run_quote(r, r->backup.id));
    else
        run_say(r, "using the backup %s of %s UTC", run_quote(r, r->backup.id), date);
    return RGKV_OK;
}

static enum rgkv_err check_proof(struct run *r, struct buf *why)
{
    if (r->backup.proof != BACKUP_INCOMPLETE || r->job->takes_incomplete)
        return RGKV_OK;
    return FAILURE(why, RGKV_DAMAGED, "that backup is incomplete: %s%s", buf_string(&r->backup.flaw),
                   run_is_rehearsal(r) ? "" : "; --incomplete restores what it has");
}

static bool is_of_chosen_backup(const struct run *r)
{
    return !strcmp(r->journal.backup, r->backup.id) && r->journal.fingerprint == r->backup.fingerprint;
}

/* ---- the stages ---- */

/* Checks the free space, and decides whether the old files must be deleted first. Without a manifest the size is
 * unknown, so --overwrite alone decides. */
static enum rgkv_err check_space(struct run *r, bool *ret_deletes_old, struct buf *why)
{
    const struct restore_job *job = r->job;
    struct buf other = {0};
    enum rgkv_err err = plan_check_space(r, false, why);
    *ret_deletes_old = job->may_overwrite && (err == RGKV_NO_SPACE || r->backup.proof == BACKUP_NO_MANIFEST);
    if (err != RGKV_NO_SPACE || job->ignores_space)
        return cluster_forgive(err, err == RGKV_NO_SPACE, why);
    bool deletion_helps = !run_is_rehearsal(r) && !run_path_below(r).len && !plan_check_space(r, true, &other);
    buf_release(&other);
    if (deletion_helps && job->may_overwrite)
        return cluster_forgive(err, true, why);
    return FAILURE(why, err, "\nfree some space, or try it with --force%s",
                   deletion_helps ? "; or drop the snapshots that hold the old files, and add --overwrite, which first "
                                    "DELETES those files, without an undo"
                                  : "");
}

static enum rgkv_err empty_targets(struct run *r, struct buf *why)
{
    enum rgkv_err err = RGKV_OK;
    FOR_EACH_ITEM(i, r)
        if (!err && !(err = run_check_not_stopped(r, why)))
            err = place_empty_target(r, i, why);
    return err ? err : enter_stage(r, STAGE_FETCHING, why);
}

/* Downloads the backup, and then checks the targets again, so that a busy target does not stop the restore halfway. */
static enum rgkv_err fetch(struct run *r, struct buf *why)
{
    enum rgkv_err err = fetch_all(r, why);
    if (!err)
        err = plan_check_targets(r, why);
    if (!err)
        err = root_files_check(r, why);
    return err ? err : enter_stage(r, STAGE_PLACING, why);
}

static enum rgkv_err place_items(struct run *r, struct buf *why)
{
    enum rgkv_err err = root_files_protect(r, why);
    FOR_EACH_ITEM(i, r)
        if (!err && !(err = run_check_not_stopped(r, why)))
            err = place_item(r, i, why);
    return err ? err : enter_stage(r, STAGE_PLACING_FILES, why);
}

/* Lets this cluster's backups replace those of the cluster whose files it now has. */
static void report_restore(struct run *r)
{
    const struct journal *j = &r->journal;
    struct buf cause = {0};
    if (j->cluster == r->c->view.cluster)
        return;
    if (*j->path || !j->cluster || backup_mount_report_restore(r->job->mount, j->cluster, &cause))
        run_say(r, "if this cluster is new, run `rgkvfs backup --replace` once it has all files that you need");
    buf_release(&cause);
}

/* Runs the remaining stages, beginning with the one that the journal records. */
static enum rgkv_err go_on(struct run *r, struct buf *why)
{
    const struct journal *j = &r->journal;
    enum rgkv_err err = j->stage == STAGE_EMPTYING ? empty_targets(r, why) : RGKV_OK;
    if (!err && j->stage == STAGE_FETCHING)
        err = fetch(r, why);
    if (!err && j->stage == STAGE_PLACING)
        err = place_items(r, why);
    if (!err && !(err = root_files_place(r, why)))
        report_restore(r);
    return err ? err : workspace_discard(r, why);
}

/* ---- the actions ---- */

/* Makes a new plan, unless an interrupted restore has one for the same backup and path. That plan and its fetched
 * directories are reused. */
static enum rgkv_err make_plan(struct run *r, struct buf *why)
{
    const struct journal *j = &r->journal;
    if (j->has_plan && !run_is_rehearsal(r) && is_of_chosen_backup(r) && !strcmp(j->path, r->job->path))
        return RGKV_OK;
    enum rgkv_err err = workspace_discard(r, why);
    return err ? err : plan_make(r, why);
}

static enum rgkv_err begin(struct run *r, struct buf *why)
{
    struct journal *j = &r->journal;
    bool deletes_old;
    if (j->has_plan && !journal_is_harmless(j))
        return FAILURE(why, RGKV_BUSY, "an earlier restore must be finished or undone first");
    enum rgkv_err err = choose_backup(r, r->job->from, r->job->path, why);
    if (err || (err = check_proof(r, why)) || (err = make_plan(r, why)) || (err = plan_check_targets(r, why)) ||
        (err = check_space(r, &deletes_old, why)) || (err = run_check_not_stopped(r, why)))
        return err;
    j->has_emptied = deletes_old;
    j->stage = deletes_old ? STAGE_EMPTYING : STAGE_FETCHING;
    return (err = journal_create(j, why)) ? err : go_on(r, why);
}

static enum rgkv_err resume(struct run *r, struct buf *why)
{
    const struct journal *j = &r->journal;
    if (j->stage == STAGE_UNDOING)
        return FAILURE(why, RGKV_BUSY, "the restore is being undone, so it cannot be resumed");
    if (j->stage != STAGE_FETCHING && j->stage != STAGE_EMPTYING) {
        enum rgkv_err err = place_check_names(r, why);
        return err ? err : go_on(r, why);
    }
    if (!r->job->settings)
        return FAILURE(why, RGKV_INVALID, "the download is unfinished, so the restore needs the backup's settings");
    enum rgkv_err err = choose_backup(r, j->backup, j->path, why);
    if (!err && !is_of_chosen_backup(r))
        err = FAILURE(why, RGKV_STALE, "that backup was replaced since the restore began: undo it, and begin again");
    if (!err)
        err = plan_check_targets(r, why);
    return err ? err : go_on(r, why);
}

static enum rgkv_err undo(struct run *r, struct buf *why)
{
    enum rgkv_err err = RGKV_OK;
    if (!journal_is_harmless(&r->journal)) {
        if (!(err = place_check_names(r, why)) && !(err = enter_stage(r, STAGE_UNDOING, why)))
            err = root_files_undo(r, why);
        FOR_EACH_ITEM(i, r)
            if (!err && !(err = run_check_not_stopped(r, why)))
                err = place_undo_item(r, i, why);
    }
    bool has_emptied = r->journal.has_emptied;
    if (!err && !(err = workspace_discard(r, why)))
        run_say(r, has_emptied ? "the restore is abandoned; a directory that it has emptied needs another restore"
                               : "the restore is undone");
    return err;
}

/* Runs a rehearsal. The cluster records it only if it covers all files of a complete backup, because only that proves
 * that the backup can be trusted. */
static enum rgkv_err rehearse(struct run *r, struct buf *why)
{
    bool unused;
    enum rgkv_err err = choose_backup(r, r->job->from, r->job->path, why);
    if (err || (err = check_proof(r, why)) || (err = make_plan(r, why)) || (err = check_space(r, &unused, why)) ||
        (err = journal_create(&r->journal, why)) || (err = fetch_all(r, why)) || (err = workspace_discard(r, why)))
        return err;
    run_say(r, "%s can be restored", *r->job->path ? run_quote(r, r->job->path) : "the backup");
    if (*r->job->path || r->backup.proof != BACKUP_COMPLETE)
        return RGKV_OK;
    buf_printf(why, "the cluster has not recorded the rehearsal, which needs an upgraded mount and upgraded nodes: ");
    err = backup_mount_report_rehearsal(r->job->mount, r->backup.manifest.time_s, why) ? RGKV_IO : RGKV_OK;
    return cluster_forgive(err, !err, why);
}

static enum rgkv_err fail_as_finished(struct buf *why)
{
    buf_clear(why);
    return FAILURE(why, RGKV_NOT_FOUND,
                   "there is no unfinished restore; rgkvfs volume list shows the snapshots that undo a finished one");
}

static enum rgkv_err act(struct run *r, struct buf *why)
{
    switch (r->job->action) {
    case RESTORE_BEGIN:
        return begin(r, why);
    case RESTORE_CHECK:
        return rehearse(r, why);
    case RESTORE_RESUME:
        return r->journal.has_plan ? resume(r, why) : fail_as_finished(why);
    case RESTORE_UNDO:
        return r->journal.has_plan ? undo(r, why) : fail_as_finished(why);
    }
    return RGKV_INVALID;
}

/* ---- after a failure ---- */

static bool has_fetched_any(const struct run *r)
{
    FOR_EACH_ITEM(i, r)
        if (i->state != ITEM_WANTED)
            return true;
    return false;
}

/* Discards the failed restore, unless that would lose a finished download or the ability to undo a change. If the
 * restore remains, appends to `why` how to continue. */
static void wind_up(struct run *r, enum rgkv_err err, struct buf *why)
{
    const struct journal *j = &r->journal;
    struct buf unused = {0};
    bool is_worthless = run_is_rehearsal(r) || (journal_is_harmless(j) && !has_fetched_any(r));
    if (j->has_plan && !j->has_ended && is_worthless && err != RGKV_UNREACHABLE)
        (void)!workspace_discard(r, &unused);
    buf_release(&unused);
    if (run_is_rehearsal(r) || !j->has_plan)
        return;
    if (j->has_ended)
        buf_printf(why, "\nonly the download is left: `rgkvfs restore --undo` deletes it, and changes no other file");
    else if (j->stage == STAGE_UNDOING)
        buf_printf(why, "\nthe undo is unfinished: `rgkvfs restore --undo` continues it");
    else if (journal_is_harmless(j))
        buf_printf(why,
                   "\nno file has changed: `rgkvfs restore --resume` continues it, and `rgkvfs restore --undo` deletes "
                   "the download");
    else
        buf_printf(
            why, "\nthe restore is unfinished: `rgkvfs restore --resume` continues it, and `rgkvfs restore --undo` %s",
            j->has_emptied ? "abandons it" : "undoes it");
}

static void run_release(struct run *r)
{
    workspace_close(r);
    progress_bar_clear(&r->bar);
    if (r->backup.id)
        chosen_backup_release(&r->backup);
    buf_release(&r->quoted);
}

/* Erases what a killed rehearsal has left, because it takes space. A running rehearsal stays. */
static void discard_dead_rehearsal(struct cluster *c, const struct restore_job *job)
{
    struct run r = {.c = c, .job = job, .workspace = REHEARSAL_WORKSPACE};
    struct buf unused = {0};
    struct top_dir d;
    if (!registry_stat(c, r.workspace, &d, &unused) && !workspace_open(&r, &unused) && !workspace_discard(&r, &unused))
        run_say(&r, "the files of an interrupted rehearsal are deleted");
    run_release(&r);
    buf_release(&unused);
}

enum rgkv_err restore_run(struct cluster *c, const struct restore_job *job, struct buf *why)
{
    struct run r = {.c = c, .job = job};
    r.workspace = run_is_rehearsal(&r) ? REHEARSAL_WORKSPACE : RESTORE_WORKSPACE;
    if (geteuid())
        return FAILURE(why, RGKV_NOT_PERMITTED, "only root can restore the owners of files: run the command with sudo");
    if (net_client_has_own_key(c->client))
        return FAILURE(why, RGKV_NOT_PERMITTED,
                       "limits and options need the cluster secret: run the restore on a node");
    enum rgkv_err err = private_mounts_enter(why);
    if (err)
        return err;
    if (!run_is_rehearsal(&r))
        discard_dead_rehearsal(c, job);
    if (!(err = workspace_open(&r, why)) && (err = act(&r, why)))
        wind_up(&r, err, why);
    run_release(&r);
    return err;
}
