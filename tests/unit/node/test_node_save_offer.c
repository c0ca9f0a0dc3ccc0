/* A save offers its large entries to the table, and waits a moment until the log has them (P113). */
#include "node/lifecycle.h"
#include "store/wal/places.h"
#include "tests/unit/node_outside.h"

#define LOG_WAIT_US 1000000u

static struct replica *replica(struct outside *w) { return w->n->replicas[0]; }

static void append_committed(struct outside *w, uint64_t index, size_t bytes)
{
    static uint8_t data[WAL_LARGE_ENTRY_BYTES];
    const struct kv_command put = {
        .kind = KV_REQUEST,
        .request = {.op = KV_PUT, .client = 1, .seq = index, .key = bytes_str("k"), .data = bytes_of(data, bytes)}};
    const struct raft_entry e = {.index = index, .term = 1, .kind = RAFT_COMMAND, .payload = kv_command_encode(&put)};
    other_says(w, (struct raft_message){.kind = RAFT_APPEND,
                                        .term = 1,
                                        .log_index = index - 1,
                                        .log_term = index > 1,
                                        .commit = index,
                                        .n_entries = 1,
                                        .entries = &e});
    blob_unref(e.payload);
}

/* The member has applied an entry that its log is still writing, and has begun a save. */
static struct outside member_ahead_of_its_log(size_t entry_bytes)
{
    struct outside w = member_of_three();
    start(&w);
    w.n->options.snapshot_bytes = 1 << 30;
    append_committed(&w, 1, 0);
    w.hangs = w.tables_hang = true;
    append_committed(&w, 2, entry_bytes);
    assert_int_equal(replica(&w)->applied.index, 2);
    save_is_due(&w);
    collect(&w);
    assert_true(replica(&w)->save.running);
    return w;
}

static struct outside member_with_a_waiting_save(void)
{
    struct outside w = member_ahead_of_its_log(WAL_LARGE_ENTRY_BYTES);
    assert_int_equal(w.asked[NODE_SAVE], 0);
    return w;
}

static void commit_ends(struct outside *w, enum rgkv_err err)
{
    w->hangs = false;
    step(w, (struct node_input){.kind = NODE_COMMITTED, .replica = 1, .err = err});
    collect(w);
}

static void assert_offers(struct outside *w, unsigned entries)
{
    assert_int_equal(w->asked[NODE_SAVE], 1);
    assert_int_equal(replica(w)->save_offer.n, entries);
}

static void a_save_of_small_entries_does_not_wait(void **state)
{
    struct outside w = member_ahead_of_its_log(WAL_LARGE_ENTRY_BYTES / 2);
    assert_offers(&w, 0);
    stop(&w);
}

static void a_save_begins_when_the_log_has_its_large_entries(void **state)
{
    struct outside w = member_with_a_waiting_save();
    commit_ends(&w, RGKV_OK);
    assert_offers(&w, 1);
    assert_int_equal(replica(&w)->save_offer.entries[0].index, 2);
    stop(&w);
}

static void a_hanging_log_delays_a_save_only_until_the_deadline(void **state)
{
    struct outside w = member_with_a_waiting_save();
    tick(&w, LOG_WAIT_US - 1);
    assert_int_equal(w.asked[NODE_SAVE], 0);
    assert_true(node_deadline_us(w.n) <= w.now_us + 1);
    tick(&w, 1);
    assert_offers(&w, 1);
    stop(&w);
}

static void a_save_does_not_wait_for_a_log_without_space(void **state)
{
    struct outside w = member_with_a_waiting_save();
    commit_ends(&w, RGKV_NO_SPACE);
    assert_offers(&w, 1);
    stop(&w);
}

static void halt(struct outside *w)
{
    w->n->manifest.n_epochs = 2;
    halt_replica(w->n, replica(w), RGKV_IO, "a read has failed");
}

static void a_halt_drops_a_waiting_save(void **state)
{
    struct outside w = member_with_a_waiting_save();
    halt(&w);
    commit_ends(&w, RGKV_OK);
    assert_int_equal(replica(&w)->state, REPLICA_REFUSED);
    assert_int_equal(w.asked[NODE_SAVE], 0);
    stop(&w);
}

/* The save borrows the rows that the end of a halt frees. */
static void a_halt_awaits_a_save_that_begins_in_the_same_turn(void **state)
{
    struct outside w = member_with_a_waiting_save();
    w.hangs = false;
    step(&w, (struct node_input){.kind = NODE_COMMITTED, .replica = 1});
    save_offer_due(w.n, replica(&w));
    halt(&w);
    collect(&w);
    assert_offers(&w, 1);
    assert_int_equal(replica(&w)->state, REPLICA_HALTING);
    save_ends(&w);
    assert_int_equal(replica(&w)->state, REPLICA_REFUSED);
    stop(&w);
}

static void a_replica_is_deleted_only_after_its_waiting_save(void **state)
{
    struct outside w = member_with_a_waiting_save();
    step(&w, (struct node_input){.kind = NODE_COMMITTED, .replica = 1});
    lifecycle_delete(w.n, replica(&w));
    collect(&w);
    assert_int_equal(w.asked[NODE_DELETE_REPLICA], 0);
    save_ends(&w);
    buried(&w);
    stop(&w);
}

static void a_stop_does_not_wait_for_the_save_and_releases_its_entries(void **state)
{
    struct outside w = member_with_a_waiting_save();
    struct blob *payload = blob_ref(replica(&w)->save_offer.entries[0].payload);
    step(&w, (struct node_input){.kind = NODE_STOP});
    collect(&w);
    assert_int_equal(w.asked[NODE_STOPPED], 1);
    stop(&w);
    assert_int_equal(payload->refs, 1);
    blob_unref(payload);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_save_of_small_entries_does_not_wait),
        cmocka_unit_test(a_save_begins_when_the_log_has_its_large_entries),
        cmocka_unit_test(a_hanging_log_delays_a_save_only_until_the_deadline),
        cmocka_unit_test(a_save_does_not_wait_for_a_log_without_space),
        cmocka_unit_test(a_halt_drops_a_waiting_save),
        cmocka_unit_test(a_halt_awaits_a_save_that_begins_in_the_same_turn),
        cmocka_unit_test(a_replica_is_deleted_only_after_its_waiting_save),
        cmocka_unit_test(a_stop_does_not_wait_for_the_save_and_releases_its_entries),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
