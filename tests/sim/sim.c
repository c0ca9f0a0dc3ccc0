/* One run: found a cluster, join a group, let faults and clients loose, heal, and see that all is right and goes on. */
#include "tests/sim/caching/caching.h"
#include "tests/sim/credentials/credentials.h"
#include "tests/sim/credentials/gates.h"
#include "tests/sim/exports.h"
#include "tests/sim/files.h"
#include "tests/sim/growth/growth.h"
#include "tests/sim/health/health.h"
#include "tests/sim/holds/holds.h"
#include "tests/sim/lifetimes/lifetimes.h"
#include "tests/sim/locks/locks.h"
#include "tests/sim/usage.h"
#include "tests/sim/verification.h"
#include "tests/sim/outages.h"
#include "tests/sim/prehistory.h"
#include "tests/sim/snapshots/snapshots.h"
#include "tests/sim/txns/bank.h"
#include "tests/sim/txns/verbs.h"
#include "tests/sim/volumes/volumes.h"
#include "tests/sim/watches/watches.h"

#include <stdarg.h>
#include <stdio.h>

#define START_US 20000000u     /* founding and the first join must be over by then */
#define CATCH_UP_US 40000000u  /* an abandoned snapshot is given up after 30 s */
#define LIVENESS_US 60000000u  /* … and everything that waits, after healing */
#define MOUNTS_ONE_IN 6u
#define SNAPSHOTS_ONE_IN 3u
#define BANK_ONE_IN 4u
#define HOLDS_ONE_IN 24u
#define HOLDS_WITH_SNAPSHOTS_ONE_IN 6u
#define EXPORTS_ONE_IN 6u
#define WATCHES_ONE_IN 4u
#define CREDENTIALS_ONE_IN 8u
#define VOLUMES_ONE_IN 6u
#define GROWTH_ONE_IN 12u

void sim_fail(struct sim *s, const char *format, ...)
{
    va_list args;
    if (s->failed)
        return;
    s->failed = true;
    va_start(args, format);
    vsnprintf(s->failure, sizeof(s->failure), format, args);
    va_end(args);
}

void sim_trace(struct sim *s, const char *format, ...)
{
    char *line = s->ring[s->ring_at++ % SIM_RING];
    va_list args;
    int at = snprintf(line, sizeof(s->ring[0]), "%10.6f ", (double)s->now_us / 1e6);
    va_start(args, format);
    vsnprintf(line + at, sizeof(s->ring[0]) - (size_t)at, format, args);
    va_end(args);
    if (s->verbose)
        fprintf(stderr, "%s\n", line);
}

uint64_t sim_disturbances(const struct sim *s) { return truth_elections(s->truth) + s->counts.moves; }

void sim_at(struct sim *s, uint64_t delay_us, struct sim_event e)
{
    e.at_us = s->now_us + delay_us;
    sim_heap_push(&s->heap, e);
}

static void group_init(struct sim *s, unsigned first, unsigned members)
{
    s->groups[s->n_groups].gid = 101 + s->n_groups;
    s->groups[s->n_groups].first = first;
    s->groups[s->n_groups++].n = members;
}

/* Side by side; what is left over makes a smaller one, and the last may share machines with the first. */
static void groups_init(struct sim *s, unsigned members)
{
    unsigned first = s->n_machines % members == 1 ? 1 : 0;
    if (first)
        group_init(s, 0, 1);
    for (; first + members <= s->n_machines && s->n_groups < 3; first += members)
        group_init(s, first, members);
    if (members == 5)
        group_init(s, s->n_machines - 3, 3);
}

static bool has_credentials(uint64_t seed) { return sim_one_in(seed, "has credentials", CREDENTIALS_ONE_IN); }
static bool has_volumes(uint64_t seed) { return sim_one_in(seed, "has volumes", VOLUMES_ONE_IN); }
/* A run with mounts takes longer, because leases have to expire. */
static bool has_mounts(uint64_t seed) { return sim_one_in(seed, "has locks", MOUNTS_ONE_IN); }

