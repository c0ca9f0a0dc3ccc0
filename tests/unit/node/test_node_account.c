/* A node caches its account for roll calls for a moment, but a notice of a shutdown shows in the next reply. */
#include "tests/unit/node_outside.h"

#include "wire/shutdown.h"

static json_t *account;

static void watch(struct outside *w, uint64_t conn, const struct msg *m)
{
    if (m->kind != MSG_CTRL_TEXT)
        return;
    json_decref(account);
    account = json_parse(m->ctrl_text.text);
}

/* Returns the value of `key` in the reply. */
static const json_t *ask(struct outside *w, uint64_t number, const char *key)
{
    w->watch = watch;
    receive(w, &(struct msg){.kind = MSG_CTRL_READ, .id = 1, .ctrl_read = {CTRL_READ_NODES, number}});
    return json_object_get(account, key);
}

static void a_burst_of_roll_calls_builds_one_account(void **state)
{
    struct outside w = member();
    start(&w);
    memcpy(w.n->options.host, "old", sizeof("old"));
    ask(&w, CTRL_READ_OWN_ACCOUNT, "host");
    memcpy(w.n->options.host, "new", sizeof("new"));
    assert_string_equal(json_string_value(ask(&w, CTRL_READ_OWN_ACCOUNT, "host")), "old");
    tick(&w, 10000);
    assert_string_equal(json_string_value(ask(&w, CTRL_READ_OWN_ACCOUNT, "host")), "new");
    stop(&w);
}

static void the_next_account_shows_that_the_node_is_leaving(void **state)
{
    struct outside w = member();
    start(&w);
    assert_true(json_is_false(ask(&w, CTRL_READ_OWN_ACCOUNT, "leaving")));
    assert_true(json_is_true(ask(&w, SHUTDOWN_LEAVING, "leaving")));
    assert_true(json_is_true(ask(&w, CTRL_READ_OWN_ACCOUNT, "leaving")));
    stop(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_burst_of_roll_calls_builds_one_account),
        cmocka_unit_test(the_next_account_shows_that_the_node_is_leaving),
    };
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    json_decref(account);
    return failed;
}
