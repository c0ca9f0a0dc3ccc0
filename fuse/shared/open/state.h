/* The state of the shared file system: `m->shared`. A volume's mount has it, too, because the virtual trees use its
 * parts: a transaction is fenced by locks, and may create ephemeral files. main.c starts and ends the parts. */
#ifndef RGKV_FUSE_SHARED_STATE_H
#define RGKV_FUSE_SHARED_STATE_H

#include "fuse/core/state/budget.h"
#include "fuse/core/state/mount.h"
#include "fuse/shared/open/margin.h"
#include "fuse/shared/open/numbers.h"

/* What open files need in order to follow the locks of their programs (lock/refresh.h). */
struct refresh_state {
    uint64_t locks;         /* The number of locks that were granted, */
    uint64_t cluster_locks; /* and of those that came from the cluster. */
    uint64_t checked_at;    /* `cluster_locks` when the last complete check of `paged` began. */
    struct lock_takers *takers;
    struct program_files *programs;
    struct handle *paged; /* Open files through which the kernel may have pages; the buffered ones last. */
};

struct known_margin { /* margins.h */
    uint64_t node_id;
    struct margin margin;
};

struct shared_mount {
    struct lock_driver *lock_driver;   /* lock/driver.h */
    struct owner_driver *owner_driver; /* owner/driver.h */
    struct held_files *held_files;     /* held.h */
    struct timeouts *timeouts;         /* kernel/timeouts.h */
    struct inotify *inotify;           /* inotify/inotify.h */
    struct replaced *replaced;         /* replaced.h; NULL until it is needed. */
    struct numbers numbers;
    struct refresh_state refresh;
    struct handle *dirty;     /* Open files with writes that are buffered or in flight (dirty.h). */
    struct handle *holds;     /* Open files with a hold (hold.h). */
    uv_timer_t idle;           /* These two run while one of those lists is not empty (commit_timer.h). */
    uv_timer_t waits_timer;
    uv_timer_t renew_timer;   /* Runs while a file in `dirty` may have a multipart upload. */
    struct handle *mapped;    /* Open files with `may_be_mapped` (handle.h). */
    uint64_t ahead_bytes;     /* The most that the prefetched blocks take (ahead.h). */
    uint64_t orphan_bytes;    /* Bytes in unlinked files that are open (orphan.h). */
    uint64_t refused_bytes;   /* Bytes in copies of pages that are not stored (refused_pages.h). */
    uint64_t multipart_bytes; /* Bytes in pieces of values that are being sent (multipart.h). */
    unsigned background;      /* The work that an unmount waits for: commits, and what holds them back. */

    struct budget resident_heads, cached_heads; /* heads.h */
    struct budget write_buffers, growth;        /* dirty.h */
    struct budget dir_rounds;                   /* ops/dirhandle.h */
    unsigned open_dirs;
    struct known_margin margins[256];
};

#endif
