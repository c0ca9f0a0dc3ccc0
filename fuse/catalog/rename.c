#include "fuse/catalog/rename.h"

#include "base/removed_volume.h"
#include "fuse/catalog/shares.h"
#include "fuse/catalog/spec.h"

enum rgkv_err rename_directory(struct cluster *c, const char *from, const char *to, struct buf *why)
{
    const struct kv_request q = {.op = KV_RENAME,
                                 .key = bytes_str(from),
                                 .key2 = bytes_str(to),
                                 .flags = KV_CREATE_ONLY};
    enum rgkv_err err = store_change(c, q, why);
    if (err != RGKV_NOT_FOUND)
        return err;
    buf_clear(why);
    return FAILURE(why, err, "another machine has just removed, renamed or restored %s", from);
}

enum rgkv_err rename_unshared(struct cluster *c, const char *name, const char *to, struct buf *why)
{
    struct buf unused = {0};
    enum rgkv_err err = rename_directory(c, name, to, why);
    if (!err && (err = shares_check_none(c, name, why)) && rename_directory(c, to, name, &unused)) {
        if (text_starts(to, REMOVED_PREFIX))
            buf_printf(why, "; it was moved aside, and rgkvfs volume restore %s brings it back", name);
        else
            buf_printf(why, "; it may have the name %s now", to);
    }
    if (err && err != RGKV_UNREACHABLE) /* An unanswered rename may still happen. */
        records_drop_if_free(c, to);
    buf_release(&unused);
    return err;
}

/* Reserves the name with `record`. For a plain directory (NULL) it deletes any leftover record of that name. */
static enum rgkv_err claim_name(struct cluster *c, const char *name, json_t *record, struct buf *why)
{
    enum rgkv_err err = record ? records_put_if_free(c, name, record, why) : records_delete_if_free(c, name, why);
    return err == RGKV_NOT_FOUND && !record ? RGKV_OK : err;
}

/* The record is written again at the end: a rival for the new name may have replaced it before the rename. */
enum rgkv_err rename_volume(struct cluster *c, const char *name, const char *new_name, struct buf *why)
{
    json_t *record = NULL;
    if (*name == '.')
        return FAILURE(why, RGKV_NOT_PERMITTED, "%s is no volume; rgkvfs volume restore renames a removed one", name);
    enum rgkv_err err = shares_check_unused(c, name, why);
    if (!err && spec_name_is_valid(name) && (err = records_get(c, name, &record, why)) == RGKV_NOT_FOUND)
        err = RGKV_OK;
    if (!err)
        err = claim_name(c, new_name, record, why);
    if (!err)
        err = rename_unshared(c, name, new_name, why);
    if (!err && record) {
        (void)!records_put(c, new_name, record, why);
        records_drop_if_free(c, name);
    }
    if (err == RGKV_UNREACHABLE)
        buf_printf(why, "; rgkvfs volume list will show which name the volume has");
    json_decref(record);
    return err;
}
