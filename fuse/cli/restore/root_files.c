/* The cluster's root is no volume, so it cannot be rolled back. Its files are copied from the workspace through a
 * shared mount, and a snapshot of the whole cluster keeps the files that they replace. */
#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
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

/* Lists the files of `dir` that the restore replaces or removes: all of them, or the one that the user has named. */
static enum rgkv_err list_affected(const struct journal *j, const char *dir, struct names *ret_files, struct buf *why)
{
    struct dirent **all;
    int n = scandir(dir, &all, is_no_directory, alphasort);
    if (n < 0)
        return file_failure("the cluster's root", "read", why);
    *ret_files = (struct names){.all = all};
    for (int i = 0; i < n; i++) {
        const char *name = all[i]->d_name;
        if (*j->path ? !strcmp(name, j->path) : strcmp(name, MANIFEST_NAME) != 0)
            all[ret_files->n++] = all[i];
        else
            free(all[i]);
    }
    return RGKV_OK;
}

/* Calls `action` for each file of the undo snapshot that the backup lacks. */
static enum rgkv_err for_each_newer(const struct journal *j,
                                    enum rgkv_err (*action)(const char *snapshot, struct dirent *, struct buf *),
                                    struct buf *why)
{
    struct names old = {0};
    const struct local_path snapshot = local_path(SNAPSHOTS, j->files_undo);
    enum rgkv_err err = *j->files_undo && !*j->path ? list_affected(j, snapshot.text, &old, why) : RGKV_OK;
    for (int i = 0; i < old.n && !err; i++) {
        bool is_in_backup;
        if (!(err = find(EXTRACTED, old.all[i]->d_name, &is_in_backup, why)) && !is_in_backup)
            err = action(snapshot.text, old.all[i], why);
    }
    names_release(&old);
    return err;
}

static enum rgkv_err remove_from_root(const char *snapshot, struct dirent *file, struct buf *why)
{
    bool ok = !unlink(local_path(ALL_FILES, file->d_name).text) || errno == ENOENT;
    return ok ? RGKV_OK : file_failure(file->d_name, "removed", why);
}

