/* The control files of a mount, as a backup uses them. Each call has the time limit of frame/patience.h. */
#ifndef RGKV_FUSE_BACKUP_MOUNT_H
#define RGKV_FUSE_BACKUP_MOUNT_H

#include "ctrl/backup/backup.h"
#include "fuse/cli/backup/takeover.h"

/* Returns false, and a sentence in `why`, unless `mount` is a running mount of all files with .ctrl/backup. */
bool backup_mount_check(const char *mount, struct buf *why);

/* These return 0, or an errno as rgkvfs-ctrl(5) has them. They then append its reason to `why`, which may be NULL. */
int backup_mount_send(const char *mount, const struct backup_command *k, struct buf *why);
int backup_mount_enter_snapshot(const char *mount, struct buf *why); /* Takes the snapshot, and enters it. */
int backup_mount_drop_snapshot(const char *mount, struct buf *why);

/* Returns 0 or an errno. */
int backup_mount_read_facts(const char *mount, struct cluster_facts *ret_c);
bool backup_mount_has_restore(const char *mount); /* True if a restore is running or unfinished. */

/* Records that `rgkvfs restore --check` has succeeded with the backup whose manifest has the time `backup_s`. */
int backup_mount_report_rehearsal(const char *mount, uint64_t backup_s, struct buf *why);
/* Records that all files were restored from a backup of `cluster`. From then on, this cluster's backups may replace
 * those of that cluster. Call it only after the last directory is in place. */
int backup_mount_report_restore(const char *mount, uint64_t cluster, struct buf *why);

/* Looks a name of the snapshot up. EBUSY: a rollback was changing that directory. EUCLEAN: its rollback is interrupted.
 * The mount lets no command read such a directory (virtual/snapshot/withheld.c). */
int backup_mount_look_up(const char *name);

#endif
