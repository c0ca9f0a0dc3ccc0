/* The threads that have used the mount lately. Any of them may have added a watch. Pure.
 *
 * A probe reads which system call a thread is in, and takes some microseconds. So each thread gets a few probes in a
 * second, and all threads share a budget. A thread is exempt from that budget if it was seen to add a watch, or if its
 * process has an inotify instance. Scans find the watches that no probe has seen: one scan follows soon after a thread
 * appears, and two more at the next ticks. */
#ifndef RGKV_FUSE_INOTIFY_VISITS_H
#define RGKV_FUSE_INOTIFY_VISITS_H

#include "fuse/core/caller/record.h"
#include "fuse/core/caller/scan.h"

#define VISITS_KEPT 1024u
#define PROBES_PER_THREAD 64u  /* In a second. */
#define PROBES_PER_OWNER 1024u /* For a thread whose process has an inotify instance. */
#define PROBES_PER_WATCHER 4096u
#define PROBE_INTERVAL_MS 5u /* The shared budget gains one probe in this time. */
#define PROBES_SAVED_MAX 2000u

/* The first request of a thread after a tick. */
struct visit {
    int tid;
    uint64_t tick;
    int64_t wall_ns;
};

struct visits {
    struct tid_set soon, recent, earlier;
    struct visit ring[VISITS_KEPT];
    unsigned next_visit;
    uint64_t tick;
    uint64_t budget_from_ms; /* The shared budget is what has accrued since. */
};

/* Records a request. `now_ms` is monotonic, and `wall_ns` is the clock of the files' times. True: a set has a new
 * member. */
bool visits_note(struct visits *all, struct caller *c, uint64_t now_ms, int64_t wall_ns);
/* After visits_note. True: the thread may be probed, and the probe is counted. */
bool visits_take_probe(struct visits *all, struct caller *c, uint64_t now_ms);
void visits_saw_watch(struct visits *all, struct caller *c);
/* The `wall_ns` of the first request that a process has made since the tick that was `ticks` before the last one; 0: it
 * has made none. */
int64_t visits_first_request_ns(const struct visits *all, unsigned ticks, long process, long (*process_of)(int tid));
/* These add the threads that are due for a scan to `due`. */
void visits_take_soon(struct visits *all, struct tid_set *due);
void visits_tick(struct visits *all, struct tid_set *due);
bool visits_need_tick(const struct visits *all);

#endif
