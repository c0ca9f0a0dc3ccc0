/* Fills a hidden top-level directory, which then becomes a volume by one rename: whole or not at all.
 *
 *     staging_begin ──▶ the caller owns `dir`, and fills it ──▶ staging_seal ──▶ it releases `dir` ──▶ staging_finish
 *                                      staging_end follows in each case, after the release
 *
 * The directory is private until it is complete, and has a record of its own name (records.h). It is a leftover if its
 * owner's lease has ended, or if it has no owner a minute after staging_begin() or staging_seal(). A leftover is
 * renamed before it is erased, so a command that was only slow fails, and never gives half a volume. */
#ifndef RGKV_FUSE_CATALOG_STAGING_H
#define RGKV_FUSE_CATALOG_STAGING_H

#include "base/staging_name.h"
#include "fuse/catalog/registry.h"

#define STAGING_DIR_BYTES 48u

struct staging {
    char dir[STAGING_DIR_BYTES]; /* The hidden directory's name. "": there is none. */
    const char *name;            /* The volume's name. Borrowed. */
    struct registry_entry entry;
    bool is_private;
};

/* EXISTS: the cluster's root has that name. */
MUST_USE enum rgkv_err staging_check_name(struct cluster *c, const char *name, struct buf *why);
/* ABORTED: a command with a live lease is filling a directory for the volume `name`. */
MUST_USE enum rgkv_err staging_check_no_rival(struct cluster *c, const char *name, struct buf *why);

/* Makes the directory for the volume `name`, with the options of `spec`. It lies in `shard` (placing.h).
 * EXISTS: the name is in use. NOT_PERMITTED: the limit needs the cluster secret.
 * Call staging_purge() first, because leftovers take room. */
MUST_USE enum rgkv_err staging_begin(struct cluster *c, const char *name, const struct spec *spec, uint32_t shard,
                                     struct staging *ret_s, struct buf *why);
/* Records that the copy is complete. The caller must still own the directory. FENCED: it was erased as a leftover. */
MUST_USE enum rgkv_err staging_seal(struct cluster *c, struct staging *s, struct buf *why);
/* Renames the directory to the volume's name. A directory that stays empty needs no owner and no seal. EXISTS: the name
 * was taken meanwhile. FENCED. UNREACHABLE: the volume may still appear. */
MUST_USE enum rgkv_err staging_finish(struct cluster *c, struct staging *s, struct buf *why);
/* Erases the directory unless it has become the volume. A failure leaves a leftover. A zeroed struct is fine. */
void staging_end(struct cluster *c, struct staging *s);

/* Erases the leftovers of all machines. That can take hours, and may be interrupted at any time. A leftover that cannot
 * be erased is only logged. */
MUST_USE enum rgkv_err staging_purge(struct cluster *c, struct buf *why);

#endif
