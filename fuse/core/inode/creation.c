#include "fuse/core/inode/creation.h"

#include <fcntl.h>
#include <linux/capability.h>
#include <unistd.h>

unsigned access_of_open(int flags)
{
    bool writes = (flags & O_ACCMODE) != O_RDONLY || flags & O_TRUNC;
    return ((flags & O_ACCMODE) != O_WRONLY ? R_OK : 0) | (writes ? W_OK : 0);
}

bool access_is_granted(const struct identity *user, const struct kv_attr *a, unsigned access)
{
    unsigned missing = access & ~identity_granted(user, a->mode, a->uid, a->gid);
    return !missing || identity_can(user, CAP_DAC_OVERRIDE) ||
           (access == R_OK && identity_can(user, CAP_DAC_READ_SEARCH));
}

bool creation_has_rights_of(const struct creation *c, const struct kv_attr *a)
{
    return a->uid == c->uid && a->gid == c->gid && a->mode == c->mode && !(a->security & SECURITY_ACCESS_ACL);
}

bool creation_may_join(const struct creation *c, const struct kv_attr *a)
{
    if (a->type != KV_FILE || !access_is_granted(&c->creator, a, c->access))
        return false;
    switch (c->joins) {
    case JOINS_ANY_OWNER:
        return true;
    case JOINS_TRUSTED_OWNER:
        return a->uid == c->creator.uid || a->uid == c->dir_uid;
    case JOINS_SAME_RIGHTS:
        return creation_has_rights_of(c, a);
    }
    return false;
}

void creation_free(struct creation *c)
{
    if (c)
        identity_release(&c->creator);
    mem_free(c);
}

void creation_archive(struct archive *a, struct creation *c)
{
    ARCHIVE_PART(a, 1, identity_archive, &c->creator);
    ARCHIVE_NUMBER(a, 2, c->access);
    ARCHIVE_NUMBER(a, 3, c->mode);
    ARCHIVE_NUMBER(a, 4, c->uid);
    ARCHIVE_NUMBER(a, 5, c->gid);
    ARCHIVE_NUMBER(a, 6, c->dir_uid);
    ARCHIVE_NUMBER(a, 7, c->joins);
}
