/* What nodes and mounts say about themselves, beside their polls of the controller (MSG_PRESENCE). */
#ifndef RGKV_CTRL_INVENTORY_PRESENCE_H
#define RGKV_CTRL_INVENTORY_PRESENCE_H

#include "base/bytes.h"

#define HOST_BYTES_MAX 65u           /* With its NUL. Linux allows no longer name. */
#define MOUNT_OPTIONS_BYTES_MAX 192u /* With its NUL. */
#define MOUNT_OPTION_WAIT "wait="    /* Only a standby lists it: a mount that still waits for its volume. */

/* The status page shows this without a password, so it names no path below a top-level directory. */
struct mount_description {
    uint64_t mountpoint_hash;              /* It tells a remount from a second mount on a host. It is never shown. */
    char options[MOUNT_OPTIONS_BYTES_MAX]; /* As after -o. */
    char directory[KEY_COMPONENT_BYTES_MAX + 1]; /* The volume, or the first name of the prefix. "": all files. */
    uint64_t volume_token;                       /* 0: the mount owns no volume. */
    bool volume_lost;
};

struct presence {
    uint64_t node; /* 0: the sender is a mount. Only then are `mount` and `unmounted` valid. */
    char host[HOST_BYTES_MAX];
    struct mount_description mount;
    bool unmounted;
};

#endif
