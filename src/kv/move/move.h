/* Shards that come and go; shard.c draws their states. */
#ifndef RGKV_KV_MOVE_MOVE_H
#define RGKV_KV_MOVE_MOVE_H

#include "kv/cross/cross.h"

/* ---- row_check.c ---- */
/* True if a shard may hold this row in a group of that format. A row from another group is stored only then. */
bool row_valid(uint32_t format, uint32_t shard, uint32_t nshards, struct bytes key, struct bytes value,
               struct meta *scratch);

/* ---- trim.c ---- */
void trim_note(struct kv *k, uint32_t shard, uint64_t bytes); /* A deleted range held so many bytes of values. */

/* ---- copy.c: the record of changes while a shard is copied (P16) ---- */
#define PIECE_ROW_HEAD_BYTES 8u /* A piece has the lengths of each key and value (pull.c). */
enum rgkv_err copy_command(struct kv *k, const struct kv_command *c); /* KV_COPY, KV_COPY_SUM */
void copy_begin(struct kv *k, uint32_t shard, uint64_t epoch);
/* Takes the copy's size from the table's index, once, if an earlier leader has counted the rows (size.h). */
void copy_estimate_size(struct kv *k, uint32_t shard);
void copy_end(struct kv *k, uint32_t shard); /* Deletes the record of a shard that is thawed or dropped. */
void copy_record(struct kv *k);              /* Records the changes that are about to be saved. */
void copy_probe_record(struct kv *k);        /* Looks for the rows that copy_record() reads. */
bool copy_waits(struct kv *k, const struct kv_command *c); /* It begins a round, and earlier changes are unrecorded. */
bool copy_full(const struct kv *k);                        /* There are enough changes to record. */
/* The hash of a shard is the sum over its rows. With `by_fingerprint`, `value` may be a reference (rows/extent.h). */
uint64_t copy_row_hash(bool by_fingerprint, struct bytes key, struct bytes value);
/* Counts some more rows of the shard. True: the count is complete, and *ret_c is the command to log. */
bool copy_sum(struct kv *k, uint32_t shard, struct kv_command *ret_c);
uint64_t copy_sum_steps(const struct shard *s);
void copy_release(struct kv *k);

/* ---- life.c: numbers above all that the shard has given out before `epoch` ---- */
void life_begin_empty(struct kv *k, uint32_t shard, uint64_t epoch);
/* The shard is suspended. `parent_epoch` is the epoch of its contents. */
void life_begin_revived(struct kv *k, uint32_t shard, uint64_t epoch, uint64_t parent_epoch);

/* ---- renumber.c ---- */
bool renumber_some(struct kv *k, uint32_t shard); /* From the suspended shard's cursor on. True: all files are done. */

/* ---- shard.c ---- */
void shard_load(struct kv *k, uint32_t shard,
                struct scan *s); /* Reads what a serving, frozen or suspended shard keeps in memory. */
enum rgkv_err shard_command(struct kv *k, const struct kv_command *c);
void shard_probe_chunk(struct kv *k, const struct kv_command *c); /* Looks for the data rows that a piece replaces. */
enum rgkv_err shards_suspend(struct kv *k, uint64_t recovery_id); /* KV_RECOVER */

#endif
