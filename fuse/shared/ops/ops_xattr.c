/* Extended attributes: user.* are the store's (kv/fs/xattr.c);
 * user.rgkv.* are what the cluster knows of a file, its lifetime (lifetime.h), and the usage of a directory (kv/usage/names.h).
 * They are never listed, so that copying programs do not try to set them.
 * security.* and system.* are asked before every write and by every ls. A mount with -o noacl does not ask the cluster. */
#include <sys/xattr.h>
#include <unistd.h>

#include "base/size.h"
#include "fuse/core/call/carried.h"
#include "fuse/core/call/privacy.h"
#include "fuse/core/caller/identity.h"
#include "fuse/shared/lock/file.h"
#include "fuse/core/call/lock_xattr.h"
#include "fuse/shared/ops/lifetime.h"
#include "fuse/shared/ops/ops.h"
#include "fuse/shared/open/attr.h"
#include "fuse/shared/open/held.h"
#include "fuse/shared/open/race.h"
#include "fuse/shared/open/replaced.h"
#include "fuse/core/call/security_xattr.h"
#include "fuse/shared/open/siblings.h"
#include "fuse/core/call/xattr_reply.h"
#include "kv/acl.h"
#include "kv/txn/txn.h"
#include "kv/usage/names.h"

#define OWN "user.rgkv."
#define ROOT_LIST_TIMEOUT_US 1000000u

struct xattr_call {
    struct call call;
    enum kv_op op;
    char name[KEY_COMPONENT_BYTES_MAX + 1];
    size_t size;                   /* get, list: the caller's buffer; 0: it wants to know the size */
    struct buf value;              /* set */
    uint32_t flags;
};

static bool mount_answers(const char *name)
{
    return text_starts(name, OWN) && !lifetime_is_xattr(bytes_str(name)) && !usage_is_xattr(bytes_str(name));
}

static void xattr_release(struct call *c)
{
    replaced_end(c);
    buf_release(&((struct xattr_call *)c)->value);
}

static void reply_value(struct xattr_call *c, struct bytes value) { xattr_reply(&c->call, c->size, value); }

static void reply_number(struct xattr_call *c, uint64_t number)
{
    struct buf text = {0};
    buf_printf(&text, "%llu", (unsigned long long)number);
    reply_value(c, buf_bytes(&text));
    buf_release(&text);
}

/* ---- what the cluster knows ---- */

static uint64_t group_of_shard(const struct mount *m, uint32_t shard)
{
    const struct ctrl_view *v = client_view(net_client_engine(m->client));
    return v && shard < v->nshards ? v->shards[shard].holder : 0;
}

/* Replies with the etag or the version. */
static void reply_version(struct xattr_call *c, const struct kv_attr *a)
{
    char etag[TXN_ETAG_BYTES_MAX];
    if (!strcmp(c->name, OWN "etag"))
        reply_value(c, txn_etag(a, etag));
    else
        reply_number(c, a->version);
}

static void own_done(struct call *call, const struct client_effect *e)
{
    struct xattr_call *c = (struct xattr_call *)call;
    if (replaced_retries_read(call, e))
        call_ask_node(call, call->node, &(struct kv_request){.op = KV_STAT}, own_done);
    else if (call->node->type != KV_FILE && replaced_is_moot(call, e))
        reply_version(c, &call->node->last);
    else if (e->err)
        replaced_fail(call, e->err, e->why);
    else
        reply_version(c, &e->reply->attr);
}

static void get_own(struct xattr_call *c)
{
    const char *what = c->name + strlen(OWN);
    struct key k;
    if (tree_key(c->call.node, &k)) {
        call_reply_errno(&c->call, ENODATA);
        return;
    }
    uint32_t shard = client_key_shard(net_client_engine(c->call.m->client), key_bytes_of(&k));
    if (!strcmp(what, "shard"))
        reply_number(c, shard);
    else if (!strcmp(what, "group"))
        reply_number(c, group_of_shard(c->call.m, shard));
    else if (!strcmp(what, "version") || !strcmp(what, "etag"))
        call_ask_node(&c->call, c->call.node, &(struct kv_request){.op = KV_STAT}, own_done);
    else
        call_reply_errno(&c->call, ENODATA);
}

/* ---- what users set ---- */

static void reply_none(struct xattr_call *c)
{
    if (c->op == KV_XATTR_LIST)
        reply_value(c, BYTES_EMPTY);
    else
        call_reply_errno(&c->call, ENODATA);
}

/* The kernel may still have the mode from before the list or the file went. Without a list it would give the mask's rights
 * to the whole group. */
