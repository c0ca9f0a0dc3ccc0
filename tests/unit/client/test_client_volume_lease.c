/* A mount's lease machine. The test plays the store, and the engine only lends its view. */
#include "client/volume/lease.h"
#include "kv/private.h"
#include "kv/txn/txn.h"
#include "tests/unit/client_fake.h"

#define SECOND 1000000ull
#define TOKEN 77u

struct fixture {
    struct fake *fake;
    struct volume_lease *lease;
    uint64_t now_us;
    struct volume_lease_request request; /* The newest. */
};

static struct fixture *begin(void **state, uint64_t wait_us, bool evict)
{
    struct fixture *f = *state = mem_zalloc(sizeof(*f));
    struct volume_lease_options o = {bytes_str("db"), bytes_str("beta"), wait_us, evict, 0755};
    f->fake = fake_connected();
    f->lease = volume_lease_new(f->fake->c, &o);
    f->now_us = SECOND;
    return f;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    volume_lease_free(f->lease);
    fake_free(f->fake);
    mem_free(f);
    return 0;
}

/* Time passes until the next request is due. */
static enum kv_op next(struct fixture *f)
{
    assert_int_not_equal(volume_lease_deadline_us(f->lease), UINT64_MAX);
    f->now_us = MAX(f->now_us, volume_lease_deadline_us(f->lease));
    assert_true(volume_lease_next(f->lease, f->now_us, 1, &f->request));
    return f->request.kv.op;
}

static void reply(struct fixture *f, struct kv_reply r)
{
    bool answered = r.err != RGKV_UNKNOWN && r.err != RGKV_UNREACHABLE;
    struct client_effect done = {.err = r.err, .why = "", .reply = answered ? &r : NULL, .shard = 3};
    volume_lease_replied(f->lease, f->request.id, &done, f->now_us);
}

static void serve(struct fixture *f, enum kv_op op, enum rgkv_err err)
{
    assert_int_equal(next(f), op);
    reply(f, (struct kv_reply){.err = err, .attr = {.version = TOKEN, .ino = 9}});
}

/* Replies as a store whose volume has another owner. */
static void reply_owned(struct fixture *f, uint32_t silence_us)
{
    struct buf data = {0};
    struct volume_entry e = {.token = 5, .client = 1, .silence_us = silence_us, .host = bytes_str("al\npha")};
    volume_entry_put(&data, &e);
    reply(f, (struct kv_reply){.err = f->request.kv.op == KV_VOLUME_TAKE ? RGKV_OWNED : RGKV_OK,
                               .data = buf_bytes(&data)});
    buf_release(&data);
}

static struct fixture *begin_owned(void **state)
{
    struct fixture *f = begin(state, 0, false);
    serve(f, KV_STAT, RGKV_OK);
    serve(f, KV_VOLUME_TAKE, RGKV_OK);
    serve(f, KV_VOLUME_RENEW, RGKV_OK);
    return f;
}

static void assert_ended(struct fixture *f, enum volume_lease_state state, const char *words)
{
    assert_int_equal(volume_lease_state(f->lease), state);
    assert_non_null(strstr(volume_lease_why(f->lease), words));
    assert_int_equal(volume_lease_deadline_us(f->lease), UINT64_MAX);
    assert_false(volume_lease_is_confirmed(f->lease, f->now_us));
}

/* ---- taking ---- */

static void a_missing_directory_is_created_and_a_renewal_confirms_the_take(void **state)
{
    struct fixture *f = begin(state, 0, false);
    serve(f, KV_STAT, RGKV_NOT_FOUND);
    serve(f, KV_MKDIR, RGKV_EXISTS);
    serve(f, KV_VOLUME_TAKE, RGKV_OK);
    struct volume_grant grant = volume_lease_grant(f->lease);
    assert_true(grant.shard == 3 && grant.dir == 9 && grant.token == TOKEN);
    assert_false(volume_lease_is_confirmed(f->lease, f->now_us));
    serve(f, KV_VOLUME_RENEW, RGKV_OK);
    assert_true(f->request.kv.shard == 3 && f->request.kv.version == TOKEN);
    assert_true(volume_lease_is_confirmed(f->lease, f->now_us));
}

static struct fixture *begin_private(void **state)
{
    struct fixture *f = begin(state, 0, false);
    const struct volume_lease_options o = {bytes_str("db"), bytes_str("beta"), .mode = 0755, .creates_private = true};
    volume_lease_free(f->lease);
    f->lease = volume_lease_new(f->fake->c, &o);
    return f;
}

