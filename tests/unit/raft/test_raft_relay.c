/* Relayed entries (P107, P108), with one member that is fed by hand. */
#include "tests/unit/raft_one.h"

#define MIB (1u << 20)
#define MIB_US 1000ull

/* ---- member 1 as a relay or a target; member 2 leads ---- */

static void hear_order(struct one *o, uint64_t term, uint64_t after, uint64_t last)
{
    one_hear(o,
             (struct raft_message){RAFT_RELAY_ORDER, .from = 2, .term = term, .log_index = after, .order = {3, last}});
}

static void assert_relays(const struct one *o, uint64_t after, unsigned n)
{
    const struct raft_message *m = one_said(o, RAFT_RELAYED, 3);
    assert_true(m && m->log_index == after && m->n_entries == n && m->entries[0].index == after + 1 && !m->commit);
}

static void ordered_entries_leave_as_they_arrive(void **state)
{
    struct one o = one_new(3, 0);
    hear_order(&o, 1, 0, 1);
    hear_order(&o, 1, 1, 3);
    assert_int_equal(o.ready.n_messages, 0);
    one_append(&o, 2, 1, 0, 0, TERMS(1, 1), 1);
    assert_relays(&o, 0, 2);
    assert_non_null(one_said_after_sync(&o, RAFT_APPEND_REPLY, 2));
    one_append(&o, 2, 1, 2, 1, TERMS(1, 1), 1);
    assert_relays(&o, 2, 1);
    one_collect(&o);
    assert_int_equal(o.ready.n_messages, 0);
    raft_free(o.r);
}

static void only_entries_of_the_ordering_leader_leave(void **state)
{
    struct one o = one_new(3, 0);
    one_append(&o, 3, 1, 0, 0, TERMS(1, 1, 1), 0);
    hear_order(&o, 2, 0, 9);
    assert_null(one_said(&o, RAFT_RELAYED, 3));
    one_append(&o, 2, 2, 1, 1, NO_ENTRIES, 0);
    assert_relays(&o, 0, 1);
    one_append(&o, 2, 3, 1, 1, TERMS(3), 0);
    assert_null(one_said(&o, RAFT_RELAYED, 3));
    hear_order(&o, 2, 1, 2);
    assert_null(one_said(&o, RAFT_RELAYED, 3));
    raft_free(o.r);
}

static void senseless_orders_send_nothing(void **state)
{
    struct one o = one_new(3, 0);
    one_append(&o, 2, 1, 0, 0, TERMS(1, 1, 1), 2);
    assert_int_equal(one_step(&o, (struct raft_input){RAFT_EVICTED, .log_index = 2, .log_term = 1}), RGKV_OK);
    const struct raft_message orders[] = {
        {.from = 2, .log_index = 1, .order = {3, 3}}, {.from = 2, .log_index = 3, .order = {3, 2}},
        {.from = 2, .log_index = 2, .order = {1, 3}}, {.from = 2, .log_index = 2, .order = {9, 3}},
        {.from = 3, .log_index = 2, .order = {2, 3}}, {.from = 2, .log_index = 2, .order = {3, UINT64_MAX}},
    };
    for (unsigned i = 0; i < ARRAY_LEN(orders); i++) {
        struct raft_message m = orders[i];
        m.kind = RAFT_RELAY_ORDER;
        m.term = 1;
        one_hear(&o, m);
        assert_int_equal(o.ready.n_messages, 0);
    }
    raft_free(o.r);
}

static bool takes_relayed(struct one *o, uint64_t from, uint64_t term)
{
    const struct raft_entry e = {1, 1, RAFT_NOOP};
    one_hear(o, (struct raft_message){RAFT_RELAYED, from, .term = term, .commit = 1, .n_entries = 1, .entries = &e});
    assert_int_equal(o->ready.n_messages, 0);
    return one_status(o).last_index == 1;
}

