/* P120: each file of a replica is removed, cut or overwritten in turn. A start then deletes no data, and all rows are
 * back as soon as the file is. */
#include "tests/unit/unit.h"

#include <glob.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/prng.h"
#include "node/request/apply.h"
#include "rows/rows.h"
#include "server/replica_files.h"
#include "tests/unit/store_dir.h"

#define ROUNDS 3u      /* Each makes a table file. */
#define ROUND_ROWS 17u /* Enough for extents. */
#define ROWS (ROUNDS * ROUND_ROWS)
#define RECORD_HEADER_BYTES 7u /* In a MANIFEST: le32 checksum, le16 length, type. */
#define MANIFEST "copy/table.2/MANIFEST-*"

static struct vfs *vfs;
static struct table_rocks_shared *shared;
static struct replica_files files;
static struct buf why;
static size_t last_flush_offset; /* In the MANIFEST. */

/* Syncs are skipped for speed: no test cuts the power. */
int fsync(int fd) { return 0; }
int fdatasync(int fildes) { return 0; }

/* ---- files ---- */

/* The paths of directories end with a slash. */
static glob_t find(const char *pattern)
{
    glob_t found;
    assert_int_equal(glob(in_store_dir(pattern), GLOB_BRACE | GLOB_MARK, NULL, &found), 0);
    return found;
}

static bool is_directory(const char *path) { return path[strlen(path) - 1] == '/'; }

static struct buf read_file(const char *path)
{
    struct buf content = {0};
    struct vfs_file *f;
    assert_int_equal(vfs->ops->open_to_read(vfs, path, &f), RGKV_OK);
    assert_int_equal(vfs->ops->read(f, 0, vfs->ops->size(f), &content), RGKV_OK);
    vfs->ops->close(f);
    return content;
}

static void write_file(const char *path, struct bytes content)
{
    struct vfs_file *f;
    assert_int_equal(vfs_create_over(vfs, path, &f), RGKV_OK);
    assert_int_equal(vfs->ops->append(f, content), RGKV_OK);
    vfs->ops->close(f);
}

static uint64_t hash_of_all_files(void)
{
    glob_t all = find("{*,*/*,*/*/*,*/*/*/*}");
    uint64_t hash = 0;
    for (char **path = all.gl_pathv; *path; path++) {
        struct buf content = is_directory(*path) ? (struct buf){0} : read_file(*path);
        buf_put(&content, bytes_str(*path));
        hash = hash64_seeded(buf_bytes(&content), hash);
        buf_release(&content);
    }
    globfree(&all);
    return hash;
}

/* ---- the replica ---- */

static enum rgkv_err start(bool blank)
{
    struct wal_recovered found = {0};
    replica_files_close(&files);
    files = (struct replica_files){.vfs = vfs, .shared = shared, .identity = {1, 2, 3, 4}, .blank = blank};
    vfs_path(files.dir, store_dir, "copy");
    buf_clear(&why);
    enum rgkv_err err = replica_files_open(&files, &found, &why);
    wal_recovered_release(&found);
    return !err && !files.wal ? RGKV_DAMAGED : err;
}

static struct blob *value_new(unsigned row)
{
    struct buf value = {0};
    struct prng prng;
    prng_init(&prng, row);
    buf_put_le32(&value, 0);
    while (value.len < VALUE_CHUNK_BYTES)
        buf_put_le64(&value, prng_next(&prng));
    struct blob *b = blob_new(buf_bytes(&value));
    buf_release(&value);
    return b;
}

static void flush(void)
{
    glob_t manifests = find(MANIFEST);
    struct stat st;
    assert_int_equal(stat(manifests.gl_pathv[manifests.gl_pathc - 1], &st), 0);
    last_flush_offset = (size_t)st.st_size;
    globfree(&manifests);
    assert_int_equal(extent_table_flush(files.table), RGKV_OK);
}

