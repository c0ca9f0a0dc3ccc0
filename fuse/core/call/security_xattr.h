/* What all kinds of mounts reply about access control lists and the namespace `security` (kv/rights.h). */
#ifndef RGKV_FUSE_SECURITY_XATTR_H
#define RGKV_FUSE_SECURITY_XATTR_H

#include "fuse/core/call/call.h"
#include "kv/rights.h"

static inline bool xattr_is_acl(const char *name) { return rights_flag_of(bytes_str(name)) & SECURITY_ACLS; }
/* A list without entries stands for its removal. Linux 6.1 passes that on if it does not enforce lists. */
static inline bool xattr_is_empty_acl(const char *name, size_t size)
{
    return size <= sizeof(uint32_t) && xattr_is_acl(name);
}
/* True if the attribute is an ACL of more than ACL_BYTES_MAX, which a kernel with 4 KiB pages could not read back.
 * Only a kernel with larger pages sends such an ACL to the mount. */
bool xattr_is_oversized_acl(const char *name, size_t size);
/* True if a mount with or without lists keeps attributes of that name in the store. */
bool xattr_is_stored(bool with_lists, const char *name);
/* Ends a listxattr with those of the store's names that such a mount keeps. `with_mark` adds PRIVATE_XATTR. */
void xattr_reply_names(struct call *c, bool with_lists, bool with_mark, size_t size, struct bytes names);
/* Ends a getxattr of an access list that cannot be read. The reply allows no more than the file's safe mode. */
void xattr_reply_safe_list(struct call *c, size_t size, uint32_t safe_mode);

#endif
