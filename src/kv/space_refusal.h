/* What a NO_SPACE reply says about space that may still become free (P158).
 *
 * The leader keeps no record of the writes that it refuses. Its reply says how long a write must have waited, since its
 * own first refusal, before this refusal is final. `attr.size` carries that time. Release 0.16.0 knows only the flag
 * `more`, and lets a write wait for as long as the replies set that flag. */
#ifndef RGKV_KV_SPACE_REFUSAL_H
#define RGKV_KV_SPACE_REFUSAL_H

#include "kv/kv.h"

/* Returns a NO_SPACE reply that asks for a wait of `wait_us`. A short wait does not set `more`: such a wait is for
 * uploads that may still be alive, and an old mount would keep waiting for them. */
static inline struct kv_reply space_refusal(uint64_t wait_us)
{
    return (struct kv_reply){.err = RGKV_NO_SPACE, .attr.size = wait_us, .more = wait_us > UPLOAD_IDLE_US};
}

static inline uint64_t space_refusal_wait_us(const struct kv_reply *refusal)
{
    return refusal->attr.size ? refusal->attr.size : refusal->more ? SPACE_WAIT_US : 0;
}

#endif
