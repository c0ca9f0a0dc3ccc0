/* The workspace and the staging directories of a restore. They have no records, so no purge of leftovers
 * (catalog/staging.h) erases them. Only the journal names them, and only the workspace's owner touches them. */
#include <ftw.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/staging_name.h"
#include "fuse/catalog/erase.h"
#include "fuse/catalog/placing.h"
#include "fuse/catalog/private.h"
#include "fuse/catalog/registry.h"
#include "fuse/cli/restore/run.h"
#include "fuse/host/files.h"
#include "kv/usage/names.h"

#define ERASING_MOUNT PRIVATE_MOUNTS_DIR "/erasing"
#define WALK_DESCRIPTORS 32
#define FEW_NAMES 64u /* With fewer names, erasing a directory takes less time than mounting it. */

static enum rgkv_err make_private_directory(struct cluster *c, const char *name, struct buf *why)
{
    struct buf room = {0};
    const struct volume_directory dir = {.mode = 0755, .is_private = true};
    enum rgkv_err err = store_change(c, volume_directory_request(&dir, bytes_str(name), &room), why);
    buf_release(&room);
    /* A scheduled snapshot would hold the extracted data for as long as the schedule keeps it. */
    return err ? err : registry_set_options(c, name, &(struct spec){.snapshots = SPEC_SNAPSHOTS_OFF}, why);
}

static int remove_below(const char *path, const struct stat *st, int type, struct FTW *at)
{
    return at->level ? remove(path) : 0;
}

enum rgkv_err hidden_empty_tree(const char *path, struct buf *why)
{
    return nftw(path, remove_below, WALK_DESCRIPTORS, FTW_DEPTH | FTW_PHYS | FTW_MOUNT)
               ? file_failure("a directory of the restore", "emptied", why)
               : RGKV_OK;
}

/* ---- staging directories ---- */

/* A volume's mount sends deletions in batches, which is many times faster than erase_directory(). After a failure, as
 * on full disks, that function still does the work. */
static void empty_through_mount(struct run *r, const char *name)
{
    struct private_mount m;
    struct buf unused = {0};
    private_mount_start(r->c, name, ERASING_MOUNT, &m);
    if (!private_mount_await(&m, &(sig_atomic_t){0}, &unused) && !hidden_empty_tree(ERASING_MOUNT, &unused))
        (void)!private_mount_finish(&m, &unused);
    private_mount_kill(&m);
    buf_release(&unused);
}

/* Ends the ownership of a mount that was killed. */
static enum rgkv_err end_owner(struct cluster *c, const char *name, struct top_dir *ret_d, struct buf *why)
{
    enum rgkv_err err = registry_stat(c, name, ret_d, why);
    return err ? err : registry_end_owner(c, name, ret_d->owner.token, why);
}

enum rgkv_err hidden_erase_staging(struct run *r, const struct item *i, struct buf *why)
{
    struct top_dir d;
    enum rgkv_err err = *i->staging ? end_owner(r->c, i->staging, &d, why) : RGKV_NOT_FOUND;
    if (err)
        return cluster_forgive(err, err == RGKV_NOT_FOUND, why);
    ASSERT(staging_is_of_restore(bytes_str(i->staging)));
    if ((err = snapshots_drop(r->c, i->staging, i->staging, why)) && err != RGKV_NOT_FOUND)
        return err;
    if (d.used_bytes - MIN(d.used_bytes, d.bytes) >= FEW_NAMES * USAGE_NAME_BYTES)
        empty_through_mount(r, i->staging);
    if (!(err = end_owner(r->c, i->staging, &d, why)))
        err = erase_directory(r->c, i->staging, why);
    return cluster_forgive(err, !err, why);
}

/* Chooses the staging directory's shard. If the target exists, its shard is used, so that the rollback can share the
 * data of large files instead of copying it. */
