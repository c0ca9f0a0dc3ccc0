/* The request with which a mount creates the directory of its volume. Pure. */
#ifndef RGKV_CLIENT_VOLUME_NEW_DIRECTORY_H
#define RGKV_CLIENT_VOLUME_NEW_DIRECTORY_H

#include "kv/request.h"

struct volume_directory {
    uint32_t mode, uid, gid;
    bool is_private; /* kv/private.h */
};

/* Returns the request that creates the top-level directory `name`, without `now_ns`. One transaction creates a
 * private directory and sets its flag, because a user who entered in between would keep access. The result points into
 * `name` and `room`; the contents of `room` are replaced. */
struct kv_request volume_directory_request(const struct volume_directory *d, struct bytes name, struct buf *room);

#endif
