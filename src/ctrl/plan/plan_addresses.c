#include "ctrl/plan/plan_addresses.h"

#include "ctrl/plan/plan_state.h"

void plan_addresses_add(struct plan_addresses *list, uint64_t node, const char *from, const char *to, uint64_t now_us)
{
    struct address_change *slot = list->all;
    for (unsigned i = 1; i < ADDRESS_CHANGES_MAX && slot->node != node; i++)
        if (list->all[i].node == node || list->all[i].announced_us < slot->announced_us)
            slot = &list->all[i];
    *slot = (struct address_change){.node = node, .announced_us = now_us};
    memcpy(slot->from, from, strlen(from) + 1);
    memcpy(slot->to, to, strlen(to) + 1);
}

void ctrl_plan_borrow_addresses(struct ctrl_plan *p, const struct plan_addresses *list) { p->addresses = list; }

const struct address_change *plan_address_change(const struct ctrl_plan *p, uint64_t node)
{
    for (unsigned i = 0; node && p->addresses && i < ADDRESS_CHANGES_MAX; i++)
        if (p->addresses->all[i].node == node)
            return &p->addresses->all[i];
    return NULL;
}
