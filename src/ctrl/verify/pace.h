/* Chooses the budgets of successive checks (P127). A check should hold its snapshots for PACE_CHECK_S, or for
 * PACE_SHORT_CHECK_S while a member's disk is short of space. */
#ifndef RGKV_CTRL_VERIFY_PACE_H
#define RGKV_CTRL_VERIFY_PACE_H

#include "ctrl/verify/compare.h"

#define PACE_CHECK_S 30u
#define PACE_SHORT_CHECK_S 2u

struct check_pace {            /* {0} gives the smallest budget. */
    uint64_t bytes;            /* Checked since the last repeated check. */
    uint64_t bytes_per_second; /* Of the slowest member in the last check. */
    uint64_t short_until_us;   /* Until then a disk counts as short. */
};

uint64_t pace_budget(const struct check_pace *p, uint64_t rate, uint64_t now_us); /* In bytes; never 0. */
void pace_note_reply(struct check_pace *p, const struct verify_reading *r, uint64_t now_us);
void pace_note_end(struct check_pace *p, const struct verify_readings *all);
static inline void pace_note_repeat(struct check_pace *p) { p->bytes = 0; }
/* True if the reading has held its snapshot too long, so that the check must be repeated with a smaller budget. That
 * never happens to a check with the smallest budget, so a run always advances. */
bool pace_is_overdue(const struct check_pace *p, const struct verify_check *check, const struct verify_reading *r,
                     uint64_t now_us);

#endif
