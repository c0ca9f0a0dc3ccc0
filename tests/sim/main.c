/* rgkv-sim [--seeds A..B] [--seconds S] [--twice] [--verbose] [--first]: runs seeds, prints a summary; a failure prints how to replay
 * it (--first: and ends the run). Many seeds in which something that is counted never happened have failed, too. --moves N: instead, a crash at every Nth step of a shard's move, of everybody who takes part. --scenario WHICH: instead, the scenarios of that name or code (--list prints both), or "all", with
 * each seed (scenario.h). rgkv-sim-mutants also takes --mutant NAME (one known bug, see base/mutant.h) and --mutants (their list).
 * --locks-and-volumes runs only those seeds of the range that have both kinds of mounts: about one in 41.
 * --with WORKLOAD, which may be repeated, makes every seed choose that workload (streams.c lists them). */
#include <malloc.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/mutant.h"
#include "tests/sim/sim.h"

/* So many seeds, with so much time for faults, try everything that there is a counter of. */
#define IDLE_SEEDS 100u
#define IDLE_FAULT_US 5000000u

struct options {
    uint64_t first, last, fault_us;
    unsigned moves_stride;     /* 0: seeds are run */
    const char *scenario;      /* NULL: none */
    char with[128];            /* The options --with, for the replay. */
    bool twice, verbose, only_first, locks_and_volumes;
};

/* ---- mutants ---- */

#ifdef RGKV_MUTANTS
enum mutant mutant_now;
static const struct { const char *name, *what; } mutants[] = {
    {"none", "no known bug"},
#define X(name, what) {#name, what},
    RGKV_MUTANTS_ALL(X)
#undef X
};

static bool mutant_choose(const char *name)
{
    for (unsigned i = 0; i < ARRAY_LEN(mutants); i++)
        if (strcmp(mutants[i].name, name) == 0) {
            mutant_now = (enum mutant)i;
            return true;
        }
    return false;
}

static void mutants_print(void)
{
    for (unsigned i = 1; i < ARRAY_LEN(mutants); i++)
        printf("%s\t%s\n", mutants[i].name, mutants[i].what);
    exit(0);
}
#else
static bool mutant_choose(const char *name) { return false; }
static void mutants_print(void) {}
#endif

/* ---- options ---- */

static bool parse(int argc, char **argv, struct options *o)
{
    *o = (struct options){.first = 1, .last = 200, .fault_us = 15000000};
    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--twice") == 0) {
            o->twice = true;
        } else if (strcmp(argv[i], "--verbose") == 0) {
            o->verbose = true;
        } else if (strcmp(argv[i], "--first") == 0) {
            o->only_first = true;
        } else if (strcmp(argv[i], "--locks-and-volumes") == 0) {
            o->locks_and_volumes = true;
        } else if (strcmp(argv[i], "--with") == 0 && i + 1 < argc) {
            size_t len = strlen(o->with);
            if (!sim_insist_on(argv[++i]))
                return false;
            snprintf(o->with + len, sizeof(o->with) - len, " --with %s", argv[i]);
        } else if (strcmp(argv[i], "--list") == 0) {
            scenarios_list();
            exit(0);
        } else if (strcmp(argv[i], "--mutants") == 0) {
            mutants_print();
        } else if (strcmp(argv[i], "--mutant") == 0 && i + 1 < argc) {
            if (!mutant_choose(argv[++i]))
                return false;
        } else if (strcmp(argv[i], "--moves") == 0 && i + 1 < argc) {
            o->moves_stride = (unsigned)strtoul(argv[++i], NULL, 10);
        } else if (strcmp(argv[i], "--scenario") == 0 && i + 1 < argc) {
            o->scenario = argv[++i];
        } else if (strcmp(argv[i], "--seconds") == 0 && i + 1 < argc) {
            o->fault_us = strtoull(argv[++i], NULL, 10) * 1000000;
        } else if (strcmp(argv[i], "--seeds") == 0 && i + 1 < argc) {
            char *end;
            o->first = o->last = strtoull(argv[++i], &end, 10);
            if (strncmp(end, "..", 2) == 0)
                o->last = strtoull(end + 2, NULL, 10);
        } else {
            return false;
        }
    }
    return o->first <= o->last && !(o->twice && (o->scenario || o->moves_stride)); /* Only seeds can run twice. */
}

static void add(struct sim_counts *total, const struct sim_counts *c)
{
    const uint64_t *from = (const uint64_t *)c;
    uint64_t *to = (uint64_t *)total;
    for (size_t i = 0; i < sizeof(*c) / sizeof(*from); i++)
        to[i] += from[i];
}

