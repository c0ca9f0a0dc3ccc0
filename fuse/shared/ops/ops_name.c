#include "fuse/core/call/join.h"
#include "fuse/core/call/privacy.h"
#include "fuse/core/caller/proc.h"
#include "fuse/core/inode/moved.h"
#include "fuse/shared/kernel/timeouts.h"
#include "fuse/shared/open/attr.h"
#include "kv/mode.h"
#include "fuse/shared/open/handle.h"
#include "fuse/shared/ops/top_mkdir.h"
#include "fuse/shared/open/replaced.h"
#include "fuse/shared/open/siblings.h"

static void *begin(fuse_req_t req, fuse_ino_t parent, const char *name, const char *op, size_t bytes, struct key *ret_k)
{
    struct name_call *c = ops_begin_name(req, parent, name, op, bytes, ret_k);
    if (!c)
        return NULL;
    memcpy(c->name, name, strlen(name) + 1); /* the key was checked: it fits */
    c->call.changes = strcmp(op, "lookup") != 0;
    return c;
}

/* A directory stays in the shard that its number names, whatever its path becomes. */
static bool found_by_number(const struct kv_attr *a) { return a->type == KV_DIR && a->indexed; }

/* A file on its way to another shard has both names for a moment. If both gave one id, the kernel would take a rename between them for one between
 * hard links, and report success without asking. */
static bool needs_own_id(const struct name_call *c, const struct inode *known, const struct kv_attr *a)
{
    const struct client *client = net_client_engine(c->call.m->client);
    struct key before, now;
    if (a->type == KV_DIR || a->links > 1 || !known->names || known->names->stale)
        return false;
    if (tree_key(known, &before) || tree_child_key(c->call.node, c->name, &now) ||
        client_key_shard(client, key_bytes_of(&before)) == client_key_shard(client, key_bytes_of(&now)))
        return false;
    return believe(CALLER_RENAMES_FILE, task_call(call_thread(&c->call)).renames);
}

static uint64_t own_id(struct inodes *t, struct inode *n)
{
    uint64_t id = inode_alias_new(t, n);
    inode_alias_lookup(t, n, id);
    return id;
}

/* The one answer of everything that makes or finds a name. */
static void reply_entry(struct name_call *c, const struct kv_attr *a)
{
    struct call *call = &c->call;
    struct mount *m = call->m;
    struct inode *known = inode_of_file(&m->inodes, a->ino);
    const struct inode *there = inode_child(&m->inodes, call->node, c->name);
    if (privacy_guards(m, a) && privacy_refuses(call, known == there ? known : NULL))
        return;
    /* For the kernel a second id of the parent is another directory. */
    bool elsewhere = known && (known != there || known->kernel_parent != call->node_id);
    bool replaces = known && there && known != there && there->lookups;
    bool crossing = known && known != there && needs_own_id(c, known, a);
    if (known)
        attr_seen(m, known, a); /* the count of links decides which names stay */
    struct inode *n = inode_lookup(&m->inodes, call->node, c->name, a->ino, a->type);
    struct stat st;
    n->numbered = found_by_number(a);
    n->kernel_parent = call->node_id;
    replaced_found(call, c->name, n);
    attr_seen(m, n, a);
    uint64_t id = n->type == KV_DIR ? moved_node_id(&m->inodes, call_thread(call), n, elsewhere, replaces, mount_now_us(m))
                  : crossing        ? own_id(&m->inodes, n)
                                    : version_node_id(call, n, a);
    attr_seen_by(m, n, a, id, &st);
    if (n->type == KV_DIR && elsewhere)
        timeouts_directory_moved(m);
    timeouts_for_lookup(call, c->name, n, id, a);
    call_reply_entry(call, n, id, &st);
    timeouts_replied(m);
}

static void reply_absent(struct name_call *c)
{
    if (c->call.node == c->call.m->inodes.root)
        c->absent_in_root(&c->call, c->name);
    else
        call_reply_errno(&c->call, ENOENT);
}

/* A creation may follow, which inherits the group of a setgid directory. Unless the kernel checks modes, it has not
 * asked for the directory in which the path begins. The cache mostly has the answer. */
static bool needs_parent(const struct call *c) { return !mount_kernel_checks_modes(c->m) && !inode_is_top(c->node); }

