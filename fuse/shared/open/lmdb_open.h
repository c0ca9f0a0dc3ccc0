/* What an open lock file remembers for open/lmdb.h. */
#ifndef RGKV_FUSE_LMDB_OPEN_H
#define RGKV_FUSE_LMDB_OPEN_H

struct lmdb_open {
    bool tried_early;      /* A size check is due: the F_SETLK did not wait, or another handle awaits a check. */
    bool initialized_here; /* This mount got the exclusive lock, and no other mount has taken the lock since. */
};

#endif
