/* What a leader tells a volume's owner or a shared mount about its disk, and which writes a full disk admits. */
#include <stdio.h>

#include "kv/volume/batch.h"
#include "tests/unit/node_outside.h"

#define MIB (1ull << 20)

static struct outside node;
static struct kv_reply reply;
static struct batch_reply room;
static uint64_t seq, dir, file, token, number;
static uint64_t first_number; /* In the data of the reply. */

static void note_reply(struct outside *w, uint64_t conn, const struct msg *m)
{
    if (m->kind != MSG_KV_REPLY)
        return;
    reply = m->kv_reply;
    room = batch_reply_of(&reply);
    first_number = read_le64((struct reader[]){reader_of(reply.data)});
}

static enum rgkv_err request(struct kv_request q)
{
    q.client = 2;
    q.seq = q.floor = ++seq;
    q.shard = q.key.len ? kv_key_shard(q.key, 4) : 0;
    receive(&node, &(struct msg){.kind = MSG_KV_REQUEST, .cluster = CLUSTER, .kv_request = {.gid = 3, .request = q}});
    return reply.err;
}

static enum rgkv_err send_batch(const struct change *c, bool checked)
{
    uint8_t key[KEY_NUMBER_BYTES];
    struct buf data = {0};
    batch_head_put(&data, &(struct batch_head){token, number + 1, checked});
    if (c)
        change_put(&data, c);
    request((struct kv_request){.op = KV_VOLUME_BATCH, .key = key_for_ino(dir, key), .data = buf_bytes(&data)});
    buf_release(&data);
    number += batch_was_executed(&reply);
    return reply.err;
}

static enum rgkv_err send_write(bool checked)
{
    static const uint8_t data[CHANGE_DATA_BYTES_MAX];
    return send_batch(&(struct change){.kind = CHANGE_WRITE, .ino = file, .data = bytes_of(data, sizeof data)},
                      checked);
}

static void disk_has(uint64_t free_bytes)
{
    step(&node, (struct node_input){.kind = NODE_DISK_SPACE, .disk_free = free_bytes, .disk_total = 1024 * MIB});
    collect(&node);
}

static int setup(void **state)
{
    node = with_large_value();
    node.watch = note_reply;
    struct blob *format = kv_command_encode(&(struct kv_command){.kind = KV_FORMAT, .epoch = FORMAT_NEWEST});
    assert_int_equal(replica_propose(node.n, node.n->replicas[0], format, 0, 0), RGKV_OK);
    ticks_for(&node, 1000000);
    assert_int_equal(request((struct kv_request){.op = KV_MKDIR, .key = bytes_str("v")}), RGKV_OK);
    assert_int_equal(request((struct kv_request){.op = KV_VOLUME_TAKE, .key = bytes_str("v"), .data = bytes_str("h")}),
                     RGKV_OK);
    dir = reply.attr.ino;
    token = reply.attr.version;
    number = 0;
    assert_int_equal(send_batch(NULL, false), RGKV_OK);
    file = room.numbers_from;
    const struct change create = {.kind = CHANGE_CREATE, .dir = dir, .name = bytes_str("f"), .ino = file};
    assert_int_equal(send_batch(&create, false), RGKV_OK);
    return 0;
}

static int teardown(void **state)
{
    stop(&node);
    return 0;
}

static void a_reply_promises_less_than_the_disk_has_above_its_reserve(void **state)
{
    disk_has(DISK_LOW_WATER_BYTES + 10 * MIB);
    assert_int_equal(send_write(true), RGKV_OK);
    assert_in_range(room.disk_bytes, MIB, 10 * MIB);
}

static void a_full_disk_refuses_a_checked_write_and_admits_a_removal(void **state)
{
    disk_has(DISK_LOW_WATER_BYTES - 1);
    assert_int_equal(send_write(true), RGKV_NO_SPACE);
    assert_int_equal(send_batch(&(struct change){.kind = CHANGE_UNLINK, .dir = dir, .name = bytes_str("f")}, true),
                     RGKV_OK);
    assert_int_equal(room.disk_bytes, 0);
}

