/* When a running node renews its boot epoch, and when it stores the renewals of others (P33). */
#include "tests/unit/node_outside.h"

#define OTHER_NODE 6u

static struct outside node;
static uint64_t last_index;

static uint64_t own_number(void) { return boot_epoch_of(node.n, NODE)->number; }

static void seconds_pass(unsigned seconds)
{
    while (seconds--)
        tick(&node, 1000000);
}

/* The other node leads, and has not renewed its own epoch. */
static void entry_arrives(void)
{
    struct raft_entry entry = {.index = last_index + 1, .term = 7, .kind = RAFT_NOOP};
    struct msg m = {.kind = MSG_RAFT, .cluster = CLUSTER};
    m.raft = (struct msg_raft){.envelope = {3, 1, 2, 1}, .epoch_tag = node.n->epochs.peers[1].tag};
    m.raft.message = (struct raft_message){
        RAFT_APPEND,    .from = 2,        .to = 1, .term = 7, .log_index = last_index, .log_term = last_index ? 7 : 0,
        .n_entries = 1, .entries = &entry};
    const unsigned commits = node.asked[NODE_COMMIT];
    receive(&node, &m);
    assert_true(node.asked[NODE_COMMIT] > commits);
    last_index++;
}

static void other_announces(uint64_t number, uint64_t boot)
{
    const struct boot_epoch epoch = {.node = OTHER_NODE, .number = number, .boot = boot, .addr = OTHER};
    boot_epoch_accept(node.n, 0, &epoch);
    tick(&node, 1000);
    assert_int_equal(boot_epoch_of(node.n, OTHER_NODE)->number, number);
}

static int setup(void **state)
{
    node = member();
    node.manifest.n_epochs = 2;
    node.manifest.epochs[0] = (struct boot_epoch){.node = NODE, .number = 3, .boot = 8, .addr = ME};
    node.manifest.epochs[1] = (struct boot_epoch){.node = OTHER_NODE, .number = 5, .boot = 9, .addr = OTHER};
    last_index = 0;
    start(&node);
    seconds_pass(120);
    return 0;
}

static int teardown(void **state)
{
    stop(&node);
    return 0;
}

static void an_idle_node_writes_nothing(void **state)
{
    const unsigned saves = node.asked[NODE_SAVE_MANIFEST];
    for (uint64_t number = 6; number < 12; number++) {
        seconds_pass(600);
        other_announces(number, 9);
    }
    assert_int_equal(node.asked[NODE_SAVE_MANIFEST], saves);
}

static void P33_a_copy_of_the_disk_is_outdated_soon_after_the_last_entry(void **state)
{
    const uint64_t copied = own_number();
    entry_arrives();
    seconds_pass(45);
    assert_int_equal(own_number(), copied + 1);
    seconds_pass(3600);
    assert_int_equal(own_number(), copied + 1);
}

static void P33_a_node_that_never_pauses_renews_every_ten_minutes(void **state)
{
    const uint64_t copied = own_number();
    for (unsigned seconds = 0; seconds < 1300; seconds += 10) {
        entry_arrives();
        seconds_pass(10);
    }
    assert_int_equal(own_number(), copied + 2);
}

static void P33_a_member_that_has_logged_the_same_entries_stores_a_renewal(void **state)
{
    entry_arrives();
    seconds_pass(45);
    const unsigned saves = node.asked[NODE_SAVE_MANIFEST];
    other_announces(6, 9);
    assert_int_equal(node.asked[NODE_SAVE_MANIFEST], saves + 1);
}

static void P33_an_idle_node_stores_a_new_start(void **state)
{
    const unsigned saves = node.asked[NODE_SAVE_MANIFEST];
    other_announces(6, 11);
    assert_int_equal(node.asked[NODE_SAVE_MANIFEST], saves + 1);
}

#define EPOCH_TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        EPOCH_TEST(an_idle_node_writes_nothing),
        EPOCH_TEST(P33_a_copy_of_the_disk_is_outdated_soon_after_the_last_entry),
        EPOCH_TEST(P33_a_node_that_never_pauses_renews_every_ten_minutes),
        EPOCH_TEST(P33_a_member_that_has_logged_the_same_entries_stores_a_renewal),
        EPOCH_TEST(P33_an_idle_node_stores_a_new_start),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
