/* The ballast, on a disk that has no other file. */
#include "tests/unit/unit.h"

#include "base/disk_marks.h"
#include "store/ballast.h"

#define MIB (1ull << 20)

static uint64_t disk_bytes, used_bytes, file_bytes;
static bool is_sparse; /* Only written bytes take space. */

static enum rgkv_err disk_open(struct vfs *v, const char *path, bool create, struct vfs_file **ret_f)
{
    *ret_f = (struct vfs_file *)v;
    return RGKV_OK;
}

static enum rgkv_err disk_unlink(struct vfs *v, const char *path) { return RGKV_OK; }
static void disk_close(struct vfs_file *f) { used_bytes = file_bytes = 0; }
static uint64_t disk_size(struct vfs_file *f) { return file_bytes; }
static bool disk_is_allocated(struct vfs_file *f) { return !is_sparse; }

static enum rgkv_err disk_resize(struct vfs_file *f, uint64_t len)
{
    file_bytes = len;
    used_bytes = is_sparse ? 0 : len;
    return RGKV_OK;
}

/* Data takes no space if it begins like the write before, as with compression or deduplication. */
static enum rgkv_err disk_append(struct vfs_file *f, struct bytes data)
{
    static uint8_t last[16];
    file_bytes += data.len;
    used_bytes += memcmp(last, data.data, sizeof(last)) ? data.len : 0;
    memcpy(last, data.data, sizeof(last));
    return RGKV_OK;
}

static enum rgkv_err disk_free_space(struct vfs *v, const char *path, uint64_t *ret_free, uint64_t *ret_total)
{
    *ret_free = disk_bytes - used_bytes;
    *ret_total = disk_bytes;
    return RGKV_OK;
}

static const struct vfs_ops disk_ops = {.open = disk_open,
                                        .unlink = disk_unlink,
                                        .close = disk_close,
                                        .preallocate = disk_resize,
                                        .truncate = disk_resize,
                                        .size = disk_size,
                                        .is_allocated = disk_is_allocated,
                                        .append = disk_append,
                                        .free_space = disk_free_space};
static struct vfs disk = {&disk_ops};

static uint64_t free_mib(struct ballast *b, uint64_t now_us)
{
    uint64_t free_bytes, total_bytes;
    assert_int_equal(ballast_measure(b, now_us, &free_bytes, &total_bytes), RGKV_OK);
    return free_bytes / MIB;
}

static void it_never_counts_as_free_and_returns_after_a_pause(void **state)
{
    struct ballast *b = ballast_new(&disk, ".");
    disk_bytes = 160 * MIB;
    assert_int_equal(free_mib(b, 0), 150);
    assert_int_equal(used_bytes, 10 * MIB);
    assert_int_equal(free_mib(b, 0), 150);
    ballast_release(b, 0);
    assert_int_equal(free_mib(b, BALLAST_PAUSE_US - 1), 150);
    assert_int_equal(used_bytes, 0);
    assert_int_equal(free_mib(b, BALLAST_PAUSE_US), 150);
    assert_int_equal(used_bytes, 10 * MIB);
    ballast_free(b);
}

static void neither_a_full_disk_nor_an_ample_one_gets_it(void **state)
{
    struct ballast *b = ballast_new(&disk, ".");
    disk_bytes = 64 * MIB;
    assert_int_equal(free_mib(b, 0), 60);
    disk_bytes = disk_mark_bytes(0, MARK_BALLAST);
    assert_int_equal(free_mib(b, 0), disk_bytes / MIB);
    assert_int_equal(used_bytes, 0);
    ballast_free(b);
}

static void it_is_written_in_steps_where_allocating_takes_no_space(void **state)
{
    struct ballast *b = ballast_new(&disk, ".");
    is_sparse = true;
    disk_bytes = 640 * MIB;
    for (uint64_t steps = 0; steps < 5; steps++) {
        assert_int_equal(free_mib(b, 0), 600);
        assert_int_equal(used_bytes, MIN(steps * BALLAST_STEP_BYTES, 40 * MIB));
        ballast_fill(b, 0);
    }
    ballast_release(b, 0);
    ballast_fill(b, 0);
    assert_int_equal(used_bytes, 0);
    ballast_free(b);
    is_sparse = false;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(it_never_counts_as_free_and_returns_after_a_pause),
        cmocka_unit_test(neither_a_full_disk_nor_an_ample_one_gets_it),
        cmocka_unit_test(it_is_written_in_steps_where_allocating_takes_no_space),
    };
    return cmocka_run_group_tests_name("ballast", tests, NULL, NULL);
}
