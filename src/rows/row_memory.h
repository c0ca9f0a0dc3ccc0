/* Memory for rows, shared by all machines of a process: those that are not in their tables yet, and those that were used lately. The former always
 * stay. The latter are dropped when there are too many bytes: first those that were not used for longest, whichever machine has them. */
#ifndef RGKV_ROWS_ROW_MEMORY_H
#define RGKV_ROWS_ROW_MEMORY_H

#include <stddef.h>

#define ROW_MEMORY_BYTES (16u << 20) /* of a machine that shares none */

struct row_memory {
    size_t bytes, bytes_max;
    struct overlay *overlays;  /* a ring: from the one where the hand is */
    unsigned n_overlays, hand; /* the next bucket of that one */
};

#endif