static enum rgkv_err choose_shard(struct run *r, const struct item *i, uint32_t *ret_shard, struct buf *why)
{
    struct top_dir d;
    enum rgkv_err err = registry_stat(r->c, i->name, &d, why);
    *ret_shard = r->c->reply.shard;
    if (run_is_rehearsal(r) || err == RGKV_NOT_FOUND)
        err =
            placing_choose_shard(r->c, i->name, (struct expected_size){i->bytes, i->wanted.max_bytes}, ret_shard, why);
    return cluster_forgive(err, !err, why);
}

enum rgkv_err hidden_make_staging(struct run *r, struct item *i, struct buf *why)
{
    char stem[64];
    struct top_dir d = {0};
    uint32_t shard;
    uint64_t random;
    enum rgkv_err err = hidden_erase_staging(r, i, why);
    if (err || (err = choose_shard(r, i, &shard, why)))
        return err;
    arc4random_buf(&random, sizeof random);
    (void)snprintf(stem, sizeof stem, STAGING_PREFIX "%016" PRIx64 RESTORE_SUFFIX, random);
    shard_name(stem, shard, r->c->view.nshards, i->staging, sizeof i->staging);
    if (!(err = journal_save_item(&r->journal, i, why)) && !(err = make_private_directory(r->c, i->staging, why)))
        err = registry_stat(r->c, i->staging, &d, why);
    i->staging_ino = d.ino;
    return cluster_forgive(err, !err, why);
}

/* ---- the workspace ---- */

/* Waits for the lease of a dead owner to end, but fails for a live owner. */
static enum rgkv_err check_no_rival(struct run *r, struct buf *why)
{
    struct mirror_target *t = NULL;
    struct buf cause = {0};
    enum rgkv_err err = mirror_take(r->c, r->workspace, false, &t, &cause);
    if (!err)
        err = mirror_release(t, &cause);
    if (err)
        buf_printf(why, "%s: %s", err == RGKV_OWNED ? "another restore is running" : "the restore cannot begin",
                   buf_string(&cause));
    buf_release(&cause);
    return err;
}

enum rgkv_err workspace_open(struct run *r, struct buf *why)
{
    struct top_dir d;
    enum rgkv_err err = registry_stat(r->c, r->workspace, &d, why);
    if (err == RGKV_NOT_FOUND)
        err = make_private_directory(r->c, r->workspace, why);
    else if (!err && d.owner.token)
        err = check_no_rival(r, why);
    if (err == RGKV_EXISTS) {
        buf_clear(why);
        return FAILURE(why, RGKV_OWNED, "another restore is running");
    }
    if ((err = cluster_forgive(err, !err, why)))
        return err;
    private_mount_start(r->c, r->workspace, WORKSPACE_MOUNT, &r->workspace_mount);
    r->journal.dir = WORKSPACE_MOUNT;
    if ((err = private_mount_await(&r->workspace_mount, r->job->stop, why)) || (err = journal_load(&r->journal, why)))
        r->journal.dir = NULL;
    return err || !r->journal.has_ended ? err : workspace_discard(r, why);
}

enum rgkv_err workspace_discard(struct run *r, struct buf *why)
{
    enum rgkv_err err = journal_end(&r->journal, why);
    FOR_EACH_ITEM(i, r)
        if (!err)
            err = hidden_erase_staging(r, i, why);
    if (!err)
        err = journal_delete(&r->journal, why);
    return err ? err : hidden_empty_tree(WORKSPACE_MOUNT, why);
}

/* The rmdir fails harmlessly if another restore has taken the workspace meanwhile. */
void workspace_close(struct run *r)
{
    struct buf unused = {0};
    bool is_over = r->journal.dir && !r->journal.has_plan && !hidden_empty_tree(WORKSPACE_MOUNT, &unused);
    if (r->journal.dir && !private_mount_finish(&r->workspace_mount, &unused) && is_over)
        (void)!store_change(r->c, (struct kv_request){.op = KV_RMDIR, .key = bytes_str(r->workspace)}, &unused);
    private_mount_kill(&r->workspace_mount);
    journal_clear(&r->journal);
    buf_release(&unused);
}
