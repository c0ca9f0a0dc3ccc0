/* When refusals of its key lock a client out. */
#include "tests/unit/unit.h"

#include "net/refusals.h"

static const struct ctrl_view view = {.n_controllers = 3,
                                      .controllers = {{.addr = "a:1"}, {.addr = "b:1"}, {.addr = "c:1"}}};

static void only_a_majority_of_the_controllers_locks_a_client_out(void **state)
{
    struct refusals r = {0};
    refusals_add(&r, "a:1");
    refusals_add(&r, "a:1");
    refusals_add(&r, "d:1");
    assert_false(refusals_lock_out(&r, &view, false));
    refusals_add(&r, "b:1");
    assert_true(refusals_lock_out(&r, &view, false));
    assert_false(refusals_lock_out(&r, &view, true));
    refusals_accepted(&r, "a:1");
    assert_false(refusals_lock_out(&r, &view, false));
    refusals_release(&r);
}

static void a_revoked_credential_locks_it_out_until_a_node_accepts_one(void **state)
{
    struct refusals r = {.revoked = true};
    assert_true(refusals_lock_out(&r, &view, true));
    refusals_accepted(&r, "b:1");
    assert_false(refusals_lock_out(&r, &view, true));
}

static void an_unreadable_key_file_does_not_disturb_open_connections(void **state)
{
    struct refusals r = {.unreadable = true};
    assert_false(refusals_lock_out(&r, &view, true));
    assert_true(refusals_lock_out(&r, &view, false));
}

static unsigned attempts_between(struct lockout *l, uint64_t from_s, uint64_t to_s)
{
    unsigned attempts = 0;
    for (uint64_t s = from_s; s < to_s; s++)
        attempts += lockout_allows_attempt(l, s * 1000000);
    return attempts;
}

static void a_locked_out_client_slows_down_to_one_attempt_a_minute(void **state)
{
    struct lockout l = {0};
    assert_int_equal(attempts_between(&l, 1, 11), 10);
    assert_in_range(attempts_between(&l, 11, 200), 6, 9);
    assert_int_equal(attempts_between(&l, 200, 3800), 60);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_majority_of_the_controllers_locks_a_client_out),
        cmocka_unit_test(a_revoked_credential_locks_it_out_until_a_node_accepts_one),
        cmocka_unit_test(an_unreadable_key_file_does_not_disturb_open_connections),
        cmocka_unit_test(a_locked_out_client_slows_down_to_one_attempt_a_minute),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
