/* A leader's part in volumes: renewals, and the expiry of an owner that is silent and wanted. */
#include "tests/unit/node_site.h"

#include "kv/volume/protocol.h"
#include "node/internal.h"

#define SECOND 1000000ull
#define PROMPTLY_US (3 * TICK_US)

struct volume {
    uint32_t shard;
    uint64_t token;
};

static enum rgkv_err take(struct site *s, uint64_t client)
{
    struct kv_request q = {.op = KV_VOLUME_TAKE, .key = bytes_str("v"), .data = bytes_str("host")};
    q.shard = kv_key_shard(q.key, SHARDS);
    return mount_request(s, client, q);
}

static enum rgkv_err renew(struct site *s, uint64_t client, struct volume v)
{
    return mount_request(s, client, (struct kv_request){.op = KV_VOLUME_RENEW, .shard = v.shard, .version = v.token});
}

static struct volume alice_takes(struct site *s)
{
    uint32_t shard = mount_create(s, KV_MKDIR, "v").shard;
    assert_int_equal(take(s, ALICE), RGKV_OK);
    return (struct volume){shard, s->mounts[ALICE].attr.version};
}

static void only_the_owner_renews_its_token_and_that_logs_nothing(void **state)
{
    struct site *s = *state;
    struct volume v = alice_takes(s);
    unsigned commits = s->w.asked[NODE_COMMIT];
    assert_int_equal(renew(s, ALICE, v), RGKV_OK);
    assert_int_equal(renew(s, BOB, v), RGKV_DISOWNED);
    assert_int_equal(renew(s, ALICE, (struct volume){v.shard, v.token + 1}), RGKV_DISOWNED);
    assert_int_equal(s->w.asked[NODE_COMMIT], commits);
}

static void a_renewal_waits_for_a_read_round(void **state)
{
    struct site *s = *state;
    struct volume v = alice_takes(s);
    s->holds_rounds = true;
    assert_int_equal(renew(s, ALICE, v), NO_REPLY);
    s->holds_rounds = false;
    site_settle(s);
    assert_int_equal(s->mounts[ALICE].err, RGKV_OK);
}

static void a_frozen_shard_neither_confirms_nor_denies(void **state)
{
    struct site *s = *state;
    struct volume v = alice_takes(s);
    site_propose(s, (struct kv_command){.kind = KV_FREEZE, .shard = v.shard, .epoch = 2});
    site_settle(s);
    assert_int_equal(renew(s, ALICE, v), RGKV_MOVING);
}

static void a_silent_owner_that_nobody_wants_keeps_its_volume(void **state)
{
    struct site *s = *state;
    struct volume v = alice_takes(s);
    site_wait(s, LEASE_ABANDONED_US + 10 * SECOND);
    assert_int_equal(renew(s, ALICE, v), RGKV_OK);
    assert_int_equal(take(s, BOB), RGKV_OWNED);
    site_wait(s, SECOND);
    assert_int_equal(renew(s, ALICE, v), RGKV_OK);
}

static void a_mount_that_gave_up_too_early_ends_nothing(void **state)
{
    struct site *s = *state;
    struct volume v = alice_takes(s);
    site_wait(s, LEASE_EXPIRY_US - SECOND / 10);
    assert_int_equal(take(s, BOB), RGKV_OWNED);
    site_wait(s, 60 * SECOND);
    assert_int_equal(renew(s, ALICE, v), RGKV_OK);
}

static void assert_bob_takes_over(struct site *s, struct volume v)
{
    assert_int_equal(take(s, BOB), RGKV_MOVING);
    site_wait(s, PROMPTLY_US);
    assert_int_equal(take(s, BOB), RGKV_OK);
    assert_int_equal(renew(s, ALICE, v), RGKV_DISOWNED);
}

static void a_wanted_volume_passes_on_after_the_silence(void **state)
{
    struct site *s = *state;
    struct volume v = alice_takes(s);
    site_wait(s, 5 * SECOND);
    assert_int_equal(renew(s, ALICE, v), RGKV_OK);
    site_wait(s, LEASE_EXPIRY_US - SECOND);
    assert_int_equal(take(s, BOB), RGKV_OWNED);
    site_wait(s, SECOND + PROMPTLY_US);
    assert_bob_takes_over(s, v);
}

