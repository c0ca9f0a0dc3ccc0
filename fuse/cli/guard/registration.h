/* A registration is a file with a TTL, which a supervisor renews while its service runs. If all processes of the
 * supervisor die together, or the machine does, only the TTL can remove the file.
 *
 * A file is *ours* if it contains our value, and has our random token in REGISTRATION_XATTR. Each transaction that
 * relies on this is conditional on the etag, which is read before the token, so a successor's file is never removed.
 *
 * The functions return 0 or an errno, and have no time limit of their own. */
#ifndef RGKV_FUSE_GUARD_REGISTRATION_H
#define RGKV_FUSE_GUARD_REGISTRATION_H

#include "base/bytes.h"
#include "fuse/cli/frame/mount_path.h"

#define REGISTRATION_XATTR "user.rgkvfs.registration"
#define REGISTRATION_GONE ENOENT /* The file was removed, replaced or changed, or it has expired. */

struct registration_text { /* The value of an attribute. */
    char text[64];
};

struct registration {
    struct mount_path place;
    char path[2 * PATH_MAX];
    const char *value; /* Borrowed. */
    uint32_t ttl_s;
    struct registration_text token;
    struct registration_text etag; /* The file was ours when it had this etag. */
};

/* Finds the mount of `file`, whose directory must exist. An error comes with a sentence in `why`. */
MUST_USE int registration_init(struct registration *r, const char *file, const char *value, uint32_t ttl_s,
                               struct buf *why);
/* Creates the file in one step. It replaces only a file that would expire anyway. An error comes with a sentence. */
MUST_USE int registration_create(struct registration *r, struct buf *why);
MUST_USE int registration_renew(struct registration *r);
MUST_USE int registration_remove(struct registration *r); /* Succeeds also if the file is not ours any more. */

#endif
