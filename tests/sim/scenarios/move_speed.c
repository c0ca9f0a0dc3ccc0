/* The speed and the cost of a move (P138). Shard 0 moves from GROUP to TARGET, and each machine's uplink limits what
 * the machine sends. --verbose prints the figures. */
#include <stdio.h>

#include "tests/sim/scenarios/late/late.h"

#define TARGET (GROUP + 1)
#define FIRST 3u
#define SLOWED "slowed  the programs that write into shard 0"
#define FILE_BYTES (512u << 10)
#define LINK_BYTES_PER_SECOND 25000000u
#define MEASURED_BYTES (9u << 20) /* A leader sends directly until it has measured its followers (P108). */
#define START_BYTES (20u << 20)   /* Those bytes, and a window. */

static struct run {
    uint64_t shard_bytes, piece_bytes, first_piece_us, last_piece_us;
    uint64_t steady_us; /* The time at which START_BYTES of pieces had been sent. */
    uint64_t sent_bytes[SIM_MACHINES_MAX];
    unsigned pieces, lost_piece;
    unsigned cut_leader; /* 0: none. */
    struct sim_caller *writer;
    size_t commit_bytes;
    bool is_committed;
} run;

static bool count_frame(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    if (from < s->n_machines && from != to)
        run.sent_bytes[from] += blob_bytes(p->bytes).len;
    if (p->msg.kind != MSG_PULL_REPLY || !p->msg.pull_reply.rows.len)
        return true;
    run.piece_bytes += p->msg.pull_reply.rows.len;
    if (!p->msg.pull_reply.round)
        run.last_piece_us = s->now_us;
    if (!run.pieces++)
        run.first_piece_us = s->now_us;
    if (!run.steady_us && run.piece_bytes >= START_BYTES)
        run.steady_us = s->now_us;
    return run.pieces != run.lost_piece;
}

static void put(struct sim *s, const char *key)
{
    static const uint8_t data[FILE_BYTES] = {1};
    struct kv_request q = {.op = KV_PUT, .key = bytes_str(key), .mode = 0644, .data = bytes_of(data, sizeof(data))};
    check(s, !bed_request(s, 1, &q), "a file is written");
}

static void limit_links(struct sim *s, uint64_t bytes_per_second)
{
    for (unsigned i = FIRST; i < s->n_machines; i++)
        s->machines[i].uplink.bytes_per_second = bytes_per_second;
}

/* TARGET has the last three machines, so with six machines both groups share all of theirs. */
static void begin(struct sim *s, unsigned mib)
{
    struct ctrl_join_group groups[] = {{.gid = GROUP, .n = 3}, {.gid = TARGET, .n = 3}};
    char dir[NAME_BYTES], path[2 * NAME_BYTES];
    s->network.delay_min_us = s->network.delay_max_us = 50 + draw(s, 200); /* Frames keep their order. */
    for (unsigned i = 0; i < 3; i++) {
        memcpy(groups[0].addrs[i], s->machines[FIRST + i].addr, ADDR_BYTES_MAX);
        memcpy(groups[1].addrs[i], s->machines[s->n_machines - 3 + i].addr, ADDR_BYTES_MAX);
    }
    check(s, !bed_command(s, &(struct ctrl_command){.op = CTRL_JOIN, .n_groups = 2, .groups = groups}), "the join");
    settled(s);
    name_in_shard(s, 0, dir);
    expect_op(s, 1, KV_MKDIR, dir, "", RGKV_OK);
    run = (struct run){.shard_bytes = (uint64_t)mib << 20, .commit_bytes = 4096};
    for (unsigned i = 0; i < run.shard_bytes / FILE_BYTES; i++) {
        snprintf(path, sizeof(path), "%s/f%u", dir, i);
        put(s, path);
    }
    pass(s, 3000);
    limit_links(s, LINK_BYTES_PER_SECOND);
    s->bed->late.passes = count_frame;
}

static void move_shard(struct sim *s)
{
    move(s, 0, TARGET);
    settled(s);
    sim_trace(s, "figures: %lu bytes in %lu us", run.piece_bytes, run.last_piece_us - run.first_piece_us);
    check(s, run.piece_bytes >= run.shard_bytes, "the shard has moved");
}

/* Each commit of TARGET takes 20 ms, as on hard disks. */
static void delay_commits(struct sim *s)
{
    for (unsigned from = s->n_machines - 3; from < s->n_machines; from++)
        for (unsigned to = s->n_machines - 3; to < s->n_machines; to++)
            s->network.slow_us[from][to] = 10000;
}

