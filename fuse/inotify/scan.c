/* A scan runs in a thread, because a process may have very many descriptors, and because /proc makes a reader wait for
 * an execve(2) that may itself wait for the mount. The thread shares nothing with the loop but a socket, and never
 * calls into the mount. */
#include "fuse/inotify/scan.h"

#include <dirent.h>
#include <malloc.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "fuse/caller/proc.h"

#define KERNEL_MINOR_BITS 20
#define PROBED_DESCRIPTORS_MAX 64u

/* A file handle of FUSE begins with the two halves of the node id, each in the machine's byte order. */
uint64_t scan_parse_mark(const char *line, dev_t device)
{
    const char *sdev = strstr(line, " sdev:"), *handle = strstr(line, " f_handle:");
    if (strncmp(line, "inotify ", strlen("inotify ")) != 0 || !sdev || !handle)
        return 0;
    if (strtoull(sdev + strlen(" sdev:"), NULL, 16) != ((uint64_t)major(device) << KERNEL_MINOR_BITS | minor(device)))
        return 0;
    char digits[2 * sizeof(uint64_t) + 1];
    if (snprintf(digits, sizeof digits, "%s", handle + strlen(" f_handle:")) < (int)sizeof digits)
        return 0;
    uint64_t bytes = strtoull(digits, NULL, 16);
    return (uint64_t)be32toh((uint32_t)(bytes >> 32)) << 32 | be32toh((uint32_t)bytes);
}

static DIR *open_descriptors(int process)
{
    char path[32];
    (void)snprintf(path, sizeof path, "/proc/%d/fd", process);
    return opendir(path);
}

static bool is_inotify(DIR *descriptors, const char *name)
{
    static const char wanted[] = "anon_inode:inotify";
    char target[sizeof wanted];
    return *name != '.' && readlinkat(dirfd(descriptors), name, target, sizeof target) == sizeof wanted - 1 &&
           !memcmp(target, wanted, sizeof wanted - 1);
}

/* ---- a probe ---- */

static bool may_have_inotify(int tid)
{
    DIR *all = open_descriptors(tid);
    bool found = false;
    const struct dirent *d;
    for (unsigned n = 0; all && !found && (d = readdir(all)); n++)
        found = n == PROBED_DESCRIPTORS_MAX || is_inotify(all, d->d_name);
    if (all)
        closedir(all);
    return found;
}

/* The file says "running" until the thread has gone to sleep, and only a likely watcher is worth waiting for. */
bool scan_thread_adds_watch(int tid)
{
    struct buf text = {0};
    bool readable = proc_read(tid, "syscall", &text), running = readable && text.data[0] == 'r';
    long number = readable ? strtol((const char *)text.data, NULL, 10) : -1;
    buf_release(&text);
    if (!running)
        return number == SYS_inotify_add_watch;
    if (!may_have_inotify(tid))
        return false;
    number = task_syscall(tid);
    return number < 0 || number == SYS_inotify_add_watch;
}

/* ---- the thread ---- */

struct job {
    int socket;
    dev_t device;
    bool all;
    struct tid_set processes;
    struct buf marks;
    bool failed;
};

/* A process that has ended, or that belongs to another user, is no failure. */
static void note_failure(struct job *j) { j->failed |= errno == EMFILE || errno == ENFILE || errno == ENOMEM; }

static void scan_descriptor(struct job *j, int process, const char *name)
{
    char path[64], line[512];
    (void)snprintf(path, sizeof path, "/proc/%d/fdinfo/%.20s", process, name);
    FILE *info = fopen(path, "re");
    if (!info) {
        note_failure(j);
        return;
    }
    while (fgets(line, sizeof line, info)) {
        struct mark mark = {(uint64_t)process, scan_parse_mark(line, j->device)};
        if (mark.node_id)
            buf_put(&j->marks, bytes_of(&mark, sizeof mark));
    }
    (void)fclose(info);
}

