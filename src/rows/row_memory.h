/* The memory for rows that all machines of a process share. Unsaved rows always stay. Cached rows are evicted by the
 * CLOCK algorithm, across all machines, when there are too many bytes. */
#ifndef RGKV_ROWS_ROW_MEMORY_H
#define RGKV_ROWS_ROW_MEMORY_H

#include <stddef.h>

#define ROW_MEMORY_BYTES (16u << 20) /* For a machine that shares no memory. */

struct row_memory {
    size_t bytes, bytes_max;
    struct overlay *overlays;  /* A ring that begins at the clock hand. */
    unsigned n_overlays, hand; /* The hand is the next bucket of the first overlay. */
};

#endif
