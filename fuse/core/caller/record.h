/* One record for each calling thread: all that the mount remembers about it between requests. For the loop only.
 *
 * A record expires CALLER_IDLE_US after the thread's last request. If the table is full, the oldest record without a
 * retry gives way. All threads outside the mount's pid namespace have the id 0, and share one record.
 *
 * The kernel repeats a lookup or a whole path walk after some replies, and does not mark the second attempt. So such a
 * reply begins a *retry*, which lasts until the mount sees its end, or until the window of its cause has passed. */
#ifndef RGKV_FUSE_CALLER_RECORD_H
#define RGKV_FUSE_CALLER_RECORD_H

#include "base/archive.h"
#include "base/hash_table.h"
#include "rows/attr.h"

#define CALLERS_MAX 4096u
#define CALLER_RETRIES_MAX 256u /* Only the shared record can have more than one for each cause. */
#define CALLER_IDLE_US 600000000u
#define CALLER_DYING_US 10000000u /* From a fatal signal to the exit. Later the id may be that of a new thread. */
#define RETRY_SOON_US 1000000u

enum retry_cause {
    RETRY_LOOKUP_FAILED, /* The cluster has not confirmed a name. A second timeout must not follow. */
    RETRY_DIR_MOVED,     /* inode/moved.h */
    RETRY_OTHER_VERSION, /* open/version.h */
    RETRY_FILE_GONE,     /* open/replaced.h */
    RETRY_WATCH,         /* watch/nodes.h */
    RETRY_JOINED,        /* open/race.h */
};

enum retry_use { RETRY_USES_NAME, RETRY_OPENS, RETRY_TRUNCATES };

struct attempt {
    enum retry_cause cause;
    int tid;          /* Below 1: the kernel has not named the thread, so `dir` and `name` identify it. */
    uint64_t dir;     /* A node id, or 0. */
    const char *name; /* NULL is "". */
};

struct retry {
    struct attempt first; /* It owns the name. */
    uint64_t until_us;
    unsigned threads;  /* Unnamed threads with equal attempts share a retry. */
    enum rgkv_err err; /* LOOKUP_FAILED: the result of the first attempt. */
    struct moved_reply {
        uint64_t dir;  /* The id of a moved directory that the thread has not used since; 0: none. */
        uint64_t call; /* task_call().hash: a second attempt belongs to the same system call. */
        bool replaces; /* The kernel had another dentry there, and repeats the LOOKUP after dropping it. */
        bool failed;   /* The thread is at its second attempt. */
    } moved;
    uint64_t found;     /* FILE_GONE: the id of the node that the second lookup has returned; 0: none. */
    enum retry_use use; /* FILE_GONE: what the repeated call does with the file. */
    bool reached;       /* WATCH: the second walk has come to the name. */
    struct retry *next;
};

struct caller {
    int tid;
    int process; /* A cache of task_process(). */
    uint64_t used_us;
    uint64_t dying_until_us; /* A fatal signal has ended a call. */
    struct retry *retries;   /* The oldest first. */
    struct caller_probes {   /* inotify/visits.h */
        uint64_t since_ms;   /* The start of the thread's current second; 0: none. */
        uint64_t tick;       /* The tick of its last visit. */
        unsigned count;      /* Since since_ms, or since its last watch. */
        bool has_instance, adds_watches;
    } probes;
    struct caller *prev, *next; /* By used_us. */
    UT_hash_handle hh;
};

/* Notes a use of the record, and makes it if needed. This and retry_begin may free any other record or retry. */
struct caller *caller_of(int tid, uint64_t now_us);
struct caller *caller_find(int tid); /* Or NULL. */
void callers_release(void);

/* Call it before the reply. The result replaces the thread's earlier retry of that cause. */
struct retry *retry_begin(struct attempt a, uint64_t now_us);
/* Is this a second attempt? Returns its retry, or NULL. */
struct retry *retry_of(struct attempt a, uint64_t now_us);
/* True if the thread's second lookup has returned this node. The file may have been renamed since. */
bool retry_has_found(int tid, uint64_t node_id, uint64_t now_us);
/* True if the thread has a retry of any cause. */
bool caller_is_retrying(int tid, uint64_t now_us);
void retry_end(struct retry *r, uint64_t now_us); /* NULL is fine. */
/* Ends the thread's retry, whatever its name. It does nothing for unnamed threads, which all have the same id. */
void retry_cancel(enum retry_cause cause, int tid);
/* The failure of the first lookup of this name, once. OK: there is none. */
enum rgkv_err retry_take_failure(int tid, uint64_t dir, const char *name, uint64_t now_us);

/* The retries of one cause, as a list with that tag; and the thread that was killed last. */
void retries_archive(struct archive *a, unsigned tag, enum retry_cause cause, uint64_t now_us);
void caller_killed_archive(struct archive *a, unsigned tag, uint64_t now_us);

#endif
