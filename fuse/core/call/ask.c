/* call_ask(): a request about a file, and what its reply means for the mount's root. */
#include "fuse/core/call/call.h"
#include "fuse/core/call/owned.h"
#include "fuse/core/call/root.h"

/* True if a request by number has failed because its key leads to a file of another type. */
static bool found_another(const struct call *c, const struct client_effect *e)
{
    return c->about && (e->err == RGKV_NOT_DIR || e->err == RGKV_IS_DIR);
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

void call_ask_about(struct call *c, const struct kv_request *q, uint64_t ino, call_done *done)
{
    struct kv_request copy = *q;
    if (!copy.now_ns)
        copy.now_ns = mount_wall_ns();
    c->about = 0;
    c->about_creation = false;
    c->root_changed_ns = changes_root(q) ? (copy.parent_ns ? copy.parent_ns : copy.now_ns) : 0;
    c->asked = done;
    call_send(c, &copy, ino, answered);
}

void call_ask(struct call *c, const struct kv_request *q, call_done *done) { call_ask_about(c, q, 0, done); }
