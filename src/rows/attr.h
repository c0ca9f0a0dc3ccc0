/* The attributes of a file, as rows store them and replies carry them. */
#ifndef RGKV_ROWS_ATTR_H
#define RGKV_ROWS_ATTR_H

#include "base/base.h"

enum kv_type { KV_FILE = 1, KV_DIR, KV_LINK };

#define KV_LINKS_SOME 2u
struct kv_attr {
    enum kv_type type;
    uint32_t mode, uid, gid;
    uint64_t size;
    uint64_t version; /* Revision of the last change. It always grows, also when the shard moves. */
    /* The value has only grown since this version, so bytes that were read from any later version are still valid.
     * A listing has 0 here. */
    uint64_t base;
    uint64_t ino; /* Unique in the cluster (kv/fs/numbers.c). Puts and renames keep it. */
    int64_t atime_ns, mtime_ns, ctime_ns;
    uint32_t links; /* Number of names; 0 means one. A listing has KV_LINKS_SOME for more than one. */
    bool xattrs;    /* The file has extended attributes. Not sent to clients. */
    bool placed;    /* The inode index has the file, so its number finds it. Not sent in a listing. */
    bool alias;     /* The row is one of several names of the file `ino` (kv/fs/links.c). Not sent to clients. */
};

#endif
