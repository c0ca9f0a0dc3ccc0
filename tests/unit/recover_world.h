/* Mocked nodes for the tests of `rgkvfs recover`. The machines a:1, b:1 and c:1 each have a copy of the controller and
 * of group 101, and a:1 leads both. The machine d:1 is off, and nobody knows it. Tests change the states directly. */
#ifndef RGKV_TESTS_RECOVER_WORLD_H
#define RGKV_TESTS_RECOVER_WORLD_H

#include "tests/unit/unit.h"

#include <stdio.h>

#include "base/array.h"
#include "client/recover/run.h"

#define SECOND_US UINT64_C(1000000)
#define CLUSTER 0xc1u
#define OTHER_CLUSTER 0xc2u

enum { A, B, C, D, MACHINES };
enum { CONTROLLER, GROUP, GROUPS }; /* Indexes of copies, and of the groups in a view or a plan. */

struct mock_node {
    struct node_state state;
    struct copy_state copies[GROUPS];
    struct group_state_in_view groups[GROUPS];
    struct peer_state peer;
    bool is_off;
    bool ignores_orders;
    unsigned orders[RECOVER_STEP_COUNT]; /* The number of received messages with each step. */
    uint64_t request_id;                 /* Of the request that has no reply yet, or 0. */
    bool wants_account;
};

struct world {
    struct mock_node nodes[MACHINES];
    struct recover_run run;
    struct recover_plan plan;
    struct buf text;
    uint64_t now_us;
};

static inline const char *addr_of(unsigned i) { return (const char *[]){"a:1", "b:1", "c:1", "d:1"}[i]; }

static inline void obey(struct copy_state *c, const struct msg_recover *m)
{
    if (m->step == RECOVER_INSPECT)
        c->is_inspected = true;
    if (m->step == RECOVER_INSPECT || m->stamp != c->stamp)
        return;
    c->has_files = m->step != RECOVER_DISCARD;
    c->is_old = m->step != RECOVER_CONTINUE;
    c->ticket = m->ticket;
    c->stamp++;
}

static inline void on_send(void *arg, const char *addr, const struct msg *m)
{
    struct mock_node *n = &((struct world *)arg)->nodes[addr[0] - 'a'];
    if (n->is_off)
        return;
    n->request_id = m->id;
    n->wants_account = m->kind != MSG_RECOVER;
    if (n->wants_account || !m->recover.step)
        return;
    n->orders[m->recover.step]++;
    if (!n->ignores_orders)
        obey(&n->copies[m->recover.gid ? GROUP : CONTROLLER], &m->recover);
}

static inline struct raft_config members_of(unsigned group)
{
    struct raft_config c = {.n = D};
    for (unsigned i = A; i < D; i++) {
        c.members[i] = (struct raft_member){.id = 1000 * group + i + 1, .node = i + 1, .voter = true};
        snprintf(c.members[i].addr, ADDR_BYTES_MAX, "%s", addr_of(i));
    }
    return c;
}

static inline void node_init(struct mock_node *n, unsigned i)
{
    const struct raft_entry_id end = {.index = 10, .term = 1};
    n->state = (struct node_state){.node = i + 1,
                                   .cluster = CLUSTER,
                                   .format = FORMAT_FLOOR,
                                   .election_us = SECOND_US,
                                   .view = 1,
                                   .copies = n->copies,
                                   .peers = &n->peer,
                                   .groups = n->groups,
                                   .n_copies = GROUPS,
                                   .n_groups = GROUPS};
    snprintf(n->state.addr, ADDR_BYTES_MAX, "%s", addr_of(i));
    for (unsigned g = 0; g < GROUPS; g++) {
        n->groups[g] = (struct group_state_in_view){101 * g, g, members_of(g)};
        n->copies[g] = (struct copy_state){101 * g,
                                           g,
                                           1000 * g + i + 1,
                                           .applied = end.index,
                                           .last = end.index,
                                           .leads = i == A,
                                           .is_healthy = true,
                                           .has_files = true,
                                           .found = {.reach = end, .promise = end, .change = end, members_of(g)}};
    }
}

