/* A leader's part in read leases: streams, grants, recalls, and the replies that wait for them. */
#include "tests/unit/node_site.h"

#include <stdio.h>

#include "node/core/list_guard.h"

#define GID 3u
#define TERM_US (READ_LEASE_US + READ_LEASE_MARGIN_US)
#define KERNEL_TERM_US (READ_LEASE_US + READ_LEASE_KERNEL_MARGIN_US)
#define NO_VERDICT (-1)

/* ---- a caching mount ---- */

static int verdict_of(struct site *s, uint64_t client)
{
    struct test_mount *m = &s->mounts[client];
    struct recalls_head head;
    if (m->err == NO_REPLY)
        return NO_VERDICT;
    assert_int_equal(m->err, RGKV_OK);
    struct reader in = reader_of(buf_bytes(&m->data));
    int verdict = read_u8(&in);
    recalls_head_read(&in, &head);
    assert_true(in.ok);
    if (head.stream != m->stream.stream)
        m->stream = (struct stream_renewal){.gid = GID, .stream = head.stream, .flags = m->stream.flags};
    return verdict;
}

static int renew_as(struct site *s, uint64_t client, struct stream_renewal renewal)
{
    struct buf data = {0};
    stream_renewal_put(&data, &renewal);
    mount_request(s, client, (struct kv_request){.op = KV_CACHE_RENEW, .data = buf_bytes(&data)});
    buf_release(&data);
    return verdict_of(s, client);
}

static int renew(struct site *s, uint64_t client) { return renew_as(s, client, s->mounts[client].stream); }

static int acknowledge(struct site *s, uint64_t client)
{
    s->mounts[client].stream.acked = s->mounts[client].newest_recall;
    return renew(s, client);
}

static void begin_caching(struct site *s, uint64_t client, uint8_t flags)
{
    s->mounts[client].stream = (struct stream_renewal){.gid = GID, .flags = flags};
    assert_int_equal(renew(s, client), STREAM_UNCONFIRMED);
    assert_int_equal(renew(s, client), STREAM_CONFIRMED);
}

static void alice_renews_for(struct site *s, uint64_t us)
{
    for (uint64_t step_us; us; us -= step_us) {
        step_us = MIN(us, READ_LEASE_RENEW_US);
        site_wait(s, step_us);
        assert_int_equal(renew(s, ALICE), STREAM_CONFIRMED);
    }
}

static struct kv_request request_of(enum kv_op op, const char *key)
{
    return (struct kv_request){.op = op,
                               .key = bytes_str(key),
                               .shard = kv_key_shard(bytes_str(key), SHARDS),
                               .mode = 0644};
}

static enum rgkv_err leased(struct site *s, uint64_t client, struct kv_request q, struct lease_request lease)
{
    struct buf data = {0};
    lease.stream = lease.stream ? lease.stream : s->mounts[client].stream.stream;
    lease_request_put(&data, &lease);
    q.lease = buf_bytes(&data);
    mount_submit(s, client, q);
    buf_release(&data); /* The node has only borrowed it. */
    site_settle(s);
    return s->mounts[client].err;
}

static bool has_fact(const struct site *s, uint64_t client, enum fact_kind kind, uint64_t key)
{
    struct reader in = reader_of(buf_bytes(&s->mounts[client].facts));
    struct facts_head head;
    if (!in.rest.len)
        return false;
    facts_head_read(&in, &head);
    assert_true(head.gid == GID && head.stream == s->mounts[client].stream.stream);
    for (struct fact f; in.rest.len;) {
        fact_read(&in, &f);
        assert_true(in.ok);
        if (f.kind == kind && f.key == key)
            return true;
    }
    return false;
}

static bool gets_lease(struct site *s, uint64_t client, struct test_file f)
{
    assert_int_equal(leased(s, client, request_of(KV_STAT, f.key), (struct lease_request){0}), RGKV_OK);
    return has_fact(s, client, FACT_ATTR, f.ino);
}

static enum rgkv_err bob_writes(struct site *s, const char *key)
{
    return mount_request(s, BOB, request_of(KV_PUT, key));
}

struct tree {
    struct test_file dir, file;
};

/* Alice has leases on d and d/f. */
static struct tree cached_tree(struct site *s, uint8_t flags)
{
    struct tree t = {.dir = mount_create(s, KV_MKDIR, "d")};
    t.file = mount_create(s, KV_PUT, "d/f");
    begin_caching(s, ALICE, flags);
    assert_true(gets_lease(s, ALICE, t.file));
    return t;
}