/* ---- an idle cluster ---- */

static void check_full_speed(struct sim *s)
{
    const uint64_t bytes = run.shard_bytes - START_BYTES;
    for (unsigned i = FIRST; i < s->n_machines; i++)
        sim_trace(s, "figures: machine %u has sent %lu bytes", i, run.sent_bytes[i]);
    check(s, run.last_piece_us - run.steady_us < bytes * 1000000 / LINK_BYTES_PER_SECOND * 5 / 4,
          "the move takes 80 % of the link");
    for (unsigned i = FIRST; i < s->n_machines; i++)
        check(s, run.sent_bytes[i] < run.shard_bytes + MEASURED_BYTES, "no machine sends a later byte twice");
}

static void move_fills_link(struct sim *s)
{
    begin(s, 36);
    delay_commits(s);
    move_shard(s);
    check_full_speed(s);
}

static void shares_machines(struct sim *s)
{
    begin(s, 36);
    const unsigned leader = FIRST + s->seed % 3;
    if (!s->failed && leader_machine(s, GROUP) != leader)
        check(s, !transfer(s, GROUP, replica_of(s, leader).member), "the source gets another leader");
    pass(s, 1000);
    move_shard(s);
    check(s, leader_machine(s, GROUP) == leader, "the pieces cause no election");
    check_full_speed(s);
}

/* Each piece takes much longer than the time after which its request is repeated. */
static void thin_link(struct sim *s)
{
    begin(s, 3);
    limit_links(s, 0);
    for (unsigned i = FIRST; i < FIRST + 3; i++)
        s->machines[i].uplink.bytes_per_second = LINK_BYTES_PER_SECOND / 40;
    move_shard(s);
    check(s, run.piece_bytes < run.shard_bytes * 101 / 100, "no piece is sent twice");
}

static void loses_a_piece(struct sim *s)
{
    begin(s, 4);
    run.lost_piece = 1 + draw(s, 22);
    move_shard(s);
    check(s, run.piece_bytes < run.shard_bytes + 1ull * PULL_LINK_PIECES_MAX * PULL_STREAM_PIECE_BYTES,
          "only the pieces in flight are sent again");
    check(s, run.last_piece_us - run.first_piece_us < 1000000, "the loss is noticed soon");
}

/* ---- beside a program ---- */

static void commit_done(struct sim *s, const struct client_effect *e)
{
    check(s, !e->err, "a small file is written");
    run.is_committed = true;
}

/* bed_request() would notice the reply too late for a measurement. */
static void commit(struct sim *s, const char *key)
{
    static const uint8_t zeros[FILE_BYTES];
    struct kv_request q = {.op = KV_PUT, .key = bytes_str(key), .mode = 0644, .data = {zeros, run.commit_bytes}};
    const uint64_t deadline_us = s->now_us + BED_WAIT_US;
    run.is_committed = false;
    client_submit(run.writer->client, &(struct client_request){.kind = CLIENT_KV, .tag = &run, .kv = &q}, s->now_us);
    caller_drain(s, run.writer);
    while (!run.is_committed && !s->failed) {
        check(s, s->now_us < deadline_us, "a commit ends");
        sim_until(s, s->now_us + 100, NULL);
    }
}

static void writer_begin(struct sim *s, const char *key)
{
    run.writer = &s->callers[caller_new(s, LIE_NONE)];
    run.writer->on_done = commit_done;
    commit(s, key);
}

static uint64_t mean_commit_us(struct sim *s, const char *key, uint64_t for_us)
{
    uint64_t began_us = s->now_us, n = 0;
    do {
        commit(s, key);
        n++;
    } while (!s->failed && s->now_us < began_us + for_us);
    return (s->now_us - began_us) / n;
}

static void yields_to_a_program(struct sim *s)
{
    char key[NAME_BYTES];
    begin(s, 16);
    name_in_shard(s, s->seed % 2 ? 1 : s->nshards - 1, key); /* At the source, or at the destination. */
    writer_begin(s, key);
    const uint64_t alone_us = mean_commit_us(s, key, 100000);
    move(s, 0, TARGET);
    for (unsigned i = 0; i < 10000 && !run.pieces && !s->failed; i++)
        commit(s, key);
    const uint64_t beside_us = mean_commit_us(s, key, 600000), stopped_us = s->now_us;
    sim_trace(s, "figures: a commit takes %lu us, and %lu us beside %u pieces", alone_us, beside_us, run.pieces);
    check(s, run.pieces > 3, "the copy advances");
    check(s, beside_us < 2 * alone_us, "the program keeps half of its speed");
    settled(s);
    check(s, run.last_piece_us < stopped_us + 2200000, "the rests end soon after the program");
}

