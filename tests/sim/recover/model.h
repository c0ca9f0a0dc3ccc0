/* What the files of recover/ share. Each *change* has a number, and a set of changes has one bit for each. */
#ifndef RGKV_TESTS_SIM_RECOVER_MODEL_H
#define RGKV_TESTS_SIM_RECOVER_MODEL_H

#include "client/recover/run.h"
#include "tests/sim/bed.h"
#include "tests/sim/calls.h"
#include "tests/sim/recover/recover.h"

/* The first changes create large files of one block each. The next ones set the healing time, and the others create
 * small files. */
#define LARGE_FILES 3u
#define FIRST_SMALL_FILE 8u
#define CHANGES_MAX 64u
#define LARGE_FILE_BYTES 6000u
#define FIRST_HEAL_S 3000u /* Plus the number of the change. No run lasts that long. */
#define FILE_PREFIX "k-file-"
#define FILLER_PREFIX "filler-" /* Such files only make the logs longer. */
#define CHANGE(number) (UINT64_C(1) << (number))

#define RECOVERY_GROUPS_MAX 3u /* With the controller. */
#define COPIES_KNOWN_MAX 256u
#define ORDERS_KNOWN_MAX 128u

struct holdings { /* The result of opening a clone of a copy, and salvaging its log. */
    bool can_continue;
    struct raft_entry_id reach;
    struct raft_entry_id last_change; /* No later entry holds a change, or has left the log. */
    uint64_t changes;
    uint64_t intact; /* The changes whose rows and blocks can be read. */
    uint64_t blocks; /* Those of them that are in the table, which can supply them. */
};

struct known_copy {
    unsigned machine;
    uint64_t gid, member;
    unsigned left_at; /* The number of the group's recovery that has made the copy former. 0: it is current. */
    bool is_chosen;   /* It has obeyed RECOVER_CONTINUE, and does not lead alone yet. */
    bool was_chosen, is_discarded, log_is_struck;
    uint64_t obeyed_us; /* Its last order. */
    uint64_t
        decayed; /* Blocks that went bad elsewhere after it became former, perhaps after the group had been read. */
    struct holdings when_chosen;
};

struct known_group {
    uint64_t gid;
    unsigned first, n; /* Its machines. */
    uint64_t acknowledged;
    uint64_t forfeited; /* Acknowledged changes that an administrator has given up. */
    unsigned choices, recoveries;
    struct holdings survivor; /* Of the last recovery. */
    uint64_t works_since_us;  /* On the administrators' side of the network. 0: it is down. */
};

struct confirmed { /* What an administrator has read and confirmed about one group. */
    uint64_t ticket, gid, planned_us;
    struct raft_entry_id reach;
    bool loses_nothing;
    unsigned choices;  /* Of the group, so far. */
    unsigned answered; /* Machines, one bit each. */
};

struct recover_admin {
    struct sim *sim;
    struct sim_caller *caller;
    struct recover_run run; /* Its ticket is 0 between two runs. */
    struct recover_plan plan;
    uint64_t next_us;
    const struct sim_machine *discards; /* The run is one of `recover --discard`; or NULL. */
};

enum focus { FOCUS_NONE, FOCUS_LOGS, FOCUS_BLOCKS }; /* Makes a rare combination of troubles frequent. */

struct sim_recovery {
    enum focus focus;
    struct known_group groups[RECOVERY_GROUPS_MAX];
    struct known_copy copies[COPIES_KNOWN_MAX];
    struct confirmed confirmed[ORDERS_KNOWN_MAX];
    struct recover_admin admins[2];
    unsigned n_groups, n_copies, n_confirmed, n_admins;

    struct sim_caller *writer;
    struct call call;
    unsigned writing, next_setting, next_file; /* Numbers of changes. */
    uint8_t large[LARGE_FILES][LARGE_FILE_BYTES];
    uint64_t removed; /* Files that were removed because of a lost block. */

    unsigned dead, cut_off, half_full;       /* Machines, one bit each. */
    unsigned mishaps;                        /* The number of crashes and interruptions that may still happen. */
    uint64_t sealed_boots[SIM_MACHINES_MAX]; /* Each machine's last boot that ended with sealed logs. */
    unsigned ticks;
    bool has_had_troubles, keeps_writing;
};

/* ---- changes.c ---- */

void changes_begin(struct sim *s);
void changes_write(struct sim *s);         /* Begins to write a small file, unless a write is running. */
void changes_write_setting(struct sim *s); /* Waits for the result. */
void changes_switch_healing_on(struct sim *s);
bool changes_first_setting_is_lost(const struct sim *s);
void changes_await(struct sim *s);           /* Waits for the running write. */
void changes_remove_damaged(struct sim *s);  /* Removes the fillers, and the large files whose block is lost. */
void changes_check_all_read(struct sim *s);  /* The cluster is healthy. */
uint64_t changes_named_in(struct bytes any); /* Returns the file whose name the bytes contain, or 0. */
uint64_t changes_up_to(uint32_t heal_s);     /* Returns the settings that have led to this healing time. */

/* ---- trial.c ---- */

struct holdings trial_open(const struct sim *s, const struct sim_machine *m, const struct sim_stored *st);
struct manifest_replica trial_manifest_entry(const struct sim_machine *m, const struct sim_stored *st); /* Or {0}. */
/* Finds the block of a large file on the disk. False: the table has no extent for it. */
bool trial_find_block(const struct sim_stored *st, struct table *t, struct bytes block, char ret_path[VFS_PATH_BYTES],
                      uint64_t *ret_offset);
bool trial_block_is_bad(struct vfs *disk, const struct sim_stored *st, struct table *table, struct bytes block);

/* ---- checks.c ---- */

struct stored_at { /* {0} is before the first copy. */
    struct sim_machine *machine;
    struct sim_stored *stored;
};
bool next_stored(struct sim *s, uint64_t gid, struct stored_at *at);
struct known_group *known_group(struct sim *s, uint64_t gid);
struct known_copy *known_copy(struct sim *s, const struct sim_machine *m, const struct sim_stored *st);
struct holdings current_copies_hold(struct sim *s, uint64_t gid, const struct sim_stored *except);
bool all_groups_work(struct sim *s);      /* Also updates `works_since_us`. */
bool needless_copy_exists(struct sim *s); /* True if a former copy without later changes has not been deleted. */

/* ---- troubles.c ---- */

void troubles_let_members_lag(struct sim *s);
void troubles_begin(struct sim *s);
void troubles_tick(struct sim *s);
void troubles_bring_back(struct sim *s, unsigned machine);
void troubles_free_space(struct sim *s, struct sim_machine *m);
bool troubles_draw_mishap(struct sim *s, unsigned one_in);

/* ---- twice.c ---- */

void recovery_on_both_sides(struct sim *s);
void given_up_machine_returns(struct sim *s);
void machine_of_lost_history_returns(struct sim *s);
void other_history_has_moved(struct sim *s);
void other_history_was_moving(struct sim *s);
void other_history_was_moving_back(struct sim *s);
void other_history_has_moved_back(struct sim *s);
void twin_history_has_moved(struct sim *s);
void both_histories_have_moved(struct sim *s);
void only_other_history_has_shard(struct sim *s);

/* ---- admin.c ---- */

void admins_begin(struct sim *s);
void admins_tick(struct sim *s, bool has_cause); /* With `has_cause`, idle administrators begin a run. */
void admins_discard(struct sim *s, const struct sim_machine *m);
bool admins_have_plan(const struct sim *s);
void admins_stop(struct sim *s);

#endif
