#include "fuse/catalog/manage.h"

#include "fuse/catalog/placing.h"
#include "fuse/catalog/shares.h"
#include "fuse/catalog/staging.h"

static enum rgkv_err create_in_shard(struct cluster *c, const char *name, const struct spec *s, uint32_t shard,
                                     struct buf *why)
{
    struct staging staging = {0};
    enum rgkv_err err = staging_begin(c, name, s, shard, &staging, why);
    if (!err)
        err = staging_finish(c, &staging, why);
    if (err != RGKV_UNREACHABLE) /* No second timeout: staging_purge() erases a leftover. */
        staging_end(c, &staging);
    return err;
}

enum rgkv_err manage_create_whole(struct cluster *c, const char *name, const struct spec *s, struct buf *why)
{
    uint32_t shard;
    enum rgkv_err err = placing_choose_shard(c, name, (struct expected_size){.limit_bytes = s->max_bytes}, &shard, why);
    return err ? err : create_in_shard(c, name, s, shard, why);
}

/* NOT_FOUND: the name hashes to the best shard already, so no staging is needed. */
static enum rgkv_err create_in_empty_shard(struct cluster *c, const char *name, const struct spec *s, struct buf *why)
{
    uint32_t shard;
    enum rgkv_err err = placing_choose_shard(c, name, (struct expected_size){.limit_bytes = s->max_bytes}, &shard, why);
    if (err)
        return err;
    if (shard == kv_key_shard(bytes_str(name), c->view.nshards))
        return RGKV_NOT_FOUND;
    return create_in_shard(c, name, s, shard, why);
}

/* The transaction of registry_create() decides all races: it finds a concurrently created volume, or wins the name. */
enum rgkv_err manage_create(struct cluster *c, const char *name, const struct spec *s, enum registry_existing existing,
                            struct buf *why)
{
    struct top_dir unused;
    enum rgkv_err err = registry_stat(c, name, &unused, why);
    if (err == RGKV_NOT_FOUND && !(err = create_in_empty_shard(c, name, s, why)))
        return RGKV_OK;
    return err == RGKV_UNREACHABLE ? err : registry_create(c, name, s, existing, why);
}

static enum rgkv_err put_sharing(struct cluster *c, const char *name, bool shared, struct buf *why)
{
    json_t *record;
    enum rgkv_err err = records_get(c, name, &record, why);
    if (err)
        return err;
    json_put(record, "shared", json_boolean(shared));
    err = records_put(c, name, record, why);
    json_decref(record);
    return err;
}

/* Checks for users before and after the change. A mount reads the record again after it has become a user (attach.c).
 * So either the mount sees the change, or the second check sees the mount. */
static enum rgkv_err set_sharing(struct cluster *c, const char *name, bool shared, struct buf *why)
{
    struct registry_entry e;
    struct buf unused = {0};
    enum rgkv_err err = registry_find(c, name, &e, why);
    if (err == RGKV_NO_DATA) {
        buf_clear(why);
        buf_printf(why, "shared= is for the volumes of engines, and %s is a plain directory", name);
    }
    if (err || e.shared == shared || (err = shares_check_unused(c, name, why)) ||
        (err = put_sharing(c, name, shared, why)))
        return err;
    err = shares_check_unused(c, name, why);
    if (err && put_sharing(c, name, e.shared, &unused))
        buf_printf(why, "; it may have shared=%s now", shared ? "true" : "false");
    buf_release(&unused);
    return err;
}

enum rgkv_err manage_set(struct cluster *c, const char *name, const struct spec *s, struct buf *why)
{
    struct top_dir unused;
    enum rgkv_err err = registry_stat(c, name, &unused, why);
    if (!err)
        err = registry_check_options(c, s, why);
    if (!err && s->sharing != SPEC_DEFAULT)
        err = set_sharing(c, name, s->sharing == SPEC_SHARED, why);
    return err ? err : registry_set_options(c, name, s, why);
}
