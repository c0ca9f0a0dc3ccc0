/* The owner's memory on a real state machine: what it asks the store, what it waits for, and what it keeps. */
#include "tests/unit/volume_rig.h"

#include "kv/lock/protocol.h"
#include "kv/volume/protocol.h"

enum { KIB = 1024, MIB = 1024 * KIB };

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

static struct bytes numbered(unsigned i)
{
    static char text[16];
    snprintf(text, sizeof text, "f%06u", i);
    return bytes_str(text);
}

static struct bytes filled(uint8_t byte, size_t len)
{
    static uint8_t bytes[VOLUME_IO_BYTES_MAX];
    return bytes_of(memset(bytes, byte, len), len);
}

static struct volume_result ok(struct world *w, struct volume_call c)
{
    struct volume_result r = world_call(w, c);
    assert_string_equal(rgkv_err_name(r.err), "OK");
    return r;
}

static enum rgkv_err on_name(struct world *w, enum volume_op op, uint64_t ino, struct bytes name)
{
    return world_call(w, (struct volume_call){op, .ino = ino, .name = name, .mode = S_IFREG}).err;
}

static uint64_t create(struct world *w, uint64_t dir, struct bytes name, uint32_t mode)
{
    return ok(w, (struct volume_call){VOLUME_CREATE, .ino = dir, .name = name, .mode = mode}).file.ino;
}

static uint64_t new_file(struct world *w) { return create(w, w->root, bytes_str("f"), S_IFREG); }

static struct volume_stat lookup(struct world *w, uint64_t dir, struct bytes name)
{
    return ok(w, (struct volume_call){VOLUME_LOOKUP, .ino = dir, .name = name}).file;
}

static struct volume_call write_of(uint64_t ino, uint64_t offset, struct bytes data)
{
    return (struct volume_call){VOLUME_WRITE, .ino = ino, .offset = offset, .data = data};
}

static struct volume_call read_of(uint64_t ino, uint64_t offset, uint64_t length)
{
    return (struct volume_call){VOLUME_READ, .ino = ino, .offset = offset, .length = length};
}

static void assert_text(struct volume_result r, const char *text)
{
    assert_int_equal(r.err, RGKV_OK);
    assert_true(bytes_eq(r.data, bytes_str(text)));
}

static unsigned count_reads(const struct world *w)
{
    const unsigned *n = w->n_sent;
    return n[KV_STAT] + n[KV_GET] + n[KV_LIST] + n[KV_XATTR_LIST] + n[KV_XATTR_GET];
}

static void remount(struct world *w, uint64_t cache_bytes)
{
    world_unmount(w);
    world_mount(w, cache_bytes);
}

static void make_files(struct world *w, uint64_t dir, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        uint64_t ino = create(w, dir, numbered(i), S_IFREG);
        ok(w, write_of(ino, 0, numbered(i)));
        volume_forget(w->volume, ino, 1);
    }
}

/* ---- round trips ---- */

/* A second stat(2) of the root may come while the first one waits, and the kernel keeps its reply. */
static void a_peek_shows_no_directory_before_its_links_are_counted(void **state)
{
    struct world *w = *state;
    struct outcome first;
    struct volume_stat root;
    world_mount(w, LARGE_CACHE);
    create(w, w->root, bytes_str("d"), S_IFDIR);
    remount(w, LARGE_CACHE);
    world_begin(w, (struct volume_call){VOLUME_GETATTR, .ino = w->root}, &first);
    while (!volume_peek(w->volume, w->root, &root))
        world_step(w);
    assert_int_equal(root.links, 3);
    assert_int_equal(world_await(w, &first).file.links, 3);
}

static void new_files_need_no_reads_and_few_batches(void **state)
{
    struct world *w = *state;
    world_mount(w, LARGE_CACHE);
    uint64_t dir = create(w, w->root, bytes_str("d"), S_IFDIR);
    unsigned reads = count_reads(w);
    make_files(w, dir, 3000);
    assert_int_equal(on_name(w, VOLUME_LOOKUP, dir, bytes_str("absent")), RGKV_NOT_FOUND);
    world_drain(w);
    assert_int_equal(count_reads(w), reads);
    assert_in_range(w->n_sent[KV_VOLUME_BATCH], 1, 30);
    assert_value(w->rig, "v/d/f002999", "f002999");
}

static void stored_files_are_listed_and_removed_by_pages(void **state)
{
    struct world *w = *state;
    world_mount(w, LARGE_CACHE);
    make_files(w, create(w, w->root, bytes_str("d"), S_IFDIR), 3000);
    remount(w, LARGE_CACHE);
    uint64_t dir = lookup(w, w->root, bytes_str("d")).ino;
    for (unsigned i = 0; i < 3000; i++) {
        uint64_t ino = lookup(w, dir, numbered(i)).ino;
        assert_text(world_call(w, (struct volume_call){VOLUME_LISTXATTR, .ino = ino}), "");
        assert_int_equal(on_name(w, VOLUME_UNLINK, dir, numbered(i)), RGKV_OK);
        volume_forget(w->volume, ino, 1);
    }
    assert_int_equal(on_name(w, VOLUME_RMDIR, w->root, bytes_str("d")), RGKV_OK);
    volume_forget(w->volume, dir, 1);
    world_drain(w);
    assert_in_range(count_reads(w), 1, 5);
    assert_in_range(w->n_sent[KV_VOLUME_BATCH], 1, 30);
    assert_int_equal(world_status(w).files, 1);
    assert_int_equal(stat_of(w->rig, "v/d"), RGKV_NOT_FOUND);
}

