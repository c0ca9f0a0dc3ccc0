/* What the system's errors mean for our files and for a table, and how a recheck tells a bad block from an outage. */
#include "tests/unit/unit.h"

#include <fcntl.h>
#include <glob.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "store/disk_errors.h"
#include "store/rocks/table_rocks.h"
#include "tests/unit/store_dir.h"

static struct vfs *v;
static struct table_rocks_shared *shared;
static struct table *t;
static char sst[VFS_PATH_BYTES];

/* ---- the disk ---- */

static struct fault {
    int read_error, sync_error;
    ino_t inode;    /* The file whose reads fail. 0: all files. */
    bool is_cached; /* Only reads with O_DIRECT fail. */
} fault;

static bool read_fails(int fd)
{
    struct stat st;
    if (!fault.read_error || fstat(fd, &st) != 0 || (fault.inode && st.st_ino != fault.inode) ||
        (fault.is_cached && !(fcntl(fd, F_GETFL) & O_DIRECT)))
        return false;
    errno = fault.read_error;
    return true;
}

ssize_t pread64(int fd, void *buf, size_t nbytes, off64_t offset)
{
    return read_fails(fd) ? -1 : syscall(SYS_pread64, fd, buf, nbytes, offset);
}

#ifndef __USE_FILE_OFFSET64
ssize_t pread(int fd, void *buf, size_t nbytes, off_t offset) { return pread64(fd, buf, nbytes, offset); }
#endif

int fsync(int fd) { return 0; }

int fdatasync(int fildes)
{
    errno = fault.sync_error;
    return fault.sync_error ? -1 : 0;
}

static void make_unreadable(int number)
{
    struct stat st;
    assert_int_equal(stat(sst, &st), 0);
    fault = (struct fault){.read_error = number, .inode = st.st_ino};
}

static bool has_direct_reads(void)
{
    int fd = open(sst, O_RDONLY | O_DIRECT);
    return fd >= 0 && close(fd) == 0;
}

/* ---- a table with one file ---- */

static enum rgkv_err reopen(void)
{
    table_free(t);
    t = NULL;
    return table_rocks_open(in_store_dir("t"), shared, &t, NULL);
}

static enum rgkv_err get(void)
{
    struct buf value = {0};
    enum rgkv_err err = table_get(t, NULL, bytes_str("key"), &value);
    buf_release(&value);
    return err;
}

static enum rgkv_err scrub(void)
{
    enum rgkv_err err = table_rocks_scrub(t, bytes_str("a"), bytes_str("z"), NULL);
    table_rocks_scrub_end(t);
    return err;
}

static enum rgkv_err read_through_vfs(void)
{
    struct vfs_file *f;
    struct buf data = {0};
    enum rgkv_err err = v->ops->open_to_read(v, sst, &f);
    if (err)
        return err;
    err = v->ops->read(f, 0, 1, &data);
    v->ops->close(f);
    buf_release(&data);
    return err;
}

static enum rgkv_err recheck(const char *name)
{
    char other[VFS_PATH_BYTES];
    struct buf why = {0};
    vfs_path(other, in_store_dir("t"), "CURRENT");
    enum rgkv_err err = disk_errors_recheck(v, in_store_dir(name), other, ".ext", &why);
    assert_true(err != RGKV_DAMAGED || strstr(buf_string(&why), sst));
    buf_release(&why);
    return err;
}

static int setup(void **state)
{
    glob_t found;
    v = vfs_posix_new();
    shared = table_rocks_shared_new(64u << 20, 10);
    if (store_dir_make(state) || reopen() ||
        table_write(t, &(struct table_change){TABLE_PUT, bytes_str("key"), bytes_str("value")}, 1) ||
        table_rocks_flush(t) || glob(in_store_dir("t/*.sst"), 0, NULL, &found))
        return -1;
    snprintf(sst, sizeof(sst), "%s", found.gl_pathv[0]);
    globfree(&found);
    return 0;
}

static int teardown(void **state)
{
    fault = (struct fault){0};
    table_free(t);
    t = NULL;
    table_rocks_shared_free(shared);
    vfs_posix_free(v);
    return store_dir_remove(state);
}

/* ---- tests ---- */

