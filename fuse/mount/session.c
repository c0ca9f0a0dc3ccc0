#include "fuse/mount/session.h"

#include <fcntl.h>
#include <linux/fuse.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/sysmacros.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <unistd.h>
#include <utlist.h>

#include "fuse/core/call/call.h"
#include "fuse/mount/handover/quiet.h"
#include "fuse/mount/init_acls.h"
#include "fuse/shared/inotify/inotify.h"
#include "fuse/shared/lock/driver.h"
#include "fuse/shared/owner/driver.h"
#include "fuse/shared/open/commit_timer.h"
#include "fuse/shared/open/handle.h"
#include "fuse/host/mountpoint.h"
#include "fuse/core/state/notify.h"
#include "fuse/mount/route/tables.h"
#include "fuse/mount/polling.h"
#include "fuse/mount/presence.h"
#include "fuse/volume/driver.h"

#define REQUESTS_AT_ONCE 64u /* then the network has its turn */
#define DRAIN_LOOK_MS 10u
#define UNLOCK_WAIT_US 1000000u /* After this the leases expire instead. */

enum session_state { SESSION_OPENING, SESSION_ADOPTING, SESSION_OPEN, SESSION_DRAINING, SESSION_ENDED };

struct session {
    struct mount *m;
    struct fuse_session *fuse;
    struct mounted mounted;        /* what this is in the kernel's eyes */
    struct fuse_buf request;       /* one block, used again for every request */
    struct buf init;               /* the kernel's first request, which it does not send again */
    uv_poll_t poll;
    struct polling *polling;       /* until it drains */
    uv_timer_t drain;
    uv_timer_t names;              /* runs while the kernel learns names again */
    struct learning *learnings;    /* the lookups of names that have not finished */
    unsigned handles;              /* of the loop, still open */
    enum session_state state;
    uint64_t drain_until_us;
    uint64_t unlock_until_us;      /* 0: the commits are still being waited for */
    bool signalled;                /* kernel_stop was called */
    bool hurry;
    uint64_t forget_next;          /* the number of the node at which it is asked again to forget others */
    bool keeps_all;                /* the kernel cannot be asked to forget names */
    void (*ready)(struct mount *);
    void (*ended)(struct mount *);
};

/* ---- the mount point ---- */

/* Has the kernel not closed the session? Then its device number is this mount's. */
static bool connected(const struct session *s)
{
    struct pollfd p = {.fd = fuse_session_fd(s->fuse)};
    return poll(&p, 1, 0) >= 0 && !(p.revents & POLLERR);
}

/* Another one may be mounted over this one by now, or where this one was. */
static void detach_own(const struct session *s)
{
    const char *mountpoint = s->m->options->mountpoint;
    struct mounted there;
    bool ours = mountpoint_probe(mountpoint, &there) && !strcmp(there.device, s->mounted.device);
    if (ours && (connected(s) || mountpoint_dead(mountpoint)))
        mountpoint_detach(mountpoint);
}

/* A lookup below the mount point makes umount(2) fail with EBUSY, but a lookup in a detached copy of the mount does
 * not. Copying needs CAP_SYS_ADMIN; without it the mount point itself is used. */
static int open_root(const char *mountpoint)
{
    int copy = open_tree(AT_FDCWD, mountpoint, OPEN_TREE_CLONE | AT_NO_AUTOMOUNT);
    return copy >= 0 ? copy : open(mountpoint, O_PATH);
}

/* Runs in a grandchild, because the mount's own process must answer the lookups. */
static void look_up_names(const struct options *o)
{
    static const char *const names[] = {"error", "events", "health", "metrics", "version", "mount/options", "mount/stats", "mount/inflight", "mount/abort"};
    char path[64];
    struct stat st;
    int root = open_root(o->mountpoint);
    if (root < 0)
        return;
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        snprintf(path, sizeof path, ".ctrl/%s", names[i]);
        if (fstatat(root, path, &st, 0))
            break;
    }
    if (o->volume[0]) /* The volume keeps the result, so the stat(2) of umount(8) does not hang in an outage. */
        (void)fstat(root, &st);
    close(root); /* Before the exit closes the pipe, or the file system would still seem in use. */
}

