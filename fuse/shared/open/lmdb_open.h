/* What an open lock file remembers for open/lmdb.h. */
#ifndef RGKV_FUSE_LMDB_OPEN_H
#define RGKV_FUSE_LMDB_OPEN_H

#include <stdbool.h>

struct lmdb_open {
    bool tried_early;      /* At its exclusive F_SETLK the file was empty, or another handle awaited its check. */
    bool initialized_here; /* This mount got the exclusive lock, and no other mount has taken the lock since. */
};

#endif
