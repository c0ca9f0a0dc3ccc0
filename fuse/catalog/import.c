#include "fuse/catalog/import.h"

#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/quote.h"
#include "base/size.h"
#include "fuse/catalog/import_tree.h"
#include "fuse/catalog/placing.h"
#include "fuse/catalog/private.h"
#include "fuse/catalog/private_mount.h"
#include "fuse/catalog/staging.h"
#include "fuse/host/files.h"
#include "fuse/host/mountpoint.h"
#include "fuse/host/program.h"
#include "kv/usage/names.h"
#include "loop/clock.h"

#define COPY PRIVATE_MOUNTS_DIR "/import"
#define OWN "rgkvfs: " /* Begins the line of a child that cannot run cp. */
#define POLL_MS 20

struct run {
    struct cluster *c;
    const struct import *job;
    char source[PATH_MAX];
    struct import_tree tree;
    struct staging staging;
    struct private_mount mount;
};

static enum rgkv_err check_not_stopped(const struct run *r, struct buf *why)
{
    return *r->job->stop ? FAILURE(why, RGKV_CANCELLED, "the import was interrupted") : RGKV_OK;
}

static void end_child(pid_t child)
{
    (void)kill(child, SIGKILL);
    (void)program_wait(child);
}

static bool is_on_rgkvfs(const char *path)
{
    struct mounted there;
    return mountpoint_probe(path, &there) && there.rgkvfs;
}

/* ---- the source ---- */

static enum rgkv_err find_source(struct run *r, struct buf *why)
{
    struct stat st;
    bool exists = realpath(r->job->directory, r->source) && !stat(r->source, &st);
    if (exists && S_ISDIR(st.st_mode))
        return RGKV_OK;
    const char *cause = strerror(exists ? ENOTDIR : errno);
    quote_name(why, bytes_str(r->job->directory));
    return FAILURE(why, RGKV_INVALID, " cannot be imported: %s", cause);
}

/* Refuses a source with a rollback marker: its files are half rolled back, and the copy would be, too. */
static enum rgkv_err check_source_whole(struct run *r, struct buf *why)
{
    struct stat st;
    struct top_dir d;
    const char *name = strrchr(r->source, '/') + 1;
    bool is_top = is_on_rgkvfs(r->source) && !stat(r->source, &st) && !registry_stat(r->c, name, &d, why) &&
                  kv_ino_shown(d.ino, r->c->view.nshards) == st.st_ino;
    buf_clear(why);
    return is_top ? registry_check_unmarked(name, &d, why) : RGKV_OK;
}

/* The read-only bind only preserves the source's access times, so its failure is ignored. */
static enum rgkv_err enter_namespace(const struct run *r, struct buf *why)
{
    const unsigned long read_only = MS_REMOUNT | MS_BIND | MS_RDONLY | MS_NOSUID | MS_NODEV | MS_NOEXEC;
    enum rgkv_err err = private_mounts_enter(why);
    if (err)
        return err;
    if (strcmp(r->source, "/") != 0 && !mount(r->source, r->source, NULL, MS_BIND | MS_REC, NULL))
        (void)mount(NULL, r->source, NULL, read_only, NULL);
    return RGKV_OK;
}

static void warn_of_hidden_lists(const struct run *r)
{
    if (r->tree.is_on_rgkvfs && getxattr(r->source, "system.posix_acl_access", NULL, 0) < 0 && errno == EOPNOTSUPP)
        r->job->note(r->job->arg, "the source's mount shows no access control lists, so none is copied");
}

static enum rgkv_err survey(struct run *r, struct buf *why)
{
    const struct import_tree *t = &r->tree;
    r->tree.is_on_rgkvfs = is_on_rgkvfs(r->source);
    warn_of_hidden_lists(r);
    import_tree_survey(&r->tree);
    if (t->failures)
        return FAILURE(why, RGKV_IO, "%" PRIu64 " of the source's files cannot be imported", t->failures);
    if ((t->devices || t->mounts) && !r->job->force)
        return FAILURE(why, RGKV_IO, "%" PRIu64 " of the source's names cannot be copied; --force leaves them out",
                       t->devices + t->mounts);
    return check_not_stopped(r, why);
}