static void a_new_leader_goes_on_counting_the_silence(void **state)
{
    struct site *s = *state;
    struct volume v = alice_takes(s);
    site_wait(s, 6 * SECOND);
    site_reelect(s);
    assert_int_equal(take(s, BOB), RGKV_OWNED);
    site_wait(s, 4 * SECOND);
    assert_bob_takes_over(s, v);
}

static void a_renewal_that_overtakes_the_expiry_keeps_the_volume(void **state)
{
    struct site *s = *state;
    struct volume v = alice_takes(s);
    site_wait(s, 60 * SECOND);
    assert_int_equal(take(s, BOB), RGKV_MOVING);
    assert_int_equal(renew(s, ALICE, v), RGKV_OK);
    site_wait(s, SECOND);
    assert_int_equal(take(s, BOB), RGKV_OWNED);
}

/* `op` is KV_VOLUME_STAT or KV_VOLUME_LIST. */
static uint32_t reported_silence_us(struct site *s, struct volume v, enum kv_op op)
{
    struct kv_request q = {.op = op, .shard = v.shard, .key = op == KV_VOLUME_STAT ? bytes_str("v") : BYTES_EMPTY};
    struct volume_part part;
    struct volume_entry e;
    assert_int_equal(mount_request(s, BOB, q), RGKV_OK);
    struct reader in = reader_of(buf_bytes(&s->mounts[BOB].data));
    if (op == KV_VOLUME_LIST) {
        assert_true(volume_part_next(&in, &part));
        in = reader_of(part.entries);
    }
    assert_true(volume_entry_next(&in, &e));
    assert_int_equal(e.token, v.token);
    return e.silence_us;
}

static void a_full_disk_does_not_hide_a_silent_owner(void **state)
{
    struct site *s = *state;
    struct volume v = alice_takes(s);
    step(&s->w, (struct node_input){.kind = NODE_DISK_SPACE, .disk_free = 1, .disk_total = 1ull << 40});
    for (enum kv_op op = KV_VOLUME_STAT; op <= KV_VOLUME_LIST; op++) {
        assert_int_equal(renew(s, ALICE, v), RGKV_OK);
        site_wait(s, LEASE_RENEW_US);
        assert_int_equal(reported_silence_us(s, v, op), 0);
        site_wait(s, 5 * SECOND - LEASE_RENEW_US);
        assert_in_range(reported_silence_us(s, v, op), 5 * SECOND - PROMPTLY_US, 5 * SECOND + PROMPTLY_US);
        site_wait(s, 60 * SECOND);
        assert_int_equal(reported_silence_us(s, v, op), LEASE_EXPIRY_US);
    }
}

static bool lists_silent_owner(const struct site *s)
{
    for (unsigned i = 0; i < s->w.n->n_replicas; i++)
        if (s->w.n->replicas[i]->silent_owners.volumes.len)
            return true;
    return false;
}

static void the_notice_of_a_silent_owner_ends_with_its_ownership(void **state)
{
    struct site *s = *state;
    struct volume v = alice_takes(s);
    for (uint64_t waited_us = 0; !lists_silent_owner(s); waited_us += TICK_US) {
        assert_true(waited_us < 2 * LEASE_EXPIRY_US);
        site_wait(s, TICK_US);
    }
    assert_bob_takes_over(s, v);
    assert_false(lists_silent_owner(s));
}

#define TEST(test) cmocka_unit_test_setup_teardown(test, site_setup, site_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(only_the_owner_renews_its_token_and_that_logs_nothing),
        TEST(a_renewal_waits_for_a_read_round),
        TEST(a_frozen_shard_neither_confirms_nor_denies),
        TEST(a_silent_owner_that_nobody_wants_keeps_its_volume),
        TEST(a_mount_that_gave_up_too_early_ends_nothing),
        TEST(a_wanted_volume_passes_on_after_the_silence),
        TEST(a_new_leader_goes_on_counting_the_silence),
        TEST(a_renewal_that_overtakes_the_expiry_keeps_the_volume),
        TEST(a_full_disk_does_not_hide_a_silent_owner),
        TEST(the_notice_of_a_silent_owner_ends_with_its_ownership),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
