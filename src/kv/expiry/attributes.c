/* The extended attributes that stand for a lifetime. An xattr row may have these names from before their format;
 * there they mean nothing. */
#include <inttypes.h>

#include "kv/expiry/lifetimes.h"
#include "kv/expiry/state.h"

static bool is_about_remaining(const struct op *o) { return lifetime_is_remaining_xattr(o->q->xattr_name); }

bool op_is_about_lifetime(const struct op *o)
{
    return o->q->op != KV_XATTR_LIST && lifetime_is_xattr(o->q->xattr_name) &&
           o->k->format >= (is_about_remaining(o) ? FORMAT_KEYS : FORMAT_WATCHES);
}

static bool is_renewal(const struct op *o)
{
    return o->k->format >= FORMAT_KEYS && o->q->op == KV_XATTR_SET && lifetime_is_renewal(o->q->xattr_name, o->q->data);
}

static bool is_about_owner(const struct op *o) { return lifetime_is_owner_xattr(o->q->xattr_name); }

static bool has_attribute(const struct op *o, const struct meta *m)
{
    struct lifetime life = lifetime_of(o->k, o->q->shard, m->attr.ino);
    return is_about_owner(o) ? life.owner != 0 : life.ttl_s != 0;
}

/* The value is "mount" or "mount HOST". */
static bool owner_parse(struct bytes value, struct bytes *ret_host)
{
    const struct bytes with_host = bytes_str(LIFETIME_OWNER_VALUE " ");
    *ret_host = bytes_from(value, MIN(value.len, with_host.len));
    return bytes_eq(value, bytes_str(LIFETIME_OWNER_VALUE)) ||
           (bytes_starts(value, with_host) && ret_host->len <= LOCK_HOST_BYTES_MAX);
}

static enum rgkv_err set_check(const struct op *o, const struct meta *m)
{
    const struct kv_request *q = o->q;
    struct bytes value = lifetime_value_of(q->data), host;
    uint32_t ttl_s;
    if (!(is_about_owner(o) ? owner_parse(value, &host) : lifetime_ttl_parse(value, &ttl_s)))
        return RGKV_INVALID;
    if (m->attr.type == KV_DIR)
        return RGKV_IS_DIR;
    if (m->attr.type != KV_FILE || (q->within && m->attr.ino == q->within))
        return RGKV_NOT_PERMITTED;
    if (is_about_owner(o) && !owner_session_fits(o->k, q->shard, q->client))
        return RGKV_FULL;
    return lifetime_fits(o->k, q->shard, m->attr.ino) ? RGKV_OK : RGKV_FULL;
}

enum rgkv_err lifetime_xattr_check(const struct op *o, const struct meta *m)
{
    bool has = has_attribute(o, m);
    if (is_about_remaining(o))
        return RGKV_NOT_PERMITTED;
    if (o->q->op == KV_XATTR_REMOVE || is_renewal(o))
        return has ? RGKV_OK : RGKV_NO_DATA;
    if (o->q->flags & (has ? KV_CREATE_ONLY : KV_MUST_EXIST))
        return has ? RGKV_EXISTS : RGKV_NO_DATA;
    return set_check(o, m);
}

static void lifetime_change(struct op *o, struct lifetime *life)
{
    const struct kv_request *q = o->q;
    bool sets = q->op == KV_XATTR_SET;
    struct bytes value = lifetime_value_of(q->data), host;
    if (is_about_owner(o))
        life->owner = sets && owner_parse(value, &host) ? owner_session_open(o, q->client, host) : 0;
    else if (!sets || !lifetime_ttl_parse(value, &life->ttl_s))
        life->ttl_s = 0;
}

static void attribute_store(struct op *o, struct meta *m)
{
    struct lifetime life = lifetime_of(o->k, o->q->shard, m->attr.ino);
    lifetime_change(o, &life);
    if (!m->attr.indexed) /* KV_EXPIRE finds the file by its number. */
        index_put(o, o->at.key, m);
    m->attr.ctime_ns = o->q->now_ns;
    m->attr.version = o->revision;
    op_store(o, o->at.key, m); /* First, because it may copy the old lifetime for a snapshot. */
    lifetime_store(o->k, o->q->shard, m->attr.ino, life);
}

bool lifetime_xattr_execute(struct op *o, struct meta *m)
{
    bool changes = !is_renewal(o);
    if (changes)
        attribute_store(o, m);
    lifetime_renew(o->k, o->q->shard, m->attr.ino);
    o->attr = m->attr;
    return changes;
}

enum rgkv_err lifetime_xattr_read(const struct op *o, const struct meta *m, struct buf *out)
{
    if (!has_attribute(o, m))
        return RGKV_NO_DATA;
    if (is_about_owner(o))
        buf_printf(out, LIFETIME_OWNER_VALUE);
    else if (is_about_remaining(o))
        buf_printf(out, "%" PRIu64, lifetime_remaining_s(o->k, o->q->shard, m->attr.ino));
    else
        buf_printf(out, "%" PRIu32, lifetime_of(o->k, o->q->shard, m->attr.ino).ttl_s);
    return RGKV_OK;
}