/* Takes a snapshot of the cluster if the root has a file that the restore affects. Otherwise `ret_name` becomes "". */
static enum rgkv_err keep_present(const struct journal *j, char ret_name[static NAME_MAX + 1], struct buf *why)
{
    struct names present = {0};
    enum rgkv_err err = list_affected(j, ALL_FILES, &present, why);
    const bool exists = present.n > 0;
    names_release(&present);
    *ret_name = '\0';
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

/* ---- checks, and the root's own rights ---- */

/* True if any program has a lock on the file. A file that cannot be opened has none. The probe takes a flock, and
 * unlocks it explicitly: after close(2) the kernel sends RELEASE in the background, and an unmount may drop that. */
static bool is_locked(const char *name)
{
    struct flock range = {.l_type = F_WRLCK};
    int fd = open(local_path(ALL_FILES, name).text, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool locked =
        fcntl(fd, F_OFD_GETLK, &range) || range.l_type != F_UNLCK || flock(fd, LOCK_EX | LOCK_NB) || flock(fd, LOCK_UN);
    close(fd);
    return locked;
}

static enum rgkv_err check(struct run *r, const struct names *files, struct buf *why)
{
    struct names present = {0};
    struct stat st;
    if (stat(ALL_FILES, &st))
        return file_failure("the cluster's root", "read", why);
    r->journal.root_before = (struct root_rights){st.st_uid, st.st_gid, st.st_mode & ALLPERMS};
    r->journal.has_root_before = true;
    enum rgkv_err err = list_affected(&r->journal, ALL_FILES, &present, why);
    for (int i = 0; i < present.n && !err; i++)
        if (present.all[i]->d_type == DT_REG && is_locked(present.all[i]->d_name))
            err = FAILURE(why, RGKV_BUSY, "%s is in use: a program has a lock on it. Stop that program",
                          run_quote(r, present.all[i]->d_name));
    names_release(&present);
    return err;
}

/* Sets only what differs, because a root whose owner was never set shows the user of each mount. */
static enum rgkv_err set_rights(const struct root_rights *wanted, struct buf *why)
{
    struct stat st;
    bool ok = !stat(ALL_FILES, &st) &&
              ((st.st_uid == wanted->uid && st.st_gid == wanted->gid) || !chown(ALL_FILES, wanted->uid, wanted->gid)) &&
              ((st.st_mode & ALLPERMS) == wanted->mode || !chmod(ALL_FILES, wanted->mode));
    return ok ? RGKV_OK : file_failure("the owner and mode of the cluster's root", "set", why);
}

static enum rgkv_err protect(struct run *r, const struct names *files, struct buf *why)
{
    return set_rights(&r->journal.root_wanted, why);
}

/* ---- placing ---- */

static enum rgkv_err begin_copying(struct journal *j, struct buf *why)
{
    enum rgkv_err err = keep_present(j, j->files_undo, why);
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
    enum rgkv_err err = j->has_touched_files ? RGKV_OK : begin_copying(&r->journal, why);
    if (!err) /* A newer file, such as the journal of a database, would not match the restored ones. */
        err = for_each_newer(j, remove_from_root, why);
    if (!err && files->n)
        run_title(r, "putting the files of the cluster's root in place");
    for (int at = 0; at < files->n && !err; at += COPIES_MAX)
        err = place_some(r, files->all + at, MIN(COPIES_MAX, files->n - at), why);
    if (!err && (files->n || *j->files_undo))
        run_say(r, "the files of the cluster's root are restored%s%s",
                *j->files_undo ? "; the replaced and removed ones are in .snapshots/" : "", j->files_undo);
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

static enum rgkv_err undo_files(struct run *r, const struct names *files, struct buf *why)
{
    char kept[NAME_MAX + 1];
    const char *snapshot = r->journal.files_undo;
    const struct local_path old = local_path(SNAPSHOTS, snapshot);
    enum rgkv_err err = *snapshot && access(old.text, F_OK) ? file_failure(snapshot, "read", why) : RGKV_OK;
    if (!err && !(err = keep_present(&r->journal, kept, why)) && *kept)
        run_say(r, "the current files of the cluster's root are kept in .snapshots/%s", kept);
    for (int i = 0; i < files->n && !err; i++) {
        const char *name = files->all[i]->d_name;
        bool existed = false;
        if (*snapshot && (err = find(old.text, name, &existed, why)))
            break;
        err = (existed ? bring_back : remove_from_root)(old.text, files->all[i], why);
    }
    return err ? err : for_each_newer(&r->journal, bring_back, why);
}

static enum rgkv_err undo(struct run *r, const struct names *files, struct buf *why)
{
    const struct journal *j = &r->journal;
    enum rgkv_err err = j->has_touched_files ? undo_files(r, files, why) : RGKV_OK;
    return err || !j->has_root_rights || !j->has_root_before ? err : set_rights(&j->root_before, why);
}

/* ---- the mount ---- */

/* Unmounts cleanly if the work has succeeded, or was refused with BUSY. Returns `err`, the work's result, or else the
 * error of the unmount. If the mount were killed after a refusal, it would keep its hold on the files that it has
 * probed for locks, and the next attempt would find them in use. */
static enum rgkv_err finish_mount(struct private_mount *m, enum rgkv_err err, struct buf *why)
{
    if (err != RGKV_BUSY)
        return err ? err : private_mount_finish(m, why);
    struct buf unused = {0};
    (void)!private_mount_finish(m, &unused);
    buf_release(&unused);
    return err;
}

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
        if (!(err = private_mount_await(&m, r->job->stop, why)))
            err = finish_mount(&m, work(r, &files, why), why);
    }
    private_mount_kill(&m);
    names_release(&files);
    return err;
}

enum rgkv_err root_files_check(struct run *r, struct buf *why) { return with_mount(r, check, why); }

enum rgkv_err root_files_protect(struct run *r, struct buf *why)
{
    return r->journal.has_root_rights ? with_mount(r, protect, why) : RGKV_OK;
}

enum rgkv_err root_files_place(struct run *r, struct buf *why) { return with_mount(r, place, why); }

enum rgkv_err root_files_undo(struct run *r, struct buf *why)
{
    return r->journal.has_touched_files || r->journal.has_root_before ? with_mount(r, undo, why) : RGKV_OK;
}
