/* The hard cases of holds. All shards begin in one group. */
#include <limits.h>
#include <stdio.h>

#include "tests/sim/bed.h"
#include "tests/sim/exports.h"
#include "tests/sim/holds/model.h"
#include "tests/sim/outages.h"
#include "tests/sim/snapshots/model.h"

#define GROUP BED_FIRST_GROUP
#define WRITER 0u
#define READER (FIRST_READER + 2) /* It has no cache. */
#define CACHING_READER (FIRST_OTHER - 1)
#define AT_ONCE_MS 100u

static struct worker *worker(struct sim *s, unsigned number) { return &s->holds->workers[number]; }
static bool first_part_is_stored(struct sim *s) { return worker(s, WRITER)->step; }
static void await(struct sim *s, uint64_t ms, const char *what) { within(s, ms, workers_are_idle, what); }

static void check_took(struct sim *s, unsigned number, uint64_t min_ms, uint64_t max_ms, const char *what)
{
    const uint64_t ms = worker(s, number)->took_us / 1000;
    if (worker(s, number)->is_working || ms < min_ms || ms > max_ms)
        sim_fail(s, "%s: it has taken %lu ms, and not %lu to %lu", what, ms, min_ms, max_ms);
}

static void run_job(struct sim *s, unsigned number, struct plan plan)
{
    worker_begin(s, number, plan);
    await(s, 5000, "a job ends");
    check(s, !worker(s, number)->call.err, "the job succeeds");
}

/* Creates the files, and lets each mount find the leader. */
static void begin(struct sim *s)
{
    join(s, GIDS(GROUP));
    settled(s);
    pass(s, 2000);
    holders_new(s);
    for (unsigned path = 0; path < PATHS; path++) {
        if (path < PATHS - 1)
            run_job(s, FIRST_OTHER, (struct plan){JOB_MKDIR, path});
        run_job(s, FIRST_OTHER, (struct plan){JOB_PUT, path});
    }
    for (unsigned i = 0; i < MOUNTS; i++)
        run_job(s, FIRST_READER + i, (struct plan){JOB_GET, PATHS - 1});
}

static void end(struct sim *s)
{
    holders_end(s);
    check(s, s->counts.values_judged && !s->counts.values_excused, "no hold has lapsed");
}

/* Stores the first of two parts. The second one follows after a second. */
static void begin_value(struct sim *s, unsigned path)
{
    worker_begin(s, WRITER, (struct plan){JOB_WRITE, path, .parts = 2, .pause_us = 1000000});
    within(s, 1500, first_part_is_stored, "the first part is stored");
}

static void check_has_read_value(struct sim *s, unsigned parts)
{
    struct part room[PARTS_MAX];
    const struct bytes wanted = value_parts(s->holds, worker(s, WRITER)->value, 0, parts, room);
    check(s, bytes_eq(buf_bytes(&worker(s, READER)->call.data), wanted), "the reader gets what the writer has stored");
}

static void kill_leader(struct sim *s)
{
    const unsigned leader = leader_machine(s, GROUP);
    check(s, leader != UINT_MAX, "the group has a leader");
    machine_down(s, leader);
}

/* ---- fail-overs and deaths ---- */

static void leader_dies_in_value(struct sim *s)
{
    begin(s);
    begin_value(s, 0);
    pass(s, draw(s, 200));
    kill_leader(s);
    worker_begin(s, READER, (struct plan){JOB_GET});
    await(s, 2000, "the writer and the reader finish");
    check_has_read_value(s, 2);
    end(s);
}

static void leader_dies_after_value(struct sim *s)
{
    begin(s);
    run_job(s, WRITER, (struct plan){JOB_WRITE, .parts = 2});
    pass(s, draw(s, 500));
    kill_leader(s);
    worker_begin(s, READER, (struct plan){JOB_GET});
    worker_begin(s, FIRST_READER, (struct plan){JOB_GET, 1});
    await(s, 5000, "both readers finish");
    check_took(s, READER, 0, worker(s, FIRST_READER)->took_us / 1000 + 300, "the read of the finished file");
    check_has_read_value(s, 2);
    end(s);
}

static void writer_dies_in_value(struct sim *s)
{
    begin(s);
    begin_value(s, 0);
    outage_kill(s, worker(s, WRITER)->mount);
    worker(s, WRITER)->is_working = false;
    worker_begin(s, READER, (struct plan){JOB_GET});
    await(s, 3000, "the hold lapses");
    check_took(s, READER, 1800, 2300, "the read of a dead writer's file");
    check_has_read_value(s, 1);
}

/* ---- who waits ---- */

static bool other_is_idle(struct sim *s) { return !worker(s, FIRST_OTHER)->is_working; }

