/* Restores a path or all files from a backup (rgkv-restore(7)).
 *
 *     plan ──▶ fetch each top-level directory ──▶ place each ──▶ place the root's files ──▶ remove the workspace
 *
 * The *fetch* extracts a directory of the backup into a private staging directory in the shard of its target, and
 * checks it against the manifest. No old file changes before all directories are fetched. *Placing* rolls an existing
 * directory "back" to a snapshot of its staging directory (catalog/rollback.h), or renames the staging directory if the
 * name is free. A rehearsal only fetches.
 *
 * The *workspace* is a private top-level directory with the journal (journal.h). A restore must own the workspace, so
 * only one restore runs at a time. A step is recorded before it begins and may be repeated, so any machine can resume
 * or undo a restore. */
#ifndef RGKV_FUSE_RESTORE_RESTORE_H
#define RGKV_FUSE_RESTORE_RESTORE_H

#include <signal.h>

#include "fuse/cli/backup/settings.h"
#include "fuse/host/cluster.h"

enum restore_action { RESTORE_BEGIN, RESTORE_CHECK, RESTORE_RESUME, RESTORE_UNDO };

struct restore_job {
    enum restore_action action;
    const struct backup_settings *settings; /* NULL if unusable, which only a resume or an undo tolerates. */
    const char *mount;                      /* The mount through which the cluster learns of a success. */
    const char *path;                       /* As in backup/repository.h. "": all files. */
    const char *from;                       /* The id of a backup. NULL: the newest complete one. */
    bool takes_incomplete;                  /* The named backup may be incomplete. */
    bool may_overwrite;                     /* If old and new files do not both fit, the old ones are deleted first. */
    bool ignores_space;
    const volatile sig_atomic_t *stop; /* The work ends with CANCELLED once this is not 0. */
};

/* Prints each step to the standard output. The calling thread must run as root, and stays in a new mount namespace. If
 * the restore is unfinished after an error, `why` says how to go on. */
MUST_USE enum rgkv_err restore_run(struct cluster *c, const struct restore_job *job, struct buf *why);

#endif