static void a_shared_mount_gets_a_margin_and_its_acknowledged_writes_get_the_reserve(void **state)
{
    struct kv_request q = {.op = KV_PUT, .key = bytes_str("shared"), .data = bytes_str("x"), .asks_margin = true};
    disk_has(DISK_LOW_WATER_BYTES + 2 * MIB * MARGIN_SHARES);
    assert_int_equal(request(q), RGKV_OK);
    assert_in_range(reply.margin_bytes, MIB, 2 * MIB);
    q.op = KV_PATCH;
    q.ranges = &(struct kv_range){0, 1};
    q.n_ranges = 1;
    disk_has(disk_mark_bytes(1024 * MIB, MARK_RESERVE) + DISK_SHARED_MARGIN_BYTES);
    assert_int_equal(request(q), RGKV_NO_SPACE);
    disk_has(DISK_LOW_WATER_BYTES - 1);
    assert_int_equal(request(q), RGKV_OK); /* An overwrite. */
    q.ranges = &(struct kv_range){1, 1};
    assert_int_equal(request(q), RGKV_NO_SPACE);
    q.acknowledged = true;
    assert_int_equal(request(q), RGKV_OK);
    assert_int_equal(reply.margin_bytes, 0);
    disk_has(disk_mark_bytes(1024 * MIB, MARK_ACCEPTED) + DISK_SHARED_MARGIN_BYTES);
    assert_int_equal(request(q), RGKV_NO_SPACE);
}

static enum rgkv_err probe(const char *key)
{
    struct kv_request q = {.op = KV_STAT, .client = 3, .key = bytes_str(key), .asks_margin = true};
    q.shard = kv_key_shard(q.key, 4);
    reply = (struct kv_reply){.err = RGKV_PENDING};
    receive(&node, &(struct msg){.kind = MSG_KV_REQUEST, .cluster = CLUSTER, .kv_request = {.gid = 3, .request = q}});
    return reply.err;
}

static void a_probe_gets_the_margin_of_the_disks(void **state)
{
    disk_has(DISK_LOW_WATER_BYTES + 2 * MIB * MARGIN_SHARES);
    assert_int_equal(probe("shared"), RGKV_NOT_FOUND);
    assert_in_range(reply.margin_bytes, MIB, 2 * MIB);
    assert_int_equal(probe("v/new"), RGKV_OWNED);
    disk_has(DISK_LOW_WATER_BYTES - 1);
    assert_int_equal(probe("shared"), RGKV_NOT_FOUND);
    assert_int_equal(reply.margin_bytes, 0);
}

/* Checks that a full disk admits the request only if it is acknowledged. */
static void assert_needs_reserve(struct kv_request q)
{
    assert_int_equal(request(q), RGKV_NO_SPACE);
    q.acknowledged = true;
    assert_int_equal(request(q), RGKV_OK);
}

static void an_acknowledged_upload_gets_the_reserve_and_its_commit_outlasts_its_pieces(void **state)
{
    const struct bytes key = bytes_str("shared");
    const uint64_t accepted = disk_mark_bytes(1024 * MIB, MARK_ACCEPTED);
    struct kv_request piece = {.op = KV_UPLOAD_WRITE, .key = key, .data = bytes_str("x"), .n_ranges = 1};
    struct kv_request commit = {.op = KV_PUT, .flags = KV_UPLOADED, .key = key, .acknowledged = true};
    piece.ranges = &(struct kv_range){0, 1};
    disk_has(DISK_LOW_WATER_BYTES - 1);
    assert_needs_reserve((struct kv_request){.op = KV_PUT, .key = key, .data = bytes_str("x")});
    assert_needs_reserve((struct kv_request){.op = KV_UPLOAD_OPEN, .key = key});
    piece.upload.id = reply.attr.version;
    assert_needs_reserve(piece);
    commit.upload = (struct kv_upload){piece.upload.id, .pieces = 1, .length = 1, .hash = kv_piece_hash(&piece)};
    piece.acknowledged = true;
    disk_has(accepted + DISK_SHARED_MARGIN_BYTES / 2);
    assert_int_equal(request(commit), RGKV_NO_SPACE);
    disk_has(accepted + DISK_SHARED_MARGIN_BYTES);
    assert_int_equal(request(piece), RGKV_NO_SPACE);
    assert_int_equal(request(commit), RGKV_OK);
}

static enum rgkv_err change_range(enum change_kind kind, uint32_t flags, uint64_t offset, uint64_t length)
{
    static const uint8_t data[CHANGE_DATA_BYTES_MAX];
    struct change c = {.kind = kind, .flags = flags, .ino = file, .offset = offset, .length = length};
    c.data = kind == CHANGE_WRITE ? bytes_of(data, length) : BYTES_EMPTY;
    return send_batch(&c, true);
}

static enum rgkv_err write_page(uint64_t offset) { return change_range(CHANGE_WRITE, 0, offset, 4096); }

