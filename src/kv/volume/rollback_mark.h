/* The *rollback marker* of a top-level directory says that a rollback is unfinished (FORMAT_ROLLBACK; V15 in RULES.md).
 *
 * Only the directory's owner sets and clears the marker (CHANGE_MARK). While it is set, an ordinary KV_VOLUME_TAKE
 * fails with NOT_PERMITTED, and changes by other mounts fail with OWNED, even if there is no owner. The settings may
 * always be changed. Without an owner, a rename to another top-level name, KV_DELETE, KV_RMDIR and expiry are allowed
 * too. A silent owner expires even if no other mount wants the volume.
 *
 * A volume_entry (protocol.h) contains the marker. A KV_STAT shows whether a directory has one, even in a snapshot. */
#ifndef RGKV_KV_VOLUME_ROLLBACK_MARK_H
#define RGKV_KV_VOLUME_ROLLBACK_MARK_H

#include "base/bytes.h"
#include "rows/attr.h"

struct marked_snapshot {
    uint64_t id;
    char name[UINT8_MAX + 1]; /* What follows the @ in a command. */
};

struct rollback_mark {
    struct marked_snapshot source; /* The snapshot to roll back to. Its id is not 0. */
    struct marked_snapshot undo;   /* The snapshot that undoes the rollback. Id 0: there is none. */
};
#define ROLLBACK_MARK_BYTES_MAX (2 * (sizeof(uint64_t) + 1 + UINT8_MAX))

void rollback_mark_put(struct buf *out, const struct rollback_mark *m);
bool rollback_mark_parse(struct bytes in, struct rollback_mark *ret_m); /* False: empty or malformed. */

/* Appends the shell command that rolls the volume back to the snapshot. */
void rollback_command_put(struct buf *out, struct bytes volume, const char *snapshot);
/* Appends why the volume does not start, and how to resume or undo. Safe to print after "the volume NAME: ". */
void rollback_mark_explain(struct buf *out, struct bytes volume, const struct rollback_mark *m, bool is_running);

static inline bool attr_is_rolling_back(const struct kv_attr *a) { return a->security & SECURITY_ROLLBACK; }

#endif
