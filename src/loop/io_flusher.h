/* Write-back of a mapped file needs the mount and the nodes, so they would deadlock if their memory allocations waited
 * for that write-back. Since Linux 6.16, reclaim in a memory cgroup of version 1 can wait for such pages. */
#ifndef RGKV_LOOP_IO_FLUSHER_H
#define RGKV_LOOP_IO_FLUSHER_H

#include <sys/prctl.h>

/* Afterwards the calling thread's memory reclaim waits for no I/O, and the thread is throttled only by the disk that it
 * writes to. New threads and children inherit the flag, so a process that runs a user's command must not call this.
 * Does nothing without CAP_SYS_RESOURCE. */
static inline void io_flusher_become(void) { (void)prctl(PR_SET_IO_FLUSHER, 1L, 0L, 0L, 0L); }

#endif
