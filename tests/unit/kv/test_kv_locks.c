/* Sessions, claims and the queue of a file. */
#include "kv/lock/locks.h"
#include "tests/unit/kv_lock_help.h"

static struct rig *r;
static struct mount *a, *b, *c; /* The clients 1 to 3. */

static void mounts_free(void)
{
    mount_free(a);
    mount_free(b);
    mount_free(c);
}

static void mounts_new(const char *key)
{
    assert_int_equal(put(r, key, "x"), RGKV_OK);
    a = mount_new(r, 1, key);
    b = mount_new(r, 2, key);
    c = mount_new(r, 3, key);
}

static void use_file(const char *key)
{
    mounts_free();
    mounts_new(key);
}

static int setup(void **state)
{
    r = rig_new(1);
    on(r, KV_MKDIR, "d");
    on(r, KV_MKDIR, "d/sub");
    on(r, KV_MKDIR, "e");
    mounts_new("d/sub/f");
    return 0;
}

static int teardown(void **state)
{
    mounts_free();
    rig_free(r);
    return 0;
}

static const struct lock_session *session_of(const struct mount *m)
{
    return kv_lock_session(r->kv, m->shard, m->update.token);
}

static void the_first_want_gets_a_delegation_in_a_session_of_the_top_directory(void **state)
{
    assert_int_equal(want(a, shared(0, 9), 0), WANT_GRANTED);
    assert_true(is_delegated(a));
    assert_int_equal(a->status.token, status(r).revision);
    assert_int_equal(a->status.dir, ino_of(r, "d"));
    assert_true(bytes_eq(session_of(a)->host, bytes_str("host")));
    assert_int_equal(notified(r), 0);
}

static void files_of_one_top_directory_share_a_session_that_outlives_its_claims(void **state)
{
    want(a, shared(0, 0), 0);
    uint64_t token = a->update.token;
    give_up(a);
    assert_int_equal(kv_lock_session(r->kv, 0, token)->n_claims, 0);
    use_file("d/g");
    want(a, shared(0, 0), 0);
    assert_int_equal(a->update.token, token);
    use_file("e/g");
    want(a, shared(0, 0), 0);
    assert_ptr_equal(kv_lock_session_after(r->kv, 0, token), session_of(a));
    assert_int_equal(kv_lock_counts(r->kv).sessions, 2);
}

static void a_conflict_is_a_real_lock_only_after_the_holder_has_acknowledged(void **state)
{
    want(a, exclusive(0, 9), 0);
    assert_int_equal(want(b, shared(5, 20), 0), WANT_RECALLING);
    assert_int_equal(notified(r), 1 << 1);
    assert_true(status_now(a)->must_ack && a->status.n_recalls == 1 && a->status.recalls[0].last == 20);
    assert_int_equal(session_of(a)->n_recalled, 1);
    keep(a, exclusive(0, 9));
    assert_int_equal(notified(r), 1 << 2);
    assert_false(a->status.must_ack);
    assert_int_equal(state_now(b), WANT_BLOCKED);
    assert_int_equal(b->status.wants[0].conflict.last, 9);
    keep(a, exclusive(0, 9));
    assert_int_equal(notified(r), 0);
    keep(a, exclusive(0, 4));
    assert_int_equal(state_now(b), WANT_GRANTED);
    assert_true(holds_exactly(b, shared(5, 20)));
    assert_int_equal(session_of(a)->n_recalled, 0);
}

static void a_new_holder_must_acknowledge_an_older_want_again(void **state)
{
    want(a, exclusive(0, 0), 0);
    want(b, exclusive(0, 0), 0);
    want(c, exclusive(0, 0), 0);
    b->update.seen = status_now(b)->revision;
    send_update(b);
    give_up(a);
    assert_int_equal(notified(r), 1 << 2);
    assert_true(is_delegated(b) && b->status.must_ack);
    assert_int_equal(state_now(c), WANT_RECALLING);
}

