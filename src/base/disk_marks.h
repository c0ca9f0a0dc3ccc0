/* Free space: all thresholds (the *marks*), the space that a node sets aside, and the room for a new copy. A new
 * threshold belongs here, and tests/source/check-layers.sh refuses one elsewhere. src/RULES.md has the rules.
 *
 * A filling disk meets the marks from top to bottom. The marks with a | keep this order on every disk, and the others
 * from 160 GiB on. The figures are free MiB, on disks of three sizes:
 *
 *         2 GiB  32 GiB   4 TiB   mark            below the mark
 *           256    4096  524288   DUTY_CYCLE      a copy for balancing takes no rests (P104)
 *           204    3276  419430   FILLING         `status` warns, as RgkvfsDiskNearlyFull of alerts.yml does
 *           102    1638  209715   PLANNED         the planner of growth places no more data here
 *     |    8192    8192    8192   BALLAST         the node holds its ballast (P29)
 *     |     409    3276    8192   SPARES          the logs keep no spare segments (P109) [1]
 *           204    3276    4096   ABSENT_LOG      no log is kept for an absent voter (P61) [1]; a pass may yield (P139)
 *           204    3276    4096   EARLY_TRIM      smaller amounts of garbage are compacted, without a pause (P110)
 *     |     204    1638    4096   STEP            a step of growth is cancelled (P100; but see P136) [4]
 *     |     128    1638    4096   NEARLY_FULL     the cluster is degraded
 *     |     128    1024    2048   RECLAIM         old versions go after 10 s, and nearly all garbage goes (P29)
 *     |     128     576    1088     + BATCH       the leader computes what each batch of a volume adds (V12)
 *     |      72     520    1032     + MOVE        the controller aborts a move to this disk (P103)
 *     |      68     516    1028     + IMPORT      the destination of a move pauses (P103)
 *     |      64     512    1024   LOW_WATER       THE DISK IS FULL: changes that add data are refused (P29, V12)
 *           204    1024    1024   SNAPSHOT        new file-system snapshots are refused
 *           512    1024    1024   REBUILD         a rebuild stops writing, to leave room for compactions (P67)
 *            64     512    1024   COMEBACK        a member in a shortage does not ask for a rebuild yet (P95) [2]
 *     |      32     228     452     + RECORD      records and redirects for other groups are refused (P105)
 *     |      28     224     448   RESERVE         overwrites and allowances of volumes are refused (V12) [3]
 *     |      12      96     192   ACCEPTED        promised changes and write-back wait; only deletions go on (V12)
 *     |      12      96     192   SHORTAGE        the leader withholds its entries from this member (P95)
 *            64      64      64   SHORT_LOGS      the logs have shrunk to LOGS_ON_FULL_DISK_BYTES
 *            32      32      32   LAST_REBUILD    a rebuild stops even in the pass that could finish it (P67)
 *
 * + BATCH, + MOVE and + IMPORT are LOW_WATER plus their DISK_…_MARGIN_BYTES. + RECORD is RESERVE plus its margin.
 * [1] The spares, or the logs, are kept only while the free space stays above the mark with them on the disk.
 * [2] This mark applies to the space that the rebuild would leave free.
 * [3] Shared mounts use RESERVE and ACCEPTED in the same way, but stop DISK_SHARED_MARGIN_BYTES earlier (P144).
 * [4] Below this mark an upload is kept for only five minutes after its last piece (P27).
 *
 * On every disk, ABSENT_LOG >= STEP >= SNAPSHOT, LOW_WATER >= COMEBACK >= SHORTAGE, and LOW_WATER >= SHORT_LOGS >=
 * LAST_REBUILD. A disk of up to 128 MiB is always nearly full.
 *
 * BALLAST is compared with the free space that the file system reports. For the other marks, the ballast and the
 * headroom do not count as free. PLANNED is a part of the space that rgkvfs can use, and not of the whole disk.
 * The levels of a table have no mark: they shrink in proportion to the free space (store/rocks/levels.c).
 * No state machine may use this file in applying an entry, because members of different releases would diverge. */
#ifndef RGKV_BASE_DISK_MARKS_H
#define RGKV_BASE_DISK_MARKS_H

#include "base/base.h"

/* ---- the marks ---- */

enum disk_mark {
    MARK_DUTY_CYCLE,
    MARK_FILLING,
    MARK_PLANNED,
    MARK_BALLAST,
    MARK_SPARES,
    MARK_ABSENT_LOG,
    MARK_EARLY_TRIM,
    MARK_STEP,
    MARK_NEARLY_FULL,
    MARK_RECLAIM,
    MARK_LOW_WATER,
    MARK_SNAPSHOT,
    MARK_REBUILD,
    MARK_COMEBACK,
    MARK_RESERVE,
    MARK_ACCEPTED,
    MARK_SHORTAGE,
    MARK_SHORT_LOGS,
    MARK_LAST_REBUILD,
    MARK_LOWEST = MARK_LAST_REBUILD,
};

