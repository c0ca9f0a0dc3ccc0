/* Decides from an engine's own records whether a container is *due*: the engine has tried to start it, has failed, and
 * will not try again. `container` is an element of the output of `docker inspect` or `podman inspect`. It is pure. */
#ifndef RGKV_FUSE_PLUGIN_DOCKER_DUE_H
#define RGKV_FUSE_PLUGIN_DOCKER_DUE_H

#include "base/json.h"

/* Ends the message of a refused mount whose container is to be started later. Docker keeps the text until the
 * container's next start, also through a boot or an upgrade, so it must not change. */
#define DUE_PROMISE "a container with a restart policy starts by itself when the volume is available"

json_t *due_volumes(const json_t *container);    /* A new array with the names of its rgkvfs volumes. */
bool due_is_down(const json_t *container);       /* It has a restart policy, and neither runs nor restarts. */
bool due_is_restarting(const json_t *container); /* Docker is about to start it. */
bool due_needs(const json_t *container, const json_t *other); /* It cannot start unless `other` runs. */

/* With `for_volume`, the container's last error must contain DUE_PROMISE. */
bool due_in_docker(const json_t *container, bool for_volume);
/* `events` are Podman's since the volume's mount was refused or has ended, as lines "ID STATUS". `by_podman_restart`:
 * that service got the refusal. */
bool due_in_podman(const json_t *container, struct bytes events, bool by_podman_restart);

#endif
