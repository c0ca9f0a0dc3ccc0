/* The store backend that uses a mount. Each call has the time limit of patience.h. */
#include <fcntl.h>
#include <linux/openat2.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "fuse/cli/frame/patience.h"
#include "fuse/cli/frame/reply.h"
#include "fuse/cli/keys/store.h"
#include "fuse/host/mount_table.h"

/* The kernel passes a read of up to this size to the mount as one request, however its buffer is aligned. */
#define REPLY_BYTES_MAX (252u << 10)

#define LANES 8u

/* The transactions of one call, which the lanes take in turn. */
struct txn_queue {
    const struct buf *texts;
    unsigned n;
    atomic_uint next;
};

/* An open `.ctrl/txn`, which runs one transaction at a time. */
struct lane {
    int fd;
    struct txn_queue *queue;
    int number; /* The result. */
    pthread_t thread;
    bool has_thread;
};

struct mount_store {
    struct store store;
    struct mount_entry mount;
    struct field snapdir;
    struct lane lanes[LANES];
    int root_fd, scan_fd; /* All descriptors are -1 until they are needed. */
    mode_t lanes_umask;   /* The mount applies the umask that the process had when it opened a lane. */
    bool owns_volume;
    uint8_t reply[REPLY_BYTES_MAX];
};

static struct mount_store *mount_of_store(struct store *s) { return CONTAINER_OF(s, mount_store, store); }

static int fail(struct store *s, int number)
{
    if (number == EHOSTDOWN)
        return STORE_FAIL(s, number, PATIENCE_SILENT ". This says why: rgkvfs health");
    return STORE_FAIL(s, number, "%s",
                      number == ENOTCONN || number == ECONNABORTED ? "the mount has ended" : strerror(number));
}

/* Like fail(), for a call that changes nothing, whose outcome is therefore never unknown. */
static int fail_to_read(struct store *s, int number)
{
    fail(s, number == ETIMEDOUT ? EHOSTDOWN : number);
    return number == ETIMEDOUT || number == ENOTCONN || number == ECONNABORTED ? EHOSTDOWN : number;
}

static void close_fd(int *fd)
{
    if (*fd >= 0)
        close(*fd);
    *fd = -1;
}

/* ---- transactions ---- */

static void close_lanes(struct mount_store *m)
{
    for (unsigned i = 0; i < LANES; i++)
        close_fd(&m->lanes[i].fd);
}

static int open_lanes(struct mount_store *m, unsigned n)
{
    const mode_t mask = umask(0);
    umask(mask);
    if (mask != m->lanes_umask)
        close_lanes(m);
    m->lanes_umask = mask;
    for (struct lane *l = m->lanes; l < m->lanes + n; l++)
        if (l->fd < 0 && (l->fd = reply_open(m->mount.path, "txn", O_RDWR)) < 0)
            return errno == EROFS ? STORE_FAIL(&m->store, EROFS, "the mount is read-only, or has the option ctrl=ro")
                                  : fail_to_read(&m->store, errno);
    return 0;
}

/* Runs the queue's next transaction. False: none is left. A failure empties the queue. */
static bool run_next(struct lane *l)
{
    const unsigned i = l->queue->next++;
    if (i >= l->queue->n)
        return false;
    for (struct bytes text = buf_bytes(&l->queue->texts[i]); text.len && !l->number;) {
        const ssize_t n = write(l->fd, text.data, text.len);
        l->number = n < 0 ? errno : 0;
        text = bytes_from(text, (size_t)MAX(n, 0));
    }
    if (l->number)
        l->queue->next = l->queue->n;
    return true;
}

static void *run_lane(void *lane)
{
    while (run_next(lane))
        continue;
    return NULL;
}

/* Reads the error message of a failed lane from the line "ERRNO SENTENCE". Closes the lanes, because a file that has
 * failed refuses all later writes. */
static int take_refusal(struct mount_store *m, const struct lane *l, int number)
{
    const ssize_t n = pread(l->fd, m->reply, sizeof m->reply, 0);
    struct bytes state = bytes_of(m->reply, (size_t)MAX(n, 0));
    bytes_take_field(&state, ' ');
    close_lanes(m);
    if (!state.len)
        return STORE_FAIL(&m->store, ENOTCONN, "the mount has ended; " PATIENCE_UNKNOWN);
    if (number == EROFS && m->owns_volume)
        return STORE_FAIL(&m->store, EROFS, "a volume has no transactions: change its files with ordinary tools");
    buf_set(&m->store.why, bytes_take_field(&state, '\n'));
    return number;
}

