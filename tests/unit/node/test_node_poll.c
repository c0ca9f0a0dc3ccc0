/* Tests when a node logs that no controller leads. The controller's leader holds a node's long poll for a second. */
#include "tests/unit/node_outside.h"

#define REPORT_GAP_US 200000u /* Below that second, so each report replaces a held poll. */
#define REPORTS 50u           /* Together they take twice the time after which the node logs a silence. */

static void report_often(struct outside *w, bool controller_holds_polls)
{
    for (unsigned i = 0; i < REPORTS; i++) {
        node_report_soon(w->n);
        tick(w, REPORT_GAP_US);
        if (controller_holds_polls)
            receive(w, &(struct msg){.kind = MSG_VIEW, .id = w->n->poll.id, .view = {.err = RGKV_PENDING}});
    }
}

static void a_held_poll_shows_that_a_controller_leads(void **state)
{
    struct outside w = member();
    start(&w);
    report_often(&w, true);
    assert_false(w.n->poll.logged_silence);
    report_often(&w, false);
    assert_true(w.n->poll.logged_silence);
    report_often(&w, true);
    assert_false(w.n->poll.logged_silence);
    stop(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_held_poll_shows_that_a_controller_leads),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
