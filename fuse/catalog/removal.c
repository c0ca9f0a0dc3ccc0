#include "fuse/catalog/removal.h"

#include <stdio.h>
#include <time.h>

#include "base/quote.h"
#include "fuse/catalog/creator.h"
#include "fuse/catalog/erase.h"
#include "fuse/catalog/rename.h"
#include "fuse/catalog/restored.h"
#include "fuse/catalog/shares.h"
#include "fuse/catalog/snapshots.h"
#include "fuse/host/local.h"
#include "loop/clock.h"

#define KEPT_S (7u * 24u * 3600u)
#define EXPIRED_S 3600u
#define DISCARDED_S 600u /* No purge begins before the removal is complete or undone. */
static_assert(DISCARDED_S < EXPIRED_S, "a discarded volume is expired from the start");

/* ---- the records of removed volumes ---- */

static enum rgkv_err put_deadlines(struct cluster *c, json_t *record, bool is_kept, struct buf *why)
{
    uint64_t logged_s;
    enum rgkv_err err = records_time(c, &logged_s, why);
    if (err)
        return err;
    json_put(record, "expires_s", json_count(clock_wall_us() / 1000000 + (is_kept ? KEPT_S : 0)));
    json_put(record, "delete_logged_s", json_count(logged_s + (is_kept ? KEPT_S + EXPIRED_S : DISCARDED_S)));
    return restored_put_place(c, record, why);
}

/* True if the credential may not write. It still gets the list, but cannot learn the logged time, so it sees an expired
 * volume until the volume is purged. */
static bool is_refused(enum rgkv_err err) { return err == RGKV_NOT_PERMITTED || err == RGKV_DENIED; }

/* True if a recovery has made the logged time jump since the record was written. `c->reply` must still be the reply
 * from reading the record. */
static bool predates_recovery(const struct cluster *c, const json_t *record)
{
    const uint64_t life_s = (UINT64_C(1) << LIFE_TIME_SHIFT) / 1000000;
    return json_is_integer(json_object_get(record, "delete_logged_s")) &&
           json_get_count(record, "delete_logged_s") / life_s < c->reply.shard_time_s / life_s;
}

/* Restarts the seven days if the record's deadline cannot be compared with the current logged time, which is the case
 * after a recovery, and after a restore from a backup. */
static enum rgkv_err renew_if_stale(struct cluster *c, const char *removed, json_t *record, struct buf *why)
{
    bool is_stale = predates_recovery(c, record);
    enum rgkv_err err = is_stale ? RGKV_OK : restored_is_foreign(c, record, &is_stale, why);
    if (err || !is_stale || (err = put_deadlines(c, record, true, why)))
        return is_refused(err) ? RGKV_OK : err;
    err = records_put(c, removed, record, why);
    return err == RGKV_NO_SPACE ? RGKV_OK : err;
}

static enum rgkv_err add_record(struct cluster *c, const char *removed, json_t *records, struct buf *why)
{
    json_t *record;
    enum rgkv_err err = records_get(c, removed, &record, why);
    if (err == RGKV_DAMAGED)
        local_log("%s", buf_string(why));
    if (err)
        return err == RGKV_NOT_FOUND || err == RGKV_DAMAGED ? RGKV_OK : err;
    err = renew_if_stale(c, removed, record, why);
    json_put(record, "directory", json_string(removed));
    json_add(records, record);
    return err;
}

/* Appends the records whose names begin with `prefix`, even if their directories do not exist. Stale records are
 * renewed oldest first, so that the last removal of a name keeps the latest deadline. */
static enum rgkv_err list_records(struct cluster *c, const char *prefix, json_t *records, struct buf *why)
{
    json_t *names = NULL;
    enum rgkv_err err = records_list(c, prefix, &names, why);
    for (size_t i = 0; i < json_array_size(names) && !err; i++)
        err = add_record(c, json_string_value(json_array_get(names, i)), records, why);
    json_decref(names);
    return err;
}

/* ---- remove ---- */

static enum rgkv_err check_removable(struct cluster *c, const char *name, const struct registry_entry *e,
                                     struct buf *why)
{
    enum rgkv_err err = shares_check_none(c, name, why);
    if (err == RGKV_BUSY)
        buf_printf(why, "; if such a machine is permanently gone, run: rgkvfs volume remove --force %s", name);
    if (!err && e->adopted)
        return FAILURE(why, RGKV_NOT_PERMITTED,
                       "the plug-in did not make the directory %s, and does not remove it. It is no volume any more "
                       "once you have removed the cluster's file " RECORDS_DIR "/%s",
                       name, name);
    return err ? err : registry_check_no_owner(c, name, &e->dir, why);
}

