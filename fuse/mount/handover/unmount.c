#include "fuse/mount/handover/unmount.h"

#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>
#include <utlist.h>

#include "fuse/mount/handover/socket.h"
#include "fuse/core/state/mount.h"
#include "fuse/host/utab.h"
#include "fuse/volume/driver.h"

#define ACCEPT_AGAIN_MS 100u
#define CHECK_AGAIN_MS 5u

struct waiter { /* The connection of one command. */
    struct unmount_listener *listener;
    int fd;
    uv_poll_t poll;
    bool (*try_answer)(struct waiter *); /* Or NULL. Returns false to be called again. May free the waiter. */
    uint64_t position;                   /* In the volume's queue, for UNMOUNT_AWAIT_STORED. */
    struct waiter *prev, *next;
};

struct unmount_listener {
    struct mount *m;
    bool (*lookups_running)(const struct mount *);
    int dir, fd;
    uv_poll_t poll;
    uv_timer_t pause; /* It runs while the process has no free descriptor. */
    uv_timer_t check; /* It runs while a waiter has a try_answer. */
    unsigned open_handles;
    struct waiter *waiters;
};

static void waiter_closed(uv_handle_t *handle) { mem_free(handle->data); }

static void waiter_end(struct waiter *w)
{
    DL_DELETE(w->listener->waiters, w);
    if (!w->listener->waiters)
        volume_driver_retry_release(w->listener->m, false);
    uv_close((uv_handle_t *)&w->poll, waiter_closed);
    close(w->fd);
}

static void reply(struct waiter *w, enum unmount_outcome outcome, const char *sentence)
{
    upgrade_socket_reply(w->fd, (char)outcome, sentence);
    waiter_end(w);
}

/* The kernel ends the connection before the last umount(2) returns. After a signal the mount ends in any case. */
static bool is_in_use(const struct mount *m)
{
    struct pollfd kernel = {.fd = fuse_session_fd(m->fuse)};
    return !m->stopping && poll(&kernel, 1, 0) >= 0 && !(kernel.revents & POLLERR);
}

/* The reply waits for the mount's own lookups, because they may be the only use of the file system. If nothing uses
 * the file system, unmount_finish() replies. */
static bool try_answer_in_use(struct waiter *w)
{
    const struct mount *m = w->listener->m;
    if (!is_in_use(m))
        w->try_answer = NULL;
    else if (!w->listener->lookups_running(m))
        reply(w, UNMOUNT_IN_USE, "");
    else
        return false;
    return true;
}

static bool try_answer_stored(struct waiter *w)
{
    const struct mount *m = w->listener->m;
    if (w->position <= volume_driver_stored(m))
        reply(w, UNMOUNT_DONE, "");
    else if (m->volume_loss)
        reply(w, UNMOUNT_FAILED, m->volume_loss);
    else
        return false;
    return true;
}

static void check_waiters(uv_timer_t *timer)
{
    struct unmount_listener *l = timer->data;
    struct waiter *w, *next;
    DL_FOREACH_SAFE(l->waiters, w, next)
        if (w->try_answer && !w->try_answer(w))
            uv_timer_start(timer, check_waiters, CHECK_AGAIN_MS, 0);
}

/* The release is retried only while a command waits, so that a shutdown does not wait for a cluster that is down. */
static void await_end(struct waiter *w)
{
    volume_driver_retry_release(w->listener->m, true);
    w->try_answer = try_answer_in_use;
    check_waiters(&w->listener->check);
}

/* Later changes do not count, because programs may go on writing through a bind. */
static void await_stored(struct waiter *w)
{
    struct unmount_listener *l = w->listener;
    if (l->m->volume_loss) {
        reply(w, UNMOUNT_LOST, l->m->volume_loss);
        return;
    }
    w->try_answer = try_answer_stored;
    w->position = volume_driver_queued(l->m);
    check_waiters(&l->check);
}

static void on_packet(uv_poll_t *poll, int status, int events)
{
    struct waiter *w = poll->data;
    char byte;
    ssize_t n = recv(w->fd, &byte, 1, MSG_DONTWAIT);
    if (n < 0 && errno == EAGAIN)
        return;
    if (n <= 0)
        waiter_end(w);
    else if (byte == UNMOUNT_AWAIT_STORED)
        await_stored(w);
    else
        await_end(w);
}

/* Returns the errno that has ended the accepting: EAGAIN if no connection is left. */
static int accept_all(struct unmount_listener *l)
{
    for (int fd; (fd = accept4(l->fd, NULL, NULL, SOCK_CLOEXEC)) >= 0;) {
        struct waiter *w = mem_alloc(sizeof *w);
        *w = (struct waiter){.listener = l, .fd = fd, .poll.data = w};
        DL_APPEND(l->waiters, w);
        uv_poll_init(l->m->loop, &w->poll, fd);
        uv_poll_start(&w->poll, UV_READABLE, on_packet);
    }
    return errno;
}

static void on_connection(uv_poll_t *poll, int status, int events);

static void accept_again(uv_timer_t *timer)
{
    struct unmount_listener *l = timer->data;
    uv_poll_start(&l->poll, UV_READABLE, on_connection);
}

static void on_connection(uv_poll_t *poll, int status, int events)
{
    struct unmount_listener *l = poll->data;
    if (accept_all(l) == EAGAIN)
        return;
    uv_poll_stop(poll);
    uv_timer_start(&l->pause, accept_again, ACCEPT_AGAIN_MS, 0);
}

struct unmount_listener *unmount_listen(struct mount *m, bool (*lookups_running)(const struct mount *))
{
    int dir = upgrade_socket_dir(m->uid, true), fd = dir >= 0 ? unmount_socket_listen(dir, m->device) : -1;
    if (fd < 0) {
        mount_record(m, "mount", errno, "the socket for rgkvfs umount cannot be made");
        if (dir >= 0)
            close(dir);
        return NULL;
    }
    if (!utab_add(m->options->mountpoint))
        mount_record(m, "mount", errno,
                     "/run/mount/utab cannot be written, so umount(8) may not wait; use rgkvfs umount");
    struct unmount_listener *l = mem_alloc(sizeof *l);
    *l = (struct unmount_listener){.m = m, .lookups_running = lookups_running, .dir = dir, .fd = fd, .open_handles = 3};
    l->poll.data = l->pause.data = l->check.data = l;
    uv_timer_init(m->loop, &l->check);
    uv_timer_init(m->loop, &l->pause);
    uv_poll_init(m->loop, &l->poll, fd);
    uv_poll_start(&l->poll, UV_READABLE, on_connection);
    return l;
}

static void listener_closed(uv_handle_t *handle)
{
    struct unmount_listener *l = handle->data;
    if (!--l->open_handles)
        mem_free(l);
}

void unmount_finish(struct unmount_listener *l, enum unmount_outcome outcome, const char *sentence)
{
    struct waiter *w, *next;
    if (!l)
        return;
    utab_remove(l->m->options->mountpoint);
    (void)accept_all(l);
    DL_FOREACH_SAFE(l->waiters, w, next)
        reply(w, outcome, sentence);
    uv_close((uv_handle_t *)&l->check, listener_closed);
    uv_close((uv_handle_t *)&l->pause, listener_closed);
    uv_close((uv_handle_t *)&l->poll, listener_closed);
    close(l->fd);
    unmount_socket_remove(l->dir, l->m->device);
    close(l->dir);
}
