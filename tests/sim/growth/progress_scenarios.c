/* A step keeps its progress (P137). Each scenario lets one step begin, withholds its data so that the step lasts, and
 * disturbs the cluster. The step has kept its progress if the same member, or the move of the same epoch, ends it. */
#include "tests/sim/bed.h"
#include "tests/sim/growth/model.h"

#include <limits.h>

#define NIGHT_MS 320000u /* Longer than the healing time, and than the timeout of a spare. */
#define NAP_MS 45000u    /* Longer than each timeout that follows from `heal 5s`. */
#define WAIT_MS 120000u
#define PIECE_BYTES 1000u
#define LARGE_MIB 30000u

/* ---- the held step ---- */

static unsigned machine_of(const struct sim *s, uint64_t node)
{
    unsigned i = 0;
    while (i + 1 < s->n_machines && s->machines[i].id != node)
        i++;
    return i;
}

/* A move gets only its first piece, and a new member only heartbeats. */
static bool withholds_data(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    struct held_step *h = &s->growth->held;
    const struct growth_step *last = &s->growth->last_step;
    const struct msg *m = &p->msg;
    if (!h->step.kind && growth_slot_of(last) == SLOT_DATA && s->growth->step_runs &&
        (h->wants_move ? last->n_shards > 0 : last->kind == STEP_REPLACE))
        h->step = *last;
    if (h->step.n_shards)
        return m->kind != MSG_PULL_REPLY || m->pull_reply.shard != h->step.shards[0] || !m->pull_reply.after.len;
    if (!h->step.kind || to != machine_of(s, h->step.nodes[1]))
        return true;
    if (m->kind == MSG_RANGE)
        return m->range.envelope.gid != h->step.gid;
    return m->kind != MSG_RAFT || m->raft.envelope.gid != h->step.gid || m->raft.message.kind != RAFT_APPEND;
}

static const struct ctrl_group *group(struct sim *s, uint64_t gid)
{
    static const struct ctrl_group none;
    const struct ctrl_group *g = ctrl_view_group(caller_newest_view(s), gid);
    return g ? g : &none;
}

static const struct ctrl_shard *held_shard(struct sim *s)
{
    return &caller_newest_view(s)->shards[s->growth->held.step.shards[0]];
}

static const struct ctrl_member *held_member(struct sim *s)
{
    const struct ctrl_group *g = group(s, s->growth->held.step.gid);
    return ctrl_member_on_node(g->members, g->n, s->growth->held.step.nodes[1]);
}

/* The epoch of the move, or the id of the new member. */
static uint64_t attempt(struct sim *s)
{
    const struct ctrl_member *m = held_member(s);
    return s->growth->held.wants_move ? held_shard(s)->epoch : m && m->state != CTRL_MEMBER_LEAVING ? m->id : 0;
}

static bool has_begun(struct sim *s) { return s->growth->held.step.kind; }
static bool is_cancelled(struct sim *s) { return attempt(s) != s->growth->held.attempt; }

static bool is_over(struct sim *s)
{
    return is_cancelled(s) ||
           (s->growth->held.wants_move ? !held_shard(s)->target : held_member(s)->state == CTRL_MEMBER_IN);
}

static void await_step(struct sim *s, bool wants_move)
{
    s->growth->held.wants_move = wants_move;
    s->bed->late.passes = withholds_data;
    within(s, WAIT_MS, has_begun, "the step begins");
    pass(s, 5000);
    s->growth->held.attempt = attempt(s);
    check(s, s->growth->held.attempt && !is_over(s), "the step lasts");
}

static void goes_on(struct sim *s, unsigned ms)
{
    pass(s, ms);
    check(s, !is_over(s), "the step goes on");
}

static void ends_well(struct sim *s)
{
    s->bed->late.passes = NULL;
    within(s, WAIT_MS, is_over, "the step ends");
    check(s, !is_cancelled(s), "the step has kept its progress");
}

static void gets_cancelled(struct sim *s, const char *why)
{
    within(s, WAIT_MS, is_cancelled, why);
    s->bed->late.passes = NULL;
}

/* ---- clusters ---- */

static void found(struct sim *s, unsigned mib_each)
{
    s->chunk_bytes = PIECE_BYTES;
    for (unsigned i = 0; i < 3; i++) {
        machine_down(s, i);
        machine_up(s, i);
    }
    cluster_begin(s, mib_each);
}

