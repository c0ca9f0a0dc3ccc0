#include "fuse/shared/lock/file.h"

#define SHARED_MEMORY_SUFFIX "-shm" /* SQLite locks this file before it maps it. */

/* No control file has the id of a node. */
struct lock_file lock_file_of(const struct inode *n)
{
    if (n->locks.local || !n->ino)
        return (struct lock_file){.id = n->id, .local = true};
    return (struct lock_file){.id = n->ino};
}

enum lock_health lock_file_health(const struct mount *m, const struct inode *n)
{
    uint64_t confirmed_us;
    return n->locks.used ? locker_health(m->locker, lock_file_of(n), &confirmed_us) : LOCK_UNLOCKED;
}

/* No other mount can open a file that was removed before it was stored. */
bool lock_file_is_shared(const struct mount *m, const struct inode *n)
{
    if (m->options->locks_local || (n->orphan && !n->ino))
        return false;
    return !n->locks.local || lock_file_health(m, n) == LOCK_UNLOCKED;
}

bool lock_file_is_sqlite_shm(const struct inode *n)
{
    const char *name = inode_name(n);
    size_t len = strlen(name), suffix_len = strlen(SHARED_MEMORY_SUFFIX);
    return len >= suffix_len && !strcmp(name + len - suffix_len, SHARED_MEMORY_SUFFIX);
}

bool lock_file_is_mapped(const struct inode *n)
{
    for (const struct handle *h = n->handles; h && handle_may_write(h); h = h->node_next)
        if (h->may_be_mapped && !h->released)
            return true;
    return false;
}

enum lock_delegation lock_file_delegation(const struct mount *m, const struct inode *n)
{
    return n->locks.used ? locker_delegation(m->locker, lock_file_of(n)) : DELEGATION_NEEDLESS;
}

bool lock_file_is_exclusive(const struct mount *m, const struct inode *n, uint64_t offset, uint64_t size)
{
    return locker_holds_exclusive(m->locker, lock_file_of(n), LOCK_FLOCK, LOCK_FLOCK) ||
           locker_holds_exclusive(m->locker, lock_file_of(n), offset, MIN(offset + size - 1, LOCK_BYTE_LAST));
}

enum rgkv_err lock_file_address(struct mount *m, struct inode *n, struct key *room, struct lock_call *ret_c)
{
    n->locks.local = !lock_file_is_shared(m, n);
    n->locks.used = true;
    ret_c->file = lock_file_of(n);
    if (n->locks.local)
        return RGKV_OK;
    ASSERT(n->ino);
    struct kv_request q = {.op = KV_LOCK};
    enum rgkv_err err = tree_address(n, room, &q);
    ret_c->key = q.key;
    ret_c->removed_here = inode_removed_here(n);
    ret_c->temporary = n->removed_here && !n->names;
    ret_c->mapped = lock_file_is_sqlite_shm(n) || lock_file_is_mapped(n);
    return err;
}

void lock_file_print_state(const struct mount *m, const struct inode *n, struct buf *out)
{
    uint64_t confirmed_us = 0;
    if (m->options->locks_local) {
        buf_printf(out, "local option");
        return;
    }
    switch (locker_health(m->locker, lock_file_of(n), &confirmed_us)) {
    case LOCK_UNLOCKED:
        buf_printf(out, "unlocked");
        break;
    case LOCK_LOCAL:
        buf_printf(out, "local");
        break;
    case LOCK_LEASED:
        buf_printf(out, "leased %llu", (unsigned long long)((mount_boot_us() - confirmed_us) / 1000));
        break;
    case LOCK_LOST:
        buf_printf(out, "lost");
        break;
    }
}
