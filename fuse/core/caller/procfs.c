#include "fuse/core/caller/procfs.h"

#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#define PATH_BYTES 64

static bool read_file(const char *path, struct buf *out)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    char piece[4096];
    size_t before = out->len;
    ssize_t n = 1;
    while (out->len - before < PROC_BYTES_MAX && (n = read(fd, piece, sizeof piece)) > 0)
        buf_put(out, bytes_of(piece, (size_t)n));
    int error = n < 0 ? errno : out->len == before ? ENODATA : 0;
    close(fd);
    if (error)
        out->len = before;
    else
        buf_put_u8(out, 0);
    errno = error;
    return !error;
}

/* The line has a number for each namespace from that of /proc down to the process's own. A kernel without pid
 * namespaces has no such line. */
bool procfs_status_is_local(const char *status)
{
    const char *line = strstr(status, "\nNSpid:\t");
    if (!line)
        return true;
    const char *numbers = line + strlen("\nNSpid:\t");
    return numbers[strcspn(numbers, "\t\n")] != '\t';
}

/* Another /proc may be mounted over the first at any time. It has another device, or else it lacks `self`. */
bool procfs_is_usable(void)
{
    static _Atomic dev_t checked;
    struct stat self;
    if (stat("/proc/self", &self))
        return false;
    if (self.st_dev == checked)
        return true;
    struct buf status = {0};
    bool local = read_file("/proc/self/status", &status) && procfs_status_is_local((const char *)status.data);
    buf_release(&status);
    if (local)
        checked = self.st_dev;
    return local;
}

MUST_USE static bool make_path(char path[PATH_BYTES], int tid, const char *file)
{
    if (tid > 0 && procfs_is_usable())
        return snprintf(path, PATH_BYTES, "/proc/%d/%s", tid, file) < PATH_BYTES;
    errno = ENOENT;
    return false;
}

/* ---- reads that can wait ---- */

static void assert_off_the_loop(void) { ASSERT(gettid() != getpid()); }

FILE *procfs_open(int tid, const char *file)
{
    char path[PATH_BYTES];
    assert_off_the_loop();
    return make_path(path, tid, file) ? fopen(path, "re") : NULL;
}

DIR *procfs_open_dir(int tid, const char *file)
{
    char path[PATH_BYTES];
    assert_off_the_loop();
    return make_path(path, tid, file) ? opendir(path) : NULL;
}

DIR *procfs_open_processes(void)
{
    assert_off_the_loop();
    if (procfs_is_usable())
        return opendir("/proc");
    errno = ENOENT;
    return NULL;
}

bool procfs_read(int tid, const char *file, struct buf *out)
{
    char path[PATH_BYTES];
    assert_off_the_loop();
    return make_path(path, tid, file) && read_file(path, out);
}

/* The fdinfo of a pidfd has the process's number in the namespace of /proc. Returns less than 1 if it has none. */
static long number_in_foreign_proc(int process)
{
    char path[PATH_BYTES];
    struct buf info = {0};
    int fd = (int)syscall(SYS_pidfd_open, process, 0);
    if (fd < 0)
        return 0;
    (void)snprintf(path, sizeof path, "/proc/thread-self/fdinfo/%d", fd);
    const char *field = read_file(path, &info) ? strstr((const char *)info.data, "\nPid:") : NULL;
    long number = field ? strtol(field + strlen("\nPid:"), NULL, 10) : 0;
    buf_release(&info);
    close(fd);
    return number;
}

bool procfs_read_mounts(int process, struct buf *out)
{
    char path[PATH_BYTES];
    assert_off_the_loop();
    (void)snprintf(path, sizeof path, "/proc/%ld/mountinfo",
                   procfs_is_usable() ? process : number_in_foreign_proc(process));
    return read_file(path, out);
}

bool procfs_descriptor_file(DIR *fds, const char *number, struct procfs_file *ret_f)
{
    struct statx st;
    assert_off_the_loop();
    if (statx(dirfd(fds), number, AT_STATX_DONT_SYNC, 0, &st))
        return false;
    ret_f->device = makedev(st.stx_dev_major, st.stx_dev_minor);
    ret_f->st_ino = st.stx_mask & STATX_INO ? st.stx_ino : 0;
    return true;
}

/* ---- reads that cannot ---- */

/* The list of threads begins with the leader. Unlike `status`, it does not hold the address space. */
int procfs_process_of(int tid)
{
    char path[PATH_BYTES];
    int fd = make_path(path, tid, "task") ? open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
    if (fd < 0)
        return 0;
    alignas(struct dirent64) char entries[96]; /* Enough for the two dots and one number. */
    ssize_t bytes = getdents64(fd, entries, sizeof entries);
    close(fd);
    for (ssize_t at = 0; at < bytes;) {
        const char *name = entries + at + offsetof(struct dirent64, d_name);
        unsigned short length;
        if (*name != '.')
            return (int)strtol(name, NULL, 10);
        memcpy(&length, entries + at + offsetof(struct dirent64, d_reclen), sizeof length);
        at += length;
    }
    return 0;
}

bool procfs_read_name(int tid, struct buf *out)
{
    char path[PATH_BYTES];
    return make_path(path, tid, "comm") && read_file(path, out);
}

bool procfs_own_thread_runs(int tid)
{
    char path[PATH_BYTES];
    struct buf text = {0};
    (void)snprintf(path, sizeof path, "/proc/self/task/%d/stat", tid);
    const char *name_end = read_file(path, &text) ? strrchr((const char *)text.data, ')') : NULL;
    bool runs = name_end && !strncmp(name_end, ") R", strlen(") R"));
    buf_release(&text);
    return runs;
}

bool procfs_read_waiter_status(int tid, struct buf *out)
{
    char path[PATH_BYTES];
    return make_path(path, tid, "status") && read_file(path, out);
}

bool procfs_waiter_shares_user_namespace(int tid)
{
    char path[PATH_BYTES];
    struct stat ours, theirs;
    if (!make_path(path, tid, "ns/user"))
        return false;
    if (stat("/proc/self/ns/user", &ours))
        return errno == ENOENT; /* The kernel has no user namespaces. */
    return !stat(path, &theirs) && ours.st_dev == theirs.st_dev && ours.st_ino == theirs.st_ino;
}

uint64_t procfs_waiter_namespace(int tid, const char *kind)
{
    char file[16], path[PATH_BYTES];
    struct stat st;
    (void)snprintf(file, sizeof file, "ns/%s", kind);
    return make_path(path, tid, file) && !stat(path, &st) ? st.st_ino : 0;
}
