/* The default mount point of the services for backups and notifications. */
#ifndef RGKV_FUSE_HOST_OWN_MOUNT_H
#define RGKV_FUSE_HOST_OWN_MOUNT_H

#include "loop/config_file.h"

/* If the settings leave `variable` at its fallback, and no enabled instance of rgkvfs@.service or running mount is
 * there, the function sets it to the machine's mount of the cluster: the first enabled instance that mounts all files,
 * with control files, from the controllers of /etc/default/rgkvfs. That mount need not run. */
void own_mount_fill_in(struct config *c, enum config_variable variable);

#endif
