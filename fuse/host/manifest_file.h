/* How `rgkvfs backup` puts the manifest (fuse/cli/backup/manifest.h) into the backup's snapshot.
 *
 * The manifest describes the snapshot, so it cannot be written before the snapshot is taken. The command instead sends
 * it to its mount, by setting attributes of the snapshot's top directory: MANIFEST_PART_XATTR for each part of the
 * text, but MANIFEST_END_XATTR for the last. That mount alone then shows the file there. */
#ifndef RGKV_FUSE_HOST_MANIFEST_FILE_H
#define RGKV_FUSE_HOST_MANIFEST_FILE_H

#define MANIFEST_NAME ".rgkvfs-manifest"
/* In this namespace, the kernel leaves the permission check to the mount. */
#define MANIFEST_PART_XATTR "system.rgkvfs.manifest.part"
#define MANIFEST_END_XATTR "system.rgkvfs.manifest.end"
#define MANIFEST_BYTES_MAX (1u << 30) /* Enough for millions of top-level names. */

#endif
