/* Relayed entries (P107, P108). One group has all machines from 3 on: three or five. A writer keeps large requests in
 * flight, and each machine's uplink limits what the machine sends. --verbose prints the figures. */
#include <limits.h>
#include <stdio.h>

#include "tests/sim/bed.h"

#define GROUP 100u
#define FIRST 3u
#define PIECE_BYTES (64u << 10)
#define PIECES_IN_FLIGHT 6u
#define LINK_BYTES_PER_SECOND 32000000u
#define PIECE_US (PIECE_BYTES * 1000000ull / LINK_BYTES_PER_SECOND)
#define LOST_MESSAGE_US (3ull * HEARTBEAT_US_DEFAULT) /* Two silent heartbeat intervals, and the wait for the next. */

static struct run {
    struct sim_caller *writer;
    unsigned leader, in_flight;
    unsigned relay, target; /* The machines of the last relayed message, which is bed->late.parcel. */
    uint64_t reply_us;
    struct figures { /* Of one call of write_pieces(). */
        uint64_t sent_bytes[SIM_MACHINES_MAX], relayed[SIM_MACHINES_MAX];
        uint64_t orders, refusals, longest_pause_us, took_us;
    } last;
} run;

static unsigned followers(const struct sim *s) { return s->n_machines - FIRST - 1; }

static unsigned random_follower(struct sim *s)
{
    unsigned machine = FIRST + draw(s, followers(s));
    return machine + (machine >= run.leader);
}

static struct raft_status status_at(const struct sim *s, unsigned machine)
{
    struct node_replica_info info;
    struct raft_status status = {0};
    if (s->machines[machine].node && node_replica_info(s->machines[machine].node, 0, &info) && info.raft)
        raft_status(info.raft, &status);
    return status;
}

static bool count_frame(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    const struct raft_message *m = &p->msg.raft.message;
    unsigned source = sim_machine_of(s, from);
    if (source != UINT_MAX && source != sim_machine_of(s, to))
        run.last.sent_bytes[source] += blob_bytes(p->bytes).len;
    if (p->msg.kind != MSG_RAFT)
        return true;
    run.last.orders += m->kind == RAFT_RELAY_ORDER;
    run.last.refusals += m->kind == RAFT_APPEND_REPLY && m->rejected;
    if (m->kind == RAFT_RELAYED) {
        run.last.relayed[from]++;
        run.relay = from;
        run.target = to;
        sim_parcel_unref(s->bed->late.parcel);
        s->bed->late.parcel = p;
        p->refs++;
    }
    return true;
}

/* ---- the writer ---- */

static void piece_done(struct sim *s, const struct client_effect *e)
{
    check(s, !e->err, "a piece is written");
    run.last.longest_pause_us = MAX(run.last.longest_pause_us, s->now_us - run.reply_us);
    run.reply_us = s->now_us;
    run.in_flight--;
}

static bool is_done(struct sim *s) { return !run.in_flight; }

static void submit_pieces(struct sim *s, unsigned n)
{
    static const uint8_t data[PIECE_BYTES] = {1};
    struct kv_request q = {.op = KV_PUT, .key = bytes_str("large"), .mode = 0644, .data = bytes_of(data, sizeof(data))};
    for (unsigned i = 0; i < n && !s->failed; i++) {
        for (unsigned waits = 0; run.in_flight >= PIECES_IN_FLIGHT && !s->failed; waits++) {
            check(s, waits < 10000, "a piece is written within 10 s");
            pass(s, 1);
        }
        run.in_flight++;
        client_submit(run.writer->client, &(struct client_request){.kind = CLIENT_KV, .tag = &run, .kv = &q},
                      s->now_us);
        caller_drain(s, run.writer);
        sim_until(s, s->now_us + PIECE_US / 2, NULL);
    }
}

static void write_pieces(struct sim *s, unsigned n)
{
    uint64_t began_us = run.reply_us = s->now_us;
    run.last = (struct figures){0};
    submit_pieces(s, n);
    within(s, 10000, is_done, "all pieces are written");
    run.last.took_us = run.reply_us - began_us;
    sim_trace(s, "figures: %u pieces in %lu us, %lu orders, the longest pause was %lu us", n, run.last.took_us,
              run.last.orders, run.last.longest_pause_us);
}

static void writer_moves_to(struct sim *s, unsigned machine)
{
    run.writer->local_machines = machine == UINT_MAX ? 0 : 1u << machine;
    pass(s, 1100);
}

