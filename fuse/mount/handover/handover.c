#include "fuse/mount/handover/handover.h"

#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "client/lock/locker_archive.h"
#include "fuse/core/call/interrupt.h"
#include "fuse/mount/handover/quiet.h"
#include "fuse/mount/handover/socket.h"
#include "fuse/mount/handover/successor.h"
#include "fuse/shared/inotify/inotify.h"
#include "fuse/shared/kernel/timeouts.h"
#include "fuse/core/call/notifier.h"
#include "fuse/virtual/snapshot/snapshot.h"
#include "fuse/shared/open/commit_timer.h"
#include "kv/lock/protocol.h"

#define STEP_MS 1u
#define ORDER_US 5000000u /* From the connection to the order. */
#define QUIET_US 2000000u
#define PAUSE_US_MAX 3000000u /* Includes the trial and the real start. */
#define ACCEPT_AGAIN_MS 100u

#define FRESH_AGE_US (LEASE_RENEW_US * 3 / 2)
#define FRESH_FOR_US 200000u /* `rgkvfs lock` polls the lease twice in this time. */
#define FRESH_WAIT_US_MAX 2000000u
static_assert(FRESH_AGE_US + FRESH_FOR_US + PAUSE_US_MAX < LEASE_TRUST_US, "rgkvfs lock sits out the longest pause");

enum stage { STAGE_IDLE, STAGE_ORDER, STAGE_LAPSE, STAGE_PAUSE };

struct waiting_call {
    struct buf request;
    bool interrupted; /* The kernel reports that only once. */
};

struct handover {
    struct mount *m;
    struct handover_hooks hooks;
    char own_path[PATH_MAX]; /* This program was started from there. */
    int dir, listener;       /* -1: none. */
    uv_poll_t poll;
    uv_timer_t timer;

    enum stage stage;
    uint64_t stage_us; /* When it began. */
    uint64_t stale_us; /* When a lease was last older than FRESH_AGE_US. */
    int connection;    /* Of the command; -1 in STAGE_IDLE. */
    char program[PATH_MAX];

    char old_version[64]; /* These are set by loading. */
    struct waiting_call *waiting;
    unsigned n_waiting;
};

static void on_connection(uv_poll_t *poll, int status, int events);

/* Blocked signals stay pending across the exec. */
static void block_signals(bool blocked)
{
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGTERM);
    sigaddset(&set, SIGINT);
    sigaddset(&set, SIGHUP);
    (void)pthread_sigmask(blocked ? SIG_BLOCK : SIG_UNBLOCK, &set, NULL);
}

static void enter(struct handover *h, enum stage stage)
{
    h->stage = stage;
    h->stage_us = mount_now_us(h->m);
}

static uint64_t stage_age_us(const struct handover *h) { return mount_now_us(h->m) - h->stage_us; }

/* Ends the upgrade with the sentence, which it releases. The mount serves again. */
static void finish(struct handover *h, enum upgrade_outcome outcome, struct buf *sentence)
{
    if (h->stage == STAGE_PAUSE) {
        h->hooks.pause(h->m, false);
        block_signals(false);
    }
    timeouts_suspend(h->m, false);
    inotify_resume(h->m);
    upgrade_socket_reply(h->connection, (char)outcome, buf_string(sentence));
    close(h->connection);
    h->connection = -1;
    buf_release(sentence);
    enter(h, STAGE_IDLE);
    uv_timer_stop(&h->timer);
    uv_poll_start(&h->poll, UV_READABLE, on_connection);
}

static void decline(struct handover *h, enum upgrade_outcome outcome, const char *why)
{
    struct buf sentence = {0};
    upgrade_put_sentence(outcome, why, &sentence);
    finish(h, outcome, &sentence);
}

static void refuse(struct handover *h, const char *why) { decline(h, UPGRADE_REFUSED, why); }

/* ---- the old program ---- */

