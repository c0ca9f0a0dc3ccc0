/* A node whose disk has to be asked for rows: who wants them waits, and nobody else. */
#include "rows/fetched.h"
#include "rows/rows.h"
#include "tests/unit/kv_save.h"
#include "tests/unit/node_outside.h"

#include <stdio.h>

static struct msg request(enum kv_op op, uint64_t id, const char *name, uint64_t seq)
{
    const struct bytes key = bytes_str(name);
    return (struct msg){.kind = MSG_KV_REQUEST, .id = id, .cluster = CLUSTER, .kv_request = {.gid = 3, .request = {
        .op = op, .client = seq ? 1 : 0, .seq = seq, .floor = seq, .shard = kv_key_shard(key, 4), .key = key, .mode = 0644,
        .length = DATA_BYTES_MAX}}};
}

static void ask(struct outside *w, enum kv_op op, uint64_t id, const char *name, uint64_t seq)
{
    struct msg m = request(op, id, name, seq);
    if (!kv_op_reads(op))
        m.kv_request.request.length = 0;
    receive(w, &m);
}

/* Its value's rows are in the table, which has none of them at hand. */
static struct outside with_cold_value(void)
{
    struct outside w = with_large_value();
    assert_int_equal(kv_save(w.n->replicas[0]->kv), RGKV_OK);
    table_mem_cold(w.tables[0], 1);
    w.reads_hang = true;
    return w;
}

static void rows_are_there(struct outside *w)
{
    step(w, (struct node_input){.kind = NODE_PREFETCHED, .replica = 1, .number = w->warm, .fetched = &(struct buf){0}});
    collect(w);
}

static void a_read_of_cold_rows_waits_for_them_and_others_do_not(void **state)
{
    struct outside w = with_cold_value();
    ask(&w, KV_GET, 3, "k", 0);
    assert_int_equal(w.n_answers[3], 0);
    assert_int_equal(w.asked[NODE_PREFETCH], 1);
    ask(&w, KV_STAT, 4, "k", 0); /* the row is in the machine's own cache */
    assert_int_equal(w.n_answers[4], 1);
    assert_int_equal(w.n_answers[3], 0);
    table_mem_cold(w.tables[0], 0);
    rows_are_there(&w);
    assert_true(w.n_answers[3] == 1 && w.answers[3] == RGKV_OK);
    assert_true(w.replies_bytes > DATA_BYTES_MAX);
    stop(&w);
}

static void rows_that_no_cache_keeps_are_read_all_the_same(void **state)
{
    struct outside w = with_cold_value();
    ask(&w, KV_GET, 3, "k", 0);
    unsigned rounds = 0;
    for (; w.n_answers[3] == 0 && rounds < 10; rounds++)
        rows_are_there(&w);
    assert_in_range(rounds, 1, 3);
    assert_int_equal(w.answers[3], RGKV_OK);
    stop(&w);
}

static unsigned data_rows_read;
static enum rgkv_err count_data_rows(const struct table *t, struct bytes key, bool may_wait)
{
    data_rows_read += may_wait && row_is_data(key);
    return RGKV_OK;
}

static void the_table_gives_each_row_of_a_cold_read_once(void **state)
{
    struct outside w = with_cold_value();
    w.reads_hang = false;
    table_mem_before_read(w.tables[0], count_data_rows);
    ask(&w, KV_GET, 3, "k", 0);
    collect(&w);
    assert_true(w.n_answers[3] == 1 && w.answers[3] == RGKV_OK && w.replies_bytes > DATA_BYTES_MAX);
    assert_int_equal(data_rows_read, DATA_BYTES_MAX / VALUE_CHUNK_BYTES);
    assert_null(kv_fetched(w.n->replicas[0]->kv)->jobs);
    stop(&w);
}

static unsigned rows_until_miss;
static enum rgkv_err miss_one_row(struct table *t, struct bytes key, struct buf *out)
{
    return rows_until_miss-- == 0 ? RGKV_PENDING : table_get(t, NULL, key, out);
}

/* As on a long path, where each directory tells where the next one is. */
static void a_read_that_misses_another_row_each_time_goes_on_asking(void **state)
{
    struct outside w = with_cold_value();
    struct table_ops ops = *w.tables[0]->ops;
    ops.get_now = miss_one_row;
    w.tables[0]->ops = &ops;
    rows_until_miss = 0;
    ask(&w, KV_GET, 3, "k", 0);
    for (unsigned round = 1; round < 10; round++) {
        rows_until_miss = round;
        rows_are_there(&w);
        assert_int_equal(w.n_answers[3], 0);
    }
    rows_are_there(&w);
    assert_true(w.n_answers[3] == 1 && w.answers[3] == RGKV_OK);
    stop(&w);
}

