/* Bounds the memory of all *heads*, the first bytes of a value that an open file keeps (pin.h). A head is one of these:
 *
 *     inline     a value of up to VALUE_INLINE_BYTES. The store keeps no old version of it, so the head always stays
 *     resident   another whole value, while RESIDENT_HEADS_BYTES_MAX has room. The file needs no checks (held.h), so
 *                the store may collect the version unnoticed, and the head must stay
 *     cached     any other head. The store keeps the version, so the least recently used heads are dropped */
#ifndef RGKV_FUSE_HEADS_H
#define RGKV_FUSE_HEADS_H

#include "fuse/core/state/budget.h"

#define RESIDENT_HEADS_BYTES_MAX (8u << 20)
#define CACHED_HEADS_BYTES_MAX (8u << 20)

struct handle;

struct head_charges {
    struct charge resident, cached;
};

/* Call this after the handle's pins have changed or were read. It may drop cached heads of other handles. */
void heads_update(struct handle *h);
void heads_release(struct handle *h);

#endif
