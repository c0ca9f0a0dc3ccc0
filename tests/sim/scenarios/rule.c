/* Rules of shards and of the controller, by their numbers, that no scenario of the originals meets: groups that die for ever, that leave and come
 * back, that are the last; and a controller that is alone. */
#include "node/internal.h"
#include "tests/sim/scenario.h"

#include <limits.h>

#include "store/table_mem.h"

#define ALL_SHARDS 0x3ffu
#define FIRST_HALF 0x01fu
#define SECOND_HALF 0x3e0u
#define KEY_BYTES 30u

static void two_groups(struct sim *s)
{
    join(s, GIDS(100));
    join(s, GIDS(101));
    settled(s);
    check(s, shards_at(s, 100) == FIRST_HALF && shards_at(s, 101) == SECOND_HALF, "half of the shards each");
    keys_choose(s, 1);
    keys_put(s, KEY_BYTES);
}

/* A group that left while it could hand nothing over is still known, and is the same when it joins again. */
static void group_rejoins(struct sim *s)
{
    two_groups(s);
    group_crash(s, GIDS(101));
    leave(s, GIDS(100));
    pass(s, draw(s, 3000));
    for (unsigned key = 0; key < 5; key++) {
        key_check(s, key);
        key_append(s, key);
    }
    join(s, GIDS(100));
    pass(s, draw(s, 3000));
    check(s, replicas_of(s, 100) == 3, "its members are what they were");
    for (unsigned key = 0; key < 5; key++) {
        key_check(s, key);
        key_append(s, key);
    }
    group_start(s, GIDS(101));
    settled(s);
    keys_check_append(s);
}

/* A destination that dies for ever in the middle of a move: the move is given up, and another destination is chosen by a new config. */
static bool one_is_moving(struct sim *s)
{
    const struct ctrl_view *v = caller_newest_view(s);
    for (uint32_t i = 0; v && i < v->nshards; i++)
        if (v->shards[i].target && v->shards[i].holder)
            return true;
    return false;
}
static bool all_at_100(struct sim *s) { return shards_at(s, 100) == ALL_SHARDS; }
/* So that no move is over before it is seen. */
static void copied_in_small_pieces(struct sim *s)
{
    s->chunk_bytes = 200;
    group_crash(s, GIDS(100, 101, 102));
    group_start(s, GIDS(100, 101, 102));
}
static void destination_dies(struct sim *s)
{
    copied_in_small_pieces(s);
    join(s, GIDS(100));
    settled(s);
    keys_choose(s, 1);
    keys_put(s, 6000);
    appenders_start(s, 5000);
    appenders_progress(s, 50);
    join(s, GIDS(101));
    within(s, 20000, one_is_moving, "a move begins");
    group_crash(s, GIDS(101));
    within(s, 20000, all_at_100, "moves to the dead are given up, and the source has what it had");
    check(s, text_has(s, CTRL_READ_MOVES, "why=\"waiting for group 101's leader\""), "moves says why");
    appenders_progress(s, 50);
    join(s, GIDS(102));
    leave(s, GIDS(101));
    settled(s);
    appenders_progress(s, 50);
    appenders_stop(s);
    check(s, shards_at(s, 101) == 0, "nothing is with the dead");
}

/* A destination that is prepared for a move that was given up, and says so while the same move is made again: that counts for nothing. */
#define SHARD 0u
static bool is_at_101(struct sim *s, enum kv_shard_state state)
{
    struct node_replica_info r;
    struct kv_shard_status status;
    bool is = false;
    for (unsigned m = 6; m < 9; m++)
        for (unsigned i = 0; s->machines[m].node && node_replica_info(s->machines[m].node, i, &r); i++)
            if (r.gid == 101 && r.kv) {
                kv_shard_status(r.kv, SHARD, &status);
                is |= status.state == state;
            }
    return is;
}
static bool is_being_copied(struct sim *s) { return is_at_101(s, KV_IMPORTING); }
static bool is_prepared(struct sim *s) { return is_at_101(s, KV_PREPARED); }
static bool is_back(struct sim *s) { return shards_at(s, 100) & 1u << SHARD; }
static void earlier_move(struct sim *s)
{
    copied_in_small_pieces(s);
    two_groups(s);
    keys_put(s, 6000);
    move(s, SHARD, 101);
    within(s, 20000, is_being_copied, "the move begins");
    for (unsigned c = 0; c < s->n_controllers; c++)
        for (unsigned m = 6; m < 9; m++)
            s->network.cut[c][m] = s->network.cut[m][c] = true;
    within(s, 20000, is_prepared, "the destination, which no controller hears, is prepared");
    move(s, SHARD, 100);
    within(s, 20000, is_back, "the move is given up, and the source goes on");
    key_append(s, SHARD);
    move(s, SHARD, 101);
    within(s, 20000, one_is_moving, "it is made again");
    check(s, is_prepared(s), "the destination has not heard of that");
    memset(s->network.cut, 0, sizeof(s->network.cut));
    settled(s);
    keys_check_append(s);
}

