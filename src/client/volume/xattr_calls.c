/* Extended attributes. Memory has all of a file's or none, so it can tell whether a new one fits. The attributes
 * user.rgkv.* are what the store says once it has the changes so far; they are never listed, and only a restore
 * changes any: it sets a TTL by the name LIFETIME_KEPT_XATTR, and a rollback also removes lifetimes. */
#include <inttypes.h>

#include "client/volume/calls.h"
#include "kv/lifetime.h"
#include "kv/txn/txn.h"
#include "kv/usage/names.h"
#include "rows/rows.h"

#define OWN "user.rgkv."

static bool is_named(const struct call *c, const char *name) { return bytes_eq(c->args.name, bytes_str(name)); }
static bool is_own(const struct call *c) { return bytes_starts(c->args.name, bytes_str(OWN)); }

static enum rgkv_err name_check(const struct call *c)
{
    struct bytes name = c->args.name;
    if (!name.len || name.len > KEY_COMPONENT_BYTES_MAX)
        return RGKV_RANGE;
    return is_named(c, "user.") || memchr(name.data, 0, name.len) ? RGKV_INVALID : RGKV_OK;
}

/* ---- reads: each leaves its value in v->out ---- */

static enum rgkv_err get_place(struct volume *v, const struct call *c)
{
    const struct ctrl_view *view = client_view(v->engine);
    uint32_t shard = volume_lease_grant(v->lease).shard;
    uint64_t group = view && shard < view->nshards ? view->shards[shard].holder : 0;
    buf_printf(&v->out, "%" PRIu64, is_named(c, OWN "shard") ? shard : group);
    return RGKV_OK;
}

static enum rgkv_err get_version(struct volume *v, struct call *c)
{
    char etag[TXN_ETAG_BYTES_MAX];
    enum rgkv_err err = need_answer(v, c, c->file->serial, &(struct kv_request){.op = KV_STAT});
    if (!err && is_named(c, OWN "etag"))
        buf_put(&v->out, txn_etag(&c->answer_attr, etag));
    else if (!err)
        buf_printf(&v->out, "%" PRIu64, c->answer_attr.version);
    return err;
}

static enum rgkv_err get_own(struct volume *v, struct call *c)
{
    struct bytes name = c->args.name;
    if (is_named(c, OWN "shard") || is_named(c, OWN "group"))
        return get_place(v, c);
    if (file_is_removed(c->file))
        return RGKV_NO_DATA;
    if (is_named(c, OWN "version") || is_named(c, OWN "etag"))
        return get_version(v, c);
    if (!usage_is_xattr(name) && !lifetime_is_xattr(name))
        return RGKV_NO_DATA;
    const struct kv_request q = {.op = KV_XATTR_GET, .xattr_name = name};
    enum rgkv_err err = need_answer(v, c, queue_newest(v->queue), &q);
    buf_put(&v->out, buf_bytes(&c->answer));
    return err;
}

static enum rgkv_err get_stored(struct volume *v, struct call *c)
{
    struct xattr x;
    enum rgkv_err err = need_xattrs(v, c, c->file);
    if (err)
        return err;
    if (!xattr_find(file_xattr_rows(c->file), c->args.name, &x))
        return RGKV_NO_DATA;
    buf_put(&v->out, x.value);
    return RGKV_OK;
}

enum rgkv_err call_getxattr(struct volume *v, struct call *c)
{
    enum rgkv_err err = name_check(c);
    buf_clear(&v->out);
    if (!err)
        err = is_own(c) ? get_own(v, c) : get_stored(v, c);
    c->result.data = buf_bytes(&v->out);
    return err;
}

enum rgkv_err call_listxattr(struct volume *v, struct call *c)
{
    struct xattr x;
    enum rgkv_err err = need_xattrs(v, c, c->file);
    if (err)
        return err;
    buf_clear(&v->out);
    for (struct reader r = reader_of(file_xattr_rows(c->file)); xattr_next(&r, &x);) {
        buf_put(&v->out, x.name);
        buf_put_u8(&v->out, 0);
    }
    c->result.data = buf_bytes(&v->out);
    return RGKV_OK;
}