static const char *name_in_other_shard(uint32_t shard)
{
    static char name[2] = "a";
    while (kv_key_shard(bytes_str(name), SHARDS) == shard)
        name[0]++;
    return name;
}

static bool is_listed(struct site *s, uint64_t client) { return kv_lease_holder(site_replica(s)->kv, client); }

static void assert_bob_is_answered_after(struct site *s, uint64_t us)
{
    site_wait(s, us - 1);
    assert_int_equal(s->mounts[BOB].err, NO_REPLY);
    site_wait(s, 1);
    assert_int_equal(s->mounts[BOB].err, RGKV_OK);
}

/* ---- streams ---- */

static void the_first_confirmation_waits_until_the_client_is_listed(void **state)
{
    struct site *s = *state;
    struct test_file f = mount_create(s, KV_PUT, "f");
    s->mounts[ALICE].stream.gid = GID;
    assert_int_equal(renew(s, ALICE), STREAM_UNCONFIRMED);
    assert_false(is_listed(s, ALICE) || gets_lease(s, ALICE, f));
    s->holds_entries = true;
    assert_int_equal(renew(s, ALICE), NO_VERDICT);
    s->holds_entries = false;
    site_settle(s);
    assert_true(verdict_of(s, ALICE) == STREAM_CONFIRMED && is_listed(s, ALICE) && gets_lease(s, ALICE, f));
    assert_int_equal(site_metric(s, CTRL_METRIC_LEASE_STREAMS), 1);
}

static void a_renewal_waits_for_a_read_round_and_logs_nothing(void **state)
{
    struct site *s = *state;
    site_wait(s, 2 * STREAM_SILENCE_US); /* New shards log one KV_CLOCK. */
    begin_caching(s, ALICE, 0);
    uint64_t applied = site_replica(s)->applied.index;
    s->holds_rounds = true;
    assert_int_equal(renew_as(s, ALICE, (struct stream_renewal){GID, 5}), NO_VERDICT);
    assert_int_equal(renew_as(s, ALICE, (struct stream_renewal){GID, 5, .flags = STREAM_ABANDON}), NO_VERDICT);
    assert_int_equal(renew(s, ALICE), NO_VERDICT);
    s->holds_rounds = false;
    site_settle(s);
    alice_renews_for(s, 2 * STREAM_SILENCE_US);
    assert_true(is_listed(s, ALICE) && site_replica(s)->applied.index == applied);
}

static void requests_of_another_stream_change_no_lease(void **state)
{
    struct site *s = *state;
    struct tree t = cached_tree(s, 0);
    struct stream_renewal own = s->mounts[ALICE].stream;
    assert_int_equal(renew_as(s, ALICE, (struct stream_renewal){GID, 5}), STREAM_UNCONFIRMED);
    assert_int_equal(renew_as(s, ALICE, (struct stream_renewal){GID, 5, .flags = STREAM_ABANDON}), STREAM_NONE);
    assert_int_equal(renew_as(s, ALICE, (struct stream_renewal){GID + 1, own.stream}), STREAM_NONE);
    assert_int_equal(renew_as(s, ALICE, (struct stream_renewal){GID, own.stream, .flags = STREAM_KERNEL}), STREAM_NONE);
    struct lease_request old = {.stream = 5, .n_suspended = 1, .suspended = {t.file.ino}};
    assert_int_equal(leased(s, ALICE, request_of(KV_STAT, "d/f"), old), RGKV_OK);
    assert_int_equal(s->mounts[ALICE].facts.len, 0);
    assert_int_equal(leased(s, ALICE, request_of(KV_PUT, "d/f"), old), NO_REPLY);
    assert_int_equal(s->mounts[ALICE].recall.key, t.file.ino);
}

static void an_abandoned_stream_delays_nobody_and_is_unlisted(void **state)
{
    struct site *s = *state;
    cached_tree(s, 0);
    assert_int_equal(bob_writes(s, "d/f"), NO_REPLY);
    s->mounts[ALICE].stream.flags = STREAM_ABANDON;
    assert_int_equal(renew(s, ALICE), STREAM_NONE);
    assert_true(s->mounts[BOB].err == RGKV_OK && site_metric(s, CTRL_METRIC_READ_LEASES) == 0);
    site_wait(s, READ_LEASE_RENEW_US);
    assert_true(!is_listed(s, ALICE) && site_replica(s)->streams.n == 0);
    site_reelect(s);
    assert_int_equal(bob_writes(s, "d/f"), RGKV_OK);
}

