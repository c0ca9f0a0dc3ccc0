/* Extracts the backup in *batches*. One run of the tool fills the staging directories of a batch, each through a mount
 * of its own below EXTRACTED. A separate run for each directory would read a tar archive once per directory. */
#include <fcntl.h>
#include <fts.h>
#include <inttypes.h>
#include <linux/limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/staging_name.h"
#include "fuse/catalog/private.h"
#include "fuse/catalog/registry.h"
#include "fuse/cli/restore/run.h"
#include "fuse/host/files.h"
#include "fuse/host/local.h"
#include "kv/usage/names.h"
#include "loop/clock.h"

#define MOUNTS_MAX 16u
#define PATHS_MAX 256u
#define REPORT_US 500000u

struct batch {
    struct run *r;
    struct item *items[MOUNTS_MAX];
    struct private_mount mounts[MOUNTS_MAX];
    size_t n_items;
    const char *paths[PATHS_MAX]; /* Those of the items come first. */
    size_t n_paths;
    struct progress_meter meter;
    uint64_t report_us;
};

/* ---- progress ---- */

static void report(struct batch *b)
{
    struct buf unused = {0};
    struct top_dir d;
    uint64_t done_bytes = 0, total_bytes = 0;
    FOR_EACH_ITEM(i, b->r) {
        total_bytes += i->bytes + i->names * USAGE_NAME_BYTES;
        done_bytes += i->state == ITEM_WANTED ? 0 : i->bytes + i->names * USAGE_NAME_BYTES;
    }
    for (size_t i = 0; i < b->n_items; i++)
        done_bytes += registry_stat(b->r->c, b->items[i]->staging, &d, &unused) ? 0 : d.used_bytes;
    progress_meter_update(&b->meter, done_bytes, clock_now_us());
    const struct progress p = progress_of(done_bytes, total_bytes, b->meter.bytes_per_second);
    progress_bar_draw(&b->r->bar, b->r->title, &p);
    buf_release(&unused);
}

/* Draws the progress, and returns false once the job is stopped. It then kills the mounts before the tool ends, because
 * in an outage the tool may be blocked on them. */
static bool goes_on(void *context)
{
    struct batch *b = context;
    for (size_t i = 0; i < b->n_items && *b->r->job->stop; i++)
        private_mount_kill(&b->mounts[i]);
    if (!*b->r->job->stop && progress_bar_wanted() && clock_now_us() >= b->report_us) {
        report(b);
        b->report_us = clock_now_us() + REPORT_US;
    }
    return !*b->r->job->stop;
}

/* ---- the settings that the mount has held (base/staging_name.h) ---- */

/* Reads and removes a held attribute. `ret_value` becomes a string, which is empty if the attribute is missing. */
static enum rgkv_err take_held(const char *path, const char *name, char ret_value[static XATTR_SIZE_MAX],
                               struct buf *why)
{
    char held[64];
    (void)snprintf(held, sizeof held, HELD_XATTR_PREFIX "%s", name);
    ssize_t n = lgetxattr(path, held, ret_value, XATTR_SIZE_MAX - 1);
    ret_value[MAX(n, 0)] = '\0';
    return (n < 0 ? errno == ENODATA : !lremovexattr(path, held)) ? RGKV_OK : file_failure(path, "read", why);
}

/* Merges the settings in the top directory's held attributes with those from the manifest, and restores the directory's
 * origins (host/origin.h). Each volume in a backup has the attribute for origins, so a volume without it has lost all
 * its attributes. If there is no manifest either, such a volume is made private, to be safe. */
