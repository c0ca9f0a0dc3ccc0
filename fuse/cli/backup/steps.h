/* The steps of a run that read the snapshot or the destination, and can therefore hang. Each runs in a child under the
 * guard, with the snapshot as its current directory, and returns its exit status. `job` is a struct backup_job. */
#ifndef RGKV_FUSE_BACKUP_STEPS_H
#define RGKV_FUSE_BACKUP_STEPS_H

#include "ctrl/backup/backup.h"
#include "fuse/cli/backup/settings.h"

enum backup_urgency {
    BACKUP_IF_DUE,
    BACKUP_NOW,
    BACKUP_REPLACING, /* Now, and even if it replaces the backup of another cluster. */
};

struct backup_job {
    const char *mount; /* The steps get an absolute path. */
    char host[HOST_BYTES_MAX];
    uint32_t period_s; /* 0: the run is an additional copy, which is due at once. */
    enum backup_urgency urgency;
    const struct backup_settings *settings; /* NULL: the command line has the command. */
    char *const *command;                   /* NULL: the settings' tool makes the backup. */
    bool has_wrong_settings;                /* The run only records a failure. */
};

/* True if the job must pass the checks that protect existing backups. They are skipped with --replace, and for a
 * COMMAND on the command line without --every. */
static inline bool backup_job_is_checked(const struct backup_job *j)
{
    return (j->period_s || j->settings) && j->urgency != BACKUP_REPLACING;
}

/* Checks that the backup may be written (takeover.h), and puts the manifest into the snapshot. EX_DATAERR: the backup
 * can be made, but will be incomplete. */
int backup_step_prepare(const void *job);
int backup_step_run_tool(const void *job);

#endif