static void a_shared_want_waits_behind_an_exclusive_one_unless_it_overtakes(void **state)
{
    want(a, shared(0, 9), 0);
    want(b, exclusive(0, 9), 0);
    keep(a, shared(0, 9));
    assert_int_equal(want(c, shared(0, 9), 0), WANT_QUEUED);
    c->update.wants[0].flags = WANT_OVERTAKES;
    send_update(c);
    assert_int_equal(state_now(c), WANT_GRANTED);
    assert_true(holds_exactly(c, shared(0, 9)));
}

static void readers_get_everything_shared_and_the_last_one_a_delegation(void **state)
{
    want(a, shared(0, 0), 0);
    want(b, shared(0, 0), 0);
    keep(a, shared(0, 0));
    assert_true(holds_exactly(b, lock_everything(LOCK_SHARED)));
    give_up(b);
    assert_int_equal(notified(r), 1 << 1);
    assert_true(is_delegated(a));
}

static void a_grant_survives_an_update_that_does_not_know_of_it(void **state)
{
    want(a, exclusive(0, 9), 0);
    want(b, exclusive(0, 9), 0);
    want(c, exclusive(0, 9), 0);
    give_up(a);
    send_update(b);
    assert_true(holds_exactly(b, exclusive(0, 9)));
    assert_int_not_equal(state_now(c), WANT_GRANTED);
}

static void a_granted_want_cannot_grow_under_its_id(void **state)
{
    want(a, exclusive(0, 0), 0);
    want(b, exclusive(1, 1), 0);
    keep(a, exclusive(0, 0));
    b->update.wants[0].flags = WANT_WHOLE;
    send_update(b);
    assert_int_equal(state_now(b), WANT_RECALLING);
}

static void an_overtaken_update_changes_nothing(void **state)
{
    want(a, exclusive(0, 0), 0);
    keep(a, exclusive(0, 0));
    a->update.serial = 0;
    give_up(a);
    assert_true(is_delegated(a));
}

static void a_test_recalls_but_takes_nothing_and_delays_nobody(void **state)
{
    want(a, exclusive(0, 0), 0);
    assert_int_equal(want(b, exclusive(0, 9), WANT_TEST), WANT_RECALLING);
    keep(a, exclusive(0, 0));
    assert_int_equal(want(c, exclusive(5, 5), 0), WANT_GRANTED);
    give_up(c);
    give_up(a);
    assert_int_equal(state_now(b), WANT_GRANTED);
    assert_int_equal(b->status.holdings.n, 0);
}

static void a_read_only_claim_gets_nothing_exclusive_and_recalls_nothing_for_it(void **state)
{
    a->flags = b->flags = KV_SHARED_ONLY;
    want(a, shared(0, 0), 0);
    assert_true(holds_exactly(a, lock_everything(LOCK_SHARED)));
    assert_int_equal(want(b, exclusive(0, 0), 0), WANT_DENIED);
    assert_int_equal(want(b, shared(0, 0), WANT_WHOLE), WANT_DENIED);
    assert_int_equal(status_now(a)->n_recalls, 0);
    assert_int_equal(want(b, exclusive(0, 0), WANT_TEST), WANT_RECALLING);
    rig_reopen(r);
    give_up(b);
    assert_true(holds_exactly(a, lock_everything(LOCK_SHARED)));
}

static void a_want_beyond_the_limit_of_holdings_is_refused(void **state)
{
    static struct lock_range ranges[LOCK_HOLDINGS_MAX];
    for (uint64_t i = 0; i < LOCK_HOLDINGS_MAX; i++)
        ranges[i] = exclusive(10 + 2 * i, 10 + 2 * i);
    want(a, exclusive(0, 0), 0);
    want(b, exclusive(0, 0), 0);
    a->update.n_wants = 0;
    a->update.holdings = (struct range_set){ranges, LOCK_HOLDINGS_MAX};
    send_update(a);
    assert_int_equal(want(a, exclusive(5, 5), 0), WANT_TOO_MANY);
    assert_int_equal(want(a, exclusive(11, 11), 0), WANT_GRANTED);
    struct rig *to = rig_new_blank(1);
    move(r, to, 2);
    a->rig = to;
    assert_int_equal(status_now(a)->holdings.n, LOCK_HOLDINGS_MAX - 1);
    rig_free(to);
}

