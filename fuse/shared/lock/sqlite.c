#include "fuse/shared/lock/sqlite.h"

#include "fuse/shared/lock/file.h"

#define IN_USE_BYTE 128

static bool is_in_use_byte(struct lock_range range) { return range.first == IN_USE_BYTE && range.last == IN_USE_BYTE; }

void sqlite_note_test(struct handle *h, struct lock_range range, struct lock_range conflict)
{
    if (is_in_use_byte(range) && lock_file_is_sqlite_shm(h->node))
        h->sqlite.saw_holder = conflict.type == LOCK_SHARED;
}

bool sqlite_must_retry(struct handle *h, struct lock_range range)
{
    if (!h->sqlite.saw_holder || !is_in_use_byte(range) || range.type != LOCK_SHARED)
        return false;
    h->sqlite.saw_holder = false;
    return lock_file_is_shared(h->m, h->node) && lock_file_health(h->m, h->node) == LOCK_UNLOCKED;
}