static void begin(struct sim *s)
{
    struct ctrl_join_group group = {.gid = GROUP, .n = followers(s) + 1};
    s->network.delay_min_us = s->network.delay_max_us = 50 + draw(s, 200); /* Frames keep their order. */
    s->relay_bytes_min = PIECE_BYTES / 2;
    for (unsigned i = FIRST; i < s->n_machines; i++) {
        memcpy(group.addrs[i - FIRST], s->machines[i].addr, ADDR_BYTES_MAX);
        s->machines[i].uplink.bytes_per_second = LINK_BYTES_PER_SECOND;
        machine_down(s, i);
        machine_up(s, i);
    }
    check(s, !bed_command(s, &(struct ctrl_command){.op = CTRL_JOIN, .n_groups = 1, .groups = &group}), "the join");
    settled(s);
    pass(s, 3000);
    run = (struct run){.writer = &s->callers[caller_new(s, LIE_NONE)], .leader = leader_machine(s, GROUP)};
    check(s, run.leader != UINT_MAX, "the group has a leader");
    run.writer->on_done = piece_done;
    s->bed->late.passes = count_frame;
    write_pieces(s, 1);
}

/* Returns false after a failure. */
static bool chain_forms(struct sim *s)
{
    run.last = (struct figures){0};
    for (unsigned i = 0; i < 200 && run.last.orders < 8ull * followers(s); i++)
        submit_pieces(s, 1);
    check(s, run.last.orders && s->bed->late.parcel, "entries are relayed");
    return !s->failed;
}

/* ---- sound machines ---- */

static void each_byte_leaves_once(struct sim *s)
{
    const unsigned n = 40;
    write_pieces(s, n);
    for (unsigned i = FIRST; i < s->n_machines; i++)
        check(s, run.last.sent_bytes[i] < n * PIECE_BYTES * 105ull / 100, "no link carries a byte twice");
    check(s, run.last.took_us < n * PIECE_US * 130 / 100, "the writer fills most of the link");
}

static void fills_the_link(struct sim *s)
{
    begin(s);
    chain_forms(s);
    const unsigned machines[] = {UINT_MAX, random_follower(s), run.leader, random_follower(s)};
    for (unsigned i = 0; i < ARRAY_LEN(machines) && !s->failed; i++) {
        writer_moves_to(s, machines[i]);
        each_byte_leaves_once(s);
    }
    pass(s, 100);
    run.last = (struct figures){0};
    keys_choose(s, 1);
    keys_put(s, 4000);
    check(s, !run.last.orders, "small writes go directly");
}

/* The way through the relay is quicker than the direct one. */
static void nothing_overtakes(struct sim *s)
{
    begin(s);
    if (s->failed)
        return;
    unsigned far = random_follower(s);
    s->network.slow_us[run.leader][far] = 12 * PIECE_US;
    writer_moves_to(s, far);
    chain_forms(s);
    within(s, 10000, is_done, "all pieces are written");
    check(s, !run.last.refusals, "no entries have overtaken others");
}

/* ---- a relay that fails ---- */

enum relay_fault { DIES, STANDS_STILL, LOSES_LEADER, LOSES_FOLLOWERS, THIN_LINK, THIN_UPLINK, RELAY_FAULTS };

static void inflict(struct sim *s, unsigned relay, enum relay_fault fault)
{
    struct sim_machine *m = &s->machines[relay];
    sim_trace(s, "figures: fault %d of %s", (int)fault, m->addr);
    if (fault == DIES)
        machine_down(s, relay);
    if (fault == STANDS_STILL)
        machine_pause(s, m, 1500000);
    if (fault == THIN_LINK)
        m->link.bytes_per_second = LINK_BYTES_PER_SECOND / 20;
    if (fault == THIN_UPLINK)
        m->uplink.bytes_per_second = LINK_BYTES_PER_SECOND / 20;
    for (unsigned i = FIRST; i < s->n_machines; i++)
        s->network.cut[i][relay] = s->network.cut[relay][i] =
            fault == (i == run.leader ? LOSES_LEADER : LOSES_FOLLOWERS);
}

static void relay_is_passed_by(struct sim *s)
{
    const unsigned n = 60;
    begin(s);
    writer_moves_to(s, random_follower(s));
    if (!chain_forms(s))
        return;
    submit_pieces(s, draw(s, 25));
    uint64_t term = status_at(s, run.leader).term, direct_us = PIECE_US * followers(s);
    unsigned relay = run.relay, target = run.target;
    inflict(s, relay, (enum relay_fault)((s->seed + s->n_machines) % RELAY_FAULTS));
    write_pieces(s, n);
    check(s, run.last.longest_pause_us < LOST_MESSAGE_US + 2 * direct_us * PIECES_IN_FLIGHT,
          "no commit waits longer than for a lost message");
    check(s, run.last.took_us < (n + 2 * PIECES_IN_FLIGHT) * direct_us + 3 * LOST_MESSAGE_US,
          "the writer goes on at the speed of direct sending");
    uint64_t commit = status_at(s, run.leader).commit;
    pass(s, (2 * LOST_MESSAGE_US + n * direct_us) / 1000);
    check(s, status_at(s, target).last_index >= commit, "the target has all entries");
    check(s, status_at(s, run.leader).term == term, "there was no election");

    network_heal(s);
    s->machines[relay].link.bytes_per_second = 0;
    s->machines[relay].uplink.bytes_per_second = LINK_BYTES_PER_SECOND;
    if (!s->machines[relay].node)
        machine_up(s, relay);
    pass(s, 4000);
    chain_forms(s);
    write_pieces(s, 0);
}

