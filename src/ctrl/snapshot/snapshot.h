/* Snapshots of the file system, as the controller stores them. Raft has snapshots too, hence `fs_`.
 *
 *     TAKE, DUE ──▶ pending ──END(OK)──▶ complete ──DROP, or the schedule's retention──▶ gone
 *                   │ ▲   └───END(error)──▶ gone
 *                   RETRY: the next attempt has a new id
 *
 * One snapshot is pending at a time, and an id is never used twice. So an id that is at most `last_id`, and neither
 * complete nor pending, is gone for ever, and a group may delete its rows. node/ctrl/fs_snapshots.c takes it.
 *
 * A snapshot with a scope is one of a single top-level directory. Only that directory's shard has it.
 * It shares the ids and FS_SNAPSHOT_COUNT_MAX with the cluster's snapshots, but each directory has its own names. Only
 * a DROP with the same shard and inode number drops it, also after the directory is gone. */
#ifndef RGKV_CTRL_SNAPSHOT_SNAPSHOT_H
#define RGKV_CTRL_SNAPSHOT_SNAPSHOT_H

#include "base/bytes.h"

#define FS_SNAPSHOT_COUNT_MAX 1000u
#define FS_SNAPSHOT_NAME_BYTES_MAX 255u /* without the NUL */
#define FS_SNAPSHOT_WHY_BYTES 160u      /* with the NUL */
#define FS_SCHEDULE_RULES_MAX 8u
#define SNAPSHOTS_NEED_UPGRADE FORMAT_NEEDED("snapshots need", FORMAT_SNAPSHOTS)
#define SCOPES_NEED_UPGRADE FORMAT_NEEDED("snapshots of one volume need", FORMAT_ROLLBACK)

struct fs_snapshot_scope {
    uint64_t ino; /* 0: the whole cluster. The other members are then zeros, too. */
    uint32_t shard;
    /* The name that the taker has seen. Nothing checks it, so a reader compares the number that it leads to. */
    char directory[KEY_COMPONENT_BYTES_MAX + 1];
};

struct fs_snapshot {
    uint64_t id;
    uint64_t time_s; /* Seconds since 1970, by the clock of the controller's leader. */
    bool scheduled;  /* The schedule took it, and will drop it. */
    bool incomplete; /* A group was abandoned or recovered since, so some of its shards may be empty. */
    char name[FS_SNAPSHOT_NAME_BYTES_MAX + 1];
    struct fs_snapshot_scope scope;
};

struct fs_schedule_rule {
    uint32_t period_s, keep;
};
struct fs_schedule {
    unsigned n; /* 0: no snapshots are scheduled. */
    struct fs_schedule_rule rules[FS_SCHEDULE_RULES_MAX];
};

struct fs_snapshots {
    struct fs_snapshot *complete; /* Sorted by id. */
    unsigned n;
    uint64_t last_id;                     /* The newest id that was given out. 0: none. */
    struct fs_snapshot pending;           /* Its id is 0 if there is none. */
    uint64_t pending_client, pending_seq; /* The request that waits for it, unless it is scheduled. */
    struct fs_schedule schedule;
    uint64_t scheduled_s;                         /* Time of the last scheduled snapshot that was completed. */
    char schedule_failure[FS_SNAPSHOT_WHY_BYTES]; /* Why the last scheduled snapshot failed, or "". */
};

struct fs_snapshot_command { /* The part of a struct ctrl_command that only the commands of snapshots have. */
    uint64_t id;             /* RETRY, END: the pending id. */
    uint64_t time_s;         /* TAKE, DUE: the controller's leader sets it. */
    enum rgkv_err err;       /* END */
    union {
        char name[FS_SNAPSHOT_NAME_BYTES_MAX + 1]; /* TAKE, DROP */
        char why[FS_SNAPSHOT_WHY_BYTES];           /* END with an error */
        struct fs_schedule schedule;               /* SCHEDULE */
    };
    struct fs_snapshot_scope scope; /* TAKE, DROP. A DROP needs no `directory`. */
};

/* INVALID or NAME_TOO_LONG, with a sentence in `why`. */
MUST_USE enum rgkv_err fs_snapshot_name_check(struct bytes name, struct buf *why);
/* These return NULL if there is none. The first one finds only snapshots of the whole cluster. */
const struct fs_snapshot *fs_snapshot_by_name(const struct fs_snapshots *all, const char *name);
const struct fs_snapshot *fs_snapshot_in_scope(const struct fs_snapshots *all, const struct fs_snapshot_scope *scope,
                                               const char *name);

#endif
