/* The loop writes messages in the kernel's format to a socket, and the helper passes them on. A message without a code
 * ends a batch, and the helper acknowledges it with one byte.
 *
 * The helper has a clone of the mount's descriptor. If the mount is killed, the kernel fails the requests that were
 * read through the original, and so releases the locks for which the helper may be waiting. A thread would keep the
 * original open. */
#include "fuse/lock/notifier.h"

#include <fcntl.h>
#include <linux/fuse.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>
#include <utlist.h>

#define HELPER_END_MS 1000
#define HELPER_FAILED "the kernel's cache could not be dropped, because the mount's helper process has failed"

struct batch_wait {
    struct call *call; /* NULL: nothing waits. */
    call_then *then;
    struct batch_wait *prev, *next;
};

struct helper {
    uv_poll_t poll;
    int fd;
};

struct notifier {
    struct mount *m;
    struct helper *helper; /* NULL: none is running. */
    struct buf collected;  /* The messages of the next batch. */
    struct buf unsent;
    size_t sent_bytes;          /* Of `unsent`. */
    struct batch_wait *batches; /* Those that are not acknowledged, the oldest first. */
};

/* ---- the helper process ---- */

static bool receive(int fd, void *out, size_t bytes)
{
    return !bytes || recv(fd, out, bytes, MSG_WAITALL) == (ssize_t)bytes;
}

static int clone_of(int fuse)
{
    uint32_t original = (uint32_t)fuse;
    int clone = open("/dev/fuse", O_RDWR);
    return clone >= 0 && !ioctl(clone, FUSE_DEV_IOC_CLONE, &original) ? clone : fuse;
}

static void close_between(int after, int before)
{
    if (after + 1 >= before || !close_range((unsigned)after + 1, (unsigned)before - 1, 0))
        return;
    long end = MIN(before, sysconf(_SC_OPEN_MAX));
    for (int fd = after + 1; fd < end; fd++)
        close(fd);
}

struct helper_fds {
    int socket, fuse;
};

/* A request that the dead mount has not read may hold the lock for which the helper waits. The descriptor of the
 * helper keeps the connection open, so nothing else would end that request. */
static void *refuse_after_death(void *arg)
{
    static uint8_t request[2 * DATA_BYTES_MAX]; /* The kernel demands room for the largest write. */
    const struct helper_fds *fds = arg;
    struct fuse_in_header in;
    while (poll(&(struct pollfd){.fd = fds->socket}, 1, -1) < 0)
        ;
    while (poll(&(struct pollfd){.fd = fds->fuse, .events = POLLIN}, 1, -1) > 0) {
        if (read(fds->fuse, request, sizeof request) < 0) {
            if (errno == ENODEV)
                break;
            continue;
        }
        memcpy(&in, request, sizeof in);
        struct fuse_out_header out = {.len = sizeof out, .error = -ENOTCONN, .unique = in.unique};
        (void)!write(fds->fuse, &out, sizeof out);
    }
    return NULL;
}

_Noreturn static void helper_run(int fd, int original)
{
    struct {
        struct fuse_out_header head;
        char body[sizeof(struct fuse_notify_inval_entry_out) + KEY_COMPONENT_BYTES_MAX + 1];
    } message;
    int fuse = clone_of(original);
    (void)signal(SIGTERM, SIG_IGN);
    (void)signal(SIGINT, SIG_IGN);
    (void)signal(SIGHUP, SIG_IGN);
    close_between(-1, MIN(fd, fuse));
    close_between(MIN(fd, fuse), MAX(fd, fuse));
    close_between(MAX(fd, fuse), INT32_MAX);
    struct helper_fds fds = {fd, fuse};
    pthread_t watcher;
    if (pthread_create(&watcher, NULL, refuse_after_death, &fds))
        _exit(1);
    while (receive(fd, &message.head, sizeof message.head) && message.head.len <= sizeof message &&
           receive(fd, message.body, message.head.len - sizeof message.head)) {
        /* The kernel refuses a notification if it has nothing cached. */
        if (message.head.error)
            (void)!write(fuse, &message, message.head.len);
        else
            (void)!write(fd, "", 1);
    }
    _exit(0);
}

/* The helper is a grandchild, so that the mount need not wait for its end. */
static bool helper_start(struct notifier *n)
{
    int fds[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds))
        return false;
    pid_t pid = fork();
    if (!pid) {
        if (!fork())
            helper_run(fds[1], fuse_session_fd(n->m->fuse));
        _exit(0);
    }
    if (pid > 0)
        waitpid(pid, NULL, 0);
    close(fds[1]); /* If a fork has failed, the socket reports its end. */
    n->helper = mem_zalloc(sizeof *n->helper);
    n->helper->fd = fds[0];
    uv_poll_init(n->m->loop, &n->helper->poll, fds[0]);
    n->helper->poll.data = n;
    return true;
}

/* ---- the loop's side ---- */

static void batch_end(struct batch_wait **list, enum rgkv_err err)
{
    struct batch_wait *first = *list, w = *first;
    DL_DELETE(*list, first);
    mem_free(first);
    if (w.call)
        w.then(w.call, err, err ? HELPER_FAILED : "");
}

