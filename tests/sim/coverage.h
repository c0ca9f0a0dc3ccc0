/* Which operations and which verbs of transactions have run. The lists come from the product, so a new operation or
 * verb fails a run of many seeds until a workload sends it. */
#ifndef RGKV_TESTS_SIM_COVERAGE_H
#define RGKV_TESTS_SIM_COVERAGE_H

#include "kv/kv.h"

#define COVERAGE_NUMBERS 256u /* Operations and verbs travel as one byte. */

struct coverage {
    uint64_t ops[COVERAGE_NUMBERS];   /* Changes that have succeeded, and reads that have reached a node. */
    uint64_t verbs[COVERAGE_NUMBERS]; /* Lines of transactions that have succeeded in one shard. */
};
void coverage_received(struct coverage *c, const struct kv_request *q);
void coverage_applied(struct coverage *c, const struct kv_request *q, const struct kv_result *r);
/* Prints a line for each operation and verb that has never run. True: there is none. */
bool coverage_is_complete(const struct coverage *c);

#endif