struct learning {
    uv_poll_t poll;
    struct mount *m;
    void (*done)(struct mount *m);
    int fd;
    struct learning *next;
};

static void learning_free(struct learning *l)
{
    LL_DELETE(l->m->session->learnings, l);
    close(l->fd);
    mem_free(l);
}

static void learning_closed(uv_handle_t *h) { learning_free(h->data); }

/* The other end was closed, by the end of who asked. */
static void learned(uv_poll_t *poll, int status, int events)
{
    struct learning *l = poll->data;
    uv_close((uv_handle_t *)poll, learning_closed);
    l->done(l->m);
}

/* With the daemon's descriptor it would keep the session open after a daemon that died, and wait for it as everybody else. */
static void ask_in_child(const struct options *o, int fuse, int end)
{
    close(fuse);
    dup2(end, STDERR_FILENO + 1);
    closefrom(STDERR_FILENO + 2); /* The helper of call/notifier.h keeps the session open until its socket is closed. */
    if (!fork()) {
        look_up_names(o);
        _exit(0);
    }
    _exit(0);
}

void kernel_learn_names(struct mount *m, void (*done)(struct mount *m))
{
    int fds[2];
    if (pipe2(fds, O_CLOEXEC)) {
        done(m);
        return;
    }
    pid_t pid = fork();
    if (!pid)
        ask_in_child(m->options, fuse_session_fd(m->session->fuse), fds[1]);
    if (pid > 0)
        waitpid(pid, NULL, 0);
    close(fds[1]);
    struct learning *l = mem_zalloc(sizeof *l);
    *l = (struct learning){.m = m, .done = done, .fd = fds[0]};
    l->poll.data = l;
    LL_PREPEND(m->session->learnings, l);
    uv_poll_init(m->loop, &l->poll, l->fd);
    uv_poll_start(&l->poll, UV_READABLE | UV_DISCONNECT, learned);
}

/* ---- names that the kernel forgot (memory pressure, remount) ----
 *
 * They are looked up again at once, so that the control tree is at hand when the cluster is not. A creation in the root that waits for the cluster
 * holds the root meanwhile, and nobody finds the way to the control tree behind it: it is given up. */

#define NAMES_PATIENCE_MS 1000u

static bool holds_root(struct call *c)
{
    return c->req && c->node == c->m->inodes.root && (c->ticket || c->cancel) && !call_cluster_answers(c);
}

static void make_way(uv_timer_t *timer) { calls_end(((struct session *)timer->data)->m, holds_root, call_give_up); }

static void learn_again(struct session *s);

/* The kernel may have forgotten names during the lookups, and may send no further request that would start new ones. */
static void learned_again(struct mount *m)
{
    uv_timer_stop(&m->session->names);
    if (m->session->state == SESSION_OPEN)
        learn_again(m->session);
}

bool kernel_lookups_running(const struct mount *m) { return uv_is_active((uv_handle_t *)&m->session->names); }

/* The lookups keep the control files reachable while calls hang. A lost volume skips them: its calls never hang. */
static void learn_again(struct session *s)
{
    if (!s->m->control_forgotten || s->m->volume_loss || kernel_lookups_running(s->m))
        return;
    s->m->control_forgotten = false;
    uv_timer_start(&s->names, make_way, NAMES_PATIENCE_MS, NAMES_PATIENCE_MS);
    kernel_learn_names(s->m, learned_again);
}

/* ---- the end ---- */

static void handle_closed(uv_handle_t *h)
{
    struct session *s = h->data;
    if (--s->handles)
        return;
    s->state = SESSION_ENDED;
    s->ended(s->m);
}

static void finish(struct session *s)
{
    uv_close((uv_handle_t *)&s->poll, handle_closed);
    uv_close((uv_handle_t *)&s->drain, handle_closed);
    uv_close((uv_handle_t *)&s->names, handle_closed);
}

