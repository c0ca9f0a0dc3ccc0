#include "fuse/shared/open/commit_timer.h"

#include "fuse/core/call/park.h"
#include "fuse/shared/open/handle.h"

#define IDLE_CHECK_MS 200u /* Keep it unique: tests/tools/timers.c finds the timer by this period. */
#define WAITS_CHECK_MS 50u
#define PAUSE_US 1000000u
#define CREATION_US 600000u /* Leaves time for the next check and the commit: a new file exists within a second. */

bool commit_writer_pauses(const struct handle *h)
{
    bool uploads = h->pending.upload && multipart_busy(h->pending.upload);
    return !h->direct.writes && !uploads && mount_now_us(h->m) - h->dirty.touched_us >= PAUSE_US;
}

/* True if a buffered creation is old enough to be stored. An append in flight creates the file by itself. */
static bool creation_is_due(const struct handle *h, uint64_t now_us)
{
    return h->dirty.created && now_us - h->pending.since_us >= CREATION_US &&
           !(dirty_only_creates(h) && h->direct.writes);
}

/* Commits the writes of a writer that pauses, or a creation that is due. A truncation without writes stays buffered,
 * because other machines would otherwise see an empty file during `slow-command > f`. */
static void check_writes(struct handle *h, uint64_t now_us)
{
    if (handle_committing(h) || h->commit.failed || !handle_has_pending(h))
        return;
    if (h->pending.buffer.written && commit_writer_pauses(h)) {
        commit_publish(h);
        commit_soon(h);
    } else if (creation_is_due(h, now_us)) {
        commit_creation_soon(h);
    }
}

static struct handle *expired_hold(const struct mount *m, uint64_t now_us)
{
    struct handle *h = m->shared->holds;
    while (h && !(h->hold.state == HOLD_OPEN && h->hold.ends_us && h->hold.ends_us <= now_us))
        h = h->hold.next;
    return h;
}

void commit_end_holds(struct mount *m)
{
    for (struct handle *h; (h = expired_hold(m, UINT64_MAX));)
        commit_end_hold(h);
}

static void check_idle(uv_timer_t *timer)
{
    struct mount *m = timer->data;
    uint64_t now_us = mount_now_us(m);
    for (struct handle *h = m->shared->dirty, *next; h; h = next) {
        check_writes(handle_ref(h), now_us);
        next = h->dirty.next;
        handle_unref(h);
    }
}

static void check_waits(uv_timer_t *timer)
{
    struct mount *m = timer->data;
    for (struct handle *h; (h = expired_hold(m, mount_now_us(m)));)
        commit_end_hold(h);
    park_check(m); /* A reader may wait for a writer's pause. */
    calls_time_out(m);
    if (m->shared->dirty || m->shared->holds)
        return;
    uv_timer_stop(&m->shared->idle);
    uv_timer_stop(timer);
}

void commit_when_idle(struct handle *h)
{
    struct shared_mount *s = h->m->shared;
    dirty_update_lists(h);
    if ((!s->dirty && !s->holds) || uv_is_active((uv_handle_t *)&s->waits_timer))
        return;
    uv_timer_start(&s->idle, check_idle, IDLE_CHECK_MS, IDLE_CHECK_MS);
    uv_timer_start(&s->waits_timer, check_waits, WAITS_CHECK_MS, WAITS_CHECK_MS);
}

void commit_schedule(struct handle *h, const struct call *c)
{
    users_set_writer(&h->users, call_thread(c));
    h->dirty.mtime_ns = mount_wall_ns();
    h->dirty.is_time_shown = false;
    h->dirty.touched_us = mount_now_us(h->m);
    h->dirty.clear_suid |= c->clears_suid;
    h->dirty.mode = dirty_mode(h, c);
    deferred_written(&h->pending.deferred);
    h->pending.stamp = MIN(h->pending.stamp, c->stamp);
    if (!h->pending.since_us)
        h->pending.since_us = h->dirty.touched_us;
    h->commit.failed = RGKV_OK;
    commit_when_idle(h);
}
