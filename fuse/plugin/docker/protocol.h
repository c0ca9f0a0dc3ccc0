/* The calls of Docker's protocol for volume plug-ins, which Podman speaks, too. Docker waits 2 minutes for Create and
 * Mount, and 1 minute for the others. Podman waits for its volume_plugin_timeout. */
#ifndef RGKV_FUSE_PLUGIN_DOCKER_PROTOCOL_H
#define RGKV_FUSE_PLUGIN_DOCKER_PROTOCOL_H

#include "base/bytes.h"

/* Appends the reply, and returns its HTTP status. `path` is like /VolumeDriver.Get. The call blocks, and the end of
 * `connection` cancels a Mount. */
unsigned protocol_call(const char *path, struct bytes body, int connection, struct buf *reply);

#endif
