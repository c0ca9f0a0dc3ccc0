/* The volume and the mirror are pumped by the cluster's client, so they run whenever its loop does. */
#include "fuse/catalog/mirror.h"

#include <unistd.h>

#include "client/mirror/mirror.h"
#include "client/volume/queue.h"
#include "kv/volume/protocol.h"
#include "loop/clock.h"
#include "net/net_driver.h"

#define VOLUME_CACHE_BYTES (32u << 20)
#define DIFFERENCES_BYTES (16u << 20)
#define REPORT_US 200000u
#define FROZEN_US (5 * REPORT_US)           /* A longer turn of the loop means that the process was stopped. */
#define OWNER_CHECK_US 2000000u             /* The store has logged the silence of a dead owner by then. */
#define DEAD_OWNER_US (2 * LEASE_EXPIRY_US) /* The longest wait for an owner's lease to end. */

struct listener {
    void (*counted)(void *arg, uint64_t names);          /* It may be NULL. */
    void (*report)(void *arg, const struct progress *p); /* NULL unless the mirror is being applied. */
    void *counted_arg, *report_arg;
    struct progress_meter meter;
    uint64_t due_us;
};

struct mirror_target {
    struct cluster *cluster;
    struct net_driver driver; /* The volume's requests have even ids, and the mirror's odd ones. */
    uv_timer_t wakeup;
    struct volume *volume;
    struct mirror *mirror;       /* Between two calls: NULL, or with a finished survey. */
    struct mirror_source source; /* Of `mirror`, without its name. */
    uint64_t n_reads;            /* The requests of all mirrors. */
    uint64_t earlier_reads;      /* Those of earlier mirrors, whose replies are ignored. */
    struct listener listener;
    const volatile sig_atomic_t *stop; /* It may be NULL. */

    bool (*has_ended)(const struct mirror_target *t); /* NULL unless the loop runs for this target. */
    uint64_t advanced_us;                             /* The time of the last result. */
    uint64_t stored;                                  /* volume_status.stored at that time. */
    bool stalled;                                     /* A wait has failed, so the release does not wait again. */
    struct {
        bool done;
        enum rgkv_err err;
        struct buf *data;
    } call;
};

static int64_t wall_ns(void) { return (int64_t)clock_wall_us() * 1000; }
static struct volume_status status_of(const struct mirror_target *t)
{
    return volume_status(t->volume, clock_boot_us());
}

static void drop_mirror(struct mirror_target *t)
{
    mirror_free(t->mirror);
    t->mirror = NULL;
    t->earlier_reads = t->n_reads;
}

/* ---- pumping ---- */

static void call_done(struct mirror_target *t, const struct volume_result *r)
{
    t->call.done = true;
    t->call.err = r->err;
    if (t->call.data && !r->err)
        buf_set(t->call.data, r->data);
}

static void carry_out(struct mirror_target *t, const struct volume_effect *e)
{
    if (e->kind == VOLUME_SEND)
        net_driver_submit(&t->driver, e->id * 2, &e->request, e->timeout_us);
    if (e->kind != VOLUME_DONE)
        return;
    t->advanced_us = clock_boot_us();
    if (e->tag == t)
        call_done(t, &e->result);
    else
        mirror_call_done(e->tag, &e->result);
}

static bool take_turn(void *arg)
{
    struct mirror_target *t = arg;
    bool any = false;
    for (struct mirror_request r; t->mirror && mirror_next(t->mirror, clock_boot_us(), wall_ns(), &r); any = true)
        net_driver_submit(&t->driver, ++t->n_reads * 2 + 1, &r.kv, 0);
    for (struct volume_effect e; volume_next(t->volume, clock_boot_us(), &e); any = true)
        carry_out(t, &e);
    if (t->has_ended && t->has_ended(t))
        uv_stop(&t->cluster->loop);
    return any;
}

static void replied(void *arg, uint64_t id, const struct client_effect *e)
{
    struct mirror_target *t = arg;
    if (id % 2 == 0) {
        volume_replied(t->volume, id / 2, e, clock_boot_us());
    } else if (id / 2 > t->earlier_reads) {
        t->advanced_us = clock_boot_us();
        mirror_replied(t->mirror, id / 2 - t->earlier_reads, e);
    }
}

static uint64_t deadline_us(void *arg) { return volume_deadline_us(((struct mirror_target *)arg)->volume); }

/* ---- waiting ---- */