static void scan_process(struct job *j, int process)
{
    DIR *all = open_descriptors(process);
    if (!all) {
        note_failure(j);
        return;
    }
    for (const struct dirent *d; (d = readdir(all));)
        if (is_inotify(all, d->d_name))
            scan_descriptor(j, process, d->d_name);
    closedir(all);
}

static void scan_all(struct job *j)
{
    DIR *all = opendir("/proc");
    j->failed = !all;
    if (!all)
        return;
    for (const struct dirent *d; (d = readdir(all));) {
        int process = (int)strtol(d->d_name, NULL, 10);
        if (process > 0)
            scan_process(j, process);
    }
    closedir(all);
}

/* A complete result ends with a record that has no process, and the processor time in place of a node id. */
static void *run(void *arg)
{
    struct job *j = arg;
    struct timespec cpu = {0};
    if (j->all)
        scan_all(j);
    for (unsigned i = 0; i < j->processes.count; i++)
        scan_process(j, j->processes.tids[i]);
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &cpu);
    struct mark last = {0, (uint64_t)cpu.tv_sec * 1000000 + (uint64_t)cpu.tv_nsec / 1000};
    if (!j->failed)
        buf_put(&j->marks, bytes_of(&last, sizeof last));
    (void)send(j->socket, j->marks.data, j->marks.len, MSG_NOSIGNAL);
    (void)shutdown(j->socket, SHUT_WR); /* A child of the mount may have a copy of the descriptor. */
    close(j->socket);
    buf_release(&j->marks);
    mem_free(j);
    return NULL;
}

/* The thread must not take the signals that an upgrade keeps pending. A heap of its own would take 64 MiB of the
 * mount's address space for good. */
static bool start_thread(struct job *j)
{
    sigset_t all, before;
    pthread_t thread;
#ifdef M_ARENA_MAX
    (void)mallopt(M_ARENA_MAX, 1);
#endif
    sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    bool started = !pthread_create(&thread, NULL, run, j);
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (started)
        pthread_detach(thread);
    return started;
}

/* ---- the loop's side ---- */

struct scan {
    uv_poll_t poll;
    int socket;
    struct buf received;
    void (*done)(void *arg, const struct scan_result *result);
    void *arg;
};

static void closed(uv_handle_t *handle)
{
    struct scan *s = (struct scan *)handle;
    close(s->socket);
    buf_release(&s->received);
    mem_free(s);
}

void scan_cancel(struct scan *s) { uv_close((uv_handle_t *)&s->poll, closed); }

static void readable(uv_poll_t *poll, int status, int events)
{
    struct scan *s = (struct scan *)poll;
    uint8_t piece[16384];
    ssize_t bytes;
    while ((bytes = recv(s->socket, piece, sizeof piece, MSG_DONTWAIT)) > 0)
        buf_put(&s->received, bytes_of(piece, (size_t)bytes));
    if (bytes < 0 && errno == EAGAIN && status >= 0)
        return;
    struct scan_result result = {(const void *)s->received.data, s->received.len / sizeof(struct mark)};
    result.complete = result.count && !result.marks[result.count - 1].process;
    if (result.complete)
        result.cpu_us = result.marks[--result.count].node_id;
    scan_cancel(s);
    s->done(s->arg, &result);
}

struct scan *scan_start(uv_loop_t *loop, dev_t device, const struct tid_set *processes,
                        void (*done)(void *arg, const struct scan_result *result), void *arg)
{
    int fds[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds))
        return NULL;
    struct job *j = mem_alloc(sizeof *j);
    *j = (struct job){.socket = fds[1], .device = device, .all = !processes};
    if (processes)
        j->processes = *processes;
    if (!start_thread(j)) {
        close(fds[0]);
        close(fds[1]);
        mem_free(j);
        return NULL;
    }
    struct scan *s = mem_alloc(sizeof *s);
    *s = (struct scan){.socket = fds[0], .done = done, .arg = arg};
    uv_poll_init(loop, &s->poll, s->socket);
    uv_poll_start(&s->poll, UV_READABLE, readable);
    return s;
}