/* ---- changes ---- */

static enum rgkv_err presence_check(const struct call *c)
{
    bool sets = c->args.op == VOLUME_SETXATTR;
    struct xattr x;
    if (xattr_find(file_xattr_rows(c->file), c->args.name, &x))
        return sets && c->args.flags & VOLUME_NOREPLACE ? RGKV_EXISTS : RGKV_OK;
    return !sets || c->args.flags & VOLUME_REPLACE ? RGKV_NO_DATA : RGKV_OK;
}

/* `after` begins as the file's rights. */
static enum rgkv_err commit_xattr(struct volume *v, struct call *c, struct rights *after)
{
    const struct file *f = c->file;
    bool sets = c->args.op == VOLUME_SETXATTR, clears = sets && c->args.clear_mode & f->stat.mode & S_ISGID;
    const struct change change = {.kind = sets ? CHANGE_XATTR_SET : CHANGE_XATTR_REMOVE,
                                  .flags = clears ? CHANGE_CLEARS_SGID : 0,
                                  .ino = c->args.ino,
                                  .name = c->args.name,
                                  .data = sets ? c->args.data : BYTES_EMPTY};
    enum rgkv_err err = rights_set_xattr(after, change.name, sets ? &change.data : NULL);
    after->mode &= clears ? ~(uint32_t)S_ISGID : ~0u;
    bool same = after->mode == f->stat.mode && bytes_eq(buf_bytes(&after->xattrs), file_xattr_rows(f));
    if (err || same || (err = call_commit(v, c, &change))) /* The same value leaves the ctime, as on ext4. */
        return err;
    file_take_rights(&v->memory, c->file, after);
    call_stamp(v, c, c->file);
    return RGKV_OK;
}

/* Commits a change of the file's lifetime. Lifetimes are not cached in memory, so a caller that removes one must
 * already know that it exists. */
static enum rgkv_err change_lifetime(struct volume *v, struct call *c, struct change change)
{
    change.ino = c->args.ino;
    enum rgkv_err err = call_commit(v, c, &change);
    if (!err)
        call_stamp(v, c, c->file);
    return err;
}

/* Checks first what the store would refuse, because a refused change ends the ownership. */
static enum rgkv_err set_ttl(struct volume *v, struct call *c)
{
    uint32_t ttl_s;
    if (!S_ISREG(c->file->stat.mode) || file_is_removed(c->file))
        return RGKV_NOT_PERMITTED;
    if (!lifetime_ttl_parse(c->args.data, &ttl_s))
        return RGKV_INVALID;
    return change_lifetime(
        v, c, (struct change){.kind = CHANGE_XATTR_SET, .name = bytes_str(LIFETIME_TTL_XATTR), .data = c->args.data});
}

enum rgkv_err call_change_xattr(struct volume *v, struct call *c)
{
    if (v->for_rollback && c->args.op == VOLUME_REMOVEXATTR && lifetime_is_xattr(c->args.name))
        return change_lifetime(v, c, (struct change){.kind = CHANGE_XATTR_REMOVE, .name = c->args.name});
    if (c->args.op == VOLUME_SETXATTR && lifetime_is_kept_xattr(c->args.name))
        return set_ttl(v, c);
    enum rgkv_err err = name_check(c);
    if (!err)
        err = is_own(c) ? RGKV_NOT_PERMITTED : need_attrs(v, c, c->file);
    if (!err)
        err = need_xattrs(v, c, c->file);
    if (err || (err = presence_check(c)))
        return err;
    struct rights after = rights_of_file(c->file);
    err = commit_xattr(v, c, &after);
    buf_release(&after.xattrs);
    return err;
}

/* The mark is no attribute of the root in memory, but a VOLUME_SYNC of the root waits for it. */
enum rgkv_err call_mark(struct volume *v, struct call *c)
{
    if (!v->for_rollback || c->file != v->memory.root)
        return RGKV_NOT_PERMITTED;
    return call_commit(v, c, &(struct change){.kind = CHANGE_MARK, .ino = c->args.ino, .data = c->args.data});
}