static void an_entry_waits_for_its_rows_and_those_behind_it_for_the_entry(void **state)
{
    struct outside w = with_cold_value();
    uint64_t applied = w.n->replicas[0]->applied.index;
    ask(&w, KV_PUT, 3, "new", 1);
    ask(&w, KV_SETATTR, 4, "k", 2); /* its row is at hand */
    assert_int_equal(w.n->replicas[0]->applied.index, applied);
    assert_int_equal(w.asked[NODE_PREFETCH], 1);
    ask(&w, KV_STAT, 5, "k", 0); /* it must see what is committed */
    assert_true(w.n_answers[3] == 0 && w.n_answers[4] == 0 && w.n_answers[5] == 0);
    table_mem_cold(w.tables[0], 0);
    rows_are_there(&w);
    assert_int_equal(w.n->replicas[0]->applied.index, applied + 2);
    assert_true(w.n_answers[3] == 1 && w.n_answers[4] == 1 && w.n_answers[5] == 1);
    stop(&w);
}

static void too_much_that_waits_is_applied_whatever_the_disk_does(void **state)
{
    static uint8_t data[DATA_BYTES_MAX];
    struct outside w = with_cold_value();
    uint64_t applied = w.n->replicas[0]->applied.index;
    for (unsigned i = 0; i <= APPLY_QUEUE_BYTES_MAX / DATA_BYTES_MAX; i++) {
        struct msg m = request(KV_PUT, 3, "new", 2 + i);
        m.kv_request.request.length = 0;
        m.kv_request.request.data = bytes_of(data, sizeof(data));
        receive(&w, &m);
    }
    assert_true(w.n->replicas[0]->applied.index > applied);
    assert_true(w.n->replicas[0]->to_apply.bytes < APPLY_QUEUE_BYTES_MAX);
    stop(&w);
}

#define GROUPS 4u

/* It leads four groups alone, 3 to 6, each of which serves one shard. */
static struct outside with_four_groups(void)
{
    struct outside w = member();
    struct ctrl_shard shards[GROUPS];
    struct ctrl_group groups[GROUPS];
    for (uint32_t i = 0; i < GROUPS; i++) {
        groups[i] = group_here(3 + i, 1, 1);
        shards[i] = (struct ctrl_shard){.target = 3 + i, .epoch = 1};
        w.manifest.replicas[i] = w.manifest.replicas[0];
        w.manifest.replicas[i].gid = 3 + i;
        w.manifest.replicas[i].founding.n = 1;
    }
    w.manifest.n_replicas = GROUPS;
    start(&w);
    struct ctrl_view v = {.cluster = CLUSTER, .version = 2, .nshards = 4, .shards = shards, .n_groups = GROUPS, .groups = groups};
    answer_poll(&w, v);
    for (uint32_t i = 0; i < GROUPS; i++)
        shards[i] = (struct ctrl_shard){.holder = 3 + i, .epoch = 1};
    v.version = 3;
    answer_poll(&w, v);
    return w;
}

/* A key that is in shard i, where nothing is yet. */
static void ask_group(struct outside *w, uint32_t i, enum kv_op op, uint64_t id, uint64_t seq)
{
    char name[8];
    unsigned k = 0;
    do
        snprintf(name, sizeof name, "n%u", k++);
    while (kv_key_shard(bytes_str(name), 4) != i);
    struct msg m = request(op, id, name, seq);
    m.kv_request.gid = 3 + i;
    m.kv_request.request.length = seq ? 0 : 1;
    receive(w, &m);
}

static void entries_of_many_groups_leave_room_for_reads(void **state)
{
    struct outside w = with_four_groups();
    w.reads_hang = true;
    for (uint32_t i = 0; i < GROUPS; i++) {
        assert_int_equal(status_of(&w, 0).state, KV_SERVING);
        assert_int_equal(kv_save(w.n->replicas[i]->kv), RGKV_OK);
        table_mem_cold(w.tables[i], 1);
    }
    unsigned before = w.asked[NODE_PREFETCH];
    for (uint32_t i = 0; i < GROUPS; i++)
        ask_group(&w, i, KV_PUT, 1 + i, 1);
    assert_int_equal(w.asked[NODE_PREFETCH], before + GROUPS - 1);
    ask_group(&w, 0, KV_GET, 6, 0);
    for (uint32_t i = 0; i < GROUPS; i++)
        table_mem_cold(w.tables[i], 0);
    for (uint32_t i = 0; i < GROUPS; i++)
        assert_int_equal(w.n_answers[1 + i], 0);
    stop(&w);
}

