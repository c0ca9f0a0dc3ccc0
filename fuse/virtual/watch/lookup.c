/* A name may end in a position, and so may the name of a file. The store decides between the two readings:
 *
 *     1. NAME@5 is a directory        paths may lead through it; if it is opened, the second walk begins at 2
 *     2. NAME exists                  its watch from revision 5
 *     3. NAME@5 exists                its watch from now
 *
 * So nobody can divert the watch of NAME by making a file NAME@5. */
#include "fuse/virtual/watch/lookup.h"

#include "fuse/core/call/privacy.h"
#include "fuse/core/call/root.h"
#include "fuse/virtual/watch/reader.h"

struct watch_nodes *watch_nodes_of(struct mount *m)
{
    if (!m->watch_nodes)
        m->watch_nodes = mem_zalloc(sizeof *m->watch_nodes);
    return m->watch_nodes;
}

struct watch_node *watch_node_of(fuse_req_t req, fuse_ino_t id)
{
    struct watch_node *n = watch_node_by_id(watch_nodes_of(fuse_req_userdata(req)), id);
    if (!n)
        fuse_reply_err(req, ESTALE);
    return n;
}

void watch_forget(struct mount *m, uint64_t id, uint64_t lookups)
{
    struct watch_node *n = watch_node_by_id(watch_nodes_of(m), id);
    if (n)
        watch_node_forget(m->watch_nodes, n, lookups);
}

/* ---- attributes ---- */

/* The watch of a directory shows its names and what happens to them, so it needs both rights. */
static mode_t mode_of(const struct watch_node *n)
{
    mode_t mode = n->target.attr.mode;
    if (!n->is_file)
        return S_IFDIR | (mode & 0555);
    return S_IFREG | (mode & 0444 & (n->target.attr.type == KV_DIR ? mode << 2 : 0444));
}

static struct stat stat_of(const struct mount *m, const struct watch_node *n)
{
    struct timespec started = {.tv_sec = m->started_ns / 1000000000, .tv_nsec = m->started_ns % 1000000000};
    return (struct stat){.st_ino = n->id,
                         .st_mode = mode_of(n),
                         .st_nlink = 1,
                         .st_uid = n->target.attr.uid,
                         .st_gid = n->target.attr.gid,
                         .st_blksize = 4096,
                         .st_atim = started,
                         .st_mtim = started,
                         .st_ctim = started};
}

struct getattr_call {
    struct call call;
    uint64_t id;
};

/* `a` is NULL for the attributes of the last lookup. */
static void reply_attr(struct getattr_call *c, const struct kv_attr *a)
{
    struct watch_node *n = watch_node_by_id(c->call.m->watch_nodes, c->id);
    if (!n || (a && n->target.path.len && a->ino != n->target.attr.ino)) {
        call_reply_errno(&c->call, ESTALE);
        return;
    }
    if (a) {
        n->target.attr.mode = a->mode;
        n->target.attr.uid = a->uid;
        n->target.attr.gid = a->gid;
    }
    struct stat st = stat_of(c->call.m, n);
    fuse_reply_attr(c->call.req, &st, 0);
    call_end(&c->call);
}

static void root_found(struct call *call) { reply_attr((struct getattr_call *)call, &call->m->inodes.root->last); }

static void dir_found(struct call *call, const struct client_effect *e)
{
    if (e->err == RGKV_NOT_FOUND || e->err == RGKV_NOT_DIR)
        call_reply_errno(call, ESTALE);
    else if (e->err)
        call_reply_err(call, e->err, e->why);
    else
        reply_attr((struct getattr_call *)call, &e->reply->attr);
}

/* The kernel checks each lookup in a directory by this reply, and a program may have held the directory for long. So
 * the store is read anew. The lines of a file are checked one by one, and its fstat(2) must work in an outage. */
void watch_getattr(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    const struct watch_node *n = watch_node_of(req, id);
    if (!n)
        return;
    struct getattr_call *c = call_begin(fuse_req_userdata(req), req, "getattr", sizeof *c);
    c->id = id;
    watch_note_path(&c->call, bytes_str(n->path));
    if (n->is_file)
        reply_attr(c, NULL);
    else if (!n->target.path.len)
        root_refresh(&c->call, root_found);
    else
        call_ask(&c->call, &(struct kv_request){.op = KV_STAT, .key = buf_bytes(&n->target.key)}, dir_found);
}

/* ---- names ---- */

struct lookup_call {
    struct call call;
    uint64_t parent;
    struct watch_target dir;
    struct buf typed;               /* The path below .ctrl/watch, with a NUL. */
    struct bytes name;              /* Its last component. */
    struct bytes bare;              /* That name without its position. */
    struct watch_position position; /* WATCH_FROM_NOW: the name has none. */
    bool wants_file;
    struct kv_attr literal; /* Of the file that has the whole name. Type 0: there is none. */
};

static void lookup_release(struct call *call)
{
    struct lookup_call *c = (struct lookup_call *)call;
    watch_target_release(&c->dir);
    buf_release(&c->typed);
}

static void put_joined(struct bytes dir, struct bytes name, struct buf *out)
{
    buf_put(out, dir);
    if (dir.len)
        buf_put_u8(out, '/');
    buf_put(out, name);
}

static struct lookup_call *begin(fuse_req_t req, const char *dir, const char *name)
{
    struct mount *m = fuse_req_userdata(req);
    struct lookup_call *c = call_begin(m, req, "lookup", sizeof *c);
    c->call.release = lookup_release;
    put_joined(bytes_str(dir), bytes_str(name), &c->typed);
    const char *typed = buf_string(&c->typed);
    c->name = bytes_str(typed + strlen(typed) - strlen(name));
    c->wants_file = watch_retry_wants_file(call_thread(&c->call), typed, c->call.started_us);
    watch_note_path(&c->call, bytes_str(typed));
    return c;
}

