/* Cloned machines (P60). Machines 0 to 2 are the controllers, 3 to 5 are group 100, and machine 6 gets a copy of
 * another one's disk. */
#include "tests/sim/scenario.h"

#include <limits.h>
#include <stdio.h>

#define CLONE 6u
#define CLONE_ADDR "n6:7000"
#define KEY_BYTES 30u

struct members { /* The member that each machine has, or 0. A member that was replaced has another id. */
    uint64_t of[CLONE];
};

static uint64_t member_of(const struct sim *s, unsigned machine)
{
    struct node_replica_info i;
    return s->machines[machine].node && node_replica_info(s->machines[machine].node, 0, &i) && i.raft ? i.member : 0;
}

static struct members members_now(const struct sim *s)
{
    struct members all;
    for (unsigned m = 0; m < CLONE; m++)
        all.of[m] = member_of(s, m);
    return all;
}

/* Returns the machine to clone: any one, or the leader of either group. */
static unsigned begin(struct sim *s)
{
    join(s, GIDS(100));
    settled(s);
    keys_choose(s, 1);
    keys_put(s, KEY_BYTES);
    pass(s, 2000);
    machine_down(s, CLONE);
    unsigned leader = leader_machine(s, draw(s, 2) ? 100 : 0);
    return draw(s, 2) && leader < CLONE ? leader : draw(s, CLONE);
}

static void copy_disk(struct sim *s, unsigned original, bool stopped)
{
    if (stopped)
        machine_down(s, original);
    if (!s->failed)
        machine_set_back(&s->machines[CLONE], machine_copy(&s->machines[original]));
}

/* A controller may start at another address only if its --controllers lack the old one. */
static void change_controllers(struct sim *s, unsigned original)
{
    memcpy(s->machines[CLONE].told, s->machines[(original + 1) % s->n_controllers].addr, ADDR_BYTES_MAX);
}

static void cut_off(struct sim *s, unsigned machine, bool cut)
{
    for (unsigned m = 0; m < s->n_machines; m++)
        s->network.cut[m][machine] = s->network.cut[machine][m] = cut;
}

/* Each start raises the clone's boot epoch, and no other node hears of it. */
static void start_without_network(struct sim *s, unsigned times)
{
    cut_off(s, CLONE, true);
    while (times--) {
        machine_up(s, CLONE);
        pass(s, 300);
        machine_down(s, CLONE);
    }
    cut_off(s, CLONE, false);
}

static void restart(struct sim *s, unsigned machine)
{
    machine_down(s, machine);
    pass(s, draw(s, 500));
    machine_up(s, machine);
    pass(s, 500);
}

static bool clone_has_stopped(struct sim *s) { return s->machines[CLONE].duplicate && !s->machines[CLONE].node; }

static void check_addresses(struct sim *s)
{
    const struct ctrl_view *v = caller_newest_view(s);
    struct ctrl_group g;
    for (unsigned i = 0; v && ctrl_view_group_at(v, i, &g); i++)
        for (unsigned k = 0; k < g.n; k++)
            check(s, strcmp(g.members[k].addr, CLONE_ADDR) != 0, "no member has the clone's address");
}

static bool stops_unheard(struct sim *s)
{
    check_addresses(s);
    return clone_has_stopped(s);
}

static void check_unharmed(struct sim *s, const struct members *before)
{
    pass(s, 3000);
    struct members now = members_now(s);
    check(s, memcmp(&now, before, sizeof(now)) == 0, "each machine has the member that it had");
    check_addresses(s);
    check(s, !s->failed && s->machines[CLONE].n_stored == 1 && s->machines[CLONE].stored[0].table,
          "the clone has its copy");
}

static void check_named(struct sim *s, unsigned stopped, unsigned holder)
{
    char words[3 * ADDR_BYTES_MAX];
    (void)snprintf(words, sizeof(words), "%s had the same identity as the node at %s", s->machines[stopped].addr,
                   s->machines[holder].addr);
    check(s, text_has(s, CTRL_READ_STATUS, words), "status names both machines");
}

/* The machine follows the advice of its message. */
static void make_new_node(struct sim *s, unsigned machine)
{
    if (s->failed)
        return;
    machine_lose_disk(&s->machines[machine]);
    (void)snprintf(s->machines[machine].addr, ADDR_BYTES_MAX, CLONE_ADDR);
    machine_up(s, machine);
    pass(s, 3000);
    check(s, !text_has(s, CTRL_READ_STATUS, CLONE_ADDR " had the same identity"), "the notice has ended");
}