/* Runs the transactions on up to LANES lanes. The first lane runs in the calling thread, with a time limit for each
 * transaction. Its last limit also covers the wait for the other lanes; if they outlast it, the process exits and
 * reports an unknown outcome. Among the lanes' errors, ETIMEDOUT (outcome unknown) has priority. */
static int transact(struct store *s, const struct buf *texts, unsigned n)
{
    struct mount_store *m = mount_of_store(s);
    struct txn_queue queue = {texts, n};
    struct lane *const first = m->lanes, *const end = first + MIN(n, LANES);
    const struct lane *failed = NULL;
    struct patience p;
    ASSERT(n);
    const int number = open_lanes(m, MIN(n, LANES));
    if (number)
        return number;
    for (struct lane *l = first; l < end; l++) {
        *l = (struct lane){l->fd, &queue};
        l->has_thread = l != first && !pthread_create(&l->thread, NULL, run_lane, l);
    }
    for (bool goes_on = true; goes_on;) {
        patience_begin(&p, PATIENCE_CHANGES);
        goes_on = run_next(first) && !first->number;
        for (struct lane *l = first; !goes_on && l < end; l++)
            if (l->has_thread)
                pthread_join(l->thread, NULL);
        first->number = patience_end(&p, first->number);
    }
    for (const struct lane *l = first; l < end; l++)
        if (l->number && (!failed || l->number == ETIMEDOUT))
            failed = l;
    return failed ? take_refusal(m, failed, failed->number) : 0;
}

/* ---- scans ---- */

/* Opens .ctrl/txn for scans. Syncs first if the mount owns a volume, because the owner buffers writes that the cluster
 * would otherwise lack. */