/* Takes the target. */
static void reply(struct lookup_call *c, struct watch_target target, struct watch_position position)
{
    struct mount *m = c->call.m;
    bool is_file = c->wants_file || target.attr.type != KV_DIR || position.from != WATCH_FROM_NOW;
    struct watch_node *n = watch_node_by_path(watch_nodes_of(m), (const char *)c->typed.data, is_file);
    if (!n || (!is_file && n->target.attr.ino != target.attr.ino)) /* A held directory must not become another one. */
        n = watch_node_new(m->watch_nodes, 0, (const char *)c->typed.data, is_file);
    watch_target_release(&n->target);
    n->target = target;
    n->position = position;
    n->lookups++;
    struct fuse_entry_param e = {.ino = n->id, .generation = m->generation, .attr = stat_of(m, n)};
    if (fuse_reply_entry(c->call.req, &e) == -ENOENT) /* The caller is gone, and the kernel counts no lookup. */
        watch_node_forget(m->watch_nodes, n, 1);
    call_end(&c->call);
}

static void reply_child(struct lookup_call *c, struct bytes name, const struct kv_attr *a, struct watch_position p)
{
    struct watch_target child = {.attr = *a, .parent = c->dir.attr.ino};
    uint8_t room[KEY_NUMBER_BYTES];
    if (privacy_guards(c->call.m, a) && privacy_refuses(&c->call, NULL))
        return;
    put_joined(buf_bytes(&c->dir.path), name, &child.path);
    if (a->indexed)
        buf_put(&child.key, key_for_ino(a->ino, room));
    else
        put_joined(buf_bytes(&c->dir.key), name, &child.key);
    reply(c, child, p);
}

static void reply_literal(struct lookup_call *c)
{
    if (c->literal.type)
        reply_child(c, c->name, &c->literal, (struct watch_position){0});
    else
        call_reply_errno(&c->call, ENOENT);
}

/* A name that no file can have is not found. */
static void stat_child(struct lookup_call *c, struct bytes name, call_done *done)
{
    struct buf key = {0};
    put_joined(buf_bytes(&c->dir.key), name, &key);
    if (kv_key_check(buf_bytes(&key)))
        done(&c->call, &(struct client_effect){.kind = CLIENT_DONE, .err = RGKV_NOT_FOUND});
    else
        call_ask(&c->call, &(struct kv_request){.op = KV_STAT, .key = buf_bytes(&key)}, done);
    buf_release(&key);
}

/* The kernel repeats the lookup of a name that it knew, and that must not take a second timeout. */
static void reply_failure(struct lookup_call *c, const struct client_effect *e)
{
    struct attempt a = {RETRY_LOOKUP_FAILED, call_thread(&c->call), c->parent, (const char *)c->name.data};
    if (rgkv_err_errno(e->err) == EHOSTDOWN || rgkv_err_errno(e->err) == ETIMEDOUT)
        retry_begin(a, mount_now_us(c->call.m))->err = e->err;
    call_reply_err(&c->call, e->err, e->why);
}

static void bare_found(struct call *call, const struct client_effect *e)
{
    struct lookup_call *c = (struct lookup_call *)call;
    if (e->err == RGKV_NOT_FOUND)
        reply_literal(c);
    else if (e->err)
        reply_failure(c, e);
    else
        reply_child(c, c->bare, &e->reply->attr, c->position);
}

static void literal_found(struct call *call, const struct client_effect *e)
{
    struct lookup_call *c = (struct lookup_call *)call;
    if (!e->err)
        c->literal = e->reply->attr;
    if (e->err && e->err != RGKV_NOT_FOUND)
        reply_failure(c, e);
    else if ((c->literal.type == KV_DIR && !c->wants_file) || !watch_position_split(c->name, &c->bare, &c->position))
        reply_literal(c);
    else if (c->bare.len)
        stat_child(c, c->bare, bare_found);
    else
        reply(c, watch_target_copy(&c->dir), c->position);
}

void watch_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    const struct watch_node *dir = watch_node_of(req, parent);
    if (!dir)
        return;
    if (!strcmp(name, ".") || !strcmp(name, "..")) { /* open_by_handle_at(2) seeks a forgotten node. */
        fuse_reply_err(req, ESTALE);
        return;
    }
    struct lookup_call *c = begin(req, dir->path, name);
    c->dir = watch_target_copy(&dir->target);
    c->parent = parent;
    enum rgkv_err again = retry_take_failure(call_thread(&c->call), parent, name, c->call.started_us);
    if (again)
        call_reply_errno(&c->call, rgkv_err_errno(again));
    else
        stat_child(c, c->name, literal_found);
}

/* The walk to this name has just refreshed the attributes of the mount's root. */
void watch_lookup_entrance(fuse_req_t req)
{
    struct lookup_call *c = begin(req, "", "");
    const struct inode *root = c->call.m->inodes.root;
    struct watch_target target = {.attr = root->last};
    struct key key;
    if (c->call.m->options->control == CONTROL_NONE || tree_key(root, &key)) {
        call_reply_errno(&c->call, ENOENT);
        return;
    }
    target.attr.type = KV_DIR;
    target.attr.ino = watch_root_of(c->call.m);
    buf_printf(&target.key, "%s", key.text);
    reply(c, target, (struct watch_position){0});
}