static void take_order(struct handover *h)
{
    char order[UPGRADE_ORDER_BYTES] = "";
    struct buf why = {0};
    ssize_t n = recv(h->connection, order, sizeof order - 1, MSG_DONTWAIT);
    if (n < 0 && errno == EAGAIN && stage_age_us(h) < ORDER_US)
        return;
    memcpy(h->program, order + 1, sizeof h->program);
    enum upgrade_outcome outcome = upgrade_order_judge(h->connection, order, h->own_path, &why);
    if (outcome != UPGRADE_DONE) {
        decline(h, outcome, buf_string(&why));
    } else {
        timeouts_suspend(h->m, true);
        inotify_suspend(h->m);
        enter(h, STAGE_LAPSE);
    }
    buf_release(&why);
}

/* `rgkvfs lock` gets no news during the pause, and ends its command when its last news is too old. So it needs time to
 * see a fresh lease first, also between two pauses. A cluster that is down must not prevent the upgrade. */
static bool leases_are_fresh(struct handover *h)
{
    uint64_t confirmed_us = locker_oldest_confirmed_us(h->m->locker), now_us = mount_now_us(h->m);
    if (confirmed_us == UINT64_MAX || stage_age_us(h) >= FRESH_WAIT_US_MAX)
        return true;
    if (mount_boot_us() > confirmed_us + FRESH_AGE_US)
        h->stale_us = now_us;
    return now_us >= MAX(h->stale_us, h->stage_us) + FRESH_FOR_US;
}

/* Returns only after a failure. The trial gets half of the time that is left, because the real start takes as long. */
static void hand_over(struct handover *h, struct buf *why)
{
    struct saved_state saved;
    if (!notifier_end_helper(h->m->notifier) || !timeouts_end_helper(h->m)) {
        buf_printf(why, "a helper process of the mount does not end");
        return;
    }
    if (saver_run(h->hooks.save, h->m, &saved, why)) {
        uint64_t trial_us = (PAUSE_US_MAX - MIN(stage_age_us(h), QUIET_US)) / 2;
        successor_run(h->program, h->hooks.argv, &saved, (unsigned)(trial_us / 1000), why);
    }
    saved_state_release(&saved);
}

static void await_quiet(struct handover *h)
{
    struct buf why = {0};
    if (stage_age_us(h) >= QUIET_US / 4) /* Until then the writers may finish their values. */
        commit_end_holds(h->m);
    h->hooks.pause(h->m, !quiet_needs_requests(h->m));
    if (quiet_is_reached(h->m, stage_age_us(h) >= QUIET_US ? &why : NULL))
        hand_over(h, &why);
    if (why.len)
        refuse(h, buf_string(&why));
    buf_release(&why);
}

/* The loop takes a turn between the pause and the first check, for a signal that has arrived already. */
static void step(uv_timer_t *timer)
{
    struct handover *h = timer->data;
    if (h->m->stopping) {
        refuse(h, "the mount is ending");
    } else if (h->stage == STAGE_ORDER) {
        take_order(h);
    } else if (h->stage == STAGE_PAUSE) {
        await_quiet(h);
    } else if (leases_are_fresh(h) && timeouts_have_lapsed(h->m)) {
        block_signals(true);
        h->hooks.pause(h->m, true);
        enter(h, STAGE_PAUSE);
    }
}

static void accept_again(uv_timer_t *timer)
{
    struct handover *h = timer->data;
    uv_poll_start(&h->poll, UV_READABLE, on_connection);
}

/* Further commands wait in the socket's backlog. So does this one, while the process has no free descriptor. */
static void on_connection(uv_poll_t *poll, int status, int events)
{
    struct handover *h = poll->data;
    h->connection = accept4(h->listener, NULL, NULL, SOCK_CLOEXEC);
    uv_poll_stop(poll);
    if (h->connection < 0) {
        uv_timer_start(&h->timer, accept_again, ACCEPT_AGAIN_MS, 0);
        return;
    }
    enter(h, STAGE_ORDER);
    uv_timer_start(&h->timer, step, STEP_MS, STEP_MS);
}

/* ---- saving and loading ---- */

static void waiting_call_archive(struct archive *a, struct waiting_call *w)
{
    archive_buf(a, 1, &w->request);
    ARCHIVE_NUMBER(a, 2, w->interrupted);
}

