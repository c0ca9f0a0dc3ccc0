/* Private directories (FORMAT_RESERVES). Only the user root can enter one by a path from the cluster's root.
 *
 * The *private flag* is SECURITY_PRIVATE in the directory's attributes. So it follows renames, is kept in snapshots,
 * and needs no extra request. Mounts enforce it (fuse/core/call/privacy.h), except in transactions (txn/modes.h).
 *
 * Requests read, set and remove the flag as the extended attribute PRIVATE_XATTR, which the store never lists. That
 * also works while the directory is a volume with an owner. INVALID: the value is not PRIVATE_VALUE. NOT_PERMITTED: the
 * file is no directory, or the sender's credential is for one directory. */
#ifndef RGKV_KV_PRIVATE_H
#define RGKV_KV_PRIVATE_H

#include "rows/attr.h"

#define PRIVATE_XATTR "trusted.rgkv.private" /* The kernel demands CAP_SYS_ADMIN for this namespace. */
#define PRIVATE_VALUE "1"

static inline bool private_is_xattr(struct bytes name) { return bytes_eq(name, bytes_str(PRIVATE_XATTR)); }
static inline bool attr_is_private(const struct kv_attr *a) { return a->security & SECURITY_PRIVATE; }
/* A permission check treats the private flag as one more directory on the path, with these attributes. */
#define PRIVATE_GATE ((const struct kv_attr){.type = KV_DIR, .mode = 0700})

#endif
