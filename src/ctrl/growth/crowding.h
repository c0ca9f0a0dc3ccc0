/* Fills alone do not show that a directory outgrows its disk: a disk with many small shards can give some away, but a
 * disk with one large shard cannot. So each shard should have room to grow by half once the smaller shards have left
 * its disk. The *crowding* of a disk is the largest shortfall of such room among its shards, in bytes. For example, a
 * shard of 80 GB needs 120 GB, so a disk with a limit of 100 GB has a crowding of 20 GB. */
#ifndef RGKV_CTRL_GROWTH_CROWDING_H
#define RGKV_CTRL_GROWTH_CROWDING_H

#include "ctrl/growth/layout.h"

/* Both return by how many bytes the step would lower the crowding of all disks; a rise is negative. Disks are indexes.
 * `g` and `shard` point into `l`. `to` may be a group that is not founded yet. */
int64_t crowding_gain_of_replacement(const struct layout *l, const struct layout_group *g, unsigned old_disk,
                                     unsigned new_disk);
int64_t crowding_gain_of_move(const struct layout *l, const struct layout_shard *shard, const struct layout_group *to);

/* The crowding that the group adds to the disk. */
int64_t crowding_by_group(const struct layout *l, const struct layout_group *g, unsigned disk);

#endif