static void parent_fetched(struct call *call, const struct client_effect *e)
{
    if (!e->err)
        attr_seen(call->m, call->node, &e->reply->attr);
    reply_absent((struct name_call *)call);
}

/* The store does not have the name, but a creation may be buffered here. */
static void reply_buffered_entry(struct name_call *c)
{
    struct inodes *t = &c->call.m->inodes;
    struct inode *n = inode_child(t, c->call.node, c->name);
    struct stat st;
    if (n && attr_seen_by(c->call.m, n, NULL, n->id, &st)) {
        n->lookups++;
        replaced_found(&c->call, c->name, n);
        bool is_retry = replaced_retry(&c->call, c->call.node, c->name);
        call_reply_entry(&c->call, n, is_retry ? version_node_id(&c->call, n, &n->last) : n->id, &st);
        return;
    }
    if (n && n->ino) /* a creation that failed keeps its name: its next write tries again */
        inode_name_remove(t, c->call.node, c->name);
    if (needs_parent(&c->call))
        call_ask_node(&c->call, c->call.node, &(struct kv_request){.op = KV_STAT}, parent_fetched);
    else
        reply_absent(c);
}

/* The kernel asks a second time, unless the errno is EINTR. */
static bool asked_again(const struct call *c, enum rgkv_err err)
{
    int number = rgkv_err_errno(err);
    return number == EHOSTDOWN || number == ETIMEDOUT || (err == RGKV_CANCELLED && c->aborted);
}

static void lookup_failed(struct name_call *c, enum rgkv_err err, const char *why)
{
    struct call *call = &c->call;
    if (asked_again(call, err))
        retry_begin((struct attempt){RETRY_LOOKUP_FAILED, call_thread(call), call->node->id, c->name}, mount_now_us(call->m))->err = err;
    call_reply_err(call, err, why);
}

static void lookup_closed(struct call *call, enum rgkv_err err, const char *why);

/* Repeats the lookup, now that the buffered creation at its name has joined the stored file or has lost the name. */
static void lookup_joined(struct call *call, enum rgkv_err err, const char *why)
{
    if (err && err != RGKV_IS_DIR)
        lookup_failed((struct name_call *)call, err, why);
    else
        lookup_closed(call, RGKV_OK, "");
}

static void lookup_done(struct call *call, const struct client_effect *e)
{
    struct name_call *c = (struct name_call *)call;
    struct inode *there = inode_child(&call->m->inodes, call->node, c->name);
    if (e->err == RGKV_NOT_FOUND)
        reply_buffered_entry(c);
    else if (e->err)
        lookup_failed(c, e->err, e->why);
    else if (there && there->creation && e->reply->attr.type == KV_FILE && e->reply->attr.ino != inode_reserved(there))
        join_winner(call, there, lookup_joined);
    else
        reply_entry(c, &e->reply->attr);
}

static void lookup_ask(struct name_call *c, enum kv_op op, call_done *done)
{
    const struct inode *n = inode_child(&c->call.m->inodes, c->call.node, c->name);
    struct kv_request q = {.op = op, .length = op == KV_GET ? PIN_HEAD_BYTES_MAX : 0};
    struct key k;
    if (tree_child_key(c->call.node, c->name, &k)) {
        call_reply_errno(&c->call, ENOENT);
        return;
    }
    q.key = key_bytes_of(&k);
    q.hints.foresees_creations = true;
    q.hints.is_held = op == KV_GET && n && n->has_hold;
    call_ask(&c->call, &q, done);
}

/* Handles the reply to a lookup's GET. That GET fetches the target of a link, and waits for an unfinished value as an
 * open does. For a repeated call, a buffered creation is stored first, so that the call finds a stored file. */
static void lookup_fetched(struct call *call, const struct client_effect *e)
{
    struct name_call *c = (struct name_call *)call;
    struct retry *retry = replaced_retry(call, call->node, c->name);
    const struct inode *n = inode_child(&call->m->inodes, call->node, c->name);
    struct handle *creator = retry && n && e->err == RGKV_NOT_FOUND ? handle_creating(n) : NULL;
    if (!e->err) {
        replaced_remember(call->m, &e->reply->attr, e->reply->data);
    } else if (retry && !creator && e->err == RGKV_NOT_FOUND) { /* At most another LOOKUP follows, at once. */
        retry->until_us = mount_now_us(call->m) + RETRY_SOON_US;
        retry_cancel(RETRY_OTHER_VERSION, call_thread(call));
    }
    if (creator)
        commit_settle(creator, call, lookup_closed);
    else if (e->err == RGKV_IS_DIR || e->err == RGKV_DAMAGED)
        lookup_ask(c, KV_STAT, lookup_done);
    else
        lookup_done(call, e);
}

