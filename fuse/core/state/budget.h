/* Memory accounting with an LRU list, for one kind of buffer of all open files. The caller sets the limit, and frees
 * the evicted memory. Pure. */
#ifndef RGKV_FUSE_BUDGET_H
#define RGKV_FUSE_BUDGET_H

#include "base/base.h"

struct budget { /* {0} is empty. */
    size_t bytes;
    struct charge *charges; /* The least recently used first. */
};

/* The memory of one owner. A charge must not move while it is in a budget's list. */
struct charge {
    struct budget *budget; /* NULL: nothing is charged. */
    void *owner;
    size_t bytes;
    struct charge *prev, *next;
};

/* Replaces the charge, and makes it the most recently used. 0 bytes release the charge. */
void budget_charge(struct budget *b, struct charge *c, void *owner, size_t bytes);
void charge_release(struct charge *c);
/* If the budget exceeds the limit, releases the oldest charge and returns its owner. Otherwise returns NULL. The newest
 * charge always stays, because its memory is in use. */
void *budget_evict(struct budget *b, size_t limit_bytes);

#endif
