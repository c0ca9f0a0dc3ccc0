/* Finds the changes that may have to read a bad row (P132). Each member would halt at such an entry if the row is lost,
 * so the leader does not log the change. */
#ifndef RGKV_KV_BAD_CHUNKS_H
#define RGKV_KV_BAD_CHUNKS_H

#include "kv/kv.h"

struct bad_chunks {
    bool (*has_row)(const void *arg, struct bytes from, struct bytes to); /* True if a key in [from, to) is bad. */
    const void *arg;
};

/* Judges a valid request by the applied state, and may wait for the disk.
 * DAMAGED: the request keeps or compares bytes of a chunk that cannot be read.
 * BUSY: the same for a volume's batch whose predecessors are not applied yet. They may replace the file. */
MUST_USE enum rgkv_err kv_check_bad_chunks(struct kv *k, const struct kv_request *q, const struct bad_chunks *bad);

#endif