/* What the commit of a closed handle came to is its own business; a signal is ours. */
static void lookup_closed(struct call *call, enum rgkv_err err, const char *why)
{
    struct name_call *c = (struct name_call *)call;
    struct inode *n = inode_child(&call->m->inodes, call->node, c->name);
    struct handle *h = n ? handle_to_await(n, call) : NULL;
    if (err == RGKV_CANCELLED)
        call_reply_err(call, err, why);
    else if (h)
        commit_settle_briefly(h, call, lookup_closed);
    else if ((replaced_expected(call->m, call->node) && !(n && n->has_hold)) || replaced_retry(call, call->node, c->name))
        lookup_ask(c, KV_GET, lookup_fetched);
    else
        lookup_ask(c, KV_STAT, lookup_done);
}

void fs_lookup_or(fuse_req_t req, fuse_ino_t parent, const char *name, absent_name *absent_in_root)
{
    struct mount *m = mount_of(req);
    bool above = !strcmp(name, "..");
    if (above || !strcmp(name, ".")) {
        fs_lookup_handle(req, parent, above);
        return;
    }
    enum rgkv_err again = retry_take_failure(fuse_req_ctx(req)->pid, parent, name, mount_now_us(m));
    if (again) {
        fuse_reply_err(req, again == RGKV_CANCELLED ? ECANCELED : call_errno(m, rgkv_err_errno(again)));
        return;
    }
    struct key k;
    struct name_call *c = begin(req, parent, name, "lookup", sizeof *c, &k);
    if (!c)
        return;
    c->absent_in_root = absent_in_root;
    lookup_closed(&c->call, RGKV_OK, "");
}

/* After a creation: its answer has the attributes, unless it is that of a retried command; then they are asked for. */
static void made_done(struct call *call, const struct client_effect *e)
{
    struct name_call *c = (struct name_call *)call;
    if (e->err)
        call_reply_err(call, e->err, e->why);
    else if (e->reply->has_attr && attr_whole(&e->reply->attr))
        reply_entry(c, &e->reply->attr);
    else
        lookup_ask(c, KV_STAT, lookup_done);
}

static void describe_new(const struct name_call *c, const struct key *k, struct kv_request *q, mode_t mode)
{
    const struct fuse_ctx *who = fuse_req_ctx(c->call.req);
    q->key = key_bytes_of(k);
    q->mode = (mode & 07777) | (q->op == KV_MKDIR && attr_hands_down(c->call.node) ? S_ISGID : 0);
    if (q->op != KV_SYMLINK)
        attr_new_mode(c->call.node, who, q);
    q->uid = who->uid;
    q->gid = attr_new_gid(c->call.node, who);
}

static void ask_made(struct name_call *c, const struct key *k, struct kv_request *q, mode_t mode, call_done *done)
{
    describe_new(c, k, q, mode);
    call_ask(&c->call, q, done);
}

/* The name is a link that leads nowhere; now it becomes what it is. */
static void special_linked(struct call *call, const struct client_effect *e)
{
    struct name_call *c = (struct name_call *)call;
    struct kv_request q = {.op = KV_SETATTR, .flags = KV_IF_INO, .set = KV_SET_MODE, .mode = mode_of_special(c->mode)};
    struct key k;
    if (e->err) {
        call_reply_err(call, e->err, e->why);
    } else if (tree_child_key(call->node, c->name, &k)) {
        call_reply_errno(call, ENOENT);
    } else {
        q.ino = e->reply->attr.ino;
        q.key = key_bytes_of(&k);
        attr_new_mode(call->node, fuse_req_ctx(call->req), &q);
        call_ask(call, &q, made_done);
    }
}

