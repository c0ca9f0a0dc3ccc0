/* Each yield costs a comparison of the fingerprints, which takes minutes for terabytes. So a pass keeps its snapshot
 * until the disk is nearly full. In each pass the member gains what the link carries, less what programs write. */
#include "node/space/pass_room.h"

#include "base/disk_marks.h"
#include "store/garbage.h"

#define ITERATORS_US 30000000u
#define SHORT_ITERATORS_US 1000000u
#define WAIT_US_MIN 1000000u    /* The free space is measured once a second. */
#define STALLED_US 6000000u     /* Two rounds of node/disk/trim.c. */
#define AMPLE_WAIT_US 60000000u /* The longest wait once the disk has room again. */
#define LEFT_PARTS 4u           /* The wait ends when only this part of the garbage is left. */

static bool is_short(const struct pass_disk *d)
{
    return d->total_bytes && (d->is_wanted || d->free_bytes < disk_mark_bytes(d->total_bytes, MARK_ABSENT_LOG));
}

/* New iterators read their first blocks again, on each level of the table. */
uint64_t pass_room_iterators_us(const struct pass_disk *d) { return is_short(d) ? SHORT_ITERATORS_US : ITERATORS_US; }

/* A yield must at least double the room for writes. So a disk that is full of live data stops no pass. */
bool pass_room_must_yield(struct pass_room *room, const struct pass_disk *d)
{
    const uint64_t writable = d->free_bytes - MIN(d->free_bytes, disk_low_water_bytes(d->total_bytes));
    room->lasting_bytes = MIN(room->lasting_bytes, d->garbage_bytes);
    if (!is_short(d) || d->garbage_bytes - room->lasting_bytes < MAX(writable, GARBAGE_BYTES_MIN))
        return false;
    *room = (struct pass_room){.yields = room->yields + 1,
                               .lasting_bytes = d->garbage_bytes,
                               .yielded_bytes = d->garbage_bytes,
                               .yielded_us = d->now_us,
                               .freed_us = d->now_us};
    return true;
}

/* Waits until most garbage is freed, or freeing stalls. An earlier snapshot would keep the old garbage, too: a segment
 * is swept as a whole, and compactions wait. */
bool pass_room_may_resume(struct pass_room *room, const struct pass_disk *d)
{
    const uint64_t waited_us = d->now_us - room->yielded_us;
    if (d->garbage_bytes < room->lasting_bytes) {
        room->lasting_bytes = d->garbage_bytes;
        room->freed_us = d->now_us;
    }
    if (room->lasting_bytes <= room->yielded_bytes / LEFT_PARTS)
        return waited_us >= WAIT_US_MIN;
    return d->now_us >= room->freed_us + STALLED_US || (waited_us >= AMPLE_WAIT_US && !is_short(d));
}
