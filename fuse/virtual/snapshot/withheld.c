/* The backup's snapshot hides half rolled back volumes.
 *
 * A directory with a rollback marker is listed, but its lookup fails: with EBUSY if a later snapshot may have it
 * whole, and otherwise with EUCLEAN. Each tool then saves the rest and fails, and `rsync --delete` keeps its older
 * copy. Directories that nobody wants must not fail a backup. So an unfinished import or clone is not listed, and a
 * volume that was removed with the marker is empty. */
#include "base/removed_volume.h"
#include "base/staging_name.h"
#include "fuse/virtual/snapshot/internal.h"
#include "kv/volume/protocol.h"

static bool is_backup_root(const struct snap_node *n) { return snap_is_of_backup(n) && snap_is_cluster_root(n); }

bool snap_omits(const struct snap_node *dir, struct bytes name)
{
    return is_backup_root(dir) ? staging_is_name(name) : snap_is_of_backup(dir) && attr_is_rolling_back(&dir->attr);
}

bool snap_withholds(const struct snap_call *lookup, const struct kv_attr *found)
{
    return attr_is_rolling_back(found) && is_backup_root(lookup->node) && !text_starts(lookup->name, REMOVED_PREFIX);
}

static void owner_replied(struct call *call, const struct client_effect *e)
{
    struct volume_entry now = {0};
    struct reader r = reader_of(e->err ? BYTES_EMPTY : e->reply->data);
    if (e->err && e->err != RGKV_NOT_FOUND)
        call_reply_err(call, e->err, e->why);
    else if (volume_entry_next(&r, &now) && now.mark.len && !volume_entry_is_in_use(&now))
        call_refuse_errno(call, EUCLEAN, "a backup cannot have this directory, because its rollback was interrupted");
    else
        call_reply_errno(call, EBUSY);
}

void snap_refuse_half(struct snap_call *lookup)
{
    const struct kv_request q = {.op = KV_VOLUME_STAT, .key = bytes_str(lookup->name), .data = VOLUME_WITH_MARKS};
    snap_send(lookup, &q, owner_replied);
}
