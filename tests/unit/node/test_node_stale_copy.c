/* What a node's stale copy shows: the end of a log, a shard in the middle of a move, and what it must not show. */
#include "node/stale_copy.h"
#include "tests/unit/kv_move_help.h"

#define MEMBER 5u

static const struct manifest_replica desc = {.gid = 1, .incarnation = 1, .member = MEMBER};
static const struct applied position = {10, 2, {.n = 1, .members = {{.id = MEMBER}}}};
static struct msg reply;

static enum rgkv_err add(struct stale_copy *c, struct rig *r, const struct applied *a, const struct wal_recovered *log)
{
    struct buf why = {0};
    rig_save(r);
    enum rgkv_err err = stale_copy_add(c, &desc, r->table, a, log, &why);
    assert_int_equal(why.len != 0, err != RGKV_OK);
    buf_release(&why);
    return err;
}

/* Returns the copy of a node that has these replicas. The second may be NULL. */
static struct stale_copy *copy_of(struct rig *first, struct rig *second)
{
    struct stale_copy *c = stale_copy_new(1, first->nshards);
    assert_int_equal(add(c, first, &position, &(struct wal_recovered){0}), RGKV_OK);
    if (second)
        assert_int_equal(add(c, second, &position, &(struct wal_recovered){0}), RGKV_OK);
    stale_copy_finish(c, "a:1");
    return c;
}

static enum rgkv_err serve(struct stale_copy *c, struct kv_request q)
{
    assert_true(stale_copy_serve(c, &(struct msg){.kind = MSG_KV_REQUEST, .kv_request.request = q}, &reply));
    return reply.kind == MSG_REFUSED ? reply.refused.err : reply.kv_reply.err;
}

/* Frees the copy. With `value` NULL, the read must fail because the shard is missing. */
static void assert_shows(struct stale_copy *c, const char *value)
{
    enum rgkv_err err = serve(c, (struct kv_request){.op = KV_GET, .key = bytes_str("f"), .length = 100});
    assert_int_equal(err, value ? RGKV_OK : RGKV_DAMAGED);
    if (value)
        assert_true(bytes_eq(reply.kv_reply.data, bytes_str(value)));
    else
        assert_non_null(strstr(reply.refused.why, "no copy of shard 0"));
    stale_copy_free(c);
}

static void each_step_of_a_move_shows_the_newest_whole_copy_or_an_error(void **state)
{
    struct rig *from = rig_new(1), *to = rig_new_blank(1);
    put(from, "f", "old");
    fill(from);
    assert_shows(copy_of(to, NULL), NULL);
    assert_int_equal(rig_shard(to, KV_IMPORT, 0, 2, 1), RGKV_OK);
    copy_piece(from, to, 2);
    assert_shows(copy_of(to, NULL), NULL);
    assert_shows(copy_of(to, from), "old");

    copy_rows(from, to, 2);
    assert_true(status(from).state == KV_FROZEN && status(to).state == KV_PREPARED);
    assert_shows(copy_of(from, NULL), "old");
    assert_shows(copy_of(to, NULL), "old");

    assert_int_equal(rig_shard(to, KV_ACTIVATE, 0, 2, 0), RGKV_OK);
    to->seq = from->seq; /* The session has moved with the shard. */
    put(to, "f", "new");
    assert_shows(copy_of(from, to), "new");
    assert_shows(copy_of(to, from), "new");
    assert_int_equal(rig_shard(from, KV_DROP, 0, 2, 0), RGKV_OK);
    assert_shows(copy_of(from, NULL), NULL);
    rig_free(from);
    rig_free(to);
}

static void a_move_that_was_called_off_shows_its_source(void **state)
{
    struct rig *from = rig_new(1), *to = rig_new_blank(1);
    put(from, "f", "old");
    assert_int_equal(rig_shard(to, KV_IMPORT, 0, 2, 1), RGKV_OK);
    copy_rows(from, to, 2);
    assert_int_equal(rig_shard(from, KV_THAW, 0, 3, 0), RGKV_OK);
    put(from, "f", "new");
    assert_shows(copy_of(to, from), "new");
    rig_free(from);
    rig_free(to);
}

