/* What a mirror copies, and what that costs. */
#ifndef RGKV_CLIENT_MIRROR_SOURCE_H
#define RGKV_CLIENT_MIRROR_SOURCE_H

#include "base/bytes.h"

#define MIRROR_CLONED_BYTES_MIN (64u << 10) /* A smaller file is cheaper to copy than to clone. */

struct mirror_source { /* A top-level directory of a snapshot. */
    uint64_t fs_snapshot;
    uint32_t shard;
    struct bytes name; /* Its name in the snapshot. */
    uint64_t ino;      /* Its inode number as the shard stores it. Another inode under `name` is an error. */
    /* Empty: the whole directory is copied. Otherwise only the file or tree at this path below it is, and all other
     * names of the target stay as they are. The source must then be another directory than the target. */
    struct bytes path;
};

struct mirror_cost {
    uint64_t files;       /* The number of names in the source. */
    uint64_t usage_bytes; /* The source's usage, as a size limit counts it. */
    uint64_t write_bytes; /* Upper bound for the data to write. Clones and equal blocks need no write. */
    uint64_t total_bytes; /* The total for progress reports: the data, plus a fixed amount for each name. */
};

#endif