static void setup_draw(struct sim *s)
{
    static const struct { unsigned controllers, machines, members; } sizes[] = {{3, 3, 3}, {3, 6, 3}, {1, 4, 3}, {3, 9, 3}, {3, 6, 3},
                                                                                {5, 8, 3}, {3, 5, 5}, {5, 9, 5}};
    unsigned shape = (unsigned)sim_below(s, "shape", 0, ARRAY_LEN(sizes));
    s->n_controllers = sizes[shape].controllers;
    s->n_machines = sizes[shape].machines;
    s->n_callers = (unsigned)sim_between(s, "callers", 3, 6);
    s->nshards = (uint32_t)sim_between(s, "shards", 1, SIM_NSHARDS_MAX);
    s->snapshot_bytes = sim_one_in(s->seed, "whole log", 4) ? -1 : (int64_t)sim_between(s, "snapshot bytes", 1, 6000);
    s->chunk_bytes = sim_one_in(s->seed, "full chunks", 3) ? 0 : (uint32_t)sim_between(s, "chunk bytes", 100, 3000);
    s->append_entries_max = sim_one_in(s->seed, "full appends", 2) ? 0 : (unsigned)sim_between(s, "entries", 1, 6);
    s->relay_bytes_min = sim_one_in(s->seed, "no relays", 2) ? 0 : (unsigned)sim_between(s, "relay bytes", 1, 200);
    s->network.delay_min_us = sim_between(s, "delay", 20, 300);
    s->network.delay_max_us = s->network.delay_min_us + sim_between(s, "jitter", 0, 4999);
    s->big_bytes = sim_one_in(s->seed, "big values", 8) ? 66000 : 0;
    if (s->chunk_bytes && (s->big_bytes || has_mounts(s->seed) || has_volumes(s->seed))) /* These runs write much. */
        s->chunk_bytes = MAX(s->chunk_bytes, SIM_BUSY_CHUNK_BYTES_MIN);
    groups_init(s, sizes[shape].members);
}

static struct sim *sim_blank(uint64_t seed, bool verbose)
{
    struct sim *s = mem_zalloc(sizeof(*s));
    s->seed = seed;
    s->verbose = verbose;
    s->truth = truth_new();
    sim_streams_init(s);
    return s;
}

static void machines_and_callers(struct sim *s)
{
    for (unsigned i = 0; i < s->n_machines; i++)
        machine_init(s, i, i < s->n_controllers);
    for (unsigned i = 0; i < s->n_machines; i++)
        sim_at(s, sim_below(s, "first boot", i, 500000), (struct sim_event){.kind = SIM_RESTART, .who = i});
    for (unsigned i = 0; i < s->n_callers; i++)
        caller_init(s, i, i == 0);
}

struct sim *sim_new(uint64_t seed, bool verbose)
{
    struct sim *s = sim_blank(seed, verbose);
    setup_draw(s);
    machines_and_callers(s);
    upgrades_init(s);
    s->health = health_new();
    if (sim_one_in(seed, "has files", 2))
        s->files = files_new(s);
    s->caches = sim_one_in(seed, "has caches", 2);
    for (unsigned i = 1; s->caches && i < s->n_callers; i++)
        caching_give_cache(s, &s->callers[i]);
    if (sim_one_in(seed, "has growth", GROWTH_ONE_IN))
        growth_sim_draw(s);
    else
        prehistory_draw(s);
    return s;
}

/* Three controllers, and two groups of three on machines of their own; one shard, copied in small pieces. */
struct sim *sim_new_for_a_move(uint64_t seed, bool verbose)
{
    struct sim *s = sim_blank(seed, verbose);
    s->n_controllers = 3;
    s->n_machines = 9;
    s->n_callers = 4;
    s->nshards = 1;
    s->snapshot_bytes = 4000;
    s->chunk_bytes = 700;
    s->network.delay_min_us = 100;
    s->network.delay_max_us = 600;
    group_init(s, 3, 3);
    group_init(s, 6, 3);
    machines_and_callers(s);
    return s;
}

