/* The rights behind a creation that is buffered. Pure.
 *
 * The kernel has checked only that the creator may add a name to the directory. If another mount stores a file under
 * that name first, the creator's descriptor *joins* that file, but only if the creator could have opened it. Otherwise
 * the descriptor behaves as if its file had been replaced. */
#ifndef RGKV_FUSE_CREATION_H
#define RGKV_FUSE_CREATION_H

#include "fuse/core/caller/identity.h"
#include "rows/attr.h"

enum creation_joins {
    JOINS_ANY_OWNER,
    JOINS_TRUSTED_OWNER, /* The creator or the directory's owner: the kernel's rule `protected_regular` applies. */
    JOINS_SAME_RIGHTS,   /* The program has used the rights of an owner, as with fchmod(2), and relies on the result. */
};

struct creation {
    struct identity creator; /* At the time of the open. */
    unsigned access;         /* R_OK and W_OK, as the open needs them. */
    uint32_t mode, uid, gid; /* Those that the kernel was given for the new file. */
    uint32_t dir_uid;
    enum creation_joins joins;
};

/* Returns R_OK and W_OK, as an open with these flags needs them. */
unsigned access_of_open(int flags);
/* True if the user has that access to the file. Of an access control list, only the safe mode counts. */
bool access_is_granted(const struct identity *user, const struct kv_attr *a, unsigned access);

/* True if the stored file `a` has exactly the owner, group and mode of the creation. */
bool creation_has_rights_of(const struct creation *c, const struct kv_attr *a);
bool creation_may_join(const struct creation *c, const struct kv_attr *a);
void creation_free(struct creation *c); /* NULL is fine. */
void creation_archive(struct archive *a, struct creation *c);

#endif