static enum rgkv_err check_fits(uint64_t needed, uint64_t room, const char *what, struct buf *why)
{
    if (needed <= room)
        return RGKV_OK;
    buf_printf(why, "the files need ");
    size_print(why, needed);
    buf_printf(why, ", but %s ", what);
    size_print(why, room);
    return RGKV_NO_SPACE;
}

static uint64_t needed_bytes(const struct run *r) { return r->tree.bytes + r->tree.names * USAGE_NAME_BYTES; }

static enum rgkv_err check_limit(const struct run *r, struct buf *why)
{
    uint64_t limit = r->job->spec.max_bytes;
    return limit ? check_fits(needed_bytes(r), limit, "size= allows only", why) : RGKV_OK;
}

/* ---- the mount ---- */

static enum rgkv_err start_mount(struct run *r, struct buf *why)
{
    private_mount_start(r->c, r->staging.dir, COPY, &r->mount);
    return private_mount_await(&r->mount, r->job->stop, why);
}

static enum rgkv_err check_room(const struct run *r, struct buf *why)
{
    struct statvfs fs;
    if (statvfs(COPY, &fs) || fs.f_blocks <= 1) /* The nodes have not reported their disks yet. */
        return RGKV_OK;
    uint64_t room = ((uint64_t)fs.f_bavail + 1) * fs.f_frsize; /* statfs rounds the free space down to blocks. */
    return check_fits(r->tree.bytes, room, "the cluster has free space for only", why);
}

/* Sets the private flags directly in the store, because a volume's mount accepts that flag only for its root. */
static enum rgkv_err mark_private_dirs(struct run *r, struct buf *why)
{
    struct buf key = {0};
    enum rgkv_err err = RGKV_OK;
    for (struct bytes rest = buf_bytes(&r->tree.private_dirs); rest.len && !err; buf_clear(&key)) {
        buf_printf(&key, "%s/", r->staging.dir);
        buf_put(&key, bytes_take_field(&rest, 0));
        err = private_set(r->c, buf_string(&key), true, why);
    }
    buf_release(&key);
    return err;
}