static enum rgkv_err take_settings(struct run *r, struct item *i, const char *top, struct buf *why)
{
    char value[XATTR_SIZE_MAX];
    enum rgkv_err err = take_held(top, "private", value, why);
    i->wanted.is_private |= *value != '\0';
    if (!err && !(err = take_held(top, "max", value, why)) && !i->wanted.max_bytes)
        i->wanted.max_bytes = strtoull(value, NULL, 10);
    if (!err && !(err = take_held(top, "snapshots", value, why)))
        i->wanted.snapshots_off |= !strcmp(value, USAGE_SNAPSHOTS_OFF);
    if (err || (err = take_held(top, "origins", value, why)))
        return err;
    if (*value)
        return lsetxattr(top, ORIGINS_XATTR, value, strlen(value), 0) ? file_failure(top, "changed", why) : RGKV_OK;
    if (r->backup.proof == BACKUP_NO_MANIFEST && !i->wanted.is_private && !run_path_below(r).len &&
        file_exists(EXTRACTED "/" RECORDS_DIR, i->name)) {
        run_say(r, "the backup lacks the settings of the volume %s, so it becomes private", run_quote(r, i->name));
        i->wanted.is_private = true;
    }
    return RGKV_OK;
}

/* Sets the flag in the store, by the directory's key, because a volume's mount accepts it only for its root. */
static enum rgkv_err mark_if_private(struct run *r, const struct item *i, const char *top, const char *path,
                                     struct buf *why)
{
    char value[XATTR_SIZE_MAX];
    struct buf key = {0};
    enum rgkv_err err = take_held(path, "private", value, why);
    if (err || !*value)
        return err;
    int dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    buf_printf(&key, "%s%s", i->staging, path + strlen(top));
    err = dir < 0 || fsync(dir) ? file_failure(path, "stored", why) : private_set(r->c, buf_string(&key), true, why);
    if (dir >= 0)
        close(dir);
    buf_release(&key);
    return err;
}

static enum rgkv_err mark_private_dirs(struct run *r, const struct item *i, const char *top, struct buf *why)
{
    enum rgkv_err err = RGKV_OK;
    FTS *tree = fts_open((char *[]){(char *)top, NULL}, FTS_PHYSICAL | FTS_NOCHDIR | FTS_NOSTAT, NULL);
    if (!tree)
        return file_failure(top, "read", why);
    for (const FTSENT *e; !err && (e = (errno = 0, fts_read(tree)));) {
        if (e->fts_info == FTS_DNR || e->fts_info == FTS_ERR || e->fts_info == FTS_NS)
            err = FAILURE(why, RGKV_IO, "%s cannot be read: %s", e->fts_path, strerror(e->fts_errno));
        else if (e->fts_info == FTS_D && e->fts_level)
            err = mark_if_private(r, i, top, e->fts_path, why);
    }
    if (!err && errno)
        err = file_failure(top, "read", why);
    (void)fts_close(tree);
    return err;
}

/* ---- one batch ---- */

static enum rgkv_err start_mounts(struct batch *b, struct buf *why)
{
    enum rgkv_err err = RGKV_OK;
    for (size_t i = 0; i < b->n_items && !err; i++)
        if (!(err = hidden_make_staging(b->r, b->items[i], why)))
            private_mount_start(b->r->c, b->items[i]->staging, local_path(EXTRACTED, b->items[i]->name).text,
                                &b->mounts[i]);
    for (size_t i = 0; i < b->n_items && !err; i++)
        err = private_mount_await(&b->mounts[i], b->r->job->stop, why);
    return err;
}

static enum rgkv_err extract(struct batch *b, struct buf *why)
{
    struct run *r = b->r;
    const struct backup_watcher watcher = {goes_on, b};
    if (b->n_items > 1)
        run_title(r, "downloading %s and %zu more", run_quote(r, b->paths[0]), b->n_items - 1);
    else
        run_title(r, "downloading %s", run_quote(r, b->paths[0]));
    enum rgkv_err err =
        repository_extract(r->job->settings, &r->backup, b->paths, b->n_paths, EXTRACTED, &watcher, why);
    for (size_t i = 0; i < b->n_paths && !err && r->backup.proof == BACKUP_COMPLETE; i++)
        err = repository_verify(r->job->settings, &r->backup, b->paths[i], EXTRACTED, &watcher, why);
    return err;
}

