#include "net/refusals.h"

void refusals_release(struct refusals *r)
{
    mem_free(r->addrs);
    *r = (struct refusals){0};
}

/* Returns r->n if the address is not listed. */
static unsigned index_of(const struct refusals *r, const char *addr)
{
    unsigned i = 0;
    while (i < r->n && strcmp(r->addrs[i], addr) != 0)
        i++;
    return i;
}

void refusals_add(struct refusals *r, const char *addr)
{
    if (index_of(r, addr) < r->n)
        return;
    ASSERT(strlen(addr) < ADDR_BYTES_MAX);
    ARRAY_RESERVE_ONE(r->addrs, r->n, r->cap);
    memcpy(r->addrs[r->n++], addr, strlen(addr) + 1);
}

void refusals_accepted(struct refusals *r, const char *addr)
{
    unsigned i = index_of(r, addr);
    if (i < r->n)
        memmove(r->addrs[i], r->addrs[--r->n], ADDR_BYTES_MAX);
    r->revoked = false;
}

bool refusals_lock_out(const struct refusals *r, const struct ctrl_view *v, bool controller_reached)
{
    unsigned refusing = 0;
    for (unsigned i = 0; i < v->n_controllers; i++)
        refusing += index_of(r, v->controllers[i].addr) < r->n;
    return r->revoked || (!controller_reached && (r->unreadable || refusing > v->n_controllers / 2));
}
