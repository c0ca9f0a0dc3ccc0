/* The cluster's root is no volume, so it cannot be rolled back. Its files are copied from the workspace through a
 * shared mount, and a snapshot of the whole cluster keeps the files that they replace. */
#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <time.h>
#include <unistd.h>

#include "base/records_dir.h"
#include "base/staging_name.h"
#include "fuse/cli/restore/run.h"
#include "fuse/host/files.h"
#include "fuse/host/local.h"
#include "fuse/host/program.h"
#include "kv/lifetime.h"

#define ALL_FILES PRIVATE_MOUNTS_DIR "/all"
#define SNAPSHOTS ALL_FILES "/.ctrl/snapshots"
#define COPIES_MAX 256 /* For one run of cp. */

struct names {
    struct dirent **all;
    int n;
};

static void names_release(struct names *names)
{
    for (int i = 0; i < names->n; i++)
        free(names->all[i]);
    free(names->all);
}

static int is_no_directory(const struct dirent *d) { return d->d_type != DT_DIR; }

/* Tells whether `dir` contains the name. Fails if that cannot be determined. */
static enum rgkv_err find(const char *dir, const char *name, bool *ret_has, struct buf *why)
{
    struct stat st;
    *ret_has = !lstat(local_path(dir, name).text, &st);
    return *ret_has || errno == ENOENT ? RGKV_OK : file_failure(name, "read", why);
}

/* Each file is replaced by a new one, so a program that has the old one open cannot write into it. */
static enum rgkv_err copy_into_root(const char *dir, struct dirent *const *names, int n, struct buf *why)
{
    const char *root = ALL_FILES;
    const char *argv[COPIES_MAX + 9] = {
        "cp", "-a", "--preserve=xattr", "--no-preserve=links", "--remove-destination", "-t", root, "--"};
    for (int i = 0; i < n; i++)
        argv[8 + i] = names[i]->d_name;
    pid_t child = program_fork();
    if (!child && chdir(dir))
        _exit(PROGRAM_NOT_RUN);
    if (!child)
        program_exec(argv);
    return program_wait(child) ? FAILURE(why, RGKV_IO, "cp cannot copy the files of the cluster's root") : RGKV_OK;
}

/* Sets the file's TTL, unless `ttl` is empty. cp does not copy a TTL, because no mount lists that attribute. */
static enum rgkv_err set_ttl(const char *name, struct bytes ttl, struct buf *why)
{
    bool ok = !ttl.len || !lsetxattr(local_path(ALL_FILES, name).text, LIFETIME_KEPT_XATTR, ttl.data, ttl.len, 0);
    return ok ? RGKV_OK : file_failure(name, "given its TTL", why);
}

/* Takes a snapshot of the cluster if one of the files exists in the root. Otherwise `ret_name` becomes "". */
static enum rgkv_err keep_present(const struct names *files, char ret_name[static NAME_MAX + 1], struct buf *why)
{
    bool exists = false;
    enum rgkv_err err = RGKV_OK;
    *ret_name = '\0';
    for (int i = 0; i < files->n && !err && !exists; i++)
        err = find(ALL_FILES, files->all[i]->d_name, &exists, why);
    for (unsigned n = 1; exists; n++) {
        size_t len = strftime(ret_name, NAME_MAX, "undo-root-%Y.%m.%d-%H.%M.%S", gmtime(&(time_t){time(NULL)}));
        if (n > 1)
            (void)snprintf(ret_name + len, NAME_MAX - len, "-%u", n);
        if (!mkdir(local_path(SNAPSHOTS, ret_name).text, 0700))
            break;
        if (errno != EEXIST)
            return file_failure("the undo snapshot for the files of the cluster's root", "taken", why);
    }
    return err;
}

/* ---- placing ---- */

static enum rgkv_err begin_copying(struct journal *j, const struct names *files, struct buf *why)
{
    enum rgkv_err err = keep_present(files, j->files_undo, why);
    j->has_touched_files = !err;
    return err ? err : journal_save_plan(j, why);
}

/* The workspace's mount does not show a TTL, so the store is asked. */
static enum rgkv_err copy_ttl(struct run *r, const char *name, struct buf *why)
{
    const struct local_path key = local_path(RESTORE_WORKSPACE "/" EXTRACTED_NAME, name);
    const struct kv_request q = {.op = KV_XATTR_GET,
                                 .key = bytes_str(key.text),
                                 .xattr_name = bytes_str(LIFETIME_TTL_XATTR)};
    enum rgkv_err err = cluster_ask_kv(r->c, q, why);
    return err ? cluster_forgive(err, err == RGKV_NO_DATA, why) : set_ttl(name, buf_bytes(&r->c->reply.data), why);
}