static void a_lookup_in_a_large_directory_loads_only_a_part(void **state)
{
    struct world *w = *state;
    world_mount(w, LARGE_CACHE);
    make_files(w, w->root, 12000);
    remount(w, LARGE_CACHE);
    assert_int_equal(lookup(w, w->root, numbered(11000)).size, numbered(0).len);
    assert_int_equal(on_name(w, VOLUME_LOOKUP, w->root, bytes_str("f011000x")), RGKV_NOT_FOUND);
    assert_int_equal(w->n_sent[KV_LIST], 2);
    assert_true(world_status(w).files < 5000);
    assert_int_equal(lookup(w, w->root, bytes_str(".")).links, 1);
}

enum { MANY = 6000, SMALL_CACHE = 512 * KIB, LISTED_NAME_BYTES = 80 };

static void mount_a_directory_beyond_the_cache(struct world *w)
{
    world_mount(w, LARGE_CACHE);
    make_files(w, w->root, MANY);
    remount(w, SMALL_CACHE);
}

/* Each number below MANY comes once, and far from the one before. */
static unsigned scattered(unsigned i) { return i * 2477 % MANY; }

static void assert_cost(const struct world *w, unsigned requests_max, unsigned names_max)
{
    assert_in_range(w->n_sent[KV_LIST], 1, requests_max);
    assert_in_range(w->n_listed_bytes / LISTED_NAME_BYTES, 1, names_max);
}

/* rm(1) sorts the names of a large directory by their inode numbers. */
static void scattered_removals_load_few_names_each(void **state)
{
    struct world *w = *state;
    mount_a_directory_beyond_the_cache(w);
    for (unsigned i = 0; i < MANY; i++) {
        uint64_t ino = lookup(w, w->root, numbered(scattered(i))).ino;
        assert_int_equal(on_name(w, VOLUME_UNLINK, w->root, numbered(scattered(i))), RGKV_OK);
        volume_forget(w->volume, ino, 1);
    }
    assert_cost(w, MANY, 12 * MANY);
}

static void scattered_lookups_and_creations_load_few_names_each(void **state)
{
    struct world *w = *state;
    char name[16];
    mount_a_directory_beyond_the_cache(w);
    for (unsigned i = 0; i < 1000; i++) {
        lookup(w, w->root, numbered(scattered(i)));
        snprintf(name, sizeof name, "f%06u-new", scattered(MANY / 2 + i));
        create(w, w->root, bytes_str(name), S_IFREG);
    }
    assert_cost(w, 2000, 12 * 2000);
}

static void a_listing_and_lookups_in_order_load_each_name_about_once(void **state)
{
    struct world *w = *state;
    unsigned listed = 0;
    mount_a_directory_beyond_the_cache(w);
    struct volume_call list = {VOLUME_READDIR, .ino = w->root, .length = 25};
    for (struct volume_result r; (r = ok(w, list)).n_entries; list.name = numbered(listed - 1))
        listed += r.n_entries;
    assert_int_equal(listed, MANY);
    for (unsigned i = 0; i < MANY; i++)
        lookup(w, w->root, numbered(i));
    assert_cost(w, 2 * MANY / 100, 3 * MANY);
}

static void sequential_reads_are_prefetched_and_not_kept(void **state)
{
    struct world *w = *state;
    unsigned waited = 0;
    world_mount(w, LARGE_CACHE);
    uint64_t ino = new_file(w);
    for (unsigned i = 0; i < 128; i++)
        ok(w, write_of(ino, (uint64_t)i * 128 * KIB, filled((uint8_t)i, 128 * KIB)));
    world_drain(w);
    for (unsigned i = 0; i < 128; i++) {
        struct outcome o;
        world_begin(w, read_of(ino, (uint64_t)i * 128 * KIB, 128 * KIB), &o);
        waited += !o.done;
        assert_true(bytes_eq(world_await(w, &o).data, filled((uint8_t)i, 128 * KIB)));
        world_drain(w);
    }
    assert_in_range(waited, 1, 2);
    assert_in_range(w->n_sent[KV_GET], 32, 36);
    assert_true(world_status(w).memory_bytes < 10 * KIB);
}

/* ---- races ---- */

static void a_late_page_brings_no_removed_name_back(void **state)
{
    struct world *w = *state;
    struct outcome listing;
    world_mount(w, 0);
    make_files(w, w->root, 3);
    world_drain(w);
    world_begin(w, (struct volume_call){VOLUME_READDIR, .ino = w->root, .length = 10}, &listing);
    flight_execute(w, flight_of(w, KV_LIST));
    struct outcome removal;
    world_begin(w, (struct volume_call){VOLUME_UNLINK, .flags = VOLUME_DURABLE, w->root, .name = numbered(1)},
                &removal);
    while (!removal.done)
        flight_deliver(w, 1);
    assert_text(world_await(w, &listing), "f000000/f000002/");
}

