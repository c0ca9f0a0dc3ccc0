/* Old versions that are still read: of a file that was replaced, a program may have the old one open or mapped for hours (it may be running
 * it), and the store keeps an old version for a minute (OLD_VERSION_TTL_US). So the mount looks every KEEP_LOOK_MS whether files that it
 * reads were replaced, and copies such a version into a file without a name in $TMPDIR, from which reads go on.
 *
 * Values up to PIN_HEAD_BYTES_MAX need none of this: the open file has them. */
#ifndef RGKV_FUSE_KEEP_H
#define RGKV_FUSE_KEEP_H

#include "fuse/open/handle.h"

#define KEEP_LOOK_MS 15000u

struct kept;

/* Opens $TMPDIR, or else /var/tmp or /tmp; -1: none takes unnamed files. Before the mount: a path below it would make the mount wait for itself. */
int keep_open_dir(void);
void keep_watch(struct handle *h); /* it was opened to read a value that it does not hold */
void keep_look(uv_timer_t *timer); /* of m->keep */
/* Appends the bytes of the pinned version to `out` if they are kept. */
MUST_USE bool keep_read(const struct handle *h, uint64_t offset, uint64_t length, struct buf *out);
void keep_release(struct handle *h);

#endif
