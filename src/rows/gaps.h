/* A cache of key ranges that have no row, but many deletions.
 *
 * A scan steps over each deleted row until the table has compacted it away, and a queue leaves thousands between its
 * few names. A listing (scan.h) records such a range as a gap, and later listings jump over it. The cache is in memory
 * only, and changes no result.
 *
 * A gap has a credit, which begins as the number of steps that it saves. Each jump and each split costs GAP_STEPS of
 * it, and a gap without credit is dropped. So a gap does not outlive its deletions for ever, and finding it again costs
 * no more than those jumps and splits did. */
#ifndef RGKV_ROWS_GAPS_H
#define RGKV_ROWS_GAPS_H

#include "base/bytes.h"

#define GAP_STEPS 32                /* A jump takes about as long as so many steps. */
#define GAPS_BYTES_MAX (256u << 10) /* About 2,000 gaps. Beyond that, a new gap evicts arbitrary others. */

struct gap {
    struct bytes from, to; /* No row has a key in [from, to). */
    uint8_t *keys;         /* The memory of both. */
    int64_t credit;
};
struct gaps {         /* {0} is empty. */
    struct gap *list; /* By key. No two of them touch. */
    unsigned n;
    size_t bytes;
    uint32_t evictions;
};

void gaps_clear(struct gaps *g); /* Frees all memory. */
/* The first gap that ends after the key, or NULL. It is valid until the next change. */
const struct gap *gaps_find(const struct gaps *g, struct bytes key);
/* Records that [from, to) has no row. The range joins the gaps that it touches, and gets their highest credit plus
 * `credit`, which may be negative. */
void gaps_add(struct gaps *g, struct bytes from, struct bytes to, int64_t credit);
void gaps_split(struct gaps *g, struct bytes key); /* Must be called for every row that may have come. */

#endif