/* The changes in a volume's queue are acknowledged to their programs, so only timeout= gives them up. */
static bool volume_drained(const struct session *s)
{
    const struct mount *m = s->m;
    return volume_driver_has_stopped(m) || (m->options->timeout_us && mount_now_us(m) >= s->drain_until_us);
}

static bool drained(const struct session *s)
{
    const struct mount *m = s->m;
    if (m->volume && !s->hurry && !volume_drained(s))
        return false;
    return s->hurry || !m->shared->background || mount_now_us(m) >= s->drain_until_us;
}

/* Others need not wait for the mount's locks, ephemeral files or read leases. */
static bool holds_nothing(struct mount *m)
{
    return lock_driver_has_stopped(m) && owner_driver_has_stopped(m) && held_has_stopped(m) &&
           client_cache_is_idle(net_client_engine(m->client));
}

/* .ctrl/error ends with the mount, so the writes that it gives up are reported here. */
static void report_unsent(const struct mount *m)
{
    unsigned files = 0;
    for (const struct handle *h = m->shared->dirty; h; h = h->dirty.next)
        files++;
    if (files)
        fprintf(stderr, "rgkvfs: the mount ends, and the buffered writes of %u %s may be lost\n", files, files == 1 ? "file" : "files");
}

static void drain_look(uv_timer_t *timer)
{
    struct session *s = timer->data;
    if (!s->unlock_until_us && drained(s)) {
        s->unlock_until_us = mount_now_us(s->m) + UNLOCK_WAIT_US;
        report_unsent(s->m);
        lock_driver_stop(s->m);
        owner_driver_stop(s->m);
        held_stop(s->m);
    }
    if (s->unlock_until_us && (s->hurry || holds_nothing(s->m) || mount_now_us(s->m) >= s->unlock_until_us))
        finish(s);
}

/* Nothing buffered is left behind: every handle commits as if it were closed now. */
static void commit_everything(struct mount *m)
{
    struct handle *h, *next;
    for (h = m->shared->dirty; h; h = next) {
        next = h->dirty.next;
        if (!h->released)
            commit_and_release(h);
    }
    commit_end_holds(m);
}

static void drain(struct session *s)
{
    struct mount *m = s->m;
    uint64_t patience = m->options->timeout_us ? m->options->timeout_us : TIMEOUT_S_DEFAULT * 1000000u;
    if (s->state == SESSION_DRAINING)
        return;
    s->state = SESSION_DRAINING;
    m->stopping = true;
    presence_announce(m); /* Before a volume is released, so that its next owner takes it from nobody. */
    uv_poll_stop(&s->poll);
    mount_configure_cache(m);
    polling_close(s->polling);
    s->polling = NULL;
    commit_everything(m);
    if (m->volume)
        volume_driver_stop(m);
    s->drain_until_us = mount_now_us(m) + patience;
    uv_timer_start(&s->drain, drain_look, 0, DRAIN_LOOK_MS);
}

void kernel_stop(struct session *s)
{
    bool first = !s->signalled;
    s->signalled = true;
    if (s->state == SESSION_DRAINING) {
        s->hurry = !first || !s->m->volume; /* A shutdown unmounts, and then signals all processes. */
        return;
    }
    detach_own(s); /* nobody finds the way in any more; who is inside gets ENOTCONN when we are gone */
    drain(s);
}

/* ---- what the kernel is to forget ---- */

static void forget_old(struct session *s)
{
    uint64_t ids[PRUNE_IDS_MAX];
    if (s->keeps_all || s->m->inodes.made < s->forget_next)
        return;
    s->forget_next = s->m->inodes.made + PRUNE_IDS_MAX / 2; /* The kernel's FORGET requests come later. */
    unsigned n = inodes_old(&s->m->inodes, ids, PRUNE_IDS_MAX);
    s->keeps_all = n && !notify_prune(s->m, ids, n);
}

/* ---- requests ---- */

