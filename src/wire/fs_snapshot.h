/* The messages by which the controller's leader takes and drops snapshots of the file system.
 * node/ctrl/fs_snapshots.c draws the protocol. Every request may be repeated. */
#ifndef RGKV_WIRE_FS_SNAPSHOT_H
#define RGKV_WIRE_FS_SNAPSHOT_H

#include "kv/kv.h"

enum fs_snapshot_step {
    FS_SNAPSHOT_PROBE = 1, /* The leader reports the shards that a barrier would cover now. */
    FS_SNAPSHOT_BARRIER,   /* It logs the barrier, reports the shards, and pauses. */
    FS_SNAPSHOT_CONFIRM,   /* It resumes, and confirms that it has led and paused until now. */
    FS_SNAPSHOT_CANCEL,    /* It resumes. There is no reply. */
    FS_SNAPSHOT_SYNC,      /* It drops the snapshots that are gone, and reports what the others hold. */
    FS_SNAPSHOT_DRAIN,     /* It holds back commits of transactions, and replies when the earlier ones have finished. */
};

struct msg_fs_snapshot {
    uint64_t gid, incarnation;
    enum fs_snapshot_step step;
    uint64_t id;         /* The pending snapshot. SYNC: the newest id that was given out. */
    uint64_t pause_us;   /* BARRIER: the leader resumes by itself after so long. */
    enum kv_cover cover; /* PROBE, BARRIER: as in the KV_BARRIER. */
    uint32_t shard;      /* KV_COVER_SHARD */
    unsigned n_kept;
    const uint64_t *kept; /* SYNC: the ids that are complete or pending, in ascending order. */
};

struct fs_snapshot_usage {
    uint64_t id, held_bytes;
};

struct msg_fs_snapshot_reply {
    enum rgkv_err err; /* NOT_LEADER, MOVING: not yet. STALE: this id has failed here. NO_SPACE. SYNC: PENDING. */
    char leader_addr[ADDR_BYTES_MAX];
    struct bytes shards; /* PROBE, BARRIER: a bit for each shard, the lowest first. */
    bool dropping;       /* SYNC: the group still has snapshots that are gone. */
    unsigned n_usage;
    const struct fs_snapshot_usage *usage; /* SYNC: of the kept ids, in ascending order. */
    struct bytes shard_notes;              /* SYNC (ctrl/snapshot/list.h). */
};

#endif
