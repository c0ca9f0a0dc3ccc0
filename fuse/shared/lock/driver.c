#include "fuse/shared/lock/driver.h"

#include <unistd.h>

#include "fuse/shared/lock/file.h"
#include "fuse/shared/lock/flush.h"
#include "fuse/shared/lock/lanes.h"
#include "fuse/shared/lock/refresh.h"
#include "fuse/shared/lock/report.h"
#include "fuse/shared/lock/takers.h"
#include "kv/lock/protocol.h"
#include "net/net_driver.h"

#define FLUSH_CHECK_US 10000u /* A flush stops waiting for a group that is down, which only a timer can notice. */

struct lock_wait {
    uint64_t id;
    struct call *call;
    lock_then *then;
};

struct lock_driver {
    struct mount *m;
    struct net_driver driver;
    struct lock_flush *flushes;
    struct lock_wait *spare; /* The tag of the next call, so that an immediate result allocates nothing. */
    bool stopped;
};

/* ---- effects ---- */

static void wait_end(struct lock_wait *w, struct lock_result r)
{
    struct lock_wait over = *w;
    mem_free(w);
    over.call->cancel = NULL;
    over.call->waits = NULL;
    over.then(over.call, &r);
}

/* The kernel must not serve the file from its pages any more. */
static void lost(struct lock_driver *d, const struct locker_effect *e)
{
    const struct inode *n = inode_of_file(&d->m->inodes, e->ino);
    lock_report_loss(d->m, e);
    if (n && !d->m->stopping) {
        struct notifier *lane = notifier_lane(d->m->notifier, shard_of_node(d->m, n));
        refresh_pages(lane, n);
        notifier_send(lane, NULL, NULL);
    }
}

static void carry_out(struct lock_driver *d, const struct locker_effect *e)
{
    switch (e->kind) {
    case LOCKER_DONE:
        wait_end(e->tag, e->result);
        break;
    case LOCKER_SUBMIT:
        net_driver_submit(&d->driver, e->id, e->request, e->timeout_us);
        break;
    case LOCKER_FLUSH:
        lock_flush_begin(d->m, &d->flushes, e);
        break;
    case LOCKER_LOST:
        lost(d, e);
        break;
    case LOCKER_DRAIN:
        locker_drained(d->m->locker, lock_flush_oldest_stamp(d->m));
        break;
    }
}

static bool take_turn(void *arg)
{
    struct lock_driver *d = arg;
    bool any = false;
    for (struct locker_effect e; locker_next(d->m->locker, &e); any = true)
        carry_out(d, &e);
    return lock_flush_advance(&d->flushes) || any;
}

/* ---- inputs ---- */

static uint64_t deadline_us(void *arg)
{
    const struct lock_driver *d = arg;
    uint64_t at_us = locker_deadline_us(d->m->locker);
    return d->flushes ? MIN(at_us, mount_boot_us() + FLUSH_CHECK_US) : at_us;
}

static struct locker *locker_of(const struct lock_driver *d) { return d->m->locker; }
static void tick(void *arg) { locker_tick(locker_of(arg), mount_boot_us()); }

static void replied(void *arg, uint64_t id, const struct client_effect *e)
{
    locker_replied(locker_of(arg), id, e, mount_boot_us());
}

static void notice(void *arg, struct bytes statuses) { locker_notice(locker_of(arg), statuses, mount_boot_us()); }

/* ---- calls ---- */

struct lock_wait *lock_driver_call(struct mount *m, struct lock_call *q, struct lock_result *ret_r)
{
    struct lock_driver *d = m->shared->lock_driver;
    struct lock_wait *w = d->spare;
    q->tag = w;
    locker_set_timeout(m->locker, m->options->timeout_us); /* A remount may have changed it. */
    w->id = locker_call(m->locker, q, mount_boot_us(), ret_r);
    if (!w->id)
        return NULL;
    d->spare = mem_zalloc(sizeof *d->spare);
    return w;
}

/* A call that has ended already gets its result in the next turn. */
static void wait_cancel(struct call *c)
{
    struct lock_wait *w = c->waits;
    if (locker_cancel(c->m->locker, w->id, mount_boot_us()))
        wait_end(w, (struct lock_result){.err = EINTR});
}

void lock_driver_wait(struct lock_wait *w, struct call *c, lock_then *then)
{
    ASSERT(!c->cancel);
    w->call = c;
    w->then = then;
    c->cancel = wait_cancel;
    c->waits = w;
}

bool lock_driver_is_waiting(const struct call *c) { return c->cancel == wait_cancel; }

/* ---- start and end ---- */

void lock_driver_start(struct mount *m)
{
    static const struct net_driver_hooks hooks = {take_turn, replied, notice, deadline_us, tick};
    char host[LOCK_HOST_BYTES_MAX + 1] = "";
    (void)gethostname(host, sizeof host - 1);
    struct lock_driver *d = mem_zalloc(sizeof *d);
    *d = (struct lock_driver){.m = m, .spare = mem_zalloc(sizeof *d->spare)};
    m->shared->lock_driver = d;
    m->locker = locker_new(&(struct locker_options){.engine = net_client_engine(m->client),
                                                    .host = host,
                                                    .timeout_us = m->options->timeout_us});
    net_client_drive(m->client, &d->driver, &hooks, d);
}

static bool waits_for_lock(struct call *c) { return lock_driver_is_waiting(c); }

/* A program that still holds a lock may still be running. Its lease must expire, which gives it time to stop. */
void lock_driver_stop(struct mount *m)
{
    struct locker_stats stats;
    calls_end(m, waits_for_lock, call_abort);
    locker_stats(m->locker, &stats);
    m->shared->lock_driver->stopped = !stats.held;
    if (m->shared->lock_driver->stopped)
        locker_stop(m->locker, mount_boot_us());
}

bool lock_driver_has_stopped(const struct mount *m)
{
    return !m->shared->lock_driver->stopped || locker_is_idle(m->locker);
}

void lock_driver_close(struct mount *m) { lock_flush_forget(&m->shared->lock_driver->flushes); }

void lock_driver_free(struct mount *m)
{
    locker_free(m->locker);
    lock_takers_free(m->shared->refresh.takers);
    mem_free(m->shared->lock_driver->spare);
    mem_free(m->shared->lock_driver);
}
