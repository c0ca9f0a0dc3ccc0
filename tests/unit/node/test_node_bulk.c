/* Uploads and large batches are throttled only while small changes compete with them (node/request/bulk.h). */
#include "kv/volume/batch.h"
#include "tests/unit/node_site.h"

#define PIECE_US 10000u /* The other member takes this long for a piece. */
#define FAR BULK_OFFSET_MIN

static struct kv_request request_for(enum kv_op op)
{
    return (struct kv_request){.op = op, .key = bytes_str("f"), .shard = kv_key_shard(bytes_str("f"), SHARDS)};
}

static enum rgkv_err commit_after(struct site *s, uint64_t client, struct kv_request q, uint64_t us)
{
    mount_submit(s, client, q);
    collect(&s->w);
    s->w.now_us += us;
    site_settle(s);
    return s->mounts[client].err;
}

static void small_change_of(struct site *s, uint64_t client, uint64_t us)
{
    assert_int_equal(commit_after(s, client, request_for(KV_PUT), us), RGKV_OK);
}

static void small_change(struct site *s, uint64_t us) { small_change_of(s, BOB, us); }

static uint64_t upload_open(struct site *s)
{
    assert_int_equal(mount_request(s, ALICE, request_for(KV_UPLOAD_OPEN)), RGKV_OK);
    return s->mounts[ALICE].attr.version;
}

/* Writes one piece of an upload. Returns the mount's result at the time of the commit; a reply may be held back. */
static enum rgkv_err piece(struct site *s, uint64_t upload, uint64_t offset, uint64_t us)
{
    static uint8_t data[BULK_PIECE_BYTES_MIN];
    struct kv_range range = {offset, sizeof(data)};
    struct kv_request q = request_for(KV_UPLOAD_WRITE);
    q.upload.id = upload;
    q.data = bytes_of(data, sizeof(data));
    q.ranges = &range;
    q.n_ranges = 1;
    return commit_after(s, ALICE, q, us);
}

/* Returns an upload that is beyond its first pieces. */
static uint64_t large_upload(struct site *s)
{
    uint64_t upload = upload_open(s);
    assert_int_equal(piece(s, upload, 0, PIECE_US), RGKV_OK);
    assert_int_equal(piece(s, upload, FAR, PIECE_US), RGKV_OK);
    return upload;
}

static void a_copy_does_not_yield_to_its_own_beginning(void **state)
{
    struct site *s = *state;
    small_change_of(s, ALICE, 1000);
    uint64_t upload = large_upload(s);
    assert_int_equal(piece(s, upload, 2 * FAR, PIECE_US), RGKV_OK);
}

static void a_large_upload_yields_to_its_own_mount(void **state)
{
    struct site *s = *state;
    uint64_t upload = large_upload(s);
    small_change_of(s, ALICE, 1000);
    assert_int_equal(piece(s, upload, 2 * FAR, PIECE_US), NO_REPLY);
}

static void a_short_upload_yields_only_to_other_mounts(void **state)
{
    struct site *s = *state;
    uint64_t upload = large_upload(s);
    small_change_of(s, ALICE, 1000);
    assert_int_equal(piece(s, upload, FAR / 4, PIECE_US), RGKV_OK);
    small_change(s, 1000);
    assert_int_equal(piece(s, upload, FAR / 2, PIECE_US), NO_REPLY);
}

static void a_pause_follows_each_piece_while_small_changes_come(void **state)
{
    struct site *s = *state;
    uint64_t upload = large_upload(s);
    small_change(s, 1000);
    assert_int_equal(piece(s, upload, 2 * FAR, PIECE_US), NO_REPLY);
    site_wait(s, PIECE_US / 4);
    assert_int_equal(s->mounts[ALICE].err, NO_REPLY);
    site_wait(s, PIECE_US / 2);
    assert_int_equal(s->mounts[ALICE].err, RGKV_OK);
    site_wait(s, BULK_YIELD_US);
    for (unsigned i = 3; i < 6; i++)
        assert_int_equal(piece(s, upload, i * FAR, PIECE_US), RGKV_OK);
}

