/* Inode numbers for files that are made here and stored later: the cluster has handed them out, some at a time, so that stat shows from the beginning
 * what it will always show. A number belongs to a shard. Pure. */
#ifndef RGKV_FUSE_NUMBERS_H
#define RGKV_FUSE_NUMBERS_H

#include "base/base.h"

#define NUMBERS_AT_ONCE 4096u

struct numbers {
    struct numbers_range {
        uint64_t next;
        unsigned left;
    } * of_shard;
    uint32_t nshards;
};
void numbers_init(struct numbers *n, uint32_t nshards);
void numbers_release(struct numbers *n);
uint64_t numbers_take(struct numbers *n, uint32_t shard);                            /* 0: there is none left */
void numbers_add(struct numbers *n, uint32_t shard, uint64_t first, unsigned count); /* instead of what is left */

#endif
