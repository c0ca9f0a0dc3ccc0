/* Runs of the model (model.h). They need no cluster, and are scenarios so that they get seeds and mutants. */
#include <inttypes.h>

#include "store/table_mem.h"
#include "tests/sim/extents/model.h"
#include "tests/sim/scenario.h"

#define RANDOM_RUNS 12u
#define RANDOM_STEPS 500u
#define CUT_CALLS 250u /* The length of a run in which each call is cut. */
#define RECOVERIES 4u  /* The number of recoveries in which each call is cut. */
#define STEPS_AFTER_CUT 10u
#define FIRST_RUN_WITH_PASSES 1000u
#define FIRST_RUN_WITH_MENDS 2000u

static struct prng stream(const struct sim *s, uint64_t number) { return sim_stream(s, "extents", number); }

static struct model *model_of_run(const struct sim *s, unsigned run)
{
    struct model *m = extent_model_new(stream(s, run));
    struct prng journal = sim_stream(s, "journal", run);
    vfs_mem_order_holes(m->rig.vfs, prng_chance(&journal, 1, 2));
    m->has_passes = run >= FIRST_RUN_WITH_PASSES;
    m->has_mends = run >= FIRST_RUN_WITH_MENDS;
    return m;
}

static void restart(struct model *m, enum model_end how)
{
    model_end(m, how);
    model_start(m);
}

/* The power cut shows a sweep that was recorded without being durable. */
static void rest(struct model *m)
{
    for (unsigned round = 0; round < 2 && !m->failure; round++) {
        model_settle(m);
        model_check_at_rest(m);
        if (round == 0)
            restart(m, MODEL_POWER_CUT);
    }
}

static struct model_counts finish(struct sim *s, struct model *m, const char *kind, uint64_t number)
{
    rest(m);
    if (m->failure)
        sim_fail(s, "%s (%s %" PRIu64 ")", m->failure, kind, number);
    const struct model_counts counts = m->counts;
    extent_model_free(m);
    return counts;
}

/* ---- random faults ---- */

static void random_step(struct model *m)
{
    uint64_t kind = prng_below(&m->draws, 200);
    if (kind < 20)
        model_step_with_fault(m);
    else if (kind < 26)
        m->cut_at = m->calls + prng_between(&m->draws, 1, 20);
    else if (kind < 28)
        model_check_damage_is_found(m);
    else if (kind < 31 && !m->cut_at)
        rest(m);
    else
        model_step(m);
    if (m->must_restart)
        restart(m, (enum model_end)prng_between(&m->draws, MODEL_KILL, MODEL_COPY));
    else if (!m->failure)
        model_check_rows(m);
}

static struct model_counts random_run(struct sim *s, struct model *m, unsigned run)
{
    model_start(m);
    for (unsigned i = 0; i < RANDOM_STEPS && !m->failure; i++)
        random_step(m);
    m->cut_at = 0;
    return finish(s, m, "run", run);
}

static void random_faults(struct sim *s)
{
    struct model_counts all = {0};
    for (unsigned run = 0; run < RANDOM_RUNS && !s->failed; run++) {
        const struct model_counts c = random_run(s, model_of_run(s, run), run);
        check(s, c.extent_bytes && c.holes, "each run makes extents and holes");
        all.reuses += c.reuses;
        all.saves_in_sweeps += c.saves_in_sweeps;
        all.compactions_in_links += c.compactions_in_links;
    }
    check(s, all.reuses && all.saves_in_sweeps && all.compactions_in_links, "segments are reused, and threads overlap");
}

static void random_faults_in_passes(struct sim *s)
{
    uint64_t late_refusals = 0;
    for (unsigned run = FIRST_RUN_WITH_PASSES; run < FIRST_RUN_WITH_PASSES + RANDOM_RUNS && !s->failed; run++) {
        const struct model_counts c = random_run(s, model_of_run(s, run), run);
        check(s, c.own_segments && c.own_holes, "each run makes own segments, and holes in them");
        late_refusals += c.late_refusals;
    }
    check(s, late_refusals, "a batch is refused after a sync");
}

static void random_faults_in_mends(struct sim *s)
{
    struct model_counts all = {0};
    for (unsigned n = 0; !s->failed && (n < RANDOM_RUNS || !all.mends_under_snapshots || !all.answers_for_deleted);) {
        const unsigned run = FIRST_RUN_WITH_MENDS + n++;
        const struct model_counts c = random_run(s, model_of_run(s, run), run);
        all.mends_under_snapshots += c.mends_under_snapshots;
        all.answers_for_deleted += c.answers_for_deleted;
        check(s, n < 10 * RANDOM_RUNS, "mends meet snapshots and deletions");
    }
}

/* Own segments need no hard links. */
static void plain_file_systems(struct sim *s)
{
    for (unsigned run = 0; run < 2; run++) {
        struct model *m = model_of_run(s, run);
        vfs_mem_lack(m->rig.vfs, run ? VFS_MEM_LINK : VFS_MEM_PUNCH);
        m->has_passes = !run;
        const struct model_counts c = random_run(s, m, run);
        check(s, !c.extent_bytes && !c.own_segments && c.reuses, "all rows are stored whole, and segments are reused");
    }
}

/* ---- a cut at each call ---- */

/* All runs with one number are equal up to their cut. */
static struct model *run_until_cut(struct sim *s, unsigned run, uint64_t call, enum model_end how)
{
    struct model *m = model_of_run(s, run);
    m->luck = stream(s, call << 32 | how);
    m->cut_at = call;
    model_start(m);
    while (!m->must_restart && !m->failure)
        model_step(m);
    model_end(m, how);
    return m;
}

