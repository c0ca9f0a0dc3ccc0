/* The loop writes messages in the kernel's format to a socket, and the helper passes them on. A message without a code
 * ends a batch, and the helper acknowledges it with one byte: 1 if the kernel lacked the object of its last message.
 *
 * The helper has a clone of the mount's descriptor. If the mount is killed, the kernel fails the requests that were
 * read through the original, and so releases the locks for which the helper may be waiting. */
#include "fuse/lock/notifier.h"

#include <fcntl.h>
#include <linux/fuse.h>
#include <poll.h>
#include <pthread.h>
#include <sys/ioctl.h>
#include <sys/utsname.h>
#include <unistd.h>
#include <utlist.h>

#include "fuse/helper/helper.h"

#define HELPER_FAILED "the kernel's cache could not be dropped, because the mount's helper process has failed"

struct batch_wait {
    struct call *call; /* NULL: nothing waits. */
    call_then *then;
    bool confirms; /* notifier_confirm */
    struct batch_wait *prev, *next;
};

struct notifier {
    struct mount *m;
    struct helper *helper;
    struct buf collected;       /* The messages of the next batch. */
    struct batch_wait *batches; /* Those that are not acknowledged, the oldest first. */
};

bool linux_is_at_least(const char *release)
{
    static struct utsname system;
    if (!system.release[0])
        (void)uname(&system);
    return strverscmp(system.release, release) >= 0;
}

/* ---- the helper process ---- */

static int clone_of(int fuse)
{
    uint32_t original = (uint32_t)fuse;
    int clone = open("/dev/fuse", O_RDWR);
    return clone >= 0 && !ioctl(clone, FUSE_DEV_IOC_CLONE, &original) ? clone : fuse;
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

static void pass_on(void *arg, int fd)
{
    const struct notifier *n = arg;
    struct {
        struct fuse_out_header head;
        char body[sizeof(struct fuse_notify_inval_entry_out) + KEY_COMPONENT_BYTES_MAX + 1];
    } message;
    int fuse = clone_of(fuse_session_fd(n->m->fuse));
    helper_close_others(fd, fuse);
    struct helper_fds fds = {fd, fuse};
    pthread_t watcher;
    if (pthread_create(&watcher, NULL, refuse_after_death, &fds))
        _exit(1);
    uint8_t missed = 0;
    while (helper_receive(fd, &message.head, sizeof message.head) && message.head.len <= sizeof message &&
           helper_receive(fd, message.body, message.head.len - sizeof message.head)) {
        if (message.head.error)
            missed = write(fuse, &message, message.head.len) < 0;
        else
            (void)!write(fd, &missed, 1);
    }
    _exit(0);
}

/* ---- the loop's side ---- */

static void batch_end(struct batch_wait **list, enum rgkv_err err)
{
    struct batch_wait *first = *list, w = *first;
    DL_DELETE(*list, first);
    mem_free(first);
    if (w.call)
        w.then(w.call, err, err == RGKV_IO ? HELPER_FAILED : "");
}

static void acknowledged(void *arg, uint8_t missed)
{
    struct notifier *n = arg;
    batch_end(&n->batches, missed && n->batches->confirms ? RGKV_NOT_FOUND : RGKV_OK);
}

/* The next batch starts another helper. */
static void fail_batches(void *arg)
{
    struct notifier *n = arg;
    struct batch_wait *failed = n->batches;
    n->batches = NULL;
    while (failed)
        batch_end(&failed, RGKV_IO);
}

static void put_head(struct buf *out, int32_t code, size_t body_bytes)
{
    struct fuse_out_header head = {.len = (uint32_t)(sizeof head + body_bytes), .error = code};
    buf_put(out, bytes_of(&head, sizeof head));
}

bool notifier_is_busy(const struct notifier *n) { return n->batches != NULL; }
bool notifier_has_work(const struct notifier *n) { return n->collected.len || n->batches; }

static void send_batch(struct notifier *n, struct batch_wait wait)
{
    struct batch_wait *w = mem_alloc(sizeof *w);
    *w = wait;
    DL_APPEND(n->batches, w);
    put_head(&n->collected, 0, 0);
    struct buf batch = n->collected;
    n->collected = (struct buf){0};
    helper_send(n->helper, buf_bytes(&batch));
    buf_release(&batch);
}

void notifier_send(struct notifier *n, struct call *c, call_then *then)
{
    if (notifier_has_work(n))
        send_batch(n, (struct batch_wait){.call = c, .then = then});
    else if (c)
        then(c, RGKV_OK, "");
}

void notifier_confirm(struct notifier *n, struct call *c, call_then *then)
{
    ASSERT(n->collected.len);
    send_batch(n, (struct batch_wait){.call = c, .then = then, .confirms = true});
}

static void drop_inode(struct notifier *n, uint64_t id, int64_t offset)
{
    struct fuse_notify_inval_inode_out body = {.ino = id, .off = offset};
    put_head(&n->collected, FUSE_NOTIFY_INVAL_INODE, sizeof body);
    buf_put(&n->collected, bytes_of(&body, sizeof body));
}

void notifier_drop_attributes(struct notifier *n, uint64_t id) { drop_inode(n, id, -1); }
void notifier_drop_pages(struct notifier *n, uint64_t id) { drop_inode(n, id, 0); }

void notifier_store_last_byte(struct notifier *n, uint64_t id, uint64_t size, uint8_t byte)
{
    struct fuse_notify_store_out body = {.nodeid = id, .offset = size - 1, .size = 1};
    put_head(&n->collected, FUSE_NOTIFY_STORE, sizeof body + 1);
    buf_put(&n->collected, bytes_of(&body, sizeof body));
    buf_put_u8(&n->collected, byte);
}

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
    n->helper = helper_new(m->loop, &(struct helper_hooks){pass_on, acknowledged, fail_batches, n});
    return n;
}

bool notifier_end_helper(struct notifier *n)
{
    ASSERT(!notifier_is_busy(n));
    return helper_end(n->helper);
}

void notifier_close(struct notifier *n)
{
    helper_stop(n->helper);
    fail_batches(n);
    helper_free(n->helper);
    buf_release(&n->collected);
    mem_free(n);
}
