/* Decides what a restore will do, and refuses it before the download if it cannot succeed. */
#include <stdio.h>

#include "base/disk_marks.h"
#include "base/size.h"
#include "base/staging_name.h"
#include "fuse/catalog/placing.h"
#include "fuse/catalog/registry.h"
#include "fuse/cli/restore/run.h"
#include "kv/usage/names.h"

/* ---- the items ---- */

/* False for the directory of volume records, and for staging directories, which backups of early releases contain. */
static bool is_restorable(const char *name)
{
    return strcmp(name, RECORDS_DIR) != 0 && !staging_is_name(bytes_str(name));
}

static void add_item(struct run *r, const struct manifest_entry *e, size_t *cap)
{
    struct journal *j = &r->journal;
    ARRAY_RESERVE_ONE(j->items, j->n_items, *cap);
    struct item *i = &j->items[j->n_items++];
    *i = (struct item){.bytes = repository_bytes_needed(r->job->settings, e),
                       .names = e->tally.names,
                       .wanted = {e->is_private, e->snapshots_off, e->max_bytes}};
    (void)snprintf(i->name, sizeof i->name, "%s", e->name);
}

static enum rgkv_err check_entry(struct run *r, const struct manifest_entry *e, struct buf *why)
{
    if (!e || e->kind == MANIFEST_MISSING || (e->kind == MANIFEST_FILE && !run_wants_file(r, e)))
        return FAILURE(why, RGKV_NOT_FOUND, "the backup does not contain %s", run_quote(r, r->journal.path));
    if (!is_restorable(e->name))
        return FAILURE(why, RGKV_INVALID, "%s belongs to the cluster: restore the volumes instead", e->name);
    return RGKV_OK;
}

enum rgkv_err plan_make(struct run *r, struct buf *why)
{
    struct journal *j = &r->journal;
    const struct backup_manifest *m = &r->backup.manifest;
    size_t cap = 0;
    (void)snprintf(j->path, sizeof j->path, "%s", r->job->path);
    (void)snprintf(j->backup, sizeof j->backup, "%s", r->backup.id);
    j->fingerprint = r->backup.fingerprint;
    j->cluster = m->cluster;
    j->has_root_rights = !*j->path && r->backup.proof != BACKUP_NO_MANIFEST;
    j->root_wanted = m->root;
    const struct manifest_entry *only = *j->path ? manifest_find(m, bytes_str(j->path)) : NULL;
    enum rgkv_err err = *j->path ? check_entry(r, only, why) : RGKV_OK;
    if (err)
        return err;
    ARRAY_FOR_EACH(const struct manifest_entry, e, m->entries, m->n_entries) {
        if (only && e != only)
            continue;
        if (e->kind == MANIFEST_MISSING)
            run_say(r, "%s is missing from the backup, and is not restored", run_quote(r, e->name));
        else if (e->kind == MANIFEST_DIRECTORY && is_restorable(e->name))
            add_item(r, e, &cap);
    }
    return RGKV_OK;
}

/* ---- the targets ---- */

/* Gives the type of the cluster's file at `key`, or 0 if there is none. */
static enum rgkv_err type_of(struct cluster *c, struct bytes key, unsigned *ret_type, struct buf *why)
{
    enum rgkv_err err = cluster_ask_kv(c, (struct kv_request){.op = KV_STAT, .key = key}, why);
    *ret_type = err ? 0 : c->reply.attr.type;
    return cluster_forgive(err, err == RGKV_NOT_FOUND || err == RGKV_NOT_DIR, why);
}

static enum rgkv_err check_type(struct run *r, const char *name, bool is_dir, bool *ret_exists, struct buf *why)
{
    unsigned type;
    enum rgkv_err err = type_of(r->c, bytes_str(name), &type, why);
    *ret_exists = type;
    if (err || !type || (type == KV_DIR) == is_dir)
        return err;
    return FAILURE(why, RGKV_EXISTS, "%s is a directory %s: rename or remove it in the cluster", run_quote(r, name),
                   is_dir ? "in the backup, but not in the cluster" : "in the cluster, but not in the backup");
}

/* The tools do not bring back the attributes of the directories above a path, so a restore must not create these. */
static enum rgkv_err check_parent(struct run *r, struct buf *why)
{
    unsigned type;
    const char *path = r->journal.path;
    enum rgkv_err err = type_of(r->c, bytes_of(path, (size_t)(strrchr(path, '/') - path)), &type, why);
    if (err || type == KV_DIR)
        return err;
    return FAILURE(why, RGKV_NOT_FOUND,
                   "the directory above %s does not exist: create it, or restore that whole directory",
                   run_quote(r, path));
}

