/* What the files of this folder share: one run of restore_run(). Each error comes with a sentence in `why`. */
#ifndef RGKV_FUSE_RESTORE_RUN_H
#define RGKV_FUSE_RESTORE_RUN_H

#include "fuse/catalog/private_mount.h"
#include "fuse/catalog/rollback.h"
#include "fuse/cli/backup/repository.h"
#include "fuse/cli/frame/progress_bar.h"
#include "fuse/cli/restore/journal.h"
#include "fuse/cli/restore/restore.h"

#define WORKSPACE_MOUNT PRIVATE_MOUNTS_DIR "/workspace"
/* The tool extracts into this directory. It receives the root's files and the records, and has a mount point for each
 * staging directory that is being filled. */
#define EXTRACTED_NAME "root"
#define EXTRACTED WORKSPACE_MOUNT "/" EXTRACTED_NAME

struct run {
    struct cluster *c;
    const struct restore_job *job;
    const char *workspace; /* Its name in the cluster's root. */
    struct private_mount workspace_mount;
    struct journal journal;
    struct chosen_backup backup; /* Its `id` is NULL until it is chosen. */
    uint64_t batch_bytes;        /* Size limit for a rehearsal's batch, which has at least one directory. */

    struct progress_bar bar;
    char title[2 * NAME_MAX]; /* The line above the bar. */
    struct buf quoted;        /* For run_quote(). */
};

#define FOR_EACH_ITEM(i, r) ARRAY_FOR_EACH(struct item, i, (r)->journal.items, (r)->journal.n_items)

/* ---- run.c ---- */

void run_say(struct run *r, const char *format, ...) PRINTF(2, 3);   /* Prints a line at once. */
void run_title(struct run *r, const char *format, ...) PRINTF(2, 3); /* Sets the bar's title, or prints it. */
const char *run_quote(struct run *r, const char *name);              /* The result is valid until the next call. */
struct walk_observer run_observer(struct run *r);
struct backup_watcher run_watcher(struct run *r); /* The watcher only checks the job's `stop`. */
MUST_USE enum rgkv_err run_check_not_stopped(const struct run *r, struct buf *why);
bool run_is_rehearsal(const struct run *r);
/* Returns the part of the restored path below its top-level directory. Empty: whole directories are restored. */
struct bytes run_path_below(const struct run *r);
/* True if the restore brings this entry of the manifest back as a file or link in the cluster's root. */
bool run_wants_file(const struct run *r, const struct manifest_entry *e);

/* ---- hidden.c: the workspace and the staging directories ---- */

/* Creates the workspace if necessary, mounts it, and loads the journal. OWNED: another command has it. */
MUST_USE enum rgkv_err workspace_open(struct run *r, struct buf *why);
/* Ends the restore: erases the staging directories, and deletes the journal. If this is interrupted, the next
 * workspace_open() finishes it. */
MUST_USE enum rgkv_err workspace_discard(struct run *r, struct buf *why);
void workspace_close(struct run *r); /* Releases the workspace, and removes it if it has no journal. */
/* Gives the item a new, empty staging directory. */
MUST_USE enum rgkv_err hidden_make_staging(struct run *r, struct item *i, struct buf *why);
MUST_USE enum rgkv_err hidden_erase_staging(struct run *r, const struct item *i, struct buf *why); /* If it exists. */
MUST_USE enum rgkv_err hidden_empty_tree(const char *path, struct buf *why); /* Deletes all below a local path. */

/* ---- plan.c ---- */

/* Fills in the journal for the chosen backup and the job's path. It saves nothing. */
MUST_USE enum rgkv_err plan_make(struct run *r, struct buf *why);
/* Refuses targets that are in use, or that have another type than in the backup. It changes nothing. */
MUST_USE enum rgkv_err plan_check_targets(struct run *r, struct buf *why);
/* NO_SPACE: the items that are still wanted may not fit. With `deletes_old`, the targets count as empty. */
MUST_USE enum rgkv_err plan_check_space(struct run *r, bool deletes_old, struct buf *why);

/* ---- fetch.c ---- */

MUST_USE enum rgkv_err fetch_all(struct run *r, struct buf *why);

/* ---- place.c ---- */

MUST_USE enum rgkv_err place_check_unused(struct run *r, const struct item *i, struct buf *why);
/* Deletes the target's files without an undo snapshot, and leaves a rollback marker, so that no mount can own or write
 * to the empty directory. */
MUST_USE enum rgkv_err place_empty_target(struct run *r, const struct item *i, struct buf *why);
/* BUSY: a half restored directory was renamed or removed, so a resume or an undo would leave it as it is. */
MUST_USE enum rgkv_err place_check_names(struct run *r, struct buf *why);
MUST_USE enum rgkv_err place_item(struct run *r, struct item *i, struct buf *why);
MUST_USE enum rgkv_err place_undo_item(struct run *r, struct item *i, struct buf *why);

/* ---- root_files.c: the files and symbolic links in the cluster's root ---- */

/* Refuses files that are locked, and notes the root's owner and mode in the journal, without saving it. */
MUST_USE enum rgkv_err root_files_check(struct run *r, struct buf *why);
/* Gives the root the backup's owner and mode. It precedes the directories, which that mode may protect. */
MUST_USE enum rgkv_err root_files_protect(struct run *r, struct buf *why);
/* Puts these files in place. A restore of all files also removes the root's other files, and prints the directories
 * that the backup lacks. */
MUST_USE enum rgkv_err root_files_place(struct run *r, struct buf *why);
MUST_USE enum rgkv_err root_files_undo(struct run *r, struct buf *why);

#endif