/* Of a machine with one replica. The table of a snapshot that it gets does not stall. */
static void table_stalls(struct sim *s, unsigned machine, bool stalls)
{
    if (!s->failed)
        table_mem_hold(s->machines[machine].stored[0].table, stalls);
}
static bool tables_are_open(struct sim *s)
{
    bool open = true;
    for (unsigned m = 3; m < 9; m++)
        open &= s->machines[m].stored[0].wal != NULL;
    return open;
}
static void two_groups_that_save_often(struct sim *s)
{
    copied_in_small_pieces(s); /* the size of a save follows that of a piece */
    join(s, GIDS(100, 101));
    settled(s);
    within(s, 20000, tables_are_open, "each member has a table");
    keys_choose(s, 3);
}

/* The destination's tables stall during a copy. Its leader then logs pieces twice, as in logs from before 0.15.0. */
static bool repeats_pieces(struct sim *s)
{
    unsigned leader = leader_machine(s, 101), repeated = 0;
    struct node *n = leader < s->n_machines ? s->machines[leader].node : NULL;
    struct replica *r = n ? node_group(n, 101) : NULL;
    struct raft_status status = {0};
    struct arena arena = {0};
    if (r)
        raft_status(r->raft, &status);
    for (uint64_t i = status.first_index; r && i <= status.last_index; i++) {
        const struct raft_entry *e = raft_entry_at(r->raft, i);
        struct kv_command c;
        if (e->kind == RAFT_COMMAND && !kv_command_decode(blob_bytes(e->payload), &arena, &c) && c.kind == KV_CHUNK)
            repeated += !replica_propose(n, r, kv_command_encode(&c), 0, 0);
    }
    arena_release(&arena);
    return repeated;
}
static bool each_shard_counts_three_keys(struct sim *s)
{
    struct node_replica_info r;
    struct kv_shard_status status;
    unsigned leader = leader_machine(s, 101);
    bool each = leader < s->n_machines && node_replica_info(s->machines[leader].node, 0, &r) && r.kv;
    for (uint32_t i = 0; each && i < s->nshards; i++) {
        kv_shard_status(r.kv, i, &status);
        each = status.keys == 3;
    }
    return each;
}
static void piece_logged_twice(struct sim *s)
{
    two_groups_that_save_often(s);
    keys_put(s, 4000);
    for (unsigned m = 6; m < 9; m++)
        table_stalls(s, m, true);
    leave(s, GIDS(100));
    unsigned repetitions = 0;
    for (unsigned ms = 0; ms < 5000 && repetitions < 4; ms++) {
        repetitions += repeats_pieces(s);
        pass(s, 1);
    }
    check(s, repetitions, "a piece is logged twice");
    pass(s, 2000 + draw(s, 2000));
    for (unsigned m = 6; m < 9; m++)
        table_stalls(s, m, false);
    settled(s);
    within(s, 5000, each_shard_counts_three_keys, "no row is counted twice");
    keys_check_append(s);
}

/* A follower's table stalls, so committed entries wait to be applied. Then it gets a snapshot that is newer than they are. */
static void cut_off(struct sim *s, unsigned machine, bool cut)
{
    for (unsigned m = 0; m < s->n_machines; m++)
        s->network.cut[m][machine] = s->network.cut[machine][m] = cut;
}
static void snapshot_overtakes(struct sim *s)
{
    two_groups_that_save_often(s);
    unsigned follower = leader_machine(s, 100) == 3 ? 4 : 3;
    table_stalls(s, follower, true);
    keys_put(s, 6000);
    cut_off(s, follower, true);
    pass(s, 2000);
    keys_put(s, 6000);
    pass(s, 2000);
    uint64_t installs = s->counts.installs;
    cut_off(s, follower, false);
    pass(s, 3000);
    table_stalls(s, follower, false);
    pass(s, 3000);
    check(s, s->counts.installs > installs, "it has installed a snapshot");
    keys_check_append(s);
}

