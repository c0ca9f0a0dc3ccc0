#include "fuse/mount/embedded.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/format.h"
#include "fuse/host/option_slips.h"
#include "fuse/host/private_store.h"

#ifndef SBINDIR
#define SBINDIR "/usr/local/sbin"
#endif

#define STOP_WAIT_MS 10000
#define LOCK_WAIT_MS 5000
#define NODE_LOCK_FD 3
#define PATH_BYTES PRIVATE_STORE_PATH_BYTES

/* ---- the data directory ---- */

static int make_dirs(char *path)
{
    for (char *at = path + 1; *at; at++) {
        if (*at != '/')
            continue;
        *at = '\0';
        int failed = mkdir(path, 0755) && errno != EEXIST;
        *at = '/';
        if (failed)
            return -1;
    }
    return mkdir(path, 0700) && errno != EEXIST ? -1 : 0;
}

/* `fusermount3 -u` returns before the daemon and its node have ended: they are waited for. */
static bool lock_in_time(int fd)
{
    int failed = flock(fd, LOCK_EX | LOCK_NB);
    for (int waited = 0; failed && errno == EWOULDBLOCK && waited < LOCK_WAIT_MS; waited += 10) {
        nanosleep(&(struct timespec){.tv_nsec = 10000000}, NULL);
        failed = flock(fd, LOCK_EX | LOCK_NB);
    }
    return !failed;
}

/* One mount to a directory, from before its node starts until after it ended: a second one would live on the first one's node
 * and die with it. */
MUST_USE static enum rgkv_err lock_dir(const char *dir, int *ret_lock, struct buf *why)
{
    int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd >= 0 && lock_in_time(fd)) {
        *ret_lock = fd;
        return RGKV_OK;
    }
    bool taken = fd >= 0 && errno == EWOULDBLOCK;
    buf_printf(why, "%s %s%s", dir, taken ? "is in use by another mount" : "cannot be locked: ", taken ? "" : strerror(errno));
    if (fd >= 0)
        close(fd);
    return taken ? RGKV_CONFLICT : RGKV_IO;
}

/* ---- the port: chosen once, then kept, for it is the node's address in its cluster ---- */

static int free_port(void)
{
    struct sockaddr_in a = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof a;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    int port = fd < 0 || bind(fd, (struct sockaddr *)&a, len) || getsockname(fd, (struct sockaddr *)&a, &len) ? 0 : ntohs(a.sin_port);
    if (fd >= 0)
        close(fd);
    return port;
}

static int kept_port(const char *file)
{
    int port = 0;
    FILE *f = fopen(file, "re");
    if (f && fscanf(f, "%d", &port) != 1)
        port = 0;
    if (f)
        fclose(f);
    return port > 0 && port < 65536 ? port : 0;
}

static int keep_port(const char *file, int port)
{
    FILE *f = fopen(file, "wxe");
    if (!f)
        return -1;
    int failed = fprintf(f, "%d\n", port) < 0 || fflush(f) || fsync(fileno(f));
    return fclose(f) || failed ? -1 : 0;
}

MUST_USE static enum rgkv_err choose_address(const char *dir, char addr[ADDR_BYTES_MAX], struct buf *why)
{
    char file[PATH_BYTES + 16];
    snprintf(file, sizeof file, "%s/port", dir);
    int port = kept_port(file);
    if (!port) {
        port = free_port();
        if (!port || keep_port(file, port))
            return FAILURE(why, RGKV_IO, "%s cannot be written: %s", file, strerror(errno));
    }
    snprintf(addr, ADDR_BYTES_MAX, "127.0.0.1:%d", port);
    return RGKV_OK;
}

/* ---- the program: beside ours, where it was installed, or anywhere ---- */

static void find_program(char out[PATH_MAX])
{
    ssize_t n = readlink("/proc/self/exe", out, PATH_MAX - 16);
    char *slash = n > 0 ? memrchr(out, '/', (size_t)n) : NULL;
    if (slash) {
        memcpy(slash + 1, "rgkvd", 6);
        if (!access(out, X_OK))
            return;
    }
    snprintf(out, PATH_MAX, "%s/rgkvd", SBINDIR);
    if (access(out, X_OK))
        snprintf(out, PATH_MAX, "rgkvd");
}

_Noreturn static void run_child(const struct embedded *e, const char *program, const char *node_dir, pid_t parent)
{
    char die[48], shards[16];
    snprintf(die, sizeof die, "--die-with-parent=%ld", (long)parent);
    snprintf(shards, sizeof shards, "%u", EMBEDDED_SHARDS);
    int null = open("/dev/null", O_RDONLY), out = open(e->log, O_WRONLY | O_CREAT | O_TRUNC, 0600);
    setsid();
    if (null < 0 || out < 0)
        _exit(127);
    dup2(null, 0);
    dup2(out, 1);
    dup2(out, 2);
    /* The node inherits the lock. If this mount is killed, the next mount then waits until the node has exited. */
    if (dup2(e->lock, NODE_LOCK_FD) < 0 || fcntl(NODE_LOCK_FD, F_SETFD, 0))
        _exit(127);
    closefrom(NODE_LOCK_FD + 1); /* A mount that was upgraded has descriptors without FD_CLOEXEC. */
    execlp(program, "rgkvd", "--listen", e->addr, "--data", node_dir, "--controllers", e->addr, "--shards", shards, "--key", e->key, die,
           (char *)NULL);
    dprintf(2, "%s cannot be run (%s): install the package rgkvd, or name the controllers of a cluster\n", program, strerror(errno));
    _exit(127);
}