static void ignores_a_trickle(struct sim *s)
{
    char key[NAME_BYTES];
    begin(s, 36);
    name_in_shard(s, s->seed % 2 ? 1 : s->nshards - 1, key);
    writer_begin(s, key);
    move(s, 0, TARGET);
    for (unsigned i = 0; i < 50 && run.piece_bytes < run.shard_bytes && !s->failed; i++) {
        commit(s, key);
        pass(s, 200);
    }
    settled(s);
    check_full_speed(s);
}

/* The writer changes more bytes than the copy sends, so only the last rounds must slow it. */
static void lets_an_overwriter_run(struct sim *s)
{
    char dir[NAME_BYTES], key[2 * NAME_BYTES];
    bool was_slowed = false;
    begin(s, 16);
    name_in_shard(s, 0, dir);
    snprintf(key, sizeof(key), "%s/table", dir);
    run.commit_bytes = FILE_BYTES / 16;
    writer_begin(s, key);
    const uint64_t alone_us = mean_commit_us(s, key, 300000);
    move(s, 0, TARGET);
    while (!run.pieces && !s->failed)
        commit(s, key);
    const uint64_t beside_us = mean_commit_us(s, key, 2000000);
    sim_trace(s, "figures: a commit takes %lu us, and %lu us beside the first round", alone_us, beside_us);
    check(s, beside_us < 2 * alone_us, "the writer keeps half of its speed");
    check(s, !text_has(s, CTRL_READ_STATUS, SLOWED), "the status names no slowed writer");
    for (unsigned i = 0; i < 200 && caller_newest_view(s)->shards[0].target && !s->failed; i++) {
        mean_commit_us(s, key, 300000);
        was_slowed |= text_has(s, CTRL_READ_STATUS, SLOWED);
    }
    check(s, was_slowed, "the status says when the writer is slowed");
    check(s, caller_newest_view(s)->shards[0].holder == TARGET, "the move ends beside the writer");
}

/* ---- a new leader ---- */

/* From the end of round 0 on, the entries of the destination's leader reach no follower. */
static bool loses_the_window(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    const struct msg *m = &p->msg;
    if (m->kind == MSG_PULL_REPLY && m->pull_reply.pulled.done && !run.cut_leader)
        run.cut_leader = to;
    if (m->kind == MSG_PULL && from == run.cut_leader)
        check(s, !m->pull.round, "no round is requested before the end of the last one is applied");
    return count_frame(s, from, to, p) &&
           (m->kind != MSG_RAFT || m->raft.envelope.gid != TARGET || from != run.cut_leader);
}

static void leader_loses_its_window(struct sim *s)
{
    begin(s, 16);
    s->bed->late.passes = loses_the_window;
    move_shard(s);
    check(s, run.piece_bytes > run.shard_bytes + VALUE_CHUNK_BYTES, "pieces were lost with the leader");
    check(s, run.piece_bytes < run.shard_bytes * 7 / 4, "the new leader continues the copy");
    s->bed->late.passes = NULL;
}

const struct scenario scenarios_move_speed[] = {
    {"MS1", "An idle move fills the link although commits are slow", 9, -1, SCRIPT(move_fills_link), true},
    {"MS2", "Groups on the same machines send no byte of a move twice", 6, -1, SCRIPT(shares_machines), true},
    {"MS3", "A repeated request sends no piece again", 9, -1, SCRIPT(thin_link), true},
    {"MS4", "A lost piece costs only the pieces in flight", 9, -1, SCRIPT(loses_a_piece), true},
    {"MS5", "A move yields to a program at either end", 9, -1, SCRIPT(yields_to_a_program), true},
    {"MS6", "A new leader continues behind the committed pieces", 9, -1, SCRIPT(leader_loses_its_window), true},
    {"MS7", "A trickle of writes does not slow a move", 9, -1, SCRIPT(ignores_a_trickle), true},
    {"MS8", "A writer in the moving shard is slowed only when the rounds fail to shrink", 9, -1,
     SCRIPT(lets_an_overwriter_run), true},
    {0},
};
