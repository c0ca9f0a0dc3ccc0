#include "fuse/core/call/park.h"
#include "fuse/shared/lock/refresh.h"
#include "fuse/shared/open/attr.h"
#include "fuse/shared/open/commit_timer.h"
#include "fuse/shared/open/handle.h"
#include "fuse/shared/ops/ops.h"

/* copy_file_range(2) of a whole file, as cp calls it: the store makes a copy that shares the rows (KV_CLONE). Any other
 * range, and any refusal of the store, gives EOPNOTSUPP. The kernel then copies through read and write.
 *
 * One call copies less than 4 GiB, so a larger file takes several. Each replaces the copy by a longer prefix of the
 * source, if neither has changed since the call before. The first call opens a hold (P154), because more may follow, as
 * in `cat a b > c`. */

#define CLONE_BYTES_MIN VALUE_CHUNK_BYTES /* a smaller file is copied as fast as it is cloned */
#define PREFIX_BYTES_MIN (1u << 30)       /* a shorter prefix would keep too many rows of its source */
#define CALL_BYTES_MAX 0xffff0000u        /* the reply has 32 bits */

struct copy_call {
    struct call call; /* node: the copy */
    struct handle *to;
    struct cloned_prefix result;
    uint64_t offset;
};

static void copy_release(struct call *call) { handle_unref(((struct copy_call *)call)->to); }

/* True if the file has no data, here or in the store. */
static bool is_blank(const struct handle *h)
{
    const struct write_buffer *s = &h->pending.buffer;
    return !handle_committing(h) && !h->pending.upload && !h->commit.failed && !s->n && !s->length && !s->resized &&
           (s->whole || (h->dirty.empty && write_buffer_empty(s)));
}

static bool has_its_name(const struct inode *n) { return !n->orphan && !n->nameless && !inode_writeback_blocked(n); }

/* False: this file is not cloned. */
static bool live_source_of(fuse_req_t req, struct handle *h, struct clone_source *ret_s)
{
    if (refresh_facts(h, fuse_req_ctx(req)->pid, false))
        return false;
    const struct pin *pin = &h->version.pin;
    *ret_s = (struct clone_source){.clone = {.ino = h->node->ino, .version = pin->version}, .size = pin->size};
    return has_its_name(h->node) && !h->node->dirty && pin->set && !pin->renew && pin->size >= CLONE_BYTES_MIN &&
           !tree_key(h->node, &ret_s->key);
}

/* A restored file takes no space if it has rows to share. */
static bool source_of(fuse_req_t req, const struct virtual_tree *tree, fuse_ino_t in, struct fuse_file_info *fi,
                      struct clone_source *ret_s)
{
    if (tree)
        return tree->clone_source && tree->clone_source(mount_of(req), in, ret_s) && ret_s->size > VALUE_INLINE_BYTES;
    return live_source_of(req, handle_of(fi), ret_s);
}

static bool can_clone(const struct clone_source *from, const struct handle *to)
{
    bool itself = !from->snapshot && from->clone.ino == to->node->ino;
    return !itself && has_its_name(to->node) && !to->node->write_loss && (!to->node->has_hold || to->hold.number);
}

/* True if the call may make the copy the source's bytes up to `end`. */
static bool is_next_prefix(const struct copy_call *c, const struct clone_source *from, uint64_t end)
{
    const struct cloned_prefix *last = &c->to->cloned;
    if (!c->offset)
        return is_blank(c->to) && (end == from->size || end >= PREFIX_BYTES_MIN);
    return c->offset == last->size && c->offset < end && !c->to->node->dirty && last->source.ino == from->clone.ino &&
           last->source.version == from->clone.version;
}

/* Each of these errors means that nothing was changed. */
static bool is_refused(enum rgkv_err err)
{
    return err == RGKV_STALE || err == RGKV_CROSS_SHARD || err == RGKV_VERSION || err == RGKV_INVALID ||
           err == RGKV_NOT_PERMITTED || err == RGKV_NOT_FOUND || err == RGKV_EXISTS;
}

static void copied(struct call *call, const struct client_effect *e)
{
    struct copy_call *c = (struct copy_call *)call;
    struct mount *m = call->m;
    call->bypasses_buffer = false;
    if (e->err && !c->to->hold.ends_us) /* The hold covers nothing. */
        commit_end_hold(c->to);
    if (is_refused(e->err)) {
        call_reply_errno(call, EOPNOTSUPP);
    } else if (e->err) {
        call_reply_err(call, e->err, e->why);
    } else {
        commit_cloned(c->to);
        hold_replied(c->to, false);
        commit_when_idle(c->to);
        close_notice_stored(&c->to->notice, call, c->to->node, e->reply);
        attr_changed(m, c->to->node, e->reply, ATTR_REPLACED);
        c->to->cloned = c->result;
        c->to->cloned.version = e->reply->attr.version;
        call_reply_write(call, c->result.size - c->offset);
    }
    park_check(m); /* a removal may wait for it */
}

static void copy_send(struct copy_call *c, const struct clone_source *from)
{
    struct handle *to = c->to;
    if (!c->offset && !to->node->has_hold && hold_suits(to->m, to->flags))
        hold_begin(to, net_client_hold_begin(to->m->client));
    struct kv_request q = {.op = KV_PUT,
                           .key2 = key_bytes_of(&from->key),
                           .clone = from->clone,
                           .fs_snapshot = from->snapshot,
                           .mode = dirty_mode(to, &c->call),
                           .uid = to->dirty.uid,
                           .gid = to->dirty.gid,
                           .hold = to->hold.number,
                           .flags = KV_CLONE | KV_UNCLOSED};
    if (c->result.size < from->size) {
        q.flags |= KV_TRUNCATE;
        q.new_size = c->result.size;
    }
    if (c->offset) {
        q.flags |= KV_IF_VERSION;
        q.version = to->cloned.version;
    } else if (to->pending.buffer.fresh || !to->pending.buffer.whole) {
        q.flags |= KV_IF_EMPTY;
    }
    if (c->call.clears_suid)
        q.flags |= KV_CLEAR_SUID;
    if (handle_has_pending(to)) /* The clone carries the buffered truncation or creation. */
        c->call.stamp = MIN(c->call.stamp, to->pending.stamp);
    c->call.bypasses_buffer = true;
    call_ask_node(&c->call, to->node, &q, copied);
}

void fs_copy(fuse_req_t req, const struct virtual_tree *tree, fuse_ino_t in, struct fuse_file_info *fi_in,
             struct fuse_file_info *fi_out, off_t offset, size_t len)
{
    struct clone_source from;
    struct handle *to = handle_of(fi_out);
    if (!source_of(req, tree, in, fi_in, &from) || !to || !can_clone(&from, to)) {
        fuse_reply_err(req, EOPNOTSUPP);
        return;
    }
    struct copy_call *c = call_begin(to->m, req, "copy", sizeof *c);
    c->to = handle_ref(to);
    c->call.release = copy_release;
    c->call.changes = true;
    c->call.opened = to->opened;
    call_node(&c->call, to->node);
    c->offset = (uint64_t)offset;
    c->result =
        (struct cloned_prefix){.source = from.clone, .size = MIN(c->offset + MIN(len, CALL_BYTES_MAX), from.size)};
    if (is_next_prefix(c, &from, c->result.size))
        copy_send(c, &from);
    else
        call_reply_errno(&c->call, EOPNOTSUPP);
}
