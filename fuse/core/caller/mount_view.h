/* Which files of this mount a caller's ordinary calls can reach and change, according to its mount table. Pure.
 *
 * The kernel does not see the paths inside a transaction, a snapshot or a watch, so it cannot apply read-only and
 * covering mounts to them. The mount applies them itself.
 *
 * A *root* is a place where the caller sees the mount's root directory. The kernel does not say through which root a
 * request has come, so a path gets the least access that any root gives it. */
#ifndef RGKV_FUSE_CALLER_MOUNT_VIEW_H
#define RGKV_FUSE_CALLER_MOUNT_VIEW_H

#include <sys/types.h>

#include "base/bytes.h"

#define MOUNT_VIEW_BYTES_MAX (256u << 10)

enum view_access { VIEW_HIDDEN, VIEW_READ_ONLY, VIEW_WRITABLE }; /* An upgrade saves these numbers. */

/* {0} restricts nothing. */
struct mount_view {
    /* One rule for each root, followed by one for each mount below it. A rule is a byte with its view_access, a path
     * from the root, and a NUL. */
    struct buf rules;
};

/* Builds the view of the file system `device` from the text of a /proc/TID/mountinfo. If `written` is not NULL, the
 * caller has opened the file at that path for writing, so only the roots that allow this count.
 * False: the table is malformed, or the rules would exceed MOUNT_VIEW_BYTES_MAX. */
MUST_USE bool mount_view_parse(struct bytes table, dev_t device, const char *written, struct mount_view *ret_v);
void mount_view_release(struct mount_view *v);

static inline bool mount_view_has_root(const struct mount_view *v) { return v->rules.len; }
/* `path` leads from the mount's root, and has neither a leading nor a trailing slash. */
enum view_access mount_view_access(const struct mount_view *v, struct bytes path);
/* Takes rules from the front of `rules` until one hides its path. False: none is left. */
bool mount_view_next_hidden(struct bytes *rules, struct bytes *ret_path);

#endif
