/* Nodes that have announced a new address (node/core/identity.c). Each controller keeps them in memory for `status`. */
#ifndef RGKV_CTRL_PLAN_ADDRESSES_H
#define RGKV_CTRL_PLAN_ADDRESSES_H

#include "base/base.h"
#include "base/limits.h"

#define ADDRESS_CHANGES_MAX 8u /* A further one replaces the oldest. */

struct plan_addresses { /* {0} is empty. */
    struct address_change {
        uint64_t node; /* 0: the slot is free. */
        char from[ADDR_BYTES_MAX], to[ADDR_BYTES_MAX];
        uint64_t announced_us;
    } all[ADDRESS_CHANGES_MAX];
};

/* Replaces an earlier change of the same node. */
void plan_addresses_add(struct plan_addresses *list, uint64_t node, const char *from, const char *to, uint64_t now_us);

struct ctrl_plan;
void ctrl_plan_borrow_addresses(struct ctrl_plan *p, const struct plan_addresses *list);    /* Until it is freed. */
const struct address_change *plan_address_change(const struct ctrl_plan *p, uint64_t node); /* NULL: none. */

#endif