/* The lagging replica has missed that shard 1 has moved to the other one. */
static void the_root_lists_each_shard_from_one_replica(void **state)
{
    struct rig *lagging = rig_new(2), *other = rig_new_blank(2);
    struct kv_part part;
    assert_int_equal(rig_shard(other, KV_IMPORT, 1, 2, 0), RGKV_OK);
    assert_int_equal(rig_shard(other, KV_ACTIVATE, 1, 2, 0), RGKV_OK);
    struct stale_copy *c = copy_of(lagging, other);
    assert_int_equal(serve(c, (struct kv_request){.op = KV_LIST, .flags = KV_ALL_SHARDS}), RGKV_OK);
    struct reader parts = reader_of(reply.kv_reply.data);
    assert_true(kv_part_next(&parts, &part) && part.shard == 0);
    assert_false(kv_part_next(&parts, &part));
    stale_copy_free(c);
    rig_free(lagging);
    rig_free(other);
}

static struct raft_entry entry_of(struct kv_command command)
{
    return (struct raft_entry){.kind = RAFT_COMMAND, .payload = kv_command_encode(&command)};
}

static void the_log_is_applied_in_memory_if_it_continues_the_table(void **state)
{
    struct rig *r = rig_new(1);
    put(r, "f", "old");
    const uint64_t rows = rows_hash(r);
    const struct kv_request change = {.op = KV_PUT,
                                      .key = bytes_str("f"),
                                      .data = bytes_str("new"),
                                      .client = 8,
                                      .seq = 1,
                                      .floor = 1,
                                      .born_us = r->time_us};
    struct raft_entry entries[] = {entry_of((struct kv_command){KV_COPY, .epoch = 2, .round = 1}),
                                   entry_of((struct kv_command){KV_REQUEST, .request = change}),
                                   entry_of((struct kv_command){KV_FREEZE, .epoch = 2})};
    for (uint64_t term = 1; term <= position.term; term++) {
        struct wal_recovered log = {.compacted_index = position.index, term, .entries = entries, ARRAY_LEN(entries)};
        struct stale_copy *c = stale_copy_new(1, 1);
        assert_int_equal(add(c, r, &position, &log), RGKV_OK);
        assert_int_equal(stale_copy_finish(c, "a:1"), 1);
        assert_shows(c, term == position.term ? "new" : "old");
    }
    assert_int_equal(rows_hash(r), rows);
    for (size_t i = 0; i < ARRAY_LEN(entries); i++)
        blob_unref(entries[i].payload);
    rig_free(r);
}

static void a_member_that_has_not_caught_up_shows_no_empty_shard(void **state)
{
    struct rig *r = rig_new(1);
    struct stale_copy *c = stale_copy_new(1, 1);
    assert_int_equal(add(c, r, &(struct applied){0}, &(struct wal_recovered){0}), RGKV_BUSY);
    assert_int_equal(stale_copy_finish(c, "a:1"), 0);
    assert_shows(c, NULL);
    rig_free(r);
}

static void only_reads_pass(void **state)
{
    struct rig *r = rig_new(1);
    struct stale_copy *c = copy_of(r, NULL);
    for (uint32_t op = 0; op <= KV_OP_END; op++) {
        const bool passes = serve(c, (struct kv_request){.op = (enum kv_op)op}) != RGKV_NOT_PERMITTED;
        assert_int_equal(passes, kv_op_does((enum kv_op)op, KV_DOES_READ) && op != KV_WATCH_POLL);
    }
    assert_int_equal(serve(c, (struct kv_request){.op = KV_LIST, .shard = 1}), RGKV_INVALID);
    stale_copy_free(c);
    rig_free(r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_step_of_a_move_shows_the_newest_whole_copy_or_an_error),
        cmocka_unit_test(a_move_that_was_called_off_shows_its_source),
        cmocka_unit_test(the_root_lists_each_shard_from_one_replica),
        cmocka_unit_test(the_log_is_applied_in_memory_if_it_continues_the_table),
        cmocka_unit_test(a_member_that_has_not_caught_up_shows_no_empty_shard),
        cmocka_unit_test(only_reads_pass),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
