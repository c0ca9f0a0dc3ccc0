/* Verification compares the replicas of every shard, and reads their checksums from disk (FORMAT_SNAPSHOTS, P50).
 *
 * A run goes through the shards in order. A check covers some consecutive shards of one group:
 *
 *     controller's leader                group's leader            each member
 *     MSG_VERIFY, repeated ────────────▶ logs KV_VERIFY ─────────▶ snapshots its table at that entry
 *                          ◀──────────── MSG_VERIFY_REPLY ──────── a digest for each shard, or "damaged"
 *     logs VERIFY_CHECKED with a verdict for each member that stands out
 *
 * The controller stores the record of runs and findings (record.h), so a new leader repeats at most one check. A repair
 * retires a faulty member, and the planner replaces it on the same node like a member with an older disk (P20).
 * Since FORMAT_HEALTH a damaged member is repaired as drawn in ctrl/repair/damages.h. */
#ifndef RGKV_CTRL_VERIFY_VERIFY_H
#define RGKV_CTRL_VERIFY_VERIFY_H

#include "base/bytes.h"

#define VERIFY_SHARDS_MAX 64u /* In one check. */

/* ---- between the controller's leader and a member ---- */

struct verify_check {
    uint64_t id;           /* Random and not 0. A repeated check has a new one. */
    uint32_t first, count; /* The shards. */
    uint64_t rate;         /* Bytes per second that a member reads. 0: no limit. */
};

enum reading_state {
    READING_ABSENT, /* The member has not applied the check's entry, or has restarted since. */
    READING_RUNS,
    READING_DONE,
    READING_DAMAGED,     /* A checksum on its disk is wrong, or the disk cannot read a block. */
    READING_INTERRUPTED, /* A full disk or a new table ended it. This says nothing about the data. */
};

struct verify_reading { /* One member's part of a check. */
    enum reading_state state;
    uint64_t index; /* Log index of the check's entry. */
    uint64_t bytes; /* Read so far. */
    uint64_t digests[VERIFY_SHARDS_MAX];
    uint64_t miscounted; /* Bit i: the usage counters of shard `first` + i do not match its files (FORMAT_LARGE). */
};

/* ---- in the controller's log ---- */

enum verify_fault {
    FAULT_DIFFERS,    /* The member's rows differ from those of a majority. */
    FAULT_DAMAGED,    /* See READING_DAMAGED. */
    FAULT_DISPUTED,   /* The members differ, and no majority agrees. */
    FAULT_UNCHECKED,  /* The member did not finish a check. */
    FAULT_MISCOUNTED, /* The member agrees with the others, but its usage counters are wrong. */
    FAULT_COUNT
};

struct verify_verdict {
    uint64_t member;
    enum verify_fault fault;
    uint64_t shards; /* Unless damaged or unchecked: bit i stands for shard `first` + i. */
};

enum verify_action {
    VERIFY_START = 1, /* During a run it starts again from the first shard. */
    VERIFY_STOP,
    VERIFY_REPAIR,
    /* Only the controller's leader logs these. */
    VERIFY_SCHEDULE,     /* Sets the time of the first automatic run. */
    VERIFY_DUE,          /* Starts an automatic run, if one is due. */
    VERIFY_CHECKED,      /* STALE unless `first` is the next shard of `run`. */
    VERIFY_FORCE_REPAIR, /* An administrator's VERIFY_REPAIR that accepts the risk of P133. Since FORMAT_MENDING. */
};
static inline bool verify_action_is_admin(enum verify_action a)
{
    return (a >= VERIFY_START && a <= VERIFY_REPAIR) || a == VERIFY_FORCE_REPAIR;
}

#define VERIFY_VERDICTS_MAX (3 * MEMBERS_MAX) /* A member may differ, be disputed and miscount in different shards. */

struct verify_command {
    enum verify_action action;
    uint64_t wall_s; /* The leader's wall clock, in seconds since 1970. */
    uint64_t rate;   /* VERIFY_START: as in struct verify_check. */
    /* VERIFY_CHECKED: */
    uint64_t run, gid;
    uint32_t first, count;
    unsigned n_verdicts;
    struct verify_verdict verdicts[VERIFY_VERDICTS_MAX];
};

#endif