static void a_late_read_has_the_writes_that_were_stored_meanwhile(void **state)
{
    struct world *w = *state;
    struct outcome reading;
    world_mount(w, LARGE_CACHE);
    uint64_t ino = new_file(w);
    ok(w, write_of(ino, 0, bytes_str("old bytes")));
    world_drain(w);
    world_begin(w, read_of(ino, 0, 100), &reading);
    flight_execute(w, flight_of(w, KV_GET));
    struct outcome writing;
    struct volume_call write = write_of(ino, 0, bytes_str("new"));
    write.flags = VOLUME_DURABLE;
    world_begin(w, write, &writing);
    flight_deliver(w, flight_of(w, KV_VOLUME_BATCH));
    assert_true(writing.done && !reading.done);
    assert_text(world_await(w, &reading), "new bytes");
}

/* ---- memory ---- */

static void memory_stays_within_the_cache(void **state)
{
    struct world *w = *state;
    unsigned count = getenv("RGKVFS_FULL") ? 200000 : 20000, listed = 0;
    world_mount(w, MIB);
    for (unsigned i = 0; i < count; i++) {
        create(w, w->root, numbered(i), S_IFREG);
        if (i % 500 == 0)
            world_drain(w);
        assert_true(world_status(w).memory_bytes < MIB + 50 * KIB);
    }
    assert_true(w->n_evicts > count - 4000);
    struct volume_call list = {VOLUME_READDIR, .ino = w->root, .length = 100};
    for (struct volume_result r; (r = ok(w, list)).n_entries; list.name = numbered(listed - 1)) {
        assert_true(bytes_starts(r.data, numbered(listed)));
        listed += r.n_entries;
        assert_true(world_status(w).memory_bytes < MIB + 50 * KIB);
    }
    assert_int_equal(listed, count);
}

static void keep_holding(struct world *w, uint64_t ino) {} /* As Linux before 6.18 does. */

static struct volume_call on_xattr(enum volume_op op, uint64_t ino, struct bytes value)
{
    return (struct volume_call){op, .ino = ino, .name = bytes_str("user.a"), .data = value};
}

static uint64_t new_symlink(struct world *w, struct bytes name, struct bytes target)
{
    const struct volume_call c = {VOLUME_CREATE, .ino = w->root, .name = name, .mode = S_IFLNK, .data = target};
    return ok(w, c).file.ino;
}

static void attributes_of_open_files_stay_within_the_cache(void **state)
{
    struct world *w = *state;
    uint64_t inos[100];
    world_mount(w, MIB);
    for (unsigned i = 0; i < ARRAY_LEN(inos); i++) {
        inos[i] = create(w, w->root, numbered(i), S_IFREG);
        volume_open(w->volume, inos[i]);
        ok(w, on_xattr(VOLUME_SETXATTR, inos[i], filled((uint8_t)i, 60000)));
        if (i % 2)
            assert_int_equal(on_name(w, VOLUME_UNLINK, w->root, numbered(i)), RGKV_OK);
    }
    world_drain(w);
    world_upgrade(w);
    for (unsigned i = 0; i < ARRAY_LEN(inos); i++) {
        assert_in_range(world_status(w).memory_bytes, MIB / 2, MIB);
        assert_true(bytes_eq(ok(w, on_xattr(VOLUME_GETXATTR, inos[i], BYTES_EMPTY)).data, filled((uint8_t)i, 60000)));
    }
}

static void targets_of_held_links_stay_within_the_cache(void **state)
{
    struct world *w = *state;
    w->evicted = keep_holding;
    world_mount(w, MIB);
    uint64_t first = new_symlink(w, numbered(0), filled('a', 4000));
    for (unsigned i = 1; i < 500; i++)
        new_symlink(w, numbered(i), filled('b', 4000));
    world_drain(w);
    assert_in_range(world_status(w).memory_bytes, MIB / 2, MIB);
    assert_true(bytes_eq(ok(w, (struct volume_call){VOLUME_READLINK, .ino = first}).data, filled('a', 4000)));
}

static void extras_that_the_store_lacks_are_not_evicted(void **state)
{
    struct world *w = *state;
    w->evicted = keep_holding;
    world_mount(w, 0);
    uint64_t file = new_file(w), link = new_symlink(w, numbered(0), bytes_str("target"));
    world_drain(w);
    ok(w, on_xattr(VOLUME_SETXATTR, file, bytes_str("queued")));
    assert_text(world_call(w, on_xattr(VOLUME_GETXATTR, file, BYTES_EMPTY)), "queued");
    assert_int_equal(on_name(w, VOLUME_UNLINK, w->root, numbered(0)), RGKV_OK);
    world_drain(w);
    assert_text(world_call(w, (struct volume_call){VOLUME_READLINK, .ino = link}), "target");
}

