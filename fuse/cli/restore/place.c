/* Puts one fetched directory in place, and undoes that. */
#include <inttypes.h>
#include <stdio.h>
#include <time.h>

#include "base/quote.h"
#include "base/removed_volume.h"
#include "base/staging_name.h"
#include "fuse/catalog/erase.h"
#include "fuse/catalog/private.h"
#include "fuse/catalog/registry.h"
#include "fuse/catalog/rename.h"
#include "fuse/cli/restore/run.h"
#include "fuse/host/files.h"
#include "fuse/host/local.h"
#include "fuse/plugin/attach/release.h"
#include "kv/usage/names.h"

/* ---- settings and records ---- */

static enum rgkv_err get_attribute(struct cluster *c, const char *name, const char *attribute, bool *ret_has,
                                   struct buf *why)
{
    const struct kv_request q = {.op = KV_XATTR_GET, .key = bytes_str(name), .xattr_name = bytes_str(attribute)};
    enum rgkv_err err = cluster_ask_kv(c, q, why);
    *ret_has = !err;
    return cluster_forgive(err, err == RGKV_NO_DATA, why);
}

static enum rgkv_err apply_settings(struct cluster *c, const char *name, const struct dir_settings *s, struct buf *why)
{
    const struct spec spec = {.privacy = s->is_private ? SPEC_PRIVATE : SPEC_PUBLIC,
                              .snapshots = s->snapshots_off ? SPEC_SNAPSHOTS_OFF : SPEC_SNAPSHOTS_ON,
                              .max_bytes = s->max_bytes,
                              .unlimited = !s->max_bytes};
    enum rgkv_err err = registry_set_options(c, name, &spec, why);
    return cluster_forgive(err, !err, why);
}

/* A restore sets what the backup has, and never removes a limit, an option or a private flag. */
static struct dir_settings merged_settings(const struct item *i)
{
    return (struct dir_settings){i->before.is_private || i->wanted.is_private,
                                 i->before.snapshots_off || i->wanted.snapshots_off,
                                 i->wanted.max_bytes ? i->wanted.max_bytes : i->before.max_bytes};
}

/* Records the target's settings, before the first change of it. */
static enum rgkv_err note_before(struct run *r, struct item *i, const struct top_dir *d, struct buf *why)
{
    const struct local_path record = local_path(RECORDS_DIR, i->name);
    i->before.max_bytes = d->max_bytes;
    enum rgkv_err err = cluster_ask_kv(r->c, (struct kv_request){.op = KV_STAT, .key = bytes_str(record.text)}, why);
    i->had_record = !err;
    if ((err = cluster_forgive(err, err == RGKV_NOT_FOUND, why)) ||
        (err = private_get(r->c, i->name, &i->before.is_private, why)) ||
        (err = get_attribute(r->c, i->name, USAGE_SNAPSHOTS_XATTR, &i->before.snapshots_off, why)))
        return err;
    i->state = ITEM_PLACING;
    return journal_save_item(&r->journal, i, why);
}

/* Reads the directory's volume record from the backup; the result is NULL if the directory was not a volume. The record
 * of a removed volume gets a foreign "place" (catalog/restored.h), so that its retention of seven days begins again,
 * even after a restore into the same cluster. */
static enum rgkv_err read_record(struct run *r, const struct item *i, json_t **ret_record, struct buf *why)
{
    struct buf text = {0};
    bool is_removed = text_starts(i->name, REMOVED_PREFIX);
    enum rgkv_err err = is_removed || spec_name_is_valid(i->name)
                            ? file_read(local_path(EXTRACTED "/" RECORDS_DIR, i->name).text, &text, why)
                            : RGKV_OK;
    *ret_record = err ? NULL : json_parse(buf_bytes(&text));
    if (!err && text.len && !json_is_object(*ret_record))
        run_say(r, "the backup's record of %s is damaged, so it is restored as a plain directory",
                run_quote(r, i->name));
    if (is_removed && json_is_object(*ret_record))
        json_put(*ret_record, "place", json_string("backup"));
    buf_release(&text);
    return err;
}

/* Stores the directory's volume record from the backup, if there is one. With `is_new`, the name must be unused, and a
 * leftover record of that name is replaced or deleted. */
