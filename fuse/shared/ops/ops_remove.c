#include <linux/fs.h>
#include <stdlib.h>

#include "fuse/shared/kernel/timeouts.h"
#include "fuse/shared/open/handle.h"
#include "fuse/shared/open/writeback.h"
#include "fuse/shared/ops/ops.h"
#include "fuse/core/call/later.h"
#include "fuse/shared/open/orphan.h"
#include "fuse/shared/open/siblings.h"

#define AGAIN_MIN_MS 5u /* after a conflict of two renames, doubled at most */

/* Names that go: unlink, rmdir, rename. What is open under a name that goes lives on (held.h, orphan.h), and whatever is on its way
 * to that name arrives first, and nothing is sent there until the outcome is known: a late Put would bring the name back. */

struct remove_call {
    struct call call;              /* node: the directory; node2: the file */
    struct inode *file;            /* a reference, or NULL: the kernel does not know it. Also node2, once write-back is blocked */
    enum kv_op op;
    struct key key;
    char name[KEY_COMPONENT_BYTES_MAX + 1];
};

/* Keeps a node that has lost its last name usable for the programs that have it open. */
static void keep_removed(struct mount *m, struct inode *n)
{
    if (n->type != KV_DIR && (n->ino || !n->handles)) {
        n->removed_here = held_nameless(m, n);
    } else if (!n->orphan) {
        orphan_begin(m, n);
        commit_to_orphan(n);
    }
}

static void victim_checked(struct call *call, const struct client_effect *e)
{
    if (e->err == RGKV_NOT_FOUND)
        keep_removed(call->m, call->node2);
    call_reply_errno(call, 0);
}

/* Ends a call that has taken a name away from node2, which may be NULL. That file may have other names, or another
 * mount may have renamed it. It therefore counts as removed only if the store no longer finds it by its number. */
static void reply_removed(struct call *call)
{
    struct inode *n = call->node2;
    if (n && n->ino && (n->type == KV_DIR || n->handles)) {
        call_ask_node(call, n, &(struct kv_request){.op = KV_STAT}, victim_checked);
        return;
    }
    if (n)
        keep_removed(call->m, n);
    call_reply_errno(call, 0);
}

/* The open file whose commit must precede the removal of its name, or NULL. The store keeps only what it has. */
static struct handle *handle_to_store(const struct inode *n)
{
    return handle_uploading(n) ? handle_uploading(n) : handle_creating(n);
}

/* ---- unlink, rmdir ---- */

static void remove_release(struct call *c)
{
    writeback_unblock(c->m, c->node2);
    inode_unref(&c->m->inodes, ((struct remove_call *)c)->file);
    timeouts_removal_ended(c->m);
}

/* A creation that never reached the store is removed here only. */
static bool never_sent(const struct inode *n)
{
    for (const struct handle *h = n ? n->handles : NULL; h; h = h->node_next)
        if (h->dirty.created)
            return true;
    return false;
}

static void remove_done(struct call *call, const struct client_effect *e)
{
    struct remove_call *c = (struct remove_call *)call;
    if (e->err && !(e->err == RGKV_NOT_FOUND && never_sent(call->node2))) {
        call_reply_err(call, e->err, e->why);
        return;
    }
    inode_name_remove(&call->m->inodes, call->node, c->name);
    reply_removed(call);
}

static void remove_drained(struct call *call, enum rgkv_err err, const char *why)
{
    struct remove_call *c = (struct remove_call *)call;
    if (err == RGKV_CANCELLED)
        call_reply_err(call, err, why);
    else
        call_ask(call, &(struct kv_request){.op = c->op, .key = key_bytes_of(&c->key)}, remove_done);
}

/* Commits a pending upload or creation before the removal, because the open file keeps only what the store has. */
static void remove_begin(struct call *call, enum rgkv_err err, const char *why)
{
    struct remove_call *c = (struct remove_call *)call;
    struct inode *n = c->file;
    struct handle *h = n ? handle_to_store(n) : NULL;
    if (err == RGKV_CANCELLED)
        call_reply_err(call, err, why);
    else if (h && h->commit.stall)
        commit_give_up(h, call, remove_begin); /* Drop the writes that wait for space: their file is being removed. */
    else if (h)
        commit_await(h, call, remove_begin);
    else if (n && c->op == KV_RMDIR && handle_created_below(call->m, n))
        call_reply_errno(call, ENOTEMPTY);
    else {
        if (n)
            call_node2(call, n);
        writeback_block(call->m, n);
        writeback_drain(n, call, remove_drained);
    }
}

static void remove_uncached(struct call *call) { remove_begin(call, RGKV_OK, ""); }