/* As on ext4. The kernel holds such a directory while it is open, or is the working directory of a process. */
static void a_removed_directory_keeps_attributes_that_were_not_in_memory(void **state)
{
    struct world *w = *state;
    enum { REMOVED, REPLACED, PLAIN, SOURCE, DIRS };
    uint64_t inos[DIRS];
    w->evicted = keep_holding;
    world_mount(w, LARGE_CACHE);
    for (unsigned i = 0; i < DIRS; i++)
        inos[i] = create(w, w->root, numbered(i), S_IFDIR);
    ok(w, on_xattr(VOLUME_SETXATTR, inos[REMOVED], bytes_str("removed")));
    ok(w, on_xattr(VOLUME_SETXATTR, inos[REPLACED], bytes_str("replaced")));
    remount(w, 0);
    for (unsigned i = 0; i < DIRS; i++)
        lookup(w, w->root, numbered(i));
    unsigned reads = count_reads(w);
    assert_int_equal(on_name(w, VOLUME_RMDIR, w->root, numbered(PLAIN)), RGKV_OK);
    assert_int_equal(count_reads(w), reads);
    assert_int_equal(on_name(w, VOLUME_RMDIR, w->root, numbered(REMOVED)), RGKV_OK);
    ok(w, (struct volume_call){VOLUME_RENAME, .ino = w->root, .name = numbered(SOURCE), .dir2 = w->root,
                               .name2 = bytes_str("f000001")});
    world_drain(w);
    assert_text(world_call(w, on_xattr(VOLUME_GETXATTR, inos[REMOVED], BYTES_EMPTY)), "removed");
    assert_text(world_call(w, on_xattr(VOLUME_GETXATTR, inos[REPLACED], BYTES_EMPTY)), "replaced");
}

static void a_directory_whose_attributes_cannot_be_read_can_be_removed(void **state)
{
    struct world *w = *state;
    struct outcome removal;
    world_mount(w, LARGE_CACHE);
    ok(w, on_xattr(VOLUME_SETXATTR, create(w, w->root, bytes_str("d"), S_IFDIR), bytes_str("value")));
    remount(w, LARGE_CACHE);
    lookup(w, w->root, bytes_str("d"));
    world_begin(w, (struct volume_call){VOLUME_RMDIR, .ino = w->root, .name = bytes_str("d")}, &removal);
    unsigned i = flight_of(w, KV_XATTR_LIST);
    flight_execute(w, i);
    w->flights[i]->reply.err = RGKV_DAMAGED;
    assert_int_equal(world_await(w, &removal).err, RGKV_OK);
}

static void an_open_file_is_not_evicted_until_it_is_closed(void **state)
{
    struct world *w = *state;
    world_mount(w, 0);
    uint64_t ino = new_file(w);
    volume_open(w->volume, ino);
    world_drain(w);
    assert_int_equal(w->n_evicts, 0);
    volume_close(w->volume, ino);
    world_take_effects(w);
    assert_int_equal(w->n_evicts, 1);
    assert_int_equal(world_status(w).files, 1);
}

static void a_removed_file_keeps_its_data_until_it_is_forgotten(void **state)
{
    struct world *w = *state;
    world_mount(w, LARGE_CACHE);
    const struct volume_call usage = {VOLUME_GETXATTR, .ino = w->root, .name = bytes_str("user.rgkv.bytes")};
    uint64_t ino = new_file(w);
    ok(w, write_of(ino, 0, filled('x', 100000)));
    assert_int_equal(on_name(w, VOLUME_UNLINK, w->root, bytes_str("f")), RGKV_OK);
    world_pass(w, 1000 * SECOND);
    clock_to(w->rig, w->now_us);
    assert_text(world_call(w, read_of(ino, 99997, 10)), "xxx");
    assert_text(world_call(w, usage), "100000");
    volume_forget(w->volume, ino, 1);
    assert_text(world_call(w, usage), "0");
    assert_int_equal(world_call(w, read_of(ino, 0, 1)).err, RGKV_STALE);
}

/* ---- waiting ---- */

static void a_sync_waits_only_for_the_changes_of_its_file(void **state)
{
    struct world *w = *state;
    struct outcome o;
    world_mount(w, LARGE_CACHE);
    uint64_t ino = new_file(w);
    world_begin(w, (struct volume_call){VOLUME_SYNC, .ino = ino}, &o);
    assert_false(o.done);
    flight_deliver(w, flight_of(w, KV_VOLUME_BATCH));
    assert_true(o.done);
    create(w, w->root, bytes_str("other"), S_IFREG);
    world_begin(w, (struct volume_call){VOLUME_SYNC, .ino = ino}, &o);
    assert_true(o.done);
    ok(w, (struct volume_call){VOLUME_SYNC, .ino = w->root});
    assert_int_equal(stat_of(w->rig, "v/other"), RGKV_OK);
}

static void with_commit_each_a_change_returns_once_it_is_stored(void **state)
{
    struct world *w = *state;
    struct outcome o;
    struct volume_result r;
    w->options.commit_each = true;
    world_mount(w, LARGE_CACHE);
    uint64_t ino = new_file(w);
    ok(w, write_of(ino, 0, bytes_str("safe")));
    assert_value(w->rig, "v/f", "safe");
    world_begin(w, write_of(ino, 4, bytes_str("ty")), &o);
    assert_int_equal(volume_cancel(w->volume, &o, &r), VOLUME_NOT_SAFE);
    assert_int_equal(r.file.size, 6);
    world_drain(w);
    assert_false(o.done);
}