void handover_archive(struct archive *a, struct handover *h)
{
    archive_descriptor(a, 1, &h->dir);
    archive_descriptor(a, 2, &h->listener);
    archive_descriptor(a, 3, &h->connection);
    ARCHIVE_NUMBER(a, 4, h->stage_us);
    successor_release_archive(a, 5, h->old_version, sizeof h->old_version);
    for (const struct call *c = h->m->calls; c; c = c->next)
        if (c->request.len)
            ARCHIVE_PART(a, 6, waiting_call_archive, &(struct waiting_call){c->request, c->interrupted});
    ARCHIVE_VECTOR(a, 6, waiting_call_archive, h->waiting, h->n_waiting);
}

/* ---- the new program ---- */

static void repeat(struct handover *h, struct waiting_call *w)
{
    uint64_t id = h->m->last_call + 1;
    h->hooks.repeat(h->m, buf_bytes(&w->request));
    buf_release(&w->request);
    struct call *c = w->interrupted ? call_find(h->m, id) : NULL;
    if (c) {
        c->interrupted = true;
        interrupt_watch(h->m->interrupts);
    }
}

static void watch_listener(struct handover *h)
{
    uv_poll_init(h->m->loop, &h->poll, h->listener);
    h->poll.data = h;
    uv_poll_start(&h->poll, UV_READABLE, on_connection);
}

/* Appends the advice to remount if an older release has mounted without the kernel's checks of modes or ACLs. */
static void advise_remount(const struct mount *m, struct buf *sentence)
{
    bool lacks_modes = !mount_kernel_checks_modes(m);
    bool lacks_acls = !m->options->acl && options_choice(m->options, "acl", "noacl") >= 0;
    if (lacks_modes || lacks_acls)
        buf_printf(sentence, "; it needs a remount to enforce %saccess control lists: unmount it and mount it again",
                   lacks_modes ? "modes and " : "");
}

void handover_complete(struct handover *h)
{
    struct buf sentence = {0};
    for (unsigned i = 0; i < h->n_waiting; i++)
        repeat(h, &h->waiting[i]);
    locker_resume(h->m->locker);
    if (strverscmp(h->old_version, "0.17.0") < 0) /* Release 0.16.0 gave directories a timeout of a day. */
        snap_expire_directory_names(h->m);
    mem_free(h->waiting);
    h->waiting = NULL;
    h->n_waiting = 0;
    watch_listener(h);
    h->stage = STAGE_PAUSE;
    buf_printf(&sentence, "upgraded from %s to %s, with a pause of %llu ms", h->old_version, PACKAGE_VERSION,
               (unsigned long long)(stage_age_us(h) + 999) / 1000);
    advise_remount(h->m, &sentence);
    finish(h, UPGRADE_DONE, &sentence);
}

/* ---- start and end ---- */

struct handover *handover_new(struct mount *m, const struct handover_hooks *hooks)
{
    struct handover *h = mem_zalloc(sizeof *h);
    h->m = m;
    h->hooks = *hooks;
    h->dir = h->listener = h->connection = -1;
    (void)!readlink("/proc/self/exe", h->own_path, sizeof h->own_path - 1);
    uv_timer_init(m->loop, &h->timer);
    h->timer.data = h;
    return h;
}

static void note_no_socket(const struct handover *h)
{
    mount_record(h->m, "mount", errno, "the socket for rgkvfs upgrade cannot be made");
}

void handover_prepare(struct handover *h)
{
    h->dir = upgrade_socket_dir(h->m->uid, true);
    if (h->dir < 0)
        note_no_socket(h);
}

void handover_listen(struct handover *h)
{
    if (h->dir < 0 || h->m->stopping)
        return;
    h->listener = upgrade_socket_listen(h->dir, h->m->device);
    if (h->listener < 0)
        note_no_socket(h);
    else
        watch_listener(h);
}

void handover_close(struct handover *h)
{
    if (h->stage != STAGE_IDLE)
        refuse(h, "the mount is ending");
    uv_close((uv_handle_t *)&h->timer, NULL);
    if (h->listener < 0)
        return;
    uv_close((uv_handle_t *)&h->poll, NULL);
    close(h->listener);
    upgrade_socket_remove(h->dir, h->m->device);
}

void handover_free(struct handover *h)
{
    if (h->dir >= 0)
        close(h->dir);
    mem_free(h);
}
