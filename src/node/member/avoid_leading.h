/* rgkvd --avoid-leading: the node hands leadership to a member that is willing to lead and keeps up. */
#ifndef RGKV_NODE_AVOID_LEADING_H
#define RGKV_NODE_AVOID_LEADING_H

#include "node/node.h"

struct avoid_leading {
    uint64_t unwilling[MEMBERS_MAX]; /* The members whose last message said that they avoid leading. */
    unsigned n_unwilling;
    uint64_t round_index, round_us; /* A successor must apply this entry soon after this time. 0: no round runs. */
    unsigned attempts;              /* Transfers in short succession. */
    uint64_t attempt_us;            /* Time of the last one. */
};

static inline bool avoid_leading_is_unwilling(const struct avoid_leading *a, uint64_t member)
{
    for (unsigned i = 0; i < a->n_unwilling; i++)
        if (a->unwilling[i] == member)
            return true;
    return false;
}

void avoid_leading_heard(struct replica *r, uint64_t member, bool avoids);
/* Returns the willing member that could best take over now, or 0. */
uint64_t avoid_leading_successor(const struct node *n, const struct replica *r);
void avoid_leading_tick(struct node *n, struct replica *r);

#endif
