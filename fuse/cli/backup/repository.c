#include "fuse/cli/backup/repository.h"

#include <fcntl.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "fuse/cli/backup/listing.h"
#include "fuse/cli/backup/tally.h"
#include "fuse/cli/frame/columns.h"
#include "fuse/cli/guard/guard.h"
#include "fuse/host/files.h"

#define PATHS_BYTES_MAX 100000u /* For one run of a tool, whose command line is limited. */

void chosen_backup_release(struct chosen_backup *b)
{
    mem_free(b->id);
    manifest_release(&b->manifest);
    buf_release(&b->flaw);
    *b = (struct chosen_backup){0};
}

/* ---- one backup ---- */

/* Appends the text of the manifest, which stays empty if the backup has none. A tool fails in the same way for a
 * missing file and for an unreachable repository, so only a listing that succeeds proves that there is no manifest. The
 * listing is then left in `l`, which the caller releases in each case. */
static enum rgkv_err fetch_manifest(const struct backup_tool *tool, const struct tool_source *b, struct buf *text,
                                    struct backup_listing *l)
{
    size_t before = b->why->len;
    *l = (struct backup_listing){0};
    enum rgkv_err err = tool->read_manifest(b, true, text);
    if (err != RGKV_IO)
        return err;
    b->why->len = before;
    buf_clear(text);
    err = backup_listing_read(tool, b, "", 0, l);
    return err || !l->has_manifest ? err : tool->read_manifest(b, false, text);
}

/* Sets the manifest and the fingerprint of `c`. If there is a manifest, `proof` is provisionally BACKUP_COMPLETE, and
 * the caller must still compare the manifest with the backup. */
static enum rgkv_err read_manifest(const struct backup_tool *tool, const struct tool_source *b, struct chosen_backup *c)
{
    struct buf text = {0};
    struct backup_listing l;
    enum rgkv_err err = fetch_manifest(tool, b, &text, &l);
    if (!text.len || manifest_parse(buf_bytes(&text), &c->manifest)) {
        c->proof = BACKUP_NO_MANIFEST;
        if (!err && !l.found.n_entries)
            err = backup_listing_read(tool, b, "", 0, &l);
        c->manifest = l.found;
        manifest_format(&c->manifest, &text);
    } else {
        manifest_release(&l.found);
    }
    c->fingerprint = hash64(buf_bytes(&text));
    buf_release(&text);
    return err;
}

/* Fills in `c`, which the caller releases in each case, and counts the names at `path` if the backup has a manifest. */
static enum rgkv_err examine(const struct backup_tool *tool, const struct tool_source *b, const char *path,
                             struct chosen_backup *c, uint64_t *ret_names)
{
    struct backup_listing l;
    struct buf id = {0};
    buf_put(&id, bytes_str(b->id));
    *c = (struct chosen_backup){.id = buf_string(&id)};
    *ret_names = 0;
    enum rgkv_err err = read_manifest(tool, b, c);
    if (err || c->proof == BACKUP_NO_MANIFEST)
        return err;
    err = backup_listing_read(tool, b, path, c->manifest.time_s, &l);
    if (!err && !backup_listing_matches(tool, &l, &c->manifest, path, &c->flaw))
        c->proof = BACKUP_INCOMPLETE;
    *ret_names = l.names_at_path;
    manifest_release(&l.found);
    return err;
}

/* ---- choosing ---- */

static int by_time(const void *a, const void *b)
{
    int64_t x = ((const struct tool_backup *)a)->time_us, y = ((const struct tool_backup *)b)->time_us;
    return (x > y) - (x < y);
}

/* Finds the backups that have the settings' name, the newest last. The caller releases them in each case. */
static enum rgkv_err find_backups(const struct backup_settings *s, struct tool_backups *ret_all, struct buf *why)
{
    *ret_all = (struct tool_backups){0};
    enum rgkv_err err = s->tool->find(s, ret_all, why);
    if (!err && !ret_all->n && s->tool->repository_variable)
        return FAILURE(why, RGKV_NOT_FOUND, "the repository has no backup with the name %s (RGKVFS_BACKUP_NAME)",
                       s->name);
    if (!err && !ret_all->n)
        return FAILURE(why, RGKV_NOT_FOUND, "%s has no backup", s->repository);
    if (!err)
        qsort(ret_all->all, ret_all->n, sizeof *ret_all->all, by_time);
    return err;
}

