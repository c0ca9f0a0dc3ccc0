/* One change of a file, as watchers see it. */
#ifndef RGKV_KV_WATCH_EVENT_H
#define RGKV_KV_WATCH_EVENT_H

#include "rows/attr.h"

/* The numbers are stored. */
enum watch_op {
    WATCH_CREATE = 1, /* A new file or symlink, perhaps with contents. */
    WATCH_WRITE,      /* The contents or the size have changed. A file with several names has an event for each. */
    WATCH_ATTR,       /* Mode, owner, times or extended attributes have changed. The same holds for several names. */
    WATCH_REMOVE,
    WATCH_MKDIR,
    WATCH_RMDIR,
    WATCH_LINK,     /* A new name of a file that exists. */
    WATCH_RENAME,   /* From `at` to `to`. */
    WATCH_EXCHANGE, /* The file goes from `at` to `to`, and `other` goes the other way. */
    /* One half of a rename. The other name is in another shard, or outside of what the watcher may see. */
    WATCH_MOVED_IN,
    WATCH_MOVED_OUT,
    WATCH_CLOSE, /* No change: a writer has closed the file after `unclosed` writes. Each name has an event. */
};
enum { WATCH_OP_LAST = WATCH_CLOSE };

struct watch_file {
    uint64_t ino;      /* The stored number, as in struct kv_attr. 0: the cluster's root, or no file. */
    enum kv_type type; /* 0: no file. */
    bool gone;         /* The change has removed its last name. */
};

/* The change gives a directory another path, and so everything below it. */
static inline bool watch_moves_dir(enum watch_op op, const struct watch_file *file, const struct watch_file *other)
{
    bool moves = op == WATCH_RENAME || op == WATCH_EXCHANGE || op == WATCH_MOVED_IN || op == WATCH_MOVED_OUT;
    return moves && (file->type == KV_DIR || other->type == KV_DIR);
}

#endif
