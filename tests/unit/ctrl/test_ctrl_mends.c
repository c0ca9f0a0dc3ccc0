/* How the controller groups mended rows into incidents (P131). */
#include "ctrl/repair/damages.h"
#include "ctrl/repair/mends.h"
#include "tests/unit/unit.h"

#define NODE 7u
#define DAY_S UINT64_C(86400)
#define START_S (1000 * DAY_S)

static struct mends mends;
static struct verify_record runs;

static int forget_all(void **state)
{
    mem_free(mends.all);
    mends = (struct mends){0};
    runs = (struct verify_record){0};
    return 0;
}

/* Returns the node's incidents after the report. */
static unsigned report(uint64_t boot, uint64_t rows, uint64_t age_s)
{
    mends_note(&mends, &runs, NODE, (struct mend_count){boot, rows}, START_S + age_s);
    return mends_incidents(&mends, NODE, START_S + age_s);
}

static void a_run_of_many_days_is_one_incident(void **state)
{
    runs = (struct verify_record){.run = 1, .running = true};
    for (unsigned day = 0; day < 6; day++)
        assert_int_equal(report(1, day + 1, day * DAY_S), 1);
    runs = (struct verify_record){.run = 1, .ended_s = START_S + 6 * DAY_S};
    assert_int_equal(report(1, 7, 6 * DAY_S + 1), 1);
    runs.run = 2;
    assert_int_equal(report(1, 8, 6 * DAY_S + 2), 2);
}

static void without_a_run_each_day_is_an_incident(void **state)
{
    assert_int_equal(report(1, 1, 0), 1);
    assert_int_equal(report(1, 2, DAY_S - 1), 1);
    assert_int_equal(report(1, 3, DAY_S), 2);
    assert_int_equal(mends_incidents(&mends, NODE + 1, START_S), 0);
}

static void an_incident_lasts_until_a_run_is_complete(void **state)
{
    report(1, 1, 0);
    runs = (struct verify_record){.run = 1, .running = true, .started_s = START_S + 60};
    assert_int_equal(report(1, 2, 60), 1);
    runs.run = 2;
    assert_int_equal(report(1, 3, 70), 1);
    runs.run = 3;
    runs.ended_s = START_S + 80;
    runs.result = RESULT_DIFFER;
    assert_int_equal(report(1, 4, 90), 2);
}

static void each_row_counts_once_across_restarts(void **state)
{
    report(1, 5, 0);
    report(1, 5, 1);
    report(2, 3, 2);
    assert_int_equal(mends_newest(&mends, NODE)->rows, 8);
    assert_int_equal(report(2, 3, DAMAGES_PERIOD_S), 0);
    assert_int_equal(report(2, 4, DAMAGES_PERIOD_S), 1);
    assert_int_equal(mends.n, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(a_run_of_many_days_is_one_incident, forget_all),
        cmocka_unit_test_teardown(without_a_run_each_day_is_an_incident, forget_all),
        cmocka_unit_test_teardown(an_incident_lasts_until_a_run_is_complete, forget_all),
        cmocka_unit_test_teardown(each_row_counts_once_across_restarts, forget_all),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
