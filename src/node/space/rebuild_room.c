/* A pass reads both tables, so the next one should be worth it. Only a pass shows that the group has deleted files. */
#include "node/internal.h"

#define WORTH_PARTS 4u  /* Room for this part of the missing rows is worth a pass. They may compress. */
#define PAUSE_PASSES 4u /* Without it, the pause is so many times as long as the last pass. */
#define PAUSE_US_MIN 5000000u

/* A compaction writes its output first. A disk that was filled before it would never get its garbage back. */
static uint64_t ample_reserve(const struct node *n) { return disk_mark_bytes(n->disk_total, MARK_REBUILD); }

/* This is below the low-water mark, up to which the others fill their disks. */
static uint64_t tight_reserve(const struct node *n) { return disk_mark_bytes(n->disk_total, MARK_LAST_REBUILD); }

static uint64_t spare_bytes(const struct node *n, const struct rebuild_room *room, bool tight)
{
    uint64_t taken = (tight ? tight_reserve(n) : ample_reserve(n)) + room->unflushed_bytes;
    return n->disk_total ? n->disk_free - MIN(n->disk_free, taken) : UINT64_MAX;
}

bool rebuild_room_fits(const struct node *n, const struct rebuild_room *room, uint64_t bytes)
{
    return bytes <= spare_bytes(n, room, room->tight);
}

static uint64_t worth_bytes(const struct rebuild_room *room)
{
    uint64_t worth = MAX(room->emptied_bytes / WORTH_PARTS, SNAPSHOT_CHUNK_BYTES + VALUE_CHUNK_BYTES);
    return MIN(worth, room->emptied_bytes);
}

bool rebuild_room_admits(const struct node *n, const struct rebuild_room *room)
{
    return n->now_us >= room->retry_us || spare_bytes(n, room, false) >= worth_bytes(room);
}

/* Compactions have had their time during a whole pause. They keep their room unless it is enough to finish. A pass
 * that follows an interrupted pass continues its work, and so may take the same room. */
void rebuild_room_begin(const struct node *n, struct rebuild_room *room)
{
    if (room->retry_us)
        room->tight = n->now_us >= room->retry_us && room->emptied_bytes <= spare_bytes(n, room, true);
    room->emptied_bytes = room->retry_us = 0;
    room->begun_us = n->now_us;
}

void rebuild_room_failed(const struct node *n, struct rebuild_room *room)
{
    room->retry_us = n->now_us + MAX(PAUSE_US_MIN, PAUSE_PASSES * (n->now_us - room->begun_us));
}

/* A pass that runs has not counted all, so the figure of the last one stays until there is room. */
void rebuild_room_measure(const struct node *n, struct rebuild_room *room)
{
    uint64_t spare = spare_bytes(n, room, true);
    uint64_t missing = room->emptied_bytes - MIN(room->emptied_bytes, spare);
    if (!rebuild_room_admits(n, room))
        missing = MAX(missing, ample_reserve(n) + room->unflushed_bytes + worth_bytes(room) - n->disk_free);
    if (!room->retry_us && !rebuild_room_fits(n, room, SNAPSHOT_CHUNK_BYTES))
        missing = MAX(missing, room->missing_bytes);
    room->missing_bytes = room->refuses ? MAX(missing, DISK_LOW_WATER_BYTES) : missing;
}