static void store_rows(unsigned first)
{
    const struct raft_config config = {.n = 1, .members = {{.id = 4, .node = 1, .voter = true, .addr = "a:1"}}};
    struct raft_entry entries[ROUND_ROWS];
    struct rowkey keys[ROUND_ROWS];
    struct table_change rows[ROUND_ROWS + 1];
    struct wal_batch batch = {0};
    struct buf applied = {0};
    for (unsigned i = 0; i < ROUND_ROWS; i++) {
        entries[i] = (struct raft_entry){.index = first + i + 1, .term = 1, .kind = RAFT_COMMAND};
        entries[i].payload = value_new(first + i);
        keys[i] = row_data(0, 1, first + i, 1);
        rows[i] = (struct table_change){TABLE_PUT, rowkey_bytes(&keys[i]), blob_bytes(entries[i].payload)};
    }
    applied_row_encode(&applied, first + ROUND_ROWS, 1, &config);
    rows[ROUND_ROWS] = (struct table_change){TABLE_PUT, bytes_str(TABLE_APPLIED_KEY), buf_bytes(&applied)};
    wal_batch_add(&batch, entries, ROUND_ROWS, &(struct raft_hard_state){.term = 1}, true);
    assert_int_equal(wal_commit(files.wal, &batch), RGKV_OK);
    extent_table_offer(files.table, entries, ROUND_ROWS);
    assert_int_equal(table_write(files.table, rows, ARRAY_LEN(rows)), RGKV_OK);
    extent_table_offer(files.table, NULL, 0);
    flush();
    wal_batch_release(&batch);
    buf_release(&applied);
    for (unsigned i = 0; i < ROUND_ROWS; i++)
        blob_unref(entries[i].payload);
}

/* The rows are only in table.2. The empty table.1 is left as by a crash. */
static void make_replica(void)
{
    replica_files_close(&files);
    assert_int_equal(vfs->ops->remove_tree(vfs, in_store_dir("copy")), RGKV_OK);
    assert_int_equal(start(true), RGKV_OK);
    assert_int_equal(replica_files_incoming(&files, &why), RGKV_OK);
    assert_int_equal(replica_files_install(&files, 0, 0, &why), RGKV_OK);
    for (unsigned first = 0; first < ROWS; first += ROUND_ROWS) {
        store_rows(first);
        assert_int_equal(wal_compact(files.wal, first + ROUND_ROWS, NULL), RGKV_OK);
    }
    replica_files_close(&files);
}

static void expect_all_rows(void)
{
    if (start(false))
        fail_msg("%s", buf_string(&why));
    for (unsigned row = 0; row < ROWS; row++) {
        struct rowkey key = row_data(0, 1, row, 1);
        struct blob *wanted = value_new(row);
        struct buf found = {0};
        assert_int_equal(table_get(files.table, NULL, rowkey_bytes(&key), &found), RGKV_OK);
        assert_true(bytes_eq(buf_bytes(&found), blob_bytes(wanted)));
        blob_unref(wanted);
        buf_release(&found);
    }
}

/* ---- damage ---- */

enum damage { MISSING, CUT, ZEROS, GARBAGE };

/* Damages the file from `offset` on, starts twice, and puts the file back. Returns true if the starts were refused. */
static bool is_refused(const char *path, enum damage damage, size_t offset)
{
    assert_int_equal(rename(path, in_store_dir("saved")), 0);
    if (damage != MISSING) {
        struct buf content = read_file(in_store_dir("saved"));
        memset(content.data + offset, damage == ZEROS ? 0 : 0xa5, content.len - offset);
        write_file(path, bytes_of(content.data, damage == CUT ? offset : content.len));
        buf_release(&content);
    }
    const uint64_t before = hash_of_all_files();
    const enum rgkv_err err = start(false);
    assert_int_equal(start(false), err);
    replica_files_close(&files);
    if (err && (err != RGKV_DAMAGED || hash_of_all_files() != before))
        fail_msg("%s, damage %d at %zu: no report of damage, or files have changed: %s, %s", path, damage, offset,
                 rgkv_err_name(err), buf_string(&why));
    assert_int_equal(rename(in_store_dir("saved"), path), 0);
    return err;
}

static void try_damage(const char *path, enum damage damage, size_t offset)
{
    if (is_refused(path, damage, offset))
        return;
    expect_all_rows();
    make_replica();
}

/* ---- the tests ---- */

static void P120_no_damaged_file_costs_another_one(void **state)
{
    glob_t all = find("copy{,/current,/wal,/wal/*.wal,/table.2,/table.2/*,/table.2/extents/*}");
    assert_non_null(strstr(all.gl_pathv[all.gl_pathc - 1], ".ext"));
    for (char **path = all.gl_pathv; *path; path++) {
        struct stat st;
        assert_int_equal(stat(*path, &st), 0);
        try_damage(*path, MISSING, 0);
        for (enum damage damage = CUT; damage <= GARBAGE && S_ISREG(st.st_mode) && st.st_size; damage++)
            try_damage(*path, damage, strstr(*path, ".wal") ? 0 : (size_t)st.st_size / 2);
    }
    globfree(&all);
    expect_all_rows();
}

