#include "fuse/shared/open/mapping.h"

struct mapping *mapping_of(struct inode *n)
{
    if (!n->mapping)
        n->mapping = mem_zalloc(sizeof *n->mapping);
    return n->mapping;
}

/* True if the file is open with O_RDWR through this node id. An `id` of 0 matches all. */
static bool may_be_dirtied(const struct inode *n, uint64_t id)
{
    for (const struct handle *h = n->handles; h && handle_may_write(h); h = h->node_next)
        if (handle_is_rdwr(h) && (!id || h->node_id == id))
            return true;
    return false;
}

/* Pages that were read before an open with O_RDWR need no checksums, because that open makes the kernel drop them. */
void mapping_note_read(const struct handle *h, uint64_t offset, size_t len, struct bytes data)
{
    if (may_be_dirtied(h->node, h->node_id))
        page_sums_set(&mapping_of(h->node)->sums, h->version.pin.version, offset, len, data);
}

void mapping_note_change(const struct inode *n, uint64_t from, uint64_t to)
{
    if (n->mapping)
        page_sums_forget(&n->mapping->sums, from, to);
}

void mapping_release(struct mount *m, struct inode *n)
{
    if (!n->mapping || n->mapping->sender || may_be_dirtied(n, 0))
        return;
    if (n->mapping->lock.state == MAP_LOCK_HELD)
        locker_closed(m->locker, (struct lock_file){.id = n->ino}, MAP_LOCK_OWNER, mount_boot_us());
    page_sums_release(&n->mapping->sums);
    mem_free(n->mapping);
    n->mapping = NULL;
}

static void map_lock_archive(struct archive *a, struct map_lock *l)
{
    uint64_t state = archive_number(a, 1, l->state);
    if (archive_check(a, state < MAP_LOCK_ASKING, "the lock of a mapping has an unknown state"))
        l->state = (enum map_lock_state)state;
    ARCHIVE_NUMBER(a, 2, l->changed);
}

void mapping_archive(struct archive *a, struct inode *n)
{
    struct mapping *mapping = mapping_of(n);
    ARCHIVE_PART(a, 1, page_sums_archive, &mapping->sums);
    ARCHIVE_PART(a, 2, map_lock_archive, &mapping->lock);
    ARCHIVE_NUMBER(a, 3, mapping->stamp);
    ARCHIVE_NUMBER(a, 4, mapping->next_stamp);
}