/* Three controllers, and groups of three beside them; ten shards. All callers are told what to do, request by request. */
struct sim *sim_new_for_a_scenario(uint64_t seed, unsigned machines, unsigned controllers, int64_t snapshot_bytes, struct bed *b, bool verbose)
{
    struct sim *s = sim_blank(seed, verbose);
    s->bed = b;
    s->n_controllers = controllers;
    s->n_machines = machines;
    s->n_callers = 6;
    s->nshards = 10;
    s->snapshot_bytes = snapshot_bytes;
    s->chunk_bytes = sim_one_in(seed, "full chunks", 2) ? 0 : (uint32_t)sim_between(s, "chunk bytes", 300, 3000);
    s->network.delay_min_us = 50;
    s->network.delay_max_us = sim_between(s, "jitter", 200, 3000);
    machines_and_callers(s);
    return s;
}

void sim_free(struct sim *s)
{
    for (unsigned i = 0; i < s->n_machines; i++)
        machine_release(s, &s->machines[i]);
    mounts_free(s->locks);
    readers_free(s->readers);
    lifetimes_sim_free(s->lifetimes);
    snapshots_free(s->snapshots);
    bank_free(s->bank);
    holders_free(s->holds);
    exports_free(s->exports);
    watches_free(s->watches);
    gates_free(s->gates);
    credentials_free(s->credentials);
    verbs_free(s->verbs);
    mover_free(s->mover);
    volumes_free(s->volumes);
    growth_sim_free(s->growth);
    for (unsigned i = 0; i < s->n_callers; i++)
        caller_release(&s->callers[i]);
    health_free(s->health);
    ghosts_end(s);
    bed_free(s->bed);
    sim_heap_release(&s->heap);
    disk_release_fetches(s);
    sim_parcels_release(&s->parcels);
    history_release(&s->history);
    truth_free(s->truth);
    files_free(s->files);
    mem_free(s);
}

static void frame_event(struct sim *s, const struct sim_event *e)
{
    bool cut = s->network.cut[e->from][e->who] && !s->network.late_mail;
    if (!cut && e->who < SIM_MACHINES_MAX)
        machine_frame(s, &s->machines[e->who], e->from, &e->parcel->msg);
    else if (!cut)
        caller_frame(s, &s->callers[e->who - SIM_MACHINES_MAX], e->from, &e->parcel->msg);
}

static void happen(struct sim *s, const struct sim_event *e)
{
    uint64_t what[] = {e->at_us, e->kind, e->who, e->from, e->parcel ? e->parcel->hash : 0};
    s->hash = hash64_seeded(bytes_of(what, sizeof(what)), s->hash);
    switch (e->kind) {
    case SIM_TICK: case SIM_COLLECT: case SIM_DISK: case SIM_SAVED: case SIM_FLUSHED: case SIM_TRIMMED: case SIM_WARMED: case SIM_CHUNK: case SIM_MANIFEST: case SIM_END: case SIM_CLOSED: case SIM_RESTART: case SIM_ENDED:
    case SIM_DIGESTED: case SIM_SIZED: case SIM_INSPECTED:
        machine_event(s, e);
        break;
    case SIM_FRAME: frame_event(s, e); break;
    case SIM_LINK: case SIM_CALLER_TICK: case SIM_CALLER_OP: caller_event(s, e); break;
    case SIM_FAULT: faults_event(s, e); break;
    case SIM_DIRECTED: directed_event(s, e); break;
    case SIM_MEMBERS: members_event(s); break;
    case SIM_VERIFY: verification_event(s); break;
    case SIM_UPGRADE: upgrades_event(s); break;
    case SIM_LOCKS: mounts_event(s, e); break;
    case SIM_LIFETIMES: lifetimes_sim_event(s, e); break;
    case SIM_READERS: readers_event(s, e); break;
    case SIM_WATCHES: watches_event(s); break;
    case SIM_BANK: bank_event(s, e); break;
    case SIM_HOLDS: holders_event(s, e); break;
    case SIM_EXPORTS: exports_event(s, e); break;
    case SIM_GATE: gate_event(s, e); break;
    case SIM_CREDENTIALS: credentials_event(s, e); break;
    case SIM_MOVER: mover_event(s); break;
    case SIM_VOLUMES: volumes_event(s, e); break;
    case SIM_VERBS: verbs_event(s); break;
    case SIM_SNAPSHOTS: snapshots_event(s, e); break;
    }
}

