/* Lists of rows that only a disk has. The loop names them (overlay.h, `cold`), and kv_prefetch reads them into the table's cache.
 *
 * Format, per range: le16 length and its first key; le16 length and the key where it ends; le16 number of rows; u8 unresolved. */
#ifndef RGKV_ROWS_COLD_H
#define RGKV_ROWS_COLD_H

#include "rows/table.h"

#define COLD_LIST_BYTES_MAX 32768u /* what does not fit is named when it is wanted again */

#define COLD_ROWS_MAX 1024u        /* of a range whose reader cannot tell how many it wants */
#define COLD_RANGE_BYTES_MAX (1u << 20) /* Of one prefetch. A reader that needs more misses again from there. */

struct cold_range {
    struct bytes from, to;         /* no end: the one row `from` */
    unsigned rows;                 /* so many are wanted at most */
    bool unresolved;               /* The reader takes references (extent.h), so no extent is prefetched. */
};

void cold_add(struct buf *list, const struct cold_range *c);
bool cold_next(struct reader *r, struct cold_range *ret_c); /* false: at the end */
void kv_prefetch(struct table *t, struct bytes cold);       /* reads them into the table's cache; on any thread */
/* The same, and appends the data rows among them to `result` (fetched.h), unless that is NULL. */
void kv_fetch(struct table *t, struct bytes cold, struct buf *result);

#endif
