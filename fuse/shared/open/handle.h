/* An open file. Each part has a header of its own, and the file of that name owns it. */
#ifndef RGKV_FUSE_HANDLE_H
#define RGKV_FUSE_HANDLE_H

#include <fcntl.h>

#include "fuse/core/call/fh.h"
#include "fuse/core/caller/uring.h"
#include "fuse/core/caller/users.h"
#include "fuse/shared/open/ahead.h"
#include "fuse/shared/open/close_notice.h"
#include "fuse/shared/open/commit.h"
#include "fuse/shared/open/direct.h"
#include "fuse/shared/open/dirty.h"
#include "fuse/shared/open/failed_direct.h"
#include "fuse/shared/open/freshness.h"
#include "fuse/shared/open/heads.h"
#include "fuse/shared/open/held.h"
#include "fuse/shared/open/hold.h"
#include "fuse/shared/open/lmdb_open.h"
#include "fuse/shared/open/margin.h"
#include "fuse/shared/open/program_files.h"
#include "fuse/shared/open/sqlite_open.h"
#include "fuse/shared/open/state.h"
#include "fuse/shared/open/version.h"

/* The version `version` of a file is the first `size` bytes of `source`. */
struct cloned_prefix {
    struct kv_clone source;
    uint64_t version, size;
};

struct handle {
    struct mount *m;
    struct inode *node;                   /* A reference. */
    uint64_t node_id;                     /* The kernel's id through which the file was opened. */
    uint64_t fh;                          /* The kernel's file handle (call/fh.h). */
    int flags;                            /* The flags of open(2). */
    unsigned refs;                        /* Calls and functions that still use the handle. */
    bool is_creator;                      /* The open(2) was to create the file. */
    bool released;                        /* The kernel has released it. It is freed once nothing is in flight. */
    struct handle *node_prev, *node_next; /* The list node->handles. */
    /* A program may write through a mapping. Without direct I/O the mount cannot tell, and assumes it for O_RDWR. */
    bool may_be_mapped;
    struct handle *mapped_prev, *mapped_next; /* The list m->shared->mapped. */
    uint64_t drops_pages_before; /* its open made the kernel drop the pages, at this version (kept_pages.h); or 0 */
    /* The file in another shard on which a program of this handle has given up a lock (lock/flush.h). 0: there is none.
     * UINT64_MAX: there are several. */
    uint64_t guard_ino;

    struct kv_opened opened; /* Sent with each change; a change after a rollback is refused (V20). */
    struct users users;      /* The programs that opened and wrote the file. */

    struct batch pending;        /* The writes that are not sent yet (dirty.h). */
    struct dirty dirty;          /* The attributes that go with them. */
    struct commit commit;        /* The commit in flight, and the calls that wait for it. */
    struct hold hold;            /* Makes others wait for the new value that it is writing. */
    struct margin margin;        /* The free space for buffered writes in place. */
    struct direct direct;        /* The writes that bypass the write buffer. */
    struct close_notice notice;  /* The report of its close to other mounts. */
    struct read_version version; /* The version being read. */
    struct head_charges heads;   /* The memory of that version's first bytes. */
    struct freshness fresh;      /* The locks that it has followed. */
    struct held held;            /* Its pins in the store. */
    struct ahead ahead;          /* Prefetched blocks. */
    struct cloned_prefix cloned; /* What copy_file_range has cloned into it so far. */
    struct uring_file uring;     /* Reads and writes through io_uring. */

    struct failed_direct failed_direct; /* Whether the next truncation may be the kernel's own. */
    struct program_links programs;      /* The programs whose locks it follows. */
    struct sqlite_open sqlite;          /* SQLite's last lock test. */
    struct lmdb_open lmdb;              /* Whether LMDB may trust this lock file. */
};

struct handle *handle_new(struct mount *m, struct inode *n, const struct fuse_file_info *fi,
                          const struct fuse_ctx *who);
/* A reference keeps the handle beyond the kernel's release (commit_and_release). handle_unref may free it. */
struct handle *handle_ref(struct handle *h);
void handle_unref(struct handle *h);
void handle_note_mapped(struct handle *h); /* Sets may_be_mapped. */
void handle_note_paged(struct handle *h);  /* Adds it to m->shared->refresh.paged. Set fresh.buffered first. */

static inline struct handle *handle_of(const struct fuse_file_info *fi) { return fh_object(fi->fh); }
static inline bool handle_may_write(const struct handle *h) { return (h->flags & O_ACCMODE) != O_RDONLY; }
static inline bool handle_is_rdwr(const struct handle *h) { return (h->flags & O_ACCMODE) == O_RDWR; }
static inline bool handle_committing(const struct handle *h) { return h->commit.call != NULL; }
static inline bool handle_has_pending(const struct handle *h) { return !write_buffer_empty(&h->pending.buffer); }
static inline bool handle_is_dirty(const struct handle *h) { return handle_committing(h) || handle_has_pending(h); }

/* True if the file was opened to read and change its contents, so that its writes never begin a hidden value. */
bool handle_updates(const struct handle *h);
/* True if the handle's writes, pending or in flight, are a new value that others see only when it is complete. */
bool handle_hides_value(const struct handle *h);
/* True if such a value is pending and need not be stored yet: it is not published or closed, and has no deferred
 * changes. */
bool handle_is_hidden(const struct handle *h);
/* True if the calling thread wrote last through this handle or, before the first write, opened it. */
bool handle_is_of_thread(const struct handle *h, const struct call *c);

struct handle *handle_creating(const struct inode *n); /* It buffers the file's creation; or NULL. */
bool handles_include_creator(const struct inode *n);   /* The descriptor that created the file is still open. */
bool handles_include_writer(const struct inode *n);    /* A program has the file open for writing. */
bool handles_may_be_mapped(const struct inode *n);     /* The kernel may have changed pages that the mount lacks. */
/* True if the thread `tid` has created the file, and that descriptor is still open. */
bool handles_created_by(const struct inode *n, int tid);

/* users_has_descriptor, users_is_writer, users_include and users_still_open for this file. */
bool handle_is_open_in(const struct handle *h, long process);
bool handle_written_by(const struct handle *h, int user);
bool handle_used_by(const struct handle *h, int user);
bool handle_still_open(struct handle *h, int tid, struct task_status why, uint64_t files);

#endif