/* Errors are ignored: a new store has no `node_dir` yet, and the node reports any other failure. */
void embedded_agree_to_upgrade(const char *node_dir)
{
    char path[PATH_BYTES + 32];
    snprintf(path, sizeof path, "%s/" UPGRADE_AGREED_NAME, node_dir);
    (void)!mknod(path, S_IFREG | 0600, 0);
}

MUST_USE static enum rgkv_err start_child(struct embedded *e, const char *dir, struct buf *why)
{
    char node_dir[PATH_BYTES + 8], program[PATH_MAX];
    snprintf(node_dir, sizeof node_dir, "%s/node", dir);
    snprintf(e->log, sizeof e->log, "%s/log", dir);
    snprintf(e->key, sizeof e->key, "%s/key", dir);
    embedded_agree_to_upgrade(node_dir);
    find_program(program);
    pid_t parent = getpid(), child = fork();
    if (!child)
        run_child(e, program, node_dir, parent);
    if (child < 0)
        return FAILURE(why, RGKV_IO, "the embedded node cannot be started: %s", strerror(errno));
    e->child = child;
    return RGKV_OK;
}

enum rgkv_err embedded_start(const struct options *o, struct embedded *ret_e, struct buf *why)
{
    char dir[PATH_BYTES];
    struct embedded e = {0};
    private_store_path(o->data_dir, dir);
    if (option_slip_in(o->data_dir) && access(dir, F_OK))
        return FAILURE(why, RGKV_NOT_FOUND, "%s does not exist, and is not made because its name looks like a slip",
                       dir);
    if (make_dirs(dir))
        return FAILURE(why, RGKV_IO, "%s cannot be made: %s", dir, strerror(errno));
    enum rgkv_err err = lock_dir(dir, &e.lock, why);
    if (err)
        return err;
    err = choose_address(dir, e.addr, why);
    if (!err)
        err = start_child(&e, dir, why);
    if (err)
        close(e.lock);
    else
        *ret_e = e;
    return err;
}

/* Finds the data directory through the lock's descriptor, because the mount has changed its working directory since the
 * first start, and may have been upgraded. */
enum rgkv_err embedded_start_again(struct embedded *e, struct buf *why)
{
    char link[32], dir[PATH_BYTES] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", e->lock);
    if (readlink(link, dir, sizeof dir - 1) < 0)
        return FAILURE(why, RGKV_IO, "the directory of the embedded node cannot be found: %s", strerror(errno));
    return start_child(e, dir, why);
}

bool embedded_borrow(struct options *o)
{
    char dir[PATH_BYTES], file[PATH_BYTES + 16];
    private_store_path(o->data_dir, dir);
    snprintf(file, sizeof file, "%s/port", dir);
    int port = kept_port(file);
    if (!port || (!o->key[0] && snprintf(o->key, sizeof o->key, "%s/key", dir) >= (int)sizeof o->key))
        return false;
    snprintf(o->controllers[0], ADDR_BYTES_MAX, "127.0.0.1:%d", port);
    o->n_controllers = 1;
    o->embedded = false;
    return true;
}

void embedded_last_words(const struct embedded *e, struct buf *out)
{
    char line[4 * PATH_MAX], last[sizeof line] = ""; /* The line may end with a command, which must stay whole. */
    /* The path in `e->log` may be relative, and is unset after an upgrade. So use the directory's descriptor. */
    int fd = openat(e->lock, "log", O_RDONLY | O_CLOEXEC);
    FILE *f = fd < 0 ? NULL : fdopen(fd, "r");
    while (f && fgets(line, sizeof line, f))
        memcpy(last, line, strlen(line) + 1);
    if (f)
        fclose(f);
    else if (fd >= 0)
        close(fd);
    if (last[0])
        buf_printf(out, "%.*s", (int)strcspn(last, "\n"), last);
    else
        buf_printf(out, "it has written nothing to %s", e->log[0] ? e->log : "its log");
}

bool embedded_ended(struct embedded *e)
{
    if (e->child && waitpid(e->child, NULL, WNOHANG) == e->child)
        e->child = 0;
    return !e->child;
}

void embedded_stop(struct embedded *e)
{
    if (embedded_ended(e))
        return;
    kill(e->child, SIGTERM);
    for (int waited = 0; waited < STOP_WAIT_MS && !embedded_ended(e); waited += 10)
        nanosleep(&(struct timespec){.tv_nsec = 10000000}, NULL);
    if (!embedded_ended(e)) {
        kill(e->child, SIGKILL);
        waitpid(e->child, NULL, 0);
        e->child = 0;
    }
}