static void unrelated_files(struct sim *s)
{
    struct kv_request q = {.op = KV_PUT, .mode = 0644};
    char neighbour[PATH_BYTES + 1];
    begin(s);
    snprintf(neighbour, sizeof(neighbour), "%sg", s->holds->paths[0]);
    begin_value(s, 0);
    worker_begin(s, READER, (struct plan){JOB_GET});
    worker_begin(s, FIRST_OTHER + 1, (struct plan){JOB_APPEND});
    const uint64_t began_us = s->now_us;
    struct worker *other = worker(s, FIRST_OTHER);
    struct call call = {0};
    q.key = bytes_str(neighbour);
    check(s, !call_and_wait(s, other->mount, &call, &q), "a file in the same directory is written");
    q = (struct kv_request){.op = KV_GET, .key = q.key, .length = 1};
    check(s, !call_and_wait(s, other->mount, &call, &q), "that file is read");
    q = (struct kv_request){.op = KV_STAT, .key = bytes_str(s->holds->paths[0])};
    check(s, !call_and_wait(s, other->mount, &call, &q), "the held file is looked up");
    q.op = KV_LIST;
    q.key.len -= strlen("/f");
    check(s, !call_and_wait(s, other->mount, &call, &q), "its directory is listed");
    call_release(&call);
    check(s, s->now_us - began_us < 2 * AT_ONCE_MS * 1000, "none of these calls waits");
    worker_begin(s, FIRST_OTHER, (struct plan){JOB_WRITE, 1, .parts = 2});
    within(s, 2 * AT_ONCE_MS, other_is_idle, "another file gets a hold and a value");
    check(s, worker(s, READER)->is_working && worker(s, FIRST_OTHER + 1)->is_working, "the held file's users wait");
    end(s);
}

/* Each job meets a held file while readers watch both paths. The last round has the holder's own rename instead. */
static void users_of_held_file(struct sim *s)
{
    begin(s);
    for (enum job job = JOB_OPEN; job <= JOB_RENAME; job++) {
        pass(s, 1500); /* A file that has changed recently gets no read lease. */
        const unsigned user = job <= JOB_GET ? CACHING_READER : FIRST_OTHER;
        begin_value(s, 0);
        pass(s, 600);
        worker_begin(s, user, (struct plan){job, .parts = 1});
        worker_begin(s, READER, (struct plan){JOB_GET, 1, .repeats = true});
        pass(s, 200);
        worker(s, READER)->plan.repeats = false;
        check(s, worker(s, user)->is_working, "the user of a held file waits");
        await(s, 200 + 3 * AT_ONCE_MS, "it continues when the value is finished");
    }
    worker_begin(s, WRITER, (struct plan){JOB_WRITE, .parts = 2, .rename_after = 1, .pause_us = 300000});
    worker_begin(s, READER, (struct plan){JOB_GET, 1, .repeats = true});
    pass(s, 1000);
    check(s, s->counts.held_renames == 1, "the holder has renamed its file");
    end(s);
    run_job(s, READER, (struct plan){JOB_GET, 1});
    check_has_read_value(s, 2);
}

/* A PREPARE has the client's sequence number for the coordinator's shard. Here the same client's last request to the
 * participant had that number too, so the PREPARE resembles a retry. */
static void held_file_at_participant(struct sim *s)
{
    begin(s);
    run_job(s, FIRST_OTHER, (struct plan){JOB_PUT, 1});
    begin_value(s, 1);
    worker_begin(s, FIRST_OTHER, (struct plan){JOB_TXN_PUT});
    await(s, 1000 + 3 * AT_ONCE_MS, "the value and the transaction end");
    check_took(s, FIRST_OTHER, 900, 1000 + 3 * AT_ONCE_MS, "the transaction");
    check(s, !worker(s, FIRST_OTHER)->call.err, "the transaction commits");
    end(s);
}

/* One holder renames its file over the file of another, whose own rename arrives between the logging and the applying
 * of that replacement. */
static void holders_rename_in_turn(struct sim *s)
{
    const uint64_t commit_us = 40000;
    begin(s);
    for (unsigned from = 0; from < s->n_machines; from++)
        for (unsigned to = 0; to < s->n_machines; to++)
            s->network.slow_us[from][to] = from == to ? 0 : commit_us / 2;
    for (unsigned i = 0; i < 2; i++) {
        const uint64_t pause_us = 400000 + i * commit_us * 3 / 2;
        worker_begin(s, i, (struct plan){JOB_WRITE, i, .parts = 2, .rename_after = 1, .pause_us = pause_us});
    }
    worker_begin(s, READER, (struct plan){JOB_GET, 2, .repeats = true});
    pass(s, 2000);
    end(s);
}

/* ---- starvation ---- */