/* After a failed sync the MANIFEST may be whole only in the page cache. */
static void P116_no_start_keeps_relying_on_the_old_manifest(void **state)
{
    for (unsigned starts = 0; starts < 2; starts++) {
        glob_t old = find(MANIFEST);
        expect_all_rows();
        replica_files_close(&files);
        for (char **path = old.gl_pathv; *path; path++)
            write_file(*path, BYTES_EMPTY);
        globfree(&old);
    }
    expect_all_rows();
}

static void a_missing_file_is_named(void **state)
{
    glob_t all = find("copy/table.2/*.sst");
    for (char **path = all.gl_pathv; *path; path++) {
        assert_true(is_refused(*path, MISSING, 0));
        assert_non_null(strstr(buf_string(&why), *path));
    }
    globfree(&all);
}

static void P120_a_manifest_that_has_lost_a_flush_is_not_taken_for_a_crash(void **state)
{
    glob_t manifest = find(MANIFEST);
    const char *path = manifest.gl_pathv[0];
    struct buf content = read_file(path);
    for (size_t at = 0; at <= last_flush_offset; at += RECORD_HEADER_BYTES + le_read(content.data + at + 4, 2)) {
        assert_true(is_refused(path, CUT, at));
        assert_true(is_refused(path, CUT, at + RECORD_HEADER_BYTES + 1));
        assert_true(is_refused(path, ZEROS, at));
    }
    buf_release(&content);
    globfree(&manifest);
    expect_all_rows();
}

static void P120_an_interrupted_ingestion_excuses_no_older_file(void **state)
{
    glob_t tables = find("copy/table.2/*.sst");
    write_file(in_store_dir("copy/table.2/ingesting"), BYTES_EMPTY);
    for (char **path = tables.gl_pathv; *path; path++)
        assert_true(is_refused(*path, MISSING, 0));
    globfree(&tables);
    expect_all_rows();
}

/* Returns the table files. The log still has the rows of the last one. */
static glob_t flush_once_more(void)
{
    assert_int_equal(start(false), RGKV_OK);
    store_rows(ROWS);
    replica_files_close(&files);
    return find("copy/table.2/*.sst");
}

static void the_file_of_an_interrupted_flush_is_removed(void **state)
{
    glob_t tables = flush_once_more(), manifest = find(MANIFEST);
    assert_int_equal(truncate(manifest.gl_pathv[0], (off_t)last_flush_offset), 0);
    expect_all_rows();
    replica_files_close(&files);
    assert_int_equal(access(tables.gl_pathv[tables.gl_pathc - 1], F_OK), -1);
    globfree(&tables);
    globfree(&manifest);
}

static void the_lost_file_of_a_failed_ingestion_is_no_damage(void **state)
{
    glob_t tables = flush_once_more();
    write_file(in_store_dir("copy/table.2/ingesting"), BYTES_EMPTY);
    assert_int_equal(unlink(tables.gl_pathv[tables.gl_pathc - 1]), 0);
    expect_all_rows();
    globfree(&tables);
}

static void P120_a_replaced_table_is_removed_but_no_administrators_copy(void **state)
{
    assert_int_equal(mkdir(in_store_dir("copy/table.2.bak"), 0700), 0);
    expect_all_rows();
    assert_int_equal(access(in_store_dir("copy/table.2.bak"), F_OK), 0);
    assert_int_equal(access(in_store_dir("copy/table.1"), F_OK), -1);
}

static int setup(void **state)
{
    assert_int_equal(store_dir_make(state), 0);
    vfs = vfs_posix_new();
    shared = table_rocks_shared_new(8u << 20, 0);
    make_replica();
    return 0;
}

static int teardown(void **state)
{
    replica_files_close(&files);
    table_rocks_shared_free(shared);
    vfs_posix_free(vfs);
    buf_release(&why);
    return store_dir_remove(state);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(P120_no_damaged_file_costs_another_one),
        TEST(P116_no_start_keeps_relying_on_the_old_manifest),
        TEST(a_missing_file_is_named),
        TEST(P120_a_manifest_that_has_lost_a_flush_is_not_taken_for_a_crash),
        TEST(P120_an_interrupted_ingestion_excuses_no_older_file),
        TEST(the_file_of_an_interrupted_flush_is_removed),
        TEST(the_lost_file_of_a_failed_ingestion_is_no_damage),
        TEST(P120_a_replaced_table_is_removed_but_no_administrators_copy),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
