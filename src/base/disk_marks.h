/* Thresholds of free disk space (P29, V12). Each kind of change is refused below the threshold to its left:
 *
 *     0    deletions    accepted    write-back and promises    reserve    overwrites    low water    growth
 *     |────────────────────|──────────────────────────────────────|────────────────────────|───────────────▶ free */
#ifndef RGKV_BASE_DISK_MARKS_H
#define RGKV_BASE_DISK_MARKS_H

#include "base/base.h"
#include "base/limits.h"

#define DISK_LOW_WATER_BYTES_MAX (1ull << 30)

enum disk_mark { MARK_ACCEPTED = 3, MARK_RESERVE = 7, MARK_LOW_WATER = 16 }; /* In 16ths of the low-water mark. */

/* The thresholds grow with the disk: a database overwrites as much as it caches, and each overwrite needs new space. */
static inline uint64_t disk_mark_bytes(uint64_t total_bytes, enum disk_mark mark)
{
    return MIN(MAX(total_bytes / 64, DISK_LOW_WATER_BYTES), DISK_LOW_WATER_BYTES_MAX) / MARK_LOW_WATER * mark;
}

static inline uint64_t disk_low_water_bytes(uint64_t total_bytes)
{
    return disk_mark_bytes(total_bytes, MARK_LOW_WATER);
}

/* Below so many free bytes, the status calls a disk nearly full. */
static inline uint64_t disk_nearly_full_bytes(uint64_t total_bytes)
{
    return MAX(2 * DISK_LOW_WATER_BYTES, MIN(total_bytes / 20, 4ull << 30));
}

/* Below so many free bytes, new snapshots are refused. */
static inline uint64_t disk_snapshot_reserve_bytes(uint64_t total_bytes) { return MIN(total_bytes / 10, 1ull << 30); }

/* The steps of growth leave at least so many bytes free (P100). */
static inline uint64_t disk_step_reserve_bytes(uint64_t total_bytes)
{
    return MAX(disk_nearly_full_bytes(total_bytes), disk_snapshot_reserve_bytes(total_bytes));
}

#endif
