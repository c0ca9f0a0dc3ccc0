#include "fuse/mount/init_acls.h"

#include <linux/fuse.h>

static bool kernel_has_long_head(struct bytes init)
{
    size_t at = sizeof(struct fuse_in_header) + offsetof(struct fuse_init_in, flags);
    uint32_t flags = 0;
    if (init.len >= at + sizeof flags)
        memcpy(&flags, init.data + at, sizeof flags);
    return flags & FUSE_SETXATTR_EXT;
}

void init_acls_shorten(struct bytes init, struct fuse_buf *request)
{
    struct fuse_in_header *head = request->mem;
    struct fuse_setxattr_in *body = (void *)(head + 1);
    if (head->opcode != FUSE_SETXATTR || !kernel_has_long_head(init))
        return;
    if (body->setxattr_flags & FUSE_SETXATTR_ACL_KILL_SGID)
        body->flags |= XATTR_CLEARS_SETGID;
    memmove((char *)body + FUSE_COMPAT_SETXATTR_IN_SIZE, body + 1, head->len - sizeof *head - sizeof *body);
    head->len -= sizeof *body - FUSE_COMPAT_SETXATTR_IN_SIZE;
    request->size = head->len;
}