/* Only the controller sends its whole table in chunks. The end of the scenario compares the members' rows. */
static void snapshot_in_chunks(struct sim *s)
{
    s->chunk_bytes = 200;
    for (unsigned i = 0; i < s->n_controllers; i++)
        machine_down(s, i);
    machine_up(s, 0);
    machine_up(s, 1);
    join(s, GIDS(100));
    settled(s);
    for (unsigned round = 0; round < 100; round++)
        move(s, round % s->nshards, 100);
    pass(s, 2000);
    machine_up(s, 2);
    pass(s, 3000);
    check(s, s->counts.installs && s->counts.chunks > 2, "the member has installed a snapshot of several chunks");
}

/* A simulated disk holds only logs. Large entries fill a segment soon. */
static void write_until_trim(struct sim *s, const struct sim_machine *m)
{
    for (unsigned i = 0; i < 2000; i++) {
        uint64_t used = vfs_mem_used(m->disk);
        key_put(s, 0, 8000);
        if (vfs_mem_used(m->disk) < used)
            return;
    }
    sim_fail(s, "%s does not trim its log", m->addr);
}

/* The power fails just after a log was trimmed. The log must still have what the table has lost. */
static void power_cut_after_trim(struct sim *s)
{
    join(s, GIDS(100));
    settled(s);
    keys_choose(s, 1);
    keys_put(s, 10);
    s->faults_on = true; /* Only then some saves and flushes are slow. */
    for (unsigned round = 0; round < 8 && !s->failed; round++) {
        struct sim_machine *m = &s->machines[3 + draw(s, 3)];
        struct node_replica_info i;
        m->slow_disk = draw(s, 2); /* More entries are applied during a flush. */
        write_until_trim(s, m);
        m->slow_disk = false;
        machine_crash(s, m);
        machine_up(s, m->index);
        pass(s, 1000);
        check(s, m->node && node_replica_info(m->node, 0, &i) && i.raft, "the member starts again");
    }
}

/* A source that is dead for ever: its shards wait until it is given up; then they begin empty, at revisions above the old ones. */
static bool none_of_100(struct sim *s) { return replicas_of(s, 100) == 0; }
static void group_abandoned(struct sim *s)
{
    two_groups(s);
    check(s, abandon(s, 100) == RGKV_BUSY, "a group that answers is not given up");
    group_crash(s, GIDS(100));
    leave(s, GIDS(100));
    pass(s, 5000);
    check(s, shards_at(s, 101) == SECOND_HALF, "a dead group's shards wait");
    for (unsigned key = 5; key < 10; key++) {
        key_check(s, key);
        key_append(s, key);
    }
    check(s, abandon(s, 100) == RGKV_OK, "a dead group is given up");
    for (unsigned key = 0; key < 5; key++)
        key_lost(s, key);
    settled(s);
    check(s, shards_at(s, 101) == ALL_SHARDS, "its shards begin elsewhere");
    for (unsigned key = 0; key < 5; key++)
        key_append(s, key);
    keys_check_append(s);
    group_start(s, GIDS(100));
    within(s, 20000, none_of_100, "machines that come back after all delete what they had");
    keys_check_append(s);
}

/* The last group that leaves keeps the data and goes on serving them. */
static void last_group_leaves(struct sim *s)
{
    join(s, GIDS(100));
    settled(s);
    keys_choose(s, 1);
    keys_put(s, KEY_BYTES);
    leave(s, GIDS(100));
    settled(s);
    keys_check_append(s);
    group_crash(s, GIDS(100));
    group_start(s, GIDS(100));
    keys_check_append(s);
    join(s, GIDS(101));
    keys_check_append(s);
    settled(s);
    check(s, shards_at(s, 101) == ALL_SHARDS, "the first group that joins has all");
    within(s, 20000, none_of_100, "the group that left is collected");
    keys_check_append(s);
}

/* A controller that leads without a quorum is left by those who poll it, though it answers. */
static void controller_alone(struct sim *s)
{
    join(s, GIDS(100));
    settled(s);
    keys_choose(s, 1);
    keys_put(s, KEY_BYTES);
    unsigned alone = leader_machine(s, 0);
    check(s, alone < s->n_controllers, "somebody leads");
    for (unsigned i = 0; !s->failed && i < s->n_controllers; i++)
        if (i != alone)
            s->network.cut[alone][i] = s->network.cut[i][alone] = true;
    uint64_t began_us = s->now_us;
    join(s, GIDS(101));
    settled(s);
    check(s, s->now_us - began_us < 12000000, "a command and its moves take no longer than 12 s");
    check(s, shards_at(s, 101) == SECOND_HALF, "half of the shards each");
    keys_check_append(s);
}

