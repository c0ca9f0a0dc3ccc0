/* Garbage is collected while a shard is copied (P141). */
#include "tests/unit/kv_move_help.h"

#include "kv/move/size.h"

#define EPOCH 2u
#define CHUNKS 700u /* Of a file. One command deletes fewer rows. */

static struct rig *source, *destination;

static void switch_format(struct rig *r, enum format format)
{
    assert_int_equal(rig_apply(r, &(struct kv_command){.kind = KV_FORMAT, .epoch = format}), RGKV_OK);
}

static uint64_t data_rows(struct rig *r) { return rows_of_table(r, "\0\0d", 3); }
static void let_garbage_age(struct rig *r) { r->time_us += 2 * OLD_VERSION_TTL_US; }
static void collect_once(void) { assert_int_equal(rig_apply(source, &(struct kv_command){.kind = KV_CLOCK}), RGKV_OK); }
static void collect_all(struct rig *r) { clock_to(r, r->time_us + 2 * OLD_VERSION_TTL_US); }

static void create(const char *name)
{
    static const uint8_t page[200] = {1};
    assert_int_equal(put(source, name, ""), RGKV_OK);
    for (uint64_t chunk = 0; chunk < CHUNKS; chunk++)
        assert_int_equal(patch(source, name, chunk * VALUE_CHUNK_BYTES, bytes_of(page, sizeof(page))), RGKV_OK);
}

static void begin_move(enum format of_source, enum format of_destination)
{
    source = rig_new_first(1);
    destination = rig_new_first(1);
    switch_format(source, of_source);
    switch_format(destination, of_destination);
    rig_serve_all(source);
    create("clip");
    assert_int_equal(rig_shard(destination, KV_IMPORT, 0, EPOCH, 1), RGKV_OK);
    advance(source, EPOCH, 0, BYTES_EMPTY);
    assert_int_equal(status(source).state, KV_SERVING);
}

static void copy_first_round(void)
{
    while (status(destination).import_round == 0)
        copy_piece(source, destination, EPOCH);
}

static void end_move(void)
{
    copy_rows(source, destination, EPOCH);
    assert_int_equal(rows_hash(source), rows_hash(destination));
    assert_int_equal(rig_shard(destination, KV_ACTIVATE, 0, EPOCH, 0), RGKV_OK);
}

static int free_groups(void **state)
{
    rig_free(source);
    rig_free(destination);
    return 0;
}

static void a_deletion_frees_the_source_at_once_and_reaches_the_destination(void **state)
{
    begin_move(FORMAT_NEWEST, FORMAT_NEWEST);
    copy_first_round();
    assert_true(data_rows(destination) >= CHUNKS);
    on(source, KV_DELETE, "clip");
    for (let_garbage_age(source); kv_clock_due(source->kv, source->time_us, 0); collect_once()) {
        rig_reopen(source);
        rig_reopen(destination);
    }
    assert_int_equal(data_rows(source), 0);
    end_move();
}

static void a_truncation_frees_its_rows_and_spares_later_writes(void **state)
{
    begin_move(FORMAT_NEWEST, FORMAT_NEWEST);
    copy_first_round();
    truncate_to(source, "clip", VALUE_CHUNK_BYTES);
    patch(source, "clip", 600ULL * VALUE_CHUNK_BYTES, bytes_str("later"));
    collect_all(source);
    assert_in_range(data_rows(source), 2, CHUNKS / 10);
    end_move();
    assert_int_equal(get_at(destination, "clip", version_of(destination, "clip"), 600ULL * VALUE_CHUNK_BYTES, 5),
                     RGKV_OK);
    assert_true(bytes_eq(destination->reply.data, bytes_str("later")));
}

static void the_destination_or_a_thawed_source_deletes_the_rest(void **state)
{
    begin_move(FORMAT_NEWEST, FORMAT_NEWEST);
    collect_all(source);
    uint64_t rows = data_rows(source);
    on(source, KV_DELETE, "clip");
    let_garbage_age(source);
    collect_once();
    assert_in_range(data_rows(source), 1, rows - 1);
    end_move();
    collect_all(destination);
    assert_int_equal(data_rows(destination), 0);
    assert_int_equal(rig_shard(source, KV_THAW, 0, EPOCH + 1, 0), RGKV_OK);
    collect_once();
    assert_int_equal(data_rows(source), 0);
}

static void collecting_does_not_use_up_the_budget_of_the_writers(void **state)
{
    begin_move(FORMAT_NEWEST, FORMAT_NEWEST);
    collect_all(source);
    on(source, KV_DELETE, "clip");
    rig_save(source);
    uint64_t before = kv_copy_size(source->kv, 0).changed_bytes;
    collect_all(source);
    assert_int_equal(data_rows(source), 0);
    assert_in_range(kv_copy_size(source->kv, 0).changed_bytes - before, 1, CHUNKS);
}

static void a_copy_from_before_the_format_collects_nothing(void **state)
{
    begin_move(FORMAT_UPKEEP - 1, FORMAT_NEWEST);
    uint64_t rows = data_rows(source);
    switch_format(source, FORMAT_NEWEST);
    on(source, KV_DELETE, "clip");
    collect_all(source);
    assert_int_equal(data_rows(source), rows);
    end_move();
    assert_int_equal(rig_shard(source, KV_THAW, 0, EPOCH + 1, 0), RGKV_OK);
    collect_all(source);
    assert_int_equal(data_rows(source), 0);
}

static void a_destination_takes_a_marked_piece_only_with_the_format(void **state)
{
    struct buf rows = {0};
    struct kv_pulled pulled;
    begin_move(FORMAT_NEWEST, FORMAT_UPKEEP - 1);
    assert_int_equal(pull(source, EPOCH, 0, BYTES_EMPTY, PIECE, &rows, &pulled), RGKV_OK);
    assert_int_equal(import_piece(destination, EPOCH, 0, BYTES_EMPTY, buf_bytes(&rows), false), RGKV_INVALID);
    switch_format(destination, FORMAT_NEWEST);
    end_move();
    buf_release(&rows);
}

static void a_leader_with_a_damaged_table_leaves_the_copied_shard_alone(void **state)
{
    begin_move(FORMAT_NEWEST, FORMAT_NEWEST);
    uint64_t rows = data_rows(source);
    on(source, KV_DELETE, "clip");
    let_garbage_age(source);
    kv_note_damage(source->kv, true);
    assert_false(kv_clock_due(source->kv, source->time_us, 0));
    struct kv_command clock = {.kind = KV_CLOCK, .reclaim = true, .skips_copies = kv_clock_skips_copies(source->kv)};
    kv_note_damage(source->kv, false); /* A follower goes by the command. */
    assert_true(kv_clock_due(source->kv, source->time_us, 0));
    assert_int_equal(rig_apply(source, &clock), RGKV_OK);
    assert_int_equal(data_rows(source), rows);
}

#define TEST(name) cmocka_unit_test_teardown(name, free_groups)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_deletion_frees_the_source_at_once_and_reaches_the_destination),
        TEST(a_truncation_frees_its_rows_and_spares_later_writes),
        TEST(the_destination_or_a_thawed_source_deletes_the_rest),
        TEST(collecting_does_not_use_up_the_budget_of_the_writers),
        TEST(a_copy_from_before_the_format_collects_nothing),
        TEST(a_destination_takes_a_marked_piece_only_with_the_format),
        TEST(a_leader_with_a_damaged_table_leaves_the_copied_shard_alone),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
