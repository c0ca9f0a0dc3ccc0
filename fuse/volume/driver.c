#include "fuse/volume/driver.h"

#include <malloc.h>
#include <stdio.h>
#include <unistd.h>

#include "base/quote.h"
#include "fuse/host/option_slips.h"
#include "fuse/virtual/control/events.h"
#include "fuse/volume/caches.h"
#include "fuse/volume/request.h"
#include "fuse/volume/setid.h"
#include "kv/lock/protocol.h"
#include "loop/notify.h"

#define WAKEUP_MS 10u
#define HEAP_KEPT_BYTES (12 << 20)     /* The blocks that one reader prefetches, and their replies. */
#define HEAP_BLOCK_BYTES_MAX (2 << 20) /* A larger one gets a mapping of its own. */

static struct volume_status status_of(const struct mount *m)
{
    return volume_status(m->volume->volume, mount_boot_us());
}

uint64_t volume_driver_token(const struct mount *m) { return status_of(m).token; }
uint64_t volume_driver_queued(const struct mount *m) { return status_of(m).queued; }
uint64_t volume_driver_stored(const struct mount *m) { return status_of(m).stored; }

static void put_name(const struct mount *m, struct buf *out)
{
    buf_printf(out, "volume ");
    quote_name(out, bytes_str(m->options->volume));
}

/* ---- effects ---- */

static void report_loss(struct volume_mount *vm, const char *why)
{
    struct mount *m = vm->m;
    struct buf sentence = {0};
    put_name(m, &sentence);
    buf_printf(&sentence, " is lost: %s; stop its programs, unmount it, and mount it again", why);
    m->volume_loss = mem_strdup(buf_string(&sentence));
    buf_release(&sentence);
    mount_record(m, "volume", EIO, m->volume_loss);
    (void)fprintf(stderr, "rgkvfs: %s\n", m->volume_loss);
    notify_systemd_failure(EIO, m->volume_loss);
    if (m->events)
        events_add(m->events, m->volume_loss);
    caches_drop_all(vm);
}

/* The caches are dropped before any call learns of the loss. */
static void check_for_loss(struct volume_mount *vm)
{
    struct volume_status status = status_of(vm->m);
    if (status.state == VOLUME_LOST && !vm->m->volume_loss)
        report_loss(vm, status.why);
}

static void carry_out(struct volume_mount *vm, const struct volume_effect *e)
{
    switch (e->kind) {
    case VOLUME_SEND:
        vm->m->stats.round_trips++;
        vm->m->stats.commits += e->request.op == KV_VOLUME_BATCH;
        net_driver_submit(&vm->driver, e->id, &e->request, e->timeout_us);
        break;
    case VOLUME_DONE:
        if (e->result.err)
            check_for_loss(vm);
        request_resume(e->tag, &e->result);
        break;
    case VOLUME_EVICT:
        caches_evict(vm, e);
        break;
    case VOLUME_CHANGED:
        check_for_loss(vm);
        break;
    case VOLUME_APPLIED:
        caches_drop_changed(vm, e->call);
        break;
    }
}

static bool take_turn(void *arg)
{
    struct volume_mount *vm = arg;
    bool any = false;
    if (vm->cache_bytes != vm->m->options->cache_bytes) { /* A remount has changed it. */
        vm->cache_bytes = vm->m->options->cache_bytes;
        volume_set_cache(vm->volume, vm->cache_bytes);
    }
    for (struct volume_effect e; volume_next(vm->volume, mount_boot_us(), &e); any = true)
        carry_out(vm, &e);
    return any;
}

static void replied(void *arg, uint64_t id, const struct client_effect *e)
{
    volume_replied(((struct volume_mount *)arg)->volume, id, e, mount_boot_us());
}

static uint64_t deadline_us(void *arg) { return volume_deadline_us(((struct volume_mount *)arg)->volume); }

/* ---- the start ---- */

/* By default the heap shrinks after each few replies, and then each page of the next ones costs a fault. */
static void keep_heap(void)
{
    (void)mallopt(M_TRIM_THRESHOLD, HEAP_KEPT_BYTES);
    (void)mallopt(M_MMAP_THRESHOLD, HEAP_BLOCK_BYTES_MAX);
}

bool volume_driver_may_create(const struct options *o)
{
    return options_choice(o, "nocreate", NULL) <= 0 && !option_slip_in(o->volume);
}

struct volume_directory volume_driver_new_directory(const struct mount *m)
{
    return (struct volume_directory){.mode = 0755,
                                     .uid = m->uid,
                                     .gid = m->gid,
                                     .is_private = options_choice(m->options, "private=false", NULL) <= 0};
}

