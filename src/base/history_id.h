/* The id of a history (P151). Each recovery of a group begins a new history; the first one has the id 0.
 *
 *     since FORMAT_HISTORIES    seconds since 1970 (32 bits) | random (32 bits)
 *     before                    seconds since 1970: a *clock id*, which two recoveries can share
 *
 * The random bits tell histories apart. The seconds only order them, and rise along a line of recoveries even if the
 * clock is behind. */
#ifndef RGKV_BASE_HISTORY_ID_H
#define RGKV_BASE_HISTORY_ID_H

#include "base/base.h"

#define HISTORY_RANDOM_BITS 32u
#define HISTORY_SECONDS_MIN (UINT64_C(1) << 24)           /* It puts each random id above all clock ids. */
#define HISTORY_CLOCK_S_MAX (UINT32_MAX - (UINT32_C(1) << 24)) /* It leaves seconds for later recoveries. */

static inline bool history_is_random(uint64_t id) { return id >> HISTORY_RANDOM_BITS >= HISTORY_SECONDS_MIN; }
/* True for a clock id. Two copies with the same one may still have different histories. */
static inline bool history_is_ambiguous(uint64_t id) { return id && !history_is_random(id); }
static inline uint64_t history_time_s(uint64_t id) { return history_is_random(id) ? id >> HISTORY_RANDOM_BITS : id; }

/* Returns a random id that exceeds `after` by more than one whole second. */
static inline uint64_t history_next(uint64_t after, uint64_t wall_s, uint32_t random)
{
    const uint64_t clock_s = history_is_random(after) ? wall_s : MAX(wall_s, after + 1);
    const uint64_t earliest_s = MAX((after >> HISTORY_RANDOM_BITS) + 2, HISTORY_SECONDS_MIN);
    return MAX(MIN(clock_s, (uint64_t)HISTORY_CLOCK_S_MAX), earliest_s) << HISTORY_RANDOM_BITS | random;
}

#endif
