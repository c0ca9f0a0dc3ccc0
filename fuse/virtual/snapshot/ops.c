/* The kernel's calls for the nodes of snapshots. Files are read through the page cache, so the kernel reads ahead and
 * can map them. */
#include <fcntl.h>
#include <linux/limits.h>
#include <poll.h>
#include <unistd.h>

#include "fuse/core/call/privacy.h"
#include "fuse/virtual/control/control_tree.h"
#include "fuse/shared/open/seek.h"
#include "fuse/core/call/security_xattr.h"
#include "fuse/core/call/xattr_reply.h"
#include "fuse/virtual/snapshot/internal.h"
#include "kv/lifetime.h"

#define OPEN_EXECUTES 040 /* The kernel's FMODE_EXEC, in the flags of an open by execve(2). */

static bool is_entrance(fuse_ino_t id) { return id < SNAP_ID_MIN + SNAP_ENTRANCES; }

static void forget(struct mount *m, uint64_t id, uint64_t lookups)
{
    struct snap_node *n = snap_node_by_id(&m->snapshots->nodes, id);
    if (n)
        snap_node_forget(&m->snapshots->nodes, n, lookups);
}

/* ---- lookup ---- */

struct lookup_call {
    struct snap_scan scan;
    struct kv_attr attr; /* Type 0: not found. */
    uint32_t shard;
};

static void lookup_reply(struct snap_scan *s)
{
    struct lookup_call *c = (struct lookup_call *)s;
    struct snap_node *dir = s->call.node;
    const struct snap_key key = {dir->key.entrance, dir->key.snapshot, c->shard, c->attr.ino, dir->key.dir};
    if (!c->attr.type) {
        call_reply_errno(&s->call.call, ENOENT);
        return;
    }
    struct snap_node *n = snap_node_by_key(snap_nodes_of(&s->call), &key);
    if (privacy_guards(s->call.call.m, &c->attr) && privacy_refuses(&s->call.call, NULL))
        return;
    if (!n) {
        n = snap_node_add(snap_nodes_of(&s->call), 0, dir, s->call.name, &key);
        n->attr = c->attr;
    }
    n->attr.security = c->attr.security;
    if (s->call.guard.depends_on_caller || snap_is_manifest(n))
        snap_reply_uncached_entry(&s->call.call, n);
    else
        snap_reply_entry(&s->call.call, n);
}

static void directory_admitted(struct snap_call *head)
{
    struct lookup_call *c = (struct lookup_call *)head;
    c->attr.security |= head->guard.is_private ? SECURITY_PRIVATE : 0;
    lookup_reply(&c->scan);
}

/* The kernel checks the right to search a directory without a request, so the lookup of the directory is guarded
 * instead. A file is guarded when it is opened. */
static void lookup_found(struct lookup_call *c, const struct kv_attr *a)
{
    struct snap_call *head = &c->scan.call;
    c->attr = *a;
    if (snap_withholds(head, a))
        snap_refuse_half(head);
    else if (a->type == KV_DIR)
        snap_guard(head, a, X_OK, directory_admitted);
    else
        lookup_reply(&c->scan);
}

static void lookup_visit(struct snap_scan *s, uint32_t shard, const struct kv_dirent *d)
{
    ((struct lookup_call *)s)->attr = d->attr;
    ((struct lookup_call *)s)->shard = shard;
}

static void completed(struct call *call, const struct client_effect *e)
{
    struct lookup_call *c = (struct lookup_call *)call;
    if (!snap_failed(&c->scan.call, e))
        lookup_found(c, &e->reply->attr);
}

/* A listing lacks the exact link count and the private flag, so hard links and directories need a STAT. */
static bool needs_stat(const struct kv_attr *listed)
{
    return listed->links == KV_LINKS_SOME || listed->type == KV_DIR;
}

