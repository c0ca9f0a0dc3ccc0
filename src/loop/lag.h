/* How long the loop stood still: everything of one turn but the wait for events, seen by whoever waits for the loop. That is
 * work, blocking calls, and time without a processor.
 *
 * How much of that the thread computed is told beside it: a long turn with little work had no processor (a machine with too
 * much to do, or the guest of one), or waited in a call that blocks (a defect).
 *
 * lag_woke is called in a check callback, just after the loop has waited, and lag_turn at the end of a prepare callback, just before it waits
 * again. (UV_METRICS_IDLE_TIME would tell the same, but makes libuv ask the system twice for events in each turn.) */
#ifndef RGKV_LOOP_LAG_H
#define RGKV_LOOP_LAG_H

#include <uv.h>

#include "base/base.h"

#define LAG_WINDOW_US 10000000u

/* In microseconds. */
struct lag_time {
    uint64_t stood_us;
    uint64_t worked_us;            /* processor time of the thread (CLOCK_THREAD_CPUTIME_ID) */
};

struct lag {
    uv_loop_t *loop;
    uint64_t woke_us;                  /* when the last wait ended, to the millisecond */
    uint64_t cpu_at_us, cpu_ns;        /* processor time, as it was then */
    uint64_t window_us;                /* when the current window began */
    struct lag_time longest, before;   /* of it and of the one before; each number is a maximum of its own */
};

void lag_init(struct lag *l, uv_loop_t *loop);
void lag_woke(struct lag *l);
struct lag_time lag_turn(struct lag *l); /* of the turn that ended */
/* The longest turn and the most work of one turn of the last one to two windows. */
struct lag_time lag_longest(const struct lag *l);

#endif