static bool needs_safe_list(const struct xattr_call *c, enum rgkv_err err)
{
    const struct inode *n = c->call.node;
    bool lacks_list = err == RGKV_NOT_FOUND || err == RGKV_NO_DATA || (err && n->id == INODE_ROOT);
    return c->op == KV_XATTR_GET && lacks_list && c->call.m->options->allow_other && n->last.security & SECURITY_ACCESS_ACL &&
           !strcmp(c->name, ACL_ACCESS_XATTR);
}

static void ask(struct xattr_call *c);

/* True if a repeated change has missed its file, and nobody could see its effect: the store keeps no removed directory
 * or symbolic link, and a removed file cannot expire. */
static bool is_moot(const struct xattr_call *c, const struct client_effect *e)
{
    bool is_invisible = c->call.node->type != KV_FILE || lifetime_is_xattr(bytes_str(c->name));
    return c->call.changes && is_invisible && replaced_is_moot(&c->call, e);
}

static void asked(struct call *call, const struct client_effect *e)
{
    struct xattr_call *c = (struct xattr_call *)call;
    if (e->err == RGKV_NOT_PERMITTED && call->asked_nameless && lifetime_is_xattr(bytes_str(c->name))) {
        /* The request has reached a removed file that is open here. A call by name must find the new file instead. */
        asked(call, &(struct client_effect){.kind = CLIENT_DONE, .err = RGKV_NOT_FOUND, .why = ""});
        return;
    }
    if (is_moot(c, e)) {
        call_reply_errno(call, 0);
        return;
    }
    if (held_retries_attr(call, e) || (call->changes ? replaced_retries(call, e) : replaced_retries_read(call, e))) {
        ask(c);
        return;
    }
    if (c->op == KV_XATTR_SET && lifetime_is_xattr(bytes_str(c->name)))
        lifetime_set_replied(call, c->name, e);
    if (!e->err && !kv_op_reads(c->op) && (rights_flag_of(bytes_str(c->name)) || private_is_xattr(bytes_str(c->name))))
        attr_seen(call->m, call->node, &e->reply->attr);
    if (needs_safe_list(c, e->err))
        xattr_reply_safe_list(call, c->size, call->node->last.mode);
    else if (e->err == RGKV_NO_DATA && c->op == KV_XATTR_REMOVE && (xattr_is_acl(c->name) || private_is_xattr(bytes_str(c->name))))
        call_reply_errno(call, 0); /* as for lists on ext4 */
    else if (e->err == RGKV_NOT_FOUND && kv_op_reads(c->op)) /* the attributes went with the file */
        reply_none(c);
    else if (e->err || !kv_op_reads(c->op))
        replaced_fail(call, e->err, e->why);
    else if (c->op == KV_XATTR_LIST)
        xattr_reply_names(call, call->m->options->acl, privacy_lists_mark(call, &call->node->last), c->size, e->reply->data);
    else
        reply_value(c, e->reply->data);
}

/* Checks the caller in place of the kernel (open/race.h). True: the call has ended. */
static bool is_refused(struct xattr_call *c)
{
    if (text_starts(c->name, "user."))
        return race_refuses_access(&c->call, kv_op_reads(c->op) ? R_OK : W_OK);
    return xattr_is_acl(c->name) && !kv_op_reads(c->op) && race_refuses_non_owner(&c->call);
}

static void ask(struct xattr_call *c)
{
    if (is_refused(c))
        return;
    struct kv_request q = {.op = c->op, .flags = c->flags, .xattr_name = bytes_str(c->name), .data = buf_bytes(&c->value)};
    call_ask_node(&c->call, c->call.node, &q, asked);
}

/* A file that is still buffered here becomes real first. */
static void settled(struct call *call, enum rgkv_err err, const char *why)
{
    struct xattr_call *c = (struct xattr_call *)call;
    bool matters = err == RGKV_CANCELLED || !call->node->ino; /* else it is the writer's own trouble */
    if (err && matters)
        call_reply_err(call, err, why);
    else if (mount_answers(c->name))
        get_own(c);
    else
        ask(c);
}

/* A write clears the capabilities when the store gets it, so earlier writes must arrive first. */
static void set_after_writes(struct call *call, enum rgkv_err err, const char *why)
{
    struct handle *h = err ? NULL : handle_uncommitted(call->node, call);
    if (err)
        call_reply_err(call, err, why);
    else if (h)
        commit_await(h, call, set_after_writes);
    else
        handles_settle(call->node, call, settled);
}

/* NULL: it was answered. */
static struct xattr_call *begin(fuse_req_t req, fuse_ino_t ino, const char *op, enum kv_op kv, const char *name)
{
    if (strlen(name) > KEY_COMPONENT_BYTES_MAX) {
        fuse_reply_err(req, ERANGE);
        return NULL;
    }
    struct xattr_call *c = ops_begin_node(req, ino, op, sizeof *c);
    if (!c)
        return NULL;
    c->call.release = xattr_release;
    c->call.changes = !kv_op_reads(kv);
    c->op = kv;
    memcpy(c->name, name, strlen(name) + 1);
    return c;
}