static void the_last_recall_of_a_status_spans_those_that_do_not_fit(void **state)
{
    want(a, exclusive(0, 0), 0);
    for (b->update.n_wants = 0; b->update.n_wants < LOCK_WANTS_MAX; b->update.n_wants++)
        b->update.wants[b->update.n_wants] = (struct lock_want){b->update.n_wants, shared(10, 10), 0};
    send_update(b);
    want(c, exclusive(99, 99), 0);
    struct lock_range last = status_now(a)->recalls[LOCK_RECALLS_MAX - 1];
    assert_true(last.first == 10 && last.last == 99 && last.type == LOCK_EXCLUSIVE);
    assert_int_equal(kv_lock_counts(r->kv).waiting_wants, LOCK_WANTS_MAX + 1);
}

static void the_end_of_a_directory_session_passes_its_locks_on(void **state)
{
    static const enum kv_op ends[] = {KV_LOCK_CLOSE, KV_LOCK_EXPIRE};
    for (size_t i = 0; i < ARRAY_LEN(ends); i++) {
        want(a, exclusive(0, 0), 0);
        want(b, exclusive(0, 0), 0);
        uint64_t before = b->status.revision;
        on_session(a, ends[i]);
        assert_int_equal(notified(r), 1 << 2);
        assert_true(is_delegated(b) && b->status.revision > before);
        assert_null(session_of(a));
        assert_int_equal(try_want(a, shared(0, 0), 0), RGKV_FENCED);
        give_up(b);
    }
}

static void an_operator_fences_at_once_but_the_holdings_stay_until_the_lease_ends(void **state)
{
    static const enum kv_op ends[] = {KV_LOCK_CLOSE, KV_LOCK_EXPIRE};
    for (size_t i = 0; i < ARRAY_LEN(ends); i++) {
        want(a, exclusive(0, 0), 0);
        want(b, exclusive(0, 0), 0);
        struct lock_target target = {a->client, {a->update.token}};
        on_session(a, KV_LOCK_END);
        on_session(a, KV_LOCK_END);
        on_session(a, KV_LOCK_BARRED);
        rig_reopen(r);
        assert_int_equal(state_now(b), WANT_RECALLING);
        assert_int_equal(try_want(a, shared(0, 0), 0), RGKV_FENCED);
        a->update.token = target.token;
        on_session(a, ends[i]);
        assert_true(is_delegated(b));
        assert_null(session_of(a));
        a->update.token = 0;
        give_up(b);
    }
}

static void a_client_cannot_use_the_token_of_another(void **state)
{
    want(a, exclusive(0, 0), 0);
    b->update.token = a->update.token;
    on_session(b, KV_LOCK_CLOSE);
    assert_int_equal(try_want(b, shared(0, 0), 0), RGKV_FENCED);
    assert_true(is_delegated(a));
}

static void an_update_with_a_token_creates_no_claim(void **state)
{
    want(a, exclusive(0, 0), 0);
    uint64_t token = a->update.token;
    give_up(a);
    a->update.token = token;
    assert_int_equal(try_want(a, shared(0, 0), 0), RGKV_OK);
    assert_int_equal(kv_lock_counts(r->kv).claims, 0);
}

