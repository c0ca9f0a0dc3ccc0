/* Starts the containers that are down for lack of a volume. Neither Docker nor Podman repeats a start that has failed,
 * whatever the restart policy says. A Mount request cannot wait instead: it would hold up dockerd, and the other
 * containers of podman-restart.service.
 *
 *     a refusal, or the end of a mount ──▶ wanted.h ──the volume is available──▶ due.h ──▶ engine.h */
#ifndef RGKV_FUSE_PLUGIN_DOCKER_RESUME_H
#define RGKV_FUSE_PLUGIN_DOCKER_RESUME_H

#include "fuse/catalog/registry.h"

/* True if this machine could mount the volume without waiting for an owner. */
bool resume_is_available(const char *name, const struct registry_entry *e);
/* Does nothing unless a volume is wanted. Call it every few seconds. It blocks while containers start. */
void resume_containers(void);

#endif
