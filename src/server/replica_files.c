#include "server/replica_files.h"

#include <libgen.h>
#include <pthread.h>
#include <stdio.h>

#include "node/request/apply.h"
#include "store/extents/index.h"
#include "store/smallfile.h"
#include "store/wal/walk.h"

static void table_path(const struct replica_files *f, char path[static VFS_PATH_BYTES], uint64_t number)
{
    char name[32];
    snprintf(name, sizeof(name), "table.%llu", (unsigned long long)number);
    vfs_path(path, f->dir, name);
}

/* ---- which table is the table ---- */

static enum rgkv_err number_of(struct bytes content, const char *path, uint64_t *ret_number, struct buf *why)
{
    struct reader r = reader_of(content);
    uint64_t number = read_le64(&r);
    if (!r.ok || r.rest.len || number == 0)
        return FAILURE(why, RGKV_DAMAGED, "%s is damaged (it holds no table number)", path);
    *ret_number = number;
    return RGKV_OK;
}

/* A name like table.1.bak is not ours. */
static bool is_table(const char *name)
{
    const char *number = text_starts(name, "table.") ? name + strlen("table.") : "";
    return number[0] && strspn(number, "0123456789") == strlen(number);
}

/* Without the pointer the table is the first one, unless that was replaced: then the pointer is lost, and what is here must not be
 * taken for the remains of a crash and removed. */
static enum rgkv_err check_never_replaced(struct replica_files *f, const char *path, struct buf *why)
{
    struct buf names = {0};
    bool first = false, other = false;
    enum rgkv_err err = f->vfs->ops->list(f->vfs, f->dir, &names);
    err = err == RGKV_NOT_FOUND ? RGKV_OK : vfs_explain(f->vfs, err, why);
    for (size_t at = 0; !err && at < names.len; at += strlen((const char *)names.data + at) + 1) {
        const char *name = (const char *)names.data + at;
        first |= strcmp(name, "table.1") == 0;
        other |= is_table(name);
    }
    buf_release(&names);
    if (err || first || !other)
        return err;
    return FAILURE(why, RGKV_DAMAGED, "%s is missing: it names the table; restore it, or have another member take this one's place: see FAILURES in rgkvd(8)", path);
}

static enum rgkv_err read_number(struct replica_files *f, struct buf *why)
{
    struct buf content = {0};
    char path[VFS_PATH_BYTES];
    vfs_path(path, f->dir, "current");
    enum rgkv_err err = small_file_read(f->vfs, path, &content, why);
    if (err == RGKV_NOT_FOUND) {
        buf_clear(why);
        f->number = 1;
        err = check_never_replaced(f, path, why);
    } else if (!err) {
        err = number_of(buf_bytes(&content), path, &f->number, why);
    }
    buf_release(&content);
    return err;
}

static enum rgkv_err write_number(struct replica_files *f, uint64_t number, struct buf *why)
{
    struct buf content = {0};
    char path[VFS_PATH_BYTES];
    vfs_path(path, f->dir, "current");
    buf_put_le64(&content, number);
    enum rgkv_err err = small_file_write(f->vfs, path, buf_bytes(&content), why);
    buf_release(&content);
    return err;
}

/* ---- directories ---- */

static enum rgkv_err remove_durably(struct vfs *v, const char *path)
{
    enum rgkv_err err = v->ops->remove_tree(v, path);
    return err ? err : vfs_sync_parent(v, path);
}

/* Removes each entry of `dir` that `stray` says is one. */
static enum rgkv_err remove_strays(struct vfs *v, const char *dir, bool (*stray)(const char *name, const void *arg), const void *arg)
{
    struct buf names = {0};
    char path[VFS_PATH_BYTES];
    enum rgkv_err err = v->ops->list(v, dir, &names);
    for (size_t at = 0; !err && at < names.len;) {
        const char *name = (const char *)names.data + at;
        at += strlen(name) + 1;
        if (!stray(name, arg))
            continue;
        vfs_path(path, dir, name);
        err = remove_durably(v, path);
    }
    buf_release(&names);
    return err;
}

/* Tables that a crash left: half received, or replaced and not removed yet. */
static bool other_table(const char *name, const void *arg)
{
    return is_table(name) && strcmp(name, arg) != 0;
}

static bool is_dead(const char *name, const void *arg)
{
    size_t len = strlen(name), end = strlen(REPLICA_DEAD);
    return len > end && strcmp(name + len - end, REPLICA_DEAD) == 0;
}

static enum rgkv_err make_dir(struct vfs *v, const char *dir)
{
    enum rgkv_err err = v->ops->mkdir(v, dir);
    return err ? err : vfs_sync_parent(v, dir);
}