static enum rgkv_err reserve(uint64_t offset, uint64_t length)
{
    return change_range(CHANGE_ALLOCATE, CHANGE_GROWS | CHANGE_RESERVES, offset, length);
}

static enum rgkv_err create_next(void)
{
    char name[32];
    snprintf(name, sizeof name, "%llu", (unsigned long long)++file);
    return send_batch(&(struct change){.kind = CHANGE_CREATE, .dir = dir, .name = bytes_str(name), .ino = file}, true);
}

static void growth_ends_first_then_overwrites_then_accepted_changes(void **state)
{
    assert_true(!send_write(true) && !reserve(2 * MIB, MIB));
    disk_has(DISK_LOW_WATER_BYTES - 1);
    assert_true(!write_page(0) && !write_page(2 * MIB) && !reserve(2 * MIB, MIB));
    assert_int_equal(write_page(MIB), RGKV_NO_SPACE);
    assert_int_equal(write_page(3 * MIB - 1), RGKV_NO_SPACE);
    assert_int_equal(reserve(0, 3 * MIB), RGKV_NO_SPACE);
    disk_has(disk_mark_bytes(0, MARK_RESERVE));
    assert_int_equal(write_page(MIB), RGKV_NO_SPACE);
    assert_int_equal(write_page(0), RGKV_BUSY); /* A compaction may hold the space, so the refusal is not final yet. */
    ticks_for(&node, RESERVE_WAIT_US + TICK_US);
    assert_int_equal(write_page(0), RGKV_NO_SPACE);
    assert_int_equal(send_write(false), RGKV_OK);
    disk_has(disk_mark_bytes(0, MARK_ACCEPTED));
    assert_int_equal(send_write(false), RGKV_NO_SPACE);
    assert_int_equal(change_range(CHANGE_TRUNCATE, 0, 0, 0), RGKV_OK);
}

static void accepted_changes_leave_the_table_room_for_the_log(void **state)
{
    disk_has(disk_mark_bytes(0, MARK_ACCEPTED) + 10 * MIB);
    assert_int_equal(send_write(false), RGKV_OK);
    compact_count(node.n, node.n->replicas[0], LOGS_ON_FULL_DISK_BYTES + 10 * MIB);
    assert_int_equal(send_write(false), RGKV_NO_SPACE);
}

static void a_full_disk_admits_a_few_small_files(void **state)
{
    for (unsigned round = 0; round < 2; round++) {
        uint64_t bytes = 0;
        disk_has(DISK_LOW_WATER_BYTES - 1);
        while (bytes <= ALLOWANCE_BYTES && !create_next() && !change_range(CHANGE_WRITE, 0, 0, SMALL_FILE_BYTES))
            bytes += SMALL_FILE_BYTES;
        assert_int_equal(reply.err, RGKV_NO_SPACE);
        assert_int_equal(bytes, ALLOWANCE_BYTES - SMALL_FILE_BYTES);
        disk_has(DISK_LOW_WATER_BYTES + MIB);
        assert_int_equal(write_page(0), RGKV_OK);
    }
}

static void fallocate_needs_room_or_what_the_volume_has_freed(void **state)
{
    disk_has(DISK_LOW_WATER_BYTES + 100 * MIB);
    assert_int_equal(reserve(0, 101 * MIB), RGKV_NO_SPACE);
    assert_true(!reserve(0, 99 * MIB) && !reserve(0, 198 * MIB));
    disk_has(DISK_LOW_WATER_BYTES - 1);
    assert_int_equal(change_range(CHANGE_TRUNCATE, 0, 0, 0), RGKV_OK);
    assert_int_equal(reserve(0, REUSABLE_BYTES), RGKV_OK);
    assert_int_equal(reserve(REUSABLE_BYTES, 1), RGKV_NO_SPACE);
}

static void all_volumes_together_are_promised_the_room_for_accepted_changes(void **state)
{
    uint64_t pool = disk_mark_bytes(0, MARK_RESERVE) - disk_mark_bytes(0, MARK_ACCEPTED);
    disk_has(1000 * MIB);
    for (unsigned volumes = 1; volumes <= 10; volumes++) {
        struct bytes name = bytes_of("abcdefghij", volumes);
        assert_int_equal(send_batch(NULL, false), RGKV_OK);
        assert_int_equal(room.disk_bytes, pool / volumes);
        assert_int_equal(request((struct kv_request){.op = KV_MKDIR, .key = name}), RGKV_OK);
        assert_int_equal(request((struct kv_request){.op = KV_VOLUME_TAKE, .key = name, .data = name}), RGKV_OK);
    }
}

/* ---- returning space ---- */

