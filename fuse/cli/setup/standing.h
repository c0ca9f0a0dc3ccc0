/* Decides whether a stopped node may start with the copies that it has. A node deletes each copy that its group has
 * dropped (P4), and no machine can know whether anybody still needs that copy. Pure. */
#ifndef RGKV_FUSE_SETUP_STANDING_H
#define RGKV_FUSE_SETUP_STANDING_H

#include "ctrl/ctrl.h"
#include "fuse/cli/setup/host.h"

enum standing { STANDING_LISTED, STANDING_FOREIGN, STANDING_UNLISTED, STANDING_REPLACED };

/* `role` is the node's role in .ctrl/machines, or "" if that file has no line for the node. */
enum standing standing_of(const struct host_node *node, const struct ctrl_view *v, const char *role);

#endif
