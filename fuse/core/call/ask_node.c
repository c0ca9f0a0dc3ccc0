/* call_ask_node(): a request for a file that the kernel knows, which must not reach any other file. */
#include "fuse/core/call/call.h"
#include "fuse/core/call/join.h"
#include "fuse/core/call/later.h"

static void not_addressed(struct call *c)
{
    c->asked(c, &(struct client_effect){.kind = CLIENT_DONE, .err = RGKV_NOT_FOUND, .why = ""});
}

/* ---- buffered creations: only their path addresses them, and another user's file may be there by now ---- */

static void fail_read(struct call *c, enum rgkv_err err, const char *why)
{
    c->asked = c->creation_read.done;
    c->asked(c, &(struct client_effect){.kind = CLIENT_DONE, .err = err, .why = why});
}

static void repeat_read(struct call *c, enum rgkv_err err, const char *why)
{
    const struct creation_read *r = &c->creation_read;
    const struct inode *n = inode_find(&c->m->inodes, r->node_id);
    if (err || !n)
        fail_read(c, err && err != RGKV_IS_DIR ? err : RGKV_NOT_FOUND, why);
    else
        call_ask_node(c, n,
                      &(struct kv_request){.op = r->op, .flags = r->flags, .offset = r->offset, .length = r->length},
                      r->done);
}

/* Passes the reply on, unless it shows another file. The read is then repeated once the node's fate is decided. */
static void creation_was_read(struct call *c, const struct client_effect *e)
{
    struct inode *n = inode_find(&c->m->inodes, c->creation_read.node_id);
    if (!n) {
        fail_read(c, RGKV_NOT_FOUND, "");
    } else if (!e->err && !inode_is_file(&c->m->inodes, n, e->reply->attr.ino)) {
        join_winner(c, n, repeat_read);
    } else {
        c->asked = c->creation_read.done;
        c->asked(c, e);
    }
}

/* Restricts a request for a buffered creation. A write may only create the file, and the reply to a read is checked
 * before `*done` gets it. Uploads touch no file. All other requests fail with NOT_FOUND. */
static enum rgkv_err restrict_to_creation(struct call *c, const struct inode *n, struct kv_request *q, call_done **done)
{
    if (q->op == KV_PUT || q->op == KV_APPEND) {
        q->flags |= KV_CREATE_ONLY;
    } else if (q->op == KV_STAT || q->op == KV_GET) {
        c->creation_read = (struct creation_read){n->id, q->op, q->flags, q->offset, q->length, *done};
        *done = creation_was_read;
    } else if (q->op != KV_UPLOAD_OPEN && q->op != KV_UPLOAD_WRITE && q->op != KV_UPLOAD_DROP) {
        return RGKV_NOT_FOUND;
    }
    return RGKV_OK;
}

/* ---- any node ---- */

void call_ask_node(struct call *c, const struct inode *n, const struct kv_request *q, call_done *done)
{
    struct kv_request copy = *q;
    struct key room;
    enum rgkv_err err = tree_address(n, &room, &copy);
    if (!err && !n->ino)
        err = restrict_to_creation(c, n, &copy, &done);
    c->asked_nameless = (c->reaches_removed || (n->nameless && !c->needs_name)) && kv_by_number(&copy);
    copy.flags |= c->asked_nameless ? KV_NAMELESS : 0;
    copy.hints.is_held = q->op == KV_GET && !(q->flags & KV_IF_VERSION) && n->has_hold;
    if (err) {
        c->asked = done;
        later(c, 0, not_addressed);
    } else
        call_ask_about(c, &copy, n->ino, done);
    c->about = n->ino;
    c->about_creation = !n->ino;
}