/* Renews the stale records of earlier removals of `name`, so that none of them gets a later deadline than the record
 * that is about to be written. */
static enum rgkv_err renew_earlier_removals(struct cluster *c, const char *name, struct buf *why)
{
    char prefix[NAME_MAX + 1];
    json_t *records = json_array();
    (void)snprintf(prefix, sizeof prefix, REMOVED_PREFIX "%s-", name);
    enum rgkv_err err = list_records(c, prefix, records, why);
    json_decref(records);
    return err;
}

/* The microseconds keep two removals of one name apart. */
static enum rgkv_err record_removal(struct cluster *c, const char *name, const struct registry_entry *e, bool is_kept,
                                    char ret_removed[static NAME_MAX + 1], struct buf *why)
{
    char date[32];
    uint64_t now_us = clock_wall_us();
    (void)strftime(date, sizeof date, "%Y%m%dT%H%M%S", gmtime(&(time_t){(time_t)(now_us / 1000000)}));
    (void)snprintf(ret_removed, NAME_MAX + 1, REMOVED_PREFIX "%s-%s.%06u", name, date, (unsigned)(now_us % 1000000));
    json_t *record = json_pack("{ss so}", "name", name, "volume", registry_record(e));
    enum rgkv_err err = put_deadlines(c, record, is_kept, why);
    if (!err)
        err = records_add(c, ret_removed, record, why);
    json_decref(record);
    return err;
}

static enum rgkv_err move_aside(struct cluster *c, const char *name, enum removal_right right, bool is_kept,
                                char ret_removed[static NAME_MAX + 1], struct buf *why)
{
    struct registry_entry e;
    enum rgkv_err err = registry_find(c, name, &e, why);
    if (!err && right == REMOVAL_FORCED && !e.adopted)
        err = shares_delete_all(c, name, why);
    if (!err)
        err = check_removable(c, name, &e, why);
    if (!err && right == REMOVAL_OWN)
        err = creator_check(c, name, &e.dir, why);
    if (!err)
        err = renew_earlier_removals(c, name, why);
    if (!err)
        err = record_removal(c, name, &e, is_kept, ret_removed, why);
    if (!err)
        err = rename_unshared(c, name, ret_removed, why);
    if (err)
        return err;
    records_drop_if_free(c, name);
    creator_forget(c, &e.dir);
    return RGKV_OK;
}

enum rgkv_err removal_remove(struct cluster *c, const char *name, enum removal_right right, struct buf *why)
{
    char removed[NAME_MAX + 1];
    enum rgkv_err err = move_aside(c, name, right, true, removed, why);
    if (err == RGKV_NO_DATA)
        buf_printf(why, "; rm -r in a mount deletes a plain directory");
    if (err == RGKV_NO_SPACE)
        buf_printf(why, "; a removed volume keeps its space, so delete its files, or its directory in a mount");
    return err;
}

/* ---- list and restore ---- */

enum rgkv_err removal_list(struct cluster *c, json_t **ret_records, struct buf *why)
{
    json_t *records = json_array();
    uint64_t logged_s = 0;
    enum rgkv_err err = list_records(c, REMOVED_PREFIX, records, why);
    if (!err && json_array_size(records) && is_refused(err = records_time(c, &logged_s, why))) {
        logged_s = 0;
        err = RGKV_OK;
    }
    for (size_t i = json_array_size(records); i-- && !err;) {
        const json_t *record = json_array_get(records, i);
        struct top_dir unused;
        bool expired = logged_s + EXPIRED_S > json_get_count(record, "delete_logged_s");
        err = expired ? RGKV_NOT_FOUND : registry_stat(c, json_get_string(record, "directory"), &unused, why);
        if (err == RGKV_NOT_FOUND && !json_array_remove(records, i))
            err = RGKV_OK;
    }
    if (err) {
        json_decref(records);
        return err;
    }
    buf_clear(why);
    *ret_records = records;
    return RGKV_OK;
}

static const char *name_like(const json_t *record, const char *word)
{
    if (strchr(word, '/'))
        return registry_claim_name(json_object_get(record, "volume"));
    return json_get_string(record, *word == '.' ? "directory" : "name");
}

