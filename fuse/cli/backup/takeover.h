/* Decides whether a backup may be written. A new cluster that gets the settings of a lost one must not replace that
 * cluster's backup, nor become the newest backup in its repository, before the files are restored.
 *
 * If the settings name a tool, the manifest at the destination shows which cluster made that backup. A *free command*
 * is a user's command without a named tool. Its destination is unknown, so the cluster's first backup with such a
 * command must be started by hand. Pure. */
#ifndef RGKV_FUSE_BACKUP_TAKEOVER_H
#define RGKV_FUSE_BACKUP_TAKEOVER_H

#include "fuse/cli/backup/manifest.h"

/* What a mount reports about its cluster. */
struct cluster_facts {
    uint64_t id;
    uint64_t restored_cluster; /* The cluster from whose backup all files were restored, or 0. */
    bool has_regular_backup;   /* A run with a period has succeeded. */
    bool is_held_back;         /* The last run has ended with BACKUP_EXIT_HELD_BACK. */
};

/* These return NULL if the run may write, and otherwise the reason why not. */

/* `owner` is the cluster that made the destination's newest backup, or 0 if that has no manifest. */
const char *takeover_judge_destination(const struct cluster_facts *c, uint64_t owner);
const char *takeover_judge_free_command(const struct cluster_facts *c, const struct backup_manifest *m,
                                        bool is_from_timer);

#endif