static bool no_store(fuse_req_t req, fuse_ino_t ino) { return ino == INODE_ROOT && inode_is_top(mount_of(req)->inodes.root); }

static bool is_stored(fuse_req_t req, const char *name)
{
    return xattr_is_stored(mount_of(req)->options->acl, name) || private_is_xattr(bytes_str(name));
}

static void get_lock_state(fuse_req_t req, fuse_ino_t ino, size_t size)
{
    struct xattr_call *c = begin(req, ino, "getxattr", KV_XATTR_GET, LOCK_STATE_XATTR);
    if (!c)
        return;
    c->size = size;
    lock_file_print_state(c->call.m, c->call.node, &c->value);
    reply_value(c, buf_bytes(&c->value));
}

/* True if a program that has the file open for writing asks only whether it has capabilities. The kernel does that
 * before a truncation or a buffered write, in order to remove them. The store removes them itself, so the last known
 * attributes are good enough for the reply, and `echo >` needs no additional round trip. */
static bool is_probe_of_writer(const struct xattr_call *c, uint16_t flag)
{
    if (flag != SECURITY_CAPABILITY || c->size)
        return false;
    for (const struct handle *h = c->call.node->handles; h && handle_may_write(h); h = h->node_next)
        if (handle_used_by(h, call_user(&c->call)))
            return true;
    return false;
}

/* The kernel asks for these by itself, in permission checks and before writes. So a buffered file stays buffered, unless
 * its writes are about to clear its capabilities. The way to .ctrl leads through the root, which therefore does not wait
 * for a cluster that is down. */
static void get_rights(struct xattr_call *c, uint16_t flag)
{
    struct inode *n = c->call.node;
    bool seen = n->last.security & flag;
    if (n->id == INODE_ROOT)
        c->call.patience_us = ROOT_LIST_TIMEOUT_US;
    if (!seen && (n->id == INODE_ROOT || handle_creating(n) || is_probe_of_writer(c, flag)))
        call_reply_errno(&c->call, ENODATA);
    else if (seen && flag == SECURITY_CAPABILITY)
        handles_settle(n, &c->call, settled);
    else
        ask(c);
}

void fs_getxattr(fuse_req_t req, fuse_ino_t ino, const char *name, size_t size)
{
    if (!strcmp(name, LOCK_STATE_XATTR)) {
        get_lock_state(req, ino, size);
        return;
    }
    bool stored = is_stored(req, name);
    if (!stored && xattr_is_of_no_file(name)) {
        fuse_reply_err(req, EOPNOTSUPP);
        return;
    }
    if (no_store(req, ino) || !stored) {
        fuse_reply_err(req, ENODATA);
        return;
    }
    struct xattr_call *c = begin(req, ino, "getxattr", KV_XATTR_GET, name);
    if (!c)
        return;
    c->size = size;
    if (rights_flag_of(bytes_str(name)))
        get_rights(c, rights_flag_of(bytes_str(name)));
    else
        handles_settle(c->call.node, &c->call, settled);
}

void fs_listxattr(fuse_req_t req, fuse_ino_t ino, size_t size)
{
    if (no_store(req, ino)) {
        if (size)
            fuse_reply_buf(req, NULL, 0);
        else
            fuse_reply_xattr(req, 0);
        return;
    }
    struct xattr_call *c = begin(req, ino, "listxattr", KV_XATTR_LIST, "");
    if (!c)
        return;
    c->size = size;
    handles_settle(c->call.node, &c->call, settled);
}

/* A mount that allows idmapping gets no uid from the kernel. */
static bool caller_is_root(fuse_req_t req)
{
    const struct fuse_ctx *who = fuse_req_ctx(req);
    struct identity user = identity_of_thread(who->uid == UID_UNKNOWN ? who->pid : 0, who->uid, who->gid);
    bool root = user.uid == 0;
    identity_release(&user);
    return root;
}

/* 0: a user may change it. */
static int may_change(fuse_req_t req, fuse_ino_t ino, const char *name)
{
    if (no_store(req, ino) || !is_stored(req, name))
        return EOPNOTSUPP;
    if (usage_is_xattr(bytes_str(name)))
        return usage_is_setting(bytes_str(name)) && caller_is_root(req) ? 0 : EPERM;
    return mount_answers(name) ? EPERM : 0;
}

