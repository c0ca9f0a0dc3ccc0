/* A thread that runs a loop while the loop's own thread waits for a disk.
 *
 * Giving a job to another thread takes two wake-ups, one there and one back. On an idle processor each costs 10 to 30 us, which is as much as a read
 * from the page cache, and a third of a quick fdatasync. So the loop's thread does such a job itself. The standby sleeps meanwhile, and wakes only if
 * the loop has an event or a timer. So a job that hangs delays only the requests that need it.
 *
 *     loop's thread   uv_run ──▶ standby_cover: work() ─────────────────────▶ uv_run
 *     standby                                  event ─▶ turn()   timer ─▶ turn()
 *
 * The two threads never run the loop at the same time, and each sees what the other wrote. */
#ifndef RGKV_LOOP_STANDBY_H
#define RGKV_LOOP_STANDBY_H

#include <uv.h>

struct standby;

/* `turn` runs the loop once and does not wait (UV_RUN_NOWAIT). The thread has the caller's priority. NULL: the system gives no thread or descriptor. */
struct standby *standby_new(uv_loop_t *loop, void (*turn)(void *arg), void *arg);
/* On the loop's thread, outside uv_run: calls `work`, which must not touch the loop. Returns when `work` and a turn that has begun have ended. */
void standby_cover(struct standby *s, void (*work)(void *arg), void *arg);
void standby_free(struct standby *s); /* NULL is fine */

#endif
