/* The addresses that a node names in an outage, after another node has moved from OTHER to THIRD. */
#include "tests/unit/node_outside.h"

#include "node/ctrl/account.h"

#define OTHER_NODE 6u

static const struct boot_epoch before = {.node = OTHER_NODE, .number = 5, .boot = 9, .addr = OTHER};
static const struct boot_epoch moved = {.node = OTHER_NODE, .number = 6, .boot = 11, .addr = THIRD};

/* The other node is the controller, and a member of this node's group. */
static struct outside knowing(const struct boot_epoch *other)
{
    struct outside w = member();
    w.manifest.n_epochs = 2;
    w.manifest.epochs[0] = (struct boot_epoch){.node = NODE, .number = 3, .boot = 8, .addr = ME};
    w.manifest.epochs[1] = *other;
    w.manifest.n_controllers = 1;
    memcpy(w.manifest.controllers[0], other->addr, ADDR_BYTES_MAX);
    return w;
}

static void other_moves(struct outside *w)
{
    receive(w, &(struct msg){.kind = MSG_BOOT_EPOCHS, .cluster = CLUSTER, .epochs = {OTHER_NODE, 1, &moved}});
    ticks_for(w, 5100000);
    assert_string_equal(boot_epoch_of(w->n, OTHER_NODE)->addr, THIRD);
}

/* The view also has a group without this node. */
static void view_has_former_address(struct outside *w)
{
    const struct ctrl_member other = {.id = 1, .node = OTHER_NODE, .addr = OTHER, .state = CTRL_MEMBER_IN};
    struct ctrl_shard shards[4] = {0};
    struct ctrl_group group = group_here(4, 1, 1);
    group.members[0] = other;
    answer_poll(w, (struct ctrl_view){.cluster = CLUSTER,
                                      .version = 5,
                                      .nshards = ARRAY_LEN(shards),
                                      .shards = shards,
                                      .n_controllers = 1,
                                      .controllers = {other},
                                      .n_groups = 1,
                                      .groups = &group});
    assert_int_equal(w->n->view.version, 5);
}

static void assert_only_present_addresses(struct outside *w)
{
    struct roll_call s;
    struct buf line = {0};
    account_begin_roll_call(w->n, &s);
    roll_call_add_reply(&s, ME, BYTES_EMPTY, w->now_us);
    roll_call_print(&s, w->now_us, &line);
    assert_string_equal(buf_string(&line), "answering: " ME "; silent: " THIRD "; start rgkvd on " THIRD);
    assert_string_equal(w->n->manifest.controllers[0], THIRD); /* The log names this list. */
    buf_release(&line);
    roll_call_release(&s);
}

static void a_restarted_node_prefers_the_stored_address_to_the_raft_configuration(void **state)
{
    struct outside w = knowing(&moved);
    start(&w);
    assert_only_present_addresses(&w);
    stop(&w);
}

static void a_move_during_the_outage_changes_the_list_of_controllers(void **state)
{
    struct outside w = knowing(&before);
    start(&w);
    other_moves(&w);
    assert_only_present_addresses(&w);
    stop(&w);
}

static void a_view_from_before_the_move_brings_no_former_address_back(void **state)
{
    struct outside w = knowing(&before);
    start(&w);
    other_moves(&w);
    view_has_former_address(&w);
    assert_only_present_addresses(&w);
    stop(&w);
}

static void a_controller_that_has_taken_over_the_former_address_stays_listed(void **state)
{
    struct outside w = knowing(&before);
    w.manifest.epochs[w.manifest.n_epochs++] = (struct boot_epoch){.node = 7, .number = 1, .boot = 3, .addr = OTHER};
    start(&w);
    other_moves(&w);
    assert_string_equal(w.n->manifest.controllers[0], OTHER);
    stop(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_restarted_node_prefers_the_stored_address_to_the_raft_configuration),
        cmocka_unit_test(a_move_during_the_outage_changes_the_list_of_controllers),
        cmocka_unit_test(a_view_from_before_the_move_brings_no_former_address_back),
        cmocka_unit_test(a_controller_that_has_taken_over_the_former_address_stays_listed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
