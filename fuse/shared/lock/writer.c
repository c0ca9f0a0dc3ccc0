#include "fuse/shared/lock/writer.h"

#include "fuse/shared/lock/file.h"

/* A POSIX lock belongs to the process, so it also covers the writes through the process's other descriptors. */
void writer_locks_change(struct handle *through, uint64_t owner)
{
    through->writer_locks.owner = owner;
    for (struct handle *h = through->node->dirty; h; h = h->dirty.node_next)
        h->writer_locks.have_changed |= h->writer_locks.owner == owner;
}

bool writer_is_exclusive(const struct handle *h)
{
    if (!h->writer_locks.owner)
        return h->flags & O_DIRECT;
    return !h->writer_locks.have_changed &&
           locker_has_owner(h->m->locker, lock_file_of(h->node), h->writer_locks.owner);
}
