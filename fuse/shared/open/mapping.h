/* The state of a file whose pages a program may change through a mapping. A file has this state once the kernel has
 * read pages through a node id that is open with O_RDWR. The kernel does not say whether the pages are mapped, or how.
 * Two rules keep mounts from damaging each other's data:
 *
 *   - A changed page is stored only over the bytes from which it was made, and only up to the end of the file
 *     (ops/ops_pages.c).
 *   - While a mount changes a file that it maps, no other mount begins to map that file (lock/map_lock.h).
 *
 * mapping_of, mapping_note_read and mapping_archive create this state. The other functions do nothing without it. */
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
    bool pages_wait;   /* Page reads wait for the result, because the lock was FREE when it was requested. */
    struct call *call; /* The call that requests the lock, or searches for changed pages; or NULL. */
};

struct mapping {
    struct page_sums sums;
    struct map_lock lock;
    /* The versions `from` to `to` differ only by the write-backs of this mount. `size` is their size. */
    uint64_t from, to, size;
    /* The stamps that fence write-backs after an unlock. `stamp` is locker_stamp() at the program's first unlock whose
     * pages no hand-over has written yet. `next_stamp` is the same for the first unlock since the last hand-over began.
     * 0: there was no such unlock. */
    uint64_t stamp, next_stamp;
    struct write_call *queue; /* The write-backs that have no result yet, the oldest first. */
    struct call *sender;      /* The call that stores some of them; or NULL. */
};

struct mapping *mapping_of(struct inode *n); /* Returns the file's mapping, and creates it if necessary. */
/* Records the checksums of the `len` bytes of pages that the kernel has requested through the handle. `data` is the
 * reply, from the handle's pinned version. */
void mapping_note_read(const struct handle *h, uint64_t offset, size_t len, struct bytes data);
/* Forgets the checksums of bytes that a call on this mount has changed. The kernel drops or updates their pages by
 * itself. */
void mapping_note_change(const struct inode *n, uint64_t from, uint64_t to);
/* Frees the mapping, and releases its lock, if no handle with O_RDWR remains. Call it after a handle is freed. */
void mapping_release(struct mount *m, struct inode *n);
void mapping_archive(struct archive *a, struct inode *n);

#endif