enum rgkv_err plan_check_targets(struct run *r, struct buf *why)
{
    const struct backup_manifest *m = &r->backup.manifest;
    bool exists;
    enum rgkv_err err = run_path_below(r).len ? check_parent(r, why) : RGKV_OK;
    ARRAY_FOR_EACH(const struct manifest_entry, e, m->entries, m->n_entries)
        if (!err && run_wants_file(r, e))
            err = check_type(r, e->name, false, &exists, why);
    FOR_EACH_ITEM(i, r)
        if (!err && !(err = check_type(r, i->name, true, &exists, why)) && exists)
            err = place_check_unused(r, i, why);
    return err;
}

/* ---- space ---- */

/* The space that a restore takes in one group, or in the whole cluster. */
struct demand {
    uint64_t kept_bytes;    /* The files of the backup. */
    uint64_t passing_bytes; /* The largest temporary need of any one directory. */
    uint64_t old_bytes;     /* The current files of the targets. */
    bool takes_snapshots;
};

static uint64_t bytes_of_item(const struct item *i) { return i->bytes + i->names * USAGE_NAME_BYTES; }

/* `target` is NULL for a new directory. A rollback copies the small files, so these exist twice until it ends. */
static void demand_add(struct demand *d, const struct item *i, const struct top_dir *target)
{
    d->kept_bytes += i->state == ITEM_WANTED ? bytes_of_item(i) : 0;
    if (!target)
        return;
    d->passing_bytes = MAX(d->passing_bytes, MIN(bytes_of_item(i), i->names * MIRROR_CLONED_BYTES_MIN));
    d->old_bytes += target->used_bytes;
    d->takes_snapshots = true;
}

/* `demands` has one element for each group of the view, and then one for the cluster. */
static enum rgkv_err sum_up(struct run *r, struct demand *demands, struct buf *why)
{
    const struct ctrl_view *view = &r->c->view;
    const struct backup_manifest *m = &r->backup.manifest;
    const unsigned n_groups = view->n_groups;
    struct demand *all = &demands[n_groups];
    ARRAY_FOR_EACH(const struct manifest_entry, e, m->entries, m->n_entries)
        if (run_wants_file(r, e)) /* Such a file is copied out of the workspace. */
            all->kept_bytes += 2 * repository_bytes_needed(r->job->settings, e);
    FOR_EACH_ITEM(i, r) {
        struct top_dir d;
        if (run_is_rehearsal(r)) {
            all->passing_bytes = MAX(all->passing_bytes, bytes_of_item(i));
            continue;
        }
        enum rgkv_err err = registry_stat(r->c, i->name, &d, why);
        if (err && err != RGKV_NOT_FOUND)
            return err;
        demand_add(all, i, err ? NULL : &d);
        for (unsigned g = 0; g < n_groups && !err; g++)
            if (view->groups[g].gid == view->shards[r->c->reply.shard].holder)
                demand_add(&demands[g], i, &d);
    }
    buf_clear(why);
    return RGKV_OK;
}

/* Fails with NO_SPACE unless the demand fits. `space` counts the free bytes above the low-water mark. Some disks refuse
 * snapshots before they reach that mark, so a restore that takes snapshots can use less. */
static enum rgkv_err check_demand(const struct demand *d, const struct space *space, bool deletes_old, struct buf *why)
{
    uint64_t mark = disk_mark_bytes(space->total, MARK_SNAPSHOT), low_water = disk_low_water_bytes(space->total);
    uint64_t room = space->free + (deletes_old ? d->old_bytes : 0), needed = d->kept_bytes + d->passing_bytes;
    room -= MIN(room, d->takes_snapshots ? mark - MIN(mark, low_water) : 0);
    if (!space->total || needed <= room) /* The total is 0 until the nodes have reported their disks. */
        return RGKV_OK;
    buf_printf(why, "the files of the backup need up to ");
    size_print(why, needed);
    buf_printf(why, ", and the disks have space for ");
    size_print(why, room);
    buf_printf(why, "%s", !d->old_bytes ? "" : deletes_old ? " without the old files" : " beside the old files");
    return RGKV_NO_SPACE;
}

enum rgkv_err plan_check_space(struct run *r, bool deletes_old, struct buf *why)
{
    const struct ctrl_view *view = &r->c->view;
    struct demand *demands = mem_zalloc((view->n_groups + 1) * sizeof *demands);
    struct space_disks disks = {0};
    struct space space = {0};
    unsigned copies = 1;
    enum rgkv_err err = sum_up(r, demands, why);
    if (!err && !(err = placing_read_disks(r->c, why)))
        (void)space_disks_parse(buf_bytes(&r->c->reply.data), &disks);
    for (unsigned g = 0; g < view->n_groups && !err; g++) {
        copies = MAX(copies, view->groups[g].n);
        space_count(&disks, MAX(view->groups[g].n, 1u), view->groups[g].gid, &space);
        err = check_demand(&demands[g], &space, deletes_old, why);
    }
    space_count(&disks, copies, 0, &space);
    if (!err)
        err = check_demand(&demands[view->n_groups], &space, deletes_old, why);
    r->batch_bytes = space.free / 4;
    space_disks_release(&disks);
    mem_free(demands);
    return err;
}