static void a_refused_take_reports_its_own_cause(void **state)
{
    static const enum rgkv_err causes[] = {RGKV_NO_SPACE, RGKV_CROSS_SHARD};
    struct world *w = *state;
    for (unsigned i = 0; i < ARRAY_LEN(causes); i++) {
        w->volume = volume_new(w->cluster->c, &(struct volume_options){.name = "v", .host = "host"}, w->now_us);
        world_take_effects(w);
        flight_deliver(w, flight_of(w, KV_STAT));
        unsigned take = flight_of(w, KV_VOLUME_TAKE);
        w->flights[take]->executed = true;
        w->flights[take]->reply.err = causes[i];
        flight_deliver(w, take);
        assert_int_equal(world_status(w).state, VOLUME_REFUSED);
        assert_int_equal(world_status(w).err, causes[i]);
        world_crash(w);
    }
}

static void calls_wait_without_a_lease_and_fail_after_its_loss(void **state)
{
    struct world *w = *state;
    struct outcome o, cancelled;
    struct volume_result r;
    world_mount(w, LARGE_CACHE);
    const struct volume_call sync = {VOLUME_SYNC, .ino = new_file(w)};
    for (unsigned round = 0; round < 2; round++) {
        w->renewals_fail = RGKV_UNREACHABLE;
        world_pass(w, 5 * SECOND);
        world_begin(w, sync, &o);
        world_begin(w, write_of(sync.ino, 0, bytes_str("x")), &cancelled);
        world_pass(w, 60 * SECOND);
        assert_false(o.done);
        assert_int_equal(volume_cancel(w->volume, &cancelled, &r), VOLUME_NOT_DONE);
        w->renewals_fail = round ? RGKV_DISOWNED : RGKV_OK;
        assert_int_equal(world_await(w, &o).err, round ? RGKV_FENCED : RGKV_OK);
    }
    assert_int_equal(world_call(w, (struct volume_call){VOLUME_GETATTR, .ino = w->root}).err, RGKV_FENCED);
    assert_value(w->rig, "v/f", "");
}

static void a_refused_batch_loses_the_volume(void **state)
{
    struct world *w = *state;
    world_mount(w, LARGE_CACHE);
    uint64_t ino = new_file(w);
    assert_int_equal(on(w->rig, KV_VOLUME_END, "v"), RGKV_OK);
    assert_int_equal(world_call(w, (struct volume_call){VOLUME_SYNC, .ino = ino}).err, RGKV_FENCED);
    assert_int_equal(world_status(w).state, VOLUME_LOST);
    assert_string_not_equal(world_status(w).why, "");
}

/* ---- room ---- */

static void the_write_beyond_the_limit_fails_and_leaves_nothing(void **state)
{
    struct world *w = *state;
    world_set_limit(w, "1M");
    world_mount(w, LARGE_CACHE);
    uint64_t ino = new_file(w);
    for (unsigned i = 0; i < 10; i++)
        ok(w, write_of(ino, i * 100000ull, filled('x', 100000)));
    assert_int_equal(world_call(w, write_of(ino, 999999, filled('y', 100000))).err, RGKV_QUOTA);
    assert_text(world_call(w, read_of(ino, 999998, 10)), "xx");
    assert_int_equal(on_name(w, VOLUME_UNLINK, w->root, bytes_str("f")), RGKV_OK);
    volume_forget(w->volume, ino, 1);
    ok(w, write_of(new_file(w), 0, filled('z', 500000)));
}

static void an_idle_owner_learns_a_new_limit_from_a_renewal(void **state)
{
    struct world *w = *state;
    world_mount(w, LARGE_CACHE);
    uint64_t ino = new_file(w);
    world_drain(w);
    world_set_limit(w, "100K");
    world_pass(w, LEASE_RENEW_US);
    assert_int_equal(world_call(w, write_of(ino, 0, filled('x', 200000))).err, RGKV_QUOTA);

    world_pass(w, 2ull * LEASE_RENEW_US);
    unsigned batches = w->n_sent[KV_VOLUME_BATCH];
    ok(w, write_of(ino, 0, filled('x', 1000)));
    assert_int_equal(w->n_sent[KV_VOLUME_BATCH], batches); /* The new promise holds, so the write has not waited. */
}

static void a_late_reply_does_not_bring_the_room_of_an_old_limit_back(void **state)
{
    struct world *w = *state;
    world_mount(w, LARGE_CACHE);
    uint64_t ino = new_file(w);
    w->now_us += LEASE_RENEW_US;
    world_take_effects(w);
    flight_execute(w, flight_of(w, KV_VOLUME_BATCH));
    world_set_limit(w, "100K");
    flight_deliver(w, flight_of(w, KV_VOLUME_RENEW));
    flight_deliver(w, flight_of(w, KV_VOLUME_BATCH));
    assert_int_equal(world_call(w, write_of(ino, 0, filled('x', 200000))).err, RGKV_QUOTA);
}