static void a_private_directory_gets_its_flag_in_the_request_that_creates_it(void **state)
{
    struct fixture *f = begin_private(state);
    struct txn_line mkdir, flag;
    serve(f, KV_STAT, RGKV_OK);
    serve(f, KV_VOLUME_TAKE, RGKV_NOT_FOUND); /* It was removed while a standby waited. */
    assert_int_equal(next(f), KV_TXN);
    struct txn t = txn_of(f->request.kv.data);
    assert_true(txn_next(&t.lines, &mkdir) && txn_next(&t.lines, &flag));
    assert_true(mkdir.verb == TXN_MKDIR && t.caller.umask == 022);
    assert_true(flag.verb == TXN_SET_XATTR && private_is_xattr(flag.xattr_name) && bytes_eq(flag.key, mkdir.key));
    reply(f, (struct kv_reply){0});
    assert_int_equal(next(f), KV_VOLUME_TAKE);
}

static void a_refused_private_directory_names_the_cause_and_the_way_out(void **state)
{
    struct fixture *f = begin_private(state);
    serve(f, KV_STAT, RGKV_NOT_FOUND);
    assert_int_equal(next(f), KV_TXN);
    const struct client_effect refusal = {.err = RGKV_NOT_PERMITTED, .why = "the key may not do that"};
    volume_lease_replied(f->lease, f->request.id, &refusal, f->now_us);
    assert_ended(f, VOLUME_LEASE_REFUSED, "the key may not do that");
    assert_ended(f, VOLUME_LEASE_REFUSED, "private=false");
}

static void a_directory_that_must_exist_is_never_created(void **state)
{
    struct fixture *f = begin(state, VOLUME_WAIT_FOREVER, false);
    const struct volume_lease_options o = {bytes_str("db"), bytes_str("beta"), VOLUME_WAIT_FOREVER, .must_exist = true};
    for (int goes_later = 0; goes_later <= 1; goes_later++) {
        volume_lease_free(f->lease);
        f->lease = volume_lease_new(f->fake->c, &o);
        serve(f, KV_STAT, goes_later ? RGKV_OK : RGKV_NOT_FOUND);
        if (goes_later)
            serve(f, KV_VOLUME_TAKE, RGKV_NOT_FOUND);
        assert_ended(f, VOLUME_LEASE_REFUSED, "no such directory");
    }
}

static void a_second_mount_waits_with_one_entry_and_then_names_the_owner(void **state)
{
    struct fixture *f = begin(state, VOLUME_WAIT_DEFAULT_US, false);
    unsigned takes = 0;
    serve(f, KV_STAT, RGKV_OK);
    while (volume_lease_state(f->lease) == VOLUME_LEASE_TAKING) {
        takes += next(f) == KV_VOLUME_TAKE;
        reply_owned(f, 0);
    }
    assert_ended(f, VOLUME_LEASE_REFUSED, "on al\\npha");
    assert_in_range(f->now_us - SECOND, VOLUME_WAIT_DEFAULT_US, VOLUME_WAIT_DEFAULT_US + SECOND / 5);
    assert_int_equal(takes, 1);
}

static void a_waiting_mount_takes_as_soon_as_the_owner_has_been_silent(void **state)
{
    struct fixture *f = begin(state, VOLUME_WAIT_FOREVER, false);
    serve(f, KV_STAT, RGKV_OK);
    serve(f, KV_VOLUME_TAKE, RGKV_OWNED);
    serve(f, KV_VOLUME_STAT, RGKV_UNREACHABLE);
    assert_int_equal(next(f), KV_VOLUME_STAT);
    reply_owned(f, LEASE_TRUST_US - 1);
    assert_int_equal(next(f), KV_VOLUME_STAT);
    reply_owned(f, LEASE_TRUST_US);
    for (uint64_t expiry_us = f->now_us + LEASE_EXPIRY_US - LEASE_TRUST_US; f->now_us < expiry_us;)
        serve(f, KV_VOLUME_TAKE, RGKV_OWNED);
    serve(f, KV_VOLUME_TAKE, RGKV_OK);
    assert_int_equal(volume_lease_state(f->lease), VOLUME_LEASE_OWNED);
}

static void a_waiting_mount_only_reads_again_if_the_owner_has_come_back(void **state)
{
    struct fixture *f = begin(state, VOLUME_WAIT_FOREVER, false);
    serve(f, KV_STAT, RGKV_OK);
    serve(f, KV_VOLUME_TAKE, RGKV_OWNED);
    serve(f, KV_VOLUME_STAT, RGKV_UNREACHABLE);
    assert_int_equal(next(f), KV_VOLUME_STAT);
    reply_owned(f, LEASE_EXPIRY_US - SECOND);
    for (uint64_t until_us = f->now_us + 2 * SECOND; next(f) == KV_VOLUME_TAKE; reply_owned(f, 0))
        assert_true(f->now_us < until_us);
    reply_owned(f, 0);
    assert_int_equal(next(f), KV_VOLUME_STAT);
}

