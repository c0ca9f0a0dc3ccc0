/* A group leader's list of the volumes whose owners are silent, for its reports (base/near_limit.h draws the path).
 *
 * Such an ownership lasts until another mount wants the volume (V2), and shared mounts cannot write there meanwhile. */
#ifndef RGKV_NODE_CTRL_SILENT_OWNERS_H
#define RGKV_NODE_CTRL_SILENT_OWNERS_H

#include "node/disk/prefetch.h"

#define SILENT_OWNERS_MAX 32u /* Further volumes are listed when these have gone. */

struct silent_owners {
    struct buf volumes; /* Their names, each ended by a NUL. */
    uint64_t next_us;   /* The earliest time of the next check. */
    struct silent_owner {
        uint32_t shard;
        uint64_t token;
    } sessions[SILENT_OWNERS_MAX]; /* The sessions of those owners. */
    unsigned n_sessions;
};

void silent_owners_tick(struct node *n, struct replica *r);
void silent_owners_step_down(struct node *n, struct replica *r);

#endif
