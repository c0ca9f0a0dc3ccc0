/* Slowness is always judged against another member, so load that slows all members marks no member as slow. */
#include "base/health.h"

#define WAIT_FACTOR 4u
#define WRITE_FACTOR 4u /* Between the member's fastest write and the slowest one of the other member. */
#define READ_FACTOR 10u

static bool stalls_alone(const struct disk_signs *own, const struct disk_signs *other)
{
    return own->wait_us >= HEALTH_STALL_US && own->wait_us / WAIT_FACTOR >= other->wait_us;
}

static bool writes_far_slower(const struct disk_signs *own, const struct disk_signs *other)
{
    return own->write_min_us >= HEALTH_SLOW_US && other->write_max_us &&
           own->write_min_us / WRITE_FACTOR >= MAX(other->write_max_us, other->wait_us);
}

static bool holds_against_any(bool (*compare)(const struct disk_signs *own, const struct disk_signs *other),
                              const struct member_signs *member, const struct member_signs *voters, unsigned n)
{
    for (unsigned i = 0; i < n; i++)
        if (!voters[i].silent && compare(&member->disk, &voters[i].disk))
            return true;
    return false;
}

/* A disk that hangs or has no free byte can make its member silent, so disk faults take precedence as the cause. */
static enum ailment cause_of(const struct member_signs *m, bool writes_slowly)
{
    const bool applies[] = {
        [AILMENT_DAMAGED] = m->disk.flags & DISK_DAMAGED,
        [AILMENT_FAILING] = m->disk.flags & DISK_FAILS,
        [AILMENT_SHORTAGE] = m->disk.flags & DISK_SHORTAGE,
        [AILMENT_HANGS] = m->disk.wait_us >= HEALTH_HANG_US,
        [AILMENT_FULL] = m->full || m->disk.flags & DISK_NO_BYTE,
        [AILMENT_LOST_ENTRIES] = m->disk.flags & DISK_LOST_ENTRIES,
        [AILMENT_SILENT] = m->silent,
        [AILMENT_REBUILDS] = m->rebuilds,
        [AILMENT_UNSOUND] = m->unsound,
        [AILMENT_SLOW_READS] = m->disk.flags & DISK_READS_SLOW,
        [AILMENT_SLOW_WRITES] = writes_slowly,
    };
    for (unsigned a = 0; a < ARRAY_LEN(applies); a++)
        if (applies[a])
            return (enum ailment)a;
    return AILMENT_NONE;
}

struct member_health health_judge(const struct member_signs *member, const struct member_signs *voters, unsigned n)
{
    const uint64_t flags = member->disk.flags;
    const bool works = !member->silent && !member->rebuilds && member->disk.wait_us < HEALTH_HANG_US;
    const bool writes_slowly = holds_against_any(writes_far_slower, member, voters, n);
    const bool stalls = holds_against_any(stalls_alone, member, voters, n);
    const bool stores = works && !(flags & (DISK_NO_BYTE | DISK_LOST_ENTRIES));
    return (struct member_health){
        .stores = stores,
        .has_room = stores && !member->full,
        .reads = works && !member->unsound && !(flags & (DISK_DAMAGED | DISK_FAILS | DISK_SHORTAGE)),
        .keeps_up = works && !writes_slowly && !stalls && !(flags & DISK_READS_SLOW),
        .cause = cause_of(member, writes_slowly),
    };
}

/* Free space outranks an undamaged copy: a full leader refuses all growth, but a damaged leader fails few reads. */
unsigned health_rank(struct member_health h) { return 8u * h.stores + 4u * h.has_room + 2u * h.reads + h.keeps_up; }

/* Only the leader serves clients, so only its reads queue up. Dividing by the queue depth keeps that wait from counting
 * against its disk. */
bool health_read_is_far_slower(uint64_t own_us, unsigned own_depth, uint64_t other_us)
{
    return own_us >= HEALTH_SLOW_US && own_us / MAX(own_depth, 1) / READ_FACTOR >= other_us;
}

const char *ailment_phrase(enum ailment a)
{
    /* clang-format off */
    switch (a) {
    case AILMENT_DAMAGED: return "its copy is damaged";
    case AILMENT_FAILING: return "its disk reports errors";
    case AILMENT_SHORTAGE: return "it lacks file descriptors or memory";
    case AILMENT_HANGS: return "its disk hangs";
    case AILMENT_FULL: return "its disk is full";
    case AILMENT_LOST_ENTRIES: return "its log has lost entries";
    case AILMENT_UNSOUND: return "its copy is not sound";
    case AILMENT_SLOW_READS: case AILMENT_SLOW_WRITES: return "its disk is slow";
    case AILMENT_NONE: case AILMENT_SILENT: case AILMENT_REBUILDS: break;
    }
    /* clang-format on */
    return NULL;
}