static void a_read_shows_no_part_of_a_write_that_is_being_checked(void **state)
{
    struct world *w = *state;
    struct outcome written, read;
    world_set_limit(w, "100K");
    world_mount(w, LARGE_CACHE);
    uint64_t ino = new_file(w);
    ok(w, write_of(ino, 0, bytes_str("old")));
    remount(w, LARGE_CACHE);
    lookup(w, w->root, bytes_str("f"));
    world_drain(w);
    world_set_limit(w, "1M"); /* The owner does not know that yet. */
    world_begin(w, write_of(ino, 0, filled('y', 200 * KIB)), &written);
    flight_execute(w, flight_of(w, KV_VOLUME_BATCH));
    world_begin(w, read_of(ino, 0, 5), &read);
    flight_deliver(w, flight_of(w, KV_GET));
    assert_text(world_await(w, &read), "yyyyy");
    assert_true(written.done);
}

static struct kv_local_read local_of(struct world *w, enum kv_op op)
{
    return w->flights[flight_of(w, op)]->request.local;
}

static void loads_name_the_last_confirmed_batch_and_answers_need_the_leader(void **state)
{
    struct world *w = *state;
    struct outcome read, version;
    world_mount(w, LARGE_CACHE);
    uint64_t ino = new_file(w);
    ok(w, write_of(ino, 0, bytes_str("old")));
    remount(w, LARGE_CACHE);
    lookup(w, w->root, bytes_str("f"));
    ok(w, write_of(ino, 0, bytes_str("n")));
    world_drain(w);
    ok(w, write_of(ino, 1, bytes_str("e")));
    world_begin(w, read_of(ino, 0, 3), &read);
    assert_int_equal(local_of(w, KV_GET).token, world_status(w).token);
    assert_int_equal(local_of(w, KV_GET).batch, VOLUME_FIRST_BATCH + 1);
    assert_text(world_await(w, &read), "ned");
    world_drain(w);
    world_begin(w, (struct volume_call){VOLUME_GETXATTR, .ino = ino, .name = bytes_str("user.rgkv.version")}, &version);
    assert_int_equal(local_of(w, KV_STAT).token, 0);
    world_await(w, &version);
}

static void a_cancelled_check_is_still_applied(void **state)
{
    struct world *w = *state;
    struct outcome o;
    struct volume_result r;
    world_set_limit(w, "100K");
    world_mount(w, LARGE_CACHE);
    uint64_t ino = new_file(w);
    ok(w, write_of(ino, 0, filled('x', 90 * KIB)));
    ok(w, (struct volume_call){VOLUME_SETATTR, .ino = ino, .set = VOLUME_SET_SIZE});
    world_begin(w, write_of(ino, 0, filled('y', 90 * KIB)), &o);
    assert_int_equal(volume_cancel(w->volume, &o, &r), VOLUME_UNDECIDED);
    world_drain(w);
    assert_int_equal(w->n_applied, 1);
    assert_false(o.done);
    assert_text(world_call(w, read_of(ino, 0, 3)), "yyy");
}

/* ---- details of calls ---- */

static uint64_t seek(struct world *w, enum volume_op op, uint64_t ino, uint64_t offset)
{
    struct volume_result r = world_call(w, (struct volume_call){op, .ino = ino, .offset = offset});
    assert_true(!r.err || r.err == RGKV_NO_DATA);
    return r.err ? UINT64_MAX : r.number;
}

static void holes_are_found_and_counted(void **state)
{
    struct world *w = *state;
    world_mount(w, LARGE_CACHE);
    uint64_t ino = new_file(w);
    ok(w, write_of(ino, MIB, filled('x', VALUE_CHUNK_BYTES)));
    struct volume_stat s =
        ok(w, (struct volume_call){VOLUME_SETATTR, .ino = ino, .set = VOLUME_SET_SIZE, .size = 1ull << 40}).file;
    assert_in_range(s.allocated_bytes, VALUE_CHUNK_BYTES, MIB);
    assert_int_equal(seek(w, VOLUME_SEEK_HOLE, ino, 5), 5);
    assert_int_equal(seek(w, VOLUME_SEEK_DATA, ino, 5), MIB);
    assert_int_equal(seek(w, VOLUME_SEEK_HOLE, ino, MIB), MIB + VALUE_CHUNK_BYTES);
    assert_int_equal(seek(w, VOLUME_SEEK_DATA, ino, 2ull * MIB), UINT64_MAX);
    assert_int_equal(seek(w, VOLUME_SEEK_HOLE, ino, s.size), UINT64_MAX);
    assert_int_equal(ok(w, (struct volume_call){VOLUME_GETATTR, .ino = ino}).file.allocated_bytes, VALUE_CHUNK_BYTES);
}

