#include "fuse/catalog/staging.h"

#include <stdlib.h>

#include "fuse/catalog/erase.h"
#include "fuse/catalog/private.h"
#include "fuse/catalog/rename.h"
#include "fuse/core/state/shard_choice.h"
#include "fuse/host/local.h"
#include "loop/clock.h"

#define UNOWNED_S 60u
#define NAME_BYTES 64u

static enum rgkv_err fail_as_erased(const struct staging *s, struct buf *why)
{
    buf_clear(why);
    return FAILURE(why, RGKV_FENCED,
                   "another command has erased the unfinished %s: it made the same volume, or this one was unreachable "
                   "for too long",
                   s->name);
}

static enum rgkv_err fail_as_existing(const char *name, struct buf *why)
{
    buf_clear(why);
    return FAILURE(why, RGKV_EXISTS, "the cluster has something with the name %s already", name);
}

/* ---- erasure ---- */

static uint32_t shard_of(const struct cluster *c, const char *name)
{
    return kv_key_shard(bytes_str(name), c->view.nshards);
}

static void name_for_erasure(const struct cluster *c, const char *dir, char ret_name[static NAME_BYTES])
{
    shard_name(dir, shard_of(c, dir), c->view.nshards, ret_name, NAME_BYTES);
}

/* After this rename the directory cannot become a volume any more. Within a shard it works on full disks. */
static enum rgkv_err condemn(struct cluster *c, const char *dir, struct buf *why)
{
    char condemned[NAME_BYTES];
    name_for_erasure(c, dir, condemned);
    enum rgkv_err err = rename_directory(c, dir, condemned, why);
    return err == RGKV_NOT_FOUND ? RGKV_OK : err;
}

/* The record goes last, because staging_purge() finds the directories by it. */
static enum rgkv_err erase(struct cluster *c, const char *dir, struct buf *why)
{
    char condemned[NAME_BYTES];
    name_for_erasure(c, dir, condemned);
    enum rgkv_err err = condemn(c, dir, why);
    if (!err)
        err = erase_directory(c, condemned, why);
    return err ? err : records_delete(c, dir, why);
}

static enum rgkv_err purge_if_left(struct cluster *c, const char *dir, struct buf *why)
{
    struct top_dir d = {0};
    json_t *record;
    uint64_t logged_s;
    enum rgkv_err err = registry_stat(c, dir, &d, why);
    if (err)
        return err == RGKV_NOT_FOUND ? erase(c, dir, why) : err;
    if (d.owner.token && !d.owner.expired)
        return RGKV_OK;
    if ((err = registry_end_owner(c, dir, d.owner.token, why)) || (err = records_get(c, dir, &record, why)))
        return err;
    uint64_t until_s = json_get_count(record, "until_logged_s");
    json_decref(record);
    if ((err = records_time(c, &logged_s, why)))
        return err;
    bool is_of_backup = until_s > logged_s + UNOWNED_S; /* Restored from another cluster. */
    bool is_left = d.owner.token || logged_s > until_s || is_of_backup;
    return is_left ? erase(c, dir, why) : RGKV_OK;
}

enum rgkv_err staging_purge(struct cluster *c, struct buf *why)
{
    json_t *dirs = NULL;
    enum rgkv_err err = records_list(c, STAGING_PREFIX, &dirs, why);
    for (size_t i = 0; i < json_array_size(dirs); i++) {
        const char *dir = json_string_value(json_array_get(dirs, i));
        enum rgkv_err failed = strlen(dir) < STAGING_DIR_BYTES ? purge_if_left(c, dir, why) : RGKV_OK;
        if (failed && failed != RGKV_NOT_FOUND && failed != RGKV_NO_DATA) /* Another machine was faster. */
            local_log("%s cannot be erased yet: %s", dir, buf_string(why));
        buf_clear(why);
    }
    json_decref(dirs);
    return err;
}

void staging_end(struct cluster *c, struct staging *s)
{
    struct buf why = {0};
    struct top_dir d = {0};
    if (!*s->dir)
        return;
    enum rgkv_err err = registry_stat(c, s->dir, &d, &why);
    if (!err)
        err = registry_end_owner(c, s->dir, d.owner.token, &why);
    if (err != RGKV_UNREACHABLE)
        (void)!erase(c, s->dir, &why);
    *s->dir = 0;
    buf_release(&why);
}

/* ---- the way to a volume ---- */

static enum rgkv_err make_record(struct cluster *c, const char *name, json_t **ret_record, struct buf *why)
{
    uint64_t logged_s;
    enum rgkv_err err = records_time(c, &logged_s, why);
    if (!err)
        *ret_record = json_pack("{ss so}", "name", name, "until_logged_s", json_count(logged_s + UNOWNED_S));
    return err;
}

enum rgkv_err staging_check_name(struct cluster *c, const char *name, struct buf *why)
{
    enum rgkv_err err = cluster_ask_kv(c, (struct kv_request){.op = KV_STAT, .key = bytes_str(name)}, why);
    return err ? cluster_forgive(err, err == RGKV_NOT_FOUND, why) : fail_as_existing(name, why);
}