static void lookup_scanned(struct snap_scan *s)
{
    struct lookup_call *c = (struct lookup_call *)s;
    const struct kv_request q = {.op = KV_STAT,
                                 .fs_snapshot = s->call.node->key.snapshot,
                                 .shard = c->shard,
                                 .key = bytes_str(s->call.name)};
    if (needs_stat(&c->attr))
        snap_send(&s->call, &q, completed);
    else
        lookup_reply(s);
}

/* A top-level directory that had been renamed is not in the shard of its name. */
static void looked_up(struct call *call, const struct client_effect *e)
{
    struct lookup_call *c = (struct lookup_call *)call;
    if (e->err == RGKV_NOT_FOUND && snap_is_cluster_root(c->scan.call.node)) {
        call->release = snap_scan_release;
        c->scan.visit = lookup_visit;
        c->scan.end = lookup_scanned;
        snap_scan_start(&c->scan);
    } else if (!snap_failed(&c->scan.call, e)) {
        c->shard = e->shard;
        lookup_found(c, &e->reply->attr);
    }
}

/* Only open_by_handle_at(2) looks these up, for a node that the kernel has forgotten. */
static bool is_dots(const char *name) { return !strcmp(name, ".") || !strcmp(name, ".."); }

static bool cannot_have(const struct snap_node *dir, const char *name)
{
    return snap_is_cluster_root(dir) && !strcmp(name, CONTROL_DIR);
}

static void lookup_manifest(struct lookup_call *c)
{
    if (snap_manifest_admits(&c->scan.call.call))
        (void)snap_find_manifest(&c->scan.call, &c->attr);
    lookup_reply(&c->scan);
}

/* Takes a file's attributes from the listing of its directory if that is open, as it is during a backup. */
static void lookup_stored(struct lookup_call *c)
{
    const struct snap_listing *l = &c->scan.call.node->listing;
    const struct kv_attr *listed = snap_listing_attr(l, c->scan.call.name);
    c->shard = l->attrs_shard;
    if (listed && !needs_stat(listed))
        lookup_found(c, listed);
    else
        snap_ask(&c->scan.call, (struct kv_request){.op = KV_STAT}, looked_up);
}

static void lookup(fuse_req_t req, fuse_ino_t id, const char *name)
{
    if (is_dots(name)) {
        fuse_reply_err(req, ESTALE);
        return;
    }
    if (is_entrance(id)) {
        entrance_lookup(req, id, name);
        return;
    }
    struct lookup_call *c = snap_begin(req, id, name, "lookup", sizeof(*c));
    if (c && cannot_have(c->scan.call.node, name))
        lookup_reply(&c->scan);
    else if (c && snap_names_manifest(c->scan.call.node, bytes_str(name)))
        lookup_manifest(c);
    else if (c)
        lookup_stored(c);
}

static void lookup_in_ctrl(fuse_req_t req)
{
    snap_reply_entrance(call_begin(fuse_req_userdata(req), req, "lookup", sizeof(struct call)), SNAP_IN_CTRL);
}

/* ---- attributes ---- */

static void getattr(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    const struct snap_node *n = snap_node_of(req, id);
    struct stat st;
    if (!n)
        return;
    snap_stat(fuse_req_userdata(req), n, &st);
    fuse_reply_attr(req, &st, snap_timeout_s(n));
}

/* The kernel sends ACCESS only if mount_kernel_checks_modes() is false. */
static void check_access(fuse_req_t req, fuse_ino_t id, int mask)
{
    const struct snap_node *n = snap_node_of(req, id);
    if (n && mask & W_OK && !snap_is_entrance(n))
        fuse_reply_err(req, EROFS);
    else if (n)
        fuse_reply_err(req, mask & X_OK && n->attr.type == KV_FILE && !(n->attr.mode & 0111) ? EACCES : 0);
}

struct xattr_call {
    struct snap_call head;
    size_t size;
    bool reads_list;               /* The access list, which the node's attributes announce. */
    char name[XATTR_NAME_MAX + 1]; /* Empty for listxattr. */
};