static enum rgkv_err put_record(struct run *r, const struct item *i, bool is_new, struct buf *why)
{
    json_t *record;
    enum rgkv_err err = read_record(r, i, &record, why);
    bool has_record = !err && json_is_object(record);
    if (has_record && !(err = records_prepare(r->c, why)))
        err = is_new ? records_put_if_free(r->c, i->name, record, why) : records_put(r->c, i->name, record, why);
    else if (!err && is_new && spec_name_is_valid(i->name))
        records_drop_if_free(r->c, i->name);
    json_decref(record);
    return err;
}

/* Copies the target's origins (host/origin.h) to the staging directory. An existing volume keeps its record, which may
 * refer to one of those origins, and the rollback would otherwise overwrite that attribute like any other. */
static enum rgkv_err keep_origins(struct cluster *c, const struct item *i, struct buf *why)
{
    struct buf origins = {0};
    bool has;
    enum rgkv_err err = get_attribute(c, i->name, ORIGINS_XATTR, &has, why);
    buf_set(&origins, has ? buf_bytes(&c->reply.data) : BYTES_EMPTY);
    const struct kv_request q = {.op = has ? KV_XATTR_SET : KV_XATTR_REMOVE,
                                 .key = bytes_str(i->staging),
                                 .xattr_name = bytes_str(ORIGINS_XATTR),
                                 .data = buf_bytes(&origins)};
    if (!err)
        err = store_change(c, q, why);
    buf_release(&origins);
    return cluster_forgive(err, err == RGKV_NO_DATA, why);
}

/* ---- an existing directory ---- */

static bool is_marked_by_restore(const struct top_dir *d)
{
    return staging_is_of_restore(bytes_str(d->mark.source.name));
}

static enum rgkv_err own(struct run *r, const struct item *i, struct rollback *ret_b, struct buf *why)
{
    if (spec_name_is_valid(i->name))
        release_settle(i->name);
    return rollback_own(r->c, i->name, run_observer(r), ret_b, why);
}

enum rgkv_err place_check_unused(struct run *r, const struct item *i, struct buf *why)
{
    struct rollback b;
    enum rgkv_err err = own(r, i, &b, why);
    rollback_end(&b);
    return err;
}

static enum rgkv_err check_name_of(struct run *r, const char *name, struct buf *why)
{
    struct top_dir d;
    enum rgkv_err err = registry_stat(r->c, name, &d, why);
    if (err || !is_marked_by_restore(&d))
        return cluster_forgive(err, err == RGKV_NOT_FOUND, why);
    FOR_EACH_ITEM(i, r)
        if (!strcmp(d.mark.source.name, i->staging) && strcmp(name, i->name) != 0) {
            buf_printf(why, "the half restored directory %s", run_quote(r, i->name));
            return FAILURE(why, RGKV_BUSY,
                           " is now called %s: give it its old name with rgkvfs volume %s, or delete it",
                           run_quote(r, name), text_starts(name, REMOVED_PREFIX) ? "restore" : "rename");
        }
    return RGKV_OK;
}

/* Finds the half restored directories by their undo snapshots, which follow them through a rename. */
enum rgkv_err place_check_names(struct run *r, struct buf *why)
{
    json_t *snapshots = NULL;
    enum rgkv_err err = snapshots_list(r->c, NULL, BYTES_EMPTY, &snapshots, why);
    for (size_t i = 0; !err && i < json_array_size(snapshots); i++) {
        const json_t *s = json_array_get(snapshots, i);
        if (text_starts(json_get_string(s, "name"), "undo-"))
            err = check_name_of(r, json_get_string(s, "volume"), why);
    }
    json_decref(snapshots);
    return err;
}

/* The marker has an id that belongs to no snapshot, so only a restore or a rollback to another snapshot clears the
 * marker. */
enum rgkv_err place_empty_target(struct run *r, const struct item *i, struct buf *why)
{
    struct rollback b;
    enum rgkv_err err = own(r, i, &b, why);
    b.source = (struct volume_snapshot){.id = INT64_MAX, .name = RESTORE_WORKSPACE};
    if (!err) {
        run_say(r, "deleting the old files of %s", run_quote(r, i->name));
        err = rollback_set_mark(&b, false, why);
    }
    rollback_end(&b);
    return err ? cluster_forgive(err, err == RGKV_NOT_FOUND, why) : erase_contents(r->c, i->name, why);
}