static void remove_name(fuse_req_t req, fuse_ino_t parent, const char *name, const char *op, enum kv_op kv)
{
    struct key k;
    struct remove_call *c = ops_begin_name(req, parent, name, op, sizeof *c, &k);
    if (!c)
        return;
    struct call *call = &c->call;
    call->release = remove_release;
    call->changes = true;
    c->op = kv;
    c->key = k;
    memcpy(c->name, name, strlen(name) + 1);
    struct inode *n = inode_child(&call->m->inodes, call->node, name);
    c->file = n ? inode_ref(n) : NULL;
    timeouts_before_removal(call, &(struct removed_name){call->node, name}, 1, remove_uncached);
}

void fs_unlink(fuse_req_t req, fuse_ino_t parent, const char *name) { remove_name(req, parent, name, "unlink", KV_DELETE); }
void fs_rmdir(fuse_req_t req, fuse_ino_t parent, const char *name) { remove_name(req, parent, name, "rmdir", KV_RMDIR); }

/* ---- rename ---- */

struct rename_call {
    struct call call;              /* node: the source, if the kernel knows it; node2: the file that it has replaced */
    bool crosses;                  /* source and target are in different shards */
    struct inode *dir, *newdir;    /* references */
    struct inode *source, *target; /* references, or NULL: the kernel does not know it */
    bool blocked;                  /* Write-back of source and target is blocked. */
    char name[KEY_COMPONENT_BYTES_MAX + 1], newname[KEY_COMPONENT_BYTES_MAX + 1];
    unsigned flags;
    uint64_t dir_id, newdir_id;    /* the kernel's */
};

static void rename_release(struct call *call)
{
    struct rename_call *c = (struct rename_call *)call;
    struct inodes *t = &call->m->inodes;
    if (c->blocked) {
        writeback_unblock(call->m, c->source);
        writeback_unblock(call->m, c->target);
    }
    inode_unref(t, c->dir);
    inode_unref(t, c->newdir);
    inode_unref(t, c->source);
    inode_unref(t, c->target);
    timeouts_removal_ended(call->m);
}

static void arrives(struct inodes *t, struct inode *n, struct inode *dir, uint64_t dir_id, const char *name)
{
    if (!n)
        return;
    inode_name_add(t, n, dir, name);
    n->kernel_parent = dir_id;
}

/* `a`: the file that the store renamed, if the reply says. A lookup beside the rename may have found another one under the old name. */
static void moved(struct rename_call *c, const struct kv_attr *a)
{
    struct inodes *t = &c->call.m->inodes;
    bool exchange = c->flags & RENAME_EXCHANGE;
    bool other = !exchange && a && a->ino && c->source && c->source->ino != a->ino;
    inode_name_remove(t, c->dir, c->name);
    inode_name_remove(t, c->newdir, c->newname);
    arrives(t, other ? inode_of_file(t, a->ino) : c->source, c->newdir, c->newdir_id, c->newname);
    if (exchange)
        arrives(t, c->target, c->dir, c->dir_id, c->name);
}

static void rename_send(struct call *call);

static void again(struct call *c)
{
    c->cancel = NULL;
    rename_send(c);
}

static void again_cancelled(struct call *c)
{
    later_forget(c->waits);
    call_reply_err(c, RGKV_CANCELLED, "interrupted; nothing was applied");
}

static void rename_done(struct call *call, const struct client_effect *e)
{
    struct rename_call *c = (struct rename_call *)call;
    if (e->err == RGKV_CONFLICT && c->crosses && call_has_time(call)) {
        call->cancel = again_cancelled; /* its target is being renamed itself: one of the two must wait */
        call->waits = later(call, AGAIN_MIN_MS + (unsigned)random() % AGAIN_MIN_MS, again);
        return;
    }
    if (e->err) {
        call_reply_err(call, e->err, e->why);
        return;
    }
    if (c->target && !(c->flags & (RENAME_EXCHANGE | RENAME_NOREPLACE)))
        call_node2(call, c->target);
    moved(c, e->reply && e->reply->has_attr ? &e->reply->attr : NULL);
    reply_removed(call);
}

static void rename_send(struct call *call)
{
    struct rename_call *c = (struct rename_call *)call;
    struct key from, to;
    if (tree_child_key(c->dir, c->name, &from) || tree_child_key(c->newdir, c->newname, &to)) {
        call_reply_errno(call, ENOENT);
        return;
    }
    struct kv_request q = {.op = c->flags & RENAME_EXCHANGE ? KV_EXCHANGE : KV_RENAME, .key = key_bytes_of(&from), .key2 = key_bytes_of(&to)};
    if (c->flags & RENAME_NOREPLACE)
        q.flags |= KV_CREATE_ONLY;
    /* The kernel has locked the file, so the holder cannot finish. The hold moves with the file. */
    if (c->crosses && c->source && hold_of(c->source))
        q.hold = hold_of(c->source)->hold.number;
    call_ask(call, &q, rename_done);
}

static void rename_drained(struct call *call, enum rgkv_err err, const char *why)
{
    if (err == RGKV_CANCELLED)
        call_reply_err(call, err, why);
    else
        rename_send(call);
}

