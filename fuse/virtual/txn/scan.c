#include "fuse/virtual/txn/scan.h"

#include "fuse/core/call/caller_view.h"
#include "fuse/core/call/root.h"
#include "fuse/core/inode/tree.h"
#include "fuse/virtual/txn/request.h"

struct scan_call {
    struct call call;
    struct buf copy; /* `order` and `request` borrow from it. */
    struct scan_order order;
    struct scan_request request;
    struct identity caller;
    struct buf hidden;
};

static struct scan_call *scan_of(struct call *call) { return CONTAINER_OF(call, scan_call, call); }

static void scan_release(struct call *call)
{
    struct scan_call *c = scan_of(call);
    buf_release(&c->copy);
    buf_release(&c->hidden);
    identity_release(&c->caller);
}

static void reply(struct call *call, int number, struct bytes body)
{
    struct buf out = {0};
    buf_put_le32(&out, (uint32_t)call_errno(call->m, number));
    buf_put(&out, body);
    call_reply_data(call, buf_bytes(&out));
    buf_release(&out);
}

static void refuse(struct call *call, int number, const char *sentence) { reply(call, number, bytes_str(sentence)); }

static void replied(struct call *call, const struct client_effect *e)
{
    if (e->err == RGKV_CANCELLED)
        call_reply_err(call, e->err, e->why);
    else if (e->err)
        refuse(call, rgkv_err_errno(e->err), txn_error_sentence(e->err, 0, e->why));
    else
        reply(call, 0, e->reply->data);
}

static void send_scan(struct call *call)
{
    struct scan_call *c = scan_of(call);
    struct buf room = {0}, data = {0};
    struct key top;
    if (tree_key(call->node, &top)) {
        refuse(call, ENOENT, "the directory of this mount is gone");
        return;
    }
    const struct bytes key = txn_key_in(key_bytes_of(&top), c->order.path, &room);
    c->request.caller = txn_caller_of(call->m, &c->caller, key_bytes_of(&top));
    c->request.applies_acls = call->m->options->acl;
    c->request.hidden = buf_bytes(&c->hidden);
    scan_request_put(&data, &c->request);
    call_ask(call, &(struct kv_request){.op = KV_SCAN, .shard = c->order.shard, .key = key, .data = buf_bytes(&data)},
             replied);
    buf_release(&room);
    buf_release(&data);
}

/* Collects the paths below the scanned directory that are hidden from the caller, because another mount covers them. */
static void collect_hidden(struct scan_call *c, const struct mount_view *view)
{
    const struct bytes top = c->order.path;
    struct bytes rules = buf_bytes(&view->rules);
    for (struct bytes path; mount_view_next_hidden(&rules, &path);) {
        if (top.len && !(path.len > top.len && bytes_starts(path, top) && path.data[top.len] == '/'))
            continue;
        buf_put(&c->hidden, bytes_from(path, top.len ? top.len + 1 : 0));
        buf_put_u8(&c->hidden, '\0');
    }
}

static void check_view(struct call *call, enum rgkv_err err, const char *why)
{
    struct scan_call *c = scan_of(call);
    struct mount_view view = {0};
    if (err) {
        call_reply_err(call, err, why);
        return;
    }
    err = caller_view_read_rooted(call, check_view, &view, &why);
    if (err == RGKV_PENDING)
        return;
    const bool is_hidden = mount_view_access(&view, c->order.path) == VIEW_HIDDEN;
    collect_hidden(c, &view);
    mount_view_release(&view);
    if (err || is_hidden)
        refuse(call, EACCES, err ? why : "the caller does not see this path below the mount point");
    else if (c->order.op == KV_SNAPSHOT_LEASE)
        call_ask(call, &(struct kv_request){.op = c->order.op, .shard = c->order.shard, .data = c->order.data},
                 replied);
    else if (txn_checks_modes(call->m, &c->caller) && inode_is_top(call->node))
        root_refresh(call, send_scan);
    else
        send_scan(call);
}

static void check_caller(struct scan_call *c)
{
    struct call *call = &c->call;
    const struct mount *m = call->m;
    const struct ctrl_view *view = client_view(net_client_engine(m->client));
    struct buf sentence = {0};
    if (c->caller.uid == (uid_t)-1) {
        refuse(call, EACCES, "the mount cannot see the caller in /proc, so it cannot check permissions");
    } else if (txn_checks_modes(m, &c->caller) && c->caller.groups.len > TXN_GROUPS_MAX * sizeof(uint32_t)) {
        refuse(call, E2BIG, "the caller is in too many groups");
    } else if (m->options->snapshot[0]) {
        refuse(call, ENOTSUP, "this mount shows a snapshot: read its files with ordinary tools");
    } else if (!view) {
        refuse(call, EHOSTDOWN, "the mount has not reached the cluster yet");
    } else if (view->format < FORMAT_KEYS) {
        buf_printf(&sentence, SCAN_NEEDS_UPGRADE);
        reply(call, ENOTSUP, buf_bytes(&sentence));
    } else {
        check_view(call, RGKV_OK, NULL);
    }
    buf_release(&sentence);
}

void scan_run(fuse_req_t req, struct bytes order, const struct identity *caller, size_t size)
{
    struct mount *m = fuse_req_userdata(req);
    struct scan_call *c = call_begin(m, req, "scan", sizeof *c);
    c->call.release = scan_release;
    call_node(&c->call, m->inodes.root);
    buf_put(&c->copy, order);
    c->caller = *caller;
    c->caller.groups = (struct buf){0};
    buf_put(&c->caller.groups, buf_bytes(&caller->groups));
    if (size < SCAN_REPLY_HEAD_BYTES + SCAN_PAGE_BYTES_MIN || !scan_order_parse(buf_bytes(&c->copy), &c->order) ||
        (c->order.op == KV_SCAN && !scan_request_parse(c->order.data, &c->request))) {
        call_reply_errno(&c->call, EINVAL);
        return;
    }
    c->request.bytes_max = (uint32_t)MIN(c->request.bytes_max, size - SCAN_REPLY_HEAD_BYTES);
    check_caller(c);
}