static void an_ending_root_session_keeps_its_holdings_until_it_is_barred(void **state)
{
    use_file("top");
    want(a, exclusive(0, 0), 0);
    assert_int_equal(a->status.dir, LOCK_ROOT);
    want(b, exclusive(0, 0), 0);
    keep(a, exclusive(0, 0));
    on_session(a, KV_LOCK_BARRED);
    assert_int_equal(state_now(b), WANT_BLOCKED);
    on_session(a, KV_LOCK_EXPIRE);
    assert_int_equal(notified(r), 1 << 2);
    on_session(a, KV_LOCK_EXPIRE);
    rig_reopen(r);
    assert_int_equal(state_now(b), WANT_RECALLING);
    struct lock_target target = {a->client, {a->update.token}};
    assert_int_equal(try_want(a, shared(0, 0), 0), RGKV_FENCED);
    assert_int_equal(try_want(a, shared(0, 0), 0), RGKV_MOVING);
    on_target(r, KV_LOCK_BARRED, 0, target);
    assert_true(is_delegated(b));
}

static void the_wants_of_an_ending_session_delay_nobody(void **state)
{
    use_file("top");
    want(a, shared(0, 0), 0);
    want(b, exclusive(0, 0), 0);
    keep(a, shared(0, 0));
    assert_int_equal(want(c, shared(0, 0), 0), WANT_QUEUED);
    on_session(b, KV_LOCK_END);
    assert_int_equal(state_now(c), WANT_GRANTED);
}

static void an_opening_in_a_later_epoch_ends_the_session_whose_reply_was_lost(void **state)
{
    use_file("top");
    want(a, exclusive(0, 0), 0);
    struct lock_target target = {a->client, {a->update.token}};
    a->update.token = 0;
    a->update.root_epoch = 2;
    assert_int_equal(try_want(a, shared(0, 0), 0), RGKV_MOVING);
    rig_reopen(r);
    assert_true(kv_lock_session(r->kv, 0, target.token)->ending);
    on_target(r, KV_LOCK_BARRED, 0, target);
    assert_int_equal(try_want(a, shared(0, 0), 0), RGKV_OK);
    assert_int_equal(session_of(a)->root_epoch, 2);
}

static void a_bar_marks_root_sessions_and_refuses_new_claims_of_its_epoch(void **state)
{
    use_file("top");
    want(a, exclusive(0, 0), 0);
    on_target(r, KV_LOCK_BAR, 0, (struct lock_target){a->client, {1}});
    rig_reopen(r);
    assert_true(session_of(a)->barred && !session_of(a)->ending && is_delegated(a));
    a->update.token = 0;
    assert_int_equal(try_want(a, shared(0, 0), 0), RGKV_STALE);
    a->update.token = 0;
    a->update.root_epoch = 2;
    assert_int_equal(try_want(a, shared(0, 0), 0), RGKV_MOVING);
    use_file("other");
    assert_int_equal(try_want(a, shared(0, 0), 0), RGKV_STALE);
    a->update.root_epoch = 2;
    want(a, shared(0, 0), 0);
    on_target(r, KV_LOCK_BAR, 0, (struct lock_target){a->client, {1}});
    assert_false(session_of(a)->barred);
}

static void a_removed_file_can_be_claimed_while_it_has_claims(void **state)
{
    want(a, exclusive(0, 0), 0);
    on(r, KV_DELETE, a->key);
    c->within = ino_of(r, "e");
    assert_int_equal(try_want(c, shared(0, 0), 0), RGKV_NOT_PERMITTED);
    assert_int_equal(want(b, shared(0, 0), 0), WANT_RECALLING);
    assert_int_equal(b->status.dir, ino_of(r, "d"));
    give_up(a);
    give_up(b);
    assert_int_equal(try_want(b, shared(0, 0), 0), RGKV_NOT_FOUND);
}

