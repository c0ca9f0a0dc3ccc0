/* The table's notes tell the collector's deletions apart: only overwritten pages wait for a quiet time (P110). */
#include "tests/unit/kv_snapshot_help.h"

#include "store/garbage.h"

#define FILE_BYTES (2u << 20)
#define PIECE_BYTES (256u << 10)

static struct rig *rig;
static const struct table_ops *plain_ops;
static struct garbage notes;
static uint64_t noted_bytes;

static enum rgkv_err note_and_write(struct table *t, const struct table_change *changes, size_t n)
{
    noted_bytes += garbage_add_batch(&notes, changes, n); /* A table in memory keeps no deleted rows. */
    return plain_ops->write(t, changes, n);
}

static void write_file(const char *key)
{
    static uint8_t data[PIECE_BYTES];
    for (uint64_t at = 0; at < FILE_BYTES; at += sizeof(data))
        assert_int_equal(patch(rig, key, at, bytes_of(memset(data, 'x', sizeof(data)), sizeof(data))), RGKV_OK);
    rig_save(rig);
}

static int setup(void **state)
{
    static struct table_ops ops;
    rig = rig_new(1);
    rig->alone = true;
    plain_ops = rig->table->ops;
    ops = *plain_ops;
    ops.write = note_and_write;
    rig->table->ops = &ops;
    notes = (struct garbage){.table = rig->table, .file_bytes = FILE_BYTES};
    prng_init(&notes.prng, 0);
    noted_bytes = 0;
    put(rig, "database", "");
    put(rig, "file", "");
    write_file("database");
    write_file("file");
    return 0;
}

static int teardown(void **state)
{
    garbage_release(&notes);
    rig_free(rig);
    return 0;
}

static uint64_t in_files(uint64_t bytes) { return (bytes + FILE_BYTES / 2) / FILE_BYTES; }

/* Overwrites the database, and collects all garbage. Returns the garbage that does not wait, in whole files. */
static uint64_t deleted_beside_overwrites(void)
{
    write_file("database");
    collect_all(rig);
    rig_save(rig);
    assert_int_equal(in_files(notes.overwrites.new_bytes), 1);
    return in_files(noted_bytes - notes.overwrites.new_bytes);
}

static void overwritten_pages_wait(void **state) { assert_int_equal(deleted_beside_overwrites(), 0); }

static void a_removed_file_does_not_wait(void **state)
{
    assert_int_equal(on(rig, KV_DELETE, "file"), RGKV_OK);
    assert_int_equal(deleted_beside_overwrites(), 1);
}

static void a_truncated_file_does_not_wait(void **state)
{
    assert_int_equal(truncate_to(rig, "file", VALUE_CHUNK_BYTES), RGKV_OK);
    assert_int_equal(deleted_beside_overwrites(), 1);
}

static void a_punched_hole_does_not_wait(void **state)
{
    struct kv_request q = ask(KV_PATCH, "file");
    q.flags = KV_PUNCH;
    q.large = true;
    q.span = (struct kv_span){0, FILE_BYTES - VALUE_CHUNK_BYTES};
    assert_int_equal(rig_do(rig, q), RGKV_OK);
    assert_int_equal(deleted_beside_overwrites(), 1);
}

static void the_pages_of_a_dropped_snapshot_do_not_wait(void **state)
{
    assert_int_equal(take(rig, 1), RGKV_OK);
    write_file("file");
    collect_all(rig);
    rig_save(rig);
    drop(rig, 1);
    assert_int_equal(deleted_beside_overwrites(), 1);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(overwritten_pages_wait),
        TEST(a_removed_file_does_not_wait),
        TEST(a_truncated_file_does_not_wait),
        TEST(a_punched_hole_does_not_wait),
        TEST(the_pages_of_a_dropped_snapshot_do_not_wait),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