void volume_driver_start(struct mount *m, bool evict)
{
    static const struct net_driver_hooks hooks = {.turn = take_turn, .replied = replied, .deadline_us = deadline_us};
    char host[LOCK_HOST_BYTES_MAX + 1] = "";
    (void)gethostname(host, sizeof host - 1);
    const struct volume_directory dir = volume_driver_new_directory(m);
    const struct volume_options o = {.name = m->options->volume,
                                     .host = host,
                                     .mode = dir.mode,
                                     .uid = dir.uid,
                                     .gid = dir.gid,
                                     .creates_private = dir.is_private,
                                     .now_ns = mount_wall_ns(),
                                     .wait_us = m->options->wait_us,
                                     .evict = evict,
                                     .must_exist = !volume_driver_may_create(m->options),
                                     .cache_bytes = m->options->cache_bytes};
    keep_heap();
    struct volume_mount *vm = m->volume = mem_alloc(sizeof *vm);
    *vm = (struct volume_mount){.m = m, .cache_bytes = o.cache_bytes};
    vm->volume = volume_new(net_client_mutable_engine(m->client), &o, mount_boot_us());
    uv_timer_init(m->loop, &vm->wakeup);
    net_client_drive(m->client, &vm->driver, &hooks, vm);
}

static void wake(uv_timer_t *timer) {}

/* The volume's turn comes just before the loop sleeps, so a timer has to end that sleep. */
static void run_loop_once(struct mount *m)
{
    uv_timer_start(&m->volume->wakeup, wake, WAKEUP_MS, WAKEUP_MS);
    uv_run(m->loop, UV_RUN_ONCE);
    uv_timer_stop(&m->volume->wakeup);
}

static void print_wait(const struct mount *m, const char *why)
{
    struct buf line = {0};
    put_name(m, &line);
    if (m->options->wait_us == WAIT_FOREVER)
        buf_printf(&line, ": %s; waiting", why);
    else
        buf_printf(&line, ": %s; waiting for up to %llu s", why, (unsigned long long)(m->options->wait_us / 1000000));
    (void)fprintf(stderr, "rgkvfs: %s\n", buf_string(&line));
    buf_release(&line);
}

bool volume_driver_take(struct mount *m, void (*waiting)(void *arg, const char *obstacle), void *arg, struct buf *why)
{
    struct volume_status status;
    bool printed = false;
    while ((status = status_of(m)).state == VOLUME_TAKING) {
        if (*status.why && !printed && m->options->wait_us)
            print_wait(m, status.why);
        printed |= *status.why != '\0';
        if (waiting)
            waiting(arg, status.why);
        run_loop_once(m);
    }
    if (status.state == VOLUME_OWNED || status.state == VOLUME_UNCONFIRMED)
        return true;
    put_name(m, why);
    buf_printf(why, ": %s", status.why);
    return false;
}

/* ---- the end ---- */

void volume_driver_stop(struct mount *m) { volume_stop(m->volume->volume); }
void volume_driver_retry_release(struct mount *m, bool retries) { volume_retry_release(m->volume->volume, retries); }

bool volume_driver_has_stopped(const struct mount *m)
{
    enum volume_state state = status_of(m).state;
    return state == VOLUME_RELEASED || state == VOLUME_LOST || state == VOLUME_REFUSED;
}

void volume_driver_give_back(struct mount *m)
{
    volume_driver_stop(m);
    while (!volume_driver_has_stopped(m))
        run_loop_once(m);
}

bool volume_driver_ended_well(const struct mount *m, struct buf *why)
{
    struct volume_status status = status_of(m);
    bool lost = status.state == VOLUME_LOST, queued = status.stored < status.queued;
    if (!lost && !queued)
        return true;
    put_name(m, why);
    if (lost)
        buf_printf(why, " was lost: %s", status.why);
    else
        buf_printf(why, " has ended before the cluster confirmed all changes");
    if (queued)
        buf_printf(why, "; the newest changes, which no program had synced, may be missing");
    return false;
}

bool volume_driver_has_released(const struct mount *m, struct buf *why)
{
    struct volume_status status = status_of(m);
    if (status.state == VOLUME_RELEASED && !*status.why)
        return true;
    put_name(m, why);
    buf_printf(why, " is stored, but %s; shared mounts may be unable to write until you mount or evict the volume",
               status.state == VOLUME_RELEASED ? status.why : "the release is not confirmed");
    return false;
}

void volume_driver_free(struct mount *m)
{
    volume_free(m->volume->volume);
    writers_release(&m->volume->writers);
    dir_streams_release(&m->volume->dir_streams);
    mem_free(m->volume);
    mem_free(m->volume_loss);
}

/* ---- an upgrade in place ---- */

void volume_driver_archive(struct archive *a, struct mount *m)
{
    struct volume_mount *vm = m->volume;
    ARCHIVE_PART(a, 1, volume_archive, vm->volume);
    writers_archive(a, 2, &vm->writers);
    if (m->volume_loss || archive_has(a, 3))
        archive_string(a, 3, &m->volume_loss);
    ARCHIVE_PART(a, 4, dir_streams_archive, &vm->dir_streams);
}