/* True after a timeout without progress. A confirmed owner waits longer, so that its queue can report full disks. */
static bool has_stalled(struct mirror_target *t)
{
    const struct volume_status s = status_of(t);
    if (s.stored != t->stored)
        t->advanced_us = clock_boot_us();
    t->stored = s.stored;
    return clock_boot_us() - t->advanced_us >
           t->cluster->timeout_us + (s.state == VOLUME_OWNED ? QUEUE_NO_SPACE_US : 0);
}

static void report_progress(struct mirror_target *t)
{
    struct listener *l = &t->listener;
    uint64_t now_us = clock_now_us();
    if (!t->mirror || (now_us < l->due_us && !t->has_ended(t)))
        return;
    const struct mirror_status s = mirror_status(t->mirror);
    l->due_us = now_us + REPORT_US;
    if (l->counted && s.surveys)
        l->counted(l->counted_arg, s.cost.files);
    if (!l->report || s.surveys)
        return;
    progress_meter_update(&l->meter, s.done_bytes, now_us);
    const struct progress p = progress_of(s.done_bytes, s.cost.total_bytes, l->meter.bytes_per_second);
    l->report(l->report_arg, &p);
}

static void wake(uv_timer_t *timer) {}

static enum rgkv_err wait_until(struct mirror_target *t, bool (*has_ended)(const struct mirror_target *t),
                                struct buf *why)
{
    uint64_t turn_us = t->advanced_us = clock_boot_us();
    t->has_ended = has_ended;
    uv_timer_start(&t->wakeup, wake, REPORT_US / 1000, REPORT_US / 1000);
    while (!has_ended(t) && !t->stalled) {
        uv_run(&t->cluster->loop, UV_RUN_ONCE);
        report_progress(t);
        if (clock_boot_us() - turn_us > FROZEN_US) /* The process was stopped: restart the timeout. */
            t->advanced_us = clock_boot_us();
        turn_us = clock_boot_us();
        t->stalled = !has_ended(t) && has_stalled(t);
    }
    uv_timer_stop(&t->wakeup);
    t->has_ended = NULL;
    buf_clear(why);
    if (status_of(t).state == VOLUME_LOST)
        return FAILURE(why, RGKV_FENCED, "its ownership has ended: %s", status_of(t).why);
    return t->stalled ? FAILURE(why, RGKV_UNREACHABLE, "the cluster does not answer") : RGKV_OK;
}

/* ---- the ownership ---- */

static bool take_has_ended(const struct mirror_target *t) { return status_of(t).state != VOLUME_TAKING; }
static bool volume_has_ended(const struct mirror_target *t) { return status_of(t).state >= VOLUME_REFUSED; }

static void free_target(uv_handle_t *timer) { mem_free(timer->data); }

static void target_free(struct mirror_target *t)
{
    net_driver_stop(&t->driver);
    volume_free(t->volume);
    uv_close((uv_handle_t *)&t->wakeup, free_target);
}

static enum rgkv_err take_once(struct cluster *c, const struct volume_options *o, struct mirror_target **ret_t,
                               struct buf *why)
{
    static const struct net_driver_hooks hooks = {.turn = take_turn, .replied = replied, .deadline_us = deadline_us};
    struct mirror_target *t = mem_alloc(sizeof *t);
    *t = (struct mirror_target){.cluster = c};
    t->volume = volume_new(net_client_mutable_engine(c->client), o, clock_boot_us());
    uv_timer_init(&c->loop, &t->wakeup);
    t->wakeup.data = t;
    net_client_drive(c->client, &t->driver, &hooks, t);
    enum rgkv_err err = wait_until(t, take_has_ended, why);
    const struct volume_status s = status_of(t);
    if (!err && s.state == VOLUME_REFUSED)
        err = FAILURE(why, rgkv_err_errno(s.err) == ETIMEDOUT ? RGKV_UNREACHABLE : s.err, "%s", s.why);
    if (err)
        target_free(t);
    else
        *ret_t = t;
    return err;
}

static bool owner_is_alive(struct cluster *c, const char *name)
{
    struct buf why = {0};
    struct volume_entry e;
    enum rgkv_err err = cluster_ask_kv(c, (struct kv_request){.op = KV_VOLUME_STAT, .key = bytes_str(name)}, &why);
    struct reader r = reader_of(buf_bytes(&c->reply.data));
    buf_release(&why);
    return err || !volume_entry_next(&r, &e) || (e.token && !e.silence_us);
}