static void after_an_outage_a_waiting_mount_lets_the_owner_renew_first(void **state)
{
    struct fixture *f = begin(state, VOLUME_WAIT_FOREVER, false);
    serve(f, KV_STAT, RGKV_OK);
    serve(f, KV_VOLUME_TAKE, RGKV_OWNED);
    while (f->now_us < 30 * SECOND)
        serve(f, KV_VOLUME_STAT, RGKV_UNREACHABLE);
    while (next(f) == KV_VOLUME_STAT)
        reply_owned(f, LEASE_EXPIRY_US);
    assert_in_range(f->now_us - 30 * SECOND, LEASE_TRUST_US, LEASE_TRUST_US + SECOND);
}

static void the_embedded_store_evicts_its_dead_owner(void **state)
{
    struct fixture *f = begin(state, 0, true);
    serve(f, KV_STAT, RGKV_OK);
    serve(f, KV_VOLUME_END, RGKV_OK);
    serve(f, KV_VOLUME_TAKE, RGKV_OK);
    assert_int_equal(f->now_us, SECOND);
}

static void a_lock_is_waited_for_and_a_name_outside_is_not(void **state)
{
    struct fixture *f = begin(state, VOLUME_WAIT_FOREVER, false);
    serve(f, KV_STAT, RGKV_OK);
    serve(f, KV_VOLUME_TAKE, RGKV_CONFLICT);
    assert_non_null(strstr(volume_lease_why(f->lease), "lock"));
    serve(f, KV_VOLUME_TAKE, RGKV_CROSS_SHARD);
    assert_ended(f, VOLUME_LEASE_REFUSED, "hard link");
}

static void a_take_without_an_outcome_is_released_before_the_mount_fails(void **state)
{
    struct fixture *f = begin(state, 0, false);
    serve(f, KV_STAT, RGKV_OK);
    serve(f, KV_VOLUME_TAKE, RGKV_UNKNOWN);
    serve(f, KV_VOLUME_RELEASE, RGKV_OK);
    assert_ended(f, VOLUME_LEASE_REFUSED, "no answer");
}

static void a_release_follows_a_take_in_flight(void **state)
{
    struct fixture *f = begin(state, 0, false);
    serve(f, KV_STAT, RGKV_OK);
    assert_int_equal(next(f), KV_VOLUME_TAKE);
    volume_lease_release(f->lease);
    assert_int_equal(volume_lease_deadline_us(f->lease), UINT64_MAX); /* The release could be executed first. */
    reply(f, (struct kv_reply){.attr.version = TOKEN});
    serve(f, KV_VOLUME_RELEASE, RGKV_OK);
    assert_ended(f, VOLUME_LEASE_RELEASED, "");
}

/* ---- owning ---- */

static void trust_counts_from_the_sending_and_an_outage_loses_nothing(void **state)
{
    struct fixture *f = begin_owned(state);
    assert_int_equal(next(f), KV_VOLUME_RENEW);
    uint64_t sent_us = f->now_us;
    f->now_us += SECOND;
    reply(f, (struct kv_reply){0});
    assert_true(volume_lease_is_confirmed(f->lease, sent_us + LEASE_TRUST_US - 1));
    assert_false(volume_lease_is_confirmed(f->lease, sent_us + LEASE_TRUST_US));
    while (f->now_us < 100 * SECOND)
        serve(f, KV_VOLUME_RENEW, RGKV_UNREACHABLE);
    serve(f, KV_VOLUME_RENEW, RGKV_OK);
    assert_true(volume_lease_is_confirmed(f->lease, f->now_us));
}

static void mounts_of_one_machine_renew_together_and_never_later(void **state)
{
    struct fixture *f = begin_owned(state);
    for (uint64_t late_us = 0; late_us < SECOND; late_us += 33333) {
        f->now_us = volume_lease_deadline_us(f->lease) + late_us;
        serve(f, KV_VOLUME_RENEW, RGKV_OK);
        assert_int_equal(volume_lease_deadline_us(f->lease) % LEASE_RENEW_US, 0);
        assert_in_range(volume_lease_deadline_us(f->lease), f->now_us + 1, f->now_us + LEASE_RENEW_US);
    }
}

static void a_lost_volume_is_never_taken_again(void **state)
{
    struct fixture *f = begin_owned(state);
    serve(f, KV_VOLUME_RENEW, RGKV_DISOWNED);
    volume_lease_lose(f->lease, "a later reason");
    volume_lease_release(f->lease);
    assert_ended(f, VOLUME_LEASE_LOST, "has taken it");
}

