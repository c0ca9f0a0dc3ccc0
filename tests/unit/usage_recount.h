/* Counts the usage of a shard from the top down, without the tags of directories, and compares it with the counters. */
#ifndef RGKV_TESTS_USAGE_RECOUNT_H
#define RGKV_TESTS_USAGE_RECOUNT_H

#include "kv/kv.h"

enum recount_result {
    RECOUNT_EQUAL,
    RECOUNT_DIFFERS,
    /* A pass is running, a stray file waits for the alias index, or the group has no counters or does not serve the
     * shard. */
    RECOUNT_POSTPONED,
};
enum recount_result usage_recount(struct kv *k, uint32_t shard); /* It may run between two commands. */
uint64_t usage_nameless_bytes(struct kv *k, uint32_t shard, uint64_t top); /* Those that count for `top`. */

#endif