/* The clone's epoch is lower than the original's, the same, or higher. It is started again and again. */
static void the_original_stays(struct sim *s)
{
    unsigned original = begin(s);
    struct members before = members_now(s);
    appenders_start(s, 20000);
    copy_disk(s, original, draw(s, 2));
    if (draw(s, 3))
        change_controllers(s, original);
    start_without_network(s, draw(s, 2) * draw(s, 4));
    if (draw(s, 2)) { /* The clone is a little ahead. */
        machine_up(s, CLONE);
        pass(s, draw(s, 1000));
    }
    machine_up(s, original);
    for (unsigned again = s->machines[CLONE].node ? 0 : draw(s, 3); again; again--)
        restart(s, original);
    for (unsigned round = 0; round < 4; round++) {
        machine_up(s, CLONE);
        if (round && draw(s, 2))
            restart(s, original);
        within(s, 4000, stops_unheard, "the clone stops");
        pass(s, 100);
        if (!round)
            check_named(s, CLONE, original);
        appenders_progress(s, 20);
    }
    appenders_stop(s);
    check_unharmed(s, &before);
    make_new_node(s, CLONE);
}

/* The clone reaches only some of the nodes, and not its original. It reports to the controller meanwhile. */
static void the_clone_cannot_reach_the_original(struct sim *s)
{
    (void)begin(s);
    unsigned original = 3 + draw(s, 3);
    struct members before = members_now(s);
    copy_disk(s, original, false);
    s->network.cut[CLONE][original] = s->network.cut[original][CLONE] = true;
    for (unsigned m = 0; m < CLONE; m++)
        s->network.slow_us[m][original] = 150000; /* The refusal takes so long. */
    machine_up(s, CLONE);
    within(s, 4000, stops_unheard, "the clone stops");
    reliable(s);
    check(s, s->machines[CLONE].duplicate == SIM_REFUSED_COPY, "the clone knows that it is the copy");
    pass(s, 100);
    check_named(s, CLONE, original);
    keys_check_append(s);
    check_unharmed(s, &before);
    make_new_node(s, CLONE);
}

/* The clone has the host name of its original. The name leads to the original, even while that is off. */
static void the_clone_has_the_same_name(struct sim *s)
{
    unsigned original = begin(s);
    struct members before = members_now(s);
    copy_disk(s, original, draw(s, 2));
    memcpy(s->machines[CLONE].addr, s->machines[original].addr, ADDR_BYTES_MAX);
    machine_up(s, CLONE);
    pass(s, draw(s, 15000));
    machine_up(s, original);
    within(s, 4000, clone_has_stopped, "the clone stops");
    keys_check_append(s);
    check_unharmed(s, &before);
    make_new_node(s, CLONE);
}

static bool an_original_has_stopped(struct sim *s)
{
    for (unsigned m = 0; m < CLONE; m++)
        if (s->machines[m].duplicate == SIM_REFUSED && !s->machines[m].node)
            return true;
    return false;
}

static bool all_have_a_member(struct sim *s)
{
    struct node_replica_info i;
    bool all = true;
    for (unsigned m = 0; m < CLONE; m++)
        all &= member_of(s, m) && !node_replica_info(s->machines[m].node, 1, &i);
    return all;
}

/* The clone runs while the original is off, as if the machine had moved. When the clone is gone, the original returns
 * as a disk that was set back, however often it was refused before. */
static void the_clone_was_accepted_first(struct sim *s)
{
    unsigned original = begin(s);
    uint64_t member = member_of(s, original);
    copy_disk(s, original, true);
    change_controllers(s, original);
    machine_up(s, CLONE);
    pass(s, 8000);
    keys_check_append(s);
    for (unsigned round = 0; round < 3; round++) {
        machine_up(s, original);
        within(s, 4000, an_original_has_stopped, "the original stops");
        pass(s, 100);
        check_named(s, original, CLONE);
        keys_check_append(s);
    }
    check(s, member_of(s, CLONE) == member, "the clone is the member");
    machine_down(s, CLONE);
    machine_up(s, original);
    within(s, 30000, all_have_a_member, "the original returns");
    check(s, member_of(s, original) != member, "it is a new member");
    keys_check_append(s);
    make_new_node(s, CLONE);
}

const struct scenario scenarios_clone[] = {
    {"P60", "A clone stops, and its original stays", 7, 4000, SCRIPT(the_original_stays)},
    {"P60-apart", "A clone that cannot reach its original", 7, 4000, SCRIPT(the_clone_cannot_reach_the_original)},
    {"P60-name", "A clone with the name of its original", 7, 4000, SCRIPT(the_clone_has_the_same_name)},
    {"P60-first", "A clone that was accepted first", 7, 4000, SCRIPT(the_clone_was_accepted_first)},
    {0},
};
