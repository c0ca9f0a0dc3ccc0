/* How a file's mode, its access control lists and its capabilities change together (FORMAT_APPLICATIONS). Pure.
 *
 * The lists and the capabilities are extended attributes. The stored mode of a file with a list is the list's *safe
 * mode* (acl.h), so code and releases that know only modes never allow what the list forbids. The file's `security`
 * (rows/attr.h) has the rest of the mode, and says which of the three attributes exist.
 *
 * The shard and the owner of a volume both use these functions, so they agree about each change. */
#ifndef RGKV_KV_RIGHTS_H
#define RGKV_KV_RIGHTS_H

#include "rows/attr.h"

#define ACL_ACCESS_XATTR "system.posix_acl_access"
#define ACL_DEFAULT_XATTR "system.posix_acl_default"
#define CAPABILITY_XATTR "security.capability"

uint16_t rights_flag_of(struct bytes name); /* SECURITY_… for these three names, and otherwise 0. */
/* True for the lists and for security.*, which only requests with `acls` see in a listing. */
bool rights_is_xattr(struct bytes name);

/* A file while it changes. The caller fills it in, and releases `xattrs`. */
struct rights {
    uint32_t mode; /* The functions change only the nine permission bits. */
    uint16_t security;
    bool is_dir;
    struct buf xattrs; /* The whole xattr row (rows/rows.h). */
};

/* Sets any attribute, or removes it if `value` is NULL. An access list sets the mode, and is not kept if it is minimal.
 * INVALID: a list is malformed, or a default list is not for a directory. FULL. An error changes nothing. */
MUST_USE enum rgkv_err rights_set_xattr(struct rights *f, struct bytes name, const struct bytes *value);
void rights_chmod(struct rights *f, uint32_t mode);
void rights_drop_capability(struct rights *f);
/* For a new file without attributes, whose `mode` is the one that its creator has named. `dir_xattrs` is the row of its
 * directory. The umask counts only if that has no default list. */
void rights_inherit(struct rights *f, struct bytes dir_xattrs, uint32_t umask);
uint16_t rights_security_of(struct bytes xattrs); /* For a file that has this row. */

#endif
