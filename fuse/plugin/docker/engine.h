/* Controls root's Docker and Podman through their commands. Each command has a time limit. */
#ifndef RGKV_FUSE_PLUGIN_DOCKER_ENGINE_H
#define RGKV_FUSE_PLUGIN_DOCKER_ENGINE_H

#include "base/json.h"

enum engine { ENGINE_DOCKER, ENGINE_PODMAN };

/* True while the engine's service starts the containers that have a restart policy, as at a boot. */
bool engine_is_starting(enum engine e);
/* Returns a new array that describes each container, as `inspect` does. It is empty if dockerd does not run, or Podman
 * has not run since the boot. NULL: the engine has failed. */
json_t *engine_containers(enum engine e);
/* Appends a line "ID STATUS" for each event of Podman's containers since that time. False: Podman has failed. */
bool engine_podman_events(uint64_t since_us, struct buf *out);
bool engine_start(enum engine e, const char *id); /* The engine's error goes to the standard error. */

#endif
