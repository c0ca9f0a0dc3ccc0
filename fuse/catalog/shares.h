/* A *share* is a record that says that a machine uses a shared volume; the store itself knows only owners. A share has
 * no lease: a machine that is cut off still uses its volumes. Each machine notes its shares on its own disk first, so
 * that it can withdraw them after an outage or a power cut.
 *
 * A mount adds its share and then looks the volume up. A removal renames the volume and then looks for shares. So at
 * least one of the two sees the other. */
#ifndef RGKV_FUSE_CATALOG_SHARES_H
#define RGKV_FUSE_CATALOG_SHARES_H

#include "fuse/catalog/records.h"

bool shares_is_noted(const char *name); /* True if the local disk notes a share, so the cluster may have it. */
/* The caller of these two holds the slot's lock (attach/slot.h). shares_add() skips the write if nothing changes. */
MUST_USE enum rgkv_err shares_add(struct cluster *c, const char *name, bool has_writing_pod, struct buf *why);
MUST_USE enum rgkv_err shares_withdraw(struct cluster *c, const char *name, struct buf *why);

/* BUSY: the volume has shares, and `why` names their hosts. */
MUST_USE enum rgkv_err shares_check_none(struct cluster *c, const char *name, struct buf *why);
/* BUSY: a machine owns or shares the top-level directory. An owner whose lease has run out is ended. NOT_FOUND. */
MUST_USE enum rgkv_err shares_check_unused(struct cluster *c, const char *name, struct buf *why);
/* OWNED: a pod of another machine can write, and the controller knows that its mount is alive. */
MUST_USE enum rgkv_err shares_check_no_writer(struct cluster *c, const char *name, struct buf *why);
MUST_USE enum rgkv_err shares_delete_all(struct cluster *c, const char *name, struct buf *why);
/* True if the volume has shares, but the controller knows that no mount of it is alive. A machine that is only cut off
 * counts as dead, so the volume must stay restorable. False in doubt. */
bool shares_are_abandoned(struct cluster *c, const char *name);

#endif
