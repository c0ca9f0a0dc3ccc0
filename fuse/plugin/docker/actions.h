/* The operations on volumes that Docker, Podman, the kubelet and the command line share. Each call opens its own
 * connection to the cluster, and returns within a minute. Names must pass spec_name_is_valid(). */
#ifndef RGKV_FUSE_PLUGIN_DOCKER_ACTIONS_H
#define RGKV_FUSE_PLUGIN_DOCKER_ACTIONS_H

#include "fuse/catalog/removal.h"

/* Creates the volume with `options` as the user typed them. spec_parse() and manage_create() have the errors. */
MUST_USE enum rgkv_err action_create(const char *name, json_t *options, enum registry_existing existing,
                                     struct buf *why);
/* See removal_remove(). NOT_PERMITTED also for the volume of a claim. */
MUST_USE enum rgkv_err action_remove(const char *name, enum removal_right right, struct buf *why);
/* See removal_restore(). That function checks both names, so the caller need not. */
MUST_USE enum rgkv_err action_restore(const char *removed, const char *name, struct buf *why);
/* Appends a line for each volume, and then for each removed one. */
MUST_USE enum rgkv_err action_list(struct buf *out, struct buf *why);
MUST_USE enum rgkv_err action_make_all_private(struct buf *out, struct buf *why); /* See private_set_all(). */

#endif
