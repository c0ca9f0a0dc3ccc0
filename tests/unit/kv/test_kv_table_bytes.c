/* The real sizes of shards. */
#include "kv/move/table_bytes.h"
#include "tests/unit/kv_snapshot_help.h"

#define FILE_BYTES (512u << 10)

static const uint8_t content[FILE_BYTES];

static uint32_t shard(void) { return kv_key_shard(bytes_str("f"), SHARDS); }

/* Returns the size of the shard of "f", and checks that all others are empty. */
static uint64_t measured(struct rig *r, uint64_t buffered_bytes)
{
    uint64_t buffered[SHARDS] = {0}, shards[SHARDS];
    struct buf sizes = {0};
    buffered[shard()] = buffered_bytes;
    table_bytes_measure(r->table, SHARDS, buffered, &sizes);
    uint64_t total = table_bytes_learn(r->kv, buf_bytes(&sizes), SHARDS, shards);
    buf_release(&sizes);
    for (uint32_t s = 0; s < SHARDS; s++)
        assert_in_range(shards[s], 0, s == shard() ? total : 0);
    return shards[shard()];
}

static void assert_one_file(struct rig *r) { assert_in_range(measured(r, 0), FILE_BYTES, FILE_BYTES * 9 / 8); }

static struct rig *with_file(void)
{
    struct rig *r = rig_new(SHARDS);
    rig_save(r);
    r->alone = true;
    assert_int_equal(put(r, "f", ""), RGKV_OK);
    assert_int_equal(append(r, "f", bytes_of(content, sizeof(content))), RGKV_OK);
    return r;
}

static void unsaved_and_buffered_rows_count_but_holes_do_not(void **state)
{
    struct rig *r = with_file();
    assert_int_equal(truncate_to(r, "f", 1u << 30), RGKV_OK);
    assert_one_file(r);
    rig_save(r);
    assert_one_file(r);
    assert_int_equal(measured(r, 1000), measured(r, 0) + 1000);
    rig_free(r);
}

static void a_shard_is_empty_once_no_snapshot_holds_its_rows(void **state)
{
    struct rig *r = with_file();
    assert_int_equal(take(r, 1), RGKV_OK);
    assert_int_equal(on(r, KV_DELETE, "f"), RGKV_OK);
    collect_all(r);
    rig_save(r);
    assert_one_file(r);
    drop(r, 1);
    collect_all(r);
    rig_save(r);
    assert_int_equal(measured(r, FILE_BYTES), 0);
    rig_free(r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(unsaved_and_buffered_rows_count_but_holes_do_not),
        cmocka_unit_test(a_shard_is_empty_once_no_snapshot_holds_its_rows),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
