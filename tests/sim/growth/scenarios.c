/* Machines 0 to 2 found the cluster, with disks of 8,000 MiB. Eight of the ten shards have a weight and a writer, and
 * two are empty. checks.c judges each step, so the scripts check only the results. */
#include "base/disk_marks.h"
#include "tests/sim/bed.h"
#include "tests/sim/growth/model.h"

#define USED_SHARDS 8u
#define WAIT_MS 400000u
#define IDLE_MS 20000u /* A step that is due begins within this time. */

/* ---- observations ---- */

static bool says(struct sim *s, const char *words) { return text_has(s, CTRL_READ_MACHINES, words); }
static uint64_t weight_on(struct sim *s, unsigned machine) { return machine_weight(s, caller_newest_view(s), machine); }
static uint64_t holder_of(struct sim *s, uint32_t shard) { return caller_newest_view(s)->shards[shard].holder; }

static void expect(struct sim *s, bool fine, const char *what)
{
    if (fine || s->failed)
        return;
    says(s, "");
    sim_fail(s, "%s\n%s", what, buf_string(&s->bed->text));
}

/* The controller counts as a group. */
static unsigned groups_on(struct sim *s, unsigned machine)
{
    struct ctrl_group g;
    unsigned n = 0;
    for (unsigned i = 0; ctrl_view_group_at(caller_newest_view(s), i, &g); i++)
        ARRAY_FOR_EACH(const struct ctrl_member, m, g.members, g.n)
            n += m->node == s->machines[machine].id;
    return n;
}

static void await_words(struct sim *s, const char *words)
{
    for (unsigned ms = 0; !s->failed && !says(s, words); ms += 1000) {
        expect(s, ms < WAIT_MS, words);
        pass(s, 1000);
    }
}

static void balance_settles(struct sim *s)
{
    pass(s, 3000);
    await_words(s, "balance settled");
}

static void drains(struct sim *s, unsigned machine)
{
    for (unsigned ms = 0; !s->failed && groups_on(s, machine); ms += 1000) {
        expect(s, ms < WAIT_MS, "the machine leaves all its groups");
        pass(s, 1000);
    }
}

static void stays_idle(struct sim *s, const char *what) { expect(s, !step_await(s, IDLE_MS * 1000ull), what); }

/* ---- actions ---- */

static void weigh(struct sim *s, unsigned mib_each)
{
    for (uint32_t shard = 0; shard < USED_SHARDS; shard++)
        s->growth->weights[shard] = MIB(mib_each);
}

static void join_on(struct sim *s, uint64_t gid, unsigned first)
{
    struct ctrl_join_group *g = &s->bed->admins[0].groups[0];
    *g = (struct ctrl_join_group){.gid = gid, .n = 3};
    for (unsigned i = 0; i < g->n; i++)
        memcpy(g->addrs[i], s->machines[first + i].addr, ADDR_BYTES_MAX);
    check(s, !bed_command(s, &(struct ctrl_command){.op = CTRL_JOIN, .n_groups = 1, .groups = g}), "a group joins");
    settled(s);
}

void cluster_begin(struct sim *s, unsigned mib_each)
{
    weigh(s, mib_each);
    join_on(s, BED_FIRST_GROUP, 0);
    keys_choose(s, 1);
    s->bed->n_keys = USED_SHARDS;
    keys_put(s, 3000);
    appenders_start(s, 2 * US_PER_S);
    fleet_order(s, "copies 3");
}

void cluster_add(struct sim *s, unsigned machine, unsigned mib)
{
    s->growth->disks[machine].total_bytes = MIB(mib);
    fleet_connect(s, machine);
}

static void grow_to(struct sim *s, unsigned machines)
{
    fleet_order(s, "grow on");
    for (unsigned i = 3; i < machines; i++)
        cluster_add(s, i, 8000 + draw(s, 4000));
    balance_settles(s);
}

static void take_out(struct sim *s, unsigned machine)
{
    expect(s, !fleet_command(s, "remove host%u", machine), "the removal is accepted");
    drains(s, machine);
    balance_settles(s);
}

