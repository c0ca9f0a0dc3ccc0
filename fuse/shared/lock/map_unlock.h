/* Ends the lock that the mount holds or requests for a mapping (map_lock.h). The lock driver calls these functions at a
 * hand-over, so they must not call the driver. */
#ifndef RGKV_FUSE_LOCK_MAP_UNLOCK_H
#define RGKV_FUSE_LOCK_MAP_UNLOCK_H

#include "fuse/shared/open/mapping.h"

struct map_lock_call {
    struct call call; /* node: the file */
    uint64_t node_id; /* The node id whose pages the probe drops. */
    uint32_t pid;
    struct later *limit;
    unsigned pauses, next_chunk, n_chunks;
};

/* Releases the lock in the locker, and leaves the mapping's state alone. */
void map_unlock(struct mount *m, const struct inode *n);
/* Cancels the request of a struct map_lock_call. Its `limit` calls this. */
void map_lock_lose_patience(struct call *call);
/* True unless page reads of the file must wait for the lock. */
bool map_lock_is_decided(const struct call *c, const struct inode *n);

/* Releases the mount's lock, or ends the wait for it, because a program makes its own lock call on the file. Does
 * nothing for a file without a mapping. */
void map_lock_give_up(struct mount *m, struct inode *n);

/* Releases the locks of the mappings that a program's lock on `locked` may guard. Call it during the hand-over of that
 * lock, after the kernel has dropped the pages of all mappings. */
void map_locks_end_hand_over(struct mount *m, const struct inode *locked); /* `locked` is NULL if it is not known. */

#endif
