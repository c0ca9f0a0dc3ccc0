#include "fuse/plugin/attach/containers.h"

#include <dirent.h>
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/pidfd.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fuse/core/caller/procfs.h"
#include "fuse/host/files.h"
#include "fuse/plugin/attach/binds.h"

#define KILL_ROUNDS_MAX 100u
#define KILL_PAUSE_US 50000u

typedef void visitor(void *arg, pid_t pid, json_t *sources);

/* ---- the table of a namespace ---- */

struct visit {
    int ns;
    FILE *table;
};

/* /proc/PID/mountinfo shows only what is below the root of that process, and a daemon may have called chroot(2). So a
 * thread enters the namespace, which puts it at the top. The open file keeps that view. */
static void *open_table(void *arg)
{
    struct visit *v = arg;
    int self = open("/proc/thread-self", O_PATH | O_CLOEXEC);
    if (self < 0)
        return NULL;
    int fd = unshare(CLONE_FS) || setns(v->ns, CLONE_NEWNS) ? -1 : openat(self, "mountinfo", O_RDONLY | O_CLOEXEC);
    v->table = fd >= 0 ? fdopen(fd, "r") : NULL;
    close(self);
    return NULL;
}

/* The host's table is read before and after the other one, so that a copy of a mount that comes or goes meanwhile is
 * recognised. Otherwise a service of the host could be killed. NULL: the table cannot be read. */
static json_t *sources_of(int ns)
{
    struct binds host = {0}, seen = {0};
    struct visit v = {.ns = ns};
    pthread_t thread;
    if (pthread_create(&thread, NULL, open_table, &v) || pthread_join(thread, NULL) || !v.table)
        return NULL;
    json_t *sources = json_object();
    binds_read(&host, mount_table_open());
    binds_read(&seen, (struct mount_table){.file = v.table});
    if (seen.n)
        binds_read(&host, mount_table_open());
    ARRAY_FOR_EACH(const struct bind, b, seen.all, seen.n)
        if (binds_is_use(&host, b))
            json_object_set_new(sources, b->source, json_true());
    binds_release(&host);
    binds_release(&seen);
    return sources;
}

/* ---- processes ---- */

/* Returns -1 if the process has ended, or belongs to the host. */
static int open_namespace(pid_t pid, ino_t *ret_number)
{
    char path[48];
    struct stat own, other;
    (void)snprintf(path, sizeof path, "/proc/%d/ns/mnt", pid);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return -1;
    if (fstat(fd, &other) || stat("/proc/self/ns/mnt", &own) || other.st_ino == own.st_ino) {
        close(fd);
        return -1;
    }
    *ret_number = other.st_ino;
    return fd;
}

/* `tables` has the sources of each namespace so far, so that a table is read once for all of its processes. */
static void visit_process(pid_t pid, json_t *tables, visitor *visit, void *arg)
{
    char key[24];
    ino_t number;
    int ns = open_namespace(pid, &number);
    if (ns < 0)
        return;
    (void)snprintf(key, sizeof key, "%ju", (uintmax_t)number);
    json_t *sources = json_object_get(tables, key);
    if (!sources && (sources = sources_of(ns)))
        json_put(tables, key, sources);
    close(ns);
    if (sources)
        visit(arg, pid, sources);
}

static void for_each_process(visitor *visit, void *arg)
{
    DIR *all = procfs_is_usable() ? opendir("/proc") : NULL;
    if (!all)
        return;
    json_t *tables = json_object();
    for (const struct dirent *d; (d = readdir(all));) {
        pid_t pid = (pid_t)strtol(d->d_name, NULL, 10);
        if (pid > 0)
            visit_process(pid, tables, visit, arg);
    }
    json_decref(tables);
    closedir(all);
}

char *containers_read_proc(pid_t pid, const char *file, struct buf *out)
{
    char path[48];
    struct buf unused = {0};
    (void)snprintf(path, sizeof path, "/proc/%d/%s", pid, file);
    if (file_read(path, out, &unused))
        buf_clear(out);
    buf_release(&unused);
    return buf_string(out);
}

static void collect(void *all, pid_t pid, json_t *sources) { json_object_update(all, sources); }

json_t *containers_sources(void)
{
    json_t *all = json_object();
    for_each_process(collect, all);
    return all;
}

bool containers_use(const char *source)
{
    json_t *all = containers_sources();
    bool used = json_object_get(all, source) != NULL;
    json_decref(all);
    return used;
}

struct round {
    const char *source;
    containers_visitor *each;
    void *arg;
};

static void visit_if_user(void *arg, pid_t pid, json_t *sources)
{
    const struct round *r = arg;
    ino_t number = 0;
    int process = json_object_get(sources, r->source) ? pidfd_open(pid, 0) : -1;
    if (process < 0)
        return;
    /* The numbers of the process and of its namespace may have passed to others, so the check is repeated. */
    int ns = open_namespace(pid, &number);
    json_t *again = ns >= 0 ? sources_of(ns) : NULL;
    if (json_object_get(again, r->source))
        r->each(r->arg, pid, process, number);
    json_decref(again);
    if (ns >= 0)
        close(ns);
    close(process);
}

void containers_for_each(const char *source, containers_visitor *each, void *arg)
{
    for_each_process(visit_if_user, &(struct round){source, each, arg});
}

static void kill_process(void *n_killed, pid_t pid, int process, ino_t ns)
{
    *(unsigned *)n_killed += !pidfd_send_signal(process, SIGKILL, NULL, 0);
}

/* A further round finds the children that were forked meanwhile. */
unsigned containers_kill(const char *source)
{
    unsigned most = 0;
    for (unsigned i = 0; i < KILL_ROUNDS_MAX; i++) {
        unsigned n_killed = 0;
        containers_for_each(source, kill_process, &n_killed);
        if (!n_killed)
            break;
        most = MAX(most, n_killed);
        (void)usleep(KILL_PAUSE_US);
    }
    return most;
}