#define DISK_LOW_WATER_BYTES (64ull << 20) /* The low-water mark of disks up to 4 GiB. */
#define DISK_LOW_WATER_BYTES_MAX (1ull << 30)
#define DISK_BATCH_MARGIN_BYTES (64ull << 20)
#define DISK_MOVE_MARGIN_BYTES (8u << 20)   /* A smaller shard needs only its own size as a margin. */
#define DISK_IMPORT_MARGIN_BYTES (4u << 20) /* An import of at most this size never pauses. */
#define DISK_RECORD_MARGIN_BYTES (4u << 20)
#define DISK_SHARED_MARGIN_BYTES (4u << 20) /* Left to volumes, whose ownership ends if their write-back fails. */

/* The mark grows with the disk: a database overwrites as much as it caches, and each overwrite needs new space. The
 * result is a multiple of 16. */
static inline uint64_t disk_low_water_bytes(uint64_t total_bytes)
{
    return MIN(MAX(total_bytes / 64, DISK_LOW_WATER_BYTES), DISK_LOW_WATER_BYTES_MAX) / 16 * 16;
}

/* Returns the mark in free bytes, for a disk with a size of `total_bytes`. */
static inline uint64_t disk_mark_bytes(uint64_t total_bytes, enum disk_mark mark)
{
    const uint64_t gib = 1ull << 30, low_water = disk_low_water_bytes(total_bytes);
    const uint64_t nearly_full = MAX(2 * DISK_LOW_WATER_BYTES, MIN(total_bytes / 20, 4 * gib));
    const uint64_t early_trim = MIN(total_bytes / 10, 4 * gib), snapshot = MIN(total_bytes / 10, gib);
    const uint64_t step = MAX(nearly_full, snapshot), accepted = low_water / 16 * 3;
    /* clang-format off */
    switch (mark) {
    case MARK_DUTY_CYCLE:   return total_bytes / 8;
    case MARK_FILLING:      return total_bytes / 10 + (total_bytes % 10 != 0);
    case MARK_PLANNED:      return total_bytes / 20;
    case MARK_BALLAST:      return 8 * gib;
    case MARK_SPARES:       return 2 * step;
    case MARK_ABSENT_LOG:   return MAX(2 * DISK_LOW_WATER_BYTES, early_trim);
    case MARK_EARLY_TRIM:   return early_trim;
    case MARK_STEP:         return step;
    case MARK_NEARLY_FULL:  return nearly_full;
    case MARK_RECLAIM:      return 2 * low_water;
    case MARK_LOW_WATER:    return low_water;
    case MARK_SNAPSHOT:     return snapshot;
    case MARK_REBUILD:      return MIN(total_bytes / 4, gib);
    case MARK_COMEBACK:     return MIN(total_bytes / 8, low_water);
    case MARK_RESERVE:      return low_water / 16 * 7;
    case MARK_ACCEPTED:     return accepted;
    case MARK_SHORTAGE:     return MIN(total_bytes / 16, accepted);
    case MARK_SHORT_LOGS:   return DISK_LOW_WATER_BYTES;
    case MARK_LAST_REBUILD: return MIN(total_bytes / 16, DISK_LOW_WATER_BYTES / 2);
    }
    /* clang-format on */
    base_fail(__FILE__, __LINE__, __func__, "unknown mark");
}

/* ---- space that a node sets aside ---- */

#define LOGS_ON_FULL_DISK_BYTES (4u << 20) /* A node's logs may always hold so many unflushed bytes. */
#define BALLAST_BYTES_MAX (256u << 20)
#define HEADROOM_BYTES_MAX (8u << 20)

/* The sizes of the files of store/ballast.h and store/headroom.h. */
static inline uint64_t disk_ballast_bytes(uint64_t total_bytes) { return MIN(total_bytes / 16, BALLAST_BYTES_MAX); }
static inline uint64_t disk_headroom_bytes(uint64_t total_bytes) { return MIN(total_bytes / 64, HEADROOM_BYTES_MAX); }

/* ---- the room for a new copy (P126) ---- */

/* The room that a new copy of `data_bytes` needs above a mark; P126 says which mark. The sixteenth is
 * for the copy's log, and for an error of the estimate. */
static inline uint64_t disk_copy_bytes(uint64_t data_bytes) { return data_bytes + data_bytes / 16; }

/* A shard that moves needs more, because its rows pass through the log and the upper levels of a table that is in use.
 * That log shrinks to about DISK_MOVE_LOG_BYTES as the disk fills. */
#define DISK_MOVE_LOG_BYTES (16u << 20)
static inline uint64_t disk_move_bytes(uint64_t data_bytes)
{
    return disk_copy_bytes(data_bytes) + data_bytes / 16 + MIN(data_bytes, DISK_MOVE_LOG_BYTES);
}

/* A whole table that has filled the disk has shown that the estimate was too low, so its next attempt needs more. */
static inline uint64_t disk_retry_bytes(uint64_t data_bytes) { return data_bytes + data_bytes / 4; }

#endif
