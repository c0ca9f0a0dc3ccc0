/* How a replica hears the other members, whoever leads. */
#include "tests/unit/node_outside.h"

#include "node/internal.h"

static void hear(struct outside *w, uint64_t member)
{
    member_says(w, member, (struct raft_message){.kind = RAFT_PRE_VOTE_REPLY, .rejected = true});
}

static void stutter(struct outside *w, unsigned pauses)
{
    for (unsigned i = 0; i < pauses; i++) {
        ticks_for(w, 2 * w->n->options.election_us);
        hear(w, 2);
    }
}

static uint64_t stutterer(const struct outside *w) { return member_needed_stutterer(w->n, w->n->replicas[0]); }

static void a_member_stutters_while_its_messages_keep_pausing(void **state)
{
    struct outside w = member_of_three();
    start(&w);
    hear(&w, 2);
    stutter(&w, PAUSES_KEPT - 1);
    assert_int_equal(stutterer(&w), 0);
    stutter(&w, 1);
    assert_int_equal(stutterer(&w), 2);
    assert_int_equal(member_contact(w.n, w.n->replicas[0], 3), CONTACT_SILENT);
    for (unsigned i = 0; i < 150; i++) {
        ticks_for(&w, 100000);
        hear(&w, 2);
    }
    assert_int_equal(member_contact(w.n, w.n->replicas[0], 2), CONTACT_STEADY);
    stop(&w);
}

static void a_steady_majority_needs_no_stutterer(void **state)
{
    struct outside w = member_of_three();
    start(&w);
    stutter(&w, PAUSES_KEPT + 1);
    assert_int_equal(stutterer(&w), 2);
    hear(&w, 3);
    assert_int_equal(stutterer(&w), 0);
    stop(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_member_stutters_while_its_messages_keep_pausing),
        cmocka_unit_test(a_steady_majority_needs_no_stutterer),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
