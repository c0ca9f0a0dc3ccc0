/* Makes umount(8) find its helper (command/umount_helper.h).
 *
 * For root and an absolute path, umount(8) takes the type from statfs(2), which says only "fuse". It reads the full
 * type from the kernel's table if /run/mount/utab has a line for the path. Our line has no options and a source of its
 * own. So it does not replace the line of mount(8), and does no harm if a killed mount leaves it behind.
 *
 * Both functions do nothing for an ordinary user. They block for up to a second while the file is locked. */
#ifndef RGKV_FUSE_HOST_UTAB_H
#define RGKV_FUSE_HOST_UTAB_H

#include "base/bytes.h"

/* Replaces the line of an earlier mount at this canonical path. False with errno. */
MUST_USE bool utab_add(const char *mountpoint);
void utab_remove(const char *mountpoint); /* Only the line of this process. */

#endif
