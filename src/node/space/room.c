/* Only an attempt shows how well a table compresses, so the first one is always made. */
#include "node/space/room.h"

#include "base/disk_marks.h"

#define SHOWN_US 10000000u /* A leader offers its snapshot again much sooner, unless the log will do after all. */
#define REMEMBERED_US 600000000u

/* The failed snapshot gives a lower bound of the table's size. It counts only for a while, as the table may shrink. */
static uint64_t needed_bytes(const struct room *room, uint64_t now_us)
{
    return disk_retry_bytes(now_us < room->failed_us + REMEMBERED_US ? room->failed.received_bytes : 0);
}

uint64_t room_failed(struct room *room, const struct room_attempt *attempt, uint64_t now_us)
{
    *room = (struct room){.failed = *attempt, .failed_us = now_us};
    return needed_bytes(room, now_us);
}

/* Less than the needed space may do for data that compresses, so twice the room is worth another attempt. */
bool room_admits(struct room *room, uint64_t free_bytes, uint64_t now_us)
{
    uint64_t needed = needed_bytes(room, now_us);
    if (!room->failed.received_bytes || free_bytes >= needed || free_bytes / 2 > room->failed.free_bytes) {
        *room = (struct room){0};
        return true;
    }
    room->missing_bytes = needed - free_bytes;
    room->refused_us = now_us;
    return false;
}

void room_tick(struct room *room, uint64_t now_us)
{
    if (now_us >= room->refused_us + SHOWN_US)
        room->missing_bytes = 0;
}
