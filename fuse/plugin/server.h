/* `rgkvfs plugin`: the volume plug-in of Docker and Podman. The server keeps no state. It forks a process for each
 * request and each chore, which may block; so a restart or an upgrade of the server disturbs no mount.
 *
 *     server.c ──▶ docker/http.c ──▶ docker/protocol.c ─┬─▶ docker/actions.c ──▶ catalog/   in the cluster
 *                                                       └─▶ attach/ ──▶ the mount           on this machine
 *     server.c ──▶ docker/resume.c ──▶ docker/engine.c ──▶ docker start, podman start       after a refusal
 *     server.c ──▶ kubernetes/failover.c ──▶ kubernetes/kubectl.c                           after a death
 *
 * Every function of these folders that returns an error also leaves a sentence in `why`. */
#ifndef RGKV_FUSE_PLUGIN_SERVER_H
#define RGKV_FUSE_PLUGIN_SERVER_H

#include "base/bytes.h"

/* Serves until SIGTERM or SIGINT, and then waits for running requests. The socket comes from systemd, or is made here.
 * The arguments are those of settings_store(). BUSY: another server runs. */
MUST_USE enum rgkv_err server_run(const char *controllers, const char *options, struct buf *why);

#endif
