/* Verification compares the replicas of every shard, and reads their checksums from disk (P50).
 *
 * A run goes through the shards in order. A check covers some consecutive shards of one group.
 * A check also has a *budget* of bytes (pace.h), so it may begin and end within a shard (P127).
 *
 *     controller's leader                group's leader            each member
 *     MSG_VERIFY, repeated ────────────▶ logs KV_VERIFY ─────────▶ snapshots its table at that entry
 *                          ◀──────────── MSG_VERIFY_REPLY ──────── a digest for each shard, or "damaged"
 *     logs VERIFY_CHECKED with a verdict for each member that stands out
 *
 * The controller stores the record of runs and findings (record.h), so a new leader repeats at most one check. A repair
 * retires a faulty member, and the planner replaces it on the same node like a member with an older disk (P20).
 * A damaged member is repaired as drawn in ctrl/repair/damages.h. */
#ifndef RGKV_CTRL_VERIFY_VERIFY_H
#define RGKV_CTRL_VERIFY_VERIFY_H

#include "ctrl/verify/cursor.h"

#define VERIFY_SHARDS_MAX 64u /* In one check. */

/* ---- between the controller's leader and a member ---- */

struct verify_check {
    uint64_t id;           /* Random and not 0. A repeated check has a new one. */
    uint32_t first, count; /* The shards. */
    uint64_t rate;         /* Bytes per second that a member reads. 0: no limit. */
    uint64_t budget;           /* Bytes of rows. 0: the check reads whole shards, and digests whole rows. */
    bool audits_counters;      /* Verify the usage counters even of a shard that needs several checks. */
    struct verify_cursor from; /* In shard `first`. A check that begins within a shard covers no further shard. */
};

struct verify_end {              /* Where a check has ended. {0}: not known. */
    uint32_t shards;             /* The number of shards that the check has finished. */
    struct verify_cursor cursor; /* In the next shard. */
};
static inline bool verify_end_is_set(const struct verify_end *e) { return e->shards || e->cursor.len; }
/* The number of shards that have a digest. */
static inline uint32_t verify_end_digests(const struct verify_end *e) { return e->shards + (e->cursor.len != 0); }

enum reading_state {
    READING_ABSENT, /* The member has not applied the check's entry, or has restarted since. */
    READING_RUNS,
    READING_DONE,
    READING_DAMAGED,     /* A checksum on its disk is wrong, or the disk cannot read a block. */
    READING_INTERRUPTED, /* A full disk or a new table ended it. This says nothing about the data. */
};

struct reading_range { /* What a member also reports about a check with a budget. */
    bool is_set;
    bool is_short;         /* The member's disk is short of space. */
    bool has_unmended;     /* The reading has found bad rows, and the member still has some. */
    uint64_t steps;        /* Grows while the reading advances. */
    uint64_t held_us;      /* How long the snapshot has kept extents alive. */
    uint64_t bad_rows;     /* Found by this reading (P131). */
    struct verify_end end; /* Set once all rows are read. */
};

struct verify_reading { /* One member's part of a check. */
    enum reading_state state;
    uint64_t index; /* Log index of the check's entry. */
    uint64_t bytes; /* Read so far. */
    uint64_t digests[VERIFY_SHARDS_MAX];
    uint64_t miscounted; /* Bit i: the usage counters of shard `first` + i do not match its files. */
    struct reading_range range;
};

/* ---- in the controller's log ---- */

enum verify_fault {
    FAULT_DIFFERS,    /* The member's rows differ from those of a majority. */
    FAULT_DAMAGED,    /* See READING_DAMAGED. */
    FAULT_DISPUTED,   /* The members differ, and no majority agrees. */
    FAULT_UNCHECKED,  /* The member did not finish a check. */
    FAULT_MISCOUNTED, /* The member agrees with the others, but its usage counters are wrong. */
    FAULT_BAD_ROWS,   /* The member had bad rows. It mends them itself, and stays sound. */
    FAULT_COUNT
};

struct verify_verdict {
    uint64_t member;
    enum verify_fault fault;
    union {
        uint64_t shards;   /* If it differs, is disputed or miscounted: bit i stands for shard `first` + i. */
        uint64_t bad_rows; /* FAULT_BAD_ROWS */
    };
};

enum verify_action {
    VERIFY_START = 1, /* During a run it starts again from the first shard. */
    VERIFY_STOP,
    VERIFY_REPAIR,
    /* Only the controller's leader logs these. */
    VERIFY_SCHEDULE,     /* Sets the time of the first automatic run. */
    VERIFY_DUE,          /* Starts an automatic run, if one is due. */
    VERIFY_CHECKED,      /* STALE unless `first` is the next shard of `run`. */
    VERIFY_FORCE_REPAIR, /* An administrator's VERIFY_REPAIR that accepts the risk of P133. */
};
static inline bool verify_action_is_admin(enum verify_action a)
{
    return (a >= VERIFY_START && a <= VERIFY_REPAIR) || a == VERIFY_FORCE_REPAIR;
}

#define VERIFY_VERDICTS_MAX (4 * MEMBERS_MAX) /* A member may differ, be disputed, miscount and have bad rows. */

struct verify_command {
    enum verify_action action;
    uint64_t wall_s; /* The leader's wall clock, in seconds since 1970. */
    uint64_t rate;   /* VERIFY_START: as in struct verify_check. */
    /* VERIFY_CHECKED: */
    uint64_t run, gid;
    uint32_t first, count; /* The finished shards. */
    unsigned n_verdicts;
    struct verify_verdict verdicts[VERIFY_VERDICTS_MAX];
    const struct verify_cursor *cursor; /* The end within the next shard, or NULL. Borrowed. */
};

#endif
