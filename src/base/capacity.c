#include "base/capacity.h"

#include <stdlib.h>

static int descending(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x < y) - (x > y);
}

/* The k largest machines hold at most k copies, so the other machines must hold the remaining copies. */
uint64_t capacity_bytes(uint64_t *bytes, unsigned n, unsigned copies)
{
    uint64_t rest = 0, most = UINT64_MAX;
    if (!copies || n < copies)
        return 0;
    qsort(bytes, n, sizeof(*bytes), descending);
    for (unsigned k = n; k-- > 0;) {
        rest += bytes[k];
        if (k < copies)
            most = MIN(most, rest / (copies - k));
    }
    return most;
}