/* The reads arrive in one turn of the loop. Their ids repeat, because the answers are counted by id. */
static void ask_together(struct outside *w, unsigned reads)
{
    for (unsigned i = 0; i < reads; i++) {
        struct msg m = request(KV_GET, 3, "k", 0);
        m.kv_request.request.offset = i % (DATA_BYTES_MAX / VALUE_CHUNK_BYTES) * VALUE_CHUNK_BYTES;
        m.kv_request.request.length = 8192;
        step(w, (struct node_input){.kind = NODE_RECEIVED, .conn = 9, .message = &m});
    }
    collect(w);
}

static void reads_that_come_together_wait_for_their_own_rows_only(void **state)
{
    struct outside w = with_cold_value();
    ask_together(&w, PREFETCH_READ_JOBS_MAX);
    assert_int_equal(w.asked[NODE_PREFETCH], PREFETCH_READ_JOBS_MAX);
    table_mem_cold(w.tables[0], 0);
    rows_are_there(&w);
    assert_int_equal(w.n_answers[3], 1);
    stop(&w);
}

static void many_reads_share_a_bounded_number_of_jobs_evenly(void **state)
{
    struct outside w = with_cold_value();
    ask_together(&w, 3 * PREFETCH_READ_JOBS_MAX);
    assert_int_equal(w.asked[NODE_PREFETCH], PREFETCH_READ_JOBS_MAX);
    ask_together(&w, 2);
    assert_int_equal(w.asked[NODE_PREFETCH], PREFETCH_READ_JOBS_MAX);
    table_mem_cold(w.tables[0], 0);
    rows_are_there(&w);
    assert_int_equal(w.n_answers[3], 3);
    assert_int_equal(w.asked[NODE_PREFETCH], PREFETCH_READ_JOBS_MAX + 1);
    stop(&w);
}

static void reads_leave_room_for_entries(void **state)
{
    struct outside w = with_cold_value();
    ask_together(&w, 2 * PREFETCH_READ_JOBS_MAX);
    ask(&w, KV_PUT, 4, "new", 1);
    assert_int_equal(w.asked[NODE_PREFETCH], PREFETCH_READ_JOBS_MAX + 1);
    stop(&w);
}

static void a_busy_group_does_not_starve_the_reads_of_another(void **state)
{
    struct outside w = with_four_groups();
    w.reads_hang = true;
    for (uint32_t i = 0; i < 2; i++) {
        assert_int_equal(kv_save(w.n->replicas[i]->kv), RGKV_OK);
        table_mem_cold(w.tables[i], 1);
    }
    unsigned before = w.asked[NODE_PREFETCH];
    for (unsigned i = 0; i < PREFETCH_READ_JOBS_MAX; i++)
        ask_group(&w, 0, KV_GET, 1, 0);
    ask_group(&w, 1, KV_GET, 2, 0);
    ask_group(&w, 0, KV_GET, 1, 0);
    assert_int_equal(w.asked[NODE_PREFETCH], before + PREFETCH_READ_JOBS_MAX);
    table_mem_cold(w.tables[0], 0);
    rows_are_there(&w);
    assert_int_equal(w.n->replicas[1]->prefetch.queues[PREFETCH_READS].in_flight, 1);
    stop(&w);
}

static void who_is_gone_is_not_waited_for(void **state)
{
    struct outside w = with_cold_value();
    ask(&w, KV_GET, 3, "k", 0);
    step(&w, (struct node_input){.kind = NODE_CONN_CLOSED, .conn = 9});
    rows_are_there(&w);
    assert_int_equal(reads_count(&w.n->replicas[0]->reads), 0);
    assert_int_equal(w.asked[NODE_PREFETCH], 1);
    stop(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_read_of_cold_rows_waits_for_them_and_others_do_not),
        cmocka_unit_test(the_table_gives_each_row_of_a_cold_read_once),
        cmocka_unit_test(rows_that_no_cache_keeps_are_read_all_the_same),
        cmocka_unit_test(a_read_that_misses_another_row_each_time_goes_on_asking),
        cmocka_unit_test(an_entry_waits_for_its_rows_and_those_behind_it_for_the_entry),
        cmocka_unit_test(too_much_that_waits_is_applied_whatever_the_disk_does),
        cmocka_unit_test(entries_of_many_groups_leave_room_for_reads),
        cmocka_unit_test(reads_that_come_together_wait_for_their_own_rows_only),
        cmocka_unit_test(many_reads_share_a_bounded_number_of_jobs_evenly),
        cmocka_unit_test(reads_leave_room_for_entries),
        cmocka_unit_test(a_busy_group_does_not_starve_the_reads_of_another),
        cmocka_unit_test(who_is_gone_is_not_waited_for),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