static void a_target_takes_only_entries_in_its_leaders_term(void **state)
{
    struct one o = one_restored(&(struct raft_restored){.hard_state.term = 2, .config = one_config(3, 1)}, false);
    assert_false(takes_relayed(&o, 3, 2));
    one_heartbeat(&o, 2, 2, 0, 0);
    uint64_t deadline_us = raft_deadline_us(o.r);
    o.now_us += HEARTBEAT_US;
    assert_false(takes_relayed(&o, 3, 1));
    assert_false(takes_relayed(&o, 3, 3));
    assert_false(takes_relayed(&o, 4, 2));
    assert_true(takes_relayed(&o, 3, 2));
    assert_true(o.ready.must_sync && one_said_after_sync(&o, RAFT_APPEND_REPLY, 2));
    assert_int_equal(one_status(&o).term, 2);
    assert_int_equal(one_status(&o).commit, 0);
    assert_int_equal(raft_deadline_us(o.r), deadline_us);
    raft_free(o.r);
}

/* ---- member 1 leads; member 2 relays to member 3 ---- */

static uint64_t propose_mib(struct one *o)
{
    static uint8_t zeros[MIB];
    struct blob *payload = blob_new(bytes_of(zeros, sizeof(zeros)));
    struct raft_status s = one_status(o);
    one_persisted(o, s.last_index, s.last_term);
    assert_int_equal(one_step(o, (struct raft_input){RAFT_APPLIED, .log_index = s.commit}), RGKV_OK);
    assert_int_equal(one_step(o, (struct raft_input){RAFT_PROPOSED, .n_payloads = 1, .payloads = &payload}), RGKV_OK);
    blob_unref(payload);
    one_collect(o);
    return s.last_index + 1;
}

static void both_acknowledge(struct one *o)
{
    o->now_us += MIB_US;
    one_ack(o, 2, one_status(o).last_index, 1);
    one_ack(o, 3, one_status(o).last_index, 1);
}

/* Leaves one relayed entry in flight. */
static unsigned mib_until_relayed(struct one *o)
{
    unsigned direct = 0;
    both_acknowledge(o);
    for (propose_mib(o); !one_said(o, RAFT_RELAY_ORDER, 2); propose_mib(o)) {
        assert_true(++direct < 20);
        both_acknowledge(o);
    }
    assert_null(one_said(o, RAFT_APPEND, 3));
    return direct;
}

static void place(struct one *o, uint64_t peer, enum raft_chain_place where)
{
    assert_int_equal(one_step(o, (struct raft_input){RAFT_PLACE, .peer = peer, .place = where}), RGKV_OK);
    one_collect(o);
}

static struct one relaying_leader(void)
{
    struct one o = one_new(3, 0);
    one_lead(&o);
    place(&o, 2, CHAIN_ANYWHERE);
    place(&o, 3, CHAIN_END);
    assert_int_equal(mib_until_relayed(&o), 4);
    return o;
}

static bool resends_after_reply(struct one *o, uint64_t round, uint64_t arrived)
{
    one_hear(o, (struct raft_message){RAFT_HEARTBEAT_REPLY, 3, .term = 1, .round = round, .hint_index = arrived});
    return one_said(o, RAFT_APPEND, 3);
}

static bool resends_after_heartbeat(struct one *o, uint64_t arrived)
{
    one_tick(o, HEARTBEAT_US);
    return resends_after_reply(o, one_status(o).round, arrived);
}

static void a_late_relay_is_bypassed_for_longer_each_time(void **state)
{
    struct one o = relaying_leader();
    for (unsigned failures = 0; failures < 3; failures++) {
        assert_false(resends_after_heartbeat(&o, 0));
        assert_true(resends_after_heartbeat(&o, 0));
        assert_in_range(mib_until_relayed(&o), 3u << failures, 4u << failures);
    }
    raft_free(o.r);
}

static void a_reply_from_before_the_leaders_pause_proves_nothing(void **state)
{
    struct one o = relaying_leader();
    one_tick(&o, HEARTBEAT_US);
    uint64_t round = one_status(&o).round;
    one_tick(&o, 3 * HEARTBEAT_US);
    assert_false(resends_after_reply(&o, round, 0));
    assert_true(resends_after_reply(&o, round + 1, 0));
    raft_free(o.r);
}

static void the_targets_slow_disk_is_not_the_relays_fault(void **state)
{
    struct one o = relaying_leader();
    uint64_t arrived = propose_mib(&o) - 1;
    for (unsigned i = 0; i < 10; i++)
        assert_false(resends_after_heartbeat(&o, arrived));
    raft_free(o.r);
}