static void what_the_store_would_refuse_fails_in_its_call(void **state)
{
    struct world *w = *state;
    world_mount(w, LARGE_CACHE);
    uint64_t ino = new_file(w);
    struct volume_call xattr = {VOLUME_SETXATTR, .ino = ino, .name = bytes_str("user.a"), .data = filled('x', 40000)};
    ok(w, xattr);
    xattr.name = bytes_str("user.b");
    assert_int_equal(world_call(w, xattr).err, RGKV_FULL);
    assert_int_equal(on_name(w, VOLUME_SETXATTR, ino, bytes_str("user.")), RGKV_INVALID);
    assert_int_equal(on_name(w, VOLUME_SETXATTR, ino, bytes_str("user.rgkv.ttl")), RGKV_NOT_PERMITTED);
    assert_int_equal(on_name(w, VOLUME_CREATE, w->root, filled('n', 256)), RGKV_NAME_TOO_LONG);
    assert_int_equal(on_name(w, VOLUME_CREATE, w->root, filled(UINT8_MAX, 255)), RGKV_OK);
    assert_int_equal(on_name(w, VOLUME_CREATE, w->root, bytes_str("a/b")), RGKV_INVALID);
    assert_int_equal(world_call(w, write_of(ino, VALUE_BYTES_MAX, bytes_str("x"))).err, RGKV_TOO_LARGE);
    struct volume_call device = {VOLUME_CREATE, .ino = w->root, .name = bytes_str("tty"), .mode = S_IFCHR};
    assert_int_equal(world_call(w, device).err, RGKV_NOT_PERMITTED);
    ok(w, (struct volume_call){VOLUME_SYNC, .ino = w->root});
}

/* Makes a new store with four directories of format 1 below "v", whose path has 1,005 bytes. */
static uint64_t mount_a_long_path_of_format_1(struct world *w)
{
    char path[KEY_BYTES_MAX] = "v";
    rig_free(w->rig);
    w->rig = rig_new_first(1);
    rig_serve_all(w->rig);
    assert_int_equal(on(w->rig, KV_MKDIR, path), RGKV_OK);
    for (char *end = path + 1; end < path + 1005; end += 251) {
        *end = '/';
        memset(end + 1, 'd', 250);
        assert_int_equal(on(w->rig, KV_MKDIR, path), RGKV_OK);
    }
    rig_format(w->rig);
    world_mount(w, LARGE_CACHE);
    uint64_t dir = w->root;
    for (unsigned i = 0; i < 4; i++)
        dir = lookup(w, dir, filled('d', 250)).ino;
    return dir;
}

static void a_name_that_does_not_fit_below_format_1_fails_in_its_call(void **state)
{
    struct world *w = *state;
    uint64_t dir = mount_a_long_path_of_format_1(w), file = new_file(w);
    struct volume_call move = {VOLUME_RENAME, .ino = w->root, .name = bytes_str("f"), .dir2 = dir};
    struct volume_call link = {VOLUME_LINK, .ino = file, .dir2 = dir};
    move.name2 = link.name2 = filled('n', 19);
    assert_int_equal(on_name(w, VOLUME_CREATE, dir, filled('n', 19)), RGKV_NAME_TOO_LONG);
    world_upgrade(w);
    assert_int_equal(world_call(w, move).err, RGKV_NAME_TOO_LONG);
    assert_int_equal(world_call(w, link).err, RGKV_NAME_TOO_LONG);
    create(w, create(w, dir, filled('n', 18), S_IFDIR), filled('n', 255), S_IFREG);
    world_drain(w);
    remount(w, LARGE_CACHE);
}

/* The owner asks for the names after the last possible one before its own, and that has 255 bytes. */
static void a_page_below_format_1_begins_after_a_name_that_does_not_fit(void **state)
{
    struct world *w = *state;
    uint64_t dir = mount_a_long_path_of_format_1(w);
    uint8_t key[KEY_NUMBER_BYTES];
    struct kv_dirent d;
    create(w, dir, filled('n', 18), S_IFREG);
    create(w, dir, bytes_str("o"), S_IFREG);
    world_drain(w);
    const struct kv_request q = {.op = KV_LIST, .key = key_for_ino(dir, key), .list_after = filled('n', 255)};
    assert_int_equal(rig_read(w->rig, q), RGKV_OK);
    struct reader page = reader_of(w->rig->reply.data);
    assert_true(kv_dirent_next(&page, &d) && bytes_eq(d.name, bytes_str("o")));
    assert_false(w->rig->reply.has_attr); /* Other mounts would take them for the directory's. */
}

static void the_version_attribute_has_the_queued_changes(void **state)
{
    struct world *w = *state;
    char version[32];
    world_mount(w, LARGE_CACHE);
    uint64_t ino = new_file(w);
    ok(w, write_of(ino, 0, bytes_str("x")));
    struct volume_result r =
        ok(w, (struct volume_call){VOLUME_GETXATTR, .ino = ino, .name = bytes_str("user.rgkv.version")});
    assert_value(w->rig, "v/f", "x");
    snprintf(version, sizeof version, "%llu", (unsigned long long)version_of(w->rig, "v/f"));
    assert_text(r, version);
}

static void an_upgrade_keeps_the_queue_and_the_held_files(void **state)
{
    struct world *w = *state;
    world_mount(w, LARGE_CACHE);
    uint64_t ino = new_file(w);
    ok(w, write_of(ino, 0, bytes_str("queued")));
    world_upgrade(w);
    assert_int_equal(stat_of(w->rig, "v/f"), RGKV_NOT_FOUND);
    assert_text(world_call(w, read_of(ino, 0, 100)), "queued");
    world_unmount(w);
    assert_value(w->rig, "v/f", "queued");
}

