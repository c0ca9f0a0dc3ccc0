/* The headroom, on a disk that has one other writer. */
#include "tests/unit/unit.h"

#include "base/disk_marks.h"
#include "store/headroom.h"

#define MIB (1ull << 20)
#define DISK_BYTES (1024 * MIB)

static uint64_t others_bytes, file_bytes, hole_bytes;
static bool is_like_zfs;    /* Only written bytes take space, a write may exceed the free space, … */
static uint64_t late_bytes; /* … and truncated bytes stay in use until the test clears this count. */

static uint64_t free_bytes(void)
{
    return DISK_BYTES - MIN(DISK_BYTES, others_bytes + late_bytes + file_bytes - hole_bytes);
}

static enum rgkv_err disk_open(struct vfs *v, const char *path, bool create, struct vfs_file **ret_f)
{
    *ret_f = (struct vfs_file *)v;
    return RGKV_OK;
}

static void disk_close(struct vfs_file *f) {}
static uint64_t disk_size(struct vfs_file *f) { return file_bytes; }

static enum rgkv_err disk_truncate(struct vfs_file *f, uint64_t len)
{
    uint64_t cut = file_bytes - len, cut_hole = MIN(hole_bytes, cut); /* The hole is at the end. */
    late_bytes += is_like_zfs ? cut - cut_hole : 0;
    hole_bytes -= cut_hole;
    file_bytes = len;
    return is_like_zfs && !free_bytes() ? RGKV_NO_SPACE : RGKV_OK;
}

static bool disk_is_allocated(struct vfs_file *f) { return !hole_bytes; }
static enum rgkv_err disk_sync(struct vfs_file *f) { return RGKV_OK; }

static enum rgkv_err disk_append(struct vfs_file *f, struct bytes data)
{
    file_bytes += data.len;
    return RGKV_OK;
}

static enum rgkv_err disk_preallocate(struct vfs_file *f, uint64_t len)
{
    if (is_like_zfs)
        hole_bytes += len - file_bytes;
    else if (len > file_bytes + free_bytes())
        return RGKV_NO_SPACE;
    file_bytes = MAX(file_bytes, len);
    return RGKV_OK;
}

static enum rgkv_err disk_free_space(struct vfs *v, const char *path, uint64_t *ret_free, uint64_t *ret_total)
{
    *ret_free = free_bytes();
    *ret_total = DISK_BYTES - (is_like_zfs ? others_bytes : 0);
    return RGKV_OK;
}

static const struct vfs_ops disk_ops = {.open = disk_open,
                                        .close = disk_close,
                                        .size = disk_size,
                                        .is_allocated = disk_is_allocated,
                                        .append = disk_append,
                                        .sync = disk_sync,
                                        .truncate = disk_truncate,
                                        .preallocate = disk_preallocate,
                                        .free_space = disk_free_space};
static struct vfs disk = {&disk_ops};

static enum rgkv_err take_space(void *arg)
{
    const uint64_t *bytes = arg;
    if (*bytes > free_bytes())
        return RGKV_NO_SPACE;
    others_bytes += *bytes;
    return RGKV_OK;
}

static enum rgkv_err write_bytes(struct headroom *h, enum headroom_share share, uint64_t bytes)
{
    return headroom_run(h, share, take_space, &bytes);
}

/* One process has made the file. Then the disk was filled, and this is the next process. */
static struct headroom *restarted_on_a_full_disk(void)
{
    struct headroom *h = headroom_new(&disk, ".");
    others_bytes = file_bytes = hole_bytes = 0;
    headroom_fill(h);
    headroom_free(h);
    others_bytes += free_bytes();
    return headroom_new(&disk, ".");
}

static void a_write_takes_only_what_it_needs(void **state)
{
    struct headroom *h = restarted_on_a_full_disk();
    headroom_fill(h);
    assert_int_equal(write_bytes(h, HEADROOM_NONE, 1), RGKV_NO_SPACE);
    assert_int_equal(write_bytes(h, HEADROOM_ALL, MIB), RGKV_OK);
    assert_int_equal(file_bytes, HEADROOM_BYTES_MAX - MIB);
    assert_int_equal(write_bytes(h, HEADROOM_ALL, HEADROOM_BYTES_MAX), RGKV_NO_SPACE);
    assert_int_equal(file_bytes, HEADROOM_BYTES_MAX - MIB);
    headroom_free(h);
}

static void half_of_it_stays_for_the_controller(void **state)
{
    struct headroom *h = restarted_on_a_full_disk();
    assert_int_equal(write_bytes(h, HEADROOM_HALF, HEADROOM_BYTES_MAX / 2), RGKV_OK);
    assert_int_equal(write_bytes(h, HEADROOM_HALF, 1), RGKV_NO_SPACE);
    assert_int_equal(write_bytes(h, HEADROOM_ALL, HEADROOM_BYTES_MAX / 2), RGKV_OK);
    others_bytes = 0;
    headroom_fill(h);
    assert_int_equal(file_bytes, HEADROOM_BYTES_MAX);
    headroom_free(h);
}

static void a_sparse_copy_of_the_file_gets_its_space(void **state)
{
    struct headroom *h = headroom_new(&disk, ".");
    others_bytes = 0;
    file_bytes = hole_bytes = HEADROOM_BYTES_MAX;
    headroom_fill(h);
    assert_int_equal(free_bytes(), DISK_BYTES - HEADROOM_BYTES_MAX);
    headroom_free(h);
}

static void a_retry_gets_written_space_that_returns_late(void **state)
{
    is_like_zfs = true;
    struct headroom *h = restarted_on_a_full_disk();
    assert_int_equal(others_bytes, DISK_BYTES - HEADROOM_BYTES_MAX);
    assert_int_equal(write_bytes(h, HEADROOM_ALL, MIB), RGKV_NO_SPACE);
    late_bytes = 0;
    headroom_fill(h);
    assert_int_equal(write_bytes(h, HEADROOM_ALL, MIB), RGKV_OK);
    others_bytes = 0;
    headroom_fill(h);
    assert_int_equal(free_bytes(), DISK_BYTES - HEADROOM_BYTES_MAX);
    headroom_free(h);
    is_like_zfs = false;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_write_takes_only_what_it_needs),
        cmocka_unit_test(half_of_it_stays_for_the_controller),
        cmocka_unit_test(a_sparse_copy_of_the_file_gets_its_space),
        cmocka_unit_test(a_retry_gets_written_space_that_returns_late),
    };
    return cmocka_run_group_tests_name("headroom", tests, NULL, NULL);
}