/* ---- a small third ---- */

static void never_waits_for(struct sim *s, unsigned small)
{
    const unsigned n = 80;
    writer_moves_to(s, 3 * (FIRST + 1) - run.leader - small); /* The other follower. */
    write_pieces(s, n);
    check(s, !run.last.relayed[small], "the small machine relays nothing");
    check(s, run.last.took_us < 2 * PIECE_US * (n + PIECES_IN_FLIGHT), "the good machines do not wait");
}

static void slow_third(struct sim *s)
{
    begin(s);
    unsigned small = random_follower(s);
    s->machines[small].link.bytes_per_second = LINK_BYTES_PER_SECOND / (4 + draw(s, 4));
    if (!s->failed)
        never_waits_for(s, small);
}

static void unwilling_third(struct sim *s)
{
    s->machines[FIRST].avoids_leading = true;
    begin(s);
    check(s, run.leader != FIRST, "a willing machine leads");
    if (!s->failed)
        never_waits_for(s, FIRST);
}

/* ---- what a target accepts ---- */

/* Sends the target an entry that follows its log, in the frame of the last relayed message. */
static bool takes_entry(struct sim *s, unsigned sender, uint32_t relay_tag_change, uint32_t leader_tag_change)
{
    struct node_replica_info leader;
    struct raft_status before = status_at(s, run.target);
    struct msg m = s->bed->late.parcel->msg;
    if (!node_replica_info(s->machines[run.leader].node, 0, &leader))
        return false;
    m.raft.epoch_tag ^= relay_tag_change;
    m.raft.leader_epoch_tag ^= leader_tag_change;
    m.raft.message.log_index = before.last_index;
    m.raft.message.entries = raft_entry_at(leader.raft, before.last_index + 1);
    m.raft.message.n_entries = m.raft.message.entries != NULL;
    network_forge(s, sender, run.target, &m);
    pass(s, 5);
    return status_at(s, run.target).last_index > before.last_index;
}

static bool withholds_entries(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    return to != run.target || p->msg.kind != MSG_RAFT || !p->msg.raft.message.n_entries;
}

static void both_senders_count(struct sim *s)
{
    begin(s);
    if (!chain_forms(s))
        return;
    s->bed->late.passes = withholds_entries;
    write_pieces(s, 4);
    check(s, !takes_entry(s, 0, 0, 0), "another node cannot speak for the relay");
    check(s, !takes_entry(s, run.relay, 1, 0), "a relay with another boot epoch is ignored");
    check(s, !takes_entry(s, run.relay, 0, 1), "a leader with another boot epoch is ignored");
    check(s, takes_entry(s, run.relay, 0, 0), "the true senders are accepted");
    s->bed->late.passes = NULL;
}

static void late_entries_delay_no_election(struct sim *s)
{
    begin(s);
    if (!chain_forms(s))
        return;
    write_pieces(s, 0);
    uint64_t term = status_at(s, run.leader).term;
    machine_pause(s, &s->machines[run.leader], 3000000);
    for (unsigned i = 0; i < 15; i++) {
        network_forge(s, run.relay, run.target, &s->bed->late.parcel->msg);
        pass(s, 100);
    }
    check(s, status_at(s, run.target).term > term, "the followers elect a leader");
}

const struct scenario scenarios_relay[] = {
    {"RY1", "Each byte of a large write leaves each of three machines once", 6, -1, SCRIPT(fills_the_link), true},
    {"RY2", "Each byte of a large write leaves each of five machines once", 8, -1, SCRIPT(fills_the_link), true},
    {"RY3", "A failing relay among three members is bypassed", 6, -1, SCRIPT(relay_is_passed_by), true},
    {"RY4", "A failing relay among five members is bypassed", 8, -1, SCRIPT(relay_is_passed_by), true},
    {"RY5", "Two good machines do not wait for a third behind a thin link", 6, -1, SCRIPT(slow_third), true},
    {"RY6", "A member that avoids leading does not relay", 6, -1, SCRIPT(unwilling_third), true},
    {"RY7", "A target checks the identity of the relay and of the leader", 6, -1, SCRIPT(both_senders_count), true},
    {"RY8", "Relayed entries delay no election", 6, -1, SCRIPT(late_entries_delay_no_election), true},
    {"RY10", "Relayed entries do not overtake direct ones", 6, -1, SCRIPT(nothing_overtakes), true},
    {0},
};
