/* The plug-in's changes of volumes. Each call opens its own connection to the cluster, and returns within a minute.
 * Names must pass spec_name_is_valid(). */
#ifndef RGKV_FUSE_PLUGIN_DOCKER_ACTIONS_H
#define RGKV_FUSE_PLUGIN_DOCKER_ACTIONS_H

#include "base/json.h"

/* Creates the volume with `options` as the user typed them, and leaves an existing volume as it is. spec_parse() and
 * manage_create() have the errors. */
MUST_USE enum rgkv_err action_create(const char *name, json_t *options, struct buf *why);
/* Removes a volume for an engine: see removal_remove(). NOT_PERMITTED also for the volume of a claim. */
MUST_USE enum rgkv_err action_remove(const char *name, struct buf *why);
MUST_USE enum rgkv_err action_make_all_private(struct buf *out, struct buf *why); /* See private_set_all(). */

#endif