/* Machine 3 replaces a founder. */
static void begin_replacement(struct sim *s)
{
    found(s, 700);
    cluster_add(s, 3, LARGE_MIB);
    fleet_order(s, "grow on");
    await_step(s, false);
}

/* The machines 3 to 5 are too small for the founders' group, so a shard moves. */
static void begin_move(struct sim *s)
{
    found(s, 700);
    for (unsigned i = 3; i < 6; i++)
        cluster_add(s, i, 5000);
    pass(s, 5000);
    fleet_order(s, "grow on");
    await_step(s, true);
}

static void begin_either(struct sim *s) { (s->seed % 2 ? begin_move : begin_replacement)(s); }
static unsigned old_machine(struct sim *s) { return machine_of(s, s->growth->held.step.nodes[0]); }
static unsigned staying_machine(struct sim *s) { return (old_machine(s) + 1 + draw(s, 2)) % 3; }

static unsigned receiver(struct sim *s)
{
    const struct held_step *h = &s->growth->held;
    return machine_of(s, h->wants_move ? group(s, h->step.gid)->members[draw(s, 3)].node : h->step.nodes[1]);
}

static unsigned votes_in_data_groups(struct sim *s, unsigned machine)
{
    const struct ctrl_view *v = caller_newest_view(s);
    unsigned votes = 0;
    ARRAY_FOR_EACH(const struct ctrl_group, g, v->groups, v->n_groups)
        ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
            votes += m->node == s->machines[machine].id && m->state == CTRL_MEMBER_IN;
    return votes;
}

static void dies(struct sim *s, unsigned machine)
{
    fleet_order(s, "heal 5s");
    fleet_unplug(s, machine);
}

static void heals(struct sim *s, unsigned machine)
{
    for (unsigned ms = 0; !s->failed && votes_in_data_groups(s, machine); ms += 1000) {
        check(s, ms < WAIT_MS, "healing takes all copies of the dead machine");
        pass(s, 1000);
    }
}

static void reboot(struct sim *s, unsigned machine)
{
    if (machine == UINT_MAX || s->machines[machine].unplugged)
        return;
    fleet_unplug(s, machine);
    goes_on(s, 15000);
    fleet_connect(s, machine);
    goes_on(s, 4000);
}

static void shows(struct sim *s, const char *words) { check(s, text_has(s, CTRL_READ_STATUS, words), words); }

/* ---- steps that go on ---- */

static void leaders_reboot(struct sim *s)
{
    begin_either(s);
    reboot(s, leader_machine(s, BED_FIRST_GROUP));
    reboot(s, leader_machine(s, s->growth->held.step.gid));
    reboot(s, leader_machine(s, 0));
    reboot(s, receiver(s));
    ends_well(s);
    cluster_end(s);
}

/* The founders return first, so a new leader of the controller hears nothing of the destination. */
static void power_fails(struct sim *s)
{
    begin_either(s);
    appenders_stop(s);
    const unsigned n = s->growth->held.wants_move ? 6 : 4;
    for (unsigned i = 0; i < n; i++)
        fleet_unplug(s, i);
    for (unsigned i = 0; i < n; i++) {
        fleet_connect(s, i);
        pass(s, 12000);
    }
    ends_well(s);
    keys_check(s);
}

static void rolling_upgrade(struct sim *s)
{
    begin_either(s);
    check(s, caller_newest_view(s)->format == FORMAT_FLOOR, "the step has begun in the previous format");
    for (unsigned i = 0; i < s->n_machines; i++) {
        s->machines[i].installed = RELEASE_THIS;
        reboot(s, i);
    }
    goes_on(s, 5000);
    check(s, caller_newest_view(s)->format == FORMAT_NEWEST, "the format has switched");
    ends_well(s);
    cluster_end(s);
}

/* The absent machine is in the source, in the destination, or in neither group. */
static void move_outlives_a_night(struct sim *s)
{
    const unsigned absent = s->seed % s->n_machines;
    begin_move(s);
    cluster_add(s, 6, LARGE_MIB);
    cluster_add(s, 7, LARGE_MIB);
    goes_on(s, 15000);
    dies(s, absent);
    heals(s, absent);
    goes_on(s, NAP_MS);
    fleet_connect(s, absent);
    ends_well(s);
    cluster_end(s);
}