static void a_client_in_a_deeper_directory_claims_a_removed_file_only_if_it_was_there(void **state)
{
    want(a, exclusive(0, 0), 0);
    on(r, KV_MKDIR, "d/other");
    on(r, KV_DELETE, a->key);
    rig_reopen(r);
    b->within = ino_of(r, "d/sub");
    c->within = ino_of(r, "d/other");
    assert_int_equal(try_want(c, shared(0, 0), 0), RGKV_NOT_PERMITTED);
    assert_int_equal(want(b, shared(0, 0), 0), WANT_RECALLING);
    assert_int_equal(b->status.dir, ino_of(r, "d"));
    give_up(a);
    a->within = b->within;
    assert_int_equal(want(a, exclusive(0, 0), 0), WANT_RECALLING);
}

static void a_confined_client_cannot_claim_a_file_that_has_left_its_directory(void **state)
{
    want(a, exclusive(0, 0), 0);
    b->within = c->within = ino_of(r, "d");
    assert_int_equal(try_want(b, shared(0, 0), 0), RGKV_OK);
    rename_to(r, KV_RENAME, "d/sub", "e/sub", 0);
    assert_int_equal(try_want(c, shared(0, 0), 0), RGKV_NOT_FOUND);
}

static void assert_path(const struct mount *m, uint64_t within, const char *expected)
{
    struct buf out = {0}, cold = {0};
    enum rgkv_err err = kv_lock_path(r->kv, 0, m->update.ino, within, &out, &cold);
    assert_int_equal(err, expected ? RGKV_OK : RGKV_NOT_FOUND);
    assert_string_equal(buf_string(&out), expected ? expected : "");
    buf_release(&out);
    buf_release(&cold);
}

static void the_path_of_a_locked_file_follows_renames_and_links(void **state)
{
    want(a, shared(0, 0), 0);
    rename_to(r, KV_RENAME, "d/sub", "d/new", 0);
    assert_path(a, 0, "d/new/f");
    assert_path(a, ino_of(r, "d"), "new/f");
    assert_path(a, ino_of(r, "e"), NULL);
    rename_to(r, KV_HARD_LINK, "d/new/f", "d/link", 0);
    assert_path(a, ino_of(r, "d/new"), "f");
    on(r, KV_DELETE, "d/new/f");
    assert_path(a, 0, "d/link");
    want(b, shared(0, 0), 0);
    assert_int_equal(b->status.dir, ino_of(r, "d"));
    use_file("top");
    want(a, shared(0, 0), 0);
    assert_path(a, 0, "top");
}

static void a_path_on_the_disk_is_prefetched(void **state)
{
    struct buf out = {0}, cold = {0};
    want(a, shared(0, 0), 0);
    rig_reopen(r);
    table_mem_cold(r->table, 1);
    assert_int_equal(kv_lock_path(r->kv, 0, a->update.ino, 0, &out, &cold), RGKV_PENDING);
    assert_true(cold.len && !out.len);
    assert_int_equal(kv_lock_path(r->kv, 0, a->update.ino, 0, &out, NULL), RGKV_OK);
    buf_release(&out);
    buf_release(&cold);
}

static void claim_new_files(unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        char key[32];
        snprintf(key, sizeof(key), "d/%u", i);
        put(r, key, "");
        a->update.ino = r->last.reply.attr.ino;
        a->update.token = 0;
        want(a, shared(0, 0), 0);
    }
}

static void a_session_lists_all_claims_in_order_and_renews_only_the_contended(void **state)
{
    struct buf out = {0};
    uint64_t first = a->update.ino;
    want(a, shared(0, 0), 0);
    keep(a, shared(0, 0));
    claim_new_files(1);
    keep(a, shared(0, 0));
    assert_int_equal(kv_lock_claim_after(session_of(a), 0)->ino, first);
    assert_int_equal(kv_lock_claim_after(session_of(a), first)->ino, a->update.ino);
    assert_null(kv_lock_claim_after(session_of(a), a->update.ino));
    kv_lock_contended_statuses(r->kv, session_of(a), &out);
    assert_int_equal(out.len, 0);
    want(b, shared(0, 0), 0);
    kv_lock_contended_statuses(r->kv, session_of(a), &out);
    kv_lock_status(r->kv, 0, a->client, first, &r->out);
    assert_memory_equal(out.data, r->out.data + r->out.len - out.len, out.len);
    assert_int_equal(le_read(out.data, 8), first);
    buf_release(&out);
}