enum rgkv_err mirror_take(struct cluster *c, const char *name, bool for_rollback, struct mirror_target **ret_t,
                          struct buf *why)
{
    char host[LOCK_HOST_BYTES_MAX + 1] = "";
    (void)gethostname(host, sizeof host - 1);
    const struct volume_options o = {.name = name,
                                     .host = host,
                                     .now_ns = wall_ns(),
                                     .wait_us = OWNER_CHECK_US,
                                     .cache_bytes = VOLUME_CACHE_BYTES,
                                     .must_exist = true,
                                     .for_rollback = for_rollback};
    uint64_t end_us = clock_boot_us() + DEAD_OWNER_US;
    enum rgkv_err err;
    do
        err = take_once(c, &o, ret_t, why);
    while (err == RGKV_OWNED && clock_boot_us() < end_us && !owner_is_alive(c, name));
    return err;
}

uint64_t mirror_root(const struct mirror_target *t) { return volume_root(t->volume); }

enum rgkv_err mirror_release(struct mirror_target *t, struct buf *why)
{
    struct buf unheard = {0};
    if (!t)
        return RGKV_OK;
    drop_mirror(t);
    volume_stop(t->volume);
    enum rgkv_err err = wait_until(t, volume_has_ended, why ? why : &unheard);
    target_free(t);
    buf_release(&unheard);
    return err;
}

/* ---- single calls ---- */

static bool call_has_ended(const struct mirror_target *t) { return t->call.done; }

static enum rgkv_err call_once(struct mirror_target *t, struct volume_call *call, struct buf *data, struct buf *why)
{
    struct volume_result r;
    call->ino = call->ino ? call->ino : mirror_root(t);
    call->now_ns = wall_ns();
    t->call.done = false;
    t->call.data = data;
    if (volume_call(t->volume, call, t, clock_boot_us(), &r))
        call_done(t, &r);
    enum rgkv_err err = wait_until(t, call_has_ended, why);
    if (!t->call.done)
        volume_cancel(t->volume, t, &r);
    return err || !t->call.err ? err : FAILURE(why, t->call.err, "%s", rgkv_err_sentence(t->call.err));
}

enum rgkv_err mirror_call(struct mirror_target *t, struct volume_call call, struct buf *data, struct buf *why)
{
    enum rgkv_err err = call_once(t, &call, data, why);
    return err ? err : call_once(t, &(struct volume_call){.op = VOLUME_SYNC}, NULL, why);
}

/* ---- the walk ---- */

void mirror_stop_on(struct mirror_target *t, const volatile sig_atomic_t *stop) { t->stop = stop; }
static bool must_stop(const struct mirror_target *t) { return t->stop && *t->stop; }

static bool mirror_rests(const struct mirror_target *t)
{
    return mirror_status(t->mirror).state != MIRROR_WORKING || volume_has_ended(t) || must_stop(t);
}

static enum rgkv_err run_mirror(struct mirror_target *t, struct buf *why)
{
    enum rgkv_err err = wait_until(t, mirror_rests, why);
    const struct mirror_status s = mirror_status(t->mirror);
    if (!err && s.err)
        err = FAILURE(why, s.err, "%s", s.why);
    if (!err && s.state != MIRROR_EQUAL && must_stop(t))
        err = FAILURE(why, RGKV_CANCELLED, "the command was interrupted");
    if (err)
        drop_mirror(t);
    return err;
}

/* The last survey is used again, because only this target changes the volume. */
static enum rgkv_err survey(struct mirror_target *t, const struct mirror_source *source, struct buf *why)
{
    if (t->source.fs_snapshot != source->fs_snapshot || t->source.ino != source->ino)
        drop_mirror(t);
    t->source = (struct mirror_source){.fs_snapshot = source->fs_snapshot, .ino = source->ino};
    if (!t->mirror)
        t->mirror = mirror_new(t->volume, source, DIFFERENCES_BYTES);
    return run_mirror(t, why);
}

void mirror_on_names(struct mirror_target *t, void (*counted)(void *arg, uint64_t names), void *arg)
{
    t->listener.counted = counted;
    t->listener.counted_arg = arg;
}

enum rgkv_err mirror_estimate(struct mirror_target *t, const struct mirror_source *source, struct mirror_cost *ret_cost,
                              struct buf *why)
{
    enum rgkv_err err = survey(t, source, why);
    if (!err)
        *ret_cost = mirror_status(t->mirror).cost;
    return err;
}

enum rgkv_err mirror_walk(struct mirror_target *t, const struct mirror_source *source,
                          void (*report)(void *arg, const struct progress *p), void *arg, struct buf *why)
{
    enum rgkv_err err = survey(t, source, why);
    if (err)
        return err;
    t->listener.report = report;
    t->listener.report_arg = arg;
    mirror_apply(t->mirror);
    err = run_mirror(t, why);
    t->listener.report = NULL;
    drop_mirror(t);
    return err;
}
