/* What clients and nodes share about holds (P154; FORMAT_HOLDS): the lapse time, and the data of KV_HOLD_NOTICE.
 *
 * A notice says: "all my holds below `below` have ended, except these". Its data is le64 `below`, and then one le64 for
 * each exception in ascending order. A notice never becomes false, so it may be repeated, late or out of order. */
#ifndef RGKV_KV_HOLD_H
#define RGKV_KV_HOLD_H

#include "base/bytes.h"

#define HOLD_LAPSE_US 2000000u /* A hold ends after this time if no notice comes. */
#define HOLD_NOTICE_OPEN_MAX 1024u

static inline bool hold_notice_is_valid(struct bytes notice)
{
    size_t count = notice.len / sizeof(uint64_t);
    return count && count <= 1 + HOLD_NOTICE_OPEN_MAX && notice.len % sizeof(uint64_t) == 0;
}

/* Returns true if a valid notice says that `hold` has ended. */
static inline bool hold_notice_ends(struct bytes notice, uint64_t hold)
{
    for (size_t low = 1, high = notice.len / sizeof(uint64_t); low < high;) {
        size_t middle = (low + high) / 2;
        uint64_t open = le_read(notice.data + middle * sizeof(uint64_t), 8);
        if (open == hold)
            return false;
        if (open < hold)
            low = middle + 1;
        else
            high = middle;
    }
    return hold < le_read(notice.data, 8);
}

#endif
