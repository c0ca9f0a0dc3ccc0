/* call_ask() and call_ask_node(): a request about a file, and what its reply means for the mount's root. */
#include "fuse/core/call/call.h"
#include "fuse/core/call/later.h"
#include "fuse/core/call/owned.h"
#include "fuse/core/call/root.h"

/* True if the reply is about another file than the request was for. A read for a buffered creation reaches whatever has
 * its name now, and before FORMAT_INODES so does a read of a file that is gone. */
static bool found_another(const struct call *c, const struct client_effect *e)
{
    if (c->about_creation && c->reads && !e->err) {
        struct inode *n = inode_find(&c->m->inodes, c->about_creation);
        return !n || !inode_meets(&c->m->inodes, n, &e->reply->attr);
    }
    if (!c->about)
        return false;
    return e->err ? e->err == RGKV_NOT_DIR || e->err == RGKV_IS_DIR
                  : c->reads && e->reply->has_attr && e->reply->attr.ino != c->about;
}

static const struct client_effect file_gone = {.kind = CLIENT_DONE, .err = RGKV_NOT_FOUND, .why = ""};

static void owner_is_known(struct call *c, enum rgkv_err err, const char *why)
{
    c->asked(c, &(struct client_effect){.kind = CLIENT_DONE, .err = err, .why = why});
}

static void answered(struct call *c, const struct client_effect *e)
{
    if (c->root_changed_ns && !e->err)
        root_names_changed(c->m->root, c->root_changed_ns);
    if (e->err == RGKV_NOT_FOUND && c->node == c->m->inodes.root && c->node->numbered)
        root_name_missed(c->m->root);
    if (e->err == RGKV_OWNED && e->op != KV_TXN && !kv_op_is_volume(e->op))
        owned_explain_request(c, e->request, owner_is_known);
    else
        c->asked(c, found_another(c, e) ? &file_gone : e);
}

static bool in_root(struct bytes key) { return key.len && !memchr(key.data, '/', key.len); }

static bool changes_root(const struct kv_request *q)
{
    bool creates =
        kv_op_does(q->op, KV_DOES_CREATE) || (kv_op_does(q->op, KV_DOES_WRITE) && !(q->flags & KV_MUST_EXIST));
    bool one_name = creates || kv_op_does(q->op, KV_DOES_REMOVE), two_names = kv_op_renames(q->op);
    return ((one_name || two_names) && in_root(q->key)) || (two_names && in_root(q->key2));
}

/* `ino` is the file that the request is for, or 0. */
static void ask(struct call *c, const struct kv_request *q, uint64_t ino, call_done *done)
{
    struct kv_request copy = *q;
    if (!copy.now_ns)
        copy.now_ns = mount_wall_ns();
    c->about = c->about_creation = 0;
    c->root_changed_ns = changes_root(q) ? copy.now_ns : 0;
    c->asked = done;
    call_send(c, &copy, ino, answered);
}

void call_ask(struct call *c, const struct kv_request *q, call_done *done) { ask(c, q, 0, done); }

static void not_addressed(struct call *c) { c->asked(c, &file_gone); }

/* Restricts a request for a buffered creation, which can name its file only by its path. Another user's file may be
 * there by now, so the request must neither change that file nor reveal more than found_another() can withhold. */
static enum rgkv_err restrict_to_creation(struct kv_request *q)
{
    if (q->op == KV_PUT || q->op == KV_APPEND) {
        q->flags |= KV_CREATE_ONLY;
        return RGKV_OK;
    }
    bool uploads = q->op == KV_UPLOAD_OPEN || q->op == KV_UPLOAD_WRITE || q->op == KV_UPLOAD_DROP;
    return uploads || q->op == KV_STAT || q->op == KV_GET ? RGKV_OK : RGKV_NOT_FOUND;
}

void call_ask_node(struct call *c, const struct inode *n, const struct kv_request *q, call_done *done)
{
    struct kv_request copy = *q;
    struct key room;
    enum rgkv_err err = tree_address(n, call_numbers(c) ? call_format(c) : FORMAT_FIRST, &room, &copy);
    if (!err && !n->ino)
        err = restrict_to_creation(&copy);
    c->asked_nameless = n->nameless && !c->needs_name && kv_by_number(&copy);
    copy.flags |= c->asked_nameless ? KV_NAMELESS : 0;
    if (err) {
        c->asked = done;
        later(c, 0, not_addressed);
    } else
        ask(c, &copy, n->ino, done);
    c->about = n->ino;
    c->about_creation = n->ino ? 0 : n->id;
    c->reads = kv_op_reads(q->op);
}
