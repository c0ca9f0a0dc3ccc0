/* Restores a file's attributes, after its data. Only what differs is set, in this order: the owner (chown drops file
 * capabilities), the lifetime, the extended attributes (setting an ACL changes the mode), the mode and the times. */
#include "client/mirror/tasks.h"
#include "kv/lifetime.h"
#include "rows/rows.h"

static void set_mode_and_times(struct task *t)
{
    const struct volume_stat s = task_stat(t);
    const struct kv_attr *a = &t->source;
    struct volume_call c = {.op = VOLUME_SETATTR,
                            .mode = security_mode(mode_shown(a), a->security),
                            .atime_ns = a->atime_ns,
                            .mtime_ns = a->mtime_ns};
    c.set = (c.mode != security_mode(s.mode, s.security) && !S_ISLNK(s.mode) ? KV_SET_MODE : 0) |
            (c.atime_ns != s.atime_ns ? KV_SET_ATIME : 0) | (c.mtime_ns != s.mtime_ns ? KV_SET_MTIME : 0);
    if (c.set)
        task_must(t, c, task_end);
    else
        task_end(t);
}

/* ---- extended attributes ---- */

static bool is_setting(const struct task *t, struct bytes name)
{
    return bytes_starts(name, bytes_str("user.rgkv.")) ||
           (!t->parent && bytes_starts(name, bytes_str("trusted.rgkv.")));
}

static void take_names(struct task *t)
{
    buf_set(&t->xattrs.names, buf_bytes(&t->reply.data));
    t->xattrs.rest = buf_bytes(&t->xattrs.names);
}

static bool next_name(struct task *t)
{
    struct xattr_work *x = &t->xattrs;
    while (x->rest.len) {
        x->name = bytes_take_field(&x->rest, 0);
        if (!is_setting(t, x->name))
            return true;
    }
    return false;
}

/* Sets each wanted attribute without a comparison, because the volume ignores an unchanged value. */
static void set_next(struct task *t)
{
    struct reader r = reader_of(t->xattrs.rest);
    struct xattr x;
    if (!xattr_next(&r, &x)) {
        set_mode_and_times(t);
        return;
    }
    t->xattrs.rest = r.rest;
    task_must(t, (struct volume_call){.op = VOLUME_SETXATTR, .name = x.name, .data = x.value}, set_next);
}

static step check_next;

/* Wrong attributes are removed before any is set, so that the file has space for the right ones. */
static void remove_if_wrong(struct task *t)
{
    struct xattr x;
    if (xattr_find(buf_bytes(&t->xattrs.wanted), t->xattrs.name, &x) && bytes_eq(x.value, buf_bytes(&t->reply.data)))
        check_next(t);
    else
        task_must(t, (struct volume_call){.op = VOLUME_REMOVEXATTR, .name = t->xattrs.name}, check_next);
}

static void check_next(struct task *t)
{
    if (next_name(t)) {
        task_must(t, (struct volume_call){.op = VOLUME_GETXATTR, .name = t->xattrs.name}, remove_if_wrong);
        return;
    }
    t->xattrs.rest = buf_bytes(&t->xattrs.wanted);
    set_next(t);
}

static void listed_target(struct task *t)
{
    take_names(t);
    check_next(t);
}

static step fetch_next;

static void fetched(struct task *t)
{
    xattr_append(&t->xattrs.wanted, &(struct xattr){t->xattrs.name, buf_bytes(&t->reply.data)});
    fetch_next(t);
}

static void fetch_next(struct task *t)
{
    if (next_name(t))
        task_read_source(t, (struct kv_request){.op = KV_XATTR_GET, .xattr_name = t->xattrs.name}, fetched);
    else
        task_must(t, (struct volume_call){.op = VOLUME_LISTXATTR}, listed_target);
}

static void listed_source(struct task *t)
{
    take_names(t);
    fetch_next(t);
}

static void restore_xattrs(struct task *t)
{
    if (is_unchanged(&t->source, &t->target))
        set_mode_and_times(t);
    else if (t->source.xattrs)
        task_read_source(t, (struct kv_request){.op = KV_XATTR_LIST}, listed_source);
    else
        fetch_next(t);
}

/* ---- the lifetime (TTL or owner) ----
 *
 * In a rollback, a file that has changed loses its lifetime, and gets the TTL that the snapshot has kept
 * (LIFETIME_KEPT_XATTR). The files of a clone are permanent, like any copy. */

static void got_kept(struct task *t)
{
    if (t->reply.err == RGKV_NO_DATA) {
        restore_xattrs(t);
    } else if (t->reply.err) {
        task_fail(t, t->reply.err);
    } else {
        buf_set(&t->xattrs.names, buf_bytes(&t->reply.data));
        const struct volume_call c = {.op = VOLUME_SETXATTR,
                                      .name = bytes_str(LIFETIME_KEPT_XATTR),
                                      .data = buf_bytes(&t->xattrs.names)};
        task_must(t, c, restore_xattrs);
    }
}

static void ask_kept(struct task *t)
{
    if (t->source.type != KV_FILE || !t->source.xattrs || !volume_is_for_rollback(t->m->volume)) {
        restore_xattrs(t);
        return;
    }
    task_read_source(t, (struct kv_request){.op = KV_XATTR_GET, .xattr_name = bytes_str(LIFETIME_KEPT_XATTR)},
                     got_kept);
    t->may_fail = true;
}

static void ask_lifetime(struct task *t, const char *name, step *then)
{
    t->xattrs.name = bytes_str(name);
    task_read_target(t, (struct kv_request){.op = KV_XATTR_GET, .xattr_name = t->xattrs.name}, then);
    t->may_fail = true;
}

static void remove_if_found(struct task *t, step *then)
{
    if (t->reply.err == RGKV_NO_DATA)
        then(t);
    else if (t->reply.err)
        task_fail(t, t->reply.err);
    else
        task_must(t, (struct volume_call){.op = VOLUME_REMOVEXATTR, .name = t->xattrs.name}, then);
}

static void got_owner(struct task *t) { remove_if_found(t, ask_kept); }
static void ask_owner(struct task *t) { ask_lifetime(t, LIFETIME_OWNER_XATTR, got_owner); }
static void got_ttl(struct task *t) { remove_if_found(t, ask_owner); }

static void drop_lifetime(struct task *t)
{
    if (t->target.type == KV_FILE)
        ask_lifetime(t, LIFETIME_TTL_XATTR, got_ttl);
    else
        ask_kept(t);
}

void attrs_restore(struct task *t)
{
    const struct volume_stat s = task_stat(t);
    const struct kv_attr *a = &t->source;
    const struct volume_call c = {.op = VOLUME_SETATTR, .set = KV_SET_UID | KV_SET_GID, .uid = a->uid, .gid = a->gid};
    if (s.uid != a->uid || s.gid != a->gid)
        task_must(t, c, drop_lifetime);
    else
        drop_lifetime(t);
}
