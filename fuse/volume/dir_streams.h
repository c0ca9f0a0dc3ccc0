/* Open directories. The mount forgets old offsets (state/dir_offsets.h), so each stream also keeps the positions of its
 * last page. A listing in order then goes on, however long it has paused. */
#ifndef RGKV_FUSE_VOLUME_DIR_STREAMS_H
#define RGKV_FUSE_VOLUME_DIR_STREAMS_H

#include "base/archive.h"

struct dir_streams { /* {0} is empty. */
    struct dir_stream *by_handle;
    uint64_t last_handle;
};

uint64_t dir_stream_open(struct dir_streams *all); /* Returns the kernel's file handle. */
void dir_stream_close(struct dir_streams *all, uint64_t handle);
/* Drops the stream's positions, and returns the empty buffer for dir_position_put(), valid until the stream's close. */
struct buf *dir_stream_begin_page(struct dir_streams *all, uint64_t handle);
void dir_position_put(struct buf *positions, uint32_t offset, struct bytes name);
/* Replaces the contents of `ret_name` by the name of that offset. False: the last page does not have the offset. */
MUST_USE bool dir_stream_find(const struct dir_streams *all, uint64_t handle, uint64_t offset, struct buf *ret_name);
unsigned dir_streams_count(const struct dir_streams *all); /* The streams that have a page. */
void dir_streams_release(struct dir_streams *all);
void dir_streams_archive(struct archive *a, struct dir_streams *all);

#endif
