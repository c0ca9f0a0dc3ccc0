/* The threads that have used the mount lately. Any of them may have added a watch. Pure.
 *
 * A probe reads which system call a thread is in, and takes some microseconds. So each thread gets a few probes in a
 * second, and all threads share a budget. A thread that was seen to add a watch is exempt from that budget. Scans find
 * the watches that no probe has seen: one scan follows soon after a thread appears, and two more at the next ticks. */
#ifndef RGKV_FUSE_INOTIFY_CALLERS_H
#define RGKV_FUSE_INOTIFY_CALLERS_H

#include "base/base.h"

#define CALLER_SLOTS 256u
#define TID_SET_MAX 1024u
#define PROBES_PER_THREAD 64u /* In a second. */
#define PROBES_PER_WATCHER 4096u
#define PROBE_INTERVAL_MS 5u /* The shared budget gains one probe in this time. */
#define PROBES_SAVED_MAX 2000u

struct tid_set {
    int tids[TID_SET_MAX];
    unsigned count;
    bool overflowed;
};

struct caller {
    int tid;
    uint64_t since_ms; /* The start of its current second. */
    uint64_t tick;     /* It is in `recent` if this is the current one. */
    unsigned probes;   /* Since since_ms, or since its last watch. */
    bool adds_watches;
};

struct callers {
    struct caller slots[CALLER_SLOTS]; /* The last thread with the same slot wins. */
    struct tid_set soon, recent, earlier;
    uint64_t tick;
    uint64_t budget_from_ms; /* The shared budget is what has accrued since. */
};

void tid_set_add(struct tid_set *set, int tid);

/* Records a request. True: a set has a new member. */
bool callers_note(struct callers *c, int tid, uint64_t now_ms);
/* After callers_note. True: the thread may be probed, and the probe is counted. */
bool callers_take_probe(struct callers *c, int tid, uint64_t now_ms);
void callers_saw_watch(struct callers *c, int tid);
/* These add the threads that are due for a scan to `due`. */
void callers_take_soon(struct callers *c, struct tid_set *due);
void callers_tick(struct callers *c, struct tid_set *due);
bool callers_need_tick(const struct callers *c);

#endif
