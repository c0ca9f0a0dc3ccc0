/* The only way to other processes in /proc. Most reads there can wait for the program, and so for the mount itself:
 *
 *     syscall, stat, maps, fd/N, ns   take the lock that execve(2) holds while it closes and unmaps files
 *     syscall, maps, mem              take the lock of the address space, which a page fault holds during its READ.
 *                                     `syscall` does so when Yama refuses it, for a line in the kernel's log
 *     status, stat, maps              hold the address space. If the program ends meanwhile, the reader unmaps it, and
 *                                     waits for the WRITE of its changed pages
 *     fdinfo/N                        takes the lock of an epoll set or an io_uring, which are held during requests
 *     cgroup                          takes a lock under which another process may wait for an address space
 *
 * So procfs_open() asserts that it does not run on the loop. The loop has reader.h, and the reads below that take no
 * lock. A /proc of another pid namespace shows other processes under the callers' numbers, and counts as absent. */
#ifndef RGKV_FUSE_PROCFS_H
#define RGKV_FUSE_PROCFS_H

#include <dirent.h>
#include <stdio.h>

#include "base/bytes.h"

#define PROC_BYTES_MAX (1u << 20) /* A process may be in 65,536 groups, and its status has them before its signals. */

/* True if /proc is mounted, and belongs to this process's pid namespace. */
bool procfs_is_usable(void);
/* Pure: does this /proc/self/status come from the /proc of the process's own pid namespace? */
bool procfs_status_is_local(const char *status);

/* ---- not on the main thread, which runs the loop ---- */

/* These open /proc/TID/FILE, and return NULL with errno if they cannot. */
FILE *procfs_open(int tid, const char *file);
DIR *procfs_open_dir(int tid, const char *file);
DIR *procfs_open_processes(void);
/* Appends all of the file and a NUL. False, with errno: it cannot be read or is empty, and nothing was appended. */
MUST_USE bool procfs_read(int tid, const char *file, struct buf *out);
/* As procfs_read() of `mountinfo`. This works in the /proc of an outer pid namespace, too. */
MUST_USE bool procfs_read_mounts(int process, struct buf *out);
struct procfs_file {
    dev_t device;
    uint64_t st_ino; /* 0: unknown. */
};
/* The file that a descriptor has open. `fds` is the process's directory `fd`. No file system gets a request. */
MUST_USE bool procfs_descriptor_file(DIR *fds, const char *number, struct procfs_file *ret_f);

/* ---- on any thread ---- */

int procfs_process_of(int tid);                           /* 0: the thread cannot be seen. */
MUST_USE bool procfs_read_name(int tid, struct buf *out); /* `comm`, as procfs_read(). */
bool procfs_own_thread_runs(int tid);                     /* It runs or is ready to, and does not sleep. */

/* A waiter is a thread that sleeps until the mount replies to its request. It keeps its address space until then, and
 * no other thread of its process gets as far as the lock of execve(2). The thread that a READ or WRITE names may not
 * be waiting. */
MUST_USE bool procfs_read_waiter_status(int tid, struct buf *out); /* As procfs_read(). */
bool procfs_waiter_shares_user_namespace(int tid);                 /* Not for a FLUSH, which may come from execve(2). */
uint64_t procfs_waiter_namespace(int tid, const char *kind);       /* As task_namespace(). Not for a FLUSH either. */

#endif
