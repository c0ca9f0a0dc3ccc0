#include "fuse/catalog/lasting.h"

#include <stdio.h>
#include <stdlib.h>

#include "fuse/catalog/registry.h"

struct record_name {
    char text[NAME_MAX + 1];
};

static struct record_name record_of(const char *name)
{
    struct record_name record;
    (void)snprintf(record.text, sizeof record.text, ".snapshot-%.*s", (int)SPEC_NAME_MAX, name);
    return record;
}

/* NOT_FOUND also for a name that no lasting snapshot can have. */
static enum rgkv_err get_record(struct cluster *c, const char *name, json_t **ret_record, struct buf *why)
{
    enum rgkv_err err =
        spec_name_is_valid(name) ? records_get(c, record_of(name).text, ret_record, why) : RGKV_NOT_FOUND;
    if (err == RGKV_NOT_FOUND)
        buf_clear(why);
    return err;
}

enum rgkv_err lasting_note(struct cluster *c, const char *volume, const char *name, struct buf *why)
{
    struct top_dir d;
    enum rgkv_err err = registry_stat(c, volume, &d, why);
    if (err)
        return err;
    json_t *record = json_pack("{ss so so}", "volume", volume, "ino", json_id(d.ino), "bytes",
                               json_count(d.max_bytes ? MAX(d.max_bytes, d.used_bytes) : 0));
    err = records_put(c, record_of(name).text, record, why);
    json_decref(record);
    return err;
}

enum rgkv_err lasting_size(struct cluster *c, const struct fs_snapshot *f, uint64_t *ret_bytes, struct buf *why)
{
    json_t *record = NULL;
    enum rgkv_err err = get_record(c, f->name, &record, why);
    if (!err && strtoull(json_get_string(record, "ino"), NULL, 16) != f->scope.ino)
        err = RGKV_NOT_FOUND;
    if (!err)
        *ret_bytes = json_get_count(record, "bytes");
    json_decref(record);
    return err;
}

enum rgkv_err lasting_forget(struct cluster *c, const char *volume, const char *name, struct buf *why)
{
    json_t *record = NULL;
    enum rgkv_err err = get_record(c, name, &record, why);
    if (!err && !strcmp(json_get_string(record, "volume"), volume))
        err = records_delete(c, record_of(name).text, why);
    json_decref(record);
    return err == RGKV_NOT_FOUND ? RGKV_OK : err;
}
