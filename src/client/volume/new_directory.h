/* The request with which a mount creates the directory of its volume. Pure. */
#ifndef RGKV_CLIENT_VOLUME_NEW_DIRECTORY_H
#define RGKV_CLIENT_VOLUME_NEW_DIRECTORY_H

#include "kv/request.h"

struct volume_directory {
    uint32_t mode, uid, gid;
    bool is_private; /* kv/private.h */
};

/* Returns the request that creates the top-level directory `name`, without `now_ns`. A private directory and its flag
 * are one transaction, because a user who entered before the flag would stay in. The result borrows `name` and
 * `room`, whose content it replaces. */
struct kv_request volume_directory_request(const struct volume_directory *d, struct bytes name, struct buf *room);

#endif
