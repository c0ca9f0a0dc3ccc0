/* The health of a raft member (P84). This is the only place that judges it.
 *
 *     a member's node measures ──▶ struct disk_signs ──raft messages──▶ the group's leader ──┐
 *                                                    └──reports───────▶ the controller ──────┴─▶ health_judge()
 *
 * The group leader's verdict decides on leadership, free space and changes of members (node/health/). The controller's
 * verdict gives the cluster's state and its "can lose" count (ctrl/plan/plan_health.h). */
#ifndef RGKV_BASE_HEALTH_H
#define RGKV_BASE_HEALTH_H

#include "base/base.h"

#define HEALTH_STALL_US 2000000u /* A leader that waits this long for its disk transfers leadership. */
#define HEALTH_HANG_US 5000000u  /* A disk counts as hung after a wait of this length. */
#define HEALTH_SLOW_US 100000u   /* A read or write that takes less is never slow. */

/* The values are part of the wire protocol. */
enum disk_flag {
    DISK_DAMAGED = 1 << 0,    /* The replica has met a wrong checksum, or a block that stays unreadable. */
    DISK_FAILS = 1 << 1,      /* The disk has lately reported an input/output error. */
    DISK_READS_SLOW = 1 << 2, /* Other members have lately done the same reads far faster. */
    DISK_NO_BYTE = 1 << 3,    /* A write of the log waits for space. */
    DISK_SHORTAGE = 1 << 4,   /* The node has lately lacked file descriptors or memory for the replica's files. */
    DISK_UNUSABLE = 1 << 5,   /* The errors stop the replica, and no bad block explains them: a new copy would fail. */
    DISK_LOST_ENTRIES = 1 << 6,  /* The log has lost entries, and has not caught up yet (P118). */
    DISK_LOG_ONLY = 1 << 7,      /* The member goes on without its table, so it cannot lead (P133). */
    DISK_TABLE_DELETED = 1 << 8, /* The member has obeyed MSG_DELETE_TABLE. */
};

/* True for the errors of disk work that say nothing about the stored data (P122). */
static inline bool disk_error_may_pass(enum rgkv_err err) { return err == RGKV_IO || err == RGKV_NO_MEMORY; }

/* What a node has observed of its disk during ordinary I/O, without probes. {0}: nothing. */
struct disk_signs {
    uint64_t flags;                      /* Of enum disk_flag. */
    uint64_t wait_us;                    /* Age of the oldest read or write that the disk has not finished. */
    uint64_t write_min_us, write_max_us; /* The fastest and the slowest of the last log writes. 0: too few lately. */
};

/* All that is known of one member. {0} is a healthy member. */
struct member_signs {
    struct disk_signs disk;
    bool silent;   /* The group's leader does not hear the member. */
    bool full;     /* The disk is below its low-water mark, or refuses writes. */
    bool rebuilds; /* The member takes no entries until it has a raft snapshot. */
    bool unsound;  /* The controller has marked the member's copy as damaged, different or disputed. */
};

/* In order of precedence: of several ailments that apply, the first is reported as the cause. */
enum ailment {
    AILMENT_NONE,
    AILMENT_DAMAGED,
    AILMENT_FAILING,
    AILMENT_SHORTAGE,
    AILMENT_HANGS,
    AILMENT_FULL,
    AILMENT_LOST_ENTRIES,
    AILMENT_SILENT,
    AILMENT_REBUILDS,
    AILMENT_UNSOUND,
    AILMENT_SLOW_READS,
    AILMENT_SLOW_WRITES,
};

struct member_health {
    bool stores;        /* The member writes log entries, so it helps to commit. */
    bool has_room;      /* The member also accepts changes that need disk space. */
    bool reads;         /* Its copy is fit to be read. */
    bool keeps_up;      /* Its disk is not far slower than another member's. */
    enum ailment cause; /* A stall of less than HEALTH_HANG_US is no ailment yet. */
};

/* Judges `member` by comparison with the group's `n` voters, which may include the member itself. */
struct member_health health_judge(const struct member_signs *member, const struct member_signs *voters, unsigned n);

/* True if the group can rely on the member when another one fails. */
static inline bool health_is_dependable(struct member_health h) { return h.stores && h.has_room && h.reads; }
/* True if a learner may get a vote. A full or slow member still helps to commit. */
static inline bool health_may_vote(struct member_health h) { return h.stores && h.reads; }
/* True if a group refuses growth: the voters with free space are a majority only together with the full voters. */
static inline bool health_lacks_room(unsigned voters, unsigned with_room, unsigned full)
{
    return 2 * with_room <= voters && 2 * (with_room + full) > voters;
}
const char *ailment_phrase(enum ailment a); /* Like "its disk hangs". NULL unless the member's disk is the cause. */
/* A member with a higher rank is the better leader. */
#define HEALTH_RANK_BEST 15u
unsigned health_rank(struct member_health h);
/* Compares the times that two members took for the same read. `own_depth`: the first member's queue depth. */
bool health_read_is_far_slower(uint64_t own_us, unsigned own_depth, uint64_t other_us);

#define BAD_ROWS_MAX 65536u /* 1 to 4 GiB of a large file. A copy with more bad rows counts as damaged (P131). */

#endif
