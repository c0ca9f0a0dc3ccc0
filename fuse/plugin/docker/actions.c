#include "fuse/plugin/docker/actions.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/quote.h"
#include "base/size.h"
#include "fuse/catalog/creator.h"
#include "fuse/catalog/manage.h"
#include "fuse/catalog/private.h"
#include "fuse/host/local.h"
#include "fuse/plugin/attach/known.h"
#include "fuse/plugin/attach/release.h"
#include "fuse/plugin/attach/settings.h"

/* Returns the result of registry_find(). */
static enum rgkv_err look_up(struct cluster *c, const char *name)
{
    struct registry_entry unused;
    struct buf why = {0};
    enum rgkv_err err = registry_find(c, name, &unused, &why);
    buf_release(&why);
    return err;
}

enum rgkv_err action_create(const char *name, json_t *options, enum registry_existing existing, struct buf *why)
{
    struct cluster c = {0};
    struct spec spec;
    enum rgkv_err err = spec_parse(options, &spec, why);
    if (!err)
        err = settings_connect(&c, SETTINGS_REQUEST_US, why);
    const enum rgkv_err before = err ? err : look_up(&c, name);
    if (!err)
        err = manage_create(&c, name, &spec, existing, why);
    if (!err && before == RGKV_NOT_FOUND)
        creator_note(&c, name);
    if (!err && before == RGKV_NO_DATA)
        (void)fprintf(stderr, "rgkvfs: the directory %s existed, and is a volume now, with its files\n", name);
    if (!err)
        known_note(name, true);
    struct buf warning = {0};
    if (!err && size_warn(&warning, "size", spec.max_bytes))
        (void)fprintf(stderr, "rgkvfs: warning: volume %s: %s\n", name, buf_string(&warning));
    buf_release(&warning);
    cluster_close(&c);
    return err;
}

/* An engine cannot know that Kubernetes still needs a volume that no pod uses now. */
static enum rgkv_err check_unclaimed(struct cluster *c, const char *name, struct buf *why)
{
    struct registry_entry e;
    enum rgkv_err err = registry_find(c, name, &e, why);
    if (err || !e.claim.is_set)
        return cluster_forgive(err, registry_is_absent(err), why); /* The removal has advice for a missing volume. */
    return FAILURE(why, RGKV_NOT_PERMITTED,
                   "the volume %s belongs to a claim of Kubernetes: delete that, or run: rgkvfs volume remove %s", name,
                   name);
}

enum rgkv_err action_remove(const char *name, enum removal_right right, struct buf *why)
{
    struct cluster c;
    release_settle(name);
    enum rgkv_err err = settings_connect(&c, SETTINGS_REQUEST_US, why);
    if (!err)
        err = check_unclaimed(&c, name, why);
    if (!err)
        err = removal_remove(&c, name, right, why);
    if (!err)
        known_note(name, false);
    cluster_close(&c);
    return err;
}

enum rgkv_err action_restore(const char *removed, const char *name, struct buf *why)
{
    struct cluster c;
    enum rgkv_err err = settings_connect(&c, SETTINGS_REQUEST_US, why);
    if (!err)
        err = removal_restore(&c, removed, name, why);
    cluster_close(&c);
    return err;
}

enum rgkv_err action_make_all_private(struct buf *out, struct buf *why)
{
    struct cluster c;
    enum rgkv_err err = settings_connect(&c, SETTINGS_REQUEST_US, why);
    if (!err)
        err = private_set_all(&c, out, why);
    cluster_close(&c);
    return err;
}

static void print_volume(const char *name, const struct registry_entry *e, bool is_private, struct buf *out)
{
    buf_printf(out, "%s shared=%s owner=", name, e->shared ? "true" : "false");
    quote_name(out, bytes_str(e->dir.owner.token ? e->dir.owner.host : "-"));
    buf_printf(out, " bytes=%" PRIu64, e->dir.bytes);
    if (e->dir.max_bytes)
        buf_printf(out, " limit=%" PRIu64, e->dir.max_bytes);
    else
        buf_printf(out, " limit=-");
    buf_printf(out, " private=%s\n", is_private ? "true" : "false");
}

static enum rgkv_err list_volumes(struct cluster *c, struct buf *out, struct buf *why)
{
    json_t *names = NULL;
    enum rgkv_err err = records_list(c, "", &names, why);
    for (size_t i = 0; i < json_array_size(names) && !err; i++) {
        const char *name = json_string_value(json_array_get(names, i));
        struct registry_entry e;
        bool is_private;
        err = spec_name_is_valid(name) ? known_find(c, name, &e, why) : RGKV_NOT_FOUND;
        if (!err)
            err = private_get(c, name, &is_private, why);
        if (!err)
            print_volume(name, &e, is_private, out);
        if (err == RGKV_DAMAGED)
            local_log("%s", buf_string(why));
        err = registry_is_absent(err) || err == RGKV_DAMAGED ? RGKV_OK : err;
    }
    json_decref(names);
    return err;
}

static enum rgkv_err list_removed(struct cluster *c, struct buf *out, struct buf *why)
{
    json_t *records = NULL, *record;
    size_t i;
    enum rgkv_err err = removal_list(c, &records, why);
    json_array_foreach(records, i, record) {
        json_t *expires = json_time(json_get_count(record, "expires_s"));
        quote_name(out, json_get_text(record, "directory"));
        buf_printf(out, " was=");
        quote_name(out, json_get_text(record, "name"));
        buf_printf(out, " kept_until=%s\n", json_string_value(expires));
        json_decref(expires);
    }
    json_decref(records);
    return err;
}

enum rgkv_err action_list(struct buf *out, struct buf *why)
{
    struct cluster c;
    enum rgkv_err err = settings_connect(&c, SETTINGS_REQUEST_US, why);
    if (!err)
        err = list_volumes(&c, out, why);
    if (!err)
        err = list_removed(&c, out, why);
    cluster_close(&c);
    return err;
}
