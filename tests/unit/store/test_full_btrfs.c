/* A write to a full btrfs can fail with EAGAIN, which is also the errno of a locked table. */
#include "tests/unit/unit.h"

#include "store/disk_errors.h"
#include "store/rocks/internal.h"

#define AGAIN ": Resource temporarily unavailable"

static void a_write_with_eagain_lacks_space(void **state)
{
    assert_int_equal(disk_error_of(EAGAIN, "wal/1.wal"), RGKV_NO_SPACE);
    assert_int_equal(table_rocks_error_of("IO error: While appending to file: t/MANIFEST-13" AGAIN), RGKV_NO_SPACE);
}

static void a_locked_table_is_no_full_disk(void **state)
{
    assert_int_equal(table_rocks_error_of("IO error: While lock file: t/LOCK" AGAIN), RGKV_CONFLICT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_write_with_eagain_lacks_space),
        cmocka_unit_test(a_locked_table_is_no_full_disk),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