void cluster_end(struct sim *s)
{
    steps_end(s);
    appenders_stop(s);
}

/* ---- scenarios ---- */

static void six_and_back(struct sim *s)
{
    cluster_begin(s, 700);
    cluster_add(s, 3, 9000);
    stays_idle(s, "nothing happens before `grow on`");
    grow_to(s, 6);
    for (unsigned mib = 800; mib <= 1200; mib += 100) { /* In the end, no founder could hold all shards. */
        weigh(s, mib);
        balance_settles(s);
    }
    for (unsigned i = 0; i < 6; i++) {
        uint64_t total_bytes = s->growth->disks[i].total_bytes;
        expect(s, weight_on(s, i), "each machine holds data");
        expect(s, weight_on(s, i) + disk_mark_bytes(total_bytes, MARK_STEP) <= total_bytes, "each disk has room");
    }
    stays_idle(s, "a settled cluster takes no step");
    weigh(s, 500);
    balance_settles(s);
    for (unsigned i = 0; i < 3; i++)
        take_out(s, 2 * i + draw(s, 2));
    cluster_end(s);
    expect(s, caller_newest_view(s)->n_groups == 1, "three machines have one group");
    expect(s, fleet_command(s, "remove host%u", groups_on(s, 0) ? 0 : 1) == RGKV_INVALID, "three machines stay");
}

static void heals_without_a_spare(struct sim *s)
{
    unsigned dead = draw(s, 5);
    cluster_begin(s, 600);
    grow_to(s, 5);
    fleet_order(s, "heal 5s");
    fleet_unplug(s, dead);
    drains(s, dead);
    await_words(s, "may_fail 1");
    balance_settles(s);
    take_out(s, (dead + 1 + draw(s, 4)) % 5);
    await_words(s, "may_fail 1");
    cluster_end(s);
}

static void read_only_disk_drains(struct sim *s)
{
    unsigned sick = draw(s, 5);
    cluster_begin(s, 600);
    grow_to(s, 5);
    fleet_order(s, "heal 5s");
    sickness_make_read_only(s, &s->machines[sick]);
    drains(s, sick);
    await_words(s, "may_fail 1");
    balance_settles(s);
    stays_idle(s, "no step uses the read-only disk");
    sickness_cure(s, &s->machines[sick]);
    expect(s, step_await(s, WAIT_MS * 1000ull), "the cured disk is used again");
    balance_settles(s);
    cluster_end(s);
}

static void healing_waits_for_room(struct sim *s)
{
    cluster_begin(s, 700);
    fleet_order(s, "grow on");
    cluster_add(s, 3, 3000 + draw(s, 3000));
    balance_settles(s);
    if (draw(s, 2))
        expect(s, fleet_command(s, "remove host1") != RGKV_OK, "a removal that cannot fit is refused");
    fleet_order(s, "heal 5s");
    fleet_unplug(s, 1);
    pass(s, IDLE_MS);
    steps_end(s);
    expect(s, weight_on(s, 1), "copies that fit nowhere are not healed");
    cluster_add(s, 4, 9000);
    drains(s, 1);
    await_words(s, "may_fail 1");
    cluster_end(s);
}

/* Machines 3 to 5 form a second group, which gets the used shards from `first_shard` on. */
static void begin_two_triples(struct sim *s, uint32_t first_shard)
{
    cluster_begin(s, 1);
    for (unsigned i = 3; i < 6; i++)
        cluster_add(s, i, 8000);
    join_on(s, BED_FIRST_GROUP + 1, 3);
    fleet_order(s, "grow on");
    for (uint32_t shard = 0; shard < USED_SHARDS; shard++) /* This pauses the balancing. */
        move(s, shard, BED_FIRST_GROUP + (shard >= first_shard));
    settled(s);
}

/* Returns the machine whose loss the cluster could heal, according to the status; or n_machines. */
static unsigned promised_loss(struct sim *s)
{
    static const char promise[] = "could heal after the loss of its largest machine, ";
    unsigned i = 0;
    pass(s, REPORTED_US / 1000);
    if (!text_has(s, CTRL_READ_STATUS, promise))
        return s->n_machines;
    const char *addr = strstr(buf_string(&s->bed->text), promise) + strlen(promise);
    while (i < s->n_machines && strncmp(addr, s->machines[i].addr, strcspn(addr, "\n")) != 0)
        i++;
    return i;
}

