/* The files in LOCAL_PODS_DIR. Each describes one *target*: the directory at which a pod has a bind mount of a volume
 * (kubernetes/pods.h).
 *
 * A target's file is {"dir", "volume", "source", "namespace", "pod", "uid", "attributes", "access", "writes"}.
 * "volume" is the name of the slot, and "attributes" are those of the request. The file gets `source` just before the
 * bind. Release 0.13.0 wrote no "writes". */
#ifndef RGKV_FUSE_PLUGIN_ATTACH_POD_FILE_H
#define RGKV_FUSE_PLUGIN_ATTACH_POD_FILE_H

#include "fuse/host/local.h"

struct pod_file {
    char name[17];
};
struct pod_file pod_file_of(const char *target);
json_t *pod_file_read(const char *target); /* NULL: the target has no file. */
json_t *pod_files_read(void);              /* Returns an array with the content of all files. */

struct pod_mount {
    bool is_bound;   /* The target has a mount of that source. */
    bool is_foreign; /* Its topmost mount is another one. */
};
struct pod_mount pod_mount_at(const char *target, const char *source);
bool pod_file_is_bound(const json_t *pod); /* True if the file's target has the file's source. NULL is fine. */

bool pod_files_have_bind(const char *source); /* True if any target has the mount with this source. */
bool pod_files_have_writer(
    const char *slot); /* True if a writable target has the slot's mount, or is about to get it. */

#endif
