/* open_by_handle_at(2), as NFS servers use it, opens a file by its number after the kernel has forgotten it, also after
 * a remount. The kernel then looks up "." in a node that the mount may not know, and ".." in each directory up to the
 * root.
 *
 * The store finds everything below a directory by its number. A file at the root has no row for that, so the mount
 * searches the listing of its shard. */
#include "fuse/shared/open/attr.h"
#include "fuse/shared/ops/ops.h"

struct handle_call {
    struct call call;
    uint64_t ino;
    struct buf after; /* the last name of the page before */
};

static void release(struct call *call) { buf_release(&((struct handle_call *)call)->after); }

static void reply(struct call *call, struct inode *n, const struct kv_attr *a)
{
    struct stat st;
    attr_seen(call->m, n, a);
    attr_seen_by(call->m, n, a, n->id, &st);
    call_reply_entry(call, n, n->id, &st);
}

static void found(struct call *call, const struct kv_attr *a)
{
    reply(call, inode_by_number(&call->m->inodes, a->ino, a->type), a);
}

/* ---- at the root ---- */

static void search_listing(struct handle_call *c);

static void listed(struct call *call, const struct client_effect *e)
{
    struct handle_call *c = (struct handle_call *)call;
    struct reader page = reader_of(e->err ? BYTES_EMPTY : e->reply->data);
    struct kv_dirent d;
    char name[KEY_COMPONENT_BYTES_MAX + 1];
    buf_clear(&c->after);
    while (kv_dirent_next(&page, &d)) {
        if (d.attr.ino == c->ino) {
            snprintf(name, sizeof name, "%.*s", (int)d.name.len, (const char *)d.name.data);
            reply(call, inode_lookup(&call->m->inodes, call->m->inodes.root, name, c->ino, d.attr.type), &d.attr);
            return;
        }
        buf_set(&c->after, d.name);
    }
    if (e->err)
        call_reply_err(call, e->err, e->why);
    else if (e->reply->more && c->after.len)
        search_listing(c);
    else
        call_reply_errno(call, ESTALE);
}

static void search_listing(struct handle_call *c)
{
    call_ask(&c->call,
             &(struct kv_request){.op = KV_LIST,
                                  .shard = kv_ino_shard(c->ino, c->call.m->nshards),
                                  .list_after = buf_bytes(&c->after)},
             listed);
}

/* ---- "." and ".." ---- */

static void self_found(struct call *call, const struct client_effect *e)
{
    if (!e->err)
        found(call, &e->reply->attr);
    else if (e->err == RGKV_NOT_FOUND && inode_is_top(call->m->inodes.root))
        search_listing((struct handle_call *)call);
    else
        call_reply_err(call, e->err == RGKV_NOT_FOUND ? RGKV_STALE : e->err, e->why);
}

static void above_found(struct call *call, const struct client_effect *e)
{
    struct inode *root = call->m->inodes.root;
    if (e->err == RGKV_IS_DIR || (!e->err && e->reply->attr.ino == root->ino)) {
        struct stat st;
        attr_stat(call->m, &root->last, root, &st);
        root->lookups++;
        call_reply_entry(call, root, INODE_ROOT, &st);
    } else if (e->err)
        call_reply_err(call, e->err == RGKV_NOT_FOUND ? RGKV_STALE : e->err, e->why);
    else
        found(call, &e->reply->attr);
}

/* A number may be that of any file in the cluster, so the store checks that the file is below the prefix. */
static uint64_t visible_directory(const struct call *call)
{
    const struct inode *root = call->m->inodes.root;
    return inode_is_top(root) ? 0 : root->ino;
}

void fs_lookup_handle(fuse_req_t req, fuse_ino_t ino, bool above)
{
    struct handle_call *c = call_begin(mount_of(req), req, "lookup", sizeof *c);
    const struct inode *n = inode_find(&c->call.m->inodes, ino);
    char number[24];
    c->call.release = release;
    c->ino = n ? n->ino : ino;
    bool shows_snapshot = c->call.m->options->snapshot[0]; /* A number would open the current file instead. */
    if (shows_snapshot || c->ino < INODE_STORED_MIN) {
        call_reply_errno(&c->call, ESTALE);
        return;
    }
    struct bytes key =
        bytes_of(number, (size_t)snprintf(number, sizeof number, "/%016llx", (unsigned long long)c->ino));
    call_path(&c->call, key);
    struct kv_request q = {.op = KV_STAT, .flags = above ? KV_PARENT : 0, .key = key};
    q.within = visible_directory(&c->call);
    call_ask(&c->call, &q, above ? above_found : self_found);
}
