/* A leader logs a change only after it has read all stored bytes that applying the change may read (P132).
 * Each member would halt at an entry that needs a lost row, because another member may have applied that entry. */
#ifndef RGKV_KV_BAD_CHUNKS_H
#define RGKV_KV_BAD_CHUNKS_H

#include "kv/unapplied.h"

struct bad_chunks {
    bool (*has_row)(const void *arg, struct bytes from, struct bytes to); /* True if a key in [from, to) is bad. */
    const void *arg;                                                      /* NULL: no bad row is known. */
};

/* False if the request reads no stored bytes of any file, whatever the state is. It then needs no check. */
bool kv_may_read_chunks(const struct kv_request *q);

/* Reads the chunks that a valid request may need, and adds its writes to `ahead`. The caller must first apply each
 * entry that diverts the request (unapplied.h). Without `misses` the function may wait for the disk.
 * PENDING: the rows in `misses` must be prefetched first.
 * DAMAGED: the request keeps or compares bytes of a chunk that cannot be read.
 * BUSY: the same for a volume's batch whose predecessors are not applied yet. They may replace the file. */
MUST_USE enum rgkv_err kv_check_bad_chunks(struct kv *k, const struct kv_request *q, const struct bad_chunks *bad,
                                           struct unapplied *ahead, struct buf *misses);

#endif
