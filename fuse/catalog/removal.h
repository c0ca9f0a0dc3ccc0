/* Removes volumes. A removal has two steps, because it affects all machines and is easily done by mistake.
 *
 *     NAME ──remove──▶ .removed-NAME-TIME ──seven days──▶ expired ──an hour──▶ deleted
 *          ◀─restore──
 *
 * Removing and restoring are each one rename of the top-level directory, so concurrent machines agree. The record of
 * the new name is written before the rename, and that of the old name is deleted after it. The extra hour lets a
 * restore that has begun in time end before the deletion. A rename before the deletion would fail on full disks. */
#ifndef RGKV_FUSE_CATALOG_REMOVAL_H
#define RGKV_FUSE_CATALOG_REMOVAL_H

#include "base/removed_volume.h"
#include "fuse/catalog/registry.h"

/* Which volumes a caller may remove. None may remove a volume that has a live owner. */
enum removal_right {
    REMOVAL_OWN,    /* Unused volumes that only this machine knows (creator.h). For container engines. */
    REMOVAL_UNUSED, /* Any volume that no machine is using. */
    REMOVAL_FORCED, /* Also a shared volume that machines are using. */
};
static inline enum removal_right removal_right_of(bool force) { return force ? REMOVAL_FORCED : REMOVAL_UNUSED; }

/* BUSY: a machine uses the volume. NOT_PERMITTED: the directory existed before the volume, or REMOVAL_OWN does not
 * cover the volume. */
MUST_USE enum rgkv_err removal_remove(struct cluster *c, const char *name, enum removal_right right, struct buf *why);
/* Removes the volume without a way back, and deletes it. That can take hours; removal_purge() resumes an interrupted
 * deletion. It works on full disks, too. The errors are those of removal_remove(). */
MUST_USE enum rgkv_err removal_discard(struct cluster *c, const char *name, struct buf *why);
/* `removed` is a volume's name or NAMESPACE/CLAIM, which mean its last removal, or the name of the removed directory.
 * `name` NULL: the volume gets its former name. NOT_FOUND, EXISTS, INVALID. */
MUST_USE enum rgkv_err removal_restore(struct cluster *c, const char *removed, const char *name, struct buf *why);
/* Appends the command that restores the volume `name`, if it is among the removed ones. */
void removal_suggest_restore(struct cluster *c, const char *name, struct buf *why);
/* Gives the records of all volumes that can be restored, each with the further field "directory". */
MUST_USE enum rgkv_err removal_list(struct cluster *c, json_t **ret_records, struct buf *why);
/* Deletes the removed volumes whose time is over. That can take hours, and may be interrupted at any time. */
MUST_USE enum rgkv_err removal_purge(struct cluster *c, struct buf *why);

#endif
