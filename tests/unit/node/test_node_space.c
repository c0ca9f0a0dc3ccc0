/* What a leader on a full disk tells the writes that it refuses, and which writes it admits (P144, P158). */
#include "tests/unit/kv_save.h"
#include "tests/unit/node_site.h"

#include "base/disk_marks.h"
#include "kv/open_uploads.h"
#include "kv/space_refusal.h"

#define SECOND_US 1000000u
#define DISK_BYTES (UINT64_C(32) << 30)
#define PIECE_BYTES (1u << 20)

static const uint8_t piece[PIECE_BYTES] = {1};

static enum rgkv_err request(struct site *s, uint64_t client, const char *key, struct kv_request q)
{
    q.key = bytes_str(key);
    q.shard = kv_key_shard(q.key, SHARDS);
    q.mode = 0644;
    return mount_request(s, client, q);
}

/* Both members' disks are full, but their reserves are not. */
static void fill_disks(struct site *s)
{
    const uint64_t free_bytes = disk_low_water_bytes(DISK_BYTES) - PIECE_BYTES;
    s->w.full_disk = (struct msg_disk){free_bytes, DISK_BYTES};
    site_wait(s, SECOND_US);
    step(&s->w, (struct node_input){NODE_DISK_SPACE, .disk_free = free_bytes, .disk_total = DISK_BYTES});
    step(&s->w, (struct node_input){NODE_GARBAGE, .disk_free = free_bytes});
    site_wait(s, 2 * SECOND_US);
}

static void renew(struct site *s, uint64_t upload)
{
    assert_int_equal(request(s, ALICE, "large", (struct kv_request){.op = KV_UPLOAD_WRITE, .upload.id = upload}),
                     RGKV_OK);
}

static uint64_t begin_upload(struct site *s)
{
    assert_int_equal(request(s, ALICE, "large", (struct kv_request){.op = KV_UPLOAD_OPEN}), RGKV_OK);
    const uint64_t upload = s->mounts[ALICE].attr.version;
    for (uint64_t at = 0; at < 4 * PIECE_BYTES; at += PIECE_BYTES) {
        const struct kv_request q = {.op = KV_UPLOAD_WRITE,
                                     .upload.id = upload,
                                     .data = bytes_of(piece, PIECE_BYTES),
                                     .n_ranges = 1,
                                     .ranges = &(struct kv_range){at, PIECE_BYTES}};
        assert_int_equal(request(s, ALICE, "large", q), RGKV_OK);
    }
    return upload;
}

/* Returns the wait that the refusal of a write asks for. */
static uint64_t refused_wait_us(struct site *s, uint64_t client)
{
    const struct kv_request put = {.op = KV_PUT, .data = bytes_str("x")};
    assert_int_equal(request(s, client, "small", put), RGKV_NO_SPACE);
    return space_refusal_wait_us(&(struct kv_reply){.attr = s->mounts[client].attr});
}

static void a_write_waits_for_a_killed_mount_although_an_earlier_write_has_failed(void **state)
{
    struct site *s = *state;
    const uint64_t upload = begin_upload(s);
    fill_disks(s);
    assert_true(refused_wait_us(s, BOB) > 2 * SECOND_US);
    site_wait(s, SECOND_US);
    renew(s, upload);
    assert_true(refused_wait_us(s, BOB) < SECOND_US); /* The first write fails. */
    /* The uploading mount dies now, and the next write begins. */
    for (uint64_t waited_us = 0; waited_us < UPLOAD_IDLE_US; waited_us += SECOND_US / 5) {
        assert_true(refused_wait_us(s, BOB) > waited_us);
        site_wait(s, SECOND_US / 5);
    }
    site_wait(s, SECOND_US);
    assert_false(kv_has_uploads(site_replica(s)->kv));
}

static void a_write_does_not_wait_for_an_upload_of_its_own_mount(void **state)
{
    struct site *s = *state;
    begin_upload(s);
    fill_disks(s);
    assert_int_equal(refused_wait_us(s, ALICE), 0);
}

/* Writes one byte into a file of one byte whose rows are in no cache. */
static enum rgkv_err patch_uncached(struct site *s, uint64_t offset)
{
    const struct kv_request patch = {.op = KV_PATCH,
                                     .flags = KV_MUST_EXIST,
                                     .data = bytes_str("y"),
                                     .n_ranges = 1,
                                     .ranges = &(struct kv_range){offset, 1}};
    assert_int_equal(request(s, BOB, "file", (struct kv_request){.op = KV_PUT, .data = bytes_str("x")}), RGKV_OK);
    fill_disks(s);
    const uint64_t cache_bytes = s->w.n->rows.bytes_max;
    s->w.n->rows.bytes_max = 0;
    assert_int_equal(kv_save(site_replica(s)->kv), RGKV_OK);
    for (char other[] = "a"; other[0] <= 'z'; other[0]++) /* Each read evicts some rows. */
        assert_int_equal(request(s, BOB, other, (struct kv_request){.op = KV_STAT}), RGKV_NOT_FOUND);
    s->w.n->rows.bytes_max = cache_bytes;
    table_mem_cold(s->w.tables[0], 1);
    return request(s, BOB, "file", patch);
}

static void an_uncached_file_cannot_grow_into_the_reserve(void **state)
{
    assert_int_equal(patch_uncached(*state, 1), RGKV_NO_SPACE);
}

static void an_uncached_file_can_be_overwritten(void **state) { assert_int_equal(patch_uncached(*state, 0), RGKV_OK); }

#define TEST(name) cmocka_unit_test_setup_teardown(name, site_setup, site_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_write_waits_for_a_killed_mount_although_an_earlier_write_has_failed),
        TEST(a_write_does_not_wait_for_an_upload_of_its_own_mount),
        TEST(an_uncached_file_cannot_grow_into_the_reserve),
        TEST(an_uncached_file_can_be_overwritten),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
