#include "fuse/core/helper/helper.h"

#include <poll.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#define HELPER_END_MS 1000

struct process {
    uv_poll_t poll;
    int fd;
    pid_t pid;
};

struct helper {
    uv_loop_t *loop;
    struct helper_hooks hooks;
    struct process *process; /* NULL: none is running. */
    struct buf unsent;
    size_t sent_bytes; /* Of `unsent`. */
};

/* ---- in the helper process ---- */

bool helper_receive(int socket, void *out, size_t bytes)
{
    return !bytes || recv(socket, out, bytes, MSG_WAITALL) == (ssize_t)bytes;
}

static void close_between(int after, int before)
{
    if (after + 1 >= before || !close_range((unsigned)after + 1, (unsigned)before - 1, 0))
        return;
    long end = MIN(before, sysconf(_SC_OPEN_MAX));
    for (int fd = after + 1; fd < end; fd++)
        close(fd);
}

void helper_close_others(int keep, int keep_too)
{
    close_between(-1, MIN(keep, keep_too));
    close_between(MIN(keep, keep_too), MAX(keep, keep_too));
    close_between(MAX(keep, keep_too), INT32_MAX);
}

/* The helper is a grandchild, so that the mount need not wait for its end. Its pid is the first thing on the socket. */
[[noreturn]] static void fork_again(const struct helper_hooks *hooks, int socket)
{
    (void)signal(SIGTERM, SIG_IGN);
    (void)signal(SIGINT, SIG_IGN);
    (void)signal(SIGHUP, SIG_IGN);
    pid_t pid = fork();
    if (!pid)
        hooks->run(hooks->arg, socket);
    else if (pid > 0)
        (void)!write(socket, &pid, sizeof pid);
    _exit(0);
}

/* ---- the loop's side ---- */

static bool start(struct helper *h)
{
    int fds[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds))
        return false;
    pid_t pid = fork();
    if (!pid)
        fork_again(&h->hooks, fds[1]);
    while (pid > 0 && waitpid(pid, NULL, 0) < 0 && errno == EINTR)
        ;
    close(fds[1]);
    if (recv(fds[0], &pid, sizeof pid, MSG_DONTWAIT) != sizeof pid) {
        close(fds[0]);
        return false;
    }
    h->process = mem_alloc(sizeof *h->process);
    *h->process = (struct process){.fd = fds[0], .pid = pid};
    uv_poll_init(h->loop, &h->process->poll, fds[0]);
    h->process->poll.data = h;
    return true;
}

static void process_closed(uv_handle_t *handle)
{
    struct process *p = (struct process *)handle;
    close(p->fd);
    mem_free(p);
}

void helper_stop(struct helper *h)
{
    if (h->process)
        uv_close((uv_handle_t *)&h->process->poll, process_closed);
    h->process = NULL;
    h->sent_bytes = 0;
    buf_release(&h->unsent);
}

static void fail(struct helper *h)
{
    helper_stop(h);
    h->hooks.failed(h->hooks.arg);
}

static void ready(uv_poll_t *poll, int status, int events);

/* A broken socket is noticed when it is read. */
static void send_some(struct helper *h)
{
    struct bytes rest = bytes_from(buf_bytes(&h->unsent), h->sent_bytes);
    ssize_t sent = rest.len ? send(h->process->fd, rest.data, rest.len, MSG_DONTWAIT | MSG_NOSIGNAL) : 0;
    h->sent_bytes += sent > 0 ? (size_t)sent : 0;
    if (h->sent_bytes == h->unsent.len) {
        buf_release(&h->unsent);
        h->sent_bytes = 0;
    }
    uv_poll_start(&h->process->poll, UV_READABLE | (h->unsent.len ? UV_WRITABLE : 0), ready);
}

static void ready(uv_poll_t *poll, int status, int events)
{
    struct helper *h = poll->data;
    uint8_t acks[64];
    ssize_t count = recv(h->process->fd, acks, sizeof acks, MSG_DONTWAIT);
    if (status < 0 || !count || (count < 0 && errno != EAGAIN)) {
        fail(h);
        return;
    }
    if (h->unsent.len)
        send_some(h);
    for (ssize_t i = 0; i < count && !uv_is_closing((uv_handle_t *)poll); i++)
        h->hooks.acknowledged(h->hooks.arg, acks[i]);
}

void helper_send(struct helper *h, struct bytes message)
{
    buf_put(&h->unsent, message);
    if (h->process || start(h))
        send_some(h);
    else
        fail(h);
}

/* A process cannot exit while the mount owes it a reply, and its number is not used again before its socket ends. */
bool helper_has_pid(const struct helper *h, uint32_t pid)
{
    if (!h->process || (uint32_t)h->process->pid != pid)
        return false;
    struct pollfd p = {.fd = h->process->fd};
    return poll(&p, 1, 0) <= 0 || !(p.revents & POLLHUP);
}

bool helper_end(struct helper *h)
{
    if (!h->process)
        return true;
    (void)shutdown(h->process->fd, SHUT_WR);
    if (poll(&(struct pollfd){.fd = h->process->fd, .events = POLLIN}, 1, HELPER_END_MS) <= 0)
        return false;
    helper_stop(h);
    return true;
}

struct helper *helper_new(uv_loop_t *loop, const struct helper_hooks *hooks)
{
    struct helper *h = mem_alloc(sizeof *h);
    *h = (struct helper){.loop = loop, .hooks = *hooks};
    return h;
}

void helper_free(struct helper *h)
{
    helper_stop(h);
    mem_free(h);
}
