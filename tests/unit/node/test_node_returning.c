/* Tests when a write waits for space that the members of a group of three are about to free (P96). */
#include "tests/unit/node_outside.h"

#define MIB (1ull << 20)
#define DISK_BYTES (1024 * MIB)
#define FULL_BYTES (DISK_LOW_WATER_BYTES - 10 * MIB)
#define TERM 8u

static struct outside node;

static struct replica *replica(void) { return node.n->replicas[0]; }
static bool write_waits(uint64_t bytes) { return returning_is_expected(node.n, replica(), bytes); }

static void own_disk_has(uint64_t free_bytes, uint64_t dead_bytes, uint64_t compaction_bytes)
{
    step(&node, (struct node_input){NODE_DISK_SPACE, .disk_free = free_bytes, .disk_total = DISK_BYTES});
    step(&node, (struct node_input){NODE_GARBAGE, .disk_free = free_bytes, .garbage = {dead_bytes, compaction_bytes}});
}

static void full_member_expects(uint64_t member, uint64_t returning_bytes)
{
    struct msg m = {.kind = MSG_RAFT, .cluster = CLUSTER};
    m.raft = (struct msg_raft){.envelope = {3, 1, member, 1},
                               .full = true,
                               .disk = {FULL_BYTES, DISK_BYTES, .returning_bytes = returning_bytes},
                               .message = {RAFT_APPEND_REPLY, member, 1, TERM, 2, TERM}};
    receive(&node, &m);
}

static void start_member(void)
{
    node = member_of_three();
    start(&node);
    one_entry_is_committed(&node);
}

static void lead_full_members(void)
{
    start_member();
    lead_after(&node, TERM - 1);
    full_member_expects(2, 0);
    full_member_expects(3, 0);
}

static void a_write_waits_for_a_member_that_is_slower_than_the_leader(void **state)
{
    lead_full_members();
    own_disk_has(FULL_BYTES + 40 * MIB, 0, 0);
    assert_false(write_waits(MIB));
    full_member_expects(2, 40 * MIB);
    assert_true(write_waits(MIB));
    assert_false(write_waits(100 * MIB));
    stop(&node);
}

static void no_write_waits_for_the_space_of_a_minority(void **state)
{
    lead_full_members();
    own_disk_has(FULL_BYTES, 0, 0);
    full_member_expects(2, UINT64_MAX);
    assert_false(write_waits(0));
    full_member_expects(3, 40 * MIB);
    assert_true(write_waits(0));
    stop(&node);
}

static void a_write_waits_only_for_a_compaction_whose_end_gives_room(void **state)
{
    lead_full_members();
    own_disk_has(FULL_BYTES, 0, 5 * MIB);
    assert_false(write_waits(0));
    own_disk_has(FULL_BYTES, 0, 20 * MIB);
    assert_true(write_waits(0));
    stop(&node);
}

static void a_member_tells_its_leader_of_returning_space(void **state)
{
    start_member();
    own_disk_has(FULL_BYTES, 40 * MIB, 0);
    assert_int_equal(member_disks_report(node.n, replica()).returning_bytes, 40 * MIB);
    stop(&node);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_write_waits_for_a_member_that_is_slower_than_the_leader),
        cmocka_unit_test(no_write_waits_for_the_space_of_a_minority),
        cmocka_unit_test(a_write_waits_only_for_a_compaction_whose_end_gives_room),
        cmocka_unit_test(a_member_tells_its_leader_of_returning_space),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
