/* Keeps containers from administering the cluster. Requests from root in a container also carry uid 0, so a bind of the
 * mount point would otherwise let it write every control file. */
#ifndef RGKV_FUSE_CONTROL_CONTAINER_H
#define RGKV_FUSE_CONTROL_CONTAINER_H

#include "fuse/core/call/call.h"

#define CONTAINER_REFUSAL                                                                                              \
    "a program in a container or sandbox may not administer the cluster: it needs CAP_SYS_ADMIN or the mount "         \
    "namespace of rgkvfs, and must be visible in its /proc"

/* True if the caller may not administer: it has no CAP_SYS_ADMIN, and is outside this process's mount namespace. An
 * ordinary user who has mounted has no capabilities, so that user need only share this process's pid namespace. A
 * caller that /proc does not show is confined.
 * The thread of `req` must be a waiter (caller/procfs.h). */
bool container_confines(fuse_req_t req);

#endif
