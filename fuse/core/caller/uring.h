/* Refuses reads and writes through io_uring at the file position (offset -1), on kernels that would not advance that
 * position.
 *
 * After Linux 6.12 the kernel sends such a call on a direct_io file by its path for asynchronous I/O, which leaves the
 * position where it was. A stream of writes would overwrite itself, and a stream of reads would never end. No reply can
 * move the position, and the request is the same as one with an explicit offset. Only the program's submission queue
 * shows the difference. (With O_DIRECT the position stays on earlier kernels, too, as it does on ext4.)
 *
 * Before it starts a call, io_uring polls the file for exactly POLLIN or POLLOUT; poll(2), select(2) and epoll always
 * add other events. The mount searches the submission queues while that poll waits. Other calls cost one comparison. */
#ifndef RGKV_FUSE_URING_H
#define RGKV_FUSE_URING_H

#include "fuse/core/caller/answer.h"

struct uring_finding {
    /* Has an entry for this file the offset -1? Also unknown if the queues hold entries of both kinds. */
    enum answer uses_position;
    uint64_t position; /* The file position, if it has. */
};

/* The state of the reads, or of the writes, of one open file. All zero at first. */
struct uring_stream {
    struct uring_finding finding; /* The result of the last search. */
    bool announced;               /* A poll has announced a call that has not arrived yet. */
    int announcer;                /* The thread of that poll. */
    uint64_t last;                /* The offset of the previous call, plus 1. */
    uint64_t refused_at;          /* The offset of the latest refused call. */
    unsigned refusals;            /* The number of refusals since a call at `refused_at` was last allowed. */
};

/* The latest write to a file that io_uring has polled for writing. A large one arrives in parts. */
struct uring_write {
    int tid;
    uint64_t end; /* The end of its latest part. */
    bool refused; /* A part was refused. */
};

struct uring_file {
    bool loses_position; /* The file has direct_io, on such a kernel. */
    struct uring_stream reads, writes;
    bool written; /* io_uring has announced a write. */
    struct uring_write latest;
    bool polled;                  /* io_uring has announced a read: from then on reads take turns (ops/ops_uring.c). */
    unsigned reads_in_flight;     /* Reads that have begun and not ended, without those of pages. */
    struct waiting_read *waiting; /* Reads that wait for their turn, the oldest first. */
    uint64_t read_end;            /* The end of the range of the latest read. */
    bool resuming;                /* Waiting reads are being started. */
};

/* Would the running kernel leave the position where it was, for a file with direct_io? */
bool uring_loses_position(void);

/* Is a poll for these events that of io_uring? *ret_write: it announces a write. */
bool uring_is_poll(uint32_t events, bool *ret_write);

/* Searches the submission queues of the thread's process for reads or writes of the file with this st_ino. Call it
 * outside the loop's thread: it needs the lock of that address space, whose holder may be waiting for the mount. */
struct uring_finding uring_search(int tid, uint64_t st_ino, bool write);

/* Records the result of the search for a poll of that thread. */
void uring_announce(struct uring_stream *s, int tid, struct uring_finding finding);

/* Returns the errno with which this READ or WRITE must fail, or 0. Call it once for each, but not for pages or appends.
 * The errno is normally EOPNOTSUPP. Every eighth refusal uses EINVAL, because some kernels, such as Linux 6.18.44,
 * would retry after EOPNOTSUPP forever. */
int uring_refusal(struct uring_stream *s, int tid, uint64_t offset);

#endif
