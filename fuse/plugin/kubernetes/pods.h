/* Gives volumes to pods, for the CSI driver. A pod gets a bind mount of the volume's mount, which it shares with
 * the other users on its machine. The bind's directory is its *target*.
 *
 * Each target has a file in LOCAL_PODS_DIR from before the attach until after the release, so the next call finds what
 * a killed one has left. Calls for one target run one after the other. Only the mount table is asked about a target,
 * because a stat(2) may wait for the cluster. */
#ifndef RGKV_FUSE_PLUGIN_KUBERNETES_PODS_H
#define RGKV_FUSE_PLUGIN_KUBERNETES_PODS_H

#include "fuse/catalog/spec.h"

/* These numbers are stored in the pod files, so they must not change. */
enum pod_access {
    POD_ACCESS_MACHINE, /* The pods of this machine may share the volume. */
    POD_ACCESS_ALONE,   /* The volume may have no second target on this machine. */
    POD_ACCESS_CLUSTER, /* The volume must be a shared one. */
};

struct pod_bind {
    const char *target, *volume;       /* The volume's name must be valid. */
    const char *namespace, *pod, *uid; /* "": unknown. */
    uint64_t attributes;               /* MOUNT_ATTR_RDONLY and the like. The bind has them before it appears. */
    enum pod_access access;
    /* The request's mode, if its claim decides who writes (writer.h). CLAIM_MODE_NONE: `attributes` alone decide. */
    enum claim_mode mode;
    int connection; /* As in struct attach_user. */
};

/* Attaches the volume, makes the target, and binds. A failure undoes that, and a repetition changes nothing.
 *
 *     INVALID    The target is no absolute path, or no directory.
 *     EXISTS     The target has another volume, other attributes or another access.
 *     CONFLICT   `access` cannot be granted, or the target has a foreign mount.
 *     DISOWNED   The target has the volume, but that mount has died.
 *     OWNED      The claim allows one writing machine, and that is another one.
 *     BUSY       Another call for the target is still running.
 *
 * The other errors are those of attach_volume(). */
MUST_USE enum rgkv_err pods_bind(const struct pod_bind *b, struct buf *why);
/* Undoes pods_bind(), and needs no cluster. It reads only `target` and `volume`.
 * An unknown target is no error. INVALID, BUSY, IO. CONFLICT: a foreign mount covers the bind. */
MUST_USE enum rgkv_err pods_unbind(const struct pod_bind *b, struct buf *why);
bool pods_is_bound(const char *target, const char *volume);

/* Deletes the pods whose mount has died or has lost its ownership. The kubelet mounts only once for a pod, so it would
 * restart the containers on the dead mount for ever. */
void pods_tidy(void);

#endif