/* With idmapping the kernel names the caller only when a file is made. Flags then say when setuid must go, and libfuse does not pass them on. */
static bool clears_suid(const struct fuse_buf *request)
{
    const struct fuse_in_header *head = request->mem;
    const void *body = head + 1;
    if (head->opcode == FUSE_WRITE)
        return ((const struct fuse_write_in *)body)->write_flags & FUSE_WRITE_KILL_SUIDGID;
    if (head->opcode == FUSE_OPEN)
        return ((const struct fuse_open_in *)body)->open_flags & FUSE_OPEN_KILL_SUIDGID;
    return head->opcode == FUSE_SETATTR && ((const struct fuse_setattr_in *)body)->valid & FATTR_KILL_SUIDGID;
}

#define OPCODE_TMPFILE 51u /* The headers of Linux have it since 6.1. */

static void dispatch(struct session *s, const struct fuse_buf *request)
{
    uint64_t last_call = s->m->last_call;
    struct fuse_in_header *header = request->mem;
    if (header->opcode == OPCODE_TMPFILE) /* libfuse before 3.17 refuses it. Its flags tell it apart. */
        header->opcode = FUSE_CREATE;
    s->m->request_clears_suid = clears_suid(request);
    fuse_session_process_buf(s->fuse, request);
    quiet_note_request(s->m, last_call, bytes_of(request->mem, request->size));
}

static void readable(uv_poll_t *poll, int status, int events)
{
    struct session *s = poll->data;
    for (unsigned i = 0; i < REQUESTS_AT_ONCE && s->state < SESSION_DRAINING; i++) {
        int bytes = fuse_session_receive_buf(s->fuse, &s->request);
        if (bytes == -EAGAIN)
            break;
        if (bytes == -EINTR)
            continue;
        if (bytes <= 0 || fuse_session_exited(s->fuse)) { /* unmounted or aborted */
            drain(s);
            break;
        }
        s->m->stats.kernel_requests++;
        polling_received(s->polling);
        struct caller *caller = caller_of((int)((struct fuse_in_header *)s->request.mem)->pid, mount_now_us(s->m));
        if (s->m->options->acl)
            init_acls_shorten(buf_bytes(&s->init), &s->request);
        if (!inotify_takes(s->m, caller, bytes_of(s->request.mem, s->request.size)))
            dispatch(s, &s->request);
        if (s->state == SESSION_OPENING) {
            buf_put(&s->init, bytes_of(s->request.mem, (size_t)bytes));
            s->state = SESSION_OPEN;
            s->ready(s->m);
        }
    }
    if (s->state == SESSION_OPEN) {
        forget_old(s);
        learn_again(s);
    }
}

/* ---- what libfuse does not tell the kernel ----
 *
 * libfuse before 3.17 takes FUSE_CAP_PARALLEL_DIROPS but leaves the flag out of its answer to INIT. Then the kernel lets one
 * LOOKUP into a directory at a time: one name in a dead group would hold up every other name beside it, `.ctrl` too, and
 * those who queue behind it cannot even be killed. So the flag is put in here, on the way out.
 *
 * No libfuse of that age knows FUSE_DIRECT_IO_ALLOW_MMAP either, by which a kernel since 6.6 maps a file shared although its reads and writes are
 * direct: the pages are thrown away at each mmap, and written back before who asks for their bytes is answered.
 *
 * By FUSE_HANDLE_KILLPRIV_V2, which libfuse has since 3.17, a kernel since 5.11 leaves setuid and setgid to us: else it asks for the mode before each
 * chown, and clears them in a step of its own.
 *
 * Since Linux 6.9, FUSE_NO_EXPORT_SUPPORT makes the kernel refuse file handles and NFS exports. Every mount without
 * -o nfs sets it, because an NFS server acknowledges changes that such a mount has only buffered.
 *
 * FUSE_ALLOW_IDMAP allows idmapped bind mounts since 6.12, if the kernel checks the modes. Kernels take what they know. */

#define INIT_EXT (1u << 30)                       /* there are flags2 */
#define INIT2_DIRECT_IO_ALLOW_MMAP (1u << (36 - 32)) /* in flags2; kernel headers before 6.6 lack its name */
#define INIT2_NO_EXPORT_SUPPORT (1u << (38 - 32))
#define INIT2_ALLOW_IDMAP (1u << (40 - 32))

