#include "fuse/core/caller/proc.h"

#include <ctype.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "fuse/core/caller/procfs.h"
#include "fuse/core/caller/reader.h"
#include "fuse/core/caller/record.h"

#define RUNNING_TRIES 20u

static uint64_t mask_of(const char *status, const char *field)
{
    const char *at = strstr(status, field);
    return at ? strtoull(at + strlen(field), NULL, 16) : 0;
}

static uint64_t bit(int signal) { return 1ull << (signal - 1); }

static enum answer is_zero(const char *status, const char *field)
{
    const char *at = strstr(status, field);
    return at ? answer_of(strtoull(at + strlen(field), NULL, 10) == 0) : ANSWER_UNKNOWN;
}

struct task_status proc_status(const char *status)
{
    uint64_t pending = mask_of(status, "\nSigPnd:") | mask_of(status, "\nShdPnd:");
    uint64_t blocked = mask_of(status, "\nSigBlk:"), ignored = mask_of(status, "\nSigIgn:"), caught = mask_of(status, "\nSigCgt:");
    /* Without a handler these do nothing, or stop the process, which goes on waiting afterwards. */
    uint64_t harmless = bit(SIGCHLD) | bit(SIGCONT) | bit(SIGURG) | bit(SIGWINCH) | bit(SIGSTOP) | bit(SIGTSTP) | bit(SIGTTIN) | bit(SIGTTOU);
    uint64_t acts = pending & ~blocked & ~ignored;
    enum answer otherwise = strstr(status, "\nSigCgt:") ? ANSWER_NO : ANSWER_UNKNOWN;
    return (struct task_status){
        .killed = pending & bit(SIGKILL) || acts & ~caught & ~harmless ? ANSWER_YES : otherwise,
        .asked_to_end = acts & caught & (bit(SIGINT) | bit(SIGTERM) | bit(SIGHUP) | bit(SIGQUIT)) ? ANSWER_YES : otherwise,
        .exits = is_zero(status, "\nFDSize:"),    /* It has let go of its table of files before it closes them. */
        .executes = is_zero(status, "\nVmExe:")}; /* It has a new address space, without a program yet. */
}

struct task_status task_status(int tid)
{
    struct buf text = {0};
    struct task_status s = proc_status(procfs_read_waiter_status(tid, &text) ? (const char *)text.data : "");
    buf_release(&text);
    return s;
}

uint64_t task_namespace(int tid, const char *kind) { return procfs_waiter_namespace(tid, kind); }

struct task_call proc_call(const char *syscall)
{
    if (!isdigit((unsigned char)*syscall))
        return (struct task_call){0, ANSWER_UNKNOWN, ANSWER_UNKNOWN, ANSWER_UNKNOWN, ANSWER_UNKNOWN};
    long number = strtol(syscall, NULL, 10);
    bool renames = number == SYS_renameat2, copies = number == SYS_sendfile || number == SYS_splice || number == SYS_copy_file_range;
#ifdef SYS_rename
    renames |= number == SYS_rename;
#endif
#ifdef SYS_renameat
    renames |= number == SYS_renameat;
#endif
#ifdef SYS_sendfile64
    copies |= number == SYS_sendfile64;
#endif
    return (struct task_call){.hash = hash64(bytes_of(syscall, strlen(syscall) + 1)),
                              .renames = answer_of(renames),
                              .enters_directory = answer_of(number == SYS_chdir),
                              .adds_watch = answer_of(number == SYS_inotify_add_watch),
                              .copies = answer_of(copies)};
}

/* The file says "running" until the thread has gone to sleep, and this process may have taken its processor. */
static enum answer read_when_asleep(const void *arg, struct buf *out)
{
    for (unsigned i = 0; i < RUNNING_TRIES && procfs_read(*(const int *)arg, "syscall", out); i++) {
        if (out->data[0] != 'r')
            return ANSWER_YES;
        buf_clear(out);
        usleep(20); /* sched_yield would not let a thread of another session run */
    }
    return ANSWER_UNKNOWN;
}

struct task_call task_call_in_reader(int tid)
{
    struct buf text = {0};
    (void)read_when_asleep(&tid, &text);
    struct task_call call = proc_call(buf_string(&text));
    buf_release(&text);
    return call;
}

struct task_call task_call(int tid)
{
    struct buf text = {0};
    (void)reader_run((int)task_process(tid), read_when_asleep, bytes_of(&tid, sizeof tid), &text);
    struct task_call call = proc_call(buf_string(&text));
    buf_release(&text);
    return call;
}

bool proc_opened(const char *fdinfo, uint64_t st_ino, int access)
{
    const char *flags = strstr(fdinfo, "\nflags:"), *ino = strstr(fdinfo, "\nino:");
    return flags && ino && strtoull(ino + 5, NULL, 10) == st_ino && (int)(strtoul(flags + 7, NULL, 8) & O_ACCMODE) == access;
}

struct open_query {
    int process, access;
    dev_t device;
    uint64_t st_ino;
    unsigned limit;
};

