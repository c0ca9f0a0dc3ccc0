#include "fuse/shared/open/lmdb.h"

#include <fnmatch.h>
#include <stdio.h>

/* A lock file has a header of at least two cache lines, and one line for each reader. */
#define LINE_BYTES 64u
#define LINES_MIN 3u

static bool is_first_byte(struct lock_range range) { return range.first == 0 && range.last == 0; }
static bool has_lock_suffix(const struct inode *n) { return !fnmatch("*-lock", inode_name(n), 0); }

/* With MDB_NOSUBDIR the lock file is DATABASE-lock. Other programs use such names, too, and their F_SETLK must not
 * wait. So the size is checked as well, unless DATABASE ends in "mdb". */
bool lmdb_is_lock_file(const struct inode *n)
{
    const char *name = inode_name(n);
    if (!strcmp(name, "lock.mdb") || !fnmatch("*mdb-lock", name, 0))
        return true;
    return has_lock_suffix(n) && n->last.size / LINE_BYTES >= LINES_MIN && n->last.size % LINE_BYTES == 0;
}

bool lmdb_is_init_lock(const struct inode *n, struct lock_range range)
{
    return range.type == LOCK_EXCLUSIVE && is_first_byte(range) && lmdb_is_lock_file(n);
}

static bool is_in_doubt(const struct handle *h) { return h->lmdb.tried_early && !h->lmdb.is_current; }
static bool is_current(const struct handle *h) { return h->lmdb.is_current; }

static bool any_handle(const struct inode *n, bool (*matches)(const struct handle *h))
{
    for (const struct handle *h = n->handles; h; h = h->node_next)
        if (!h->released && matches(h))
            return true;
    return false;
}

/* A process in doubt holds its shared lock for a moment, and a later process may be granted a shared lock beside it. */
void lmdb_note_try(struct handle *h, struct lock_range range)
{
    const struct inode *n = h->node;
    if (range.type == LOCK_EXCLUSIVE && is_first_byte(range) && has_lock_suffix(n))
        h->lmdb.tried_early = lmdb_is_lock_file(n) ? any_handle(n, is_in_doubt) : n->last.size == 0;
}

void lmdb_note_grant(struct handle *h, struct lock_range range)
{
    if (is_first_byte(range) && has_lock_suffix(h->node))
        h->lmdb.is_current = range.type == LOCK_EXCLUSIVE || any_handle(h->node, is_current);
}

bool lmdb_may_be_stale(const struct handle *h, struct lock_range range)
{
    return range.type == LOCK_SHARED && is_first_byte(range) && is_in_doubt(h);
}

static bool is_open_lock_file(const struct inode *n) { return n && n->handles && lmdb_is_lock_file(n); }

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