/* Chooses the newest complete backup. The search fails at a backup that the tool cannot read: the cause may be
 * transient, and skipping that backup could restore an older one although the newer one is intact. */
static enum rgkv_err choose_newest(const struct backup_settings *s, struct tool_source b, const char *path,
                                   struct chosen_backup *c, uint64_t *ret_names)
{
    struct tool_backups all;
    enum rgkv_err err = find_backups(s, &all, b.why);
    for (size_t i = all.n; !err; chosen_backup_release(c)) {
        if (!i) {
            err = FAILURE(
                b.why, RGKV_NOT_FOUND,
                "no backup is known to be complete: choose one from `rgkvfs restore --list`, and name it with --from");
            break;
        }
        b.id = all.all[--i].id;
        err = examine(s->tool, &b, path, c, ret_names);
        if (err)
            buf_printf(b.why, " while reading the backup %s", b.id);
        if (err || c->proof == BACKUP_COMPLETE)
            break;
        guard_complain("skipping the backup %s: %s", b.id,
                       c->proof == BACKUP_INCOMPLETE ? buf_string(&c->flaw) : "it has no manifest");
    }
    tool_backups_release(&all);
    return err;
}

enum rgkv_err repository_choose(const struct backup_settings *s, const char *id, const char *path,
                                const struct backup_watcher *w, struct chosen_backup *ret_b, struct buf *why)
{
    struct tool_source b = {id, w, why};
    struct chosen_backup c = {0};
    uint64_t names = 0;
    enum rgkv_err err = id ? examine(s->tool, &b, path, &c, &names) : choose_newest(s, b, path, &c, &names);
    if (!err && *path && (c.proof == BACKUP_NO_MANIFEST ? !manifest_find(&c.manifest, bytes_str(path)) : !names))
        err = FAILURE(why, RGKV_NOT_FOUND, "the backup %s does not contain %s", c.id, path);
    if (err)
        chosen_backup_release(&c);
    else
        *ret_b = c;
    return err;
}

enum rgkv_err repository_newest_cluster(const struct backup_settings *s, uint64_t *ret_cluster, struct buf *why)
{
    struct tool_backups all;
    struct chosen_backup c = {0};
    enum rgkv_err err = find_backups(s, &all, why);
    if (!err)
        err = read_manifest(s->tool, &(struct tool_source){.id = all.all[all.n - 1].id, .why = why}, &c);
    if (!err)
        *ret_cluster = c.manifest.cluster;
    chosen_backup_release(&c);
    tool_backups_release(&all);
    return err;
}

enum rgkv_err repository_print_list(const struct backup_settings *s, struct buf *out, struct buf *why)
{
    struct tool_backups all;
    struct buf lines = {0};
    enum rgkv_err err = find_backups(s, &all, why);
    buf_printf(&lines, "BACKUP\tTIME (UTC)\n");
    ARRAY_FOR_EACH(const struct tool_backup, b, all.all, all.n) {
        char time[32] = "-";
        struct tm utc;
        if (b->time_us && gmtime_r(&(time_t){b->time_us / 1000000}, &utc))
            (void)strftime(time, sizeof time, "%F %T", &utc);
        buf_printf(&lines, "%s\t%s\n", b->id, time);
    }
    if (!err)
        columns_print(buf_bytes(&lines), out);
    buf_release(&lines);
    tool_backups_release(&all);
    return err;
}

/* ---- extracting ---- */

uint64_t repository_bytes_needed(const struct backup_settings *s, const struct manifest_entry *e)
{
    bool has_holes = e->tally.allocated < e->tally.bytes;
    return has_holes && (!s->tool->restores_holes || s->tool->restores_holes()) ? e->tally.allocated : e->tally.bytes;
}

/* Returns how many of the paths fit into one command line of the tool. */
static size_t paths_of_one_run(const char *const *paths, size_t n_paths)
{
    size_t n = 0;
    for (size_t bytes = 0; n < n_paths && bytes < PATHS_BYTES_MAX; n++)
        bytes += strlen(paths[n]) + 32;
    return n;
}

