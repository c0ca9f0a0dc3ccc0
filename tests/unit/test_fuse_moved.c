/* Directories that others moved: which LOOKUP is answered with a further number. */
#include "fuse/inode/moved.h"
#include "fuse/caller/proc.h"
#include "tests/unit/unit.h"

static bool in_rename; /* what /proc would say of every thread */

bool task_renames(int tid) { return in_rename; }

#define THREAD 7
#define STORED(i) (INODE_STORED_MIN + (i))
static struct inodes t;
static struct moved moved[MOVED_SLOTS];
static struct inode *a;

static void begin(void)
{
    in_rename = false;
    memset(moved, 0, sizeof moved);
    inodes_init(&t);
    a = inode_lookup(&t, t.root, "a", STORED(100), KV_DIR);
}

/* Is a LOOKUP answered with a further number? */
static bool aside(int tid, struct inode *n, bool elsewhere, bool replaces, uint64_t now_us)
{
    n->lookups++;
    return moved_number(moved, &t, tid, n, elsewhere, replaces, now_us) != n->id;
}

static void end(void) { inodes_release(&t); }

static void the_kernel_moves_its_entry_and_then_all_is_as_before(void **state)
{
    begin();
    assert_false(aside(THREAD, a, true, false, 1000));
    moved_used(moved, THREAD, a);
    for (unsigned i = 0; i < 3; i++)
        assert_false(aside(THREAD, a, false, false, 1001));
    end();
}

static void a_second_attempt_finds_a_further_number(void **state)
{
    begin();
    struct inode *b = inode_lookup(&t, t.root, "b", STORED(101), KV_DIR);
    assert_false(aside(THREAD, a, true, false, 1000));
    assert_false(aside(THREAD + 1, a, false, false, 1000)); /* of another thread it is the first */
    assert_true(aside(THREAD, a, false, false, 1001));
    assert_true(aside(THREAD, b, true, false, 1001)); /* there is no third */
    assert_false(aside(THREAD, a, false, false, 1001 + MOVED_AGAIN_US + 1));
    end();
}

static void it_is_no_second_attempt_while_the_old_entry_goes(void **state)
{
    begin();
    assert_false(aside(THREAD, a, true, true, 1000));
    assert_false(aside(THREAD, a, false, false, 1001));
    assert_true(aside(THREAD, a, false, false, 1002));
    end();
}

static void a_rename_finds_further_numbers_until_another_call_has_looked(void **state)
{
    begin();
    in_rename = true;
    assert_true(aside(THREAD, a, true, false, 1000));
    assert_true(aside(THREAD, a, false, true, 2 * MOVED_AGAIN_US));
    in_rename = false;
    assert_false(aside(THREAD, a, false, true, 4 * MOVED_AGAIN_US));
    moved_used(moved, THREAD, a);
    in_rename = true;
    assert_false(aside(THREAD, a, false, false, 4 * MOVED_AGAIN_US));
    end();
}

static void a_number_that_is_known_under_the_name_stays_until_the_directory_leaves(void **state)
{
    begin();
    in_rename = true;
    uint64_t first = moved_number(moved, &t, THREAD, a, true, false, 1000);
    a->lookups++;
    assert_true(moved_number(moved, &t, THREAD, a, false, false, 1000) == first);
    a->lookups++;
    uint64_t second = moved_number(moved, &t, THREAD, a, true, false, 1000);
    assert_true(second != first);
    inode_forget(&t, second, 1); /* it was for the entry that had to go first */
    a->lookups++;
    assert_true(moved_number(moved, &t, THREAD, a, false, false, 1000) != first);
    end();
}

static void what_was_above_a_directory_is_not_moved_below_it(void **state)
{
    begin();
    struct inode *b = inode_lookup(&t, a, "b", STORED(101), KV_DIR);
    assert_ptr_equal(inode_lookup(&t, b, "a", STORED(100), KV_DIR), a);
    assert_true(aside(THREAD, a, true, false, 1000));
    assert_true(aside(THREAD, a, false, false, 2 * MOVED_AGAIN_US));
    inode_lookup(&t, t.root, "b", STORED(101), KV_DIR);
    assert_false(aside(THREAD, a, false, true, 4 * MOVED_AGAIN_US));
    end();
}

/* By a handle the kernel looks for the number, then for the directory that it is in, then for its name there. */
static void the_name_of_a_handle_has_the_number_of_the_handle(void **state)
{
    begin();
    struct inode *b = inode_by_number(&t, STORED(101), KV_DIR), *dir = inode_by_number(&t, STORED(102), KV_DIR);
    assert_ptr_equal(inode_lookup(&t, dir, "b", STORED(101), KV_DIR), b);
    assert_false(aside(THREAD, b, true, false, 1000));
    end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_kernel_moves_its_entry_and_then_all_is_as_before),
        cmocka_unit_test(a_second_attempt_finds_a_further_number),
        cmocka_unit_test(it_is_no_second_attempt_while_the_old_entry_goes),
        cmocka_unit_test(a_rename_finds_further_numbers_until_another_call_has_looked),
        cmocka_unit_test(a_number_that_is_known_under_the_name_stays_until_the_directory_leaves),
        cmocka_unit_test(what_was_above_a_directory_is_not_moved_below_it),
        cmocka_unit_test(the_name_of_a_handle_has_the_number_of_the_handle),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
