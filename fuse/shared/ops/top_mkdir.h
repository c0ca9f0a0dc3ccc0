/* mkdir in the cluster's root. If the group of the name lacks room, the directory is made in another group
 * (state/shard_choice.h). The rename there replaces nothing, so only one of several racing calls succeeds. */
#ifndef RGKV_FUSE_TOP_MKDIR_H
#define RGKV_FUSE_TOP_MKDIR_H

#include "fuse/core/state/shard_choice.h"
#include "fuse/shared/ops/name_call.h"

struct top_mkdir {
    struct name_call named;
    struct kv_request request;
    call_done *done;
    bool was_refused;               /* The name's own group is full. */
    char hidden[HIDDEN_NAME_BYTES]; /* The directory's name until the rename. */
};

/* Like call_ask() for a KV_MKDIR of the call's name. The reply may lack the directory's attributes. */
void top_mkdir_ask(struct top_mkdir *t, const struct kv_request *q, call_done *done);

#endif
