/* Loads many neighbouring rows into the overlay with one scan.
 *
 * A lookup searches each file of the table, and so takes ten times as long as a step of a scan. Like a prefetch, a
 * preload decides nothing: it only caches rows, or the fact that they do not exist. */
#ifndef RGKV_ROWS_PRELOAD_H
#define RGKV_ROWS_PRELOAD_H

#include "rows/scan.h"

#define PRELOAD_NAMES_MIN 16u /* Fewer lookups cost less than a scan. */

/* Caches the rows whose keys are `dir` followed by one of `names`, which must ascend. It may leave any of them out, and
 * does so if they lie far apart. Only a probe may call this. False: the scan has put its range on the miss list. */
bool preload_names(struct overlay *o, const struct rowkey *dir, const struct bytes *names, unsigned n);

/* Notes that a run of names, beginning with `first_name`, is about to be removed, and records the gap (gaps.h) that the
 * previous run has left. Otherwise the rmdir after a million removals would step over them all at once, and the node
 * would miss its heartbeats. Only a probe may call this. It adds nothing to the miss list. */
void preload_note_removal(struct overlay *o, const struct rowkey *dir, struct bytes first_name);

#endif
