/* The margin and the overdraft let a shared mount acknowledge a write in place before the store has it (P144).
 *
 * The reply to a write reports a *margin*: the bytes that the mount's buffered writes may add. The margin is a share of
 * the free space, below the limits and on the disks. It reserves nothing, so the space may be gone when those writes
 * arrive. They are marked `acknowledged`, and may then use the disks' reserve and exceed a limit by an *overdraft*. */
#ifndef RGKV_KV_USAGE_MARGIN_H
#define RGKV_KV_USAGE_MARGIN_H

#include "base/base.h"

#define OVERDRAFT_BYTES (64u << 20) /* For each top-level directory. A volume's write-back uses it, too (V10). */
#define MARGIN_BYTES_MAX (OVERDRAFT_BYTES / 2)
#define MARGIN_SHARES 32u /* A margin is small, because other mounts go on using the same free space. */

static inline uint64_t margin_of(uint64_t free_bytes) { return MIN(free_bytes / MARGIN_SHARES, MARGIN_BYTES_MAX); }

#endif