/* Top-level directories are renamed all the time, while leaders die between any two steps of it, and shards move. */
static bool top_dirs_at_rest(struct sim *s)
{
    for (unsigned i = 1; i < s->n_callers; i++)
        if (!top_dirs_quiet(&s->callers[i]))
            return false;
    return values_over(s);
}
static void top_level_renames(struct sim *s)
{
    join(s, GIDS(100, 101, 102));
    settled(s);
    for (unsigned i = 1; i < s->n_callers && !s->failed; i++)
        top_dirs_init(s, &s->callers[i]);
    s->network.duplicate_percent = 40; /* messages of one rename come in the middle of the next ones */
    s->network.spike_percent = 10;
    s->network.spike_us = 50000 + draw(s, 200000);
    for (unsigned round = 0; round < 12 && !s->failed; round++) {
        pass(s, 500 + draw(s, 1000));
        unsigned leader = leader_machine(s, 100 + draw(s, 3));
        if (leader < s->n_machines)
            machine_down(s, leader);
        move(s, draw(s, s->nshards), 100 + draw(s, 3));
        pass(s, draw(s, 300));
        if (leader < s->n_machines)
            machine_up(s, leader);
    }
    for (unsigned i = 1; i < s->n_callers; i++)
        s->callers[i].idle = true;
    reliable(s);
    within(s, 30000, top_dirs_at_rest, "each rename ends");
    check(s, s->counts.top_dir_renames > 40, "there were many");
}

/* A leader's process ends: nobody waits for an election timeout. */
static void leader_process_ends(struct sim *s)
{
    join(s, GIDS(100));
    settled(s);
    keys_choose(s, 1);
    appenders_start(s, 20000);
    for (unsigned round = 0; round < 5 && !s->failed; round++) {
        appenders_progress(s, 50);
        pass(s, 1000 + draw(s, 1000));
        unsigned leader = leader_machine(s, 100);
        check(s, leader < s->n_machines, "somebody leads");
        if (s->failed)
            return;
        uint64_t ended_us = s->now_us;
        machine_kill(s, &s->machines[leader]);
        appenders_progress(s, 1);
        check(s, s->now_us - ended_us < 240000, "writes go on before an election timeout is over");
        machine_up(s, leader);
    }
    appenders_stop(s);
}

/* A machine is set back to an older copy of its disk, and the only other one that has the last changes is away: the third, which has none of them, leads
 * nobody with it. When that one is back nothing is lost, and the machine that was set back is a new member. */
static bool is_whole(const struct sim *s, uint64_t gid)
{
    struct node_replica_info i;
    unsigned voters = 0, others = 0;
    for (unsigned m = 0; m < s->n_machines; m++)
        for (unsigned k = 0; s->machines[m].node && node_replica_info(s->machines[m].node, k, &i); k++) {
            const struct raft_config *c = i.gid == gid && i.raft ? raft_config(i.raft) : NULL;
            const struct raft_member *me = c ? raft_config_member(c, i.member) : NULL;
            bool votes = me && me->voter && c->n == 3;
            voters += votes;
            others += i.gid == gid && !votes;
        }
    return voters == 3 && !others;
}
static bool all_are_whole(struct sim *s) { return is_whole(s, 0) && is_whole(s, 100); }
static void disk_set_back(struct sim *s)
{
    unsigned first = draw(s, 3), b = 3 + first, a = 3 + (first + 1) % 3, c = 3 + (first + 2) % 3;
    join(s, GIDS(100));
    settled(s);
    keys_choose(s, 1);
    keys_put(s, KEY_BYTES);
    pass(s, 1000 + draw(s, 1000));
    struct sim_copy *copy = machine_copy(&s->machines[b]);
    machine_down(s, b);
    machine_up(s, b);
    pass(s, 2000);
    machine_down(s, c);
    keys_check_append(s);
    machine_down(s, b);
    machine_down(s, a);
    machine_set_back(&s->machines[b], copy);
    machine_up(s, b);
    machine_up(s, c);
    pass(s, 3000 + draw(s, 2000));
    check(s, leader_machine(s, 100) == UINT_MAX, "nobody leads without the last changes");
    machine_up(s, a);
    keys_check_append(s);
    within(s, 20000, all_are_whole, "a new member is in the place of the one that was set back");
    machine_down(s, a);
    keys_check_append(s);
    machine_up(s, a);
}