/* The absent machine has the old member, the new one, a member that stays, or no member of the group. The new one is
 * awaited only while no other machine could be used. */
static void copy_outlives_a_night(struct sim *s)
{
    const unsigned absent = s->seed % s->n_machines;
    begin_replacement(s);
    if (absent != 3)
        cluster_add(s, 4, LARGE_MIB);
    goes_on(s, absent == 4 || draw(s, 2) ? 15000 : 0); /* Without a group of its own, machine 4 is a spare. */
    dies(s, absent);
    goes_on(s, NAP_MS);
    check(s, votes_in_data_groups(s, absent) == (absent < 3), "the machine's other groups have healed");
    fleet_connect(s, absent);
    goes_on(s, 15000);
    ends_well(s);
    cluster_end(s);
}

static void step_waits_for_its_receiver(struct sim *s)
{
    begin_either(s);
    const unsigned absent = receiver(s);
    fleet_unplug(s, absent);
    pass(s, 5000);
    s->bed->late.passes = NULL;
    goes_on(s, NIGHT_MS);
    shows(s, " is missing\nleft    ");
    fleet_connect(s, absent);
    ends_well(s);
    cluster_end(s);
}

static bool withholds_later_rounds(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    return p->msg.kind != MSG_PULL || !p->msg.pull.round;
}

static void move_waits_after_its_first_round(struct sim *s)
{
    begin_move(s);
    const unsigned absent = receiver(s);
    s->bed->late.passes = withholds_later_rounds;
    goes_on(s, 10000);
    fleet_unplug(s, absent);
    goes_on(s, 5000);
    s->bed->late.passes = NULL;
    goes_on(s, 30000);
    fleet_connect(s, absent);
    ends_well(s);
    cluster_end(s);
}

static bool withholds_entries(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    const struct held_step *h = &s->growth->held;
    const struct msg *m = &p->msg;
    return to != h->lagging_machine || m->kind != MSG_RAFT || m->raft.envelope.gid != h->step.gid ||
           !m->raft.message.n_entries;
}

/* The voter answers heartbeats, so it counts as healthy. */
static void move_waits_for_a_lagging_voter(struct sim *s)
{
    begin_move(s);
    struct held_step *h = &s->growth->held;
    do
        h->lagging_machine = receiver(s);
    while (!s->failed && h->lagging_machine == leader_machine(s, h->step.gid));
    s->bed->late.passes = withholds_entries;
    goes_on(s, 30000);
    ends_well(s);
    cluster_end(s);
}

static void new_member_replaces_the_dead(struct sim *s)
{
    begin_replacement(s);
    const unsigned dead = s->seed % 2 ? old_machine(s) : staying_machine(s);
    dies(s, dead);
    goes_on(s, NAP_MS);
    ends_well(s);
    check(s, !votes_in_data_groups(s, dead), "healing needs no second copy");
    cluster_end(s);
}

static void unexplained_stall_is_a_problem(struct sim *s)
{
    begin_move(s);
    goes_on(s, 70000);
    shows(s, "has not advanced for");
    ends_well(s);
    cluster_end(s);
}

static void removal_waits_for_its_successor(struct sim *s)
{
    found(s, 300);
    cluster_add(s, 3, LARGE_MIB);
    cluster_add(s, 4, LARGE_MIB);
    pass(s, 5000);
    s->growth->held.step = (struct growth_step){STEP_REPLACE, .gid = BED_FIRST_GROUP, .nodes[1] = s->machines[3].id};
    s->bed->late.passes = withholds_data;
    fleet_order(s, "replace host1 host3");
    await_step(s, false);
    dies(s, 3);
    goes_on(s, NAP_MS);
    fleet_connect(s, 3);
    ends_well(s);
    cluster_end(s);
}

/* ---- steps that are cancelled ---- */

static void full_disk_cancels(struct sim *s)
{
    begin_either(s);
    const unsigned full = receiver(s);
    disk_fill_up(s, full, MIB(150));
    gets_cancelled(s, "programs get the step's room");
    s->growth->disks[full].foreign_bytes = 0;
    cluster_end(s);
}