static void a_store_that_lacks_a_confirmed_batch_was_set_back(void **state)
{
    struct fixture *f = begin_owned(state);
    assert_int_equal(next(f), KV_VOLUME_RENEW);
    volume_lease_note_stored(f->lease, 1); /* The renewal is older than that. */
    reply(f, (struct kv_reply){0});
    assert_int_equal(volume_lease_state(f->lease), VOLUME_LEASE_OWNED);
    serve(f, KV_VOLUME_RENEW, RGKV_OK);
    assert_int_equal(volume_lease_state(f->lease), VOLUME_LEASE_LOST);
    serve(f, KV_VOLUME_RELEASE, RGKV_OK);
    assert_ended(f, VOLUME_LEASE_LOST, "lacks changes");
}

static void a_key_that_stays_refused_loses_the_volume(void **state)
{
    struct fixture *f = begin_owned(state);
    client_lock_out(f->fake->c, true);
    while (volume_lease_state(f->lease) == VOLUME_LEASE_OWNED)
        serve(f, KV_VOLUME_RENEW, RGKV_UNREACHABLE);
    assert_ended(f, VOLUME_LEASE_LOST, "key");
    assert_true(f->now_us > LEASE_EXPIRY_US);
}

static void a_release_without_a_reply_says_so(void **state)
{
    struct fixture *f = begin_owned(state);
    volume_lease_release(f->lease);
    serve(f, KV_VOLUME_RELEASE, RGKV_UNREACHABLE);
    assert_ended(f, VOLUME_LEASE_RELEASED, "not confirmed");
}

static void a_release_is_retried_until_the_key_is_refused(void **state)
{
    struct fixture *f = begin_owned(state);
    volume_lease_release(f->lease);
    volume_lease_retry_release(f->lease, true);
    for (unsigned i = 0; i < 3; i++)
        serve(f, KV_VOLUME_RELEASE, RGKV_UNREACHABLE);
    assert_int_equal(volume_lease_state(f->lease), VOLUME_LEASE_RELEASING);
    client_lock_out(f->fake->c, true);
    serve(f, KV_VOLUME_RELEASE, RGKV_UNREACHABLE);
    assert_ended(f, VOLUME_LEASE_RELEASED, "not confirmed");
}

static void an_upgrade_keeps_the_token_and_the_trust(void **state)
{
    struct fixture *f = begin_owned(state);
    struct archive_pass saved, loaded;
    struct archive a;
    archive_save(&saved, &a);
    volume_lease_archive(&a, f->lease);
    archive_leave(&a);
    volume_lease_free(f->lease);
    f->lease = volume_lease_new(f->fake->c, &(struct volume_lease_options){.name = bytes_str("db")});
    archive_load(&loaded, buf_bytes(&saved.out), &a);
    volume_lease_archive(&a, f->lease);
    archive_leave(&a);
    assert_false(archive_has_failed(&a));
    assert_true(volume_lease_is_confirmed(f->lease, f->now_us));
    serve(f, KV_VOLUME_RENEW, RGKV_OK);
    assert_true(f->request.kv.shard == 3 && f->request.kv.version == TOKEN);
    archive_pass_release(&loaded);
    archive_pass_release(&saved);
}

#define TEST(test) cmocka_unit_test_teardown(test, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_missing_directory_is_created_and_a_renewal_confirms_the_take),
        TEST(a_private_directory_gets_its_flag_in_the_request_that_creates_it),
        TEST(a_refused_private_directory_names_the_cause_and_the_way_out),
        TEST(a_directory_that_must_exist_is_never_created),
        TEST(a_second_mount_waits_with_one_entry_and_then_names_the_owner),
        TEST(a_waiting_mount_takes_as_soon_as_the_owner_has_been_silent),
        TEST(a_waiting_mount_only_reads_again_if_the_owner_has_come_back),
        TEST(after_an_outage_a_waiting_mount_lets_the_owner_renew_first),
        TEST(the_embedded_store_evicts_its_dead_owner),
        TEST(a_lock_is_waited_for_and_a_name_outside_is_not),
        TEST(a_take_without_an_outcome_is_released_before_the_mount_fails),
        TEST(a_release_follows_a_take_in_flight),
        TEST(trust_counts_from_the_sending_and_an_outage_loses_nothing),
        TEST(mounts_of_one_machine_renew_together_and_never_later),
        TEST(a_lost_volume_is_never_taken_again),
        TEST(a_store_that_lacks_a_confirmed_batch_was_set_back),
        TEST(a_key_that_stays_refused_loses_the_volume),
        TEST(a_release_without_a_reply_says_so),
        TEST(a_release_is_retried_until_the_key_is_refused),
        TEST(an_upgrade_keeps_the_token_and_the_trust),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
