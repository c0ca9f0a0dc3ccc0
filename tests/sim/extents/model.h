/* The model of P113 to P115, P130 and P131. Random operations run on a real log and an extent table, and on a plain
 * table in memory. Both tables must always have the same rows.
 *
 * Each operation belongs to a *thread* of the daemon. Before a system call, the other threads may run some operations.
 * A *cut* ends the process at a chosen system call; a flush of the inner table counts as two calls. */
#ifndef RGKV_TESTS_SIM_EXTENTS_MODEL_H
#define RGKV_TESTS_SIM_EXTENTS_MODEL_H

#include "tests/sim/extents/rig.h"

#define MODEL_VIEWS 2u

enum model_end { MODEL_KILL, MODEL_POWER_CUT, MODEL_COPY /* A power cut, and a copy that splits the links. */ };

struct model_counts {
    uint64_t extent_bytes, holes, reuses;
    uint64_t saves_in_sweeps, compactions_in_links;
    uint64_t own_segments, own_holes, late_refusals;
    uint64_t mends, mends_under_snapshots, answers_for_deleted;
};

/* A snapshot or an iterator that is held across operations. Index 0 is of the extent table, 1 of the plain table. */
struct model_view {
    struct table_snapshot *snapshots[2];
    struct table_iter *iters[2];
};

struct damaged_row {
    struct rowkey key;
    struct extent extent;
};

struct model_mends {
    struct damaged_row *damaged; /* Mended rows stay listed, because a crash may undo a mend. */
    unsigned n_damaged, cap_damaged;
    struct rowkey asked;
    struct buf answer;
    bool has_answer;
};

struct model {
    struct prng draws; /* Decides the operations. */
    struct prng luck;  /* Decides what a cut loses. The user may replace it. */
    bool has_passes;   /* Most saves write as a pass does. The user may set it. */
    bool has_mends;    /* Rows are damaged and mended. The user may set it. */
    struct model_mends mends;
    struct extent_rig rig;
    struct table *plain;
    struct raft_entry *entries; /* The group's log, from index 1. */
    unsigned n_entries, cap_entries;
    uint64_t term;
    /* Indexes: no entry up to `committed` is replaced, and the log has the group's entries up to `logged`. */
    unsigned committed, logged, applied, flushed;
    struct buf dropped;     /* For wal_retire(). */
    struct buf had_extents; /* The segments that got extents since the start (intervals.h). */
    uint64_t first_shared;  /* A copy may have split the links of earlier segments. */
    struct model_view views[MODEL_VIEWS];
    unsigned busy; /* The threads that cannot begin an operation, one bit each. */
    uint64_t now_us, calls;
    uint64_t cut_at;        /* The number of the call that the next cut hits, or 0. */
    unsigned read_fails_in; /* Counts down to a failed read of the inner table. */
    bool has_fault;         /* The running operation may fail. */
    bool is_checking;       /* System calls are not counted, cut or interleaved. */
    bool must_restart;
    struct model_counts counts;
    const char *failure; /* The first check that has failed. */
};

/* ---- model.c ---- */

struct model *extent_model_new(struct prng draws); /* One at a time. The model is not started yet. */
void extent_model_free(struct model *m);
void model_start(struct model *m); /* Sets must_restart if a cut hits the start. */
void model_end(struct model *m, enum model_end how);
void model_step(struct model *m);
void model_step_with_fault(struct model *m);
void model_make_durable(struct model *m); /* The effect of any flush of the inner table. */
void model_collect_all(struct model *m);  /* One pass. */
void model_settle(struct model *m);       /* Ends all views, mends, saves, flushes, empties the log, and collects. */

/* ---- draw.c ---- */

struct rowkey model_draw_key(struct prng *p);
void model_draw_range(struct prng *p, struct rowkey *ret_from, struct rowkey *ret_to);
struct blob *model_draw_payload(struct prng *p);

/* ---- mends.c ---- */

void model_mend_step(struct model *m, bool is_alone); /* `is_alone`: there is no view, fault or other operation. */
void model_mend_all(struct model *m);                 /* A flush must follow. */
void model_check_bad_read(struct model *m, struct bytes key, struct bytes value); /* A read of this row was DAMAGED. */

/* ---- checks.c ---- */

void model_expect(struct model *m, bool is_true, const char *what);
bool model_succeeded(struct model *m, enum rgkv_err err); /* An error must have a cause, and is never DAMAGED. */
void model_compare_iters(struct model *m, struct table_iter *iters[2]); /* Frees both. */
void model_check_rows(struct model *m);
void model_check_log(struct model *m, const struct raft_entry *found, unsigned n);
void model_check_damage_is_found(struct model *m);
void model_check_at_rest(struct model *m);

#endif
