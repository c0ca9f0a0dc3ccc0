/* What `rgkvfs recover` concludes from the replies of the nodes. */
#include "tests/unit/recover_world.h"

static struct recover_census *census(struct world *w) { return &w->run.census; }

static void hear(struct world *w, unsigned machine, uint64_t id)
{
    recover_census_add_reply(census(w), addr_of(machine), id, state_text(w, machine), w->now_us);
    recover_census_watch_leaders(census(w));
}

/* Hears a:1 twice, after more than an election timeout each time. */
static void hear_leader(struct world *w, uint64_t first_id)
{
    for (uint64_t id = first_id; id < first_id + 2; id++) {
        w->now_us += 2 * SECOND_US;
        hear(w, A, id);
    }
}

static bool group_works(struct world *w) { return recover_census_group_works(census(w), 101, 1); }

static void one_reply_names_all_members(void **state)
{
    hear(*state, A, 1);
    assert_int_equal(census(*state)->n_machines, 3);
    assert_false(recover_census_at(census(*state), "c:1")->has_answered);
}

static void a_late_reply_does_not_replace_a_newer_one(void **state)
{
    struct world *w = *state;
    hear(w, A, 2);
    w->nodes[A].state.view = 9;
    hear(w, A, 1);
    assert_int_equal(recover_census_at(census(w), "a:1")->state.view, 1);
}

static void a_reply_that_makes_no_sense_still_shows_that_the_machine_runs(void **state)
{
    recover_census_add_reply(census(*state), "a:1", 1, bytes_str("{\"node\": \xff"), 1);
    const struct recover_machine *m = recover_census_at(census(*state), "a:1");
    assert_true(m->has_answered);
    assert_false(m->has_account || m->state.node);
}

static void a_node_with_two_addresses_counts_once(void **state)
{
    struct world *w = *state;
    unsigned copies = 0;
    hear(w, A, 1);
    recover_census_add_reply(census(w), "alias:1", 2, state_text(w, A), w->now_us);
    for (struct copy_at at = {0}; recover_census_next_copy(census(w), &at);)
        copies++;
    assert_int_equal(copies, GROUPS);
}

static void a_leader_counts_only_after_an_election_timeout(void **state)
{
    struct world *w = *state;
    for (uint64_t id = 1; id < 5; id++, w->now_us += SECOND_US / 4)
        hear(w, A, id);
    assert_false(group_works(w));
    hear_leader(w, 5);
    assert_true(group_works(w));
}

static void a_leader_that_applies_nothing_does_not_work(void **state)
{
    struct world *w = *state;
    copy_on(w, A)->last++;
    hear_leader(w, 1);
    hear_leader(w, 3);
    assert_false(group_works(w));
    copy_on(w, A)->applied++;
    hear(w, A, 5);
    assert_true(group_works(w));
}

static void replies_to_earlier_requests_do_not_bring_a_forgotten_leader_back(void **state)
{
    struct world *w = *state;
    hear(w, A, 1);
    hear_leader(w, 2);
    assert_true(group_works(w));
    recover_census_forget_leaders(census(w), 10);
    hear_leader(w, 4);
    hear_leader(w, 6);
    assert_false(group_works(w));
    hear(w, A, 11);
    hear_leader(w, 12);
    assert_true(group_works(w));
}

static void a_machine_is_named_by_its_address_or_its_host(void **state)
{
    struct world *w = *state;
    strcpy(w->nodes[A].state.host, "first");
    hear(w, A, 1);
    assert_false(recover_census_name(census(w), bytes_str("fir")) || recover_census_name(census(w), BYTES_EMPTY));
    assert_true(recover_census_name(census(w), bytes_str("first")) && recover_census_name(census(w), bytes_str("b")));
    assert_true(recover_census_at(census(w), "a:1")->is_named && recover_census_at(census(w), "b:1")->is_named);
    assert_false(recover_census_at(census(w), "c:1")->is_named);
}

static void a_node_of_another_cluster_has_no_copies(void **state)
{
    struct world *w = *state;
    found_other_cluster(w, B);
    hear(w, A, 1);
    hear(w, B, 2);
    const struct node_state *s = &recover_census_at(census(w), "b:1")->state;
    assert_int_equal(s->node, w->nodes[B].state.node);
    assert_int_equal(s->n_copies + s->n_groups, 0);
}

static void only_the_first_contacts_choose_between_two_clusters(void **state)
{
    struct world *w = *state;
    found_other_cluster(w, B);
    hear(w, A, 1);
    hear(w, B, 2);
    assert_true(recover_census_is_ambiguous(census(w)));
    recover_census_add(census(w), "a:1")->is_first_contact = true;
    assert_false(recover_census_is_ambiguous(census(w)));
    recover_census_add(census(w), "b:1")->is_first_contact = true;
    assert_true(recover_census_is_ambiguous(census(w)));
}

static void a_blank_node_is_no_second_cluster(void **state)
{
    struct world *w = *state;
    w->nodes[B].state = (struct node_state){.node = 77};
    recover_census_add(census(w), "b:1")->is_first_contact = true;
    hear(w, B, 1);
    hear(w, A, 2);
    assert_int_equal(census(w)->cluster, CLUSTER);
    assert_false(recover_census_is_ambiguous(census(w)));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(one_reply_names_all_members),
        TEST(a_late_reply_does_not_replace_a_newer_one),
        TEST(a_reply_that_makes_no_sense_still_shows_that_the_machine_runs),
        TEST(a_node_with_two_addresses_counts_once),
        TEST(a_leader_counts_only_after_an_election_timeout),
        TEST(a_leader_that_applies_nothing_does_not_work),
        TEST(replies_to_earlier_requests_do_not_bring_a_forgotten_leader_back),
        TEST(a_machine_is_named_by_its_address_or_its_host),
        TEST(a_node_of_another_cluster_has_no_copies),
        TEST(only_the_first_contacts_choose_between_two_clusters),
        TEST(a_blank_node_is_no_second_cluster),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
