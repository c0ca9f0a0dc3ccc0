/* The extent of the next check and the progress of a run, both by the shard sizes that the leaders report. */
#ifndef RGKV_CTRL_VERIFY_SIZES_H
#define RGKV_CTRL_VERIFY_SIZES_H

#include "ctrl/plan/plan.h"

/* Estimated bytes of the shards [first, first + count). A shard whose group has no leader counts as empty. */
uint64_t verify_bytes(const struct ctrl_plan *p, const struct ctrl_view *v, uint32_t first, uint32_t count,
                      uint64_t now_us);
/* The number of shards for a check that begins at `first`. They have the same holder, and there is at least one. */
uint32_t verify_extent(const struct ctrl_plan *p, const struct ctrl_view *v, uint32_t first, uint64_t now_us);

#endif
