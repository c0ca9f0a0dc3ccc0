/* Forecasts the disk space that the garbage collector will free in this replica's table.
 *
 * Each deleted file, truncation and hole is measured once, in the table's files. So compressed data counts as it is
 * stored, and holes and rows that are only in memory count nothing. Rows that a snapshot, a clone or a pin keeps do not
 * count. Whatever the forecast misses counts later, as garbage of the table (kv/dead_ranges.h).
 *
 *     forecast_plan ──▶ forecast_measure, on any thread ──▶ forecast_learn
 *
 * All other calls are made between runs of commands. */
#ifndef RGKV_KV_GC_FORECAST_H
#define RGKV_KV_GC_FORECAST_H

#include "kv/kv.h"

/* Appends the next ranges to measure to `plan`, and rows for kv_prefetch to `misses`. False: no job is needed. */
bool forecast_plan(struct kv *k, struct buf *plan, struct buf *misses);
void forecast_measure(struct table *t, struct bytes plan, struct buf *sizes); /* Blocks. */
void forecast_learn(struct kv *k, struct bytes sizes);

/* All deletions up to the returned logged time are measured. Equals kv_time_us() if no deletion is unmeasured. */
uint64_t forecast_measured_us(const struct kv *k);
/* The space of the measured deletions that were logged after `after_us`, up to `until_us`. */
uint64_t forecast_bytes(const struct kv *k, uint64_t after_us, uint64_t until_us);
void forecast_sweep(struct kv *k); /* Forgets the ranges whose queue rows were undone, parked or moved away. */
bool forecast_awaits_save(const struct kv *k); /* Ranges are collected, and their save has not begun. */
/* A sequence counter, as in a seqlock: it grows when a save that deletes collected ranges begins, and again when that
 * save ends. The save moves their space from the forecast to the table's garbage. So the sum of the two figures is
 * right only if the counter was even and did not change while both were read. */
uint64_t forecast_handovers(const struct kv *k);

#endif