/* The data shrinks until the status first gives the promise, so the copies only just fit. */
static void keeps_the_promise(struct sim *s)
{
    unsigned dead = 0;
    while (!s->failed && (dead = promised_loss(s)) == s->n_machines) {
        expect(s, weight_on(s, 0) + weight_on(s, 3) > MIB(8000), "disks that are half full can heal");
        for (uint32_t shard = 0; shard < USED_SHARDS; shard++)
            s->growth->weights[shard] -= s->growth->weights[shard] / 25;
    }
    if (s->failed)
        return;
    fleet_order(s, "heal 5s");
    fleet_unplug(s, dead);
    drains(s, dead);
    await_words(s, "may_fail 1");
    cluster_end(s);
}

static void can_heal_is_a_promise(struct sim *s)
{
    begin_two_triples(s, USED_SHARDS / 2);
    for (uint32_t shard = 0; shard < USED_SHARDS; shard += 2) {
        s->growth->weights[shard] = MIB(300 + draw(s, 1400));
        s->growth->weights[shard + 1] = MIB(3300) - s->growth->weights[shard];
    }
    for (unsigned unequal = draw(s, 2) ? 6 : 0; unequal-- > 0;)
        s->growth->disks[unequal].total_bytes += MIB(draw(s, 3000));
    keeps_the_promise(s);
}

/* Release 0.14.0 left this layout: the second group's disks have no room for the last shard of the first group. */
static void full_disks_make_room(struct sim *s)
{
    begin_two_triples(s, 1);
    weigh(s, 930 + draw(s, 30));
    pass(s, REPORTED_US / 1000);
    fleet_order(s, "heal 5s");
    fleet_unplug(s, 0);
    drains(s, 0);
    await_words(s, "may_fail 1");
    cluster_end(s);
}

static void nodes_share_a_machine(struct sim *s)
{
    cluster_begin(s, 700); /* The first disks have room for a move. */
    s->machines[4].host = s->machines[3].host;
    s->machines[5].host = s->machines[draw(s, 3)].host;
    grow_to(s, 6);
    expect(s, weight_on(s, 3) + weight_on(s, 4), "the fourth machine holds data");
    cluster_end(s);
}

static void waits_for_a_missing_member(struct sim *s)
{
    unsigned missing = draw(s, 4);
    cluster_begin(s, 800);
    grow_to(s, 4);
    fleet_unplug(s, missing);
    pass(s, REPORTED_US / 1000);
    cluster_add(s, 4, 9000);
    stays_idle(s, "nothing is balanced while a member is missing");
    fleet_connect(s, missing);
    balance_settles(s);
    expect(s, weight_on(s, 4), "balancing goes on when the member is back");
    cluster_end(s);
}

static void commands_stay(struct sim *s)
{
    cluster_begin(s, 600);
    grow_to(s, 4);
    cluster_add(s, 4, 9000);
    expect(s, step_await(s, IDLE_MS * 1000ull), "a step begins");
    uint64_t gid = holder_of(s, draw(s, USED_SHARDS));
    for (uint32_t shard = 0; shard < USED_SHARDS; shard++)
        move(s, shard, gid);
    settled(s);
    stays_idle(s, "a command by hand pauses balancing");
    expect(s, says(s, "grow paused"), "the pause is shown");
    for (uint32_t shard = 0; shard < USED_SHARDS; shard++)
        expect(s, holder_of(s, shard) == gid, "the shards stay where they were sent");
    fleet_order(s, "grow on");
    expect(s, step_await(s, IDLE_MS * 1000ull), "`grow on` resumes balancing");
    fleet_order(s, "grow off");
    stays_idle(s, "`grow off` ends balancing");
    appenders_stop(s);
}

