/* Keeps a node's resident memory within its budget.
 *
 * The heaps keep what is freed, since touching new pages stalls the loop (rgkvd/process.c). Each heap then stays at its
 * own peak, and the sum of the peaks can exceed the budget. So free pages go back to the system near the budget. */
#ifndef RGKV_SERVER_MEMORY_LIMIT_H
#define RGKV_SERVER_MEMORY_LIMIT_H

#include "loop/pool.h"

#define MEMORY_LIMIT_PAUSE_US 10000000u /* After a trim that has left the process near its budget. */

struct memory_limit {
    struct pool *pool;
    uint64_t budget_bytes; /* 0: no limit. */
    /* memory_limit.c's: */
    struct pool_job trim;
    bool trimming;
    uint64_t next_trim_us;
};

/* Call it on the loop, about once a second. It may give the pool a job, so `m` must outlive the pool's last job. */
void memory_limit_check(struct memory_limit *m, uint64_t now_us);

#endif
