/* The list of addresses that a node may return to. tests/system/machines/wifi.sh tests the return. */
#include "tests/unit/unit.h"

#include "rgkvd/lost_addresses.h"

#define CABLE "10.0.0.1:7400"
#define WIFI "10.0.0.21:7400"

static void each_loss_doubles_the_wait_up_to_a_bound(void **state)
{
    struct lost_addresses l = {0};
    assert_int_equal(lost_addresses_hold_s(&l, CABLE), 0);
    lost_addresses_add(&l, CABLE);
    assert_int_equal(lost_addresses_hold_s(&l, CABLE), 5);
    lost_addresses_add(&l, WIFI);
    lost_addresses_add(&l, CABLE);
    assert_int_equal(lost_addresses_hold_s(&l, CABLE), 10);
    for (unsigned i = 0; i < 100; i++)
        lost_addresses_add(&l, CABLE);
    assert_int_equal(lost_addresses_hold_s(&l, CABLE), 640);
}

static void forgetting_an_address_keeps_the_others(void **state)
{
    struct lost_addresses l = {0};
    for (unsigned i = 0; i < LOST_ADDRESSES_MAX; i++)
        lost_addresses_add(&l, i == 2 ? WIFI : CABLE);
    lost_addresses_forget(&l, CABLE);
    assert_int_equal(l.n, 1);
    assert_string_equal(l.addrs[0], WIFI);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_loss_doubles_the_wait_up_to_a_bound),
        cmocka_unit_test(forgetting_an_address_keeps_the_others),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