static void helper_closed(uv_handle_t *handle)
{
    struct helper *h = (struct helper *)handle;
    close(h->fd);
    mem_free(h);
}

/* The next batch starts another helper. */
static void helper_stop(struct notifier *n)
{
    struct batch_wait *failed = n->batches;
    if (n->helper)
        uv_close((uv_handle_t *)&n->helper->poll, helper_closed);
    n->helper = NULL;
    n->batches = NULL;
    n->sent_bytes = 0;
    buf_release(&n->unsent);
    while (failed)
        batch_end(&failed, RGKV_IO);
}

static void helper_ready(uv_poll_t *poll, int status, int events);

/* A broken socket is noticed when it is read. */
static void send_some(struct notifier *n)
{
    struct bytes rest = bytes_from(buf_bytes(&n->unsent), n->sent_bytes);
    ssize_t sent = rest.len ? send(n->helper->fd, rest.data, rest.len, MSG_DONTWAIT | MSG_NOSIGNAL) : 0;
    n->sent_bytes += sent > 0 ? (size_t)sent : 0;
    if (n->sent_bytes == n->unsent.len) {
        buf_release(&n->unsent);
        n->sent_bytes = 0;
    }
    uv_poll_start(&n->helper->poll, UV_READABLE | (n->unsent.len ? UV_WRITABLE : 0), helper_ready);
}

static void helper_ready(uv_poll_t *poll, int status, int events)
{
    struct notifier *n = poll->data;
    char acks[64];
    ssize_t count = recv(n->helper->fd, acks, sizeof acks, MSG_DONTWAIT);
    if (status < 0 || !count || (count < 0 && errno != EAGAIN)) {
        helper_stop(n);
        return;
    }
    send_some(n);
    for (ssize_t i = 0; i < count && n->batches; i++)
        batch_end(&n->batches, RGKV_OK);
}

static void put_head(struct buf *out, int32_t code, size_t body_bytes)
{
    struct fuse_out_header head = {.len = (uint32_t)(sizeof head + body_bytes), .error = code};
    buf_put(out, bytes_of(&head, sizeof head));
}

bool notifier_is_busy(const struct notifier *n) { return n->batches != NULL; }

void notifier_send(struct notifier *n, struct call *c, call_then *then)
{
    if (!n->collected.len && !n->batches) {
        if (c)
            then(c, RGKV_OK, "");
        return;
    }
    struct batch_wait *w = mem_zalloc(sizeof *w);
    *w = (struct batch_wait){.call = c, .then = then};
    DL_APPEND(n->batches, w);
    put_head(&n->collected, 0, 0);
    buf_put(&n->unsent, buf_bytes(&n->collected));
    buf_release(&n->collected);
    if (n->helper || helper_start(n))
        send_some(n);
    else
        helper_stop(n);
}

static void drop_inode(struct notifier *n, uint64_t id, int64_t offset)
{
    struct fuse_notify_inval_inode_out body = {.ino = id, .off = offset};
    put_head(&n->collected, FUSE_NOTIFY_INVAL_INODE, sizeof body);
    buf_put(&n->collected, bytes_of(&body, sizeof body));
}

void notifier_drop_attributes(struct notifier *n, uint64_t id) { drop_inode(n, id, -1); }
void notifier_drop_pages(struct notifier *n, uint64_t id) { drop_inode(n, id, 0); }

static void invalidate_entry(struct notifier *n, uint64_t parent_id, const char *name, bool expire_only)
{
    struct {
        uint64_t parent;
        uint32_t name_len, expire_only; /* Linux before 6.2 ignores the flag. */
    } body = {parent_id, (uint32_t)strlen(name), expire_only};
    static_assert(sizeof body == sizeof(struct fuse_notify_inval_entry_out), "older headers lack the flag");
    put_head(&n->collected, FUSE_NOTIFY_INVAL_ENTRY, sizeof body + body.name_len + 1);
    buf_put(&n->collected, bytes_of(&body, sizeof body));
    buf_put(&n->collected, bytes_of(name, body.name_len + 1));
}

/* A name that only expires keeps what is mounted on it, and the paths of the programs that work below it. */
void notifier_drop_name(struct notifier *n, uint64_t parent_id, const char *name)
{
    invalidate_entry(n, parent_id, name, true);
}

void notifier_remove_name(struct notifier *n, uint64_t parent_id, const char *name)
{
    invalidate_entry(n, parent_id, name, false);
}

struct notifier *notifier_new(struct mount *m)
{
    struct notifier *n = mem_zalloc(sizeof *n);
    n->m = m;
    return n;
}

/* After half a shutdown the helper exits, and its watcher sees no hangup. */
bool notifier_end_helper(struct notifier *n)
{
    ASSERT(!notifier_is_busy(n));
    if (!n->helper)
        return true;
    (void)shutdown(n->helper->fd, SHUT_WR);
    if (poll(&(struct pollfd){.fd = n->helper->fd, .events = POLLIN}, 1, HELPER_END_MS) <= 0)
        return false;
    helper_stop(n);
    return true;
}

void notifier_close(struct notifier *n)
{
    helper_stop(n);
    buf_release(&n->collected);
    mem_free(n);
}