static enum rgkv_err finish_item(struct run *r, struct item *i, struct private_mount *m, struct buf *why)
{
    enum rgkv_err err = take_settings(r, i, m->path, why);
    if (err || (err = mark_private_dirs(r, i, m->path, why)) || (err = private_mount_finish(m, why)))
        return err;
    if (run_is_rehearsal(r) && (err = hidden_erase_staging(r, i, why)))
        return err;
    i->state = ITEM_FETCHED;
    return journal_save_item(&r->journal, i, why);
}

static enum rgkv_err fetch_batch(struct batch *b, struct buf *why)
{
    enum rgkv_err err = start_mounts(b, why);
    if (!err)
        err = extract(b, why);
    for (size_t i = 0; i < b->n_items; i++) {
        if (!err)
            err = finish_item(b->r, b->items[i], &b->mounts[i], why);
        private_mount_kill(&b->mounts[i]);
    }
    return err;
}

/* ---- all batches ---- */

static void add_items(struct batch *b, size_t paths_max)
{
    struct run *r = b->r;
    uint64_t bytes = 0;
    FOR_EACH_ITEM(i, r) {
        if (i->state != ITEM_WANTED)
            continue;
        bytes += i->bytes;
        if (b->n_items == MIN(MOUNTS_MAX, paths_max) || (b->n_items && run_is_rehearsal(r) && bytes > r->batch_bytes))
            return;
        b->items[b->n_items++] = i;
        b->paths[b->n_paths++] = *r->journal.path ? r->journal.path : i->name;
    }
}

/* The *rest* is what goes into the workspace: the root's files, and the records if whole directories are restored. */
static bool is_of_rest(const struct run *r, const struct manifest_entry *e)
{
    bool are_records = e->kind == MANIFEST_DIRECTORY && !strcmp(e->name, RECORDS_DIR);
    return run_wants_file(r, e) || (are_records && r->journal.n_items && !run_path_below(r).len);
}

/* Fetches the rest before or with the first directories, because take_settings() reads the records. Each run of the
 * tool gets at most `paths_max` paths. */
static enum rgkv_err fetch_in_batches(struct run *r, size_t paths_max, struct buf *why)
{
    const struct backup_manifest *m = &r->backup.manifest;
    struct journal *j = &r->journal;
    size_t next = j->has_fetched_rest ? m->n_entries : 0;
    enum rgkv_err err = file_make_dirs(EXTRACTED, 0700, why);
    if (!err && !j->has_fetched_rest)
        err = hidden_empty_tree(EXTRACTED, why);
    while (!err) {
        const char *rest[PATHS_MAX];
        size_t n_rest = 0;
        struct batch b = {.r = r, .report_us = clock_now_us() + REPORT_US};
        for (; next < m->n_entries && n_rest < paths_max; next++)
            if (is_of_rest(r, &m->entries[next]))
                rest[n_rest++] = m->entries[next].name;
        add_items(&b, paths_max - n_rest);
        for (size_t i = 0; i < n_rest; i++)
            b.paths[b.n_paths++] = rest[i];
        if (!b.n_paths)
            break;
        if (!(err = fetch_batch(&b, why)) && next == m->n_entries && !j->has_fetched_rest) {
            j->has_fetched_rest = true;
            err = journal_save_plan(j, why);
        }
    }
    return err;
}

/* A tool cannot link files of two mounts, so hard links between top-level directories need a run for each directory.
 * Only a manifest shows whether there are such links. */
enum rgkv_err fetch_all(struct run *r, struct buf *why)
{
    enum rgkv_err err = fetch_in_batches(r, r->backup.manifest.links_cross ? 1 : PATHS_MAX, why);
    if (err != RGKV_IO || r->backup.proof != BACKUP_NO_MANIFEST || *r->journal.path)
        return err;
    run_say(r, "%s; hard links between directories may be the cause", buf_string(why));
    buf_clear(why);
    return fetch_in_batches(r, 1, why);
}