static void a_client_that_returns_while_it_is_being_unlisted_is_listed_again_first(void **state)
{
    struct site *s = *state;
    begin_caching(s, ALICE, 0);
    s->holds_entries = true;
    site_wait(s, STREAM_SILENCE_US + READ_LEASE_RENEW_US);
    assert_int_equal(renew(s, ALICE), STREAM_UNCONFIRMED);
    assert_true(is_listed(s, ALICE) && renew(s, ALICE) == NO_VERDICT);
    s->holds_entries = false;
    site_settle(s);
    assert_true(verdict_of(s, ALICE) == STREAM_CONFIRMED && is_listed(s, ALICE));
}

static void a_lapsed_stream_resumes_unless_a_change_has_ended_it(void **state)
{
    struct site *s = *state;
    cached_tree(s, 0);
    site_wait(s, TERM_US);
    assert_int_equal(renew(s, ALICE), STREAM_CONFIRMED);
    site_wait(s, TERM_US);
    assert_int_equal(bob_writes(s, "d/f"), RGKV_OK);
    assert_int_equal(renew(s, ALICE), STREAM_UNCONFIRMED);
}

/* ---- recalls ---- */

static void a_change_and_later_reads_wait_for_the_acknowledgement(void **state)
{
    struct site *s = *state;
    struct tree t = cached_tree(s, 0);
    assert_int_equal(bob_writes(s, "d/f"), NO_REPLY);
    assert_true(s->mounts[ALICE].recall.kind == RECALL_KEY && s->mounts[ALICE].recall.key == t.file.ino);
    assert_int_equal(mount_request(s, CAROL, request_of(KV_STAT, "d/f")), NO_REPLY);
    assert_int_equal(renew(s, ALICE), STREAM_UNCONFIRMED);
    assert_true(s->mounts[ALICE].data.len > 25 && s->mounts[BOB].err == NO_REPLY);
    s->holds_rounds = true;
    acknowledge(s, ALICE);
    assert_true(s->mounts[BOB].err == RGKV_OK && s->mounts[CAROL].err == RGKV_OK);
    assert_true(site_metric(s, CTRL_METRIC_RECALLS) == 1 && site_metric(s, CTRL_METRIC_RECALLS_LAPSED) == 0);
}

static void other_shards_and_the_time_do_not_wait_but_reads_of_all_shards_do(void **state)
{
    struct site *s = *state;
    struct tree t = cached_tree(s, 0);
    const char *other = name_in_other_shard(t.dir.shard);
    bob_writes(s, "d/f");
    mount_create(s, KV_PUT, other);
    assert_int_equal(mount_request(s, CAROL, request_of(KV_STAT, other)), RGKV_OK);
    assert_int_equal(mount_request(s, CAROL, (struct kv_request){.op = KV_TIME, .shard = t.dir.shard}), RGKV_OK);
    struct kv_request root = {.op = KV_LIST, .flags = KV_ALL_SHARDS, .shard = (t.dir.shard + 1) % SHARDS};
    assert_int_equal(mount_request(s, CAROL, root), NO_REPLY);
}

static void a_duplicate_waits_like_the_first_copy(void **state)
{
    struct site *s = *state;
    struct tree t = cached_tree(s, 0);
    bob_writes(s, "d/f");
    s->mounts[BOB].seq[t.file.shard]--;
    assert_int_equal(bob_writes(s, "d/f"), NO_REPLY);
}

static void a_reply_does_not_wait_for_later_recalls(void **state)
{
    struct site *s = *state;
    cached_tree(s, 0);
    bob_writes(s, "d/f");
    uint64_t first = s->mounts[ALICE].newest_recall;
    assert_int_equal(mount_request(s, CAROL, request_of(KV_STAT, "d/f")), NO_REPLY);
    bob_writes(s, "d/new");
    s->mounts[ALICE].stream.acked = first;
    assert_int_equal(renew(s, ALICE), STREAM_UNCONFIRMED);
    assert_int_equal(s->mounts[CAROL].err, RGKV_OK);
}