/* The parent directory, replicas/, may have vanished with the damaged copy, so it is created again if necessary. */
static enum rgkv_err make_replica_dir(struct replica_files *f)
{
    enum rgkv_err err = make_dir(f->vfs, f->dir);
    if (err != RGKV_NOT_FOUND)
        return err;
    char *copy = mem_strdup(f->dir);
    err = make_dir(f->vfs, dirname(copy));
    mem_free(copy);
    return err ? err : make_dir(f->vfs, f->dir);
}

enum rgkv_err replica_files_prepare(struct vfs *v, const char *dir, struct buf *why)
{
    enum rgkv_err err = make_dir(v, dir);
    return vfs_explain(v, err ? err : remove_strays(v, dir, is_dead, NULL), why);
}

/* ---- open, close ---- */

static enum rgkv_err open_table(struct replica_files *f, uint64_t number, struct table **ret_t, struct buf *why)
{
    char path[VFS_PATH_BYTES], links[VFS_PATH_BYTES];
    struct extent_table_options o = {.flush = table_rocks_flush, .free = table_free, .vfs = f->vfs, .dir = links,
                                     .places = f->places, .shared = f->extents, .sizes = EXTENT_SIZES_DEFAULT};
    table_path(f, path, number);
    vfs_path(links, path, "extents");
    enum rgkv_err err = table_rocks_open(path, f->shared, &o.inner, why);
    err = err ? err : vfs_explain(f->vfs, vfs_sync_parent(f->vfs, path), why);
    err = err ? err : extent_table_open(&o, ret_t, why);
    if (err)
        table_free(o.inner);
    return err;
}

static enum rgkv_err probe_applied(struct replica_files *f, const char *table, uint64_t *ret_index, struct buf *why)
{
    struct buf row = {0};
    struct raft_config config;
    uint64_t term;
    enum rgkv_err err = table_rocks_probe(table, f->shared, bytes_str(TABLE_APPLIED_KEY), &row, why);
    *ret_index = 0;
    if (!err && applied_row_decode(buf_bytes(&row), ret_index, &term, &config))
        err = FAILURE(why, RGKV_DAMAGED, "the table in %s is damaged: its position in the log is not valid", table);
    buf_release(&row);
    return err == RGKV_NOT_FOUND ? RGKV_OK : err;
}

/* OK proves that the log has each entry that the table lacks. NOT_FOUND: the log is lost. */
static enum rgkv_err open_log(struct replica_files *f, struct wal_recovered *ret_recovered, struct buf *why)
{
    char path[VFS_PATH_BYTES], table[VFS_PATH_BYTES];
    vfs_path(path, f->dir, "wal");
    table_path(f, table, f->number);
    f->places = wal_places_new(path, WAL_LARGE_ENTRY_BYTES);
    struct wal_options options = {.segment_bytes = f->segment_bytes, .must_exist = !f->blank, .spares = f->spares,
                                  .places = f->places, .table = table, .must_have_seal = f->sealed, .salvages = f->salvages};
    enum rgkv_err err = probe_applied(f, table, &options.wanted_after, why);
    return err ? err : wal_open(f->vfs, path, &f->identity, &options, &f->wal, ret_recovered, why);
}

/* The process that wrote `current` may have ended before that file was durable. So sync the directory before deleting
 * the previous table. */
static enum rgkv_err remove_other_tables(struct replica_files *f, struct buf *why)
{
    char keep[32];
    snprintf(keep, sizeof(keep), "table.%llu", (unsigned long long)f->number);
    enum rgkv_err err = f->vfs->ops->sync_dir(f->vfs, f->dir);
    return vfs_explain(f->vfs, err ? err : remove_strays(f->vfs, f->dir, other_table, keep), why);
}

/* P120: nothing is deleted until the log and the table are known to fit. */
enum rgkv_err replica_files_open(struct replica_files *f, struct wal_recovered *ret_recovered, struct buf *why)
{
    struct wal_recovered recovered = {0};
    enum rgkv_err err = f->blank ? vfs_explain(f->vfs, make_replica_dir(f), why) : RGKV_OK;
    err = err ? err : read_number(f, why);
    if (err)
        return err;
    err = open_log(f, &recovered, why);
    if (err == RGKV_NOT_FOUND) {
        replica_files_close(f);
        *ret_recovered = (struct wal_recovered){.created = true};
        return RGKV_OK;
    }
    if (!err || err == RGKV_NO_SPACE) { /* The log writes only after its checks, and may need these tables' space. */
        enum rgkv_err removed = remove_other_tables(f, why);
        err = err ? err : removed;
    }
    err = err ? err : open_table(f, f->number, &f->table, why);
    if (err) {
        wal_recovered_release(&recovered);
        replica_files_close(f);
        return err;
    }
    wal_seal(f->wal);
    *ret_recovered = recovered;
    return RGKV_OK;
}

