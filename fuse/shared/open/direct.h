/* A program with O_DIRECT, such as QEMU, keeps many requests in flight. Commits would serialize them, so two
 * kinds of requests bypass the write buffer:
 *
 *   - A large write inside the file is *written through*: it is one Patch, and returns with the store's reply.
 *   - A small random read does not wait for the commit of writes to other bytes.
 *
 * A write is sent only after the handle's acknowledged writes are stored. So the store can reorder only writes that
 * the program has had in flight together. */
#ifndef RGKV_FUSE_DIRECT_H
#define RGKV_FUSE_DIRECT_H

#include "fuse/core/call/call.h"

struct direct {
    unsigned writes;      /* Write calls of any kind that have no reply yet. */
    size_t bytes;         /* Total size of the Patches in flight. */
    uint64_t progress_us; /* The time at which the last Patch succeeded. */
};

/* For calls with O_DIRECT. `writes` must already count the current write. */
bool direct_writes_through(const struct handle *h, uint64_t offset, size_t len);
bool direct_read_passes(const struct handle *h, uint64_t offset, size_t len);

/* Conditions for park(). */
bool direct_may_send(const struct call *c, const struct inode *n);
bool direct_is_idle(const struct call *c, const struct inode *n); /* No write of the file is being written through. */

/* Sends the Patch. `done` must call direct_replied first, and park_check last. */
void direct_send(struct handle *h, struct call *c, uint64_t offset, struct bytes data, call_done *done);
void direct_replied(struct handle *h, struct call *c, size_t len, const struct client_effect *e);

#endif
