/* The attributes that a backup carries for top-level directories, although mounts do not list them.
 *
 *     the backup's snapshot lists `name` ──▶ rsync, restic, borg, tar ──▶ setxattr of `name` sets `stored`
 *
 * The names are in the namespace `trusted`, so the kernel demands CAP_SYS_ADMIN for both steps. */
#ifndef RGKV_FUSE_CALL_CARRIED_H
#define RGKV_FUSE_CALL_CARRIED_H

#include "fuse/core/call/call.h"

#define CARRIED_NONE "none" /* The value of an attribute that was removed after its listing. Setting it does nothing. */

struct carried {
    const char *name, *stored;
    bool is_origins; /* See host/origin.h. The others are settings, which snapshots do not keep. */
};

const struct carried *carried_find(const char *name); /* NULL: `name` is an ordinary attribute. */
const struct carried *carried_at(size_t i);           /* NULL: there are no more. */
/* False: setting the attribute of that node succeeds and changes nothing, so that a backup can be unpacked anywhere. */
bool carried_is_taken(const struct mount *m, const struct inode *n, const struct carried *k, struct bytes value);

#endif
