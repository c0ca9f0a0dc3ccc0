/* Two processes with one node id (P60): what a peer accepts, and when a process yields. */
#include "tests/unit/node_outside.h"

#define OTHER_NODE 6u

static const struct boot_epoch holder = {.node = OTHER_NODE, .number = 5, .boot = 9, .addr = OTHER};
static const struct boot_epoch copy = {.node = OTHER_NODE, .number = 8, .boot = 11, .addr = THIRD};

static struct {
    unsigned steps[IDENTITY_STEP_LAST + 1], announcements_replied;
    uint64_t probe_id;
} sent;

static void watch(struct outside *w, uint64_t conn, const struct msg *m)
{
    sent.announcements_replied += conn && m->kind == MSG_BOOT_EPOCHS;
    if (m->kind != MSG_IDENTITY)
        return;
    sent.steps[m->identity.step]++;
    if (m->identity.step == IDENTITY_PROBE)
        sent.probe_id = m->id;
}

static struct outside with_epochs(void)
{
    struct outside w = member();
    memset(&sent, 0, sizeof(sent));
    w.watch = watch;
    w.manifest.n_epochs = 2;
    w.manifest.epochs[0] = (struct boot_epoch){.node = NODE, .number = 3, .boot = 8, .addr = ME};
    w.manifest.epochs[1] = holder;
    return w;
}

static void announces(struct outside *w, uint64_t sender, const struct boot_epoch *epochs, unsigned n)
{
    receive(w, &(struct msg){.kind = MSG_BOOT_EPOCHS, .cluster = CLUSTER, .epochs = {sender, n, epochs}});
}

static void says(struct outside *w, struct msg_identity m)
{
    receive(w, &(struct msg){.kind = MSG_IDENTITY, .id = sent.probe_id, .cluster = CLUSTER, .identity = m});
}

static void answers(struct outside *w, struct boot_epoch e)
{
    says(w, (struct msg_identity){.step = IDENTITY_ANSWER, .holder = e});
}

static void refuses(struct outside *w, uint64_t boot)
{
    says(w, (struct msg_identity){IDENTITY_REFUSE, {.node = NODE, .boot = 99, .addr = THIRD}, {NODE, 0, boot, ME}});
}

static uint64_t accepted_boot(const struct outside *w) { return boot_epoch_of(w->n, OTHER_NODE)->boot; }

static void P60_a_higher_epoch_does_not_displace_a_process_that_answers(void **state)
{
    struct outside w = with_epochs();
    start(&w);
    announces(&w, OTHER_NODE, &copy, 1);
    answers(&w, holder);
    ticks_for(&w, 10000000);
    assert_int_equal(sent.steps[IDENTITY_REFUSE], 1);
    assert_int_equal(accepted_boot(&w), holder.boot);
    stop(&w);
}

static void P60_a_restarted_process_is_accepted_as_soon_as_it_answers(void **state)
{
    const struct boot_epoch restarted = {.node = OTHER_NODE, .number = 6, .boot = 13, .addr = OTHER};
    struct outside w = with_epochs();
    start(&w);
    announces(&w, OTHER_NODE, &restarted, 1);
    ticks_for(&w, 10000000);
    assert_int_equal(accepted_boot(&w), holder.boot); /* Silence at its own address is not enough. */
    announces(&w, OTHER_NODE, &restarted, 1);
    answers(&w, restarted);
    assert_int_equal(accepted_boot(&w), restarted.boot);
    stop(&w);
}

static void P60_a_move_is_accepted_after_silence_but_not_after_a_stall(void **state)
{
    struct outside w = with_epochs();
    start(&w);
    announces(&w, OTHER_NODE, &copy, 1);
    assert_int_equal(sent.announcements_replied, 0); /* Two nodes that have both moved would never stop replying. */
    tick(&w, 60000000);
    answers(&w, (struct boot_epoch){.node = 7, .boot = 15, .addr = OTHER}); /* Another node has the address now. */
    assert_int_equal(accepted_boot(&w), holder.boot);
    ticks_for(&w, 5100000);
    assert_int_equal(accepted_boot(&w), copy.boot);
    assert_int_equal(sent.steps[IDENTITY_REFUSE], 0);
    stop(&w);
}

static void P60_a_refused_process_ends_after_its_replicas_are_durably_old(void **state)
{
    struct outside w = with_epochs();
    start(&w);
    refuses(&w, boot_epoch_boot(w.n) + 2); /* It is meant for an earlier process. */
    assert_int_equal(sent.steps[IDENTITY_YIELD], 0);
    w.saves_hang = true;
    refuses(&w, boot_epoch_boot(w.n));
    assert_int_equal(sent.steps[IDENTITY_YIELD], 1);
    assert_true(w.n->manifest.replicas[0].old);
    assert_int_equal(w.asked[NODE_DUPLICATE], 0);
    step(&w, (struct node_input){.kind = NODE_MANIFEST_SAVED});
    collect(&w);
    assert_int_equal(w.asked[NODE_DUPLICATE], 1);
    assert_int_equal(w.asked[NODE_DELETE_REPLICA], 0);
    stop(&w);
}

static void P60_an_accepted_process_ignores_a_refusal_and_the_epoch_of_its_copy(void **state)
{
    struct outside w = with_epochs();
    start(&w);
    announces(&w, OTHER_NODE, (struct boot_epoch[]){holder, w.n->manifest.epochs[0]}, 2);
    refuses(&w, boot_epoch_boot(w.n));
    announces(&w, NODE, &(struct boot_epoch){.node = NODE, .number = 20, .boot = 99, .addr = THIRD}, 1);
    ticks_for(&w, 11000000);
    assert_false(w.n->manifest.replicas[0].old);
    assert_int_equal(w.asked[NODE_DUPLICATE] + w.asked[NODE_AGAIN], 0);
    stop(&w);
}

static void P60_a_node_that_was_set_back_restarts_once_it_is_accepted(void **state)
{
    struct outside w = with_epochs();
    start(&w);
    uint32_t tag = w.n->epochs.tag;
    announces(&w, OTHER_NODE, (struct boot_epoch[]){holder, {.node = NODE, .number = 9, .boot = 99, .addr = ME}}, 2);
    ticks_for(&w, 1000000);
    assert_true(w.n->manifest.replicas[0].old);
    assert_int_equal(w.n->epochs.tag, tag);
    assert_int_equal(w.asked[NODE_AGAIN], 0);
    announces(&w, OTHER_NODE, (struct boot_epoch[]){holder, w.n->manifest.epochs[0]}, 2);
    tick(&w, 50000);
    assert_int_equal(w.asked[NODE_AGAIN], 1);
    stop(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(P60_a_higher_epoch_does_not_displace_a_process_that_answers),
        cmocka_unit_test(P60_a_restarted_process_is_accepted_as_soon_as_it_answers),
        cmocka_unit_test(P60_a_move_is_accepted_after_silence_but_not_after_a_stall),
        cmocka_unit_test(P60_a_refused_process_ends_after_its_replicas_are_durably_old),
        cmocka_unit_test(P60_an_accepted_process_ignores_a_refusal_and_the_epoch_of_its_copy),
        cmocka_unit_test(P60_a_node_that_was_set_back_restarts_once_it_is_accepted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
