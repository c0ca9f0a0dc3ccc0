/* The owner's side of the rollback marker, and of clones. */
#include "tests/unit/kv_batch_help.h"
#include "tests/unit/volume_rig.h"

#include "kv/volume/protocol.h"

enum { PIECE = 256 << 10, SIZE = 4 * PIECE };

static int setup(void **state)
{
    *state = world_new();
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

static struct bytes filled(uint8_t byte)
{
    static uint8_t bytes[PIECE];
    return bytes_of(memset(bytes, byte, PIECE), PIECE);
}

static struct volume_result ok(struct world *w, struct volume_call c)
{
    struct volume_result r = world_call(w, c);
    assert_string_equal(rgkv_err_name(r.err), "OK");
    return r;
}

static enum rgkv_err set_mark(struct world *w)
{
    struct buf data = {0};
    rollback_mark_put(&data, &(struct rollback_mark){{1, "before"}, {2, "undo"}});
    enum rgkv_err err = world_call(w, (struct volume_call){VOLUME_MARK, .ino = w->root, .data = buf_bytes(&data)}).err;
    buf_release(&data);
    return err;
}

static void a_mount_gives_up_at_a_mark_and_names_the_command(void **state)
{
    struct world *w = *state;
    world_mount(w, LARGE_CACHE);
    assert_int_equal(set_mark(w), RGKV_NOT_PERMITTED);
    world_unmount(w);
    w->options.for_rollback = true;
    world_mount(w, LARGE_CACHE);
    assert_int_equal(set_mark(w), RGKV_OK);
    world_unmount(w);

    struct volume_options plain = {.name = "v", .host = "host", .wait_us = UINT64_MAX};
    uint64_t began_us = w->now_us;
    w->volume = volume_new(w->cluster->c, &plain, w->now_us);
    for (world_take_effects(w); world_status(w).state == VOLUME_TAKING;) {
        assert_string_equal(world_status(w).why, ""); /* A mount would print that it waits. */
        world_step(w);
        assert_in_range(w->now_us, began_us, began_us + SECOND);
    }
    assert_int_equal(world_status(w).state, VOLUME_REFUSED);
    assert_non_null(strstr(world_status(w).why, "`rgkvfs volume rollback v@before` goes on"));
    volume_free(w->volume);

    world_mount(w, LARGE_CACHE);
    assert_int_equal(ok(w, (struct volume_call){VOLUME_GETATTR, .ino = w->root}).file.security, 0);
    ok(w, (struct volume_call){VOLUME_MARK, .ino = w->root});
    world_unmount(w);
    w->options.for_rollback = false;
    world_mount(w, LARGE_CACHE);
}

static void a_mount_waits_for_a_running_rollback(void **state)
{
    struct world *w = *state;
    struct buf mark = {0};
    rollback_mark_put(&mark, &(struct rollback_mark){.source = {1, "before"}});
    assert_int_equal(on(w->rig, KV_MKDIR, "w") || on(w->rig, KV_VOLUME_TAKE_ANY, "w"), RGKV_OK);
    struct owner o = {.rig = w->rig, .dir = w->rig->last.reply.attr.ino, .token = w->rig->last.reply.attr.version};
    assert_int_equal(SEND(&o, {.kind = CHANGE_MARK, .ino = o.dir, .data = buf_bytes(&mark)}), RGKV_OK);
    buf_release(&mark);

    const struct volume_options plain = {.name = "w", .host = "host", .wait_us = 10 * SECOND};
    w->volume = volume_new(w->cluster->c, &plain, w->now_us);
    world_take_effects(w);
    world_pass(w, 3 * SECOND);
    assert_int_equal(world_status(w).state, VOLUME_TAKING);
    assert_non_null(strstr(world_status(w).why, "it is being rolled back"));
    assert_int_equal(SEND(&o, {.kind = CHANGE_MARK, .ino = o.dir}), RGKV_OK);
    assert_int_equal(on(w->rig, KV_VOLUME_END, "w"), RGKV_OK);
    world_pass(w, 3 * SECOND);
    assert_int_equal(world_status(w).state, VOLUME_OWNED);
}

/* The source has data in its first and last piece, and a hole between them. */
static struct volume_call clone_into_new_file(struct world *w)
{
    struct rig *r = w->rig;
    struct kv_request stat = ask(KV_STAT, "source");
    assert_int_equal(append(r, "source", filled('a')), RGKV_OK);
    assert_int_equal(patch(r, "source", SIZE - PIECE, filled('z')), RGKV_OK);
    assert_int_equal(rig_apply(r, &(struct kv_command){.kind = KV_BARRIER, .fs_snapshot = 1}), RGKV_OK);
    assert_int_equal(rig_read(r, stat), RGKV_OK);
    struct volume_call c = {VOLUME_CLONE, .data = stat.key, .size = SIZE, .set = KV_SET_MTIME, .mtime_ns = 77};
    c.source = (struct change_source){1, {r->reply.attr.ino, r->reply.attr.version}};
    world_mount(w, LARGE_CACHE);
    c.ino =
        ok(w, (struct volume_call){VOLUME_CREATE, .ino = w->root, .name = bytes_str("f"), .mode = S_IFREG}).file.ino;
    return c;
}

static void assert_piece(struct world *w, uint64_t ino, uint64_t offset, uint8_t byte)
{
    struct volume_result r = ok(w, (struct volume_call){VOLUME_READ, .ino = ino, .offset = offset, .length = PIECE});
    assert_true(bytes_eq(r.data, filled(byte)));
}

static void a_clone_replaces_all_that_memory_had_of_the_file(void **state)
{
    struct world *w = *state;
    const struct volume_call c = clone_into_new_file(w);
    ok(w, (struct volume_call){VOLUME_WRITE, .ino = c.ino, .data = filled('x')});
    assert_int_equal(ok(w, c).file.size, SIZE);
    assert_piece(w, c.ino, 0, 'a');
    assert_piece(w, c.ino, PIECE, 0);
    assert_piece(w, c.ino, SIZE - PIECE, 'z');
    const struct volume_stat s = ok(w, (struct volume_call){VOLUME_GETATTR, .ino = c.ino}).file;
    assert_true(s.allocated_bytes == 2ull * PIECE && s.mtime_ns == 77);
    assert_int_equal(ok(w, (struct volume_call){VOLUME_SEEK_HOLE, .ino = c.ino}).number, PIECE);
    assert_int_equal(stat_of(w->rig, "v/f"), RGKV_OK);
    assert_int_equal(w->rig->reply.attr.mtime_ns, 77);
}

/* The read begins before the clone in the first round, and while the store checks the clone in the second. */
static void a_read_beside_a_clone_leaves_no_old_bytes_in_memory(void **state)
{
    struct world *w = *state;
    const struct volume_call c = clone_into_new_file(w), read = {VOLUME_READ, .ino = c.ino, .length = PIECE};
    for (unsigned round = 0; round < 2; round++) {
        struct outcome cloned, was_read;
        ok(w, (struct volume_call){VOLUME_WRITE, .ino = c.ino, .data = filled('x')});
        world_drain(w);
        world_begin(w, round ? c : read, round ? &cloned : &was_read);
        world_begin(w, round ? read : c, round ? &was_read : &cloned);
        assert_int_equal(world_await(w, &cloned).err, RGKV_OK);
        assert_int_equal(world_await(w, &was_read).err, RGKV_OK);
        assert_piece(w, c.ino, 0, 'a');
    }
}

static void the_owner_can_copy_after_a_refused_clone(void **state)
{
    struct world *w = *state;
    const struct volume_call c = clone_into_new_file(w);
    world_set_limit(w, "300K");
    assert_int_equal(world_call(w, c).err, RGKV_QUOTA);
    assert_int_equal(patch(w->rig, "source", 0, filled('b')), RGKV_OK);
    assert_int_equal(world_call(w, c).err, RGKV_STALE);
    assert_int_equal(ok(w, (struct volume_call){VOLUME_WRITE, .ino = c.ino, .data = filled('a')}).file.size, PIECE);
    world_unmount(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_mount_gives_up_at_a_mark_and_names_the_command, setup, teardown),
        cmocka_unit_test_setup_teardown(a_mount_waits_for_a_running_rollback, setup, teardown),
        cmocka_unit_test_setup_teardown(a_clone_replaces_all_that_memory_had_of_the_file, setup, teardown),
        cmocka_unit_test_setup_teardown(a_read_beside_a_clone_leaves_no_old_bytes_in_memory, setup, teardown),
        cmocka_unit_test_setup_teardown(the_owner_can_copy_after_a_refused_clone, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
