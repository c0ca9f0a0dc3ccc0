#include "fuse/shared/inotify/finder.h"

#include <signal.h>
#include <stdio.h>

#include "fuse/core/caller/proc.h"
#include "fuse/shared/inotify/visits.h"

#define SOON_US 10000u
#define RESCAN_US 1000000u
#define AUDIT_US 5000000u
#define EXPECT_US 2000000u /* From a probe until its watch must show in /proc. */
#define SWEEP_US 2000000u
#define SWEEP_SPAN_US 60000000u
#define REST_FACTOR 100u /* Each kind of scan takes at most 1 % of a processor. */
#define NEVER UINT64_MAX

enum scan_kind { SCAN_SOON, SCAN_TICK, SCAN_AUDIT, SCAN_FULL, SCAN_KINDS };

struct finder {
    uv_timer_t timer;
    struct mount *m;
    struct subscriptions *subscriptions;
    struct visits visits;
    struct tid_set watchers; /* Processes. */
    uint64_t due_us[SCAN_KINDS], rested_us[SCAN_KINDS];
    struct scan *scan;      /* Under way; or NULL. */
    struct tid_set threads; /* The callers that it is for. */
    enum scan_kind kind;
    uint64_t began_us;
    uint64_t used_us; /* About the time of the last request. */
    bool warned;      /* .ctrl/error has said that some watches cannot be found. */
};

static uint64_t start_of(const struct finder *f, enum scan_kind kind)
{
    return MAX(f->due_us[kind], f->rested_us[kind]);
}

static enum scan_kind next_kind(const struct finder *f)
{
    enum scan_kind next = SCAN_SOON;
    for (enum scan_kind kind = SCAN_SOON; kind < SCAN_KINDS; kind++)
        if (start_of(f, kind) < start_of(f, next))
            next = kind;
    return next;
}

static void begin_scan(uv_timer_t *timer);

static void set_timer(struct finder *f)
{
    uint64_t at_us = start_of(f, next_kind(f)), now_us = mount_now_us(f->m);
    if (!f->scan && at_us != NEVER)
        uv_timer_start(&f->timer, begin_scan, (at_us - MIN(at_us, now_us) + 999) / 1000, 0);
}

static void request(struct finder *f, enum scan_kind kind, uint64_t delay_us)
{
    uint64_t at_us = mount_now_us(f->m) + delay_us;
    if (at_us >= f->due_us[kind])
        return;
    f->due_us[kind] = at_us;
    set_timer(f);
}

/* The kernel sends no request for a path that it has cached. Unless it checks modes, it sends none for the directory in
 * which a path begins. */
static bool hides_watches(const struct mount *m)
{
    return m->options->cache_kernel || m->options->cache_s > 0 || !mount_kernel_checks_modes(m);
}

/* The intervals grow while the mount is unused. */
static void sweep(struct finder *f)
{
    uint64_t unused_us = mount_now_us(f->m) - f->used_us;
    if (hides_watches(f->m) && unused_us < SWEEP_SPAN_US + (uint64_t)(f->m->options->cache_s * 1e6))
        request(f, SCAN_FULL, MAX(SWEEP_US, unused_us / 2));
}

static void warn_once(struct finder *f, const char *cause)
{
    char sentence[320];
    if (f->warned)
        return;
    f->warned = true;
    (void)snprintf(sentence, sizeof sentence, "%s inotify watches get no events for other mounts' changes", cause);
    replay_record(f->m, 0, sentence);
}

static void warn_of_refusal(struct finder *f)
{
    if (!scan_is_possible())
        warn_once(f, "the mount has no /proc of its own pid namespace, so");
    else
        warn_once(f, "the mount may not read the descriptors of a program in /proc (that needs CAP_SYS_PTRACE if the "
                     "program is of another user or setuid), so such a program's");
}

void finder_note_outsider(struct finder *f)
{
    warn_once(f, "the mount cannot see programs outside its pid namespace, so their");
}

/* The earliest time at which the process can have added a watch that the earlier scans have missed, by the wall clock.
 * 0: it has made no request. Two ticks look for the watch of each request, and this scan may be the second one. */
static int64_t gap_start_ns(const struct finder *f, long process)
{
    return visits_first_request_ns(&f->visits, f->kind == SCAN_TICK ? 2 : 1, process, task_process);
}

/* The marks are those of one process. */
static void take_watches(struct finder *f, const struct mark *marks, size_t count)
{
    int64_t from_ns = -1;
    ARRAY_FOR_EACH(const struct mark, mark, marks, count) {
        const struct inode *n = mark->node_id ? inode_find(&f->m->inodes, mark->node_id) : NULL;
        if (!n)
            continue;
        tid_set_add(&f->watchers, (int)mark->process);
        if (!subscriptions_confirm(f->subscriptions, n) || n->type != KV_DIR)
            continue;
        if (from_ns < 0)
            from_ns = gap_start_ns(f, (long)mark->process);
        subscriptions_note_gap(f->subscriptions, n, from_ns);
    }
}

