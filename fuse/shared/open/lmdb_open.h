/* What an open lock file remembers for open/lmdb.h. */
#ifndef RGKV_FUSE_LMDB_OPEN_H
#define RGKV_FUSE_LMDB_OPEN_H

#include <stdbool.h>

struct lmdb_open {
    bool tried_early; /* It tried the exclusive lock while the environment was being created. */
    bool is_current;  /* It was granted byte 0 of a lock file that a process on this mount initializes. */
};

#endif
