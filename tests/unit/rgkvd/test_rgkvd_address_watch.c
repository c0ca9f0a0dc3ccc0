/* Tests which addresses a node watches. tests/system/machines/wifi.sh tests what the node does when it loses one. */
#include "tests/unit/unit.h"

#include "rgkvd/address_watch.h"

#define MISSING "192.0.2.77:7400" /* Reserved for documentation, so no machine has it. */

/* Starts a watch and closes it before its first check. */
static bool is_watched(struct options given, struct options used)
{
    uv_loop_t loop;
    struct address_watch w = {.given = given};
    assert_int_equal(uv_loop_init(&loop), 0);
    address_watch_start(&w, &loop, &used);
    bool is_active = uv_loop_alive(&loop);
    address_watch_close(&w);
    uv_run(&loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&loop), 0);
    return is_active;
}

static void an_address_that_is_lost_during_the_start_is_watched(void **state)
{
    assert_true(is_watched((struct options){.listen = "auto:7400"}, (struct options){.listen = MISSING}));
    assert_true(is_watched((struct options){0}, (struct options){.listen = MISSING}));
}

static void the_address_of_a_nat_is_not_watched(void **state)
{
    const struct options behind_nat = {.listen = "0.0.0.0:7400", .advertise = MISSING};
    assert_false(is_watched(behind_nat, behind_nat));
}

static void a_loopback_address_is_not_watched(void **state)
{
    assert_false(is_watched((struct options){0}, (struct options){.listen = "127.0.0.1:7400"}));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_address_that_is_lost_during_the_start_is_watched),
        cmocka_unit_test(the_address_of_a_nat_is_not_watched),
        cmocka_unit_test(a_loopback_address_is_not_watched),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