static void move_waits_for_room(struct sim *s)
{
    const uint64_t target = BED_FIRST_GROUP + 1;
    uint32_t shard = 0;
    cluster_begin(s, 600);
    cluster_add(s, 3, 8000);
    join_on(s, target, 1);
    while (!s->failed && holder_of(s, shard) == target)
        shard++;
    pass(s, 3000);
    disk_fill_up(s, 3, MIB(300 + draw(s, 300)));
    pass(s, 3000);
    uint64_t epoch = caller_newest_view(s)->shards[shard].epoch;
    move(s, shard, target);
    pass(s, IDLE_MS);
    expect(s, caller_newest_view(s)->shards[shard].epoch == epoch, "a move that cannot fit does not begin");
    disk_fill_up(s, 3, MIB(1000));
    settled(s);
    expect(s, holder_of(s, shard) == target, "the shard moves when there is room");
    appenders_stop(s);
}

static void five_copies(struct sim *s)
{
    cluster_begin(s, 700);
    grow_to(s, 5);
    fleet_order(s, "copies 5");
    await_words(s, "may_fail 2");
    cluster_add(s, 5, 9000);
    cluster_add(s, 6, 9000);
    balance_settles(s);
    expect(s, weight_on(s, 5) && weight_on(s, 6), "the new machines hold data");
    take_out(s, draw(s, 7));
    for (uint32_t shard = 0; shard < s->nshards; shard++)
        expect(s, s->growth->shard_copies[shard] == 5, "each shard has five copies");
    cluster_end(s);
}

static void grow_under_faults(struct sim *s, enum step_fault first, unsigned kinds)
{
    cluster_begin(s, 700);
    fleet_order(s, "grow on");
    for (unsigned i = 3; i < s->n_machines; i++) {
        fleet_connect(s, i);
        for (unsigned k = 0; k < 3 && step_await(s, IDLE_MS * 1000ull); k++)
            step_disturb(s, first + draw(s, kinds));
    }
    balance_settles(s);
    for (unsigned i = 0; i < s->n_machines; i++)
        expect(s, weight_on(s, i), "each machine holds data");
    expect(s, !fleet_command(s, "remove host2"), "the removal is accepted");
    while (groups_on(s, 2) && step_await(s, IDLE_MS * 1000ull))
        step_disturb(s, first + draw(s, kinds));
    drains(s, 2);
    balance_settles(s);
    cluster_end(s);
}

static void planner_changes(struct sim *s) { grow_under_faults(s, STEP_FAULT_NEW_LEADER, 1); }
static void steps_meet_faults(struct sim *s) { grow_under_faults(s, 0, STEP_FAULTS); }

static void grows_after_a_recovery(struct sim *s)
{
    cluster_begin(s, 700);
    fleet_order(s, "heal 5s");
    grow_to(s, 3);
    appenders_stop(s);
    pass(s, 2000);
    for (unsigned i = 0; i < 3; i++)
        fleet_unplug(s, i);
    pass(s, 3000);
    if (s->failed)
        return;
    truth_rewind(s, 0);
    truth_rewind(s, BED_FIRST_GROUP);
    memset(s->growth->shard_copies, 0, sizeof(s->growth->shard_copies));
    machine_give_up(s, s->machines, 0, 3, 0);
    fleet_connect(s, 0);
    for (unsigned i = 3; i < s->n_machines; i++)
        fleet_connect(s, i);
    await_words(s, "may_fail 1");
    check(s, !bed_command(s, &(struct ctrl_command){.op = CTRL_ACKNOWLEDGE}), "the losses are acknowledged");
    balance_settles(s);
    for (unsigned i = 3; i < s->n_machines; i++)
        expect(s, weight_on(s, i), "each new machine holds data");
}

/* A node's first reports lack the sizes of its disk and its tables, so the disk could seem full. */
static void restarts_move_nothing(struct sim *s)
{
    cluster_begin(s, 600);
    grow_to(s, 4);
    for (unsigned i = 0; i < 2 * s->n_machines; i++) {
        machine_down(s, i / 2);
        machine_up(s, i / 2);
        expect(s, !step_await(s, (3000 + draw(s, 1000)) * 1000ull), "a restart causes no step");
    }
    appenders_stop(s);
}

