#include "fuse/caller/proc.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "fuse/caller/procfs.h"
#include "fuse/caller/reader.h"
#include "fuse/caller/record.h"

#define DESCRIPTORS_LOOKED_AT 1024u
#define RUNNING_TRIES 20u

static uint64_t mask_of(const char *status, const char *field)
{
    const char *at = strstr(status, field);
    return at ? strtoull(at + strlen(field), NULL, 16) : 0;
}

static uint64_t bit(int signal) { return 1ull << (signal - 1); }

enum proc_signal proc_signal(const char *status)
{
    uint64_t pending = mask_of(status, "\nSigPnd:") | mask_of(status, "\nShdPnd:");
    uint64_t blocked = mask_of(status, "\nSigBlk:"), ignored = mask_of(status, "\nSigIgn:"), caught = mask_of(status, "\nSigCgt:");
    /* Without a handler these do nothing, or stop the process, which goes on waiting afterwards. */
    uint64_t harmless = bit(SIGCHLD) | bit(SIGCONT) | bit(SIGURG) | bit(SIGWINCH) | bit(SIGSTOP) | bit(SIGTSTP) | bit(SIGTTIN) | bit(SIGTTOU);
    uint64_t acts = pending & ~blocked & ~ignored;
    if (pending & bit(SIGKILL) || acts & ~caught & ~harmless)
        return PROC_SIGNAL_KILLS;
    if (!strstr(status, "\nSigCgt:") || acts & caught & (bit(SIGINT) | bit(SIGTERM) | bit(SIGHUP) | bit(SIGQUIT)))
        return PROC_SIGNAL_ENDS;
    return acts & caught ? PROC_SIGNAL_CAUGHT : PROC_SIGNAL_NONE;
}

static bool is_zero(const char *status, const char *field)
{
    const char *at = strstr(status, field);
    return at && strtoull(at + strlen(field), NULL, 10) == 0;
}

/* An exiting task has let go of its table of files before it closes them; one in execve(2) has a new address space, without a program yet. */
enum proc_closing proc_closing(const char *status)
{
    if (is_zero(status, "\nFDSize:"))
        return PROC_EXITS;
    return is_zero(status, "\nVmExe:") ? PROC_EXECUTES : PROC_CLOSES;
}

bool syscall_copies(long number)
{
#ifdef SYS_sendfile64
    if (number == SYS_sendfile64)
        return true;
#endif
    return number == SYS_sendfile || number == SYS_splice || number == SYS_copy_file_range;
}

bool syscall_renames(long number)
{
#ifdef SYS_rename
    if (number == SYS_rename)
        return true;
#endif
#ifdef SYS_renameat
    if (number == SYS_renameat)
        return true;
#endif
    return number == SYS_renameat2;
}

struct file_query {
    int tid;
    char file[32];
};

static bool read_file(const void *arg, struct buf *out)
{
    const struct file_query *q = arg;
    return procfs_read(q->tid, q->file, out);
}

bool proc_read(int tid, const char *file, struct buf *out)
{
    struct file_query q = {.tid = tid};
    snprintf(q.file, sizeof q.file, "%s", file);
    return reader_run((int)task_process(tid), read_file, bytes_of(&q, sizeof q), out);
}

static bool read_mounts(const void *arg, struct buf *out) { return procfs_read_mounts(*(const int *)arg, out); }

bool process_mounts(int process, struct buf *out)
{
    return reader_run(process, read_mounts, bytes_of(&process, sizeof process), out);
}

enum proc_closing task_closing(int tid)
{
    struct buf text = {0};
    enum proc_closing why = procfs_read_waiter_status(tid, &text) ? proc_closing((const char *)text.data) : PROC_CLOSES;
    buf_release(&text);
    return why;
}

/* The file says "running" until the thread has gone to sleep, and this process may have taken its processor. */
static bool read_when_asleep(const void *arg, struct buf *out)
{
    for (unsigned i = 0; i < RUNNING_TRIES && procfs_read(*(const int *)arg, "syscall", out); i++) {
        if (out->data[0] != 'r')
            return true;
        buf_clear(out);
        usleep(20); /* sched_yield would not let a thread of another session run */
    }
    return false;
}