static void a_mount_that_does_not_acknowledge_delays_a_writer_once(void **state)
{
    struct site *s = *state;
    cached_tree(s, 0);
    bob_writes(s, "d/f");
    site_wait(s, READ_LEASE_RENEW_US);
    assert_int_equal(renew(s, ALICE), STREAM_UNCONFIRMED);
    assert_bob_is_answered_after(s, TERM_US - READ_LEASE_RENEW_US);
    assert_int_equal(bob_writes(s, "d/new"), RGKV_OK);
    assert_int_equal(site_metric(s, CTRL_METRIC_RECALLS_LAPSED), 1);
}

static void a_lock_is_not_granted_while_its_shard_has_a_recall(void **state)
{
    struct site *s = *state;
    struct tree t = cached_tree(s, 0);
    mount_lock(s, BOB, t.file);
    mount_lock(s, CAROL, t.file);
    bob_writes(s, "d/f");
    struct buf data = {0};
    lock_target_put(&data, &(struct lock_target){.client = BOB, .token = s->mounts[BOB].status.token});
    mount_request(s, BOB, (struct kv_request){.op = KV_LOCK_CLOSE, .shard = t.file.shard, .data = buf_bytes(&data)});
    buf_release(&data);
    assert_int_equal(mount_renew(s, CAROL), SESSION_CONFIRMED);
    assert_true(s->mounts[CAROL].data.len == 1 && s->mounts[CAROL].notices == 0);
    acknowledge(s, ALICE);
    assert_int_equal(s->mounts[CAROL].status.wants[0].state, WANT_GRANTED);
}

static void a_rename_reaches_its_target_shard_after_the_recall(void **state)
{
    struct site *s = *state;
    struct tree t = cached_tree(s, 0);
    struct kv_request q = request_of(KV_RENAME, "d/f");
    q.key2 = bytes_str(name_in_other_shard(t.dir.shard));
    mount_request(s, BOB, q);
    site_wait(s, 10 * TICK_US);
    assert_int_equal(s->w.lands[GID], 0);
    acknowledge(s, ALICE);
    assert_int_equal(s->w.lands[GID], 1);
}

/* ---- grants ---- */

/* Recalls Alice's lease on the file, and checks how long she then gets no new one. */
static void assert_pause_after_recall(struct site *s, const struct tree *t, uint64_t pause_us)
{
    const uint64_t precision_us = 100000;
    assert_int_equal(bob_writes(s, "d/f"), NO_REPLY);
    acknowledge(s, ALICE);
    alice_renews_for(s, pause_us - precision_us);
    assert_false(gets_lease(s, ALICE, t->file));
    assert_true(has_fact(s, ALICE, FACT_NAME, t->dir.ino));
    assert_int_equal(bob_writes(s, "d/f"), RGKV_OK);
    alice_renews_for(s, precision_us);
    assert_true(gets_lease(s, ALICE, t->file));
}

static void a_key_is_not_leased_for_long_only_while_it_keeps_changing(void **state)
{
    struct site *s = *state;
    struct tree t = cached_tree(s, 0);
    assert_pause_after_recall(s, &t, FIRST_COOLING_US);
    assert_pause_after_recall(s, &t, COOLING_US);
    assert_pause_after_recall(s, &t, COOLING_US);
    alice_renews_for(s, 1000000);
    assert_pause_after_recall(s, &t, FIRST_COOLING_US);
}

static void a_listing_of_the_root_leases_each_name_in_its_own_shard(void **state)
{
    struct site *s = *state;
    const struct test_file f = mount_create(s, KV_PUT, name_in_other_shard(0));
    const struct kv_request list = {.op = KV_LIST, .flags = KV_ALL_SHARDS};
    begin_caching(s, ALICE, 0);
    assert_int_equal(leased(s, ALICE, list, (struct lease_request){0}), RGKV_OK);
    assert_true(has_fact(s, ALICE, FACT_SHARD, f.shard) && has_fact(s, ALICE, FACT_ATTR, f.ino));
    assert_int_equal(bob_writes(s, f.key), NO_REPLY);
    assert_true(s->mounts[ALICE].recall.key == f.ino);
}

