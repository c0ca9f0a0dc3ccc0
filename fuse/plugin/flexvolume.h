/* The FlexVolume driver for the kubelet. A pod gets a bind mount of the volume's mount, which it shares with the other
 * users on its machine. Each such bind has a file in LOCAL_PODS_DIR. */
#ifndef RGKV_FUSE_PLUGIN_FLEXVOLUME_H
#define RGKV_FUSE_PLUGIN_FLEXVOLUME_H

#include <stdbool.h>

/* argv[0] is the kubelet's call. Prints the reply, and returns true for a success. */
bool flexvolume_call(int argc, char *const *argv);
/* Deletes the pods whose volume has died or was lost. The kubelet mounts only once for a pod, so it would restart the
 * containers on the dead mount for ever. */
void flexvolume_tidy(void);

#endif
