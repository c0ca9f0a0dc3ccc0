#include "fuse/call/proc.h"

#include <dirent.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

#define DESCRIPTORS_LOOKED_AT 256u
#define CALLS_KEPT 64u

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

bool proc_asks_at_end(const char *syscall)
{
    long number;
    unsigned long args[4];
    if (sscanf(syscall, "%ld %lx %lx %lx %lx", &number, &args[0], &args[1], &args[2], &args[3]) != 5)
        return false;
    switch (number) {
#ifdef SYS_open
    case SYS_open:
        return !(args[1] & O_PATH);
    case SYS_stat: case SYS_lstat: case SYS_access: case SYS_readlink: case SYS_unlink: case SYS_mkdir: case SYS_rename:
#endif
    case SYS_newfstatat: case SYS_faccessat: case SYS_faccessat2: case SYS_readlinkat: case SYS_unlinkat: case SYS_mkdirat: case SYS_utimensat: case SYS_fchmodat: case SYS_fchownat:
        return true;
    case SYS_openat:
        return !(args[2] & O_PATH);
    case SYS_statx:
        return !(args[2] & AT_STATX_DONT_SYNC);
    }
    return false;
}

bool proc_looks(const char *syscall)
{
    switch (strtol(syscall, NULL, 10)) {
#ifdef SYS_open
    case SYS_stat: case SYS_lstat: case SYS_access:
#endif
    case SYS_newfstatat: case SYS_statx: case SYS_faccessat: case SYS_faccessat2:
        return true;
    }
    return false;
}

bool proc_renames(const char *syscall)
{
    long number;
    if (sscanf(syscall, "%ld ", &number) != 1)
        return false;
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

bool task_renames(int tid)
{
    struct buf text = {0};
    bool renames = tid > 0 && proc_read(tid, "syscall", &text) && proc_renames((const char *)text.data);
    buf_release(&text);
    return renames;
}

/* Three times for each stat(2): opening it anew would take a third of this process's time. */
static struct kept_call {
    int tid; /* 0: none */
    int fd;  /* of its /proc/TID/syscall */
} kept_calls[CALLS_KEPT];

static bool keep_call(struct kept_call *k, int tid)
{
    char path[32];
    if (k->tid)
        close(k->fd);
    snprintf(path, sizeof path, "/proc/%d/syscall", tid);
    k->fd = open(path, O_RDONLY | O_CLOEXEC);
    k->tid = k->fd < 0 ? 0 : tid;
    return k->tid;
}

static bool read_call(int tid, char ret_call[PROC_CALL_BYTES])
{
    struct kept_call *k = &kept_calls[(unsigned)tid % CALLS_KEPT];
    ssize_t n = tid > 0 && k->tid == tid ? pread(k->fd, ret_call, PROC_CALL_BYTES - 1, 0) : -1;
    if (n < 0 && tid > 0 && keep_call(k, tid)) /* also if the thread has ended, and a new one has its number */
        n = pread(k->fd, ret_call, PROC_CALL_BYTES - 1, 0);
    ret_call[MAX(n, 0)] = '\0';
    return n > 0 && n < (ssize_t)PROC_CALL_BYTES - 1;
}

bool task_path_call(int tid, char ret_call[PROC_CALL_BYTES]) { return read_call(tid, ret_call) && proc_asks_at_end(ret_call); }

bool task_in_call(int tid, const char *call)
{
    char now[PROC_CALL_BYTES];
    return read_call(tid, now) && !strcmp(now, call);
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

/* Of the descriptor itself: the file is not asked, for it may be ours. */
static bool is_descriptor_of(long process, const char *name, uint64_t st_ino, int access)
{
    char file[32];
    struct buf text = {0};
    snprintf(file, sizeof file, "fdinfo/%.20s", name);
    bool is = proc_read((int)process, file, &text) && proc_opened((const char *)text.data, st_ino, access);
    buf_release(&text);
    return is;
}

bool process_has_open(long process, uint64_t st_ino, int access)
{
    char path[64];
    snprintf(path, sizeof path, "/proc/%ld/fdinfo", process);
    DIR *all = opendir(path);
    const struct dirent *d;
    bool found = false;
    for (unsigned n = 0; all && !found && n < DESCRIPTORS_LOOKED_AT && (d = readdir(all)); n++)
        found = d->d_name[0] != '.' && is_descriptor_of(process, d->d_name, st_ino, access);
    if (all)
        closedir(all);
    return found;
}

bool proc_in_group(const char *status, uint32_t gid)
{
    const char *at = strstr(status, "\nGroups:");
    char *end;
    for (at = at ? at + strlen("\nGroups:") : ""; *at && *at != '\n'; at = end) {
        unsigned long long group = strtoull(at, &end, 10);
        if (end == at)
            return false;
        if (group == gid)
            return true;
        end += strspn(end, " \t");
    }
    return false;
}

bool task_in_group(int tid, uint32_t gid)
{
    struct buf text = {0};
    bool in = proc_read(tid > 0 ? tid : getpid(), "status", &text) && proc_in_group((const char *)text.data, gid);
    buf_release(&text);
    return in;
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
    static int guesses[CALLS_KEPT];
    int *process = &guesses[(unsigned)tid % CALLS_KEPT];
    if (tid <= 0)
        return 0;
    if (!is_thread_of(*process, tid))
        *process = is_thread_of(tid, tid) ? tid : (int)status_number(tid, "\nTgid:");
    return *process;
}

long process_parent(long process) { return status_number((int)process, "\nPPid:"); }

int proc_user(int tid, uint64_t number) { return tid ? tid : -1 - (int)(number % INT32_MAX); }