static void a_storm_of_recalls_ends_the_leases_in_its_shard(void **state)
{
    struct site *s = *state;
    struct tree t = cached_tree(s, 0);
    struct test_file other = mount_create(s, KV_PUT, name_in_other_shard(t.dir.shard));
    for (unsigned i = 0; i < STORM_CONFLICTS; i++) {
        char key[16];
        snprintf(key, sizeof(key), "d/%u", i);
        assert_int_not_equal(s->mounts[ALICE].recall.kind, RECALL_SHARD);
        leased(s, ALICE, request_of(KV_PUT, key), (struct lease_request){.n_suspended = 1, .suspended = {t.dir.ino}});
        assert_int_equal(bob_writes(s, key), NO_REPLY);
        acknowledge(s, ALICE);
    }
    assert_true(s->mounts[ALICE].recall.kind == RECALL_SHARD && s->mounts[ALICE].recall.shard == t.dir.shard);
    assert_true(!gets_lease(s, ALICE, t.file) && gets_lease(s, ALICE, other));
    assert_int_equal(bob_writes(s, "d/f"), RGKV_OK);
    alice_renews_for(s, COOLING_US);
    assert_true(gets_lease(s, ALICE, t.file));
}

/* ---- slow readers ---- */

#define N_FILES 60u

static void create_files(struct site *s, const char *prefix, struct test_file ret_files[N_FILES])
{
    static char keys[N_FILES][16];
    for (unsigned i = 0; i < N_FILES; i++) {
        snprintf(keys[i], sizeof(keys[i]), "%s%u", prefix, i);
        ret_files[i] = mount_create(s, KV_PUT, keys[i]);
    }
}

static unsigned alice_lists(struct site *s, const struct test_file files[N_FILES])
{
    unsigned n_leased = 0;
    if (renew(s, ALICE) != STREAM_CONFIRMED) /* Her stream has lapsed. */
        assert_int_equal(renew(s, ALICE), STREAM_CONFIRMED);
    for (unsigned i = 0; i < N_FILES; i++)
        n_leased += gets_lease(s, ALICE, files[i]);
    return n_leased;
}

/* Returns true if the write had to wait for Alice. */
static bool bob_waits(struct site *s, struct test_file f, uint64_t round_trip_us)
{
    if (bob_writes(s, f.key) != NO_REPLY)
        return false;
    site_wait(s, round_trip_us);
    acknowledge(s, ALICE);
    assert_int_equal(s->mounts[BOB].err, RGKV_OK);
    return true;
}

static unsigned count_waits(struct site *s, const char *prefix, uint64_t round_trip_us)
{
    struct test_file files[N_FILES];
    unsigned n_waits = 0;
    create_files(s, prefix, files);
    assert_int_equal(alice_lists(s, files), N_FILES);
    for (unsigned i = 0; i < N_FILES; i++)
        n_waits += bob_waits(s, files[i], round_trip_us);
    return n_waits;
}

static void a_slow_reader_costs_a_few_recalls_at_any_distance(void **state)
{
    static const struct {
        const char *dir, *prefix;
        uint64_t round_trip_us;
        unsigned n_waits;
    } cases[] = {{"a", "a/", 70000, 7}, {"b", "b/", 200000, 3}, {"c", "c/", 900000, 3}};
    struct site *s = *state;
    begin_caching(s, ALICE, 0);
    for (unsigned i = 0; i < ARRAY_LEN(cases); i++) {
        mount_create(s, KV_MKDIR, cases[i].dir);
        assert_int_equal(count_waits(s, cases[i].prefix, cases[i].round_trip_us), cases[i].n_waits);
        alice_renews_for(s, 2 * SLOW_BLOCK_US_MIN);
    }
}

static void a_slow_reader_of_many_shards_loses_all_its_leases(void **state)
{
    struct site *s = *state;
    begin_caching(s, ALICE, 0);
    assert_int_equal(count_waits(s, "f", 200000), 4);
    assert_int_equal(s->mounts[ALICE].recall.kind, RECALL_ALL);
}

static void a_slow_reader_keeps_its_other_shards_and_caches_again_later(void **state)
{
    struct site *s = *state;
    struct test_file dir = mount_create(s, KV_MKDIR, "d"), same = mount_create(s, KV_PUT, "d/f");
    struct test_file other = mount_create(s, KV_PUT, name_in_other_shard(dir.shard));
    begin_caching(s, ALICE, 0);
    count_waits(s, "d/", 200000);
    assert_true(!gets_lease(s, ALICE, same) && gets_lease(s, ALICE, other));
    alice_renews_for(s, SLOW_BLOCK_US_MIN);
    assert_true(gets_lease(s, ALICE, same));
}

