/* Keeps containers from administering the cluster. Root in a container has the uid 0 for the mount, too, so a bind of
 * the mount point would otherwise give it every control file. */
#ifndef RGKV_FUSE_CONTROL_CONTAINER_H
#define RGKV_FUSE_CONTROL_CONTAINER_H

#include "fuse/core/call/call.h"

#define CONTAINER_REFUSAL                                                                                              \
    "a program in a container or sandbox may not administer the cluster: it needs CAP_SYS_ADMIN or the mount "         \
    "namespace of the mount's process, and the mount must see it in /proc"

/* True unless the caller has CAP_SYS_ADMIN or the mount's own mount namespace. An ordinary user who has mounted has no
 * capabilities, so the mount's pid namespace is enough for that user. A caller that /proc does not show is confined.
 * The thread of `req` must be a waiter (caller/procfs.h). */
bool container_confines(fuse_req_t req);

#endif
