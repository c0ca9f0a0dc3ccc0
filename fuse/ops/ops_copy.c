#include "fuse/call/park.h"
#include "fuse/open/attr.h"
#include "fuse/open/handle.h"
#include "fuse/open/writeback.h"
#include "fuse/control/control.h"
#include "fuse/ops/ops.h"

/* copy_file_range(2), as cp asks for a whole file: the store makes a copy that shares the rows (KV_CLONE). Whatever else is asked for, and whatever the
 * store refuses, is answered EOPNOTSUPP: then the kernel copies through read and write. */

#define CLONE_BYTES_MIN VALUE_CHUNK_BYTES /* the bytes of less are copied in the time of the request */

struct copy_call {
    struct call call; /* node: the copy */
    struct handle *to;
    uint64_t size;
};

static void copy_release(struct call *call) { handle_let_go(((struct copy_call *)call)->to); }

/* Nothing of it is written, here or in the store. */
static bool is_blank(const struct handle *h)
{
    const struct stage *s = &h->stage;
    return !h->commit && !h->spill && !h->failed && !s->n && !s->length && !s->resized &&
           (s->whole || (h->empty && stage_empty(s)));
}

static bool has_its_name(const struct inode *n) { return !n->orphan && !handles_leaving(n); }

static bool can_clone(const struct handle *from, const struct handle *to)
{
    const struct ctrl_view *v = client_view(net_client_engine(to->m->client));
    return v && v->format >= FORMAT_CLONES && from->node != to->node && has_its_name(from->node) &&
           has_its_name(to->node) && !from->node->staged && from->pin.set && !from->pin.renew &&
           from->pin.size >= CLONE_BYTES_MIN && is_blank(to);
}

/* Each says that nothing was changed. */
static bool is_refused(enum rgkv_err err)
{
    return err == RGKV_STALE || err == RGKV_CROSS_SHARD || err == RGKV_VERSION || err == RGKV_INVALID ||
           err == RGKV_NOT_PERMITTED || err == RGKV_NOT_FOUND;
}

static void copied(struct call *call, const struct client_effect *e)
{
    struct copy_call *c = (struct copy_call *)call;
    struct mount *m = call->m;
    call->appends = false;
    if (is_refused(e->err)) {
        call_reply_errno(call, EOPNOTSUPP);
    } else if (e->err) {
        call_reply_err(call, e->err, e->why);
    } else {
        handle_stored(c->to);
        attr_changed(m, c->to->node, e->reply, ATTR_REPLACED);
        call_reply_write(call, c->size);
    }
    park_look(m); /* a removal may wait for it */
}

static void copy_ask(struct copy_call *c, const struct handle *from, const struct key *source)
{
    const struct handle *to = c->to;
    struct kv_request q = {.op = KV_PUT,
                           .key2 = key_bytes_of(source),
                           .clone = {.ino = from->node->ino, .version = from->pin.version},
                           .mode = handle_mode(to, &c->call),
                           .uid = to->uid,
                           .gid = to->gid,
                           .flags = KV_CLONE};
    if (to->stage.fresh || !to->stage.whole)
        q.flags |= KV_IF_EMPTY;
    if (c->call.clears_suid)
        q.flags |= KV_CLEAR_SUID;
    c->size = from->pin.size;
    c->call.appends = true;
    call_ask_node(&c->call, to->node, &q, copied);
}

void fs_copy_file_range(fuse_req_t req, fuse_ino_t in, off_t off_in, struct fuse_file_info *fi_in, fuse_ino_t out,
                        off_t off_out, struct fuse_file_info *fi_out, size_t len, int flags)
{
    struct key k;
    struct handle *from = control_is(in) ? NULL : handle_of(fi_in), *to = control_is(out) ? NULL : handle_of(fi_out);
    if (!from || !to || off_in || off_out || !can_clone(from, to) || len < from->pin.size || tree_key(from->node, &k)) {
        fuse_reply_err(req, EOPNOTSUPP);
        return;
    }
    struct copy_call *c = call_begin(to->m, req, "copy", sizeof *c);
    c->to = handle_hold(to);
    c->call.release = copy_release;
    call_node(&c->call, to->node);
    copy_ask(c, from, &k);
}
