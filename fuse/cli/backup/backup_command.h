/* rgkvfs backup MOUNTPOINT -- COMMAND: one run of a backup, as ctrl/backup/backup.h draws it.
 *
 *     begin ──▶ mkdir the snapshot ──▶ prepare (steps.h) ──▶ COMMAND or the settings' tool runs in it ──▶ end
 *
 * A poller renews the lease meanwhile, and the guard (fuse/cli/guard/supervise.h) ends the work before the lease can
 * expire. The controller drops the snapshot. Without a command line, the settings (settings.h) say what to do. */
#ifndef RGKV_FUSE_BACKUP_COMMAND_H
#define RGKV_FUSE_BACKUP_COMMAND_H

#include "fuse/cli/frame/args.h"

int backup_command_run(const struct invocation *a); /* Returns the exit status. */

#endif