/* So that an idle run is seen: returns what never happened, or NULL. */
static const char *print_summary(const struct sim_counts *c, uint64_t seeds, uint64_t failed)
{
    const char *never = NULL;
    const struct { const char *name; uint64_t count; } fields[] = {
        {"elections", c->elections}, {"crashes", c->crashes}, {"kills", c->kills}, {"stops", c->stops}, {"pauses", c->pauses},
        {"partitions", c->partitions}, {"stalls", c->stalls}, {"directed", c->directed}, {"ghosts", c->ghosts}, {"shortened", c->shortened}, {"lies", c->lies}, {"disk_faults", c->disk_faults}, {"rots", c->rots}, {"rots_found", c->rots_found},
        {"jumps", c->jumps}, {"resets", c->resets}, {"saves", c->saves}, {"flushes", c->flushes}, {"warmed", c->warmed}, {"chunks", c->chunks}, {"digests", c->digests},
        {"relayed_of_three", c->relayed_of_three}, {"relayed_of_five", c->relayed_of_five},
        {"ranges_skipped", c->ranges_skipped}, {"ranges_replaced", c->ranges_replaced}, {"segments_reused", c->segments_reused},
        {"extent_links", c->extent_links}, {"extent_holes", c->extent_holes},
        {"extent_bytes_made", c->extent_bytes_made}, {"extent_bytes_freed", c->extent_bytes_freed},
        {"installs", c->installs}, {"log_reads", c->log_reads}, {"moves", c->moves}, {"member_changes", c->member_changes}, {"disks_lost", c->wipes},
        {"operations", c->ops}, {"renames", c->renames}, {"top_dir_renames", c->top_dir_renames}, {"lost_tails", c->lost_tails}, {"staged", c->staged}, {"clones", c->clones}, {"refused", c->refused}, {"unknown", c->unknown},
        {"rows_checked", c->rows_checked}, {"last_moves", c->last_moves}, {"file_changes", c->file_changes},
        {"by_number", c->by_number}, {"confined", c->confined}, {"root_changes", c->root_changes},
        {"upgrades", c->upgrades}, {"downgrades", c->downgrades}, {"format_switches", c->format_switches},
        {"mixed_frames", c->mixed_frames}, {"old_files", c->old_files},
        {"probes_guarded", c->probes_guarded}, {"disk_reads_excepted", c->disk_reads_excepted},
        {"lock_grants", c->lock_grants}, {"lock_handovers", c->lock_handovers}, {"lock_losses", c->lock_losses},
        {"fenced_writes", c->fenced_writes}, {"mount_upgrades", c->mount_upgrades}, {"outages", c->outages},
        {"cache_hits", c->cache_hits}, {"kernel_hits", c->kernel_hits}, {"recalls", c->recalls},
        {"prefetched", c->prefetched},
        {"expired_files", c->expired_files}, {"ephemeral_files", c->ephemeral_files},
        {"snapshots_taken", c->snapshots_taken}, {"snapshots_dropped", c->snapshots_dropped},
        {"snapshots_read", c->snapshots_read}, {"snapshot_files", c->snapshot_files},
        {"scoped_snapshots", c->scoped_snapshots}, {"dropped_reads", c->dropped_reads},
        {"rollbacks", c->rollbacks}, {"rollback_kills", c->rollback_kills},
        {"marked_snapshots", c->marked_snapshots}, {"mark_refusals", c->mark_refusals},
        {"txns_committed", c->txns_committed}, {"txns_refused", c->txns_refused}, {"txns_unknown", c->txns_unknown},
        {"txn_steps", c->txn_steps}, {"bank_reads_cached", c->bank_reads_cached}, {"books_in_snapshots", c->books_in_snapshots},
        {"values_judged", c->values_judged}, {"values_excused", c->values_excused},
        {"values_in_snapshots", c->values_in_snapshots}, {"held_renames", c->held_renames},
        {"exports", c->exports}, {"exports_abandoned", c->exports_abandoned}, {"exported_files", c->exported_files},
        {"exported_values", c->exported_values}, {"exported_accounts", c->exported_accounts},
        {"watch_events", c->watch_events}, {"watch_resumes", c->watch_resumes}, {"watch_upgrades", c->watch_upgrades},
        {"tenant_changes", c->tenant_changes}, {"tenant_refusals", c->tenant_refusals}, {"quota_refusals", c->quota_refusals},
        {"tenant_dir_renames", c->tenant_dir_renames}, {"invites_exchanged", c->invites_exchanged}, {"keys_removed", c->keys_removed},
        {"usage_recounts", c->usage_recounts}, {"usage_renames", c->usage_renames}, {"limit_refusals", c->limit_refusals},
        {"acknowledged_writes", c->acknowledged_writes},
        {"quota_leaders_back", c->quota_leaders_back},
        {"model_commits", c->model_commits}, {"model_failures", c->model_failures},
        {"volume_changes", c->volume_changes}, {"volume_batches", c->volume_batches}, {"volume_syncs", c->volume_syncs},
        {"volume_takeovers", c->volume_takeovers}, {"volume_losses", c->volume_losses}, {"volume_upgrades", c->volume_upgrades},
        {"volume_refusals", c->volume_refusals}, {"volume_timed_changes", c->volume_timed_changes},
        {"local_reads", c->local_reads}, {"versioned_reads", c->versioned_reads}, {"extent_reads", c->extent_reads},
        {"fetched_reads", c->fetched_reads},
        {"foreign_refusals", c->foreign_refusals}, {"foreign_reads", c->foreign_reads},
        {"sicknesses", c->sicknesses}, {"sick_named", c->sick_named}, {"promised_kills", c->promised_kills},
        {"kills_beside_sick", c->kills_beside_sick}, {"new_addresses", c->new_addresses}, {"long_waits", c->long_waits},
        {"replace_steps", c->growth_steps[STEP_REPLACE]}, {"move_steps", c->growth_steps[STEP_MOVE]},
        {"found_steps", c->growth_steps[STEP_FOUND]}, {"drain_steps", c->drain_steps}, {"steps_disturbed", c->steps_disturbed},
        {"frames", c->frames},
    };
    printf("%llu seeds, %llu failed: %.0f simulated seconds", (unsigned long long)seeds, (unsigned long long)failed, (double)c->virtual_us / 1e6);
    for (size_t i = 0; i < ARRAY_LEN(fields); i++) {
        printf(" %s=%llu", fields[i].name, (unsigned long long)fields[i].count);
        never = fields[i].count ? never : fields[i].name;
    }
    printf("\n");
    return never;
}

