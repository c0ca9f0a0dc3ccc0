#include "fuse/core/inode/creation.h"

#include <fcntl.h>
#include <linux/capability.h>
#include <sys/stat.h>
#include <unistd.h>

#include "kv/request.h"

unsigned access_of_open(int flags)
{
    bool writes = (flags & O_ACCMODE) != O_RDONLY || flags & O_TRUNC;
    return ((flags & O_ACCMODE) != O_WRONLY ? R_OK : 0) | (writes ? W_OK : 0);
}

bool access_is_granted(const struct identity *user, const struct stored_rights *file, unsigned access)
{
    unsigned missing = access & ~identity_granted_by(user, &file->attr, buf_bytes(&file->list));
    return !missing || identity_can(user, CAP_DAC_OVERRIDE) ||
           (!(access & W_OK) && identity_can(user, CAP_DAC_READ_SEARCH));
}

void creation_change(struct creation *c, uint32_t set, uint32_t mode, uint32_t uid, uint32_t gid)
{
    c->changed |= set;
    c->mode = set & KV_SET_MODE ? mode : c->mode;
    c->uid = set & KV_SET_UID ? uid : c->uid;
    c->gid = set & KV_SET_GID ? gid : c->gid;
}

bool creation_has_rights_of(const struct creation *c, const struct kv_attr *a)
{
    return a->uid == c->uid && a->gid == c->gid && a->mode == c->mode && !(a->security & SECURITY_ACCESS_ACL);
}

/* True if the file `a` is as the program has changed its own, so that its data is no more exposed than it believes. The
 * owner may differ only if the program has merely set a mode or a group, and has meant the file for several writers. */
static bool keeps_changes(const struct creation *c, const struct kv_attr *a)
{
    struct creation shared = *c;
    if (c->mode & (S_IWGRP | S_IWOTH) && !(c->changed & ~(uint32_t)(KV_SET_MODE | KV_SET_GID)))
        shared.uid = a->uid;
    return !c->changed || creation_has_rights_of(&shared, a);
}

bool creation_may_join(const struct creation *c, const struct stored_rights *file, const struct stored_rights *dir)
{
    const struct kv_attr *a = &file->attr;
    if (c->is_protected && a->uid != c->creator.uid && a->uid != dir->attr.uid)
        return false;
    return a->type == KV_FILE && access_is_granted(&c->creator, dir, X_OK) &&
           access_is_granted(&c->creator, file, c->access) && keeps_changes(c, a);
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
    ARCHIVE_NUMBER(a, 6, c->changed);
    ARCHIVE_NUMBER(a, 7, c->is_protected);
}
