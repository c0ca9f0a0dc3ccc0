#include "fuse/virtual/control/control.h"

#include "fuse/core/call/xattr_reply.h"
#include "fuse/virtual/control/container.h"
#include "fuse/virtual/control/invite_file.h"

#define SIZE_US 200000u

/* ---- attributes ---- */

/* -o ctrl=ro leaves only what everybody may read. */
static mode_t mode_of(const struct mount *m, const struct control_row *r)
{
    if (m->options->control == CONTROL_RW)
        return r->mode;
    return r->mode & S_IROTH ? r->mode & ~(mode_t)0222 : 0;
}

static void stat_of(const struct mount *m, uint64_t id, struct stat *ret_st)
{
    const struct control_row *r = control_row(id);
    struct buf text = {0};
    struct timespec started = {.tv_sec = m->started_ns / 1000000000, .tv_nsec = m->started_ns % 1000000000};
    *ret_st = (struct stat){.st_nlink = 1, .st_atim = started, .st_mtim = started, .st_ctim = started};
    ret_st->st_ino = control_id(r->kind, control_number(id));
    ret_st->st_uid = m->uid;
    ret_st->st_gid = m->gid;
    ret_st->st_mode = (r->directory ? S_IFDIR : S_IFREG) | mode_of(m, r);
    ret_st->st_size = control_local_text(m, r->kind, &text) ? (off_t)text.len : 0;
    if (r->kind == CONTROL_INVITE && invites_key_bytes(m))
        ret_st->st_size = (off_t)invites_key_bytes(m);
    ret_st->st_blksize = 4096;
    buf_release(&text);
}

struct size_call {
    struct call call;
    uint64_t id;
};

static void reply_now(fuse_req_t req, uint64_t id)
{
    struct stat st;
    stat_of(fuse_req_userdata(req), id, &st);
    fuse_reply_attr(req, &st, 0);
}

static void size_done(struct call *call, const struct client_effect *e)
{
    struct mount *m = call->m;
    uint64_t id = ((struct size_call *)call)->id;
    struct buf own = {0};
    struct stat st;
    if (e->err == RGKV_CANCELLED) {
        call_reply_err(call, e->err, e->why);
        return;
    }
    if (control_row(id)->kind == CONTROL_METRICS)
        control_print_metrics(m, !e->err, &own);
    stat_of(m, id, &st);
    if (!e->err)
        control_put_paths(m, e->text, &own);
    st.st_size = (off_t)own.len;
    fuse_reply_attr(call->req, &st, 0);
    buf_release(&own);
    call_end(call);
}

/* The cluster knows the text: asked only while somebody answers, and not for long, since programs call stat(2) on everything. */
static bool size_is_elsewhere(const struct mount *m, uint64_t id)
{
    const struct control_row *r = control_row(id);
    struct client_stats s;
    client_stats(net_client_engine(m->client), &s);
    struct buf text = {0};
    bool here = r->local || r->directory || r->kind == CONTROL_LOCKS || r->kind == CONTROL_VOLUMES ||
                r->kind == CONTROL_DAMAGED || r->parent == CONTROL_JSON || control_local_text(m, r->kind, &text);
    buf_release(&text);
    return !here && mode_of(m, r) & 0400 && s.controller_reached;
}

static void control_getattr(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
    struct mount *m = fuse_req_userdata(req);
    if (!size_is_elsewhere(m, ino)) {
        reply_now(req, ino);
        return;
    }
    struct size_call *c = call_begin(m, req, "ctrl-getattr", sizeof *c);
    struct client_request q = control_question(ino);
    control_allow_directories(m, m->uid, &q); /* The size is that of the longest text. */
    c->id = ino;
    call_ask_within(&c->call, &q, SIZE_US, size_done);
}

static void control_setattr(fuse_req_t req, fuse_ino_t ino, struct stat *attr, int to_set, struct fuse_file_info *fi)
{
    int refused = FUSE_SET_ATTR_MODE | FUSE_SET_ATTR_UID | FUSE_SET_ATTR_GID | FUSE_SET_ATTR_ATIME | FUSE_SET_ATTR_MTIME;
    struct mount *m = fuse_req_userdata(req);
    if (to_set & refused) {
        fuse_reply_err(req, EPERM);
        return;
    }
    if (m->options->control != CONTROL_RW) {
        fuse_reply_err(req, EROFS);
        return;
    }
    bool clears = control_row(ino)->kind == CONTROL_ERROR && to_set & FUSE_SET_ATTR_SIZE && !attr->st_size;
    if (clears && container_confines(req)) {
        fuse_reply_err(req, EPERM);
        return;
    }
    if (clears)
        errlog_clear(&m->errors);
    reply_now(req, ino); /* truncation: `echo >` */
}

