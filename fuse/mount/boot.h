/* A mount that systemd starts at a boot waits for its cluster without a limit. The other machines may boot much later,
 * and systemd never starts the services that depend on a unit whose first start has failed. */
#ifndef RGKV_FUSE_MOUNT_BOOT_H
#define RGKV_FUSE_MOUNT_BOOT_H

#include "fuse/host/options.h"
#include "net/net_client.h"

/* Runs the loop until the controller answers, and also the group of the mount's directory. A refusal is an answer.
 * It returns at once unless the system is booting, and the mount is rgkvfs@.service, or has _netdev and nofail in
 * /etc/fstab: any other unit could delay logins. */
void boot_await_cluster(uv_loop_t *loop, struct net_client *client, const struct options *o);
/* Seals the mount point of a volume that rgkvfs@.service or /etc/fstab mounts, so that a service that starts without
 * the volume fails, and does not begin with empty data on the local disk. Other mount points may be temporary. */
void boot_seal_mountpoint(const struct options *o);

#endif