/* The top of a snapshot may show the present attributes of a directory that was renamed, and has no list then. */
static void xattr_replied(struct call *call, const struct client_effect *e)
{
    struct xattr_call *c = (struct xattr_call *)call;
    if (c->reads_list && (e->err == RGKV_NO_DATA || e->err == RGKV_NOT_FOUND))
        xattr_reply_safe_list(call, c->size, c->head.node->attr.mode);
    else if (!snap_failed(&c->head, e))
        xattr_reply(call, c->size, e->reply->data);
}

static void names_replied(struct call *call, const struct client_effect *e)
{
    struct xattr_call *c = (struct xattr_call *)call;
    if (snap_failed(&c->head, e))
        return;
    struct buf names = {0};
    for (struct bytes rest = e->reply->data; rest.len;) {
        struct bytes name = bytes_take_field(&rest, 0);
        if (lifetime_is_kept_xattr(name) && !privacy_reads_trusted(call)) /* Listing it would fail a copy. */
            continue;
        buf_put(&names, name);
        buf_put_u8(&names, 0);
    }
    xattr_reply_names(call, snap_shows_lists(call->m, c->head.node), privacy_lists_mark(call, &c->head.node->attr),
                      c->size, buf_bytes(&names));
    buf_release(&names);
}

/* Only the backup's snapshot lists LIFETIME_KEPT_XATTR. A file that is copied from any other snapshot is permanent,
 * like any other copy. */
static bool lists_lifetime(struct snap_call *c)
{
    return snap_is_of_backup(c->node) && c->node->attr.type == KV_FILE && mount_format(c->call.m) >= FORMAT_HISTORIES;
}

static void xattr_ask(struct snap_call *head)
{
    const char *name = ((struct xattr_call *)head)->name;
    struct kv_request q = {.op = *name ? KV_XATTR_GET : KV_XATTR_LIST, .xattr_name = bytes_str(name)};
    if (!*name && lists_lifetime(head))
        q.flags = KV_LIFETIMES;
    snap_ask(head, q, *name ? xattr_replied : names_replied);
}

/* Only the values of `user.*` need the right to read. The kernel reads the others for its own checks. */
static void xattr_read(fuse_req_t req, fuse_ino_t id, const char *name, size_t size)
{
    struct xattr_call *c = snap_begin(req, id, NULL, name ? "getxattr" : "listxattr", sizeof(*c));
    if (!c)
        return;
    const struct snap_node *n = c->head.node;
    bool has_none = snap_is_entrance(n) || snap_is_cluster_root(n) || snap_is_manifest(n);
    uint16_t flag = !name ? 0 : private_is_xattr(bytes_str(name)) ? SECURITY_PRIVATE : rights_flag_of(bytes_str(name));
    c->size = size;
    (void)snprintf(c->name, sizeof c->name, "%s", name ? name : "");
    c->reads_list = flag == SECURITY_ACCESS_ACL;
    if (name && (has_none || (flag && !(n->attr.security & flag))))
        call_reply_errno(&c->head.call, ENODATA);
    else if (flag == SECURITY_PRIVATE)
        xattr_reply(&c->head.call, size, bytes_str(PRIVATE_VALUE));
    else if (has_none)
        xattr_reply(&c->head.call, size, BYTES_EMPTY);
    else if (text_starts(c->name, "user."))
        snap_guard(&c->head, &n->attr, R_OK, xattr_ask);
    else
        xattr_ask(&c->head);
}

static void getxattr(fuse_req_t req, fuse_ino_t id, const char *name, size_t size)
{
    struct mount *m = fuse_req_userdata(req);
    if (xattr_is_stored(snap_shows_lists(m, snap_node_by_id(&snapshots_of(m)->nodes, id)), name) ||
        private_is_xattr(bytes_str(name)) || lifetime_is_kept_xattr(bytes_str(name)))
        xattr_read(req, id, name, size);
    else if (carried_find(name))
        snap_get_carried(req, id, carried_find(name), size);
    else
        fuse_reply_err(req, xattr_is_of_no_file(name) ? EOPNOTSUPP : ENODATA);
}