static enum rgkv_err place_some(struct run *r, struct dirent *const *names, int n, struct buf *why)
{
    enum rgkv_err err = copy_into_root(EXTRACTED, names, n, why);
    for (int i = 0; i < n && !err; i++)
        err = names[i]->d_type == DT_REG ? copy_ttl(r, names[i]->d_name, why) : RGKV_OK;
    return err ? err : run_check_not_stopped(r, why);
}

static bool is_restored(const struct run *r, const char *name)
{
    bool has = false;
    struct buf unused = {0};
    FOR_EACH_ITEM(i, r)
        if (!strcmp(i->name, name))
            return true;
    (void)!find(EXTRACTED, name, &has, &unused);
    buf_release(&unused);
    return has;
}

static void name_the_others(struct run *r)
{
    struct names present = {0};
    present.n = scandir(ALL_FILES, &present.all, NULL, alphasort);
    for (int i = 0; i < present.n; i++) {
        const char *name = present.all[i]->d_name;
        if (strcmp(name, ".ctrl") != 0 && strcmp(name, RECORDS_DIR) != 0 && !staging_is_name(bytes_str(name)) &&
            !is_restored(r, name))
            run_say(r, "%s is not in the backup, and stays as it is", run_quote(r, name));
    }
    names_release(&present);
}

static enum rgkv_err place(struct run *r, const struct names *files, struct buf *why)
{
    const struct journal *j = &r->journal;
    enum rgkv_err err = j->has_touched_files || !files->n ? RGKV_OK : begin_copying(&r->journal, files, why);
    if (!err && files->n)
        run_title(r, "putting the files of the cluster's root in place");
    for (int at = 0; at < files->n && !err; at += COPIES_MAX)
        err = place_some(r, files->all + at, MIN(COPIES_MAX, files->n - at), why);
    if (!err && files->n)
        run_say(r, "the files of the cluster's root are restored%s%s",
                *j->files_undo ? "; the replaced ones are in .snapshots/" : "", j->files_undo);
    if (!err && !*j->path)
        name_the_others(r);
    return err;
}

/* ---- undo ---- */

static enum rgkv_err bring_back(const char *snapshot, struct dirent *file, struct buf *why)
{
    char ttl[LIFETIME_KEPT_BYTES_MAX];
    ssize_t n = lgetxattr(local_path(snapshot, file->d_name).text, LIFETIME_KEPT_XATTR, ttl, sizeof ttl);
    if (n < 0 && errno != ENODATA)
        return file_failure(file->d_name, "read", why);
    enum rgkv_err err = copy_into_root(snapshot, &file, 1, why);
    return err ? err : set_ttl(file->d_name, bytes_of(ttl, (size_t)MAX(n, 0)), why);
}

static enum rgkv_err undo(struct run *r, const struct names *files, struct buf *why)
{
    char kept[NAME_MAX + 1];
    const char *snapshot = r->journal.files_undo;
    const struct local_path old = local_path(SNAPSHOTS, snapshot);
    enum rgkv_err err = *snapshot && access(old.text, F_OK) ? file_failure(snapshot, "read", why) : RGKV_OK;
    if (!err && !(err = keep_present(files, kept, why)) && *kept)
        run_say(r, "the current files of the cluster's root are kept in .snapshots/%s", kept);
    for (int i = 0; i < files->n && !err; i++) {
        const char *name = files->all[i]->d_name;
        bool existed = false;
        if (*snapshot && (err = find(old.text, name, &existed, why)))
            break;
        if (existed)
            err = bring_back(old.text, files->all[i], why);
        else if (unlink(local_path(ALL_FILES, name).text) && errno != ENOENT)
            err = file_failure(name, "removed", why);
    }
    return err;
}

/* ---- the mount ---- */

static enum rgkv_err with_mount(struct run *r, enum rgkv_err (*work)(struct run *, const struct names *, struct buf *),
                                struct buf *why)
{
    struct private_mount m = {0};
    struct names files = {0};
    enum rgkv_err err = RGKV_OK;
    if ((files.n = scandir(EXTRACTED, &files.all, is_no_directory, alphasort)) < 0)
        return file_failure("the workspace of the restore", "read", why);
    if (files.n || !*r->journal.path) {
        private_mount_start(r->c, NULL, ALL_FILES, &m);
        if (!(err = private_mount_await(&m, r->job->stop, why)) && !(err = work(r, &files, why)))
            err = private_mount_finish(&m, why);
    }
    private_mount_kill(&m);
    names_release(&files);
    return err;
}

enum rgkv_err root_files_place(struct run *r, struct buf *why) { return with_mount(r, place, why); }

enum rgkv_err root_files_undo(struct run *r, struct buf *why)
{
    return r->journal.has_touched_files ? with_mount(r, undo, why) : RGKV_OK;
}
