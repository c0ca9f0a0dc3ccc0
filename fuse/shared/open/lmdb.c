#include "fuse/shared/open/lmdb.h"

#include <fnmatch.h>
#include <stdio.h>

/* A lock file has a header of at least two cache lines, and one line for each reader. */
#define LINE_BYTES 64u
#define LINES_MIN 3u

/* With MDB_NOSUBDIR the lock file is DATABASE-lock. Other programs use such names, too, and their F_SETLK must not
 * wait. So the size is checked as well, unless DATABASE ends in "mdb". */
static bool is_lock_file(const struct inode *n)
{
    const char *name = inode_name(n);
    if (!strcmp(name, "lock.mdb") || !fnmatch("*mdb-lock", name, 0))
        return true;
    return !fnmatch("*-lock", name, 0) && n->last.size / LINE_BYTES >= LINES_MIN && n->last.size % LINE_BYTES == 0;
}

bool lmdb_is_init_lock(const struct inode *n, struct lock_range range)
{
    return range.type == LOCK_EXCLUSIVE && range.first == 0 && range.last == 0 && is_lock_file(n);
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
