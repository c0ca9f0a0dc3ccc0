/* A restore makes new directories with new inode numbers. So a restored top-level directory stores its *origins*: the
 * directories that it is a copy of, the newest first. A volume's record may name any of them (catalog/registry.c).
 *
 * Each origin is printed with ORIGIN_FORMAT. listxattr(2) omits the attribute, except on mounts of 0.16.0. */
#ifndef RGKV_FUSE_HOST_ORIGIN_H
#define RGKV_FUSE_HOST_ORIGIN_H

#include <inttypes.h>

#include "base/records_dir.h"

#define ORIGINS_XATTR "security.rgkv.origins"
#define ORIGIN_FORMAT "%016" PRIx64 ":%016" PRIx64 ";" /* The cluster's id, and the inode number. */
#define ORIGIN_BYTES 34u

#endif
