/* Copies of small rows of the table, for an overlay that is about to read them again. A write looks its row list up for
 * each check, probe and apply, and a lookup in the table is much slower than one here. {0} is empty. */
#ifndef RGKV_ROWS_MEMO_H
#define RGKV_ROWS_MEMO_H

#include "base/bytes.h"

struct memo {
    struct memo_row *rows;
    size_t bytes;
};

/* Adds a key that the memo lacks. An empty value stands for a missing row. A full memo is cleared first. */
void memo_put(struct memo *m, struct bytes key, struct bytes value);
bool memo_get(const struct memo *m, struct bytes key, struct buf *out); /* Appends the value. False: unknown key. */
void memo_clear(struct memo *m);                                        /* Must follow each change of the table. */

#endif
