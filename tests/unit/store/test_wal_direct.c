/* The log on the real disk: large batches bypass the page cache, and stay intact if the system refuses that.
 * The linker redirects pwrite() and fcntl() to the wrappers below (tiers.mk). */
#include "tests/unit/unit.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/statfs.h>
#include <unistd.h>

#include "base/prng.h"
#include "store/wal/wal.h"
#include "tests/unit/store_dir.h"

#define LARGE_BYTES (400u << 10)
#define N_ENTRIES 24u

static struct {
    bool refuses_flag;   /* fcntl() refuses O_DIRECT. */
    int direct_error;    /* A direct write stores one block and fails with this errno, unless it is 0. */
    unsigned writes_max; /* Later writes fail, as if the process had died. */
    unsigned direct_writes;
} disk;

int __real_fcntl(int fd, int command, ...);
int __wrap_fcntl(int fd, int command, long arg);
ssize_t __real_pwrite(int fd, const void *from, size_t len, off_t offset);
ssize_t __wrap_pwrite(int fd, const void *from, size_t len, off_t offset);

int __wrap_fcntl(int fd, int command, long arg)
{
    if (!disk.refuses_flag || command != F_SETFL || !(arg & O_DIRECT))
        return __real_fcntl(fd, command, arg);
    errno = EINVAL;
    return -1;
}

ssize_t __wrap_pwrite(int fd, const void *from, size_t len, off_t offset)
{
    if (disk.writes_max == 0) {
        errno = EIO;
        return -1;
    }
    disk.writes_max--;
    bool is_direct = __real_fcntl(fd, F_GETFL) & O_DIRECT, fails = is_direct && disk.direct_error;
    ssize_t n = __real_pwrite(fd, from, fails ? VFS_DIRECT_BYTES : len, offset);
    disk.direct_writes += is_direct && !fails && n > 0;
    if (!fails)
        return n;
    errno = disk.direct_error;
    return -1;
}

struct world {
    struct vfs *vfs;
    struct wal *wal;
};

/* Every third entry is small. The large entries differ in size, so that the batches begin anywhere in a block. */
static struct blob *payload_of(uint64_t index)
{
    struct prng prng;
    prng_init(&prng, index);
    struct blob *payload = blob_alloc(index % 3 ? LARGE_BYTES + prng_between(&prng, 0, 8191) : 100);
    for (size_t i = 0; i < payload->len; i++)
        payload->data[i] = (uint8_t)prng_next(&prng);
    return payload;
}

static enum rgkv_err append(struct world *w, uint64_t index)
{
    struct raft_entry entry = {.index = index, .term = 1, .kind = RAFT_COMMAND, .payload = payload_of(index)};
    struct wal_batch batch = {0};
    wal_batch_add(&batch, &entry, 1, &(struct raft_hard_state){.term = 1}, true);
    enum rgkv_err err = wal_commit(w->wal, &batch);
    wal_batch_release(&batch);
    blob_unref(entry.payload);
    return err;
}

/* Opens the log again, which reads it from the disk, and checks that it has exactly the first `n_entries`. */
static void expect_entries(struct world *w, unsigned n_entries)
{
    static const struct wal_identity id = {1, 2, 3, 4};
    static const struct wal_options options = {.segment_bytes = 2u << 20};
    struct wal_recovered found;
    struct buf why = {0};
    wal_close(w->wal);
    w->wal = NULL;
    assert_int_equal(wal_open(w->vfs, store_dir, &id, &options, &w->wal, &found, &why), RGKV_OK);
    assert_int_equal(found.n_entries, n_entries);
    for (unsigned i = 0; i < n_entries; i++) {
        struct blob *payload = payload_of(i + 1);
        assert_true(bytes_eq(blob_bytes(found.entries[i].payload), blob_bytes(payload)));
        blob_unref(payload);
    }
    wal_recovered_release(&found);
    buf_release(&why);
}

static int set_up(void **state)
{
    struct world *w = mem_zalloc(sizeof(*w));
    *state = w;
    memset(&disk, 0, sizeof(disk));
    disk.writes_max = UINT_MAX;
    if (store_dir_make(state))
        return -1;
    w->vfs = vfs_posix_new();
    expect_entries(w, 0);
    return 0;
}

static int tear_down(void **state)
{
    struct world *w = *state;
    wal_close(w->wal);
    vfs_posix_free(w->vfs);
    mem_free(w);
    return store_dir_remove(state);
}

static void fill_and_check(struct world *w)
{
    for (unsigned index = 1; index <= N_ENTRIES; index++)
        assert_int_equal(append(w, index), RGKV_OK);
    expect_entries(w, N_ENTRIES);
}

static bool has_direct_writes(void)
{
    struct statfs fs;
    assert_int_equal(statfs(store_dir, &fs), 0);
    return fs.f_type == EXT4_SUPER_MAGIC || fs.f_type == XFS_SUPER_MAGIC;
}

static void each_large_batch_is_written_directly_even_at_the_start_of_a_segment(void **state)
{
    fill_and_check(*state);
    assert_int_equal(disk.direct_writes, has_direct_writes() ? N_ENTRIES / 3 * 2 : 0);
}

static void a_file_system_may_refuse_the_flag(void **state)
{
    disk.refuses_flag = true;
    fill_and_check(*state);
    assert_int_equal(disk.direct_writes, 0);
}

static void a_device_may_refuse_the_alignment(void **state)
{
    disk.direct_error = EINVAL;
    fill_and_check(*state);
}

static void a_direct_write_that_fails_halfway_is_repeated_through_the_page_cache(void **state)
{
    disk.direct_error = EIO;
    fill_and_check(*state);
}

/* A large batch takes three writes: up to the first whole block, the direct blocks, and the last block. */
static void a_batch_that_is_interrupted_between_its_writes_is_cut_off(void **state)
{
    struct world *w = *state;
    assert_int_equal(append(w, 1), RGKV_OK);
    for (unsigned writes = 0; writes < (has_direct_writes() ? 3 : 1); writes++) {
        disk.writes_max = writes;
        assert_int_equal(append(w, 2), RGKV_IO);
        disk.writes_max = UINT_MAX;
        expect_entries(w, 1);
    }
    assert_int_equal(append(w, 2), RGKV_OK);
    expect_entries(w, 2);
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(each_large_batch_is_written_directly_even_at_the_start_of_a_segment),
        TEST(a_file_system_may_refuse_the_flag),
        TEST(a_device_may_refuse_the_alignment),
        TEST(a_direct_write_that_fails_halfway_is_repeated_through_the_page_cache),
        TEST(a_batch_that_is_interrupted_between_its_writes_is_cut_off),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
