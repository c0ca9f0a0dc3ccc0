/* The changes of an open file that the store does not have yet. Nothing here sends them: commit.h does. */
#ifndef RGKV_FUSE_DIRTY_H
#define RGKV_FUSE_DIRTY_H

#include "fuse/core/state/budget.h"
#include "fuse/shared/open/batch.h"
#include "fuse/shared/open/multipart.h"

#define WRITE_BUFFERS_BYTES_MAX (32u << 20) /* Limit for a mount's pending and in-flight buffers. */

struct dirty {
    uint32_t mode, uid, gid; /* The attributes of the file if a commit creates it. */
    bool created;            /* The creation is buffered: the store does not have the file yet. */
    bool empty;              /* The stored file is empty, so the first write may begin a whole value. */
    bool replaces;           /* Opened with O_TRUNC and not written yet: the first write replaces what is stored. */
    bool is_time_shown;      /* A stat has shown `mtime_ns`. */
    int64_t parent_ns;       /* The time that a buffered creation gives its directory. 0: that of its commit. */
    bool clear_suid;         /* A write has to clear setuid and setgid. */
    int64_t mtime_ns;        /* The time of the last change by the wall clock, */
    uint64_t touched_us;     /* and by the monotonic clock. */
    struct charge charge;    /* The memory of both batches, in m->shared->write_buffers. */
    struct charge growth;    /* Their growth_bytes, in m->shared->growth. */
    bool listed;             /* The handle is in the lists m->shared->dirty and node->dirty. */
    struct handle *prev, *next, *node_prev, *node_next;
};

/* Changes of the pending batch; commit_schedule follows each. The errors are those of write_buffer_write. */
void dirty_create(struct handle *h);                            /* O_CREAT */
void dirty_truncate(struct handle *h, const struct kv_attr *a); /* O_TRUNC of the file `a` */
MUST_USE enum rgkv_err dirty_resize(struct handle *h, uint64_t length);
/* `waits`: the call will wait for the commit. It must do so if the pending batch has an unanswered change. */
MUST_USE enum rgkv_err dirty_write(struct handle *h, uint64_t offset, struct bytes data, bool waits);
/* Attributes that go with the pending batch, if dirty_takes_attrs. No commit_schedule follows. */
void dirty_defer_attrs(struct handle *h, const struct call *c, const struct deferred_attrs *attrs);
/* Before a write: if the file is still empty, the write begins a whole value, whose commit is atomic at any size.
 * The exception is a nonzero offset in a file that existed before the open: others may be filling that file, too. */
void dirty_begin_value(struct handle *h, uint64_t offset);
void dirty_drop_upload(struct handle *h);  /* After the buffer was cleared. */
void dirty_update_lists(struct handle *h); /* After handle_is_dirty may have changed. */
void dirty_release(struct handle *h);
/* True if the mount holds too many unsent bytes. A write then returns only when its own handle's bytes are sent, so no
 * writer waits for another file, whose shard may be down. */
bool dirty_exceeds_budget(const struct handle *h);
/* True if the margin allows this write to be acknowledged before the store has it. A write in place must also fit the
 * mount's memory budget. */
bool dirty_may_buffer(const struct handle *h, uint64_t offset, size_t len);

/* The size of the file once all is committed, if the stored value has `base` bytes. Unanswered changes in place do not
 * count, because they may still be refused. */
uint64_t dirty_size(const struct handle *h, uint64_t base);
/* An estimate of the bytes that are no holes then, if the stored value has `base` of them. It may exceed the size. */
uint64_t dirty_allocated(const struct handle *h, uint64_t base);
/* The mode of the file if a write of this call creates it. The write may clear setuid and setgid. */
uint32_t dirty_mode(const struct handle *h, const struct call *c);
/* Returns the mtime that a stat shows for the pending change. A file that is only emptied or created may be stored long
 * after its open, and make(1) would miss a change with so old a time. The mtime therefore advances, except between a
 * stat and a commit that follows soon. */
int64_t dirty_show_time(struct handle *h);
void dirty_fix_time(struct handle *h); /* Chooses the final mtime at the start of a commit. */
/* The buffer in flight, or else the pending one. */
const struct write_buffer *dirty_oldest_buffer(const struct handle *h);
/* True if a new value is being written and nothing is in flight. So at most one batch of a handle has attributes. */
bool dirty_takes_attrs(const struct handle *h);
bool dirty_defers(const struct handle *h);                         /* The pending batch has deferred changes. */
void dirty_apply_attrs(const struct handle *h, struct kv_attr *a); /* Adds those that are pending or in flight. */
bool dirty_only_creates(const struct handle *h); /* Only the creation is buffered, which an Append does as well. */
bool dirty_is_blocked(const struct handle *h);   /* Writes are pending and may not be sent yet (writeback.h, hold.h). */
bool dirty_awaits_hold(const struct handle *h);  /* A new value is pending while another handle holds the file. */

#endif