static void source_drained(struct call *call, enum rgkv_err err, const char *why)
{
    if (err == RGKV_CANCELLED)
        call_reply_err(call, err, why);
    else
        writeback_drain(((struct rename_call *)call)->target, call, rename_drained);
}

static void source_settled(struct call *call, enum rgkv_err err, const char *why)
{
    struct rename_call *c = (struct rename_call *)call;
    if (err) {
        call_reply_err(call, err, why); /* the source could not be brought to the store */
        return;
    }
    struct handle *of_shard = c->crosses && c->source ? handle_of_shard(c->source) : NULL;
    if (!of_shard && c->crosses && c->source && c->source->locks.used) /* its recall would wait for the blocked writes */
        of_shard = handle_uncommitted(c->source, call);
    if (of_shard) {
        commit_await(of_shard, call, source_settled);
        return;
    }
    if (c->target && handle_to_store(c->target)) {
        commit_await(handle_to_store(c->target), call, source_settled);
        return;
    }
    if (c->target && c->target->type == KV_DIR && handle_created_below(call->m, c->target)) {
        commit_settle(handle_created_below(call->m, c->target), call, source_settled); /* then the directory is not empty */
        return;
    }
    writeback_block(call->m, c->source);
    writeback_block(call->m, c->target);
    c->blocked = true;
    writeback_drain(c->source, call, source_drained);
}

static bool crosses(const struct mount *m, const struct key *from, const struct key *to)
{
    const struct client *c = net_client_engine(m->client);
    return client_key_shard(c, key_bytes_of(from)) != client_key_shard(c, key_bytes_of(to));
}

static enum rgkv_err rename_check(const struct mount *m, const struct key *from, const struct key *to, unsigned flags)
{
    if (flags & ~(unsigned)(RENAME_EXCHANGE | RENAME_NOREPLACE))
        return RGKV_INVALID;
    return flags & RENAME_EXCHANGE && crosses(m, from, to) ? RGKV_INVALID : RGKV_OK;
}

/* An exchange moves its target too, so the store must have that file. */
static void store_moved_files(struct call *call, enum rgkv_err err, const char *why)
{
    struct rename_call *c = (struct rename_call *)call;
    if (c->source && !err && (err = handles_naming_error(c->source, call)))
        why = c->source->write_loss ? WRITES_LOST : "";
    struct handle *h = c->source && !err ? handle_before_naming(c->source, call) : NULL;
    if (!h && !err && c->target && c->flags & RENAME_EXCHANGE)
        h = handle_before_naming(c->target, call);
    if (h)
        commit_await(h, call, store_moved_files);
    else
        source_settled(call, err, why);
}

static void rename_uncached(struct call *call) { store_moved_files(call, RGKV_OK, ""); }

static void rename_begin(fuse_req_t req, fuse_ino_t parent, const char *name, fuse_ino_t newparent, const char *newname, unsigned flags, bool across)
{
    struct inodes *t = &mount_of(req)->inodes;
    struct inode *dir = inode_find(t, parent), *newdir = inode_find(t, newparent);
    struct rename_call *c = call_begin(mount_of(req), req, "rename", sizeof *c);
    struct call *call = &c->call;
    call->release = rename_release;
    c->dir = inode_ref(dir);
    c->newdir = inode_ref(newdir);
    c->dir_id = parent;
    c->newdir_id = newparent;
    c->flags = flags;
    c->crosses = across;
    call->renames = true;
    call->changes = !across; /* A rename to another shard may itself wait for a recall. */
    memcpy(c->name, name, strlen(name) + 1);
    memcpy(c->newname, newname, strlen(newname) + 1);
    struct inode *source = inode_child(t, dir, name), *target = inode_child(t, newdir, newname);
    if (target && target != source)
        c->target = inode_ref(target);
    if (source) {
        c->source = inode_ref(source);
        call_node(call, source);
    }
    timeouts_before_removal(call, (struct removed_name[]){{dir, name}, {newdir, newname}}, 2, rename_uncached);
}

void fs_rename(fuse_req_t req, fuse_ino_t parent, const char *name, fuse_ino_t newparent, const char *newname, unsigned flags)
{
    struct key from, to;
    struct inode *dir = inode_find(&mount_of(req)->inodes, parent), *newdir = inode_find(&mount_of(req)->inodes, newparent);
    if (!dir || !newdir || tree_is_ctrl(dir, name) || tree_is_ctrl(newdir, newname)) {
        fuse_reply_err(req, EPERM); /* the control tree is not the store's */
        return;
    }
    enum rgkv_err err = tree_child_key(dir, name, &from);
    if (!err)
        err = tree_child_key(newdir, newname, &to);
    if (!err)
        err = rename_check(mount_of(req), &from, &to, flags);
    if (err)
        fuse_reply_err(req, rgkv_err_errno(err));
    else
        rename_begin(req, parent, name, newparent, newname, flags, crosses(mount_of(req), &from, &to));
}