/* Until the time, or until `over` says so. */
bool sim_until(struct sim *s, uint64_t until_us, bool (*over)(struct sim *s))
{
    struct sim_event e;
    unsigned steps = 0;
    while (!s->failed && s->heap.n && s->heap.events[0].at_us <= until_us) {
        sim_heap_pop(&s->heap, &e);
        s->now_us = e.at_us;
        if (s->health)
            health_observe(s);
        if (outage_intercept(s, &e) || machine_deferred(s, &e))
            continue;
        happen(s, &e);
        sim_parcel_unref(e.parcel);
        if (over && ++steps % 64 == 0 && over(s))
            return true;
    }
    if (!s->failed)
        s->now_us = until_us;
    return !over && !s->failed;
}

static bool admin_free(struct sim *s) { return caller_quiet(&s->callers[0]) && s->callers[0].done > 0; }
static bool joined(struct sim *s) { return admin_free(s) && caller_settled(s); }

static bool all_quiet(struct sim *s)
{
    for (unsigned i = 0; i < s->n_callers; i++)
        if (!caller_quiet(&s->callers[i]))
            return false;
    for (unsigned i = 0; i < SIM_KEYS; i++)
        if (s->last_reads[i].busy)
            return false;
    return (!s->files || files_quiet(s->files)) && caller_settled(s) && members_settled(s);
}

bool sim_found(struct sim *s)
{
    caller_admin_join(s, s->groups[0].gid);
    bool fine = sim_until(s, s->now_us + START_US, joined);
    work_prepare(s);
    if (fine && sim_until(s, s->now_us + START_US, work_prepared))
        return true;
    sim_fail(s, "no cluster was founded, or no group joined, within %u s", START_US / 1000000);
    return false;
}

static bool anybody_holds(const struct sim *s)
{
    for (unsigned i = 0; i < s->n_groups; i++)
        if (s->groups[i].joined)
            return true;
    return false;
}

/* All that waits must end, once nothing goes wrong any more. */
static bool calm_down(struct sim *s)
{
    for (unsigned i = 0; i < s->n_callers; i++)
        s->callers[i].idle = true;
    faults_end(s);
    if (!anybody_holds(s) && caller_quiet(&s->callers[0]))
        caller_admin_join(s, s->groups[0].gid);
    if (sim_until(s, s->now_us + LIVENESS_US / 2, all_quiet))
        return true;
    machines_told(s);
    if (s->growth && !s->failed)
        growth_sim_enlarge_disks(s);
    if (sim_until(s, s->now_us + LIVENESS_US / 2, all_quiet))
        return true;
    if (!s->failed) {
        unsigned waiting = 0;
        char why[160];
        caller_unsettled(s, why, sizeof(why));
        for (unsigned i = 0; i < s->n_callers; i++)
            waiting += !caller_quiet(&s->callers[i]);
        struct buf who = {0};
        members_tell(s, &who);
        sim_fail(s, "%u s after healing %u callers still wait, and the placement is %s%.*s", LIVENESS_US / 1000000, waiting,
                 why, (int)who.len, (const char *)who.data);
        buf_release(&who);
    }
    return false;
}

static bool final_reads(struct sim *s)
{
    work_read_everything(s);
    if (sim_until(s, s->now_us + LIVENESS_US, all_quiet))
        return true;
    sim_fail(s, "the last reads were not answered");
    return false;
}

