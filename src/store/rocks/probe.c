/* Reads a database without changing its files (P120).
 *
 * An ordinary open deletes each table file that the MANIFEST does not list. RocksDB takes a MANIFEST that has lost its
 * end for the result of a crash, and a directory without CURRENT for a new database. So the files are first opened
 * read-only, and the caller compares their state with what must be durable. */
#include "store/rocks/internal.h"

#include "store/vfs.h"

/* A creation that was interrupted before it wrote CURRENT has made none of these files. */
static bool proves_creation(const char *name)
{
    return strstr(name, ".sst") || text_starts(name, "OPTIONS-") || strcmp(name, "extents") == 0;
}

/* NOT_FOUND: no database was created in `dir`. */
static enum rgkv_err find_current(const char *dir, struct buf *why)
{
    struct vfs *v = vfs_posix_new();
    struct buf names = {0};
    bool has_current = false, was_created = false;
    enum rgkv_err err = v->ops->list(v, dir, &names);
    if (err && err != RGKV_NOT_FOUND)
        buf_printf(why, "%s", v->ops->error(v));
    for (struct bytes rest = buf_bytes(&names); rest.len;) {
        const char *name = (const char *)bytes_take_field(&rest, 0).data;
        has_current |= strcmp(name, "CURRENT") == 0;
        was_created |= proves_creation(name);
    }
    buf_release(&names);
    vfs_posix_free(v);
    if (err || has_current)
        return err;
    return was_created ? FAILURE(why, RGKV_DAMAGED, "%s/CURRENT is missing", dir) : RGKV_NOT_FOUND;
}

static rocksdb_t *open_with(const struct table_rocks *t, const char *settings, char **ret_text)
{
    rocksdb_options_t *o = rocksdb_options_create();
    rocksdb_get_options_from_string(t->options, settings, o, ret_text);
    rocksdb_options_set_create_if_missing(o, 0);
    rocksdb_options_set_max_file_opening_threads(o, 1);
    rocksdb_t *db = *ret_text ? NULL : rocksdb_open_for_read_only(o, t->dir, 0, ret_text);
    rocksdb_options_destroy(o);
    return db;
}

/* Finds the state that table_rocks_open_database() would find. It uses only the table's directory and options. */
enum rgkv_err table_rocks_open_read_only(const struct table_rocks *t, rocksdb_t **ret_db, struct buf *why)
{
    char *text = NULL;
    enum rgkv_err err = find_current(t->dir, why);
    if (err)
        return err;
    *ret_db = open_with(t, "", &text);
    if (text && table_rocks_lost_ingestion(t, text)) {
        rocksdb_free(text);
        text = NULL;
        *ret_db = open_with(t, "best_efforts_recovery=true", &text);
    }
    char *suffix = text ? strstr(text, ".ldb") : NULL; /* RocksDB names a missing file as LevelDB would. */
    for (const char *real = ".sst"; suffix && *real;)
        *suffix++ = *real++;
    return table_rocks_failed(text, why);
}

static enum rgkv_err read_row(rocksdb_t *db, struct bytes key, struct buf *out, struct buf *why)
{
    char *text = NULL;
    size_t len = 0;
    rocksdb_readoptions_t *read = rocksdb_readoptions_create();
    char *value = rocksdb_get(db, read, (const char *)key.data, key.len, &len, &text);
    rocksdb_readoptions_destroy(read);
    if (!value)
        return text ? table_rocks_failed(text, why) : RGKV_NOT_FOUND;
    buf_put(out, bytes_of(value, len));
    rocksdb_free(value);
    return RGKV_OK;
}

enum rgkv_err table_rocks_probe(const char *dir, struct table_rocks_shared *shared, struct bytes key, struct buf *out,
                                struct buf *why)
{
    const struct table_rocks closed = {.dir = mem_strdup(dir), .options = table_rocks_options_new(shared, dir)};
    struct buf cause = {0};
    rocksdb_t *db = NULL;
    enum rgkv_err err = table_rocks_open_read_only(&closed, &db, &cause);
    if (!err) {
        err = read_row(db, key, out, &cause);
        rocksdb_close(db);
    }
    if (err && err != RGKV_NOT_FOUND)
        buf_printf(why, "the table in %s cannot be opened: %s", dir, buf_string(&cause));
    buf_release(&cause);
    rocksdb_options_destroy(closed.options);
    mem_free(closed.dir);
    return err;
}

/* Each change takes one sequence number, and the MANIFEST records the highest number in its files. */
enum rgkv_err table_rocks_probe_flushed(struct table_rocks *t)
{
    struct buf ignored = {0};
    rocksdb_t *db = NULL;
    enum rgkv_err err = table_rocks_open_read_only(t, &db, &ignored);
    buf_release(&ignored);
    if (err)
        return err == RGKV_NOT_FOUND ? RGKV_DAMAGED : err;
    uint64_t reached = rocksdb_get_latest_sequence_number(db) + (t->unflushed.written - t->unflushed.durable);
    rocksdb_close(db);
    return reached < rocksdb_get_latest_sequence_number(t->db) ? RGKV_DAMAGED : RGKV_OK;
}