enum rgkv_err replica_files_open_log(struct replica_files *f, bool deletes_tables, struct wal_recovered *ret_recovered, struct buf *why)
{
    char path[VFS_PATH_BYTES];
    vfs_path(path, f->dir, "wal");
    struct wal_options options = {.segment_bytes = f->segment_bytes, .must_exist = true, .spares = f->spares, .must_have_seal = f->sealed};
    enum rgkv_err err = deletes_tables ? vfs_explain(f->vfs, remove_strays(f->vfs, f->dir, other_table, ""), why) : RGKV_OK;
    err = err ? err : wal_open_without_table(f->vfs, path, &f->identity, options, &f->wal, ret_recovered, why);
    if (!err)
        wal_seal(f->wal);
    if (err != RGKV_NOT_FOUND)
        return err;
    *ret_recovered = (struct wal_recovered){.created = true};
    return RGKV_OK;
}

/* A running table may delete a file while the probe opens it. So a failed probe is repeated before it counts. */
#define PROBES_MAX 3u

/* Opens the current table without its extents, and changes no file. `path` gets the table's directory. */
static enum rgkv_err open_to_read(struct replica_files *f, char path[static VFS_PATH_BYTES], struct table **ret_t, struct buf *why)
{
    enum rgkv_err err = read_number(f, why);
    table_path(f, path, f->number);
    return err ? err : table_rocks_open_to_read(path, f->shared, ret_t, why);
}

static void probe_table(struct replica_files *f, struct inspection *j, struct buf *why)
{
    char path[VFS_PATH_BYTES];
    struct table *t = NULL;
    if (!(j->table_err = open_to_read(f, path, &t, why)))
        inspection_read_table(j, t);
    table_free(t);
}

void replica_files_inspect(struct vfs *v, struct table_rocks_shared *shared, const char *dir, struct inspection *j)
{
    struct replica_files f = {.vfs = v, .shared = shared};
    struct buf why = {0};
    char log[VFS_PATH_BYTES];
    snprintf(f.dir, sizeof(f.dir), "%s", dir);
    for (unsigned i = 0; !i || (i < PROBES_MAX && (j->table_err || (j->check_err && j->check_err != RGKV_PENDING))); i++)
        probe_table(&f, j, &why);
    vfs_path(log, dir, "wal");
    inspection_read_log(j, v, log);
    buf_release(&why);
}

/* Wraps `inner`, a table opened read-only from `path`, so that it also reads extents. Takes ownership of `inner`. */
static enum rgkv_err add_extents_to_read(struct replica_files *f, const char *path, struct table *inner,
                                         struct table **ret_t, struct buf *why)
{
    char links[VFS_PATH_BYTES];
    const struct extent_table_options o = {.inner = inner, .free = table_free, .vfs = f->vfs, .dir = links,
                                           .sizes = EXTENT_SIZES_DEFAULT, .is_read_only = true};
    vfs_path(links, path, "extents");
    enum rgkv_err err = extent_table_open(&o, ret_t, why);
    if (err)
        table_free(inner);
    return err;
}

enum rgkv_err replica_files_view_table(struct replica_files *f, struct table **ret_t, struct buf *why)
{
    char path[VFS_PATH_BYTES];
    struct table *inner = NULL;
    enum rgkv_err err = read_number(f, why);
    table_path(f, path, f->number);
    err = err ? err : table_rocks_open_to_keep(path, f->shared, &inner, why);
    return err ? err : add_extents_to_read(f, path, inner, ret_t, why);
}

enum rgkv_err replica_files_view_log(struct replica_files *f, uint64_t applied, struct wal_recovered *ret_recovered,
                                     struct buf *why)
{
    char path[VFS_PATH_BYTES], table[VFS_PATH_BYTES];
    vfs_path(path, f->dir, "wal");
    table_path(f, table, f->number);
    const struct wal_options options = {.must_have_seal = f->sealed, .wanted_after = applied, .table = table};
    return wal_view(f->vfs, path, &f->identity, &options, ret_recovered, why);
}

struct table *replica_files_supplier(struct replica_files *f)
{
    static pthread_mutex_t opening = PTHREAD_MUTEX_INITIALIZER;
    char path[VFS_PATH_BYTES];
    struct table *inner = NULL;
    struct buf why = {0};
    if (f->table)
        return f->table;
    pthread_mutex_lock(&opening);
    if (!f->supplier && !open_to_read(f, path, &inner, &why))
        (void)add_extents_to_read(f, path, inner, &f->supplier, &why);
    struct table *supplier = f->supplier;
    pthread_mutex_unlock(&opening);
    buf_release(&why);
    return supplier;
}

