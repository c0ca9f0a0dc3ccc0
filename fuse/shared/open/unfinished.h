/* What a call on this mount does about a new value that is still being written (P154).
 *
 * The writing thread sees its own value at once. Every other thread waits for the end of a hold. If the value is
 * hidden instead, as that of a copy is, a reader waits for the writer's next step: a close or a second's pause gives it
 * the new bytes, and another write gives it the old value.
 *
 * The boolean functions return true if the call waits. `again` is then called, perhaps at once, to check again. */
#ifndef RGKV_FUSE_UNFINISHED_H
#define RGKV_FUSE_UNFINISHED_H

#include "fuse/core/call/call.h"

/* Publishes the values that the calling thread is writing to the call's file. */
void unfinished_publish_own(const struct call *c);
/* Like unfinished_publish_own, for a reader. It also publishes the written values of other threads if the mount keeps
 * no versions (version.h), or if the kernel fills the pages of their node id. `pages_id` is that id, or 0. */
void unfinished_publish_for_read(const struct call *c, uint64_t pages_id);
MUST_USE bool unfinished_awaits_hold(struct call *c, call_then *again);
MUST_USE bool unfinished_awaits_writer(struct call *c, call_then *again);

/* Makes a change through `self` wait until the earlier writes of other descriptors are stored, if it must not overtake
 * them. The kernel may have locked the file for this change, which blocks a holder. The change therefore ends a hold
 * instead of waiting for it. */
MUST_USE bool unfinished_precedes_change(struct handle *self, bool appends, struct call *c, call_then *again);

#endif