static void set_carried(fuse_req_t req, fuse_ino_t ino, const struct carried *k, struct bytes value)
{
    struct xattr_call *c = begin(req, ino, "setxattr", KV_XATTR_SET, k->stored);
    if (!c)
        return;
    buf_put(&c->value, value);
    if (carried_is_taken(c->call.m, c->call.node, k, value))
        handles_settle(c->call.node, &c->call, settled);
    else
        call_reply_errno(&c->call, 0);
}

/* Buffers a minimal access ACL with the pending Put, like a chmod(2), and returns true if it has done so. `cp -a` sets
 * each file's mode with such an ACL. */
static bool defers_as_mode(struct xattr_call *c)
{
    struct call *call = &c->call;
    const struct bytes list = buf_bytes(&c->value);
    if (strcmp(c->name, ACL_ACCESS_XATTR) || !acl_valid(list) || !acl_is_minimal(list) || !call->node->ino || call->node->joined)
        return false;
    struct handle *h = lock_file_health(call->m, call->node) == LOCK_LOST ? NULL : handle_taking_attrs(call);
    struct kv_attr now = call->node->last;
    if (h)
        dirty_apply_attrs(h, &now);
    if (!h || now.mode & ~(uint32_t)ACCESSPERMS)
        return false;
    dirty_defer_attrs(h, call, &(struct deferred_attrs){.set = KV_SET_MODE, .mode = acl_mode(list), .ctime_ns = mount_wall_ns()});
    h->pending.deferred.any = true;
    return true;
}

/* Returns EINVAL for a quota that is not a size. The group would refuse it too, but could not name the cause. */
static int check_quota(struct xattr_call *c)
{
    const struct bytes value = buf_bytes(&c->value);
    struct buf why = {0};
    uint64_t unused;
    if (strcmp(c->name, USAGE_MAX_XATTR) != 0 || size_parse(value, &unused) != RGKV_INVALID)
        return 0;
    buf_printf(&why, USAGE_MAX_XATTR " is a size, such as 500G%s", size_hint(value));
    call_record(&c->call, EINVAL, buf_string(&why));
    buf_release(&why);
    return EINVAL;
}

void fs_setxattr(fuse_req_t req, fuse_ino_t ino, const char *name, const char *value, size_t size, int flags)
{
    if (carried_find(name)) {
        set_carried(req, ino, carried_find(name), bytes_of(value, size));
        return;
    }
    if (lifetime_is_kept_xattr(bytes_str(name))) /* A backup is being restored. */
        name = LIFETIME_TTL_XATTR;
    int no = xattr_is_oversized_acl(name, size) ? E2BIG : may_change(req, ino, name);
    if (mount_of(req)->options->acl && xattr_is_empty_acl(name, size)) {
        fs_removexattr(req, ino, name);
        return;
    }
    if (no) {
        fuse_reply_err(req, no);
        return;
    }
    bool unmarks = private_is_xattr(bytes_str(name)) && bytes_eq(bytes_of(value, size), bytes_str("0"));
    struct xattr_call *c = begin(req, ino, "setxattr", unmarks ? KV_XATTR_REMOVE : KV_XATTR_SET, name);
    if (!c)
        return;
    if (unmarks) {
        handles_settle(c->call.node, &c->call, settled);
        return;
    }
    buf_put(&c->value, bytes_of(value, size));
    c->flags = (flags & XATTR_CREATE ? KV_CREATE_ONLY : 0) | (flags & XATTR_REPLACE ? KV_MUST_EXIST : 0);
    if (xattr_is_acl(name)) /* Linux ignores the other flags for lists. */
        c->flags = flags & XATTR_CLEARS_SETGID && !strcmp(name, ACL_ACCESS_XATTR) ? KV_CLEAR_SGID : 0;
    no = lifetime_is_xattr(bytes_str(name)) ? lifetime_prepare_set(&c->call, name, &c->value) : check_quota(c);
    if (no || defers_as_mode(c))
        call_reply_errno(&c->call, no);
    else if (!strcmp(name, CAPABILITY_XATTR))
        set_after_writes(&c->call, RGKV_OK, NULL);
    else
        handles_settle(c->call.node, &c->call, settled);
}

void fs_removexattr(fuse_req_t req, fuse_ino_t ino, const char *name)
{
    int no = may_change(req, ino, name);
    if (no) {
        fuse_reply_err(req, no != EOPNOTSUPP ? no : mount_of(req)->options->acl && xattr_is_acl(name) ? 0 : ENODATA);
        return;
    }
    if (private_is_xattr(bytes_str(name))) { /* rsync -X removes what its source lacks, and must not open a volume. */
        fuse_reply_err(req, 0);
        return;
    }
    struct xattr_call *c = begin(req, ino, "removexattr", KV_XATTR_REMOVE, name);
    if (c)
        handles_settle(c->call.node, &c->call, settled);
}
