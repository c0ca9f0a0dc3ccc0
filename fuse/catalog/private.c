#include "fuse/catalog/private.h"

#include "base/quote.h"
#include "base/removed_volume.h"
#include "fuse/catalog/spec.h"
#include "kv/private.h"

static struct kv_request request_for(enum kv_op op, const char *name, uint32_t flags)
{
    return (struct kv_request){.op = op,
                               .flags = flags,
                               .key = bytes_str(name),
                               .xattr_name = bytes_str(PRIVATE_XATTR),
                               .data = op == KV_XATTR_SET ? bytes_str(PRIVATE_VALUE) : BYTES_EMPTY};
}

/* The name is missing, or is that of a file. */
static bool lacks_directory(enum rgkv_err err) { return err == RGKV_NOT_FOUND || err == RGKV_NOT_PERMITTED; }

enum rgkv_err private_get(struct cluster *c, const char *name, bool *ret_private, struct buf *why)
{
    enum rgkv_err err = cluster_ask_kv(c, request_for(KV_XATTR_GET, name, 0), why);
    *ret_private = !err;
    return cluster_forgive(err, err == RGKV_NO_DATA, why);
}

enum rgkv_err private_set(struct cluster *c, const char *name, bool is_private, struct buf *why)
{
    enum rgkv_err err = store_change(c, request_for(is_private ? KV_XATTR_SET : KV_XATTR_REMOVE, name, 0), why);
    return cluster_forgive(err, err == RGKV_NO_DATA, why);
}

static enum rgkv_err mark_if_volume(struct cluster *c, const char *name, struct buf *out, struct buf *why)
{
    if (!spec_name_is_valid(name) && !text_starts(name, REMOVED_PREFIX))
        return RGKV_OK;
    enum rgkv_err err = store_change(c, request_for(KV_XATTR_SET, name, KV_CREATE_ONLY), why);
    if (!err) {
        quote_name(out, bytes_str(name));
        buf_printf(out, " is private now\n");
    }
    return cluster_forgive(err, err == RGKV_EXISTS || lacks_directory(err), why);
}

enum rgkv_err private_set_all(struct cluster *c, struct buf *out, struct buf *why)
{
    json_t *names = NULL;
    enum rgkv_err err = records_prepare(c, why);
    if (!err)
        err = records_list(c, "", &names, why);
    for (size_t i = 0; i < json_array_size(names) && !err; i++)
        err = mark_if_volume(c, json_string_value(json_array_get(names, i)), out, why);
    json_decref(names);
    return err;
}
