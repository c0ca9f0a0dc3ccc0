/* Joins the records of one shard (kv/damage/protocol.h) into the lines of .ctrl/damaged, which rgkvfs-ctrl(5) has. */
#ifndef RGKV_CLIENT_DAMAGE_LIST_PATHS_H
#define RGKV_CLIENT_DAMAGE_LIST_PATHS_H

#include "kv/damage/protocol.h"

/* Bounds the mount's memory and time, since each of a thousand snapshots may have each hit file. */
#define DAMAGE_SNAPSHOT_PATHS_MAX 200000u

struct shard_findings {
    uint64_t revision;    /* Of the shard at the first page. */
    struct buf records;   /* Well-formed. */
    struct buf snapshots; /* As in the last page. */
};

struct damage_lines {
    uint32_t nshards;
    uint64_t root;           /* As for damage_list_new(). */
    struct buf text;         /* Unsorted, and perhaps with repetitions. */
    uint64_t snapshot_paths; /* Above DAMAGE_SNAPSHOT_PATHS_MAX, lines of snapshots were left out. */
};

/* `snapshot_list` is the controller's (ctrl/snapshot/list.h). The errors are those of damage_list_reply(). */
MUST_USE enum rgkv_err damage_lines_add(struct damage_lines *l, const struct shard_findings *f,
                                        struct bytes snapshot_list);

#endif
