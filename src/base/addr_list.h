/* A set of addresses, in the order in which they were added. */
#ifndef RGKV_BASE_ADDR_LIST_H
#define RGKV_BASE_ADDR_LIST_H

#include "base/bytes.h"

struct addr_list { /* {0} is empty. */
    unsigned n;
    char addrs[MEMBERS_MAX][ADDR_BYTES_MAX];
};

/* A full list stays as it is. */
static inline void addr_list_add(struct addr_list *list, const char *addr)
{
    if (list->n < MEMBERS_MAX && !addr_listed(list->addrs, list->n, addr))
        memcpy(list->addrs[list->n++], addr, strlen(addr) + 1);
}

static inline void addr_list_add_all(struct addr_list *list, const char addrs[][ADDR_BYTES_MAX], unsigned n)
{
    for (unsigned i = 0; i < n; i++)
        addr_list_add(list, addrs[i]);
}

/* The order does not count. */
static inline bool addr_list_same(const struct addr_list *a, const struct addr_list *b)
{
    bool same = a->n == b->n;
    for (unsigned i = 0; same && i < a->n; i++)
        same = addr_listed(b->addrs, b->n, a->addrs[i]);
    return same;
}

/* Returns the number of addresses. */
static inline unsigned addr_list_copy(const struct addr_list *list, char ret_addrs[MEMBERS_MAX][ADDR_BYTES_MAX])
{
    memcpy(ret_addrs, list->addrs, sizeof(list->addrs));
    return list->n;
}

#endif