static void listxattr(fuse_req_t req, fuse_ino_t id, size_t size)
{
    if (snap_carries(snap_node_by_id(&snapshots_of(fuse_req_userdata(req))->nodes, id)))
        snap_list_carried(req, id, size);
    else
        xattr_read(req, id, NULL, size);
}

/* ---- contents ---- */

static void link_replied(struct call *call, const struct client_effect *e)
{
    struct buf target = {0};
    if (snap_failed((struct snap_call *)call, e))
        return;
    buf_put(&target, e->reply->data);
    buf_put_u8(&target, 0);
    fuse_reply_readlink(call->req, (const char *)target.data);
    buf_release(&target);
    call_end(call);
}

static void link_ask(struct snap_call *c)
{
    snap_ask(c, (struct kv_request){.op = KV_GET, .length = SYMLINK_BYTES_MAX}, link_replied);
}

static void read_link(fuse_req_t req, fuse_ino_t id)
{
    struct snap_call *c = snap_begin(req, id, NULL, "readlink", sizeof(*c));
    if (c)
        snap_guard(c, &c->node->attr, 0, link_ask);
}

struct open_call {
    struct snap_call head;
    struct fuse_file_info fi;
};

static void file_admitted(struct snap_call *c) { (void)!call_reply_open(&c->call, &((struct open_call *)c)->fi); }

static void open_file(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    struct open_call *c = snap_begin(req, id, NULL, "open", sizeof(*c));
    if (!c)
        return;
    c->fi = *fi;
    c->fi.noflush = true;
    if ((fi->flags & O_ACCMODE) != O_RDONLY || fi->flags & O_TRUNC)
        call_reply_errno(&c->head.call, EROFS);
    else if (snap_is_manifest(c->head.node))
        file_admitted(&c->head);
    else
        snap_guard(&c->head, &c->head.node->attr, fi->flags & OPEN_EXECUTES ? X_OK : R_OK, file_admitted);
}

static void read_replied(struct call *call, const struct client_effect *e)
{
    if (snap_failed((struct snap_call *)call, e))
        return;
    call->m->stats.reads++;
    call->m->stats.read_bytes += e->reply->data.len;
    call_reply_data(call, e->reply->data);
}

static void read_file(fuse_req_t req, fuse_ino_t id, size_t size, off_t off, struct fuse_file_info *fi)
{
    struct snap_call *c = snap_begin(req, id, NULL, "read", sizeof(*c));
    if (c && snap_is_manifest(c->node))
        snap_manifest_read(c, size, off);
    else if (c)
        snap_ask(c, (struct kv_request){.op = KV_GET, .offset = (uint64_t)off, .length = size}, read_replied);
}

struct seek_call {
    struct snap_call head;
    struct seek seek;
};

static void seek_replied(struct call *call, const struct client_effect *e)
{
    if (!snap_failed((struct snap_call *)call, e))
        seek_reply_extent(call, &((struct seek_call *)call)->seek, e->reply->data);
}

static void seek(fuse_req_t req, fuse_ino_t id, off_t off, int whence, struct fuse_file_info *fi)
{
    struct seek_call *c = snap_begin(req, id, NULL, "lseek", sizeof(*c));
    if (!c)
        return;
    const struct kv_attr *a = &c->head.node->attr;
    c->seek = (struct seek){.whence = whence, .offset = (uint64_t)off, .size = a->size};
    if (a->hole_bytes)
        snap_ask(&c->head, (struct kv_request){.op = KV_GET, .flags = KV_EXTENT, .offset = (uint64_t)off},
                 seek_replied);
    else
        seek_reply_dense(&c->head.call, &c->seek);
}

static void poll_file(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi, struct fuse_pollhandle *ph)
{
    fixed_poll_reply(req, ph, POLLIN | POLLRDNORM);
}