/* The id of the machine's first member, or 0. */
static uint64_t member_id(const struct sim_machine *m)
{
    struct node_replica_info i;
    return m->node && node_replica_info(m->node, 0, &i) ? i.member : 0;
}

/* Two of three controllers and two of three members are lost for ever, an administrator says. Those that are left go on alone; who comes back after
 * all has nothing to say, and is a new member. */
static void two_of_three_lost(struct sim *s)
{
    unsigned controller = draw(s, 3), member = 3 + draw(s, 3);
    join(s, GIDS(100));
    settled(s);
    keys_choose(s, 1);
    keys_put(s, KEY_BYTES);
    pass(s, 1000 + draw(s, 1000));
    uint64_t ids[6];
    for (unsigned i = 0; i < 6; i++) {
        ids[i] = member_id(&s->machines[i]);
        machine_down(s, i);
    }
    if (s->failed)
        return;
    machine_give_up(s, &s->machines[controller], 0, 3, controller);
    machine_give_up(s, &s->machines[member], 3, 3, member);
    machine_up(s, controller);
    machine_up(s, member);
    keys_check_append(s);
    for (unsigned i = 0; i < 6; i++)
        machine_up(s, i);
    keys_check_append(s);
    within(s, 30000, all_are_whole, "all are members again");
    for (unsigned i = 0; i < 6; i++) {
        bool has_survived = i == controller || i == member;
        check(s, (member_id(&s->machines[i]) == ids[i]) == has_survived, "only the survivors keep their ids");
    }
    machine_down(s, member);
    machine_down(s, controller);
    keys_check_append(s);
    machine_up(s, member);
    machine_up(s, controller);
}

/* All machines get new addresses at once, and start with the new ones of the controllers. */
static void all_addresses_change(struct sim *s)
{
    join(s, GIDS(100));
    settled(s);
    keys_choose(s, 1);
    keys_put(s, KEY_BYTES);
    pass(s, 1000 + draw(s, 1000));
    for (unsigned i = 0; i < 6; i++)
        machine_down(s, i);
    for (unsigned i = 0; !s->failed && i < 6; i++)
        machine_move(&s->machines[i]);
    for (unsigned i = 0; !s->failed && i < s->n_callers; i++)
        caller_restart(s, &s->callers[i]);
    for (unsigned i = 0; i < 6; i++) {
        machine_up(s, i);
        pass(s, draw(s, 1000));
    }
    keys_check_append(s);
    within(s, 20000, all_are_whole, "all are members as before");
    pass(s, 1000);
    check(s, text_has(s, CTRL_READ_STATUS, s->machines[4].addr) && !text_has(s, CTRL_READ_STATUS, "n4:7000"), "status has the new addresses");
}

const struct scenario scenarios_rule[] = {
    {"P3", "A group that comes back before it is gone", 9, 4000, SCRIPT(group_rejoins)},
    {"P16", "A destination that dies for ever", 12, 4000, SCRIPT(destination_dies)},
    {"B30", "A destination that is prepared for an earlier move", 12, 4000, SCRIPT(earlier_move)},
    {"P17", "A piece of a shard is logged twice", 12, 4000, SCRIPT(piece_logged_twice)},
    {"B27", "A snapshot overtakes entries that wait to be applied", 12, 4000, SCRIPT(snapshot_overtakes)},
    {"B28", "A snapshot in chunks arrives whole", 6, 1000, SCRIPT(snapshot_in_chunks)},
    {"B24", "A power cut follows the trimming of a log", 6, 6000, SCRIPT(power_cut_after_trim)},
    {"P19", "A group that is given up", 9, 4000, SCRIPT(group_abandoned)},
    {"P21", "The last group leaves", 9, 4000, SCRIPT(last_group_leaves)},
    {"P30", "A controller that is alone", 9, 4000, SCRIPT(controller_alone)},
    {"P36", "Top-level directories are renamed", 12, 4000, SCRIPT(top_level_renames)},
    {"B42", "A leader's process that ends", 6, -1, SCRIPT(leader_process_ends)},
    {"P33", "A disk that was set back", 6, 4000, SCRIPT(disk_set_back)},
    {"P34", "Two of three are lost for ever", 6, 4000, SCRIPT(two_of_three_lost)},
    {"P35", "All addresses change at once", 6, 4000, SCRIPT(all_addresses_change)},
    {0},
};