long proc_syscall(int tid)
{
    struct buf text = {0};
    long number = read_when_asleep(&tid, &text) ? strtol((const char *)text.data, NULL, 10) : -1;
    buf_release(&text);
    return number;
}

static long read_syscall(int tid, uint64_t *ret_hash)
{
    struct buf text = {0};
    bool seen = reader_run((int)task_process(tid), read_when_asleep, bytes_of(&tid, sizeof tid), &text);
    long number = seen ? strtol((const char *)text.data, NULL, 10) : -1;
    *ret_hash = number < 0 ? 0 : hash64(buf_bytes(&text));
    buf_release(&text);
    return number;
}

long task_syscall(int tid) { return read_syscall(tid, &(uint64_t){0}); }

struct task_call task_call(int tid)
{
    struct task_call call;
    call.renames = syscall_renames(read_syscall(tid, &call.hash));
    return call;
}

enum proc_signal task_signal(int tid)
{
    struct buf text = {0};
    enum proc_signal s = procfs_read_waiter_status(tid, &text) ? proc_signal((const char *)text.data) : PROC_SIGNAL_ENDS;
    buf_release(&text);
    return s;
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
};

/* Small inode numbers occur on other file systems, too. */
static enum proc_open is_on_device(const struct open_query *q, const char *name)
{
    dev_t device;
    if (!q->device || !procfs_descriptor_device(q->process, name, &device))
        return PROC_OPEN_UNKNOWN;
    return device == q->device ? PROC_OPEN_YES : PROC_OPEN_NO;
}

static enum proc_open is_descriptor_of(const struct open_query *q, const char *name)
{
    char file[32];
    struct buf text = {0};
    enum proc_open is = PROC_OPEN_NO;
    snprintf(file, sizeof file, "fdinfo/%.20s", name);
    if (!procfs_read(q->process, file, &text))
        is = errno == ENOENT ? PROC_OPEN_NO : PROC_OPEN_UNKNOWN; /* ENOENT: another thread has closed it */
    else if (proc_opened((const char *)text.data, q->st_ino, q->access))
        is = is_on_device(q, name);
    buf_release(&text);
    return is;
}

static bool search_descriptors(const void *arg, struct buf *out)
{
    const struct open_query *q = arg;
    DIR *all = procfs_open_dir(q->process, "fdinfo");
    if (!all)
        return false;
    const struct dirent *d;
    enum proc_open found = PROC_OPEN_NO;
    for (unsigned n = 0; found == PROC_OPEN_NO && (d = readdir(all)); n++)
        if (d->d_name[0] != '.')
            found = n < DESCRIPTORS_LOOKED_AT ? is_descriptor_of(q, d->d_name) : PROC_OPEN_UNKNOWN;
    closedir(all);
    buf_put_u8(out, (uint8_t)found);
    return true;
}

enum proc_open process_has_open(long process, dev_t device, uint64_t st_ino, int access)
{
    struct open_query q = {.process = (int)process, .access = access, .device = device, .st_ino = st_ino};
    struct buf result = {0};
    bool searched = reader_run(q.process, search_descriptors, bytes_of(&q, sizeof q), &result);
    enum proc_open found = searched ? (enum proc_open)result.data[0] : PROC_OPEN_UNKNOWN;
    buf_release(&result);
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

bool process_is_running_child(long process, long parent)
{
    struct buf text = {0};
    const char *status = proc_read((int)process, "status", &text) ? (const char *)text.data : "";
    const char *field = strstr(status, "\nPPid:");
    bool is = field && strtol(field + strlen("\nPPid:"), NULL, 10) == parent && proc_closing(status) == PROC_CLOSES;
    buf_release(&text);
    return is;
}

int proc_user(int tid, uint64_t number) { return tid ? tid : -1 - (int)(number % INT32_MAX); }