/* False: the path is too long for a request, or the node is unknown. */
static bool clone_source_of(const struct mount *m, uint64_t id, struct clone_source *ret_s)
{
    const struct snap_node *n = snap_node_by_id(&m->snapshots->nodes, id);
    struct kv_request q = {.op = KV_GET};
    struct buf path = {0};
    if (!n || n->attr.type != KV_FILE || snap_is_manifest(n))
        return false;
    snap_address(&m->snapshots->nodes, n, NULL, &path, &q);
    bool fits = path.len <= KEY_BYTES_MAX;
    if (fits) {
        *ret_s = (struct clone_source){.key.len = path.len,
                                       .clone = {.ino = n->attr.ino, .version = n->attr.version},
                                       .snapshot = n->key.snapshot,
                                       .size = n->attr.size};
        memcpy(ret_s->key.text, path.data, path.len);
    }
    buf_release(&path);
    return fits;
}

/* ---- directories ---- */

static void dir_admitted(struct snap_call *c)
{
    struct snap_node *n = c->node;
    if (call_reply_open(&c->call, &((struct open_call *)c)->fi))
        n->opens++;
}

static void open_dir(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    struct open_call *c = snap_begin(req, id, NULL, "opendir", sizeof(*c));
    if (!c)
        return;
    c->fi = *fi;
    if (is_entrance(id))
        dir_admitted(&c->head);
    else
        snap_guard(&c->head, &c->head.node->attr, R_OK, dir_admitted);
}

static void read_dir(fuse_req_t req, fuse_ino_t id, size_t size, off_t off, struct fuse_file_info *fi)
{
    (is_entrance(id) ? entrance_readdir : snap_readdir)(req, id, size, off);
}

static void release_dir(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    struct snap_node *n = snap_node_of(req, id);
    if (!n)
        return;
    if (--n->opens == 0)
        snap_listing_release(&n->listing);
    fuse_reply_err(req, 0);
}

static void make_dir(fuse_req_t req, fuse_ino_t id, const char *name, mode_t mode)
{
    if (is_entrance(id))
        entrance_mkdir(req, id, name);
    else
        fuse_reply_err(req, EROFS);
}

static void remove_dir(fuse_req_t req, fuse_ino_t id, const char *name)
{
    if (is_entrance(id))
        entrance_rmdir(req, id, name);
    else
        fuse_reply_err(req, EROFS);
}

/* Nobody writes, so a shared lock is always free. An exclusive one is refused. */
static void lock(fuse_req_t req, fuse_ino_t id, struct lock_call q)
{
    if (q.kind == LOCK_CALL_TEST)
        fuse_reply_lock(req, &(struct flock){.l_type = F_UNLCK});
    else
        fuse_reply_err(req, q.want.range.type == LOCK_EXCLUSIVE ? EROFS : 0);
}

const struct virtual_tree snapshot_tree = {
    .has = snap_is,
    .ops.lookup = lookup,
    .ops.getattr = getattr,
    .ops.readlink = read_link,
    .ops.mkdir = make_dir,
    .ops.rmdir = remove_dir,
    .ops.open = open_file,
    .ops.read = read_file,
    .ops.opendir = open_dir,
    .ops.readdir = read_dir,
    .ops.releasedir = release_dir,
    .ops.getxattr = getxattr,
    .ops.setxattr = snap_manifest_receive,
    .ops.listxattr = listxattr,
    .ops.access = check_access,
    .ops.poll = poll_file,
    .ops.lseek = seek,
    .lock = lock,
    .has_acls = true,
    .refusal = EROFS,
    .link_refusal = EXDEV, /* Programs then copy the file. */
    .entrance = {CONTROL_TOP_ID, SNAP_CTRL_NAME, lookup_in_ctrl},
    .forget = forget,
    .clone_source = clone_source_of,
    .archive = snap_archive,
    .release = snapshots_free,
};
