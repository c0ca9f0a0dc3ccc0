/* Permission checks for a *buffered creation*: a new file that the cluster has not stored yet. Pure.
 *
 * The kernel has checked only that the creator may add a name to the directory. If another mount stores a file under
 * that name first, the creator's descriptor *joins* that file, but only if the creator could have opened it. Otherwise
 * the descriptor behaves as if its file had been replaced. */
#ifndef RGKV_FUSE_CREATION_H
#define RGKV_FUSE_CREATION_H

#include "fuse/core/caller/identity.h"
#include "rows/attr.h"

struct creation {
    struct identity creator; /* At the time of the open. */
    unsigned access;         /* R_OK and W_OK, as the open needs them. */
    uint32_t mode, uid, gid; /* The new file's, as reported to the kernel. */
    uint32_t changed;        /* KV_SET_…: what the program has changed since, as with fchmod(2), and relies on. */
    bool is_protected;       /* The kernel's rule `protected_regular` applies to the directory. */
};

struct stored_rights {
    struct kv_attr attr;
    struct buf list; /* The access control list. If it is empty, the safe mode counts. */
};

/* Returns R_OK and W_OK, as an open with these flags needs them. */
unsigned access_of_open(int flags);
/* True if the user has all that access to the file: R_OK, W_OK or both, or X_OK for a directory. */
bool access_is_granted(const struct identity *user, const struct stored_rights *file, unsigned access);

/* Records that the program has changed the fields `set` of its new file to the given values. */
void creation_change(struct creation *c, uint32_t set, uint32_t mode, uint32_t uid, uint32_t gid);
/* True if the stored file `a` has exactly the owner, group and mode of the creation. */
bool creation_has_rights_of(const struct creation *c, const struct kv_attr *a);
bool creation_may_join(const struct creation *c, const struct stored_rights *file, const struct stored_rights *dir);
void creation_free(struct creation *c); /* NULL is fine. */
void creation_archive(struct archive *a, struct creation *c);

#endif