/* Checks that each path was extracted, because restic succeeds even if a path matches nothing. */
static enum rgkv_err check_presence(const struct chosen_backup *b, const struct tool_extraction *x, struct buf *why)
{
    struct stat st;
    int top = open(x->directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (top < 0)
        return file_failure(x->directory, "opened", why);
    enum rgkv_err err = RGKV_OK;
    for (size_t i = 0; i < x->n_paths && !err; i++)
        if (fstatat(top, x->paths[i], &st, AT_SYMLINK_NOFOLLOW))
            err = errno == ENOENT || errno == ENOTDIR
                      ? FAILURE(why, RGKV_NOT_FOUND, "the backup %s does not contain %s", b->id, x->paths[i])
                      : file_failure(x->paths[i], "read", why);
    close(top);
    return err;
}

enum rgkv_err repository_extract(const struct backup_settings *s, const struct chosen_backup *b,
                                 const char *const *paths, size_t n_paths, const char *directory,
                                 const struct backup_watcher *w, struct buf *why)
{
    struct tool_extraction x = {.manifest = b->proof == BACKUP_NO_MANIFEST ? NULL : &b->manifest,
                                .directory = directory};
    enum rgkv_err err = RGKV_OK;
    for (size_t done = 0; done < n_paths && !err; done += x.n_paths) {
        x.paths = paths + done;
        x.n_paths = paths_of_one_run(x.paths, n_paths - done);
        err = s->tool->extract(&(struct tool_source){b->id, w, why}, &x);
        if (!err)
            err = check_presence(b, &x, why);
    }
    return err;
}

/* ---- verifying ---- */

static enum rgkv_err tally_extracted(const char *directory, const char *path, const struct tally_walk *w,
                                     struct backup_tally *t, struct buf *why)
{
    int top = open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
    int error = top < 0 ? errno : backup_tally_tree(t, top, path, w);
    if (top >= 0)
        close(top);
    if (error == ECANCELED)
        return FAILURE(why, RGKV_CANCELLED, "the check of %s was interrupted", path);
    return error ? FAILURE(why, RGKV_IO, "the restored %s cannot be read: %s", path, strerror(error)) : RGKV_OK;
}

/* Counts the names at a deeper path in the backup, which must still be the chosen one, and complete. */
static enum rgkv_err count_listed(const struct backup_tool *tool, const struct tool_source *source,
                                  const struct chosen_backup *b, const char *path, uint64_t *ret_names)
{
    struct chosen_backup now;
    enum rgkv_err err = examine(tool, source, path, &now, ret_names);
    if (!err && (now.proof != BACKUP_COMPLETE || now.fingerprint != b->fingerprint))
        err = FAILURE(source->why, RGKV_DAMAGED, "the backup %s has changed during the restore", b->id);
    chosen_backup_release(&now);
    return err;
}

enum rgkv_err repository_verify(const struct backup_settings *s, const struct chosen_backup *b, const char *path,
                                const char *directory, const struct backup_watcher *w, struct buf *why)
{
    const struct manifest_entry *e = manifest_find(&b->manifest, bytes_str(path));
    if (!e || e->kind == MANIFEST_MISSING)
        return FAILURE(why, RGKV_DAMAGED, "the manifest of the backup %s lacks %s", b->id, path);
    struct backup_tally found = {0};
    uint64_t names = e->tally.names;
    bool is_deeper = strchr(path, '/');
    enum rgkv_err err =
        tally_extracted(directory, path, &(struct tally_walk){.snapshot_s = b->manifest.time_s, .watcher = w}, &found,
                        why);
    if (!err && is_deeper)
        err = count_listed(s->tool, &(struct tool_source){b->id, w, why}, b, path, &names);
    if (!err && found.names != names)
        return FAILURE(why, RGKV_DAMAGED, "the restored %s has %lu names instead of %lu", path, found.names, names);
    if (!err && !is_deeper && found.digest != e->tally.digest)
        return FAILURE(why, RGKV_DAMAGED, "the restored %s differs from the manifest in a name, size or time", path);
    return err;
}
