#include "fuse/cli/backup/takeover.h"

#include "base/records_dir.h"

/* A backup without a manifest is this cluster's own if the cluster has been making backups since before its upgrade. */
const char *takeover_judge_destination(const struct cluster_facts *c, uint64_t owner)
{
    if (!owner)
        return c->has_regular_backup ? NULL : "the destination has a backup or other files of unknown origin";
    return owner == c->id || owner == c->restored_cluster ? NULL : "the destination has the backup of another cluster";
}

/* Services create their volumes and directories as soon as a cluster runs, so only contents count. */
static bool has_contents(const struct backup_manifest *m)
{
    ARRAY_FOR_EACH(const struct manifest_entry, e, m->entries, m->n_entries)
        if (e->tally.bytes && strcmp(e->name, RECORDS_DIR) != 0)
            return true;
    return false;
}

const char *takeover_judge_free_command(const struct cluster_facts *c, const struct backup_manifest *m,
                                        bool is_from_timer)
{
    if (c->has_regular_backup)
        return NULL;
    if (!has_contents(m))
        return "this cluster is empty, and its first backup might replace that of another cluster";
    if (is_from_timer || c->is_held_back)
        return "this cluster's first backup might replace that of another cluster";
    return NULL;
}
