#include "ctrl/verify/pace.h"

#define SMALLEST_BYTES (UINT64_C(16) << 20) /* Less would not be worth two log entries and a save. */
#define SPEED_MAX 1e12
#define OVERDUE_FACTOR 3u
#define SHORT_LASTS_US 300000000u /* Checks stay brief for this long after a disk was nearly full, or it refills. */
#define GROWTH_DIVISOR 4u         /* A restart loses at most this part of the work so far, also in a short run. */

static uint64_t target_s(const struct check_pace *p, uint64_t now_us)
{
    return now_us < p->short_until_us ? PACE_SHORT_CHECK_S : PACE_CHECK_S;
}

static uint64_t smallest_budget(uint64_t rate)
{
    return rate && rate < SMALLEST_BYTES / PACE_SHORT_CHECK_S ? rate * PACE_SHORT_CHECK_S : SMALLEST_BYTES;
}

uint64_t pace_budget(const struct check_pace *p, uint64_t rate, uint64_t now_us)
{
    uint64_t speed = rate ? MIN(rate, p->bytes_per_second) : p->bytes_per_second;
    uint64_t wanted = MIN(speed * target_s(p, now_us), p->bytes / GROWTH_DIVISOR);
    return MAX(wanted, smallest_budget(rate));
}

void pace_note_reply(struct check_pace *p, const struct verify_reading *r, uint64_t now_us)
{
    if (r->range.is_short)
        p->short_until_us = now_us + SHORT_LASTS_US;
}

void pace_note_end(struct check_pace *p, const struct verify_readings *all)
{
    uint64_t bytes = 0, held_us = 1;
    for (unsigned i = 0; i < all->n; i++) {
        bytes = MAX(bytes, all->of[i].bytes);
        held_us = MAX(held_us, all->of[i].range.held_us);
    }
    p->bytes += bytes;
    p->bytes_per_second = (uint64_t)MIN((double)bytes * 1e6 / (double)held_us, SPEED_MAX);
}

bool pace_is_overdue(const struct check_pace *p, const struct verify_check *check, const struct verify_reading *r,
                     uint64_t now_us)
{
    return r->state == READING_RUNS && !verify_end_is_set(&r->range.end) &&
           check->budget > smallest_budget(check->rate) &&
           r->range.held_us > OVERDUE_FACTOR * target_s(p, now_us) * 1000000u;
}