static void commits_go_on_while_the_relays_disk_pauses(void **state)
{
    struct one o = relaying_leader();
    unsigned unsynced_mib = 0;
    for (; one_said(&o, RAFT_APPEND, 2) && unsynced_mib < 40; unsynced_mib++) {
        uint64_t index = one_status(&o).last_index;
        one_ack(&o, 3, index, 1);
        propose_mib(&o);
        assert_int_equal(one_status(&o).commit, index);
    }
    assert_int_equal(unsynced_mib, 28);
    raft_free(o.r);
}

static void a_sick_relay_is_bypassed_at_once(void **state)
{
    struct one o = relaying_leader();
    place(&o, 2, CHAIN_NOWHERE);
    const struct raft_message *m = one_said(&o, RAFT_APPEND, 3);
    assert_true(m && m->n_entries == 1);
    raft_free(o.r);
}

static void small_entries_are_relayed_only_behind_large_ones(void **state)
{
    struct one o = relaying_leader();
    uint64_t large = one_status(&o).last_index;
    assert_int_equal(one_propose(&o, "behind"), RGKV_OK);
    one_collect(&o);
    assert_true(one_said(&o, RAFT_RELAY_ORDER, 2) && !one_said(&o, RAFT_APPEND, 3));
    one_ack(&o, 3, large, 1);
    assert_int_equal(one_propose(&o, "direct"), RGKV_OK);
    one_collect(&o);
    const struct raft_message *m = one_said(&o, RAFT_APPEND, 3);
    assert_true(m && m->log_index == large && m->n_entries == 2);
    raft_free(o.r);
}

static void old_send_times_are_measured_again_without_copies(void **state)
{
    struct one o = relaying_leader();
    assert_int_equal(mib_until_relayed(&o), 0);
    o.now_us += 60000000;
    uint64_t relayed = propose_mib(&o) - 1;
    assert_false(one_said(&o, RAFT_RELAY_ORDER, 2));
    one_ack(&o, 3, relayed, 1);
    const struct raft_message *m = one_said(&o, RAFT_APPEND, 3);
    assert_true(m && m->log_index == relayed);
    assert_in_range(mib_until_relayed(&o), 3, 4);
    raft_free(o.r);
}

static void delays_add_up_across_small_writes(void **state)
{
    struct one o = relaying_leader();
    o.now_us += 3 * HEARTBEAT_US / 2;
    both_acknowledge(&o);
    assert_int_equal(one_propose(&o, "small"), RGKV_OK);
    one_collect(&o);
    assert_int_equal(mib_until_relayed(&o), 0);
    assert_true(resends_after_heartbeat(&o, 0));
    raft_free(o.r);
}

static void a_restarted_target_gets_its_unsynced_entries_again(void **state)
{
    struct one o = relaying_leader();
    assert_false(resends_after_heartbeat(&o, one_status(&o).last_index));
    assert_false(resends_after_heartbeat(&o, 0));
    assert_true(resends_after_heartbeat(&o, 0) || resends_after_heartbeat(&o, 0));
    raft_free(o.r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(ordered_entries_leave_as_they_arrive),
        cmocka_unit_test(only_entries_of_the_ordering_leader_leave),
        cmocka_unit_test(senseless_orders_send_nothing),
        cmocka_unit_test(a_target_takes_only_entries_in_its_leaders_term),
        cmocka_unit_test(a_late_relay_is_bypassed_for_longer_each_time),
        cmocka_unit_test(a_reply_from_before_the_leaders_pause_proves_nothing),
        cmocka_unit_test(the_targets_slow_disk_is_not_the_relays_fault),
        cmocka_unit_test(commits_go_on_while_the_relays_disk_pauses),
        cmocka_unit_test(a_sick_relay_is_bypassed_at_once),
        cmocka_unit_test(small_entries_are_relayed_only_behind_large_ones),
        cmocka_unit_test(old_send_times_are_measured_again_without_copies),
        cmocka_unit_test(delays_add_up_across_small_writes),
        cmocka_unit_test(a_restarted_target_gets_its_unsynced_entries_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
