/* The FlexVolume driver for the kubelet. It creates a missing volume, and leaves the rest to kubernetes/pods.h. */
#ifndef RGKV_FUSE_PLUGIN_KUBERNETES_FLEXVOLUME_H
#define RGKV_FUSE_PLUGIN_KUBERNETES_FLEXVOLUME_H

/* argv[0] is the kubelet's call. Prints the reply, and returns true for a success. */
bool flexvolume_call(int argc, char *const *argv);

#endif
