/* A *cover* is the set of a chunk's bytes that newer rows define. Older rows are hidden there. */
#ifndef RGKV_KV_VALUE_COVER_H
#define RGKV_KV_VALUE_COVER_H

#include "kv/value/chunk_counts.h"

/* Each generation adds its own pieces. Doubled, because a chunk's row count misses rows from before FORMAT_LARGE. */
#define COVER_PIECES_MAX ((SHARED_MAX + 1) * 2 * (CHUNK_ROWS_MAX + 1))

struct chunk_span {
    uint32_t from, to;
};

struct cover {
    uint32_t limit; /* All bytes from here on are covered. */
    uint32_t n;
    struct chunk_span pieces[COVER_PIECES_MAX]; /* The other covered bytes, sorted. No two pieces touch. */
};

/* The bytes that a data row of `len` bytes defines, including the implied zeros before and after its data. */
static inline struct chunk_span data_span(uint32_t head, uint32_t len)
{
    uint32_t from = head & DATA_FROM;
    if (head & DATA_KEEPS_REST)
        return (struct chunk_span){from, from + len};
    return (struct chunk_span){head & DATA_FILLS_HOLE ? 0 : from, VALUE_CHUNK_BYTES};
}

void cover_init(struct cover *c, struct chunk_span open); /* All bytes outside `open` count as covered. */
bool cover_add(struct cover *c, struct chunk_span s);     /* False: more pieces than valid rows can produce. */
/* The first run of uncovered bytes in `s`. If there is none, the result has from >= to. */
struct chunk_span cover_gap(const struct cover *c, struct chunk_span s);

static inline bool cover_has(const struct cover *c, struct chunk_span s)
{
    struct chunk_span gap = cover_gap(c, s);
    return gap.from >= gap.to;
}

static inline bool cover_is_full(const struct cover *c)
{
    return cover_has(c, (struct chunk_span){0, VALUE_CHUNK_BYTES});
}

#endif
