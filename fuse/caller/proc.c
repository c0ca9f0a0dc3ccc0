#include "fuse/caller/proc.h"

#include <dirent.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#define DESCRIPTORS_LOOKED_AT 1024u
#define PROCESSES_KEPT 64u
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

MUST_USE static bool read_all(int fd, struct buf *out)
{
    char piece[4096];
    ssize_t n = 1;
    while (n > 0 && out->len < PROC_BYTES_MAX) {
        n = read(fd, piece, sizeof piece);
        if (n > 0)
            buf_put(out, bytes_of(piece, (size_t)n));
    }
    return n >= 0 && out->len;
}

bool proc_read(int tid, const char *file, struct buf *out)
{
    char path[64];
    snprintf(path, sizeof path, "/proc/%d/%s", tid, file);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool all = read_all(fd, out);
    close(fd);
    buf_put_u8(out, 0);
    return all;
}

enum proc_closing task_closing(int tid)
{
    struct buf text = {0};
    enum proc_closing why = proc_read(tid, "status", &text) ? proc_closing((const char *)text.data) : PROC_CLOSES;
    buf_release(&text);
    return why;
}

/* The file says "running" until the thread has gone to sleep, and this process may have taken its processor. */
static long read_syscall(int tid, uint64_t *ret_hash)
{
    struct buf text = {0};
    long number = -1;
    for (unsigned i = 0; tid > 0 && i < RUNNING_TRIES && proc_read(tid, "syscall", &text); i++) {
        if (sscanf((const char *)text.data, "%ld ", &number) == 1)
            break;
        buf_clear(&text);
        usleep(20); /* sched_yield would not let a thread of another session run */
    }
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
    enum proc_signal s = tid > 0 && proc_read(tid, "status", &text) ? proc_signal((const char *)text.data) : PROC_SIGNAL_ENDS;
    buf_release(&text);
    return s;
}

bool proc_opened(const char *fdinfo, uint64_t st_ino, int access)
{
    const char *flags = strstr(fdinfo, "\nflags:"), *ino = strstr(fdinfo, "\nino:");
    return flags && ino && strtoull(ino + 5, NULL, 10) == st_ino && (int)(strtoul(flags + 7, NULL, 8) & O_ACCMODE) == access;
}

/* Small inode numbers occur on other file systems, too. AT_STATX_DONT_SYNC keeps the kernel from asking this very process. */
static enum proc_open is_on_device(long process, const char *name, dev_t device)
{
    char path[64];
    struct statx st;
    snprintf(path, sizeof path, "/proc/%ld/fd/%.20s", process, name);
    if (!device || statx(AT_FDCWD, path, AT_STATX_DONT_SYNC, 0, &st))
        return PROC_OPEN_UNKNOWN;
    return makedev(st.stx_dev_major, st.stx_dev_minor) == device ? PROC_OPEN_YES : PROC_OPEN_NO;
}

static enum proc_open is_descriptor_of(long process, const char *name, dev_t device, uint64_t st_ino, int access)
{
    char file[32];
    struct buf text = {0};
    enum proc_open is = PROC_OPEN_NO;
    snprintf(file, sizeof file, "fdinfo/%.20s", name);
    if (!proc_read((int)process, file, &text))
        is = errno == ENOENT ? PROC_OPEN_NO : PROC_OPEN_UNKNOWN; /* ENOENT: another thread has closed it */
    else if (proc_opened((const char *)text.data, st_ino, access))
        is = is_on_device(process, name, device);
    buf_release(&text);
    return is;
}

enum proc_open process_has_open(long process, dev_t device, uint64_t st_ino, int access)
{
    char path[64];
    snprintf(path, sizeof path, "/proc/%ld/fdinfo", process);
    DIR *all = opendir(path);
    if (!all)
        return PROC_OPEN_UNKNOWN;
    const struct dirent *d;
    enum proc_open found = PROC_OPEN_NO;
    for (unsigned n = 0; found == PROC_OPEN_NO && (d = readdir(all)); n++)
        if (d->d_name[0] != '.')
            found = n < DESCRIPTORS_LOOKED_AT ? is_descriptor_of(process, d->d_name, device, st_ino, access) : PROC_OPEN_UNKNOWN;
    closedir(all);
    return found;
}

/* Signal 0 sends nothing. It is one system call, and reading /proc takes four. */
static bool is_thread_of(int process, int tid) { return process > 0 && (tgkill(process, tid, 0) == 0 || errno == EPERM); }

/* `field` as it stands behind a line's end: "\nTgid:". */
static long status_number(int tid, const char *field)
{
    struct buf text = {0};
    const char *at = proc_read(tid, "status", &text) ? strstr((const char *)text.data, field) : NULL;
    long number = at ? strtol(at + strlen(field), NULL, 10) : 0;
    buf_release(&text);
    return number;
}

long task_process(int tid)
{
    static int guesses[PROCESSES_KEPT];
    int *process = &guesses[(unsigned)tid % PROCESSES_KEPT];
    if (tid <= 0)
        return 0;
    if (!is_thread_of(*process, tid))
        *process = is_thread_of(tid, tid) ? tid : (int)status_number(tid, "\nTgid:");
    return *process;
}

long process_parent(long process) { return status_number((int)process, "\nPPid:"); }

int proc_user(int tid, uint64_t number) { return tid ? tid : -1 - (int)(number % INT32_MAX); }
