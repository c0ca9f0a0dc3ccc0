/* What a mount with access control lists agrees with the kernel, beyond what libfuse 3.14 knows. */
#ifndef RGKV_FUSE_INIT_ACLS_H
#define RGKV_FUSE_INIT_ACLS_H

#include "fuse/core/state/mount.h"

/* The flags for the reply to INIT. A default list replaces the umask, so the kernel must not apply the umask itself. */
#define INIT_ACLS_FLAGS (FUSE_POSIX_ACL | FUSE_DONT_MASK | FUSE_SETXATTR_EXT)

/* Gives a SETXATTR the short head that libfuse expects, and moves the kernel's wish about setgid into its flags, as
 * XATTR_CLEARS_SETGID. Other requests stay. `init` is the kernel's INIT, whose reply had INIT_ACLS_FLAGS. */
void init_acls_shorten(struct bytes init, struct fuse_buf *request);

#endif
