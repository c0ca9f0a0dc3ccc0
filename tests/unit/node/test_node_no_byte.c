/* A leader whose disk has no free byte serves as long as it can, and reports when it has stopped (P29). */
#include "node/member/report_facts.h"
#include "tests/unit/node_site.h"

#define SECOND_US 1000000u

static bool reports_wait(struct site *s)
{
    struct arena arena = {0};
    struct ctrl_report_replica replicas[REPLICAS_MAX] = {0};
    bool waits = false;
    report_facts(s->w.n, &arena, replicas, &(struct ctrl_report){0});
    ARRAY_FOR_EACH(const struct ctrl_report_replica, r, replicas, REPLICAS_MAX)
        waits |= r->awaits_space;
    arena_release(&arena);
    return waits;
}

static enum rgkv_err request(struct site *s, uint64_t client, struct kv_request q, const char *key)
{
    q.key = bytes_str(key);
    q.shard = kv_key_shard(q.key, SHARDS);
    return mount_request(s, client, q);
}

/* The entry passes no check of the free space, like a write that a volume has accepted earlier. */
static void commit_write(struct site *s)
{
    static const uint8_t data[512 << 10];
    struct kv_request q = {.op = KV_PUT, .client = CAROL, .key = bytes_str("f"), .data = bytes_of(data, sizeof(data))};
    q.shard = kv_key_shard(q.key, SHARDS);
    q.seq = q.floor = ++s->mounts[CAROL].seq[q.shard];
    site_propose(s, (struct kv_command){.kind = KV_REQUEST, .request = q});
    site_wait(s, 1000);
}

static void fill_table(struct site *s, bool (*until)(const struct kv *k))
{
    site_replica(s)->leadership.next_us = UINT64_MAX; /* No handover, as if the other member were full, too. */
    table_mem_refuse(s->w.tables[0], true);
    for (unsigned i = 0; !site_replica(s)->save.table_full || !until(site_replica(s)->kv); i++) {
        assert_true(i < 1000);
        commit_write(s);
    }
    commit_write(s);
}

static void P29_reads_and_deletions_go_on_beside_a_full_table(void **state)
{
    struct site *s = *state;
    fill_table(s, kv_full);
    assert_int_equal(request(s, ALICE, (struct kv_request){.op = KV_STAT}, "f"), RGKV_OK);
    assert_int_equal(request(s, ALICE, (struct kv_request){.op = KV_DELETE}, "f"), RGKV_OK);
}

static void a_leader_stops_at_the_bound_of_its_memory_and_reports_that(void **state)
{
    struct site *s = *state;
    fill_table(s, kv_overfull);
    assert_int_equal(request(s, ALICE, (struct kv_request){.op = KV_STAT}, "f"), NO_REPLY);
    assert_false(reports_wait(s));
    site_wait(s, HEALTH_HANG_US + SECOND_US);
    assert_true(reports_wait(s));
    table_mem_refuse(s->w.tables[0], false);
    site_wait(s, SECOND_US);
    assert_int_equal(s->mounts[ALICE].err, RGKV_OK);
    assert_false(reports_wait(s));
}

static void a_log_that_keeps_waiting_for_space_is_reported(void **state)
{
    struct site *s = *state;
    s->w.hangs = true;
    commit_write(s);
    step(&s->w, (struct node_input){.kind = NODE_COMMITTED, .replica = 1, .err = RGKV_NO_SPACE});
    assert_false(reports_wait(s));
    site_wait(s, HEALTH_HANG_US);
    assert_true(reports_wait(s));
}

#define SITE_TEST(name) cmocka_unit_test_setup_teardown(name, site_setup, site_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        SITE_TEST(P29_reads_and_deletions_go_on_beside_a_full_table),
        SITE_TEST(a_leader_stops_at_the_bound_of_its_memory_and_reports_that),
        SITE_TEST(a_log_that_keeps_waiting_for_space_is_reported),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