static void a_near_reader_keeps_its_leases_after_one_stall(void **state)
{
    struct site *s = *state;
    struct test_file files[N_FILES];
    create_files(s, "f", files);
    begin_caching(s, ALICE, 0);
    alice_lists(s, files);
    for (unsigned i = 0; i < N_FILES; i++) {
        assert_true(bob_waits(s, files[i], i == 0 ? 900000 : RECALL_FREE_US));
        alice_renews_for(s, 100000);
    }
}

/* Bob writes two files a second for two minutes, and Alice lists before each write. */
static unsigned count_waits_for_relisting(struct site *s, uint64_t round_trip_us)
{
    struct test_file files[N_FILES];
    unsigned n_waits = 0;
    mount_create(s, KV_MKDIR, "d");
    create_files(s, "d/", files);
    begin_caching(s, ALICE, 0);
    for (unsigned i = 0; i < 4 * N_FILES; i++) {
        alice_lists(s, files);
        n_waits += bob_waits(s, files[i % N_FILES], round_trip_us);
        site_wait(s, 500000);
    }
    return n_waits;
}

static void a_slow_reader_that_lists_again_and_again_is_blocked_for_longer(void **state)
{
    assert_in_range(count_waits_for_relisting(*state, 200000), 3, 12);
}

static void a_reader_whose_stream_lapses_at_each_recall_is_blocked_too(void **state)
{
    assert_in_range(count_waits_for_relisting(*state, TERM_US), 3, 12);
}

static void the_name_of_the_key_list_is_not_leased(void **state)
{
    struct site *s = *state;
    struct test_file f = mount_create(s, KV_PUT, KEY_LIST_FILE);
    begin_caching(s, ALICE, 0);
    assert_false(gets_lease(s, ALICE, f));
}

static void the_largest_stream_gives_way_when_the_leases_are_too_many(void **state)
{
    struct site *s = *state;
    struct tree t = cached_tree(s, 0);
    struct replica *r = site_replica(s);
    begin_caching(s, CAROL, 0);
    for (uint64_t key = 2; r->streams.n_leases < READ_LEASES_MAX; key += 2)
        streams_add_lease(r, &streams_find(&r->streams, ALICE)->stream, 0, key);
    assert_int_equal(leased(s, CAROL, request_of(KV_STAT, "d/f"), (struct lease_request){0}), NO_REPLY);
    assert_int_equal(s->mounts[ALICE].recall.kind, RECALL_ALL);
    acknowledge(s, ALICE);
    assert_true(has_fact(s, CAROL, FACT_ATTR, t.file.ino) && r->streams.n_leases < 10);
}

/* ---- a client's own changes ---- */

static void an_own_change_updates_the_suspended_leases(void **state)
{
    struct site *s = *state;
    struct tree t = cached_tree(s, 0);
    struct lease_request lease = {.n_suspended = 3, .suspended = {t.dir.ino, t.file.ino, 77}};
    assert_int_equal(leased(s, ALICE, request_of(KV_PUT, "d/f"), lease), RGKV_OK);
    assert_true(has_fact(s, ALICE, FACT_ATTR, t.file.ino) && has_fact(s, ALICE, FACT_UNCHANGED, t.dir.ino));
    assert_false(has_fact(s, ALICE, FACT_UNCHANGED, t.file.ino) || has_fact(s, ALICE, FACT_UNCHANGED, 77));
    s->mounts[ALICE].seq[t.file.shard]--;
    assert_int_equal(leased(s, ALICE, request_of(KV_PUT, "d/f"), lease), RGKV_OK);
    assert_int_equal(s->mounts[ALICE].facts.len, 0);
    assert_int_equal(leased(s, ALICE, request_of(KV_MKDIR, "d/f"), lease), RGKV_EXISTS);
    assert_true(has_fact(s, ALICE, FACT_UNCHANGED, t.file.ino) && s->mounts[ALICE].newest_recall == 0);
    assert_int_equal(bob_writes(s, "d/f"), NO_REPLY);
}

static void a_new_directory_is_leased_to_its_creator(void **state)
{
    struct site *s = *state;
    struct tree t = cached_tree(s, 0);
    struct lease_request lease = {.n_suspended = 1, .suspended = {t.dir.ino}};
    assert_int_equal(leased(s, ALICE, request_of(KV_MKDIR, "d/sub"), lease), RGKV_OK);
    uint64_t ino = s->mounts[ALICE].attr.ino;
    assert_true(has_fact(s, ALICE, FACT_NAME, t.dir.ino) && has_fact(s, ALICE, FACT_LAST_PAGE, ino));
    assert_true(bob_writes(s, "d/sub/f") == NO_REPLY && s->mounts[ALICE].recall.key == ino);
}

