/* The plan of one extent read (V17): which ranges of segments go where in a buffer, and where the file's bytes lie.
 * A plan has no pointers, so another process can carry it out. Pure. */
#ifndef RGKV_CLIENT_EXTENTS_PLAN_H
#define RGKV_CLIENT_EXTENTS_PLAN_H

#include "rows/extent_map.h"

#define EXTENT_READS_MAX 32u /* In flight, each in a *slot* with a buffer. The node serves additional reads. */
#define PLAN_PARTS_MAX 128u
#define PLAN_BUFFER_BYTES (1280u << 10) /* A read of DATA_BYTES_MAX, with the headers between its extents. */
/* Only the first LARGE_SLOTS slots take plans above SMALL_PLAN_BYTES, so the buffers use at most 24 MiB. */
#define LARGE_SLOTS 16u
#define SMALL_PLAN_BYTES (256u << 10)
#define PLAN_ALIGN_BYTES 4096u /* For O_DIRECT. */

/* One read from the disk. It is aligned, so it may pass the end of the segment. */
struct plan_run {
    uint32_t segment, offset, len;
    uint32_t at; /* In the buffer. */
};

struct plan_part {
    uint32_t at, extent_len; /* An extent in the buffer. */
    uint32_t skip, len;      /* The wanted bytes of that extent. */
    uint32_t to;             /* Where those bytes go in the result of the read. */
    uint64_t checksum;
};

struct extent_plan {
    struct map_source source;
    unsigned n_runs, n_parts;
    struct plan_run runs[PLAN_PARTS_MAX];
    struct plan_part parts[PLAN_PARTS_MAX]; /* In the order of the file. */
};

/* Appends `len` bytes of the piece, after its first `skip`, for the offset `to` of the result. False: the plan is too
 * large, and must be discarded. */
MUST_USE bool extent_plan_add(struct extent_plan *p, const struct map_piece *piece, uint32_t skip, uint32_t len,
                              uint32_t to);
/* Takes the reply to a mixed read (rows/extent_map.h) of `len` bytes: copies the bytes that it has into `result`, and
 * adds its pieces to the plan. False: the reply is malformed, or the plan is too large. */
MUST_USE bool extent_plan_take_mixed(struct extent_plan *p, struct bytes reply, uint8_t *result, size_t len);
uint32_t extent_plan_buffer_bytes(const struct extent_plan *p); /* The part of the buffer that the plan uses. */
MUST_USE bool extent_plan_verify(const struct extent_plan *p, const uint8_t *buffer); /* Checks all checksums. */
void extent_plan_gather(const struct extent_plan *p, const uint8_t *buffer, uint8_t *result);

#endif