static void a_full_session_refuses_only_new_claims(void **state)
{
    if (!getenv("RGKVFS_FULL"))
        skip();
    claim_new_files(SESSION_CLAIMS_MAX);
    b->client = a->client;
    assert_int_equal(try_want(b, shared(0, 0), 0), RGKV_NO_LOCKS);
    assert_int_equal(want(a, exclusive(0, 0), 0), WANT_GRANTED);
    on_session(a, KV_LOCK_EXPIRE);
    assert_int_equal(kv_lock_counts(r->kv).claims, 0);
    assert_int_equal(try_want(b, shared(0, 0), 0), RGKV_OK);
}

static void a_client_has_a_limited_number_of_sessions(void **state)
{
    use_file("top");
    for (unsigned i = 0; i < CLIENT_LOCK_SESSIONS_MAX; i++, a->update.root_epoch++) {
        want(a, shared(0, 0), 0);
        give_up(a);
    }
    assert_int_equal(try_want(a, shared(0, 0), 0), RGKV_NO_LOCKS);
    assert_int_equal(want(b, shared(0, 0), 0), WANT_GRANTED);
}

static void the_position_of_mappings_has_one_holder_and_is_no_part_of_a_delegation(void **state)
{
    assert_int_equal(want(a, lock_mapping(LOCK_EXCLUSIVE), 0), WANT_GRANTED);
    assert_true(range_set_has_mapping(&a->status.holdings));
    keep(a, lock_mapping(LOCK_EXCLUSIVE));
    assert_int_equal(want(b, lock_mapping(LOCK_EXCLUSIVE), 0), WANT_RECALLING);
    keep(a, lock_mapping(LOCK_EXCLUSIVE));
    assert_int_equal(want(c, exclusive(0, 0), WANT_WHOLE), WANT_GRANTED);
    assert_true(is_delegated(c));
    assert_int_equal(state_now(b), WANT_BLOCKED);
    give_up(a);
    assert_int_equal(state_now(b), WANT_GRANTED);
}

static void an_update_with_the_position_of_mappings_needs_its_format(void **state)
{
    struct lock_range ranges[] = {lock_everything(LOCK_EXCLUSIVE), lock_mapping(LOCK_EXCLUSIVE)};
    for (unsigned i = 0; i < 2; i++) {
        struct lock_update wanting = {.n_wants = 1, .wants = {{.range = ranges[i]}}};
        struct lock_update keeping = {.holdings = {ranges, i + 1}};
        for (unsigned keeps = 0; keeps < 2; keeps++) {
            struct buf data = {0};
            lock_update_put(&data, keeps ? &keeping : &wanting);
            struct kv_request q = {.op = KV_LOCK, .data = buf_bytes(&data)};
            assert_int_equal(kv_request_format(&q), i ? FORMAT_RECOVERY : FORMAT_LOCKS);
            buf_release(&data);
        }
    }
}

static void an_update_with_flags_needs_its_format(void **state)
{
    for (unsigned flags = 1; flags <= UPDATE_FLAGS_ALL; flags++) {
        struct buf data = {0};
        lock_update_put(&data, &(struct lock_update){.flags = (uint8_t)flags});
        struct kv_request q = {.op = KV_LOCK, .flags = KV_KNOWS_VOLUMES, .data = buf_bytes(&data)};
        assert_int_equal(kv_request_format(&q), FORMAT_ABSENCES);
        buf_release(&data);
    }
}

