/* Finds the other machines of a stopped node's cluster, for rgkvd --lost. Before FORMAT_RECOVERY a manifest has the
 * boot epochs only of the nodes that share a group with this one. */
#ifndef RGKV_RGKVD_MACHINES_H
#define RGKV_RGKVD_MACHINES_H

#include "store/vfs.h"
#include "wire/msg.h"

/* {0} is empty. */
struct machines {
    char (*addrs)[ADDR_BYTES_MAX];
    unsigned n;
};

/* Adds the controllers, and the members of all groups if the node has a copy of the controller. Leaves out the nodes
 * that have a boot epoch in the manifest. The caller holds the lock of `data`. Errors, each with a sentence: IO, and
 * those of opening a replica. */
MUST_USE enum rgkv_err machines_find(struct vfs *v, const char *data, const struct manifest *m, struct machines *found,
                                     struct buf *why);
/* Adds the members listed in `groups` (known_groups.h), except the nodes that have a boot epoch in the manifest. */
void machines_add_known(struct bytes groups, const struct manifest *m, struct machines *found);
bool machines_remove(struct machines *found, const char *addr); /* False: the address was not there. */
void machines_release(struct machines *found);

#endif