void replica_files_close(struct replica_files *f)
{
    if (f->wal) {
        wal_seal(f->wal);
        wal_release_slack(f->wal);
    }
    wal_close(f->wal);
    table_free(f->table);
    table_free(f->incoming);
    table_free(f->old);
    table_free(f->supplier);
    wal_places_free(f->places);
    f->places = NULL;
    f->wal = NULL;
    f->table = f->incoming = f->old = f->supplier = NULL;
    f->switched = false;
}

static enum rgkv_err bury(struct replica_files *f, const char *dead)
{
    struct vfs *v = f->vfs;
    enum rgkv_err err = remove_durably(v, dead); /* of an earlier try */
    if (!err)
        err = v->ops->rename(v, f->dir, dead);
    if (!err)
        err = vfs_sync_parent(v, dead);
    return err ? err : remove_durably(v, dead);
}

enum rgkv_err replica_files_delete(struct replica_files *f, struct buf *why)
{
    struct buf dead = {0};
    replica_files_close(f);
    buf_printf(&dead, "%s" REPLICA_DEAD, f->dir);
    enum rgkv_err err = bury(f, buf_string(&dead));
    buf_release(&dead);
    return vfs_explain(f->vfs, err == RGKV_NOT_FOUND ? RGKV_OK : err, why);
}

/* ---- both layers of a table ---- */

enum rgkv_err replica_table_collect(struct table *t, enum table_pressure pressure, uint64_t now_us, bool *ret_more,
                                    struct buf *why)
{
    struct table *inner = extent_table_inner(t);
    enum rgkv_err err = extent_table_collect(t, pressure, now_us, ret_more, why);
    if (*ret_more || pressure == TABLE_REFUSES_WRITES || !inner->ops->has_garbage(inner))
        return err;
    enum rgkv_err trimmed = table_rocks_trim_garbage(inner, pressure, now_us, ret_more);
    return err ? err : trimmed;
}

enum rgkv_err replica_table_scrub(struct table *t, struct bytes from, struct bytes to, struct buf *why)
{
    struct table *inner = extent_table_inner(t);
    struct buf first = {0}, end = {0};
    extent_index_stripes(from, to, &first, &end);
    enum rgkv_err err = table_rocks_scrub(inner, from, to, why);
    err = err ? err : table_rocks_scrub(inner, buf_bytes(&first), buf_bytes(&end), why);
    buf_release(&first);
    buf_release(&end);
    return err;
}

/* ---- a snapshot comes in ---- */

enum rgkv_err replica_files_discard(struct replica_files *f, struct buf *why)
{
    char path[VFS_PATH_BYTES];
    table_free(f->incoming);
    f->incoming = NULL;
    table_path(f, path, f->number + 1);
    return vfs_explain(f->vfs, f->vfs->ops->remove_tree(f->vfs, path), why);
}

enum rgkv_err replica_files_incoming(struct replica_files *f, struct buf *why)
{
    enum rgkv_err err = replica_files_discard(f, why);
    return err ? err : open_table(f, f->number + 1, &f->incoming, why);
}

static enum rgkv_err switch_tables(struct replica_files *f, struct buf *why)
{
    enum rgkv_err err = extent_table_flush(f->incoming);
    if (err)
        buf_printf(why, "the received table %s/table.%llu could not be made durable", f->dir, (unsigned long long)f->number + 1);
    else
        err = write_number(f, f->number + 1, why);
    if (err)
        return err;
    f->old = f->table;
    f->table = f->incoming;
    f->incoming = NULL;
    f->number++;
    f->switched = true;
    return RGKV_OK;
}

/* What the log waits for on a full disk may be no more than what the old table holds, and that is of no use any more. */
static enum rgkv_err begin_log(struct replica_files *f, uint64_t index, uint64_t term, struct buf *why)
{
    enum rgkv_err err = wal_reset(f->wal, index, term);
    if (err == RGKV_NO_SPACE && f->old && !replica_files_retire(f, why))
        err = wal_reset(f->wal, index, term);
    f->switched = err != RGKV_OK;
    if (err) {
        buf_clear(why);
        buf_printf(why, "%s", wal_error(f->wal));
    }
    return err;
}

enum rgkv_err replica_files_install(struct replica_files *f, uint64_t index, uint64_t term, struct buf *why)
{
    enum rgkv_err err = f->incoming ? switch_tables(f, why) : f->switched ? RGKV_OK : extent_table_flush(f->table);
    return err ? err : begin_log(f, index, term, why);
}

enum rgkv_err replica_files_retire(struct replica_files *f, struct buf *why)
{
    char path[VFS_PATH_BYTES];
    if (!f->old)
        return RGKV_OK;
    table_free(f->old);
    f->old = NULL;
    table_path(f, path, f->number - 1);
    return vfs_explain(f->vfs, f->vfs->ops->remove_tree(f->vfs, path), why);
}