static void an_own_change_recalls_what_it_has_not_suspended(void **state)
{
    struct site *s = *state;
    struct tree t = cached_tree(s, 0);
    assert_int_equal(leased(s, ALICE, request_of(KV_PUT, "d/f"), (struct lease_request){0}), NO_REPLY);
    assert_int_equal(s->mounts[ALICE].recall.key, t.file.ino);
    acknowledge(s, ALICE);
    assert_true(gets_lease(s, ALICE, t.file));
}

/* ---- kernel timeouts ---- */

static void a_kernel_hears_of_each_name_of_a_recalled_directory_for_a_while(void **state)
{
    struct site *s = *state;
    struct tree t = cached_tree(s, STREAM_KERNEL);
    static const char *const keys[] = {"d/a", "d/b"};
    for (unsigned i = 0; i < ARRAY_LEN(keys); i++) {
        s->mounts[ALICE].recall.kind = 0;
        assert_int_equal(bob_writes(s, keys[i]), NO_REPLY);
        assert_true(s->mounts[ALICE].recall.kind == RECALL_NAME && s->mounts[ALICE].recall.key == t.dir.ino);
        acknowledge(s, ALICE);
        alice_renews_for(s, 2 * READ_LEASE_US);
    }
    assert_int_equal(bob_writes(s, "d/c"), RGKV_OK);
    bob_writes(s, "d/f");
    assert_bob_is_answered_after(s, KERNEL_TERM_US);
}

/* ---- a change of leader, and a move ---- */

static void a_deposed_leader_gives_no_result_and_recalls_everything(void **state)
{
    struct site *s = *state;
    cached_tree(s, 0);
    bob_writes(s, "d/f");
    mount_request(s, CAROL, request_of(KV_STAT, "d/f"));
    other_says(&s->w, (struct raft_message){.kind = RAFT_HEARTBEAT, .term = 9});
    assert_true(s->mounts[BOB].err == RGKV_UNKNOWN && s->mounts[CAROL].err == RGKV_NOT_LEADER);
    assert_int_equal(s->mounts[ALICE].recall.kind, RECALL_ALL);
}

static void a_follower_gives_no_result_for_an_entry_of_its_own(void **state)
{
    struct site *s = *state;
    struct raft_status raft;
    cached_tree(s, 0);
    s->holds_entries = true;
    bob_writes(s, "d/f");
    raft_status(site_replica(s)->raft, &raft);
    other_says(&s->w, (struct raft_message){.kind = RAFT_APPEND,
                                            .term = 9,
                                            .log_index = raft.last_index,
                                            .log_term = raft.term,
                                            .commit = raft.last_index});
    assert_int_equal(s->mounts[BOB].err, RGKV_UNKNOWN);
}

static void a_new_leader_waits_until_each_holder_has_named_its_stream(void **state)
{
    struct site *s = *state;
    cached_tree(s, 0);
    begin_caching(s, CAROL, 0);
    site_reelect(s);
    assert_int_equal(bob_writes(s, "d/f"), NO_REPLY);
    begin_caching(s, CAROL, 0);
    assert_int_equal(renew(s, ALICE), STREAM_UNCONFIRMED);
    assert_int_equal(s->mounts[BOB].err, NO_REPLY);
    s->holds_rounds = true;
    renew(s, ALICE);
    assert_int_equal(s->mounts[BOB].err, RGKV_OK);
}

static void a_new_leader_waits_once_for_a_dead_holder(void **state)
{
    struct site *s = *state;
    cached_tree(s, STREAM_KERNEL);
    site_reelect(s);
    bob_writes(s, "d/f");
    assert_bob_is_answered_after(s, KERNEL_TERM_US);
    site_reelect(s);
    assert_int_equal(bob_writes(s, "d/f"), RGKV_OK);
}