static void assert_rows_need(struct lock_range range, uint32_t format)
{
    struct rig *to = rig_new_first(1);
    struct buf rows = {0};
    struct kv_pulled pulled;
    want(a, range, 0);
    rig_shard(r, KV_FREEZE, 0, 2, 0);
    pull_all(r, 2, &rows, &pulled);
    rig_apply(to, &(struct kv_command){.kind = KV_FORMAT, .epoch = format - 1});
    rig_shard(to, KV_IMPORT, 0, 2, 1);
    assert_int_equal(import_rows(to, 2, BYTES_EMPTY, buf_bytes(&rows)), RGKV_INVALID);
    rig_format(to);
    assert_int_equal(import_rows(to, 2, BYTES_EMPTY, buf_bytes(&rows)), RGKV_OK);
    buf_release(&rows);
    rig_free(to);
}

static void a_group_of_an_older_format_takes_no_lock_rows(void **state)
{
    assert_rows_need(shared(0, 0), FORMAT_LOCKS);
}

static void a_group_of_an_older_format_takes_no_claim_on_a_mapping(void **state)
{
    assert_rows_need(lock_mapping(LOCK_EXCLUSIVE), FORMAT_RECOVERY);
}

static void a_group_of_an_older_format_takes_no_exact_claim(void **state)
{
    a->update.flags = UPDATE_EXACT;
    assert_rows_need(shared(0, 0), FORMAT_ABSENCES);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_first_want_gets_a_delegation_in_a_session_of_the_top_directory),
        TEST(files_of_one_top_directory_share_a_session_that_outlives_its_claims),
        TEST(a_conflict_is_a_real_lock_only_after_the_holder_has_acknowledged),
        TEST(a_new_holder_must_acknowledge_an_older_want_again),
        TEST(a_shared_want_waits_behind_an_exclusive_one_unless_it_overtakes),
        TEST(readers_get_everything_shared_and_the_last_one_a_delegation),
        TEST(a_grant_survives_an_update_that_does_not_know_of_it),
        TEST(a_granted_want_cannot_grow_under_its_id),
        TEST(an_overtaken_update_changes_nothing),
        TEST(a_test_recalls_but_takes_nothing_and_delays_nobody),
        TEST(a_read_only_claim_gets_nothing_exclusive_and_recalls_nothing_for_it),
        TEST(a_want_beyond_the_limit_of_holdings_is_refused),
        TEST(the_last_recall_of_a_status_spans_those_that_do_not_fit),
        TEST(the_end_of_a_directory_session_passes_its_locks_on),
        TEST(an_operator_fences_at_once_but_the_holdings_stay_until_the_lease_ends),
        TEST(a_client_cannot_use_the_token_of_another),
        TEST(an_update_with_a_token_creates_no_claim),
        TEST(an_ending_root_session_keeps_its_holdings_until_it_is_barred),
        TEST(the_wants_of_an_ending_session_delay_nobody),
        TEST(an_opening_in_a_later_epoch_ends_the_session_whose_reply_was_lost),
        TEST(a_bar_marks_root_sessions_and_refuses_new_claims_of_its_epoch),
        TEST(a_removed_file_can_be_claimed_while_it_has_claims),
        TEST(a_client_in_a_deeper_directory_claims_a_removed_file_only_if_it_was_there),
        TEST(a_confined_client_cannot_claim_a_file_that_has_left_its_directory),
        TEST(the_path_of_a_locked_file_follows_renames_and_links),
        TEST(a_path_on_the_disk_is_prefetched),
        TEST(a_session_lists_all_claims_in_order_and_renews_only_the_contended),
        TEST(a_full_session_refuses_only_new_claims),
        TEST(a_client_has_a_limited_number_of_sessions),
        TEST(the_position_of_mappings_has_one_holder_and_is_no_part_of_a_delegation),
        TEST(an_update_with_the_position_of_mappings_needs_its_format),
        TEST(an_update_with_flags_needs_its_format),
        TEST(a_group_of_an_older_format_takes_no_lock_rows),
        TEST(a_group_of_an_older_format_takes_no_claim_on_a_mapping),
        TEST(a_group_of_an_older_format_takes_no_exact_claim),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