static bool is_there(const struct sim *s, const struct ctrl_group *g)
{
    unsigned found = 0, bound = 0;
    for (unsigned k = 0; k < g->n; k++) {
        bound += g->members[k].node != 0;
        for (unsigned i = 0; g->members[k].node && i < s->n_machines; i++)
            found += s->machines[i].node && node_id(s->machines[i].node) == g->members[k].node;
    }
    return found == bound;
}

/* A member whose disk was lost holds the upgrade up until it is replaced. */
static bool all_members_there(struct sim *s)
{
    const struct ctrl_view *v = caller_newest_view(s);
    struct ctrl_group ctl;
    ctrl_view_controllers(v, &ctl);
    bool all = is_there(s, &ctl);
    for (unsigned i = 0; all && i < v->n_groups; i++)
        all = is_there(s, &v->groups[i]);
    return all;
}

static void check_directories(struct sim *s)
{
    struct node_replica_info r;
    for (unsigned i = 0; i < s->n_machines && work_prepared(s); i++)
        for (unsigned k = 0; s->machines[i].node && node_replica_info(s->machines[i].node, k, &r); k++)
            if (r.kv) {
                work_check_token(s, r.kv);
                work_check_links(s, r.kv, "d0");
                work_check_links(s, r.kv, "d1");
            }
}

/* All machines run the newest release, so all groups have its format. */
static bool upgraded(struct sim *s)
{
    struct node_replica_info r;
    if (!all_members_there(s))
        return true;
    for (unsigned i = 0; i < s->n_machines; i++)
        for (unsigned k = 0; s->machines[i].node && node_replica_info(s->machines[i].node, k, &r); k++)
            if (r.kv && kv_format(r.kv) < FORMAT_NEWEST)
                return false;
    return true;
}

/* Waits for the newest format, so that the calm phases and the last moves test that one. */
static bool upgrade_ends(struct sim *s)
{
    if (upgraded(s))
        return true;
    if (!sim_until(s, s->now_us + CATCH_UP_US, upgraded))
        sim_fail(s, "%u s after healing a group does not have the newest format", CATCH_UP_US / 1000000);
    return !s->failed && calm_down(s);
}

static bool growth_ends(struct sim *s)
{
    if (!s->growth)
        return true;
    growth_sim_end(s);
    return !s->failed && calm_down(s);
}

/* What every run ends with: all that waits is answered, everybody has caught up, and what clients saw has an order. */
bool sim_end(struct sim *s)
{
    struct buf why = {0};
    if (!s->failed && calm_down(s) && final_reads(s)) {
        if (!sim_until(s, s->now_us + CATCH_UP_US, truth_caught_up))
            sim_fail(s, "%u s after the last operation a member has not caught up with its group", CATCH_UP_US / 1000000);
        truth_check_equal_state(s);
        check_directories(s);
        verification_end(s);
        if (!sim_until(s, s->now_us + CATCH_UP_US, upgraded))
            sim_fail(s, "%u s after the last operation a group does not have the newest format", CATCH_UP_US / 1000000);
        if (!sim_until(s, s->now_us + CATCH_UP_US, values_over))
            sim_fail(s, "%u s after the last operation a rename to another shard has not ended", CATCH_UP_US / 1000000);
    }
    if (!s->failed && !history_check(&s->history, &why))
        sim_fail(s, "not linearizable: %.*s", (int)why.len, (const char *)why.data);
    buf_release(&why);
    s->counts.elections = truth_elections(s->truth);
    s->counts.virtual_us = s->now_us;
    return !s->failed;
}

bool sim_has_locks_and_volumes(uint64_t seed) { return !has_credentials(seed) && has_mounts(seed) && has_volumes(seed); }

