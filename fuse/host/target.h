/* Finds the cluster of this machine without a mount: in the files of the services, and in the environment. */
#ifndef RGKV_FUSE_DIRECT_TARGET_H
#define RGKV_FUSE_DIRECT_TARGET_H

#include "auth/key_file.h"

struct target {
    unsigned n; /* 0: nothing is configured. */
    bool is_configured; /* A settings file names the addresses or the node. Otherwise a listener was found. */
    char addrs[MEMBERS_MAX][ADDR_BYTES_MAX];
    char key[KEY_PATH_BYTES]; /* "": the default file. */
};

/* Collects the configured and remembered controllers, and the local node. A faulty file counts as empty. */
void target_find(struct target *ret_t);

#endif
