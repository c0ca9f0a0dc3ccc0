#include "fuse/plugin/attach/terminate.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/pidfd.h>
#include <unistd.h>

#include "fuse/host/local.h"
#include "fuse/host/output.h"
#include "fuse/plugin/attach/containers.h"

#define STAT_PARENT 4u /* The fields of /proc/PID/stat, as proc(5) counts them. */
#define STAT_START 22u

struct process {
    pid_t pid, parent;
    ino_t ns;
    unsigned long long start; /* In ticks since the boot. */
};

struct processes {
    struct process *all;
    size_t n, cap;
};

/* The second field is the program's name in parentheses, which may contain any character. */
static bool read_stat(struct process *p)
{
    struct buf text = {0};
    const char *space = strrchr(containers_read_proc(p->pid, "stat", &text), ')');
    for (unsigned field = 3; space && field <= STAT_START; field++) {
        space = strchr(space + 1, ' ');
        if (space && field == STAT_PARENT)
            p->parent = (pid_t)strtol(space, NULL, 10);
    }
    bool found = space != NULL;
    if (found)
        p->start = strtoull(space, NULL, 10);
    buf_release(&text);
    return found;
}

static void add_process(void *arg, pid_t pid, int process, ino_t ns)
{
    struct processes *users = arg;
    struct process p = {.pid = pid, .ns = ns};
    if (!read_stat(&p))
        return;
    ARRAY_RESERVE_ONE(users->all, users->n, users->cap);
    users->all[users->n++] = p;
}

/* ---- who gets the signal ---- */

static bool is_older(const struct process *a, const struct process *b)
{
    return a->start < b->start || (a->start == b->start && a->pid < b->pid);
}

/* True for a container's first process: its parent is outside the container, and it is the oldest process of its mount
 * namespace. The age excludes orphans and the processes of `exec`, whose parents are outside, too. The parent excludes
 * a child that has made a namespace of its own. PID 1 is no criterion, because containers can share a PID namespace. */
static bool is_first(const struct processes *users, const struct process *p)
{
    ARRAY_FOR_EACH(const struct process, other, users->all, users->n)
        if (other->pid == p->parent || (other->ns == p->ns && is_older(other, p)))
            return false;
    return true;
}

/* The unit is the first part of the cgroup's path that is no slice. With cgroup version 1, systemd's hybrid mode
 * maintains this hierarchy of version 2, too. */
static const char *unit_in(char *cgroups)
{
    char *path = strstr(cgroups, "0::/"), *rest;
    if (!path)
        return NULL;
    path[strcspn(path, "\n")] = '\0';
    for (char *part = strtok_r(strchr(path, '/'), "/", &rest); part; part = strtok_r(NULL, "/", &rest)) {
        const char *suffix = strrchr(part, '.');
        if (!suffix || strcmp(suffix, ".slice") != 0)
            return suffix && (!strcmp(suffix, ".service") || !strcmp(suffix, ".scope")) ? part : NULL;
    }
    return NULL;
}

static bool unit_is_stopping(pid_t pid)
{
    struct buf cgroups = {0}, jobs = {0};
    const char *unit = program_has_systemd() ? unit_in(containers_read_proc(pid, "cgroup", &cgroups)) : NULL;
    bool is_stopping = unit && !output_read(PROGRAM_ARGV("systemctl", "list-jobs", "--no-legend", "--", unit), &jobs) &&
                       strstr(buf_string(&jobs), " stop ");
    buf_release(&cgroups);
    buf_release(&jobs);
    return is_stopping;
}

/* ---- the signal ---- */

/* The file that records that a process has got its signal. The supervisors of all volumes share these files. The start
 * time makes the name unique until the next boot. */
static struct local_path note_of(const struct process *p)
{
    char name[64];
    (void)snprintf(name, sizeof name, "terminated-%d-%llu", p->pid, p->start);
    return local_path(LOCAL_RUN_DIR, name);
}

/* Creates that file. False: it exists already. Other failures return true, because with a full /run several signals are
 * better than none. */
static bool claim(const struct process *p)
{
    int fd = open(note_of(p).text, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0)
        return errno != EEXIST;
    close(fd);
    return true;
}

static bool terminate(const struct process *p)
{
    struct process again = {.pid = p->pid};
    if (!access(note_of(p).text, F_OK) || unit_is_stopping(p->pid) || unit_is_stopping(p->parent))
        return false;
    int process = pidfd_open(p->pid, 0);
    if (process < 0)
        return false;
    bool is_same = read_stat(&again) && again.start == p->start;
    bool sent = is_same && claim(p) && !pidfd_send_signal(process, SIGTERM, NULL, 0);
    close(process);
    return sent;
}

unsigned terminate_containers(const char *source)
{
    struct processes users = {0};
    unsigned n = 0;
    containers_for_each(source, add_process, &users);
    ARRAY_FOR_EACH(const struct process, p, users.all, users.n)
        n += is_first(&users, p) && terminate(p);
    mem_free(users.all);
    return n;
}