static enum rgkv_err store_and_unmount(struct run *r, struct buf *why)
{
    const struct spec *s = &r->job->spec;
    int top = open(COPY, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool is_stored = top >= 0 && !fchown(top, s->uid ? s->uid : (uid_t)-1, s->gid ? s->gid : (gid_t)-1) && !fsync(top);
    enum rgkv_err err = is_stored ? RGKV_OK : file_failure("the copy", "stored", why);
    if (top >= 0)
        close(top);
    if (err || (err = mark_private_dirs(r, why)) || (err = staging_seal(r->c, &r->staging, why)))
        return err;
    err = private_mount_finish(&r->mount, why);
    return err ? err : check_not_stopped(r, why);
}

/* ---- the copy ---- */

static void report(struct run *r, struct progress_meter *meter)
{
    struct top_dir d;
    struct buf unused = {0};
    if (!registry_stat(r->c, r->staging.dir, &d, &unused)) {
        progress_meter_update(meter, d.used_bytes, clock_now_us());
        const struct progress p = progress_of(d.used_bytes, needed_bytes(r), meter->bytes_per_second);
        r->job->report(r->job->arg, &p);
    }
    buf_release(&unused);
}

/* Returns cp's exit status. A short copy draws no progress. */
static int run_cp(struct run *r, int errors)
{
    struct progress_meter meter = {0};
    pid_t child = program_fork();
    if (!child) {
        dup2(errors, STDERR_FILENO);
        setenv("LC_ALL", "C", 1);
        if (chdir(COPY)) /* Keeps COPY's path out of cp's messages. */
            _exit(PROGRAM_NOT_RUN);
        program_exec(PROGRAM_ARGV("cp", "-axT", r->source, "."));
    }
    for (uint64_t due_us = clock_now_us() + IMPORT_REPORT_US; !program_has_ended(child); (void)poll(NULL, 0, POLL_MS)) {
        if (*r->job->stop) {
            (void)kill(r->mount.process, SIGKILL); /* In an outage, cp may wait for the mount. */
            end_child(child);
            return -1;
        }
        if (clock_now_us() >= due_us) {
            report(r, &meter);
            due_us = clock_now_us() + IMPORT_REPORT_US;
        }
    }
    return program_wait(child);
}

/* Reports cp's errors, but only counts those about devices, which the survey has reported. Returns that count. If such
 * a line is about a FIFO, import_tree_compare() finds the FIFO missing. */
static uint64_t relay_errors(struct run *r, FILE *errors)
{
    uint64_t devices = 0;
    char *line = NULL;
    size_t size = 0;
    rewind(errors); /* NOLINT(bugprone-unsafe-functions): seeking in a memfd cannot fail. */
    while (getline(&line, &size, errors) > 0) {
        line[strcspn(line, "\n")] = '\0';
        if (r->tree.devices && text_starts(line, "cp: cannot create special file "))
            devices++;
        else
            import_tree_note(&r->tree, &r->tree.failures, NULL, "%s",
                             line + (text_starts(line, OWN) ? strlen(OWN) : 0));
    }
    free(line);
    return devices;
}

static enum rgkv_err copy(struct run *r, struct buf *why)
{
    FILE *errors = fdopen(memfd_create("cp", MFD_CLOEXEC), "r");
    if (!errors)
        return file_failure("cp", "started", why);
    int status = run_cp(r, fileno(errors));
    uint64_t devices = *r->job->stop ? 0 : relay_errors(r, errors);
    (void)fclose(errors);
    if (*r->job->stop || (!r->tree.failures && status == (devices ? 1 : 0)))
        return check_not_stopped(r, why);
    return FAILURE(why, RGKV_IO, "cp has failed, so there is no volume %s (errors: %" PRIu64 ")", r->job->name,
                   r->tree.failures);
}

static enum rgkv_err compare(struct run *r, struct buf *why)
{
    char line[80];
    import_tree_compare(&r->tree, COPY);
    if (r->tree.failures)
        return FAILURE(why, RGKV_IO,
                       "the copy differs from the source in %" PRIu64 " places. If a program changes the source, "
                       "stop it first",
                       r->tree.failures);
    uint64_t missing = r->tree.devices + r->tree.mounts;
    (void)snprintf(line, sizeof line, "left out: files %" PRIu64 ", attributes %" PRIu64, missing, r->tree.dropped);
    if (missing || r->tree.dropped)
        r->job->note(r->job->arg, line);
    return check_not_stopped(r, why);
}

/* ---- the steps ---- */

static enum rgkv_err prepare(struct run *r, struct buf *why)
{
    if (geteuid())
        return FAILURE(why, RGKV_NOT_PERMITTED, "only root can keep the owners of files: run the import with sudo");
    enum rgkv_err err = find_source(r, why);
    if (!err)
        err = check_source_whole(r, why);
    if (!err)
        err = staging_check_name(r->c, r->job->name, why);
    if (!err)
        err = enter_namespace(r, why);
    if (!err)
        err = survey(r, why);
    return err ? err : check_limit(r, why);
}

static enum rgkv_err fill(struct run *r, struct buf *why)
{
    if (file_exists(r->source, r->staging.dir)) /* cp would copy its own copy. */
        return FAILURE(why, RGKV_INVALID, "the cluster's root cannot be imported: name a directory in it");
    enum rgkv_err err = start_mount(r, why);
    if (!err)
        err = check_room(r, why);
    if (!err)
        err = copy(r, why);
    if (!err)
        err = compare(r, why);
    return err ? err : store_and_unmount(r, why);
}

enum rgkv_err import_run(struct cluster *c, const struct import *job, struct buf *why)
{
    struct run r = {.c = c, .job = job, .tree = {.job = job, .source = r.source}};
    uint32_t shard = 0;
    enum rgkv_err err = prepare(&r, why);
    if (!err)
        err = staging_purge(c, why);
    if (!err)
        err =
            placing_choose_shard(c, job->name, (struct expected_size){r.tree.bytes, job->spec.max_bytes}, &shard, why);
    if (!err)
        err = staging_begin(c, job->name, &job->spec, shard, &r.staging, why);
    if (!err)
        err = fill(&r, why);
    if (!err)
        err = staging_finish(c, &r.staging, why);
    private_mount_kill(&r.mount);
    staging_end(c, &r.staging);
    buf_release(&r.tree.private_dirs);
    return err;
}
