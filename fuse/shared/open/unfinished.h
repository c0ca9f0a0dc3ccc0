/* What a call on this mount does about a new value that is still being written (P154).
 *
 * The writing thread sees its own value at once. Every other thread waits for the end of a hold. If the value is
 * hidden instead, as that of a copy is, a reader waits for the writer's next step: a close or a second's pause gives it
 * the new bytes, and another write gives it the old value.
 *
 * These return true if the call waits. `again` is then called to repeat the check, perhaps at once. */
#ifndef RGKV_FUSE_UNFINISHED_H
#define RGKV_FUSE_UNFINISHED_H

#include "fuse/core/call/call.h"

/* Publishes the values that the calling thread is writing to the call's file. */
void unfinished_publish_own(const struct call *c);
/* The same for a reader. On a mount without versions (version.h) it publishes every written value. */
void unfinished_publish_for_read(const struct call *c);
MUST_USE bool unfinished_awaits_hold(struct call *c, call_then *again);
MUST_USE bool unfinished_awaits_writer(struct call *c, call_then *again);

/* For a change through `self`: waits until the writes of other descriptors that it must not overtake are stored. The
 * kernel may have locked the file, so the change ends a hold instead of waiting for it. */
MUST_USE bool unfinished_precedes_change(struct handle *self, bool appends, struct call *c, call_then *again);

#endif
