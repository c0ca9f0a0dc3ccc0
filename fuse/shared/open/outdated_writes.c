#include "fuse/shared/open/outdated_writes.h"

void outdate_writes(struct handle *h)
{
    h->pending.outdated = true;
    h->commit.batch.outdated = handle_committing(h);
    if (h->commit.failed && !handle_committing(h))
        commit_discard_outdated(h);
}

static bool touches(const struct handle *h, uint64_t from, uint64_t to)
{
    return write_buffer_touches(&h->pending.buffer, from, to - from) ||
           (handle_committing(h) && write_buffer_touches(&h->commit.batch.buffer, from, to - from));
}

void outdate_writes_of_others(struct inode *n, const struct handle *changer, uint64_t from, uint64_t to)
{
    for (struct handle *h = n->dirty, *next; h; h = next) {
        next = h->dirty.node_next;
        if (h != changer && from < to && touches(h, from, to))
            outdate_writes(h);
    }
}
