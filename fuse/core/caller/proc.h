/* Facts about a caller from /proc: the kernel's requests carry its thread id. No function here makes the loop
 * wait for the program (procfs.h). A program whose files would make it wait counts as one that cannot be seen. */
#ifndef RGKV_FUSE_PROC_H
#define RGKV_FUSE_PROC_H

#include <sys/types.h>

#include "base/bytes.h"
#include "fuse/core/caller/answer.h"

struct task_status {
    enum answer killed;       /* A pending signal ends the program. */
    enum answer asked_to_end; /* A pending INT, TERM, HUP or QUIT has a handler. */
    enum answer exits;        /* The thread closes all descriptors, at its end. */
    enum answer executes;     /* The thread is in execve(2), which closes some. */
};
struct task_status task_status(int tid);            /* Only for a waiter (procfs.h). */
struct task_status proc_status(const char *status); /* Pure: of a /proc/TID/status. */

/* The number of a thread's namespace of that kind, such as "mnt"; 0: it cannot be seen. Only for a waiter, and for the
 * mount itself. The kernel reuses the number when the namespace has ended. */
uint64_t task_namespace(int tid, const char *kind);

/* The system call in which a thread waits. */
struct task_call {
    uint64_t hash; /* Of the call's number, arguments and place in the program. 0: it cannot be seen. */
    enum answer renames, enters_directory, adds_watch;
    enum answer copies; /* sendfile, splice, copy_file_range */
};
struct task_call task_call(int tid);
struct task_call task_call_in_reader(int tid);   /* The same for code that runs in a reader (reader.h). */
struct task_call proc_call(const char *syscall); /* Pure: of a /proc/TID/syscall. */

/* Pure: is a /proc/PID/fdinfo/N of the file with this st_ino, opened to read, write or both (O_ACCMODE)? */
bool proc_opened(const char *fdinfo, uint64_t st_ino, int access);
/* Does the process have such a descriptor of a file on `device`, among its lowest `limit` descriptors? */
enum answer process_has_open(long process, dev_t device, uint64_t st_ino, int access, unsigned limit);
/* Is it a child of `parent` that is neither in execve(2) nor at its end? */
enum answer process_is_running_child(long process, long parent);
enum answer process_shares_mounts(int process); /* Does it have this process's mount namespace and root? */
/* Appends the thread's `mountinfo`, or nothing if that is too large. Returns ANSWER_NO if /proc does not show the
 * thread, and ANSWER_UNKNOWN if the read was abandoned but may succeed later. */
enum answer task_read_mounts(int tid, struct buf *out);
/* Appends its name, a newline and a NUL. False: it cannot be seen. The caller releases `out` in any case. */
MUST_USE bool process_name(int process, struct buf *out);
/* The process of a thread; 0: it cannot be seen (any more). */
long task_process(int tid);
/* Callers of other pid namespaces all have the number 0. Each open file counts as a process of its own then: its users are known by the kernel's
 * number of the file. For others the thread. Never 0, which is nobody. */
int proc_user(int tid, uint64_t number);

#endif