/* ---- file handles (V18) ---- */

static struct volume_call by_handle(uint64_t ino)
{
    return (struct volume_call){VOLUME_LOOKUP, .ino = ino, .name = bytes_str(".")};
}

static void a_late_reply_for_a_handle_brings_no_removed_file_back(void **state)
{
    struct world *w = *state;
    struct outcome finding, removal;
    world_mount(w, 0);
    uint64_t ino = new_file(w);
    remount(w, 0);
    ok(w, by_handle(w->root));
    world_begin(w, (struct volume_call){VOLUME_UNLINK, VOLUME_DURABLE, w->root, .name = bytes_str("f")}, &removal);
    world_begin(w, by_handle(ino), &finding);
    flight_execute(w, flight_of(w, KV_STAT));
    flight_deliver(w, flight_of(w, KV_LIST));
    while (!removal.done)
        flight_deliver(w, 1);
    assert_int_equal(world_await(w, &finding).err, RGKV_STALE);
    flight_deliver(w, flight_of(w, KV_STAT));
    assert_int_equal(world_call(w, by_handle(ino)).err, RGKV_STALE);
}

static void a_directory_from_a_handle_allows_no_loop(void **state)
{
    struct world *w = *state;
    const struct bytes name = bytes_str("d");
    world_mount(w, LARGE_CACHE);
    uint64_t outer = create(w, w->root, name, S_IFDIR), inner = create(w, outer, name, S_IFDIR);
    const struct volume_call loop = {VOLUME_RENAME, .ino = w->root, .name = name, .dir2 = inner, .name2 = name};
    remount(w, LARGE_CACHE);
    ok(w, by_handle(inner));
    assert_int_equal(world_call(w, loop).err, RGKV_STALE);
    assert_int_equal(lookup(w, inner, bytes_str("..")).ino, outer);
    assert_int_equal(world_call(w, loop).err, RGKV_LOOP);
}

static void a_file_from_a_handle_leaves_memory_with_its_hold(void **state)
{
    struct world *w = *state;
    world_mount(w, 0);
    uint64_t ino = new_file(w);
    remount(w, 0);
    assert_int_equal(ok(w, by_handle(ino)).file.ino, ino);
    volume_forget(w->volume, ino, 1);
    world_drain(w);
    assert_int_equal(world_status(w).files, 1);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_peek_shows_no_directory_before_its_links_are_counted),
        TEST(new_files_need_no_reads_and_few_batches),
        TEST(stored_files_are_listed_and_removed_by_pages),
        TEST(a_lookup_in_a_large_directory_loads_only_a_part),
        TEST(scattered_removals_load_few_names_each),
        TEST(scattered_lookups_and_creations_load_few_names_each),
        TEST(a_listing_and_lookups_in_order_load_each_name_about_once),
        TEST(sequential_reads_are_prefetched_and_not_kept),
        TEST(a_late_page_brings_no_removed_name_back),
        TEST(a_late_read_has_the_writes_that_were_stored_meanwhile),
        TEST(memory_stays_within_the_cache),
        TEST(attributes_of_open_files_stay_within_the_cache),
        TEST(targets_of_held_links_stay_within_the_cache),
        TEST(extras_that_the_store_lacks_are_not_evicted),
        TEST(a_removed_directory_keeps_attributes_that_were_not_in_memory),
        TEST(a_directory_whose_attributes_cannot_be_read_can_be_removed),
        TEST(an_open_file_is_not_evicted_until_it_is_closed),
        TEST(a_removed_file_keeps_its_data_until_it_is_forgotten),
        TEST(a_sync_waits_only_for_the_changes_of_its_file),
        TEST(with_commit_each_a_change_returns_once_it_is_stored),
        TEST(a_refused_take_reports_its_own_cause),
        TEST(calls_wait_without_a_lease_and_fail_after_its_loss),
        TEST(a_refused_batch_loses_the_volume),
        TEST(the_write_beyond_the_limit_fails_and_leaves_nothing),
        TEST(an_idle_owner_learns_a_new_limit_from_a_renewal),
        TEST(a_late_reply_does_not_bring_the_room_of_an_old_limit_back),
        TEST(a_read_shows_no_part_of_a_write_that_is_being_checked),
        TEST(loads_name_the_last_confirmed_batch_and_answers_need_the_leader),
        TEST(a_cancelled_check_is_still_applied),
        TEST(holes_are_found_and_counted),
        TEST(what_the_store_would_refuse_fails_in_its_call),
        TEST(a_name_that_does_not_fit_below_format_1_fails_in_its_call),
        TEST(a_page_below_format_1_begins_after_a_name_that_does_not_fit),
        TEST(the_version_attribute_has_the_queued_changes),
        TEST(an_upgrade_keeps_the_queue_and_the_held_files),
        TEST(a_late_reply_for_a_handle_brings_no_removed_file_back),
        TEST(a_directory_from_a_handle_allows_no_loop),
        TEST(a_file_from_a_handle_leaves_memory_with_its_hold),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