/* ---- names ---- */

struct lookup_call {
    struct call call;
    uint64_t id;
};

/* The kernel keeps the fixed names: it holds a directory while a name is made in it, and a first lookup beside that would wait with it,
 * the one of `.ctrl`, too. */
#define NAME_KEPT_S (365.0 * 86400)

static void reply_entry(fuse_req_t req, uint64_t id)
{
    struct fuse_entry_param e = {.ino = id, .generation = 1, .entry_timeout = control_row(id)->name ? NAME_KEPT_S : 0};
    const struct mount *m = fuse_req_userdata(req);
    if (control_is_txn(id))
        e = (struct fuse_entry_param){.ino = control_txn_id(m->stats.kernel_requests), .generation = 1};
    stat_of(m, id, &e.attr);
    fuse_reply_entry(req, &e);
}

static bool exists_in(const struct ctrl_view *v, uint64_t id)
{
    uint64_t number = control_number(id);
    if (control_row(id)->kind == CONTROL_CONFIG_N)
        return number <= v->config_num;
    return number == 0 || ctrl_view_group(v, number) != NULL;
}

static void lookup_done(struct call *call, const struct client_effect *e)
{
    struct lookup_call *c = (struct lookup_call *)call;
    if (e->err || !e->view)
        call_reply_err(call, e->err ? e->err : RGKV_PROTOCOL, e->why);
    else if (!exists_in(e->view, c->id))
        call_reply_errno(call, ENOENT);
    else {
        reply_entry(call->req, c->id);
        call_end(call);
    }
}

/* Only what the cached view does not have is asked for: numbers and groups seldom go away. */
static void lookup_numbered(fuse_req_t req, uint64_t id)
{
    struct mount *m = fuse_req_userdata(req);
    const struct ctrl_view *v = client_view(net_client_engine(m->client));
    if (v && exists_in(v, id)) {
        reply_entry(req, id);
        return;
    }
    struct lookup_call *c = call_begin(m, req, "lookup", sizeof *c);
    c->id = id;
    call_ask_any(&c->call, &(struct client_request){.kind = CLIENT_VIEW}, lookup_done);
}

static void lookup(fuse_req_t req, uint64_t id)
{
    const struct mount *m = fuse_req_userdata(req);
    if (!id || m->options->control == CONTROL_NONE) /* open_by_handle_at(2) also begins with a lookup */
        fuse_reply_err(req, ENOENT);
    else if (control_row(id)->name)
        reply_entry(req, id);
    else
        lookup_numbered(req, id);
}

static void control_lookup_entrance(fuse_req_t req) { lookup(req, CONTROL_TOP_ID); }
static void control_lookup(fuse_req_t req, fuse_ino_t dir, const char *name) { lookup(req, control_child(dir, name)); }

/* ---- listings ---- */

struct control_dir {
    uint64_t id, fh;
    unsigned n;
    uint64_t *children;
};

struct opendir_call {
    struct call call;
    uint64_t id;
    struct fuse_file_info fi;
};

static void dir_free(void *dir)
{
    struct control_dir *d = dir;
    fh_free(d->fh);
    mem_free(d->children);
    mem_free(d);
}

static void dir_add(struct control_dir *d, uint64_t id)
{
    d->children = mem_realloc(d->children, (d->n + 1) * sizeof *d->children);
    d->children[d->n++] = id;
}

static struct control_dir *dir_new(uint64_t id)
{
    struct control_dir *d = mem_zalloc(sizeof *d);
    uint64_t child;
    d->id = id;
    d->fh = fh_new(FH_CONTROL_DIR, d);
    for (unsigned i = 0; (child = control_fixed_child(id, i)); i++)
        dir_add(d, child);
    return d;
}

static void dir_add_numbered(struct control_dir *d, const struct ctrl_view *v)
{
    if (control_row(d->id)->kind == CONTROL_CONFIGS) {
        for (uint64_t n = 0; n <= v->config_num; n++)
            dir_add(d, control_id(CONTROL_CONFIG_N, n));
        return;
    }
    dir_add(d, control_id(CONTROL_GROUP, 0));
    for (unsigned i = 0; i < v->n_groups; i++)
        if (v->groups[i].gid <= CONTROL_NUMBER_MAX)
            dir_add(d, control_id(CONTROL_GROUP, v->groups[i].gid));
}

/* `v` is NULL for a directory with fixed names. */
static void reply_dir(struct opendir_call *c, const struct ctrl_view *v)
{
    struct control_dir *d = dir_new(c->id);
    if (v)
        dir_add_numbered(d, v);
    c->fi.fh = d->fh;
    if (!call_reply_open(&c->call, &c->fi))
        dir_free(d);
}

