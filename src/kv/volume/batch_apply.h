/* The state machine's side of batches; batch.h explains the terms. */
#ifndef RGKV_KV_VOLUME_BATCH_APPLY_H
#define RGKV_KV_VOLUME_BATCH_APPLY_H

#include "kv/fs/fs.h"

struct batch_numbers;
struct batch_reader;
struct change;

/* ---- batch_change.c: one change, as ordinary operations. `batch` is the request, and `volume` its directory. ---- */
/* Executes the change with the shard's next revision. An error has changed nothing. If `credit_bytes` is not NULL, it
 * pays for the change, and no limit refuses a change that it covers. MOVING: a limit cannot be checked yet. */
MUST_USE enum rgkv_err change_execute(const struct op *batch, uint64_t volume, const struct change *c,
                                      uint64_t *credit_bytes);
void change_probe(const struct op *batch, uint64_t volume, const struct change *c,
                  void (*probe)(struct kv *, const struct kv_request *));
bool change_find_file(const struct op *batch, const struct change *c, struct meta *ret_m); /* Looks up `c->ino`. */

/* ---- batch_apply.c ---- */
enum rgkv_err batch_execute(struct op *o); /* KV_VOLUME_BATCH, after guard_change. */
/* Prefetches a batch's rows: it calls `probe` for each change's operation, except on files that the batch creates. */
void batch_probe(struct op *o, void (*probe)(struct kv *, const struct kv_request *));
/* 1 for the batch that its volume needs next, and more for later ones. 0: the batch will execute no change.
 * *ret_unused gets the inode numbers that no file has yet. */
uint64_t batch_distance(struct op *o, struct batch_reader *ret_batch, struct batch_numbers *ret_unused);

#endif