static int open_for_scans(struct mount_store *m)
{
    struct patience p;
    if (m->owns_volume) {
        patience_begin(&p, PATIENCE_READS);
        int fd = open(m->mount.path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        const int number = patience_end(&p, fd < 0 || fsync(fd) ? errno : 0);
        close_fd(&fd);
        if (number)
            return number;
    }
    m->scan_fd = reply_open(m->mount.path, "txn", O_RDONLY);
    return m->scan_fd < 0 ? errno : 0;
}

static int send_order(struct mount_store *m, const struct scan_order *order, struct bytes *ret_reply)
{
    uint8_t room[SCAN_ORDER_BYTES] = {0};
    struct patience p;
    scan_order_put(&(struct buf){.data = room, .cap = sizeof room}, order);
    patience_begin(&p, PATIENCE_READS);
    const ssize_t n = ioctl(m->scan_fd, SCAN_ORDER_IOCTL, room) ? -1 : read(m->scan_fd, m->reply, sizeof m->reply);
    *ret_reply = bytes_of(m->reply, (size_t)MAX(n, 0));
    return patience_end(&p, n < 0 ? errno : n < (ssize_t)SCAN_REPLY_HEAD_BYTES ? EPROTO : 0);
}

static int ask(struct store *s, const struct scan_order *order, struct bytes *ret_reply)
{
    struct mount_store *m = mount_of_store(s);
    int number = m->scan_fd < 0 ? open_for_scans(m) : 0;
    if (!number)
        number = send_order(m, order, ret_reply);
    if (number == ENOTTY)
        return STORE_FAIL(s, ENOTSUP, "the mount runs an older release: run rgkvfs upgrade");
    if (number)
        return fail_to_read(s, number);
    number = (int)le_read(ret_reply->data, SCAN_REPLY_HEAD_BYTES);
    *ret_reply = bytes_from(*ret_reply, SCAN_REPLY_HEAD_BYTES);
    if (number)
        buf_set(&s->why, *ret_reply);
    return number == ETIMEDOUT ? EHOSTDOWN : number;
}

/* ---- ordinary calls ---- */

int store_open_file(struct store *s, struct bytes key, int flags, mode_t mode)
{
    struct mount_store *m = mount_of_store(s);
    const struct open_how how = {.flags = (unsigned)(flags | O_CLOEXEC),
                                 .mode = mode,
                                 .resolve = RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS | RESOLVE_NO_XDEV};
    char path[PATH_MAX];
    if (m->root_fd < 0 && (m->root_fd = open(m->mount.path, O_PATH | O_CLOEXEC)) < 0)
        return -1;
    if (snprintf(path, sizeof path, "./%.*s", (int)key.len, key.len ? (const char *)key.data : "") >= PATH_MAX) {
        errno = ENAMETOOLONG;
        return -1;
    }
    return (int)syscall(SYS_openat2, m->root_fd, path, &how, sizeof how);
}

static int remove_dir(struct store *s, struct bytes key)
{
    const struct bytes parent = key_parent(key), last = bytes_from(key, parent.len + (parent.len > 0));
    char name[KEY_COMPONENT_BYTES_MAX + 1];
    struct patience p;
    (void)snprintf(name, sizeof name, "%.*s", (int)last.len, (const char *)last.data);
    patience_begin(&p, PATIENCE_CHANGES);
    int dir = store_open_file(s, parent, O_PATH | O_DIRECTORY, 0);
    const int number = patience_end(&p, dir < 0 || unlinkat(dir, name, AT_REMOVEDIR) ? errno : 0);
    close_fd(&dir);
    return number ? fail(s, number) : 0;
}

/* ---- open, close ---- */

/* Resolves the longest existing prefix of `path` that is at most `*len` bytes long. Returns 0 or an errno, and leaves
 * the length of that prefix in `*len`. */
static int resolve_existing(const char *path, size_t *len, char ret_real[static PATH_MAX])
{
    for (;;) {
        char *start = *len ? strndup(path, *len) : strdup(".");
        const int number = !start ? ENOMEM : realpath(start, ret_real) ? 0 : errno;
        free(start);
        if ((number != ENOENT && number != ENOTDIR) || !*len)
            return number;
        const char *slash = memrchr(path, '/', *len - 1);
        *len = slash ? (size_t)(slash - path) + 1 : 0;
    }
}

/* The length of the path without its last name. */
static size_t parent_len(const char *path)
{
    size_t len = strlen(path);
    while (len > 1 && path[len - 1] == '/')
        len--;
    const char *slash = memrchr(path, '/', len);
    return slash ? (size_t)(slash - path) + 1 : 0;
}

static bool find_entry(const char *real, struct mount_entry *ret_e)
{
    struct statx st;
    bool found = false;
    if (statx(AT_FDCWD, real, AT_STATX_DONT_SYNC, STATX_MNT_ID, &st))
        return false;
    struct mount_table table = mount_table_open();
    while (!found && mount_table_next(&table, ret_e))
        found = (uint64_t)ret_e->id == st.stx_mnt_id;
    mount_table_close(&table);
    return found && ret_e->rgkvfs;
}

static int read_options(struct mount_store *m)
{
    struct buf text = {0};
    const int number = strcmp(m->mount.root, "/") ? ENOENT : reply_read(m->mount.path, "mount/options", &text);
    m->snapdir = reply_field(buf_bytes(&text), "snapdir");
    if (!strcmp(m->snapdir.text, "none"))
        m->snapdir.text[0] = '\0';
    const size_t prefix_bytes = strlen(reply_field(buf_bytes(&text), "prefix").text); /* It begins with a slash. */
    m->store.top_bytes = prefix_bytes > 1 ? prefix_bytes : 0;
    m->owns_volume = reply_has(buf_bytes(&text), "locks", "volume");
    patience_extend(reply_number(buf_bytes(&text), "timeout"));
    buf_release(&text);
    if (number == ENOENT)
        return STORE_FAIL(&m->store, ENOTSUP,
                          "this mount has no .ctrl, as with ctrl=none or a bound directory: use ordinary tools, or add "
                          "--cluster");
    return number ? fail_to_read(&m->store, number) : 0;
}

static void close_store(struct store *s)
{
    struct mount_store *m = mount_of_store(s);
    close_fd(&m->root_fd);
    close_lanes(m);
    close_fd(&m->scan_fd);
    buf_release(&s->why);
    mem_free(m);
}

int store_open_mount(const char *path, bool follows, struct store **ret_s, struct buf *key)
{
    struct mount_store *m = mem_zalloc(sizeof *m);
    struct store *s = *ret_s = &m->store;
    struct patience p;
    char real[PATH_MAX];
    *s = (struct store){transact, ask, remove_dir, close_store, .names = {m->mount.path, m->snapdir.text}};
    m->root_fd = m->scan_fd = -1;
    for (unsigned i = 0; i < LANES; i++)
        m->lanes[i].fd = -1;
    size_t len = follows ? strlen(path) : parent_len(path);
    patience_begin(&p, PATIENCE_READS);
    const int number = patience_end(&p, resolve_existing(path, &len, real));
    if (number)
        return fail_to_read(s, number);
    if (!find_entry(real, &m->mount))
        return STORE_FAIL(s, EINVAL,
                          "this path is not below the mount point of an rgkvfs mount. Write it as /mnt/kv/app/key, or "
                          "add --cluster to work without a mount");
    s->is_stale = m->mount.is_stale;
    buf_printf(key, "%s/%s", real + strlen(m->mount.path), path + len);
    return read_options(m);
}