static void sample(uint64_t dead_bytes, uint64_t took_us)
{
    step(&node, (struct node_input){NODE_GARBAGE, .disk_free = node.n->disk_free, .garbage = {dead_bytes, 0, took_us}});
    collect(&node);
}

static void save_all(void)
{
    for (uint64_t target = 0; !save_reaches(node.n, node.n->replicas[0], &target);)
        collect(&node);
}

/* Deletes the value "k" after its megabyte has been saved to the table. The tests' in-memory table reports its whole
 * size for any key range. */
static void remove_large_value(void)
{
    save_all();
    tick(&node, 1000);
    assert_int_equal(request((struct kv_request){.op = KV_DELETE, .key = bytes_str("k")}), RGKV_OK);
}

static void returning_space_admits_and_promises_nothing_but_lets_a_write_wait(void **state)
{
    disk_has(DISK_LOW_WATER_BYTES - 1);
    sample(0, 0);
    assert_int_equal(send_write(true), RGKV_NO_SPACE);
    assert_false(reply.more);
    sample(100 * MIB, 0);
    assert_int_equal(node.n->returning.free_soon_bytes, DISK_LOW_WATER_BYTES - 1 + 100 * MIB);
    assert_int_equal(send_write(true), RGKV_NO_SPACE);
    assert_true(reply.more);
    assert_int_equal(request((struct kv_request){.op = KV_MKDIR, .key = bytes_str("d")}), RGKV_NO_SPACE);
    assert_true(reply.more);
    assert_int_equal(reserve(0, 200 * MIB), RGKV_NO_SPACE);
    assert_false(reply.more);
    assert_int_equal(send_batch(NULL, false), RGKV_OK);
    assert_int_equal(room.disk_bytes, 0);
    ticks_for(&node, 4000000);
    sample(0, 0);
    assert_int_equal(request((struct kv_request){.op = KV_MKDIR, .key = bytes_str("d")}), RGKV_NO_SPACE);
    assert_false(reply.more);
}

static uint64_t bytes_after_stamp(void)
{
    uint8_t stamp[sizeof(uint64_t)];
    le_write(stamp, node.n->replicas[0]->returning.stamp_us, sizeof(stamp));
    assert_int_equal(request((struct kv_request){.op = KV_TIME, .data = bytes_of(stamp, sizeof(stamp))}), RGKV_OK);
    return first_number;
}

static void a_deletion_counts_in_the_sample_or_after_its_stamp(void **state)
{
    disk_has(500 * MIB);
    sample(0, 0);
    remove_large_value();
    uint64_t bytes = bytes_after_stamp();
    assert_in_range(bytes, MIB, 2 * MIB);
    assert_int_equal(node.n->returning.bytes, 0);
    sample(0, 0);
    assert_int_equal(bytes_after_stamp(), 0);
    assert_int_equal(node.n->returning.bytes, bytes);
}

static void a_sample_that_overlaps_the_save_of_a_deletion_is_skipped(void **state)
{
    disk_has(500 * MIB);
    sample(0, 0);
    remove_large_value();
    uint64_t bytes = bytes_after_stamp();
    sample(0, 0);
    ticks_for(&node, OLD_VERSION_TTL_US + 10000000);
    save_all();
    ticks_for(&node, 100000);
    sample(0, 2000000);
    assert_int_equal(node.n->returning.bytes, bytes);
    sample(3 * MIB, 0);
    assert_int_equal(node.n->returning.bytes, 3 * MIB);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_reply_promises_less_than_the_disk_has_above_its_reserve),
        TEST(a_full_disk_refuses_a_checked_write_and_admits_a_removal),
        TEST(growth_ends_first_then_overwrites_then_accepted_changes),
        TEST(accepted_changes_leave_the_table_room_for_the_log),
        TEST(a_full_disk_admits_a_few_small_files),
        TEST(a_shared_mount_gets_a_margin_and_its_acknowledged_writes_get_the_reserve),
        TEST(a_probe_gets_the_margin_of_the_disks),
        TEST(an_acknowledged_upload_gets_the_reserve_and_its_commit_outlasts_its_pieces),
        TEST(fallocate_needs_room_or_what_the_volume_has_freed),
        TEST(all_volumes_together_are_promised_the_room_for_accepted_changes),
        TEST(returning_space_admits_and_promises_nothing_but_lets_a_write_wait),
        TEST(a_deletion_counts_in_the_sample_or_after_its_stamp),
        TEST(a_sample_that_overlaps_the_save_of_a_deletion_is_skipped),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
