#include "fuse/shared/open/hold.h"

#include <utlist.h>

#include "fuse/shared/open/handle.h"

bool hold_suits(const struct mount *m, int flags)
{
    return (flags & (O_ACCMODE | O_APPEND | O_DSYNC)) == O_WRONLY && mount_format(m) >= FORMAT_HOLDS;
}

void hold_begin(struct handle *h, uint64_t number)
{
    ASSERT(!h->node->has_hold);
    h->hold = (struct hold){.state = HOLD_OPEN, .number = number};
    h->node->has_hold = true;
    DL_APPEND2(h->m->shared->holds, h, hold.prev, hold.next);
}

void hold_replied(struct handle *h, bool may_buffer)
{
    if (h->hold.state != HOLD_OPEN)
        return;
    if (!h->hold.ends_us)
        h->hold.ends_us = mount_now_us(h->m) + HOLD_OPEN_US;
    h->hold.may_buffer |= may_buffer;
}

void hold_finish(struct handle *h)
{
    net_client_hold_end(h->m->client, h->hold.number);
    DL_DELETE2(h->m->shared->holds, h, hold.prev, hold.next);
    h->node->has_hold = false;
    h->hold = (struct hold){0};
}

struct handle *hold_of(const struct inode *n)
{
    struct handle *h = n->has_hold ? n->handles : NULL;
    while (h && h->hold.state == HOLD_NONE)
        h = h->node_next;
    return h;
}

bool hold_may_buffer(const struct handle *h)
{
    return h->hold.state == HOLD_OPEN && h->hold.may_buffer && h->m->options->commit != COMMIT_WRITE;
}