static enum rgkv_err check_not_filling(struct cluster *c, const char *dir, const char *name, struct buf *why)
{
    json_t *record = NULL;
    struct top_dir d = {0};
    enum rgkv_err err = records_get(c, dir, &record, why);
    if (!err && !strcmp(json_get_string(record, "name"), name))
        err = registry_stat(c, dir, &d, why);
    json_decref(record);
    if (err && err != RGKV_NOT_FOUND && err != RGKV_DAMAGED)
        return err;
    buf_clear(why);
    if (d.owner.token && !d.owner.expired)
        return FAILURE(why, RGKV_ABORTED, "the volume %s is being copied on %s", name, d.owner.host);
    return RGKV_OK;
}

enum rgkv_err staging_check_no_rival(struct cluster *c, const char *name, struct buf *why)
{
    json_t *dirs = NULL;
    enum rgkv_err err = records_list(c, STAGING_PREFIX, &dirs, why);
    for (size_t i = 0; i < json_array_size(dirs) && !err; i++)
        err = check_not_filling(c, json_string_value(json_array_get(dirs, i)), name, why);
    json_decref(dirs);
    return err;
}

static enum rgkv_err make_directory(struct cluster *c, struct staging *s, const struct spec *spec, uint32_t shard,
                                    struct buf *why)
{
    uint64_t random;
    json_t *record = NULL;
    arc4random_buf(&random, sizeof random);
    shard_hidden_name(STAGING_PREFIX, random, shard, c->view.nshards, s->dir);
    enum rgkv_err err = make_record(c, s->name, &record, why);
    if (!err)
        err = records_put_with_directory(c, s->dir, record, &(struct new_directory){spec->uid, spec->gid, true}, why);
    json_decref(record);
    return err ? err : registry_stat(c, s->dir, &s->entry.dir, why);
}

enum rgkv_err staging_begin(struct cluster *c, const char *name, const struct spec *spec, uint32_t shard,
                            struct staging *ret_s, struct buf *why)
{
    struct spec hidden = *spec;
    hidden.privacy = SPEC_PRIVACY_STAYS; /* Skip `private=`: the directory stays private until it is complete. */
    *ret_s = (struct staging){.name = name,
                              .entry = {.shared = spec->sharing == SPEC_SHARED, .claim = spec->claim},
                              .is_private = spec->privacy != SPEC_PUBLIC};
    if (registry_check_options(c, spec, why))
        return RGKV_NOT_PERMITTED;
    enum rgkv_err err = staging_check_name(c, name, why);
    if (!err)
        err = records_prepare(c, why);
    if (!err)
        err = make_directory(c, ret_s, spec, shard, why);
    if (!err && !(err = registry_set_options(c, ret_s->dir, &hidden, why)))
        buf_clear(why);
    return err;
}

enum rgkv_err staging_seal(struct cluster *c, struct staging *s, struct buf *why)
{
    struct top_dir d;
    json_t *record = NULL;
    enum rgkv_err err = make_record(c, s->name, &record, why);
    if (!err)
        err = records_put(c, s->dir, record, why);
    json_decref(record);
    if (!err)
        err = registry_stat(c, s->dir, &d, why);
    return err == RGKV_NOT_FOUND || (!err && !d.owner.token) ? fail_as_erased(s, why) : err;
}

/* A record without a directory may belong to a concurrent command that has not done its rename yet, or was killed. That
 * command must not get the name with our record, so its staging directory is condemned first. */
static enum rgkv_err put_record(struct cluster *c, const struct staging *s, json_t *record, struct buf *why)
{
    json_t *old = NULL;
    enum rgkv_err err = records_get(c, s->name, &old, why);
    uint64_t version = err == RGKV_NOT_FOUND ? 0 : c->reply.version;
    const char *rival = json_get_string(old, "staging");
    if (err == RGKV_NOT_FOUND)
        err = RGKV_OK;
    if (text_starts(rival, STAGING_PREFIX) && strlen(rival) < STAGING_DIR_BYTES)
        err = condemn(c, rival, why);
    json_decref(old);
    return err ? err : records_replace_if_free(c, s->name, version, record, why);
}

/* The record is written again after the rename, because a removal or a restore of that name may have changed it. */
enum rgkv_err staging_finish(struct cluster *c, struct staging *s, struct buf *why)
{
    s->entry.created_s = clock_wall_us() / 1000000;
    json_t *record = registry_record(&s->entry);
    json_put(record, "staging", json_string(s->dir));
    enum rgkv_err err = put_record(c, s, record, why);
    if (!err && !s->is_private)
        err = private_set(c, s->dir, false, why);
    if (!err && (err = rename_directory(c, s->dir, s->name, why)) == RGKV_UNREACHABLE)
        buf_printf(why, "; the volume %s may still appear", s->name);
    json_object_del(record, "staging");
    if (!err && !records_put(c, s->name, record, why) && !records_delete(c, s->dir, why))
        *s->dir = 0;
    json_decref(record);
    if (!err)
        buf_clear(why);
    return err == RGKV_NOT_FOUND ? fail_as_erased(s, why) : err == RGKV_EXISTS ? fail_as_existing(s->name, why) : err;
}