/* A fault that is never there tries nothing, and nothing fails. Chosen workloads exclude others. */
static bool idle(const struct options *o, uint64_t seeds, const char *never, const struct coverage *coverage)
{
    if (seeds < IDLE_SEEDS || o->fault_us < IDLE_FAULT_US || o->locks_and_volumes || o->with[0])
        return false;
    if (never)
        printf("idle: in %llu seeds there were no %s\n", (unsigned long long)seeds, never);
    return !coverage_is_complete(coverage) || never;
}

static void print_failure(const struct sim *s, const struct options *o)
{
    unsigned lines = MIN(s->ring_at, SIM_RING);
    printf("seed %llu fails at %.6f s: %s\n", (unsigned long long)s->seed, (double)s->now_us / 1e6, s->failure);
    for (unsigned i = 0; i < lines; i++)
        printf("    %s\n", s->ring[(s->ring_at - lines + i) % SIM_RING]);
    printf("replay: rgkv-sim --seeds %llu --seconds %llu%s --verbose\n", (unsigned long long)s->seed,
           (unsigned long long)(o->fault_us / 1000000), o->with);
}

/* A bug that an ASSERT found: say which seed it was, before the process ends. */
static struct { const struct sim *sim; const struct options *options; } running;
static void bug_found(void)
{
    if (running.sim)
        print_failure(running.sim, running.options);
    running.sim = NULL;
    scenarios_bug_found();
    fflush(stdout);
}

/* SIGXCPU: it never ends. An ASSERT has said what is wrong before SIGABRT. */
static void crashed(int number)
{
    if (number != SIGABRT)
        fprintf(stderr, "rgkv: bug: %s\n", strsignal(number));
    bug_found();
    _exit(1);
}

static bool run_seed(uint64_t seed, const struct options *o, struct sim_counts *total, uint64_t *ret_hash)
{
    struct sim *s = sim_new(seed, o->verbose);
    running.sim = s;
    running.options = o;
    bool fine = sim_run(s, o->fault_us);
    running.sim = NULL;
    if (!fine)
        print_failure(s, o);
    add(total, &s->counts);
    *ret_hash = s->hash;
    sim_free(s);
    return fine;
}

int main(int argc, char **argv)
{
    struct options o;
    struct sim_counts total = {0};
    uint64_t seeds = 0, failed = 0, hash, again;
    if (!parse(argc, argv, &o)) {
        fprintf(stderr, "usage: rgkv-sim [--seeds A..B] [--seconds S] [--twice] [--verbose] [--first] [--moves N] [--scenario WHICH]\n"
                        "                [--locks-and-volumes] [--with WORKLOAD]... [--list]\n");
        return 2;
    }
    mallopt(M_MMAP_THRESHOLD, 1 << 30); /* memory goes from one seed to the next, and not back to the kernel */
    mallopt(M_TRIM_THRESHOLD, 1 << 30);
    mallopt(M_TOP_PAD, 16 << 20);
    base_fail_hook = bug_found;
    signal(SIGSEGV, crashed);
    signal(SIGABRT, crashed);
    signal(SIGXCPU, crashed);
    if (o.scenario)
        return scenarios_run(o.scenario, o.first, o.last, o.verbose, o.only_first) ? 1 : 0;
    if (o.moves_stride)
        return moves_table(o.first, o.moves_stride, o.verbose) ? 1 : 0;
    for (uint64_t seed = o.first; seed <= o.last && !(failed && o.only_first); seed++) {
        if (o.locks_and_volumes && !sim_has_locks_and_volumes(seed))
            continue;
        seeds++;
        bool fine = run_seed(seed, &o, &total, &hash);
        if (o.twice && fine && (!run_seed(seed, &o, &total, &again) || again != hash)) {
            printf("seed %llu: two runs differ\n", (unsigned long long)seed);
            fine = false;
        }
        failed += !fine;
    }
    const char *never = print_summary(&total, seeds, failed);
    return failed || !seeds || idle(&o, seeds, never, &total.coverage) ? 1 : 0;
}