static void opendir_done(struct call *call, const struct client_effect *e)
{
    if (e->err || !e->view)
        call_reply_err(call, e->err ? e->err : RGKV_PROTOCOL, e->why);
    else
        reply_dir((struct opendir_call *)call, e->view);
}

static void control_opendir(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
    enum control_kind kind = control_row(ino)->kind;
    struct opendir_call *c = call_begin(fuse_req_userdata(req), req, "opendir", sizeof *c);
    c->id = ino;
    c->fi = *fi;
    if (kind == CONTROL_CONFIGS || kind == CONTROL_GROUPS)
        call_ask_any(&c->call, &(struct client_request){.kind = CLIENT_VIEW}, opendir_done);
    else
        reply_dir(c, NULL);
}

static size_t put_child(fuse_req_t req, const struct control_dir *d, uint64_t i, char *at, size_t room)
{
    char name[32] = ".";
    struct stat st = {.st_mode = S_IFDIR, .st_ino = d->id};
    if (i == 1)
        name[1] = '.';
    if (i >= 2) {
        uint64_t id = d->children[i - 2];
        control_print_name(id, name);
        st = (struct stat){.st_mode = control_row(id)->directory ? S_IFDIR : S_IFREG, .st_ino = id};
    }
    return virtual_add_direntry(req, at, room, name, &st, (off_t)(i + 1));
}

static void control_readdir(fuse_req_t req, fuse_ino_t ino, size_t size, off_t off, struct fuse_file_info *fi)
{
    const struct control_dir *d = fh_object(fi->fh);
    char *page = mem_alloc(size);
    size_t used = 0;
    for (uint64_t i = (uint64_t)off; i < d->n + 2u; i++) {
        size_t bytes = put_child(req, d, i, page + used, size - used);
        if (bytes > size - used)
            break;
        used += bytes;
    }
    fuse_reply_buf(req, page, used);
    mem_free(page);
}

static void control_releasedir(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
    fuse_reply_err(req, 0);
    dir_free(fh_object(fi->fh));
}

static void child_archive(struct archive *a, uint64_t *id) { ARCHIVE_NUMBER(a, 1, *id); }

static void control_dir_archive(struct archive *a, struct mount *m, void *dir)
{
    struct control_dir *d = dir ? dir : mem_zalloc(sizeof *d);
    if (!dir)
        d->fh = fh_new(FH_CONTROL_DIR, d);
    ARCHIVE_NUMBER(a, 1, d->id);
    ARCHIVE_VECTOR(a, 2, child_archive, d->children, d->n);
}

/* ---- the tree ---- */

static void forget(struct mount *m, uint64_t id, uint64_t lookups) { m->control_forgotten = true; }

static void list_no_xattrs(fuse_req_t req, fuse_ino_t id, size_t size)
{
    if (size)
        fuse_reply_buf(req, NULL, 0);
    else
        fuse_reply_xattr(req, 0);
}

FIXED_REPLY(refuse_getxattr, xattr_is_of_no_file(name) ? EOPNOTSUPP : ENODATA, const char *name, size_t size)
FIXED_REPLY(refuse_setxattr, EOPNOTSUPP, const char *name, const char *value, size_t size, int flags)
FIXED_REPLY(refuse_removexattr, ENODATA, const char *name)
FIXED_REPLY(refuse_seek, EINVAL, off_t off, int whence, struct fuse_file_info *fi)

const struct virtual_tree control_tree = {
    .has = control_is,
    .ops.lookup = control_lookup,
    .ops.getattr = control_getattr,
    .ops.setattr = control_setattr,
    .ops.open = control_open,
    .ops.read = control_read,
    .ops.write = control_write,
    .ops.release = control_release,
    .ops.opendir = control_opendir,
    .ops.readdir = control_readdir,
    .ops.releasedir = control_releasedir,
    .ops.setxattr = refuse_setxattr,
    .ops.getxattr = refuse_getxattr,
    .ops.listxattr = list_no_xattrs,
    .ops.removexattr = refuse_removexattr,
    .ops.poll = control_poll,
    .ops.lseek = refuse_seek,
    .lock = control_lock,
    .refusal = EPERM,
    .entrance = {INODE_ROOT, CONTROL_DIR, control_lookup_entrance},
    .forget = forget,
    .repeats_reads = true,
    .file = {FH_CONTROL_FILE, control_file_archive, control_file_release},
    .dir = {FH_CONTROL_DIR, control_dir_archive, dir_free},
    .release = invites_release,
};
