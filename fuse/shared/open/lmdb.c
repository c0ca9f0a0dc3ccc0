#include "fuse/shared/open/lmdb.h"

#include <fnmatch.h>
#include <stdio.h>

/* A lock file has a header of at least two cache lines, and one line for each reader. */
#define LINE_BYTES 64u
#define LINES_MIN 3u

static bool is_first_byte(struct lock_range range) { return range.first == 0 && range.last == 0; }
static bool has_lock_suffix(const struct inode *n) { return !fnmatch("*-lock", inode_name(n), 0); }

static bool has_lock_size(const struct inode *n)
{
    return n->last.size / LINE_BYTES >= LINES_MIN && n->last.size % LINE_BYTES == 0;
}

/* With MDB_NOSUBDIR the lock file is DATABASE-lock. Other programs use such names, too, and their F_SETLK must not
 * wait. So the size is checked as well, unless DATABASE ends in "mdb". */
static bool is_lock_file(const struct inode *n)
{
    const char *name = inode_name(n);
    if (!strcmp(name, "lock.mdb") || !fnmatch("*mdb-lock", name, 0))
        return true;
    return has_lock_suffix(n) && has_lock_size(n);
}

bool lmdb_is_init_lock(const struct inode *n, struct lock_range range)
{
    return range.type == LOCK_EXCLUSIVE && is_first_byte(range) && is_lock_file(n);
}

static bool awaits_check(const struct handle *h) { return h->lmdb.tried_early && !h->lmdb.initialized_here; }

/* A shared lock that awaits its size check (lmdb.h) makes later openers skip the initialization, so their locks need
 * the check, too. */
void lmdb_note_try(struct handle *h, struct lock_range range)
{
    const struct inode *n = h->node;
    if (range.type != LOCK_EXCLUSIVE || !is_first_byte(range))
        return;
    h->lmdb.tried_early = !is_lock_file(n) && (n->last.size == 0 || has_lock_size(n));
    for (const struct handle *other = n->handles; other; other = other->node_next) {
        h->lmdb.tried_early |= !other->released && awaits_check(other);
        h->lmdb.initialized_here |= other->lmdb.initialized_here;
    }
}

bool lmdb_may_be_in_creation(const struct handle *h, struct lock_range range)
{
    return range.type == LOCK_EXCLUSIVE && is_first_byte(range) && awaits_check(h) && has_lock_suffix(h->node);
}

void lmdb_note_grant(struct handle *h, struct lock_range range, bool from_cluster)
{
    bool initializes = range.type == LOCK_EXCLUSIVE && is_first_byte(range);
    if (initializes || from_cluster)
        for (struct handle *other = h->node->handles; other; other = other->node_next)
            other->lmdb.initialized_here = initializes;
    if (is_first_byte(range) && h->lmdb.initialized_here)
        h->lmdb.tried_early = false;
}

bool lmdb_needs_check(const struct handle *h, struct lock_range range)
{
    return range.type == LOCK_SHARED && is_first_byte(range) && awaits_check(h);
}

bool lmdb_check_fails(struct handle *h)
{
    h->lmdb.tried_early = false;
    return is_lock_file(h->node) || has_lock_size(h->node);
}

static bool is_open_lock_file(const struct inode *n) { return n && n->handles && is_lock_file(n); }

bool lmdb_is_in_use(struct inodes *t, const struct inode *n)
{
    const struct name *name = n->names;
    char lock_name[KEY_COMPONENT_BYTES_MAX + sizeof "-lock"];
    if (!name || !name->parent)
        return false;
    (void)snprintf(lock_name, sizeof lock_name, "%s-lock", name->text);
    return is_open_lock_file(inode_child(t, name->parent, lock_name)) ||
           (!strcmp(name->text, "data.mdb") && is_open_lock_file(inode_child(t, name->parent, "lock.mdb")));
}
