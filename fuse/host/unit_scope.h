/* Remembers which instances of rgkvfs@.service mount only a part of the files: a volume, a prefix or a snapshot. If the
 * settings of such a unit vanish, its programs must not get all files of the cluster as their directory.
 *
 * Each of those units has a file in UNIT_SCOPE_DIR, named after the escaped mount point. A purge keeps the files. An
 * attribute of the mount point would not do, because mount points are often immutable. */
#ifndef RGKV_FUSE_HOST_UNIT_SCOPE_H
#define RGKV_FUSE_HOST_UNIT_SCOPE_H

#include "fuse/host/options.h"
#include "loop/config_file.h"

#define UNIT_SCOPE_DIR "/var/lib/rgkvfs-units"

/* Both functions do nothing unless this process is the mount of such an instance. */

/* Checks that the unit has not lost its options. INVALID: it has mounted a part before, and would now mount all files
 * without options of its own. */
MUST_USE enum rgkv_err unit_scope_check(const struct config *c, const struct options *o, struct buf *why);
/* Records the part that the unit mounts, or that it mounts all files. A failure is a warning on the standard error. */
void unit_scope_record(const struct options *o);

#endif
