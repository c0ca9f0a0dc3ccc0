/* A file whose pages a program may change through a mapping: the kernel has read pages through a node id that is open
 * with O_RDWR. The kernel does not say whether they are mapped, or how. Two rules keep mounts from harming each other:
 *
 *   - A changed page is stored only over the bytes from which it was made, and only up to the end of the file
 *     (ops/ops_pages.c).
 *   - While a mount changes a file that it maps, no other mount begins to map that file (lock/map_lock.h).
 *
 * The functions do nothing for a file without such pages, except for mapping_of and mapping_note_read. */
#ifndef RGKV_FUSE_MAPPING_H
#define RGKV_FUSE_MAPPING_H

#include "fuse/shared/open/handle.h"
#include "fuse/shared/open/page_sums.h"

#define MAP_LOCK_OWNER UINT64_MAX

enum map_lock_state { MAP_LOCK_FREE, MAP_LOCK_HELD, MAP_LOCK_WAIVED, MAP_LOCK_ASKING }; /* The values are saved. */

struct map_lock { /* lock/map_lock.h */
    enum map_lock_state state;
    bool changed;      /* This mount has changed the file, so it keeps the lock. */
    bool got_page;     /* The kernel has requested a page since the last hand-over began. */
    bool pages_wait;   /* The lock was FREE when it was asked for. */
    struct call *call; /* It asks for the lock, or looks for changed pages; or NULL. */
};

struct mapping {
    struct page_sums sums;
    struct map_lock lock;
    /* The versions from `from` to `to` differ only by the write-backs of this mount, and have this size. */
    uint64_t from, to, size;
    /* locker_stamp() at the first unlock by its program since the last hand-over ended, and since that began; or 0. */
    uint64_t stamp, next_stamp;
    struct write_call *queue; /* The write-backs that have no result yet, the oldest first. */
    struct call *sender;      /* The call that stores some of them; or NULL. */
};

struct mapping *mapping_of(struct inode *n); /* Makes it at the first use. */
/* The kernel has requested `len` bytes of pages through the handle, and gets `data` of its pinned version. */
void mapping_note_read(const struct handle *h, uint64_t offset, size_t len, struct bytes data);
/* A call of this mount has changed these bytes. The kernel drops or updates their pages by itself. */
void mapping_note_change(const struct inode *n, uint64_t from, uint64_t to);
/* Call it after a handle is freed. Ends the mapping, and releases its lock, if no handle with O_RDWR remains. */
void mapping_release(struct mount *m, struct inode *n);
void mapping_archive(struct archive *a, struct inode *n);

#endif
