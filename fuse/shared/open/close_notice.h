/* Reports the close of a written file to the watchers on other mounts (kv/watch/protocol.h).
 *
 * Only the kernel's release proves that the last descriptor and the last mapping are gone, and by then the writes are
 * usually stored. So they are sent with KV_UNCLOSED, and a KV_CLOSED follows in the background. That notice is left out
 * if the release has a commit of its own, or if the shard has just replied that nobody watches it.
 * A mount that ends while the file is open reports no close, because the file may be half written. */
#ifndef RGKV_FUSE_OPEN_CLOSE_NOTICE_H
#define RGKV_FUSE_OPEN_CLOSE_NOTICE_H

#include "fuse/core/call/call.h"

struct close_notice {
    bool closed;           /* The kernel has released the file. */
    bool in_last_commit;   /* The commit that was sent last reports the close. */
    bool due;              /* A write was stored, and no close since. */
    uint64_t unwatched_us; /* The time of the last write's reply, if it was `unwatched`; else 0. */
    uint64_t name_hash;    /* Of the file's name at that time. Another name may be in another shard. */
};

/* Returns KV_UNCLOSED for a commit, or 0 if the commit reports the close. `is_last`: no further writes are pending. */
uint32_t close_notice_commit_flag(struct close_notice *n, bool is_last);
/* A write to the file was stored. */
void close_notice_stored(struct close_notice *n, const struct call *c, const struct inode *file,
                         const struct kv_reply *r);
/* Call it when the handle is freed. It sends the notice if one is needed. */
void close_notice_send(const struct close_notice *n, struct mount *m, struct inode *file);

/* A notice that waits for the cluster. */
struct close_notice_call {
    struct call call;
    bool watched; /* The shard may have a watch, so the notice outlasts an outage. */
};
/* The notice's patience counts from `since_us`. NULL: the file is gone. */
struct close_notice_call *close_notice_submit(struct mount *m, struct inode *file, bool watched, uint64_t since_us);
bool close_notice_is(const struct call *c); /* True: it is a close_notice_call. */

#endif