/* Two writers take turns at path 0, and the third one writes at path 1, so the group always has a hold. */
static void begin_busy_writers(struct sim *s)
{
    begin(s);
    for (unsigned i = 0; i < WRITERS; i++)
        worker_begin(s, i,
                     (struct plan){JOB_WRITE, i / 2, .parts = 3, .pause_us = 60000 + draw(s, 40000), .repeats = true});
    pass(s, 300);
}

static void check_longest(struct sim *s, unsigned number, uint64_t max_ms)
{
    if (worker(s, number)->longest_us > max_ms * 1000)
        sim_fail(s, "a job of worker %u has taken %lu ms", number, worker(s, number)->longest_us / 1000);
}

/* A value takes about 200 ms. An open has two calls that may wait. */
static void busy_writers_and_readers(struct sim *s)
{
    static const unsigned users[] = {READER, CACHING_READER, FIRST_OTHER, FIRST_OTHER + 1};
    static const enum job jobs[] = {JOB_GET, JOB_OPEN, JOB_APPEND, JOB_PUT};
    begin_busy_writers(s);
    for (unsigned i = 0; i < ARRAY_LEN(users); i++)
        worker_begin(s, users[i], (struct plan){jobs[i], .repeats = true});
    pass(s, 4000);
    end(s);
    for (unsigned i = 0; i < WRITERS; i++)
        check_longest(s, i, 1500);
    for (unsigned i = 0; i < ARRAY_LEN(users); i++)
        check_longest(s, users[i], jobs[i] == JOB_OPEN ? 1000 : 600);
}

static void busy_writers_and_snapshots(struct sim *s)
{
    begin_busy_writers(s);
    snapshots_new(s, true);
    for (unsigned i = 0; i < 2 && !s->failed; i++) {
        pass(s, 200 + draw(s, 200));
        snapshots_command(s, CTRL_SNAPSHOT_TAKE, i);
        snapshots_await(s);
        check(s, !s->snapshots->result.err && s->snapshots->took_us < 1500000, "the snapshot is taken soon");
    }
    end(s);
    snapshots_end(s);
    check(s, s->counts.values_in_snapshots == 2 * PATHS, "both snapshots have all files");
}

static void busy_writers_and_exports(struct sim *s)
{
    begin_busy_writers(s);
    exports_begin(s);
    pass(s, 8000);
    exports_end(s);
    end(s);
    check(s, s->counts.exported_values, "an export has a busy file");
    for (unsigned i = 0; i < WRITERS; i++)
        check_longest(s, i, 1500);
}

static void busy_writers_and_moves(struct sim *s)
{
    begin_busy_writers(s);
    worker_begin(s, READER, (struct plan){JOB_GET, .repeats = true});
    worker_begin(s, FIRST_READER, (struct plan){JOB_GET, 1, .repeats = true});
    join(s, GIDS(GROUP + 1));
    settled(s);
    for (uint32_t i = 0; i < 4 && !s->failed; i++) {
        const uint32_t shard = i % 2;
        const uint64_t to = shards_at(s, GROUP) >> shard & 1 ? GROUP + 1 : GROUP;
        move(s, shard, to);
        within(s, 2000, caller_settled, "the shard moves");
        check(s, shards_at(s, to) >> shard & 1, "the other group serves the shard");
        pass(s, 300);
    }
    end(s);
}

const struct scenario scenarios_holds[] = {
    {"HO1", "A reader waits for the rest of a value through a fail-over", 6, -1, SCRIPT(leader_dies_in_value)},
    {"HO2", "A finished value delays no reader after a fail-over", 6, -1, SCRIPT(leader_dies_after_value)},
    {"HO3", "A dead writer delays a reader for two seconds", 6, -1, SCRIPT(writer_dies_in_value)},
    {"HO4", "A hold delays no other file, no lookup and no listing", 6, -1, SCRIPT(unrelated_files)},
    {"HO5", "Each user of a held file waits for the whole value", 6, -1, SCRIPT(users_of_held_file), .caches = true},
    {"HO6", "Busy writers starve no reader and no writer", 6, -1, SCRIPT(busy_writers_and_readers), .caches = true},
    {"HO7", "Snapshots beside busy writers have whole values", 6, -1, SCRIPT(busy_writers_and_snapshots)},
    {"HO8", "Shards move between the values of busy writers", 9, -1, SCRIPT(busy_writers_and_moves), .nshards = 3},
    {"HO9", "A transaction waits for a held file in another shard", 6, -1, SCRIPT(held_file_at_participant)},
    {"HO10", "A holder's rename takes no file that another client holds", 6, -1, SCRIPT(holders_rename_in_turn)},
    {"HO11", "Exports beside busy writers have whole values", 6, -1, SCRIPT(busy_writers_and_exports), .nshards = 3},
    {0},
};