static inline int set_up(void **state)
{
    struct world *w = *state = mem_zalloc(sizeof(*w));
    for (unsigned i = A; i < MACHINES; i++)
        node_init(&w->nodes[i], i);
    w->nodes[D].is_off = true;
    w->now_us = SECOND_US;
    w->run = (struct recover_run){UINT64_C(7) << 32, on_send, w};
    return 0;
}

static inline int tear_down(void **state)
{
    struct world *w = *state;
    recover_plan_release(&w->plan);
    recover_run_release(&w->run);
    buf_release(&w->text);
    mem_free(w);
    return 0;
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)

/* ---- troubles ---- */

static inline struct copy_state *copy_on(struct world *w, unsigned machine) { return &w->nodes[machine].copies[GROUP]; }

/* Leaves only `machine` running, so both groups are down. */
static inline void lose_all_but(struct world *w, unsigned machine)
{
    for (unsigned i = A; i < MACHINES; i++)
        w->nodes[i].is_off = i != machine;
    w->nodes[A].copies[CONTROLLER].leads = w->nodes[A].copies[GROUP].leads = false;
}

/* Takes group 101 down: c:1 is off, and the copy on a:1 has halted. The controller keeps working. */
static inline void stop_group(struct world *w)
{
    w->nodes[C].is_off = true;
    copy_on(w, A)->leads = copy_on(w, A)->is_healthy = false;
}

static inline void make_old(struct copy_state *c)
{
    c->is_old = c->is_removed = true;
    c->is_healthy = c->leads = false;
}

/* Lets `machine` run the only node of a new, working cluster. */
static inline void found_other_cluster(struct world *w, unsigned machine)
{
    struct mock_node *n = &w->nodes[machine];
    n->is_off = false;
    n->state.node += 100;
    n->state.cluster = OTHER_CLUSTER;
    n->state.n_copies = n->state.n_groups = 1;
    n->copies[CONTROLLER].leads = true;
    n->groups[CONTROLLER].members = (struct raft_config){.n = 1, .members = {{1, n->state.node, true}}};
    snprintf(n->groups[CONTROLLER].members.members[0].addr, ADDR_BYTES_MAX, "%s", addr_of(machine));
    n->copies[CONTROLLER].found.config = n->groups[CONTROLLER].members;
}

/* ---- time ---- */

/* The result is valid until the next use of `w->text`. */
static inline struct bytes state_text(struct world *w, unsigned machine)
{
    w->nodes[machine].state.now_us = w->now_us;
    buf_clear(&w->text);
    node_state_encode(&w->nodes[machine].state, &w->text);
    return buf_bytes(&w->text);
}

static inline void reply(struct world *w, unsigned machine)
{
    struct mock_node *n = &w->nodes[machine];
    const struct bytes text = n->wants_account ? bytes_str("{}") : state_text(w, machine);
    const struct msg m = {.kind = MSG_CTRL_TEXT, .id = n->request_id, .ctrl_text.text = text};
    if (n->request_id)
        recover_run_receive(&w->run, addr_of(machine), &m, w->now_us);
    n->request_id = 0;
}

static inline void tick(struct world *w)
{
    w->now_us += RECOVER_TICK_US;
    recover_run_tick(&w->run, w->now_us);
    for (unsigned i = A; i < MACHINES; i++)
        reply(w, i);
}

/* Returns the next phase. */
static inline enum recover_phase finish_phase(struct world *w)
{
    const uint64_t until_us = w->now_us + 4000 * SECOND_US;
    for (const enum recover_phase phase = w->run.phase; w->run.phase == phase; tick(w))
        assert_true(w->now_us < until_us);
    return w->run.phase;
}

/* Gives the run its first contacts. `machines` has one letter for each, as in "ab". */
static inline void contact(struct world *w, const char *machines)
{
    for (; *machines; machines++)
        recover_census_add(&w->run.census, addr_of((unsigned)(*machines - 'a')));
}

/* Surveys a:1, b:1 and c:1, names the machines with these letters, and makes the plan. */
static inline void make_plan(struct world *w, const char *named)
{
    contact(w, "abc");
    assert_int_equal(finish_phase(w), RECOVER_SURVEYED);
    for (; *named; named++)
        assert_true(recover_census_name(&w->run.census, bytes_of(named, 1)));
    recover_plan(&w->run.census, &w->plan);
}

#endif