static void pieces_yield_for_longer_after_a_change_that_has_waited(void **state)
{
    struct site *s = *state;
    uint64_t upload = large_upload(s);
    small_change(s, 1000);
    small_change(s, BULK_YIELD_US / 2);
    site_wait(s, BULK_YIELD_US);
    piece(s, upload, 2 * FAR, PIECE_US);
    assert_int_equal(piece(s, upload, 3 * FAR, PIECE_US), NO_REPLY);
}

static void pieces_do_not_yield_where_each_commit_is_as_slow(void **state)
{
    struct site *s = *state;
    uint64_t upload = large_upload(s);
    small_change(s, PIECE_US);
    for (unsigned i = 2; i < 5; i++)
        assert_int_equal(piece(s, upload, i * FAR, PIECE_US), RGKV_OK);
}

static void no_reply_is_held_beyond_the_bound(void **state)
{
    struct site *s = *state;
    uint64_t upload = large_upload(s);
    for (unsigned i = 2; i < 100; i++) {
        small_change(s, 1000);
        assert_int_equal(piece(s, upload, i * FAR, PIECE_US), NO_REPLY);
    }
    site_wait(s, bulk_hold_us_max(BULK_PIECE_BYTES_MIN));
    assert_int_equal(site_replica(s)->bulk.held.n, 0);
}

static void a_leader_that_is_deposed_sends_the_held_replies(void **state)
{
    struct site *s = *state;
    uint64_t upload = large_upload(s);
    small_change(s, 1000);
    assert_int_equal(piece(s, upload, 2 * FAR, PIECE_US), NO_REPLY);
    site_reelect(s);
    assert_int_equal(s->mounts[ALICE].err, RGKV_OK);
}

/* ---- volumes ---- */

#define BATCH_BYTES (256u << 10)

struct owner {
    uint64_t client, dir, token, number, file;
};

static enum rgkv_err batch(struct site *s, struct owner *o, const struct change *c, uint64_t us)
{
    uint8_t key[KEY_NUMBER_BYTES];
    struct buf data = {0};
    batch_head_put(&data, &(struct batch_head){o->token, ++o->number});
    if (c)
        change_put(&data, c);
    struct kv_request q = {.op = KV_VOLUME_BATCH, .key = key_for_ino(o->dir, key), .data = buf_bytes(&data)};
    q.shard = kv_key_shard(q.key, SHARDS);
    enum rgkv_err err = commit_after(s, o->client, q, us);
    buf_release(&data);
    return err;
}

static enum rgkv_err write_batch(struct site *s, struct owner *o, size_t bytes)
{
    static uint8_t data[BATCH_BYTES];
    const struct change c = {.kind = CHANGE_WRITE, .ino = o->file, .data = bytes_of(data, bytes)};
    return batch(s, o, &c, bytes == BATCH_BYTES ? PIECE_US : 1000);
}

static struct owner owner_new(struct site *s, uint64_t client, const char *name)
{
    const struct test_mount *m = &s->mounts[client];
    struct test_file dir = mount_create(s, KV_MKDIR, name);
    struct kv_request take = {.op = KV_VOLUME_TAKE, .key = bytes_str(name), .shard = dir.shard, .data = bytes_str("h")};
    assert_int_equal(mount_request(s, client, take), RGKV_OK);
    struct owner o = {client, m->attr.ino, m->attr.version};
    assert_int_equal(batch(s, &o, NULL, 1000), RGKV_OK);
    o.file = batch_reply_of(&(struct kv_reply){.has_attr = true, .attr = m->attr}).numbers_from;
    const struct change c = {.kind = CHANGE_CREATE, .dir = o.dir, .name = bytes_str("f"), .ino = o.file, .mode = 0600};
    assert_int_equal(batch(s, &o, &c, 1000), RGKV_OK);
    site_wait(s, 2 * BULK_YIELD_US);
    return o;
}

