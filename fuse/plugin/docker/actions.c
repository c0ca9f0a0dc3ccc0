#include "fuse/plugin/docker/actions.h"

#include <stdio.h>

#include "base/size.h"
#include "fuse/catalog/creator.h"
#include "fuse/catalog/manage.h"
#include "fuse/catalog/private.h"
#include "fuse/catalog/removal.h"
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

enum rgkv_err action_create(const char *name, json_t *options, struct buf *why)
{
    struct cluster c = {0};
    struct spec spec;
    enum rgkv_err err = spec_parse(options, &spec, why);
    if (!err)
        err = settings_connect(&c, SETTINGS_REQUEST_US, why);
    const enum rgkv_err before = err ? err : look_up(&c, name);
    if (!err)
        err = manage_create(&c, name, &spec, EXISTING_STAYS, why);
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

enum rgkv_err action_remove(const char *name, struct buf *why)
{
    struct cluster c;
    release_settle(name);
    enum rgkv_err err = settings_connect(&c, SETTINGS_REQUEST_US, why);
    if (!err)
        err = check_unclaimed(&c, name, why);
    if (!err)
        err = removal_remove(&c, name, REMOVAL_OWN, why);
    if (!err)
        known_note(name, false);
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
