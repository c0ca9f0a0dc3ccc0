/* A mount of the whole cluster lets only root look up a private directory (kv/private.h). Nothing inside is checked, so
 * root's binds work for all users. The kernel shares dentries among users, so it may not cache this one. */
#ifndef RGKV_FUSE_CALL_PRIVACY_H
#define RGKV_FUSE_CALL_PRIVACY_H

#include "fuse/core/call/call.h"
#include "kv/private.h"

/* Root's mount without allow_other needs no check, because no other user can enter it. */
static inline bool privacy_is_enforced(const struct mount *m)
{
    return inode_is_top(m->inodes.root) && (m->options->allow_other || m->uid);
}

/* True if the mount checks who enters a private directory of the user `owner`. The check is skipped if that user has
 * mounted without allow_other, because the mount's key would let the user mount the directory directly anyway. */
static inline bool privacy_guards_directory_of(const struct mount *m, uint32_t owner)
{
    return privacy_is_enforced(m) && (m->options->allow_other || owner != m->uid);
}

static inline bool privacy_guards(const struct mount *m, const struct kv_attr *a)
{
    return attr_is_private(a) && privacy_guards_directory_of(m, a->uid);
}

struct identity privacy_caller(const struct call *c); /* The calling thread's identity. Release the result. */
bool privacy_admits(const struct identity *user); /* Root, and users whose capabilities override modes. */
/* For the lookup of a guarded directory. True: the caller is refused, and the call has ended. `known` is the node that
 * the mount has at that name, or NULL. */
MUST_USE bool privacy_refuses(struct call *c, struct inode *known);
bool privacy_reads_trusted(const struct call *c); /* True if the caller may read the attributes trusted.*. */
/* True if the caller's listxattr shows the private flag, so that a backup includes the flag. */
bool privacy_lists_mark(const struct call *c, const struct kv_attr *a);

#endif