/* The copy sends its next batch when it has a reply. Returns the time for 40 batches. */
static uint64_t copy_us(struct site *s, struct owner *copy, struct owner *neighbour)
{
    uint64_t start_us = s->w.now_us;
    for (unsigned i = 0; i < 40; i++) {
        write_batch(s, copy, BATCH_BYTES);
        if (neighbour)
            assert_int_equal(write_batch(s, neighbour, 512), RGKV_OK);
        while (s->mounts[copy->client].err == NO_REPLY)
            site_wait(s, 500);
        assert_int_equal(s->mounts[copy->client].err, RGKV_OK);
    }
    return s->w.now_us - start_us;
}

static void a_volume_pauses_beside_commits_and_keeps_half_of_its_speed(void **state)
{
    struct site *s = *state;
    struct owner copy = owner_new(s, ALICE, "a"), database = owner_new(s, BOB, "b");
    uint64_t alone_us = copy_us(s, &copy, NULL);
    assert_int_equal(alone_us, 40 * PIECE_US);
    assert_in_range(copy_us(s, &copy, &database), alone_us * 5 / 4, alone_us * 2);
    site_wait(s, 2 * BULK_YIELD_US);
    assert_int_equal(copy_us(s, &copy, NULL), alone_us);
}

static void two_copies_do_not_yield_to_the_small_batches_between_their_files(void **state)
{
    struct site *s = *state;
    struct owner a = owner_new(s, ALICE, "a"), b = owner_new(s, BOB, "b");
    for (unsigned i = 0; i < 4; i++) {
        assert_int_equal(write_batch(s, &a, BATCH_BYTES), RGKV_OK);
        assert_int_equal(write_batch(s, &a, 512), RGKV_OK);
        assert_int_equal(write_batch(s, &b, BATCH_BYTES), RGKV_OK);
        assert_int_equal(write_batch(s, &b, BATCH_BYTES), RGKV_OK);
    }
}

/* Returns an owner whose last reply is held. */
static struct owner yielding_copy(struct site *s)
{
    struct owner copy = owner_new(s, ALICE, "a");
    assert_int_equal(write_batch(s, &copy, BATCH_BYTES), RGKV_OK);
    small_change(s, 1000);
    assert_int_equal(write_batch(s, &copy, BATCH_BYTES), NO_REPLY);
    return copy;
}

static void a_small_batch_does_not_pass_the_held_replies_of_its_volume(void **state)
{
    struct site *s = *state;
    struct owner copy = yielding_copy(s);
    write_batch(s, &copy, 512);
    assert_int_equal(site_replica(s)->bulk.held.n, 2);
}

static void a_held_reply_promises_the_disk_room_of_its_departure(void **state)
{
    struct site *s = *state;
    yielding_copy(s);
    uint64_t before = member_disks_promise(s->w.n, site_replica(s));
    step(&s->w, (struct node_input){.kind = NODE_DISK_SPACE, .disk_free = 1 << 20, .disk_total = 1 << 30});
    site_wait(s, PIECE_US);
    assert_int_equal(s->mounts[ALICE].err, RGKV_OK);
    struct reader promise = reader_of(buf_bytes(&s->mounts[ALICE].data));
    assert_true(read_le64(&promise) < before && promise.ok);
}

#define SITE_TEST(name) cmocka_unit_test_setup_teardown(name, site_setup, site_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        SITE_TEST(a_copy_does_not_yield_to_its_own_beginning),
        SITE_TEST(a_large_upload_yields_to_its_own_mount),
        SITE_TEST(a_short_upload_yields_only_to_other_mounts),
        SITE_TEST(a_pause_follows_each_piece_while_small_changes_come),
        SITE_TEST(pieces_yield_for_longer_after_a_change_that_has_waited),
        SITE_TEST(pieces_do_not_yield_where_each_commit_is_as_slow),
        SITE_TEST(no_reply_is_held_beyond_the_bound),
        SITE_TEST(a_leader_that_is_deposed_sends_the_held_replies),
        SITE_TEST(a_volume_pauses_beside_commits_and_keeps_half_of_its_speed),
        SITE_TEST(two_copies_do_not_yield_to_the_small_batches_between_their_files),
        SITE_TEST(a_small_batch_does_not_pass_the_held_replies_of_its_volume),
        SITE_TEST(a_held_reply_promises_the_disk_room_of_its_departure),
    };
    return cmocka_run_group_tests_name("bulk", tests, NULL, NULL);
}