static bool is_init_reply(const struct mount *m, const struct iovec *iov, int count)
{
    bool opening = m->session && m->session->state == SESSION_OPENING;
    return opening && count == 2 && iov[1].iov_len >= offsetof(struct fuse_init_out, max_background); /* a refusal has one part */
}

static void init_says_more(const struct mount *m, struct fuse_init_out *o, size_t bytes)
{
    o->flags |= FUSE_PARALLEL_DIROPS; /* kernels since 4.7 offer it: always */
    o->flags |= FUSE_HANDLE_KILLPRIV_V2;
    if (m->options->acl)
        o->flags |= INIT_ACLS_FLAGS;
    if (bytes < offsetof(struct fuse_init_out, unused))
        return;
    o->flags |= INIT_EXT;
    o->flags2 |= INIT2_DIRECT_IO_ALLOW_MMAP | (m->options->idmap ? INIT2_ALLOW_IDMAP : 0);
    o->flags2 |= m->options->nfs ? 0 : INIT2_NO_EXPORT_SUPPORT;
}

static ssize_t kernel_writev(int fd, struct iovec *iov, int count, void *userdata)
{
    if (is_init_reply(userdata, iov, count))
        init_says_more(userdata, iov[1].iov_base, iov[1].iov_len);
    const struct session *s = ((struct mount *)userdata)->session;
    if (s && s->state == SESSION_ADOPTING) /* the kernel has its reply to INIT already */
        return ((const struct fuse_out_header *)iov[0].iov_base)->len;
    ssize_t written = writev(fd, iov, count);
    if (written > 0 && s && s->polling)
        polling_replied(s->polling);
    return written;
}

static ssize_t kernel_read(int fd, void *out, size_t bytes, void *userdata) { return read(fd, out, bytes); }

MUST_USE static bool watch_replies(struct fuse_session *fuse, int fd)
{
    static const struct fuse_custom_io io = {.writev = kernel_writev, .read = kernel_read};
    return !fuse_session_custom_io(fuse, &io, fd);
}

/* ---- mounting ---- */

static struct fuse_session *fuse_new(struct mount *m)
{
    const struct options *o = m->options;
    struct buf list = {0};
    buf_printf(&list, "subtype=rgkvfs,fsname=");
    for (const char *at = o->fsname; *at; at++) {
        if (*at == ',' || *at == '\\') /* else it would begin another option */
            buf_put_u8(&list, '\\');
        buf_put_u8(&list, (uint8_t)*at);
    }
    buf_printf(&list, ",noatime"); /* No read updates the access time. */
    buf_printf(&list, ",default_permissions%s%s%s%s", o->read_only ? ",ro" : "", o->allow_other ? ",allow_other" : "",
               o->debug ? ",debug" : "", o->kernel);
    buf_put_u8(&list, 0);
    struct fuse_args args = FUSE_ARGS_INIT(0, NULL);
    struct fuse_session *fuse = NULL;
    if (!fuse_opt_add_arg(&args, "rgkvfs") && !fuse_opt_add_arg(&args, "-o") && !fuse_opt_add_arg(&args, (char *)list.data))
        fuse = fuse_session_new(&args, m->volume ? &volume_ops_table : &ops_table, sizeof ops_table, m);
    fuse_opt_free_args(&args);
    buf_release(&list);
    return fuse;
}

static dev_t device_of(const struct mounted *mounted)
{
    unsigned major, minor;
    return sscanf(mounted->device, "%u:%u", &major, &minor) == 2 ? makedev(major, minor) : 0;
}

static void watch(struct session *s)
{
    struct mount *m = s->m;
    int fd = fuse_session_fd(s->fuse);
    fcntl(fd, F_SETFL, fcntl(fd, F_GETFL) | O_NONBLOCK);
    uv_poll_init(m->loop, &s->poll, fd);
    uv_timer_init(m->loop, &s->drain);
    uv_timer_init(m->loop, &s->names);
    s->poll.data = s->drain.data = s->names.data = s;
    s->handles = 3;
    s->polling = polling_new(m);
    presence_announce(m);
}

