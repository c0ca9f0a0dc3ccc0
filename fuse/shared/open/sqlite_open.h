/* What an open file remembers for lock/sqlite.h. */
#ifndef RGKV_FUSE_SQLITE_OPEN_H
#define RGKV_FUSE_SQLITE_OPEN_H

struct sqlite_open {
    bool saw_holder; /* The last F_GETLK of byte 128 found a shared lock. */
};

#endif