static json_t *last_removal(const json_t *records, const char *removed)
{
    json_t *last = NULL, *record;
    size_t i;
    json_array_foreach(records, i, record)
        if (!strcmp(name_like(record, removed), removed) &&
            json_get_count(record, "delete_logged_s") >= json_get_count(last, "delete_logged_s"))
            last = record;
    return last;
}

static enum rgkv_err move_back(struct cluster *c, const json_t *removal, const char *name, struct buf *why)
{
    const char *removed = json_get_string(removal, "directory");
    json_t *record = json_object_get(removal, "volume");
    enum rgkv_err err = json_is_object(record) ? records_put_if_free(c, name, record, why)
                                               : FAILURE(why, RGKV_DAMAGED, "the record of %s is damaged", removed);
    if (!err)
        err = rename_directory(c, removed, name, why);
    if (!err)
        records_drop_if_free(c, removed);
    if (err == RGKV_EXISTS)
        buf_printf(why, ": remove that first, or add a new name to: rgkvfs volume restore %s", removed);
    return err;
}

enum rgkv_err removal_restore(struct cluster *c, const char *removed, const char *name, struct buf *why)
{
    json_t *records;
    enum rgkv_err err = removal_list(c, &records, why);
    if (err)
        return err;
    const json_t *removal = last_removal(records, removed);
    if (!name)
        name = json_get_string(removal, "name");
    if (!removal) {
        quote_name(why, bytes_str(removed));
        err = FAILURE(why, RGKV_NOT_FOUND, " is not among the removed volumes of rgkvfs volume list");
    } else if (!(err = spec_check_name(name, why))) {
        err = move_back(c, removal, name, why);
    }
    json_decref(records);
    return err;
}

void removal_suggest_restore(struct cluster *c, const char *name, struct buf *why)
{
    json_t *records = NULL;
    struct buf unused = {0};
    if (!removal_list(c, &records, &unused) && last_removal(records, name))
        buf_printf(why, "; it was removed, and rgkvfs volume restore %s brings it back", name);
    json_decref(records);
    buf_release(&unused);
}

/* ---- purge ---- */

static enum rgkv_err delete_directory(struct cluster *c, const char *name, struct buf *why)
{
    enum rgkv_err err = snapshots_drop_all(c, name, why);
    if (!err)
        err = erase_directory(c, name, why);
    return err ? err : records_delete(c, name, why);
}

/* Full disks refuse the new record and the rename, so the volume is deleted under its own name then. */
enum rgkv_err removal_discard(struct cluster *c, const char *name, struct buf *why)
{
    char removed[NAME_MAX + 1];
    struct registry_entry e;
    enum rgkv_err err = move_aside(c, name, REMOVAL_UNUSED, false, removed, why);
    if (!err && delete_directory(c, removed, why))
        local_log("%s cannot be deleted yet: %s", removed, buf_string(why));
    if (err == RGKV_NO_SPACE && !(err = registry_find(c, name, &e, why)) && !(err = check_removable(c, name, &e, why)))
        err = delete_directory(c, name, why);
    return err;
}

/* The logged time decides, so a machine with a wrong clock deletes nothing early. The wall clock only saves the write
 * that the logged time costs. */
static enum rgkv_err purge_if_due(struct cluster *c, const json_t *record, struct buf *why)
{
    uint64_t logged_s;
    if (!json_is_integer(json_object_get(record, "delete_logged_s")) ||
        clock_wall_us() / 1000000 < json_get_count(record, "expires_s"))
        return RGKV_OK;
    enum rgkv_err err = records_time(c, &logged_s, why);
    if (err || logged_s < json_get_count(record, "delete_logged_s"))
        return err;
    local_log("%s cannot be restored any more, and is being deleted", json_get_string(record, "directory"));
    return delete_directory(c, json_get_string(record, "directory"), why);
}

enum rgkv_err removal_purge(struct cluster *c, struct buf *why)
{
    json_t *records = json_array(), *record;
    size_t i;
    enum rgkv_err err = list_records(c, REMOVED_PREFIX, records, why);
    json_array_foreach(records, i, record)
        if (!err && purge_if_due(c, record, why))
            local_log("%s cannot be deleted yet: %s", json_get_string(record, "directory"), buf_string(why));
    json_decref(records);
    return err;
}