static const struct ctrl_group *first_group(struct sim *s)
{
    return ctrl_view_group(caller_newest_view(s), BED_FIRST_GROUP);
}

static enum rgkv_err try_removal(struct sim *s)
{
    enum rgkv_err err = fleet_command(s, "remove host2");
    pass(s, err ? 0 : 500);
    expect(s, ctrl_group_has_node(first_group(s), s->machines[2].id), "the copy stays until it is replaced");
    return err;
}

/* Removes machine 2 while it has a complete copy but no vote. It waits for machine 1, because the two receive their
 * votes together. Machine 3 cannot be the successor: it can hold all shards only if they arrive one by one, as in a
 * drain. */
static void copy_without_a_vote_stays(struct sim *s)
{
    struct ctrl_join_group *g = &s->bed->admins[0].groups[0];
    *g = (struct ctrl_join_group){.gid = BED_FIRST_GROUP, .n = 1};
    memcpy(g->addrs[0], s->machines[0].addr, ADDR_BYTES_MAX);
    weigh(s, 610);
    check(s, !bed_command(s, &(struct ctrl_command){.op = CTRL_JOIN, .n_groups = 1, .groups = g}), "a group joins");
    settled(s);
    cluster_add(s, 3, 5500);
    pass(s, IDLE_MS);
    fleet_order(s, "copies 3");
    fleet_order(s, "grow on");
    for (unsigned ms = 0; ms < WAIT_MS && !s->failed && !weight_on(s, 1) && !weight_on(s, 2); ms++)
        pass(s, 1);
    machine_down(s, 1);
    pass(s, 1800);
    expect(s, try_removal(s) == RGKV_BUSY, "the removal is refused");
    machine_up(s, 1);
    for (unsigned ms = 0; ms < WAIT_MS && !s->failed && first_group(s)->members[1].non_voter; ms++)
        pass(s, 1);
    try_removal(s); /* The votes are promised. If they overtake the command, it is accepted, and a drain begins. */
    pass(s, 1000);
    take_out(s, 2);
}

#define GROWS .grows = true, .extra_s = 1000
const struct scenario scenarios_growth[] = {
    {"GH1", "a cluster heals if its status says that it could", 6, 20000, SCRIPT(can_heal_is_a_promise), GROWS},
    {"GH2", "full disks make room for healing", 6, 20000, SCRIPT(full_disks_make_room), GROWS},
    {"GR1", "three machines become six, and three with one group", 6, 20000, SCRIPT(six_and_back), GROWS},
    {"GR2", "healing and removal need no spare", 5, 20000, SCRIPT(heals_without_a_spare), GROWS},
    {"GR3", "healing waits for room", 5, 20000, SCRIPT(healing_waits_for_room), GROWS},
    {"GR4", "nodes of one machine share no group", 6, 20000, SCRIPT(nodes_share_a_machine), GROWS},
    {"GR5", "balancing waits for a missing member", 5, 20000, SCRIPT(waits_for_a_missing_member), GROWS},
    {"GR6", "a command by hand is not undone", 5, 20000, SCRIPT(commands_stay), GROWS},
    {"GR7", "a move by hand waits for room", 4, 20000, SCRIPT(move_waits_for_room), GROWS},
    {"GR8", "a grown cluster gets and keeps five copies", 7, 20000, SCRIPT(five_copies), GROWS},
    {"GR9", "the controller's leader changes during steps", 5, 20000, SCRIPT(planner_changes), GROWS},
    {"GR10", "machines crash, fall sick and fill up during steps", 5, 20000, SCRIPT(steps_meet_faults), GROWS},
    {"GR11", "machines connect during a recovery", 6, 20000, SCRIPT(grows_after_a_recovery), GROWS},
    {"GR12", "a restart moves no data", 4, 20000, SCRIPT(restarts_move_nothing), GROWS},
    {"GR13", "a machine with a read-only disk drains", 5, 20000, SCRIPT(read_only_disk_drains), GROWS},
    {"GR14", "a removal drops no copy that has no vote yet", 4, 20000, SCRIPT(copy_without_a_vote_stays), GROWS},
    {0},
};