static bool has_enough_events(const struct model *m)
{
    if (m->has_mends)
        return m->counts.mends >= 2 && m->counts.holes;
    return m->has_passes ? m->counts.own_holes >= 4 : m->counts.holes >= 10;
}

/* Returns the first run from `first` on that frees extents within its CUT_CALLS calls. */
static unsigned eventful_run(struct sim *s, unsigned first)
{
    for (unsigned run = first; run < first + 1000; run++) {
        struct model *m = run_until_cut(s, run, CUT_CALLS, MODEL_KILL);
        bool is_eventful = m->failure || has_enough_events(m);
        extent_model_free(m);
        if (is_eventful)
            return run;
    }
    sim_fail(s, "no run makes extents and holes");
    return 0;
}

static void go_on(struct sim *s, struct model *m, uint64_t call)
{
    model_start(m);
    for (unsigned i = 0; i < STEPS_AFTER_CUT; i++)
        model_step(m);
    finish(s, m, "cut at call", call);
}

static void cut_each_call(struct sim *s, unsigned run)
{
    for (uint64_t call = 1; call <= CUT_CALLS && !s->failed; call++)
        for (enum model_end how = MODEL_KILL; how <= MODEL_POWER_CUT; how++)
            go_on(s, run_until_cut(s, run, call, how), call);
}

/* A recovery is a start and its first collection. False: the recovery has fewer calls. */
static bool cut_recovery(struct sim *s, struct model *m, uint64_t call, enum model_end how)
{
    m->cut_at = m->calls + call;
    model_start(m);
    if (!m->must_restart && !m->failure)
        model_collect_all(m);
    bool was_cut = m->must_restart;
    model_end(m, how);
    go_on(s, m, call);
    return was_cut && !s->failed;
}

static void cut_each_call_of_recoveries(struct sim *s, unsigned run)
{
    for (unsigned i = 0; i < RECOVERIES; i++) {
        uint64_t first_cut = 1 + draw(s, CUT_CALLS);
        enum model_end first = i & 1 ? MODEL_KILL : MODEL_POWER_CUT, second = i & 2 ? MODEL_KILL : MODEL_POWER_CUT;
        for (uint64_t call = 1; cut_recovery(s, run_until_cut(s, run, first_cut, first), call, second); call++)
            ;
    }
}

static void cut_saves(struct sim *s) { cut_each_call(s, eventful_run(s, 0)); }
static void cut_mends(struct sim *s) { cut_each_call(s, eventful_run(s, FIRST_RUN_WITH_MENDS)); }
static void cut_recoveries(struct sim *s) { cut_each_call_of_recoveries(s, eventful_run(s, 0)); }

static void cut_passes(struct sim *s)
{
    unsigned run = eventful_run(s, FIRST_RUN_WITH_PASSES);
    cut_each_call(s, run);
    cut_each_call_of_recoveries(s, run);
}

/* ---- a table that has lost flushed rows (P120) ---- */

static void work_and_settle(struct model *m)
{
    for (unsigned i = 0; i < RANDOM_STEPS / 2 && !m->failure; i++)
        model_step(m);
    model_settle(m);
}

static enum rgkv_err start_with(const struct model *m, struct table *inner, uint64_t applied)
{
    struct extent_rig rig = m->rig;
    struct wal_recovered found = {0};
    struct buf why = {0};
    rig.inner = inner;
    rig.table_name = "table";
    rig.applied = applied;
    enum rgkv_err err = rig_open(&rig, &found, &why);
    rig_close(&rig);
    wal_recovered_release(&found);
    buf_release(&why);
    return err;
}

/* The older table is empty in run 0. The last start has the right table again, and must find all rows. */
static void older_tables(struct sim *s)
{
    for (unsigned run = 0; run < 2 && !s->failed; run++) {
        struct model *m = model_of_run(s, run);
        model_start(m);
        if (run)
            work_and_settle(m);
        struct table *older = table_mem_copy(m->rig.inner);
        const unsigned applied = m->applied;
        work_and_settle(m);
        model_end(m, MODEL_POWER_CUT);
        unsigned refusals = 0;
        for (unsigned start = 0; start < 3; start++)
            refusals += start_with(m, older, applied) == RGKV_DAMAGED;
        table_free(older);
        model_start(m);
        finish(s, m, "run", run);
        check(s, refusals == 3, "each start with the older table reports damage");
    }
}

const struct scenario scenarios_extents[] = {
    {"EX1", "extents through failed calls, crashes and copies", 3, -1, SCRIPT(random_faults)},
    {"EX2", "extents through a crash or a power cut at each system call", 3, -1, SCRIPT(cut_saves)},
    {"EX3", "extents through a second crash at each system call of a recovery", 3, -1, SCRIPT(cut_recoveries)},
    {"EX4", "a file system without holes or hard links gets no extents", 3, -1, SCRIPT(plain_file_systems)},
    {"EX5", "a start with a table that has lost flushed rows deletes no extent", 3, -1, SCRIPT(older_tables)},
    {"EX6", "own segments through failed calls, crashes and copies", 3, -1, SCRIPT(random_faults_in_passes)},
    {"EX7", "own segments through a crash or a power cut at each system call, also of a recovery", 3, -1,
     SCRIPT(cut_passes)},
    {"EX8", "mends beside deletions and snapshots, through failed calls and crashes", 3, -1,
     SCRIPT(random_faults_in_mends)},
    {"EX9", "mends through a crash or a power cut at each system call", 3, -1, SCRIPT(cut_mends)},
    {0},
};