/* Finds or takes the snapshot of the staging directory. The snapshot is named after that directory, so its name in the
 * rollback marker shows that a restore has set the marker. */
static enum rgkv_err snapshot_staging(struct run *r, const struct item *i, struct volume_snapshot *ret_s,
                                      struct buf *why)
{
    enum rgkv_err err = snapshots_find(r->c, i->staging, i->staging, ret_s, why);
    if (err == RGKV_NOT_FOUND && !(err = i->had_record ? keep_origins(r->c, i, why) : RGKV_OK))
        err = snapshots_take(r->c, i->staging, i->staging, ret_s, why);
    return cluster_forgive(err, !err, why);
}

static enum rgkv_err copy_and_settle(struct run *r, struct item *i, struct rollback *b, struct buf *why)
{
    bool is_whole = !b->path.len;
    const struct dir_settings settings = is_whole ? merged_settings(i) : i->before;
    run_title(r, "putting %s in place", run_quote(r, i->name));
    enum rgkv_err err = rollback_copy(b, why);
    if (!err)
        err = apply_settings(r->c, i->name, &settings, why);
    return err || !is_whole || i->had_record ? err : put_record(r, i, false, why);
}

/* Rolls the existing target to the snapshot of its staging directory. The target is private meanwhile, because a
 * rollback restores a directory's mode only after its files. ITEM_PLACED is saved before the marker is removed;
 * otherwise a resume could overwrite what a program has written since. */
static enum rgkv_err place_over(struct run *r, struct item *i, const struct top_dir *d, struct buf *why)
{
    struct rollback b;
    enum rgkv_err err = own(r, i, &b, why);
    b.path = run_path_below(r);
    if (!err && i->state == ITEM_FETCHED)
        err = note_before(r, i, d, why);
    if (!err && !(err = snapshot_staging(r, i, &b.source, why)) && !(err = rollback_set_mark(&b, true, why))) {
        memcpy(i->undo, b.mark.undo.name, sizeof i->undo);
        err = journal_save_item(&r->journal, i, why);
    }
    if (!err && !(err = private_set(r->c, i->name, true, why)) && !(err = copy_and_settle(r, i, &b, why))) {
        i->state = ITEM_PLACED;
        err = journal_save_item(&r->journal, i, why);
    }
    if (!err)
        err = rollback_unmark(&b, why);
    rollback_end(&b);
    return err;
}

/* ---- a new directory ---- */

static enum rgkv_err place_new(struct run *r, struct item *i, struct buf *why)
{
    if (run_path_below(r).len)
        return FAILURE(why, RGKV_NOT_FOUND, "%s was removed or renamed meanwhile", run_quote(r, i->name));
    run_title(r, "putting %s in place", run_quote(r, i->name));
    enum rgkv_err err = snapshots_drop_all(r->c, i->staging, why);
    if (!err && !(err = apply_settings(r->c, i->staging, &i->wanted, why)) && !(err = put_record(r, i, true, why)))
        err = rename_directory(r->c, i->staging, i->name, why);
    return err;
}

/* If the restore has lowered the limit, appends the command that raises it again, which a rollback may need first. */
static void put_limit_command(const struct run *r, const struct item *i, struct buf *out)
{
    uint64_t before = i->before.max_bytes, now = run_path_below(r).len ? before : merged_settings(i).max_bytes;
    if (now == before || (before && now > before))
        return;
    buf_printf(out, "rgkvfs volume set ");
    quote_shell(out, bytes_str(i->name));
    if (before)
        buf_printf(out, " size=%" PRIu64 " && ", before);
    else
        buf_printf(out, " size=none && ");
}

static void say_placed(struct run *r, const struct item *i, bool is_new)
{
    struct buf undo = {0};
    if (!is_new && *i->undo) {
        buf_printf(&undo, "; to undo: ");
        put_limit_command(r, i, &undo);
        rollback_command_put(&undo, bytes_str(i->name), i->undo);
    }
    run_say(r, "%s is restored%s", run_quote(r, *r->journal.path ? r->journal.path : i->name), buf_string(&undo));
    buf_release(&undo);
}

