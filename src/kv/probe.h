/* The parts of cold.c with which other files of the state machine build their own probes. */
#ifndef RGKV_KV_PROBE_H
#define RGKV_KV_PROBE_H

#include "kv/fs/fs.h"

/* Until probe_end(), uncached rows are added to `cold` instead of being read, unless `cold` is NULL. */
void probe_begin(struct kv *k, struct buf *cold);
bool probe_end(struct kv *k); /* True: nothing was missed. */
/* Visits the rows that a rewrite of the chunk reads. Its scan asks the table even if the chunk has no rows there. */
void probe_whole_chunk(struct op *o, const struct meta *m, uint64_t chunk);

#endif
