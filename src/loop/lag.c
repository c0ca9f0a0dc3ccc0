#include "loop/lag.h"

#include <time.h>

#define CPU_GAP_US 10000u /* the system is asked for processor time no more often: that takes longer than a short turn */

void lag_init(struct lag *l, uv_loop_t *loop) { *l = (struct lag){.loop = loop}; }

static uint64_t thread_cpu_ns(void)
{
    struct timespec t;
    int rc = clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
    ASSERT(rc == 0);
    return (uint64_t)t.tv_sec * 1000000000u + (uint64_t)t.tv_nsec;
}

static struct lag_time most(struct lag_time a, struct lag_time b)
{
    return (struct lag_time){.stood_us = MAX(a.stood_us, b.stood_us), .worked_us = MAX(a.worked_us, b.worked_us)};
}

static void window_turn(struct lag *l, uint64_t now_us)
{
    if (now_us - l->window_us < LAG_WINDOW_US)
        return;
    l->before = now_us - l->window_us < 2 * LAG_WINDOW_US ? l->longest : (struct lag_time){0};
    l->longest = (struct lag_time){0};
    l->window_us = now_us;
}

/* The loop's clock was set when the wait ended, before any callback. */
void lag_woke(struct lag *l) { l->woke_us = uv_now(l->loop) * 1000; }

struct lag_time lag_turn(struct lag *l)
{
    uint64_t now_us = uv_hrtime() / 1000;
    struct lag_time turn = {.stood_us = l->woke_us && now_us > l->woke_us ? now_us - l->woke_us : 0};
    if (now_us - l->cpu_at_us >= CPU_GAP_US) {
        uint64_t cpu_ns = thread_cpu_ns();
        turn.worked_us = l->cpu_at_us ? MIN((cpu_ns - l->cpu_ns) / 1000, turn.stood_us) : 0;
        l->cpu_ns = cpu_ns;
        l->cpu_at_us = now_us;
    }
    window_turn(l, now_us);
    l->longest = most(l->longest, turn);
    return turn;
}

struct lag_time lag_longest(const struct lag *l) { return most(l->longest, l->before); }
