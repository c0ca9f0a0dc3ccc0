/* Facts about a caller from /proc: the kernel's requests carry its thread id. No function here makes the loop
 * wait for the program (procfs.h). A program whose files would make it wait counts as one that cannot be seen. */
#ifndef RGKV_FUSE_PROC_H
#define RGKV_FUSE_PROC_H

#include <sys/types.h>

#include "base/bytes.h"

/* All of /proc/TID/FILE as text with a NUL; false if it cannot be read. The caller releases it in any case. */
MUST_USE bool proc_read(int tid, const char *file, struct buf *out);
MUST_USE bool process_mounts(int process, struct buf *out); /* The same for procfs_read_mounts(). */
/* What the pending signals of a waiting thread come to, the strongest of them. */
enum proc_signal {
    PROC_SIGNAL_NONE,              /* none, or such that do nothing (blocked, ignored) or stop it */
    PROC_SIGNAL_CAUGHT,            /* the program has a handler, and means to go on afterwards: timers, ended children, threads that are woken */
    PROC_SIGNAL_ENDS,              /* the same, of a signal that asks a program to end: INT, TERM, HUP, QUIT */
    PROC_SIGNAL_KILLS,
};
/* Pure: of a /proc/TID/status. One that does not tell the signals may have any that are caught: ENDS. */
enum proc_signal proc_signal(const char *status);
/* Only for a waiter (procfs.h). A thread that cannot be seen (of another pid namespace): ENDS. */
enum proc_signal task_signal(int tid);
/* Why a thread closes descriptors. */
enum proc_closing {
    PROC_CLOSES,                   /* by close(2), dup2(2) and the like; or it cannot be seen */
    PROC_EXECUTES,                 /* in execve(2): what is not for the new program */
    PROC_EXITS,                    /* all, at its end */
};
/* Pure: of a /proc/TID/status. */
enum proc_closing proc_closing(const char *status);
/* Only for a waiter (procfs.h). */
enum proc_closing task_closing(int tid);
/* The number of the system call in which a thread waits; -1: it cannot be seen. */
long task_syscall(int tid);
long proc_syscall(int tid);        /* The same for code that runs in a reader (reader.h). */
bool syscall_renames(long number);
bool syscall_copies(long number);  /* sendfile, splice, copy_file_range */
struct task_call {
    uint64_t hash; /* Of the call's number, arguments and place in the program. 0: it cannot be seen. */
    bool renames;
};
struct task_call task_call(int tid);
/* Pure: is a /proc/PID/fdinfo/N of the file with this st_ino, opened to read, write or both (O_ACCMODE)? */
bool proc_opened(const char *fdinfo, uint64_t st_ino, int access);
/* Does the process have such a descriptor of a file on `device`? */
enum proc_open { PROC_OPEN_UNKNOWN, PROC_OPEN_NO, PROC_OPEN_YES };
enum proc_open process_has_open(long process, dev_t device, uint64_t st_ino, int access);
/* The process of a thread; 0: it cannot be seen (any more). */
long task_process(int tid);
/* True for a child of `parent` that is neither in execve(2) nor at its end. */
bool process_is_running_child(long process, long parent);
/* Callers of other pid namespaces all have the number 0. Each open file counts as a process of its own then: its users are known by the kernel's
 * number of the file. For others the thread. Never 0, which is nobody. */
int proc_user(int tid, uint64_t number);

#endif
