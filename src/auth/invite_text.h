/* The line with which an administrator asks for a credential. Pure.
 *
 *     NAME read|write|admin [PATH] [max=SIZE] [reusable] [# COMMENT]
 *
 * `reusable` and `#` have that meaning only after PATH or `admin`, because they are also valid names of directories. */
#ifndef RGKV_AUTH_INVITE_TEXT_H
#define RGKV_AUTH_INVITE_TEXT_H

#include "auth/access.h"

struct invite {
    struct access_line line; /* `once` is set unless the credential is reusable. The caller sets the key. */
    bool names_mountpoint;   /* PATH began with the mount point, which was stripped from `line`. */
};

/* Parses the line. `mountpoint` is the absolute path of the mount that receives it. Fails with INVALID and a
 * message. */
MUST_USE enum rgkv_err invite_parse(struct bytes text, const char *mountpoint, struct invite *ret_i, struct buf *why);

#endif