static void trace_plan(struct sim *s)
{
    sim_trace(s, "plan: machines=%u controllers=%u shards=%u snapshot=%lld chunk=%u delay=%llu%s%s%s%s%s%s%s%s%s%s%s%s%s%s%s",
              s->n_machines, s->n_controllers, s->nshards, (long long)s->snapshot_bytes, s->chunk_bytes,
              (unsigned long long)s->network.delay_max_us, s->files ? " files" : "", s->caches ? " caches" : "",
              s->credentials ? " credentials" : "", s->locks ? " locks" : "", s->readers ? " readers" : "",
              s->lifetimes ? " lifetimes" : "", s->mover ? " usage" : "", s->snapshots ? " snapshots" : "",
              s->bank ? " bank" : "", s->watches ? " watches" : "", s->volumes ? " volumes" : "",
              s->growth ? " growth" : "", s->prehistory.format ? " prehistory" : "", s->holds ? " holds" : "",
              s->exports ? " exports" : "");
}

bool sim_run(struct sim *s, uint64_t fault_us)
{
    if (sim_one_in(s->seed, "has watches", WATCHES_ONE_IN))
        s->watches = watches_new(s);
    if (sim_found(s)) {
        if (s->growth)
            growth_sim_begin(s);
        if (has_credentials(s->seed)) {
            credentials_begin(s);
            verbs_begin(s, sim_one_in(s->seed, "verbs have a key", 2) ? credentials_key_for_all(s) : NULL);
        } else if (has_mounts(s->seed))
            mounts_begin(s);
        else if (s->caches && sim_one_in(s->seed, "has readers", 2))
            readers_begin(s);
        else if (sim_one_in(s->seed, "has lifetimes", 5))
            lifetimes_sim_begin(s);
        else
            mover_begin(s);
        if (sim_one_in(s->seed, "has snapshots", SNAPSHOTS_ONE_IN))
            snapshots_begin(s);
        if (sim_one_in(s->seed, "has bank", BANK_ONE_IN))
            bank_begin(s);
        if (s->watches)
            watches_begin(s);
        if (has_volumes(s->seed))
            volumes_begin(s);
        if (sim_one_in(s->seed, "has holds", s->snapshots ? HOLDS_WITH_SNAPSHOTS_ONE_IN : HOLDS_ONE_IN))
            holders_begin(s);
        if (s->holds || sim_one_in(s->seed, "has exports", EXPORTS_ONE_IN))
            exports_begin(s);
        trace_plan(s);
        if (s->growth)
            growth_sim_run_steps(s);
        faults_begin(s);
        sim_until(s, s->now_us + fault_us, NULL);
    }
    if (s->locks)
        mounts_run_faults(s);
    if (s->volumes)
        volumes_run_faults(s);
    if (s->failed || !calm_down(s) || !upgrade_ends(s) || !growth_ends(s))
        return sim_end(s);
    if (s->exports)
        exports_run_calm(s);
    if (s->volumes)
        volumes_run_calm(s);
    if (s->locks)
        mounts_run_calm(s);
    if (s->readers)
        readers_run_calm(s);
    if (s->bank)
        bank_run_calm(s);
    if (s->snapshots)
        snapshots_run_calm(s);
    if (s->lifetimes)
        lifetimes_sim_run_calm(s);
    if (s->credentials) {
        credentials_run_calm(s);
        verbs_run_calm(s);
    }
    if (s->mover)
        mover_end(s);
    if (s->holds)
        holders_run_calm(s);
    last_moves_run(s);
    if (s->exports)
        exports_end(s);
    if (s->holds)
        holders_end(s);
    if (s->prehistory.format)
        prehistory_end(s);
    if (s->volumes)
        volumes_end(s);
    if (s->credentials) {
        verbs_end(s);
        credentials_end(s);
    }
    if (s->watches)
        watches_finish(s);
    if (s->lifetimes)
        lifetimes_sim_end(s);
    if (s->bank)
        bank_end(s);
    if (s->readers)
        readers_end(s);
    if (s->locks)
        mounts_end(s);
    if (s->exports || s->credentials)
        exports_check_leases_end(s);
    if (s->snapshots)
        snapshots_end(s);
    if (sim_end(s))
        health_last_phase(s);
    s->counts.virtual_us = s->now_us;
    return !s->failed;
}
