/*     the winner ──▶ its access control list ──▶ its directory ──▶ that one's list ──▶ the decision
 *
 * A list is read only if the attributes announce one. The directory comes after the winner, so a directory that was
 * restricted before the winner arrived is seen as restricted. */
#include "fuse/core/call/join.h"

#include "fuse/core/inode/creation.h"
#include "kv/rights.h"

struct join {
    uint64_t node_id;
    call_then *then;
    struct key file_key, dir_key; /* The cluster's root has an empty key. */
    struct stored_rights file, dir;
};

static void finish(struct call *c, enum rgkv_err err, const char *why)
{
    call_then *then = c->join->then;
    buf_release(&c->join->file.list);
    buf_release(&c->join->dir.list);
    mem_free(c->join);
    c->join = NULL;
    then(c, err, why);
}

static void decide(struct call *c)
{
    const struct join *j = c->join;
    struct inode *n = inode_find(&c->m->inodes, j->node_id);
    if (n && !n->ino && !inode_name_is_stale(n)) { /* Another call may have decided meanwhile. */
        if (n->creation && creation_may_join(n->creation, &j->file, &j->dir))
            inode_join(&c->m->inodes, n, &j->file.attr);
        else
            inode_name_remove(&c->m->inodes, inode_parent(n), inode_name(n));
    }
    finish(c, RGKV_OK, "");
}

/* Takes the reply to a read of a list. False: the read has failed, and the join has ended. Without its list, a file is
 * judged by its safe mode. */
static bool take_list(struct call *c, const struct client_effect *e, struct stored_rights *rights)
{
    if (e->err && e->err != RGKV_NO_DATA && e->err != RGKV_NOT_FOUND) {
        finish(c, e->err, e->why);
        return false;
    }
    buf_set(&rights->list, e->err ? BYTES_EMPTY : e->reply->data);
    return true;
}

/* Reads the list of exactly that file, even if another file has its name by now. */
static void ask_list(struct call *c, const struct key *k, const struct kv_attr *a, call_done *done)
{
    const struct kv_request q = {.op = KV_XATTR_GET,
                                 .flags = KV_IF_INO,
                                 .ino = a->ino,
                                 .key = key_bytes_of(k),
                                 .xattr_name = bytes_str(ACL_ACCESS_XATTR)};
    call_ask(c, &q, done);
}

static void dir_list_read(struct call *c, const struct client_effect *e)
{
    if (take_list(c, e, &c->join->dir))
        decide(c);
}

static void dir_read(struct call *c, const struct client_effect *e)
{
    struct join *j = c->join;
    if (e->err) {
        finish(c, e->err, e->why);
        return;
    }
    j->dir.attr = e->reply->attr;
    if (j->dir.attr.security & SECURITY_ACCESS_ACL)
        ask_list(c, &j->dir_key, &j->dir.attr, dir_list_read);
    else
        decide(c);
}

static void ask_dir(struct call *c)
{
    struct join *j = c->join;
    if (j->dir_key.len) {
        call_ask(c, &(struct kv_request){.op = KV_STAT, .key = key_bytes_of(&j->dir_key)}, dir_read);
        return;
    }
    j->dir.attr = c->m->inodes.root->last;
    decide(c);
}

static void file_list_read(struct call *c, const struct client_effect *e)
{
    if (take_list(c, e, &c->join->file))
        ask_dir(c);
}

static void file_read(struct call *c, const struct client_effect *e)
{
    struct join *j = c->join;
    struct inode *n = inode_find(&c->m->inodes, j->node_id);
    if (e->err || e->reply->attr.type == KV_DIR) {
        finish(c, !e->err ? RGKV_IS_DIR : e->err == RGKV_NOT_FOUND ? RGKV_OK : e->err, e->why);
        return;
    }
    j->file.attr = e->reply->attr;
    if (!n || inode_is_file(&c->m->inodes, n, j->file.attr.ino))
        finish(c, RGKV_OK, "");
    else if (j->file.attr.security & SECURITY_ACCESS_ACL)
        ask_list(c, &j->file_key, &j->file.attr, file_list_read);
    else
        ask_dir(c);
}

void join_winner(struct call *c, const struct inode *n, call_then *then)
{
    struct join *j = c->join = mem_zalloc(sizeof *j);
    j->node_id = n->id;
    j->then = then;
    if (n->ino || inode_name_is_stale(n) || tree_key(n, &j->file_key) || tree_key(inode_parent(n), &j->dir_key))
        finish(c, RGKV_OK, "");
    else
        call_ask(c, &(struct kv_request){.op = KV_STAT, .key = key_bytes_of(&j->file_key)}, file_read);
}
