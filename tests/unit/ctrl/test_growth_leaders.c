/* The spreading of leaders, in a view that the test makes up. Nodes 1 to 3 are the controller. */
#include <stdio.h>

#include "base/prng.h"
#include "ctrl/growth/leaders.h"
#include "ctrl/machines/roles.h"
#include "tests/unit/unit.h"

#define NODES 9u
#define GROUPS 8u
#define SECOND_US 1000000u

static struct fixture {
    struct ctrl_group groups[1 + GROUPS]; /* Indexed by gid. */
    unsigned leader_at[1 + GROUPS];       /* Each leader's place among the members. */
    struct ctrl_shard shard;
    struct ctrl_view view;
    struct growth_state growth;
    struct leader_spread spread;
    uint64_t now_us, avoiding_node, full_node, dead_node;
    bool transfers_fail;
} t;

static void report(struct ctrl_plan *plan, uint64_t node)
{
    struct ctrl_report_replica replicas[1 + GROUPS];
    struct ctrl_report_metric metrics[] = {{.id = CTRL_METRIC_AVOIDS_LEADING, .value = node == t.avoiding_node},
                                           {.id = CTRL_METRIC_DISK_FULL, .value = node == t.full_node}};
    struct ctrl_report r = {.node = node,
                            .disk_free = 1ull << 40,
                            .disk_total = 1ull << 40,
                            .replicas = replicas,
                            .n_metrics = ARRAY_LEN(metrics),
                            .metrics = metrics,
                            .format = FORMAT_FLOOR};
    snprintf(r.addr, sizeof(r.addr), "h%lu:1", node);
    ARRAY_FOR_EACH(const struct ctrl_group, g, t.groups, 1 + t.view.n_groups) {
        const struct ctrl_member *own = ctrl_member_on_node(g->members, g->n, node);
        if (!own)
            continue;
        struct ctrl_report_replica *to = &replicas[r.n_replicas++];
        *to = (struct ctrl_report_replica){.gid = g->gid, .member = own->id, .configured = true, .has_sizes = true};
        to->leader = own == &g->members[t.leader_at[g->gid]];
        ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
            to->members[to->n_members++] = (struct ctrl_report_member){m->id, true, m->node != t.dead_node};
    }
    if (node != t.dead_node)
        ctrl_plan_report(plan, &r, t.now_us);
}

static unsigned transfers_within(unsigned seconds)
{
    static const struct machines machines = {.policy.copies = 3};
    struct ctrl_plan *plan = ctrl_plan_new(0);
    unsigned transfers = 0;
    for (; seconds--; t.now_us += SECOND_US) {
        for (uint64_t node = 1; node <= NODES; node++)
            report(plan, node);
        struct leader_transfer next =
            leaders_next_transfer(&t.spread, &(struct fleet){&t.view, plan, &machines, &t.growth, t.now_us});
        transfers += next.member != 0;
        if (next.member && !t.transfers_fail)
            t.leader_at[next.gid] = (unsigned)(next.member - t.groups[next.gid].members[0].id);
    }
    ctrl_plan_free(plan);
    return transfers;
}

static void set_group(uint64_t gid, const char *nodes)
{
    t.groups[gid] = (struct ctrl_group){.gid = gid, .in_config = true, .founded = true, .n = 3};
    for (unsigned i = 0; i < 3; i++)
        t.groups[gid].members[i] = (struct ctrl_member){.id = 10 * gid + i + 1, .node = (uint64_t)(nodes[i] - '0')};
}

/* "123 145" makes two groups on these nodes. The first member of each leads. */
static void begin(const char *groups)
{
    t = (struct fixture){.growth.mode = GROWTH_ON, .now_us = 100 * SECOND_US};
    t.view = (struct ctrl_view){
        .format = FORMAT_FLOOR, .nshards = 1, .shards = &t.shard, .groups = t.groups + 1, .n_controllers = 3};
    set_group(0, "123");
    memcpy(t.view.controllers, t.groups[0].members, sizeof(t.view.controllers));
    for (size_t at = 0; at < strlen(groups); at += 4)
        set_group(++t.view.n_groups, groups + at);
}

/* The sum of the squares of the loads is least for the most even spread. */
static unsigned squares(void)
{
    unsigned load[1 + NODES] = {0}, sum = 0;
    for (unsigned gid = 1; gid <= t.view.n_groups; gid++)
        sum += 2 * load[t.groups[gid].members[t.leader_at[gid]].node]++ + 1;
    return sum;
}

static unsigned least_squares(unsigned gid)
{
    unsigned least = UINT32_MAX;
    if (gid > t.view.n_groups)
        return squares();
    for (t.leader_at[gid] = 0; t.leader_at[gid] < 3; t.leader_at[gid]++) {
        unsigned sum = least_squares(gid + 1);
        least = MIN(least, sum);
    }
    t.leader_at[gid] = 0;
    return least;
}

static void a_chain_of_transfers_reaches_an_idle_node(void **state)
{
    begin("123 123 213 345");
    assert_int_equal(transfers_within(600), 2);
    assert_int_equal(squares(), 4);
}

static void random_groups_reach_the_most_even_spread_and_stay_there(void **state)
{
    struct prng p;
    prng_init(&p, 1);
    for (unsigned round = 0; round < 100; round++) {
        begin("");
        while (t.view.n_groups < 2 + round % (GROUPS - 1)) {
            char nodes[3];
            for (unsigned i = 0; i < 3; i++)
                nodes[i] = (char)((i ? nodes[i - 1] : '0') + prng_between(&p, 1, 3));
            set_group(++t.view.n_groups, nodes);
        }
        unsigned least = least_squares(1);
        transfers_within(90);
        assert_int_equal(squares(), least);
        assert_int_equal(transfers_within(60), 0);
    }
}

static void unwilling_and_full_nodes_get_no_leadership(void **state)
{
    begin("123 123 123");
    t.avoiding_node = 2;
    t.full_node = 3;
    assert_int_equal(transfers_within(60), 0);
    t.full_node = 0;
    assert_int_equal(transfers_within(60), 1);
}

static void leaders_stay_unless_growth_is_on_and_the_groups_are_whole_and_at_rest(void **state)
{
    begin("123 124");
    t.growth.mode = GROWTH_OFF;
    assert_int_equal(transfers_within(60), 0);
    t.growth.mode = GROWTH_PAUSED;
    assert_int_equal(transfers_within(60), 0);
    t.growth.mode = GROWTH_ON;
    t.dead_node = 4;
    assert_int_equal(transfers_within(60), 0);
    t.dead_node = 0;
    t.shard = (struct ctrl_shard){.holder = 1, .target = 2};
    assert_int_equal(transfers_within(60), 0);
    t.shard.target = 0;
    assert_int_equal(transfers_within(60), 1);
}

static void transfers_that_do_not_last_become_rare(void **state)
{
    begin("123 123");
    t.transfers_fail = true;
    assert_in_range(transfers_within(4000), 4, 4 * 6);
    assert_int_equal(transfers_within(3600), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_chain_of_transfers_reaches_an_idle_node),
        cmocka_unit_test(random_groups_reach_the_most_even_spread_and_stay_there),
        cmocka_unit_test(unwilling_and_full_nodes_get_no_leadership),
        cmocka_unit_test(leaders_stay_unless_growth_is_on_and_the_groups_are_whole_and_at_rest),
        cmocka_unit_test(transfers_that_do_not_last_become_rare),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
