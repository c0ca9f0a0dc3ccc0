/* Keeps a claim without ReadWriteMany to one writing machine, although its volume is shared for the sake of readers.
 *
 * The writing pods of such a claim get the mount of the writer's slot (slot.h), which owns the volume. So a second
 * machine waits, a dead writer's ownership ends with its lease, and the store refuses the writes of a former owner.
 * Readers get the shared mount, also on the writer's machine, so a reader never keeps the ownership. */
#ifndef RGKV_FUSE_PLUGIN_KUBERNETES_WRITER_H
#define RGKV_FUSE_PLUGIN_KUBERNETES_WRITER_H

#include "fuse/plugin/attach/slot.h"
#include "fuse/plugin/kubernetes/pods.h"

struct pod_grant {
    struct slot_name slot;
    bool writes; /* False: the bind is read-only. */
};

/* Chooses the mount for a new target. It may ask the cluster, and the API server. OWNED: a pod of another machine
 * writes through the shared mount, or the claim has ReadWriteMany but the volume has an owner. The other errors are
 * those of an outage. */
MUST_USE enum rgkv_err writer_grant(const struct pod_bind *b, struct pod_grant *ret_g, struct buf *why);

#endif