static void a_scrub_finds_a_bad_sector_behind_the_page_cache(void **state)
{
    const int numbers[] = {ENODATA, EIO, EILSEQ, EREMOTEIO, EBADMSG, EUCLEAN};
    for (size_t i = 0; i < ARRAY_LEN(numbers); i++) {
        make_unreadable(numbers[i]);
        fault.is_cached = has_direct_reads();
        assert_int_equal(scrub(), RGKV_IO);
        assert_int_equal(recheck("t"), RGKV_DAMAGED);
        assert_int_equal(recheck("t"), RGKV_DAMAGED);
        assert_int_equal(recheck("another"), RGKV_OK);
        fault = (struct fault){0};
        assert_int_equal(recheck("t"), RGKV_OK);
    }
}

static void a_scrub_works_without_direct_reads(void **state)
{
    fault = (struct fault){.read_error = EINVAL, .is_cached = true};
    assert_int_equal(scrub(), RGKV_OK);
}

static void a_bad_block_is_found_after_an_opening(void **state)
{
    make_unreadable(EIO);
    enum rgkv_err err = reopen();
    assert_int_equal(err ? err : get(), RGKV_IO);
    assert_int_equal(recheck("t"), RGKV_DAMAGED);
}

static void a_bad_block_is_found_on_a_full_disk(void **state)
{
    make_unreadable(EIO);
    fault.sync_error = ENOSPC;
    assert_int_equal(read_through_vfs(), RGKV_IO);
    assert_int_equal(recheck("t"), RGKV_DAMAGED);
    fault.inode = 0;
    assert_int_equal(recheck("t"), RGKV_IO);
}

static void an_outage_is_no_damage(void **state)
{
    fault = (struct fault){.read_error = EIO};
    assert_int_equal(scrub(), RGKV_IO);
    assert_int_equal(get(), RGKV_IO);
    assert_int_equal(recheck("t"), RGKV_IO);
    make_unreadable(EIO);
    fault.sync_error = EIO;
    assert_int_equal(recheck("t"), RGKV_IO);
    fault = (struct fault){0};
    assert_int_equal(recheck("t"), RGKV_OK);
    assert_int_not_equal(access(in_store_dir("t/disk-test"), F_OK), 0);
}

static void a_missing_or_short_file_is_damage(void **state)
{
    assert_int_equal(truncate(sst, 10), 0);
    assert_int_equal(get(), RGKV_DAMAGED);
    assert_int_equal(scrub(), RGKV_DAMAGED);
    assert_int_equal(unlink(sst), 0);
    assert_int_equal(scrub(), RGKV_DAMAGED);
    assert_int_equal(unlink(in_store_dir("t/CURRENT")), 0);
    assert_int_equal(scrub(), RGKV_DAMAGED);
}

/* Raises the limit one by one, so that each of RocksDB's calls of open() fails once. */
static void a_lack_of_descriptors_is_no_error_of_the_disk(void **state)
{
    struct rlimit all, few;
    enum rgkv_err err = RGKV_NO_MEMORY;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &all), 0);
    for (few = (struct rlimit){0, all.rlim_max}; err == RGKV_NO_MEMORY && few.rlim_cur < all.rlim_cur; few.rlim_cur++) {
        table_free(t);
        t = NULL;
        assert_int_equal(setrlimit(RLIMIT_NOFILE, &few), 0);
        err = read_through_vfs();
        err = err ? err : reopen();
        err = err ? err : get();
        err = err ? err : scrub();
        assert_int_equal(setrlimit(RLIMIT_NOFILE, &all), 0);
    }
    assert_int_equal(err, RGKV_OK);
    assert_true(few.rlim_cur > 1);
}

static void a_lack_of_memory_is_no_error_of_the_disk(void **state)
{
    make_unreadable(ENOMEM);
    assert_int_equal(get(), RGKV_NO_MEMORY);
    assert_int_equal(read_through_vfs(), RGKV_NO_MEMORY);
    assert_int_equal(recheck("t"), RGKV_OK);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_scrub_finds_a_bad_sector_behind_the_page_cache),
        TEST(a_scrub_works_without_direct_reads),
        TEST(a_bad_block_is_found_after_an_opening),
        TEST(a_bad_block_is_found_on_a_full_disk),
        TEST(an_outage_is_no_damage),
        TEST(a_missing_or_short_file_is_damage),
        TEST(a_lack_of_descriptors_is_no_error_of_the_disk),
        TEST(a_lack_of_memory_is_no_error_of_the_disk),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
