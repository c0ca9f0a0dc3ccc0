/* POSIX access control lists, in the form in which Linux passes them as extended attributes. Pure.
 *
 *     le32 2, then for each entry: le16 tag, le16 rights, le32 id
 *
 * The entries are: the owner, named users, the owning group, named groups, the mask, others. A list with a named entry
 * has a mask. All functions but the first need a valid list. A mode has the nine permission bits. */
#ifndef RGKV_KV_ACL_H
#define RGKV_KV_ACL_H

#include "base/bytes.h"

#define ACL_BYTES_MAX 4096u /* The kernel reads no longer list from a FUSE mount: 511 entries. */

bool acl_valid(struct bytes list);
bool acl_is_minimal(struct bytes list); /* It says no more than its mode. */

/* The mode that stat(2) shows. Its group bits are the mask, if the list has one. */
uint32_t acl_mode(struct bytes list);
/* The largest part of that mode which allows nobody more than the list, whoever owns the file. */
uint32_t acl_safe_mode(struct bytes list);

struct acl_user {
    uint32_t uid;
    bool (*is_member)(const void *arg, uint32_t gid);
    const void *arg;
};
/* The rights (4, 2 and 1) that the list of a file with this owner and group grants to the user. Each right is judged by
 * itself: a member of several groups may have two rights, and still be refused a call that needs both. */
uint32_t acl_granted(struct bytes list, uint32_t owner, uint32_t group, const struct acl_user *user);

/* Appends the list as chmod(2) leaves it, so that `mode` is its mode. */
void acl_put_with_mode(struct buf *out, struct bytes list, uint32_t mode);
void acl_put_minimal(struct buf *out, uint32_t mode);

#endif
