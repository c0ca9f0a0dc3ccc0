#include "net/refusals.h"

void refusals_release(struct refusals *r)
{
    mem_free(r->addrs);
    *r = (struct refusals){0};
}

void refusals_add(struct refusals *r, const char *addr)
{
    if (addr_listed(r->addrs, r->n, addr))
        return;
    ASSERT(strlen(addr) < ADDR_BYTES_MAX);
    ARRAY_RESERVE_ONE(r->addrs, r->n, r->cap);
    memcpy(r->addrs[r->n++], addr, strlen(addr) + 1);
}

void refusals_accepted(struct refusals *r, const char *addr)
{
    unsigned i = addr_index(r->addrs, r->n, addr);
    if (i < r->n)
        memmove(r->addrs[i], r->addrs[--r->n], ADDR_BYTES_MAX);
    r->revoked = false;
}

bool refusals_lock_out(const struct refusals *r, const struct ctrl_view *v, bool controller_reached)
{
    unsigned refusing = 0;
    for (unsigned i = 0; i < v->n_controllers; i++)
        refusing += addr_listed(r->addrs, r->n, v->controllers[i].addr);
    return r->revoked || (!controller_reached && (r->unreadable || refusing > v->n_controllers / 2));
}

bool lockout_allows_attempt(struct lockout *l, uint64_t now_us)
{
    if (!l->since_us)
        l->since_us = now_us;
    if (now_us < l->next_us)
        return false;
    uint64_t age_us = now_us - l->since_us;
    l->next_us = age_us < LOCKOUT_EAGER_US ? 0 : now_us + MIN(age_us / 2, LOCKOUT_PAUSE_US_MAX);
    return true;
}