enum rgkv_err kernel_mount(struct mount *m, void (*ready)(struct mount *), void (*ended)(struct mount *), struct session **ret_s,
                            struct buf *why)
{
    struct fuse_session *fuse = fuse_new(m);
    if (!fuse || fuse_session_mount(fuse, m->options->mountpoint) || !watch_replies(fuse, fuse_session_fd(fuse))) {
        buf_printf(why, "%s could not be mounted: %s", m->options->mountpoint, fuse ? strerror(errno) : "libfuse refuses the options");
        if (strstr(m->options->kernel, "context="))
            buf_printf(why, ". A label needs root, a kernel with SELinux enabled, and a policy that knows it");
        if (fuse) {
            fuse_session_unmount(fuse);
            fuse_session_destroy(fuse);
        }
        return RGKV_IO;
    }
    struct session *s = mem_zalloc(sizeof *s);
    s->m = m;
    s->fuse = fuse;
    s->ready = ready;
    s->ended = ended;
    (void)mountpoint_probe(m->options->mountpoint, &s->mounted); /* without /proc it is nobody: better a dead mount left than another one gone */
    m->device = device_of(&s->mounted);
    m->fuse = fuse;
    watch(s);
    uv_poll_start(&s->poll, UV_READABLE | UV_DISCONNECT, readable);
    *ret_s = s;
    return RGKV_OK;
}

/* After an abort the dead mount is still there; a mount point that answers ENOTCONN for ever helps nobody. libfuse would unmount whatever is
 * at the path unless its session is closed: while files are open in a detached mount it is not, and the path's copy is left to the exit. */
void kernel_free(struct session *s)
{
    detach_own(s);
    if (!connected(s))
        fuse_session_unmount(s->fuse);
    fuse_session_destroy(s->fuse);
    while (s->learnings) /* The mount has ended before these lookups, and the loop has closed their handles. */
        learning_free(s->learnings);
    free(s->request.mem); /* libfuse's own */
    buf_release(&s->init);
    mem_free(s);
}

/* ---- an upgrade in place ---- */

void kernel_pause(struct mount *m, bool paused)
{
    struct session *s = m->session;
    if (s->state != SESSION_OPEN)
        return;
    if (paused)
        uv_poll_stop(&s->poll);
    else
        uv_poll_start(&s->poll, UV_READABLE | UV_DISCONNECT, readable);
}

void kernel_repeat(struct mount *m, struct bytes request)
{
    dispatch(m->session, &(struct fuse_buf){.mem = (void *)request.data, .size = request.len});
}

/* libfuse serves nothing before it has seen INIT. */
static void adopt(struct archive *a, struct session *s, int fd)
{
    s->m->fuse = s->fuse = fuse_new(s->m);
    if (!archive_check(a, s->fuse && s->init.len && watch_replies(s->fuse, fd), "libfuse refuses the connection"))
        return;
    kernel_repeat(s->m, buf_bytes(&s->init));
    archive_check(a, !fuse_session_exited(s->fuse), "libfuse refuses the kernel's protocol");
    s->state = SESSION_OPEN;
    watch(s);
}

void kernel_archive(struct archive *a, struct mount *m, void (*ended)(struct mount *))
{
    if (archive_is_loading(a)) {
        m->session = mem_alloc(sizeof *m->session);
        *m->session = (struct session){.m = m, .state = SESSION_ADOPTING, .ended = ended};
    }
    struct session *s = m->session;
    int fd = s->fuse ? fuse_session_fd(s->fuse) : -1;
    archive_descriptor(a, 1, &fd);
    archive_buf(a, 2, &s->init);
    archive_text(a, 3, s->mounted.device, sizeof s->mounted.device);
    ARCHIVE_NUMBER(a, 4, m->control_forgotten);
    if (archive_is_loading(a) && !archive_has_failed(a))
        adopt(a, s, fd);
}
