#include "fuse/core/state/budget.h"

#include <utlist.h>

void charge_release(struct charge *c)
{
    if (!c->budget)
        return;
    c->budget->bytes -= c->bytes;
    DL_DELETE(c->budget->charges, c);
    *c = (struct charge){0};
}

void budget_charge(struct budget *b, struct charge *c, void *owner, size_t bytes)
{
    charge_release(c);
    if (!bytes)
        return;
    *c = (struct charge){.budget = b, .owner = owner, .bytes = bytes};
    b->bytes += bytes;
    DL_APPEND(b->charges, c);
}

void *budget_evict(struct budget *b, size_t limit_bytes)
{
    if (b->bytes <= limit_bytes || !b->charges->next)
        return NULL;
    void *owner = b->charges->owner;
    charge_release(b->charges);
    return owner;
}