static void command_cancels(struct sim *s)
{
    begin_either(s);
    const unsigned absent = receiver(s);
    if (!s->growth->held.wants_move)
        fleet_order(s, "heal 5s"); /* The absent machine then keeps only its unfinished copy. */
    fleet_unplug(s, absent);
    goes_on(s, 30000);
    if (draw(s, 2))
        fleet_order(s, "grow off");
    else
        check(s, !fleet_command(s, "remove host%u", absent), "the removal is accepted");
    gets_cancelled(s, "the command cancels the step");
    fleet_connect(s, absent);
    cluster_end(s);
}

static void stuck_healing_gives_way(struct sim *s)
{
    begin_replacement(s);
    const unsigned dead = old_machine(s);
    dies(s, dead);
    goes_on(s, NAP_MS);
    fleet_unplug(s, 3);
    goes_on(s, NAP_MS); /* No other machine could take the copy. */
    cluster_add(s, 4, LARGE_MIB);
    gets_cancelled(s, "another machine takes the copy");
    heals(s, dead);
    cluster_end(s);
}

static bool machine_4_has_copies(struct sim *s) { return votes_in_data_groups(s, 4) > 0; }

static void dead_receiver_gives_way(struct sim *s)
{
    begin_replacement(s);
    dies(s, 3);
    goes_on(s, NAP_MS);
    cluster_add(s, 4, LARGE_MIB);
    for (unsigned i = 0; i < 20; i++) {
        pass(s, 500);
        check(s, !text_has(s, CTRL_READ_MACHINES, "about to become"), "`connect` waits for no seat of the step");
    }
    gets_cancelled(s, "the step gives way to the machine that works");
    within(s, WAIT_MS, machine_4_has_copies, "that machine is used");
    cluster_end(s);
}

/* ---- the length of a silence ---- */

static void silence_outlives_elections(struct sim *s)
{
    begin_replacement(s);
    ends_well(s);
    cluster_end(s);
    fleet_unplug(s, 3);
    for (unsigned i = 0; i < 4 && !s->failed; i++) {
        pass(s, 51000);
        unsigned leader = leader_machine(s, 0) % s->n_machines;
        machine_down(s, leader);
        machine_up(s, leader);
    }
    pass(s, 10000);
    shows(s, "has been silent for 3 minutes");
    fleet_connect(s, 3);
}

#define GROWS .grows = true, .extra_s = 1000
const struct scenario scenarios_progress[] = {
    {"KP1", "a step outlives reboots of all leaders", 6, 20000, SCRIPT(leaders_reboot), GROWS},
    {"KP2", "a step outlives a power failure", 6, 20000, SCRIPT(power_fails), GROWS},
    {"KP3", "a step outlives a rolling upgrade", 6, 20000, SCRIPT(rolling_upgrade), GROWS, .previous_release = true},
    {"KP4", "any machine heals beside a move", 8, 20000, SCRIPT(move_outlives_a_night), GROWS},
    {"KP5", "any machine heals beside a new member", 5, 20000, SCRIPT(copy_outlives_a_night), GROWS},
    {"KP6", "a step waits for its receiver, and says so", 6, 20000, SCRIPT(step_waits_for_its_receiver), GROWS},
    {"KP7", "a new member replaces the member that dies", 4, 20000, SCRIPT(new_member_replaces_the_dead), GROWS},
    {"KP8", "a running machine waits for its named successor", 5, 20000, SCRIPT(removal_waits_for_its_successor),
     GROWS},
    {"KP9", "a full disk cancels a step", 6, 20000, SCRIPT(full_disk_cancels), GROWS},
    {"KP10", "a command cancels a waiting step", 6, 20000, SCRIPT(command_cancels), GROWS},
    {"KP11", "a stuck healing gives way only to another machine", 5, 20000, SCRIPT(stuck_healing_gives_way), GROWS},
    {"KP13", "the length of a silence outlives elections", 4, 20000, SCRIPT(silence_outlives_elections), GROWS},
    {"KP14", "a move that stalls without a cause is a problem", 6, 20000, SCRIPT(unexplained_stall_is_a_problem),
     GROWS},
    {"KP15", "a move waits for a voter that dies after the first round", 6, 20000,
     SCRIPT(move_waits_after_its_first_round), GROWS},
    {"KP16", "a move waits for a voter that lags", 6, 20000, SCRIPT(move_waits_for_a_lagging_voter), GROWS},
    {"KP17", "a step for a dead machine gives way to another machine", 5, 20000, SCRIPT(dead_receiver_gives_way),
     GROWS},
    {0},
};
