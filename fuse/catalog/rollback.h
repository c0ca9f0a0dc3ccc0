/* Makes a top-level directory equal to one of its snapshots, in place.
 *
 *     rollback_begin: own, check space, snapshot for undo, set the marker ──▶ rollback_finish: copy, clear it
 *                                    rollback_end follows in each case
 *
 * No mount can own or write to the directory while it has the rollback marker (kv/volume/rollback_mark.h). A later
 * rollback may resume with any snapshot, and keeps the first undo snapshot. */
#ifndef RGKV_FUSE_CATALOG_ROLLBACK_H
#define RGKV_FUSE_CATALOG_ROLLBACK_H

#include "fuse/catalog/mirror.h"
#include "fuse/catalog/snapshots.h"
#include "kv/volume/rollback_mark.h"

struct walk_observer { /* Each function may be NULL. mirror.h says when they are called. */
    void (*counted)(void *arg, uint64_t names);
    void (*report)(void *arg, const struct progress *p);
    void *arg;
    const volatile sig_atomic_t *stop; /* A rollback ends with CANCELLED once this is not 0. It may be NULL. */
};

struct rollback {
    struct cluster *cluster; /* Borrowed. */
    struct walk_observer observer;
    const char *name; /* The directory's name. Borrowed. */
    struct mirror_target *target;
    struct volume_snapshot source;
    struct bytes path; /* As in a mirror_source. Borrowed. */
    struct rollback_mark mark;
    bool resumes; /* An earlier rollback has left its marker. */
};

/* Changes no file. `force` skips the check for disk space, which uses an upper bound. BUSY: the directory is in use.
 * NOT_FOUND. NOT_PERMITTED: the snapshot cannot be copied (snapshots_find). QUOTA. NO_SPACE. */
MUST_USE enum rgkv_err rollback_begin(struct cluster *c, const char *name, const char *snapshot, bool force,
                                      struct walk_observer observer, struct rollback *ret_r, struct buf *why);
/* After an error the rollback marker may remain, and `why` names the commands that resume or undo the rollback. */
MUST_USE enum rgkv_err rollback_finish(struct rollback *r, struct buf *why);
void rollback_end(struct rollback *r); /* Releases the directory. A zeroed struct is fine. */

/* ---- the single steps, for a restore ----
 *
 *     rollback_own ──▶ rollback_set_mark ──▶ rollback_copy ──▶ rollback_unmark; rollback_end follows in each case
 *
 * They check neither the limit nor the disks, and their errors give no advice about resuming. */

/* Takes ownership of the directory, and changes no file. BUSY, OWNED: it is in use. NOT_FOUND: it does not exist. */
MUST_USE enum rgkv_err rollback_own(struct cluster *c, const char *name, struct walk_observer observer,
                                    struct rollback *ret_r, struct buf *why);
/* Sets the marker for `r->source`, which may be a snapshot of another directory. With `takes_undo`, it first takes the
 * undo snapshot, unless the directory has a marker already. */
MUST_USE enum rgkv_err rollback_set_mark(struct rollback *r, bool takes_undo, struct buf *why);
MUST_USE enum rgkv_err rollback_copy(struct rollback *r, struct buf *why);
MUST_USE enum rgkv_err rollback_unmark(struct rollback *r, struct buf *why);

/* The result borrows from `s`. */
static inline struct mirror_source mirror_source_of(const struct volume_snapshot *s)
{
    return (
        struct mirror_source){.fs_snapshot = s->id, .shard = s->shard, .name = bytes_str(s->directory), .ino = s->ino};
}

#endif
