/* Processes that stopped because another one had their node id (node/core/identity.c). Each controller keeps them in
 * memory, and `status` names them. */
#ifndef RGKV_CTRL_PLAN_DUPLICATES_H
#define RGKV_CTRL_PLAN_DUPLICATES_H

#include "base/base.h"
#include "base/limits.h"

#define DUPLICATES_MAX 8u /* A further one replaces the oldest. */
#define DUPLICATE_SHOWN_US (3600ull * 1000000u)

struct plan_duplicates { /* {0} is empty. */
    struct plan_duplicate {
        uint64_t node;
        char holder[ADDR_BYTES_MAX], stopped[ADDR_BYTES_MAX]; /* The addresses of the two processes. */
        uint64_t stopped_us;
    } all[DUPLICATES_MAX];
    unsigned n;
};

/* False if the same two addresses were added a moment ago: each node that refuses a process reports it. */
bool plan_duplicates_add(struct plan_duplicates *list, uint64_t node, const char *holder, const char *stopped,
                         uint64_t now_us);

struct ctrl_plan;
void ctrl_plan_borrow_duplicates(struct ctrl_plan *p, const struct plan_duplicates *list); /* Until it is freed. */

#endif