enum rgkv_err place_item(struct run *r, struct item *i, struct buf *why)
{
    struct top_dir d = {0};
    enum rgkv_err err = registry_stat(r->c, i->name, &d, why);
    if ((err = cluster_forgive(err, err == RGKV_NOT_FOUND, why)))
        return err;
    bool is_new = !d.ino || d.ino == i->staging_ino;
    if (!is_new && (i->state < ITEM_PLACED || !strcmp(d.mark.source.name, i->staging)))
        err = place_over(r, i, &d, why);
    else if (!d.ino && i->state < ITEM_PLACED)
        err = place_new(r, i, why);
    if (!err && i->state < ITEM_PLACED) {
        i->state = ITEM_PLACED;
        err = journal_save_item(&r->journal, i, why);
    }
    if (err)
        return err;
    say_placed(r, i, is_new);
    return hidden_erase_staging(r, i, why);
}

/* ---- undo ---- */

/* Removes a directory that the restore has created. A snapshot keeps what programs have written into it. */
static enum rgkv_err undo_creation(struct run *r, const struct item *i, struct buf *why)
{
    char name[64];
    struct volume_snapshot kept;
    struct rollback b;
    (void)strftime(name, sizeof name, "undo-%Y.%m.%d-%H.%M.%S", gmtime(&(time_t){time(NULL)}));
    enum rgkv_err err = own(r, i, &b, why);
    if (!err && (err = snapshots_take(r->c, i->name, name, &kept, why)) == RGKV_EXISTS)
        err = RGKV_OK;
    rollback_end(&b);
    if (!err && !(err = private_set(r->c, i->name, true, why)))
        err = rename_unshared(r->c, i->name, i->staging, why);
    if (!err)
        run_say(r, "%s did not exist before, and is deleted; its snapshot %s remains", run_quote(r, i->name), name);
    return cluster_forgive(err, !err, why);
}

static enum rgkv_err undo_rollback(struct run *r, const struct item *i, struct buf *why)
{
    struct rollback b;
    enum rgkv_err err = own(r, i, &b, why);
    if (!err)
        err = !strcmp(b.mark.undo.name, i->undo) ? snapshots_find_marked(r->c, i->name, b.mark.undo.id, &b.source, why)
                                                 : snapshots_find(r->c, i->name, i->undo, &b.source, why);
    if (!err && !(err = rollback_set_mark(&b, true, why))) {
        run_title(r, "rolling %s back to %s", run_quote(r, i->name), i->undo);
        err = rollback_copy(&b, why);
    }
    if (!err && !(err = apply_settings(r->c, i->name, &i->before, why)) && !i->had_record)
        err = records_delete(r->c, i->name, why);
    if (!err)
        err = rollback_unmark(&b, why);
    rollback_end(&b);
    return err;
}

enum rgkv_err place_undo_item(struct run *r, struct item *i, struct buf *why)
{
    struct top_dir d = {0};
    if (i->state == ITEM_UNDONE)
        return RGKV_OK;
    enum rgkv_err err = registry_stat(r->c, i->name, &d, why);
    if ((err = cluster_forgive(err, err == RGKV_NOT_FOUND, why)))
        return err;
    /* A killed restore may have set the marker, but not saved the name of the undo snapshot. */
    if (i->state >= ITEM_PLACING && is_marked_by_restore(&d) && !*i->undo) {
        memcpy(i->undo, d.mark.undo.name, sizeof i->undo);
        err = journal_save_item(&r->journal, i, why);
    }
    bool is_created = d.ino && d.ino == i->staging_ino;
    if (!err && is_created)
        err = undo_creation(r, i, why);
    else if (!err && d.ino && *i->undo)
        err = undo_rollback(r, i, why);
    else if (d.ino && r->journal.has_emptied)
        run_say(r, "the old files of %s were deleted, so it stays as it is", run_quote(r, i->name));
    if (err)
        return err;
    if (i->state != ITEM_WANTED && (is_created || !d.ino) && !run_path_below(r).len)
        records_drop_if_free(r->c, i->name);
    i->state = ITEM_UNDONE;
    return journal_save_item(&r->journal, i, why);
}
