/* The reply to CTRL_READ_SNAPSHOTS: the complete snapshots, oldest first. The read is linearizable, and every
 * credential may make it. If its `number` is not 0, the list has only the snapshot of that id, without `held_bytes`.
 *
 *     struct reader r = reader_of(text);
 *     for (struct fs_snapshot_entry e; fs_snapshot_list_next(&r, &e);)
 *         …
 *     if (!r.ok) the list is malformed */
#ifndef RGKV_CTRL_SNAPSHOT_LIST_H
#define RGKV_CTRL_SNAPSHOT_LIST_H

#include "ctrl/snapshot/snapshot.h"

struct fs_snapshot_entry {
    struct fs_snapshot snapshot;
    uint64_t held_bytes; /* Removed and replaced data that it keeps, as the groups reported it within seconds. */
};

void fs_snapshot_list_put(struct buf *out, const struct fs_snapshot_entry *e);
bool fs_snapshot_list_next(struct reader *r, struct fs_snapshot_entry *ret_e); /* False: the end, or !r->ok. */

/* One snapshot, as the list and the controller's rows hold it. Malformed bytes clear r->ok. */
void fs_snapshot_put(struct buf *out, const struct fs_snapshot *s);
void fs_snapshot_read(struct reader *r, struct fs_snapshot *ret_s);

#endif