static void take_marks(struct finder *f, const struct scan_result *result)
{
    struct tid_set owners = {0};
    for (size_t first = 0, end = 0; first < result->count; first = end) {
        while (end < result->count && result->marks[end].process == result->marks[first].process)
            end++;
        take_watches(f, result->marks + first, end - first);
        tid_set_add(&owners, (int)result->marks[first].process);
    }
    for (unsigned i = 0; owners.count && i < f->threads.count; i++) {
        struct caller *c = caller_find(f->threads.tids[i]);
        if (c && tid_set_has(&owners, (int)task_process(c->tid)))
            c->probes.has_instance = true;
    }
}

static void scanned(void *arg, const struct scan_result *result)
{
    struct finder *f = arg;
    uint64_t missed_before_us = f->began_us - MIN(f->began_us, EXPECT_US);
    f->scan = NULL;
    f->rested_us[f->kind] = mount_now_us(f->m) + result->cpu_us * REST_FACTOR;
    if (f->kind >= SCAN_AUDIT && result->complete)
        f->watchers = (struct tid_set){0};
    take_marks(f, result);
    if (result->refused)
        warn_of_refusal(f);
    if (!result->complete)
        request(f, SCAN_FULL, AUDIT_US);
    else if (f->kind == SCAN_FULL)
        subscriptions_drop_older(f->subscriptions, missed_before_us);
    else if (f->kind == SCAN_AUDIT && subscriptions_have_older(f->subscriptions, missed_before_us))
        request(f, SCAN_FULL, 0);
    if (f->kind == SCAN_FULL)
        sweep(f);
    if (f->watchers.count || subscriptions_have_older(f->subscriptions, NEVER))
        request(f, SCAN_AUDIT, AUDIT_US);
    set_timer(f);
}

/* A thread that /proc hides stands for its process, so that the scan reports the refusal. 0: it has ended. */
static int process_to_scan(int tid)
{
    int process = (int)task_process(tid);
    return process ? process : !kill(tid, 0) || errno == EPERM ? tid : 0;
}

/* Most callers have ended by now, and then no scan is needed. */
static void collect_callers(struct finder *f, struct tid_set *processes)
{
    if (f->kind == SCAN_SOON)
        visits_take_soon(&f->visits, &f->threads);
    else
        visits_tick(&f->visits, &f->threads);
    if (visits_need_tick(&f->visits))
        request(f, SCAN_TICK, RESCAN_US);
    if (f->threads.overflowed)
        request(f, SCAN_FULL, 0);
    for (unsigned i = 0; i < f->threads.count; i++) {
        int process = process_to_scan(f->threads.tids[i]);
        if (process)
            tid_set_add(processes, process);
    }
}

static void begin_scan(uv_timer_t *timer)
{
    struct finder *f = (struct finder *)timer;
    struct tid_set processes = {0};
    f->threads = (struct tid_set){0};
    f->kind = next_kind(f);
    f->due_us[f->kind] = NEVER;
    f->began_us = mount_now_us(f->m);
    if (f->kind == SCAN_AUDIT)
        processes = f->watchers;
    else if (f->kind != SCAN_FULL)
        collect_callers(f, &processes);
    bool needed = f->kind == SCAN_FULL || processes.count;
    uv_timer_stop(timer);
    if (!scan_is_possible()) {
        warn_of_refusal(f);
        needed = false;
    }
    if (needed)
        f->scan = scan_start(f->m->loop, f->m->device, f->kind == SCAN_FULL ? NULL : &processes, scanned, f);
    if (!f->scan)
        scanned(f, &(struct scan_result){.complete = !needed});
}

void finder_note_caller(struct finder *f, struct caller *c)
{
    if (!visits_note(&f->visits, c, uv_now(f->m->loop), mount_wall_ns()))
        return;
    f->used_us = mount_now_us(f->m);
    sweep(f);
    if (f->visits.soon.count)
        request(f, SCAN_SOON, SOON_US);
    request(f, SCAN_TICK, RESCAN_US);
}

bool finder_probe(struct finder *f, struct caller *c)
{
    if (!visits_take_probe(&f->visits, c, uv_now(f->m->loop)) ||
        !believe(CALLER_ADDS_WATCH, scan_thread_may_add_watch(c->tid)))
        return false;
    visits_saw_watch(&f->visits, c);
    request(f, SCAN_SOON, SOON_US);
    request(f, SCAN_AUDIT, AUDIT_US);
    return true;
}

void finder_scan_all(struct finder *f) { request(f, SCAN_FULL, 0); }

struct finder *finder_new(struct mount *m, struct subscriptions *subscriptions)
{
    struct finder *f = mem_zalloc(sizeof *f);
    f->m = m;
    f->subscriptions = subscriptions;
    for (enum scan_kind kind = SCAN_SOON; kind < SCAN_KINDS; kind++)
        f->due_us[kind] = NEVER;
    uv_timer_init(m->loop, &f->timer);
    return f;
}

static void closed(uv_handle_t *handle) { mem_free(handle); }

void finder_close(struct finder *f)
{
    if (f->scan)
        scan_cancel(f->scan);
    uv_close((uv_handle_t *)&f->timer, closed);
}
