/* Keeps a stream of large transactions from outrunning the followers (P165).
 *
 * A commit needs only the followers' logs, and the limits on unapplied entries count bytes. A transaction of many lines
 * is small but slow to apply, so a follower could fall minutes behind, and would serve nobody for that long once it is
 * elected. The leader therefore admits such transactions in *portions*. A portion begins once the voters have applied
 * the portion before the last, or after a time limit, so that one stuck member cannot stop the stream. */
#ifndef RGKV_NODE_TXN_PACE_H
#define RGKV_NODE_TXN_PACE_H

#include "kv/request.h"

#define TXN_PACE_LINES_MIN 32u /* A smaller transaction neither counts nor waits. */
#define TXN_PACE_PORTION_LINES 8192u
#define TXN_PACE_WAIT_US 10000000u /* The longest time from the beginning of one portion to that of the next. */

struct node;
struct replica;

struct txn_pace {
    unsigned n_lines;     /* In the current portion. */
    uint64_t began_index; /* The last entry of the log when that portion began. */
    uint64_t began_us;
};

bool txn_is_large(const struct kv_request *q); /* True for a valid KV_TXN with at least TXN_PACE_LINES_MIN lines. */
/* Returns false if the request must be retried later. Otherwise it is counted. */
bool txn_pace_admits(const struct node *n, struct replica *r, const struct kv_request *q);

#endif