void fs_mknod(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, dev_t rdev)
{
    struct key k;
    bool special = S_ISFIFO(mode) || S_ISSOCK(mode);
    if (!S_ISREG(mode) && !special) {
        fuse_reply_err(req, EPERM);
        return;
    }
    struct name_call *c = begin(req, parent, name, "mknod", sizeof *c, &k);
    if (!c)
        return;
    c->mode = mode;
    if (special)
        ask_made(c, &k, &(struct kv_request){.op = KV_SYMLINK, .data = bytes_str(S_ISFIFO(mode) ? "pipe" : "socket")}, 0777, special_linked);
    else
        ask_made(c, &k, &(struct kv_request){.op = KV_PUT, .flags = KV_CREATE_ONLY}, mode, made_done);
}

void fs_mkdir(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode)
{
    struct key k;
    struct kv_request q = {.op = KV_MKDIR};
    struct top_mkdir *c = begin(req, parent, name, "mkdir", sizeof *c, &k);
    if (!c)
        return;
    describe_new(&c->named, &k, &q, mode);
    if (inode_is_top(c->named.call.node))
        top_mkdir_ask(c, &q, made_done);
    else
        call_ask(&c->named.call, &q, made_done);
}

void fs_symlink(fuse_req_t req, const char *target, fuse_ino_t parent, const char *name)
{
    struct key k;
    if (strlen(target) > SYMLINK_BYTES_MAX) {
        fuse_reply_err(req, ENAMETOOLONG);
        return;
    }
    struct name_call *c = begin(req, parent, name, "symlink", sizeof *c, &k);
    if (c)
        ask_made(c, &k, &(struct kv_request){.op = KV_SYMLINK, .data = bytes_str(target)}, 0777, made_done);
}

/* ---- link ---- */

/* link(2) says ENOENT both for a file without a name and for a missing directory. */
static void linked(struct call *call, const struct client_effect *e)
{
    if (!e->err)
        held_named(call->m, call->node2);
    if (e->err == RGKV_NOT_FOUND)
        call_reply_errno(call, ENOENT);
    else
        made_done(call, e);
}

static void link_send(struct call *call, enum rgkv_err err, const char *why)
{
    struct name_call *c = (struct name_call *)call;
    struct key to;
    if (!err)
        err = tree_child_key(call->node, c->name, &to);
    if (!err && (err = handles_naming_error(call->node2, call)))
        why = call->node2->write_loss ? WRITES_LOST : "";
    struct handle *h = err ? NULL : handle_before_naming(call->node2, call);
    if (err)
        call_reply_err(call, err, why);
    else if (h)
        commit_await(h, call, link_send);
    else
        call_ask_node(call, call->node2, &(struct kv_request){.op = KV_HARD_LINK, .key2 = key_bytes_of(&to)}, linked);
}

void fs_link(fuse_req_t req, fuse_ino_t ino, fuse_ino_t parent, const char *name)
{
    struct key k;
    struct inode *n = inode_find(&mount_of(req)->inodes, ino);
    struct name_call *c = n ? begin(req, parent, name, "link", sizeof *c, &k) : NULL;
    if (!n) {
        fuse_reply_err(req, EPERM);
        return;
    }
    if (!c)
        return;
    call_node2(&c->call, n);
    c->call.needs_name = !n->removed_here; /* only a file of O_TMPFILE gets this far without a name */
    link_send(&c->call, RGKV_OK, "");
}

static void readlink_done(struct call *c, const struct client_effect *e)
{
    struct bytes text = e->err ? BYTES_EMPTY : e->reply->data;
    if (e->err == RGKV_NOT_FOUND) {
        replaced_missed(c->m, c->node);
        text = replaced_target(c->m, c->node);
    }
    if (e->err && !text.len) {
        replaced_fail(c, e->err, e->why);
        return;
    }
    char target[SYMLINK_BYTES_MAX + 1];
    size_t len = MIN(text.len, SYMLINK_BYTES_MAX);
    memcpy(target, len ? (const char *)text.data : "", len);
    target[len] = '\0';
    fuse_reply_readlink(c->req, target);
    call_end(c);
}

void fs_readlink(fuse_req_t req, fuse_ino_t ino)
{
    struct call *c = ops_begin_node(req, ino, "readlink", sizeof *c);
    if (c)
        call_ask_node(c, c->node, &(struct kv_request){.op = KV_GET, .length = SYMLINK_BYTES_MAX}, readlink_done);
}
