#include "ctrl/plan/plan_duplicates.h"

#include <stdio.h>

#include "ctrl/plan/plan_state.h"

#define SAME_STOP_US 1000000u

static struct plan_duplicate *entry_of(struct plan_duplicates *list, uint64_t node, const char *stopped)
{
    ARRAY_FOR_EACH(struct plan_duplicate, d, list->all, list->n)
        if (d->node == node && !strcmp(d->stopped, stopped))
            return d;
    return NULL;
}

static struct plan_duplicate *free_entry(struct plan_duplicates *list)
{
    struct plan_duplicate *oldest = list->all;
    if (list->n < DUPLICATES_MAX)
        return &list->all[list->n++];
    ARRAY_FOR_EACH(struct plan_duplicate, d, list->all, list->n)
        if (d->stopped_us < oldest->stopped_us)
            oldest = d;
    return oldest;
}

bool plan_duplicates_add(struct plan_duplicates *list, uint64_t node, const char *holder, const char *stopped,
                         uint64_t now_us)
{
    struct plan_duplicate *d = entry_of(list, node, stopped);
    if (d && now_us < d->stopped_us + SAME_STOP_US)
        return false;
    d = d ? d : free_entry(list);
    *d = (struct plan_duplicate){.node = node, .stopped_us = now_us};
    (void)snprintf(d->holder, sizeof(d->holder), "%s", holder);
    (void)snprintf(d->stopped, sizeof(d->stopped), "%s", stopped);
    return true;
}

void ctrl_plan_borrow_duplicates(struct ctrl_plan *p, const struct plan_duplicates *list) { p->duplicates = list; }