/* Small inode numbers occur on other file systems, too. */
static enum answer is_same_file(const struct open_query *q, DIR *fds, const char *name)
{
    struct procfs_file f;
    if (!q->device || !fds || !procfs_descriptor_file(fds, name, &f))
        return ANSWER_UNKNOWN;
    return answer_of(f.device == q->device && (!f.st_ino || f.st_ino == q->st_ino));
}

/* One system call rules out most descriptors. Reading `fdinfo` takes five. */
static enum answer is_descriptor_of(const struct open_query *q, DIR *fds, const char *name)
{
    char file[32];
    struct buf text = {0};
    enum answer is = is_same_file(q, fds, name);
    if (is == ANSWER_NO)
        return is;
    snprintf(file, sizeof file, "fdinfo/%.20s", name);
    if (!procfs_read(q->process, file, &text))
        is = errno == ENOENT ? ANSWER_NO : ANSWER_UNKNOWN; /* ENOENT: another thread has closed it */
    else if (!proc_opened((const char *)text.data, q->st_ino, q->access))
        is = ANSWER_NO;
    buf_release(&text);
    return is;
}

/* Searches the process's descriptors for the file. It lists /proc/PID/fdinfo if /proc/PID/fd is not readable. */
static enum answer search_descriptors(const void *arg, struct buf *out)
{
    const struct open_query *q = arg;
    DIR *fds = procfs_open_dir(q->process, "fd"), *all = fds ? fds : procfs_open_dir(q->process, "fdinfo");
    if (!all)
        return ANSWER_UNKNOWN;
    enum answer found = ANSWER_NO;
    const struct dirent *d;
    for (unsigned n = 0; n < q->limit && found == ANSWER_NO && (d = readdir(all)); n++)
        if (d->d_name[0] != '.')
            found = is_descriptor_of(q, fds, d->d_name);
    closedir(all);
    return found;
}

enum answer process_has_open(long process, dev_t device, uint64_t st_ino, int access, unsigned limit)
{
    struct open_query q = {
        .process = (int)process, .access = access, .device = device, .st_ino = st_ino, .limit = limit};
    struct buf unused = {0};
    enum answer found = reader_run(q.process, search_descriptors, bytes_of(&q, sizeof q), &unused);
    buf_release(&unused);
    return found;
}

/* Signal 0 sends nothing. It is one system call, and reading /proc takes four. */
static bool is_thread_of(int process, int tid) { return process > 0 && (tgkill(process, tid, 0) == 0 || errno == EPERM); }

long task_process(int tid)
{
    struct caller *c = caller_find(tid);
    int *process = c ? &c->process : &(int){0};
    if (tid <= 0)
        return 0;
    if (!is_thread_of(*process, tid))
        *process = is_thread_of(tid, tid) ? tid : procfs_process_of(tid);
    return *process;
}

struct child_query {
    long process, parent;
};

static enum answer is_running_child(const void *arg, struct buf *text)
{
    const struct child_query *q = arg;
    const char *field = procfs_read((int)q->process, "status", text) ? strstr((const char *)text->data, "\nPPid:") : NULL;
    if (!field)
        return ANSWER_UNKNOWN;
    struct task_status s = proc_status(field);
    return answer_of(strtol(field + strlen("\nPPid:"), NULL, 10) == q->parent && s.exits != ANSWER_YES && s.executes != ANSWER_YES);
}

enum answer process_is_running_child(long process, long parent)
{
    struct child_query q = {process, parent};
    return reader_run((int)process, is_running_child, bytes_of(&q, sizeof q), NULL);
}

static long first_mount_id(int process, struct buf *text)
{
    buf_clear(text);
    return procfs_read_mounts(process, text) ? strtol((const char *)text->data, NULL, 10) : -1;
}

/* Mount ids differ between namespaces, and a process lists only the mounts below its root. Unlike /proc/PID/ns, this
 * file is readable for an ordinary user when the process is root's. */
static enum answer shares_mounts(const void *arg, struct buf *text)
{
    long theirs = first_mount_id(*(const int *)arg, text), ours = first_mount_id(getpid(), text);
    return theirs < 0 || ours < 0 ? ANSWER_UNKNOWN : answer_of(theirs == ours);
}

enum answer process_shares_mounts(int process) { return reader_run(process, shares_mounts, bytes_of(&process, sizeof process), NULL); }

static enum answer read_mounts(const void *arg, struct buf *text)
{
    if (!procfs_read(*(const int *)arg, "mountinfo", text))
        return ANSWER_NO;
    text->len = text->len > PROC_BYTES_MAX ? 0 : text->len - 1; /* Drops a truncated table, or else the NUL. */
    return ANSWER_YES;
}

enum answer task_read_mounts(int tid, struct buf *out)
{
    return tid > 0 ? reader_run(tid, read_mounts, bytes_of(&tid, sizeof tid), out) : ANSWER_NO;
}

bool process_name(int process, struct buf *out) { return procfs_read_name(process, out); }

int proc_user(int tid, uint64_t number) { return tid ? tid : -1 - (int)(number % INT32_MAX); }