static void a_shard_is_frozen_when_its_leases_have_ended(void **state)
{
    struct site *s = *state;
    struct tree t = cached_tree(s, 0);
    site_take_view(s, (struct ctrl_shard){.holder = GID, .target = GID + 1, .epoch = 2});
    struct msg pull = {.kind = MSG_PULL,
                       .id = 1,
                       .cluster = CLUSTER,
                       .pull = {.gid = GID, .incarnation = 1, .shard = t.dir.shard, .epoch = 2}};
    receive(&s->w, &pull);
    site_settle(s);
    assert_int_equal(s->mounts[ALICE].recall.kind, RECALL_SHARD);
    assert_int_equal(status_of(&s->w, t.dir.shard).state, KV_SERVING);
    s->holds_entries = true;
    acknowledge(s, ALICE);
    assert_false(gets_lease(s, ALICE, t.file));
    s->holds_entries = false;
    site_settle(s);
    assert_int_equal(status_of(&s->w, t.dir.shard).state, KV_FROZEN);
}

/* ---- the set ---- */

static void a_set_of_leases_agrees_with_an_array(void **state)
{
    static bool has[SHARDS][300];
    struct lease_set set = {0};
    struct prng prng;
    prng_init(&prng, 1);
    for (unsigned step = 0; step < 200000; step++) {
        uint32_t shard = (uint32_t)prng_below(&prng, SHARDS);
        uint64_t key = prng_between(&prng, 1, ARRAY_LEN(has[0]) - 1);
        struct lease_slot *slot = lease_set_find(&set, shard, key);
        assert_int_equal(slot != NULL, has[shard][key]);
        has[shard][key] = prng_chance(&prng, 2, 3);
        if (has[shard][key])
            lease_set_add(&set, shard, key);
        else if (slot)
            lease_set_remove(&set, slot);
        if (prng_chance(&prng, 1, 2000)) {
            lease_set_remove_shard(&set, shard);
            memset(has[shard], 0, sizeof(has[shard]));
        }
    }
    lease_set_release(&set);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, site_setup, site_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_first_confirmation_waits_until_the_client_is_listed),
        TEST(a_renewal_waits_for_a_read_round_and_logs_nothing),
        TEST(requests_of_another_stream_change_no_lease),
        TEST(an_abandoned_stream_delays_nobody_and_is_unlisted),
        TEST(a_client_that_returns_while_it_is_being_unlisted_is_listed_again_first),
        TEST(a_lapsed_stream_resumes_unless_a_change_has_ended_it),
        TEST(a_change_and_later_reads_wait_for_the_acknowledgement),
        TEST(other_shards_and_the_time_do_not_wait_but_reads_of_all_shards_do),
        TEST(a_duplicate_waits_like_the_first_copy),
        TEST(a_reply_does_not_wait_for_later_recalls),
        TEST(a_mount_that_does_not_acknowledge_delays_a_writer_once),
        TEST(a_lock_is_not_granted_while_its_shard_has_a_recall),
        TEST(a_rename_reaches_its_target_shard_after_the_recall),
        TEST(a_key_is_not_leased_for_long_only_while_it_keeps_changing),
        TEST(a_listing_of_the_root_leases_each_name_in_its_own_shard),
        TEST(a_storm_of_recalls_ends_the_leases_in_its_shard),
        TEST(a_slow_reader_costs_a_few_recalls_at_any_distance),
        TEST(a_slow_reader_of_many_shards_loses_all_its_leases),
        TEST(a_slow_reader_keeps_its_other_shards_and_caches_again_later),
        TEST(a_near_reader_keeps_its_leases_after_one_stall),
        TEST(a_slow_reader_that_lists_again_and_again_is_blocked_for_longer),
        TEST(a_reader_whose_stream_lapses_at_each_recall_is_blocked_too),
        TEST(the_name_of_the_key_list_is_not_leased),
        TEST(the_largest_stream_gives_way_when_the_leases_are_too_many),
        TEST(an_own_change_updates_the_suspended_leases),
        TEST(a_new_directory_is_leased_to_its_creator),
        TEST(an_own_change_recalls_what_it_has_not_suspended),
        TEST(a_kernel_hears_of_each_name_of_a_recalled_directory_for_a_while),
        TEST(a_deposed_leader_gives_no_result_and_recalls_everything),
        TEST(a_follower_gives_no_result_for_an_entry_of_its_own),
        TEST(a_new_leader_waits_until_each_holder_has_named_its_stream),
        TEST(a_new_leader_waits_once_for_a_dead_holder),
        TEST(a_shard_is_frozen_when_its_leases_have_ended),
        TEST(a_set_of_leases_agrees_with_an_array),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
