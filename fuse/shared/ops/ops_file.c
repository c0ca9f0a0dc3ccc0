#include <fcntl.h>

#include "fuse/core/inode/creation.h"
#include "fuse/shared/kernel/timeouts.h"
#include "fuse/shared/open/attr.h"
#include "fuse/shared/lock/refresh.h"
#include "fuse/shared/open/handle.h"
#include "fuse/shared/open/kept_pages.h"
#include "fuse/shared/ops/ops.h"
#include "fuse/shared/open/orphan.h"
#include "fuse/shared/open/race.h"
#include "fuse/shared/open/refused_pages.h"
#include "fuse/core/call/later.h"
#include "fuse/shared/open/replaced.h"
#include "fuse/shared/open/commit_timer.h"
#include "fuse/shared/open/margins.h"
#include "fuse/shared/open/shown.h"
#include "fuse/shared/open/siblings.h"
#include "fuse/shared/open/unfinished.h"

static bool opens_for_read(int flags) { return (flags & O_ACCMODE) != O_WRONLY; }

/* ---- open ---- */

struct open_call {
    struct call call;              /* node: the file; of create: the directory */
    struct fuse_file_info fi;
    bool probed;                   /* it has asked for the margin */
    uint64_t hold;                 /* number of the hold that a stored creation opens, until its handle takes it */
    uint32_t mode, shard;          /* create */
    uint32_t asked_mode;           /* create: before the umask */
    char name[KEY_COMPONENT_BYTES_MAX + 1]; /* create */
};

/* The kernel did not take the answer: it will not release the handle, and nothing that was buffered by the open alone counts. */
static void forget_handle(struct handle *h)
{
    h->commit.failed = RGKV_CANCELLED;
    commit_and_release(h);
}

/* True if the file's reads and writes go through the kernel's pages, and not by direct I/O.
 *
 * A file that is only appended to always gets direct I/O. The page cache would split a write at the end of a page, and
 * another mount's append could then come between the pieces.
 *
 * The NFS server of Linux 6.1 and 6.12 passes a write as a vector of single pages, and direct I/O makes one request of
 * each page. The page cache merges them, and still sends exactly the written bytes before the write returns. A file
 * that may also be read keeps direct I/O, because the server would read cached pages without asking the mount. */
static bool uses_pages(const struct options *o, int flags)
{
    if ((flags & (O_ACCMODE | O_APPEND)) == (O_WRONLY | O_APPEND))
        return false;
    return o->cache_s > 0 || (o->nfs && (flags & (O_ACCMODE | O_DIRECT)) == O_WRONLY);
}

/* `a` is NULL if the open has not read the attributes. */
static struct handle *open_handle(struct open_call *c, struct inode *n, const struct kv_attr *a)
{
    struct handle *h = handle_new(c->call.m, n, &c->fi, fuse_req_ctx(c->call.req));
    c->fi.fh = h->fh;
    retry_cancel(RETRY_FILE_GONE, call_thread(&c->call));
    if (c->fi.flags & O_TRUNC)
        refused_pages_zeroed(n, 0, UINT64_MAX);
    if (handle_may_write(h))
        timeouts_writer_opened(c->call.m, n);
    c->fi.direct_io = !uses_pages(c->call.m->options, c->fi.flags);
    if (!c->fi.direct_io && handle_is_rdwr(h))
        handle_note_mapped(h);
    h->fresh.buffered = !c->fi.direct_io;
    if (h->fresh.buffered)
        refresh_note_pages(h);
    c->fi.keep_cache = kept_pages_open(h, a);
    h->uring.loses_position = c->fi.direct_io && uring_loses_position();
    return h;
}

/* What it holds is wanted, and comes with the answer if it is small. */
static bool opens_for_content(int flags) { return opens_for_read(flags) && !(flags & O_TRUNC); }

static void open_emptied(struct call *call, enum rgkv_err err, const char *why)
{
    struct open_call *c = (struct open_call *)call;
    struct handle *h = handle_of(&c->fi);
    if (err)
        call_reply_err(call, err, why);
    if (err || !call_reply_open(call, &c->fi))
        forget_handle(h);
}

/* Empties the file before the open returns. O_TRUNC with O_APPEND begins a log, to which others may append, too. */
static void open_empties(struct open_call *c, struct handle *h)
{
    enum rgkv_err err = dirty_resize(h, 0);
    ASSERT(!err); /* The handle is new. */
    c->call.changes = true;
    commit_schedule(h, &c->call);
    commit_change(h, &c->call, open_emptied);
}

static void open_reply(struct open_call *c, const struct kv_attr *a, struct bytes head)
{
    struct handle *h = open_handle(c, c->call.node, a);
    h->node_id = c->call.node_id;
    if (opens_for_content(c->fi.flags)) {
        version_opened(h, a, head);
        shown_by_open(h, a, head);
    }
    held_update(h);
    h->dirty.empty = a->size == 0;
    if (c->fi.flags & O_TRUNC && c->fi.flags & O_APPEND) {
        open_empties(c, h);
        return;
    }
    if (c->fi.flags & O_TRUNC) { /* Linux truncates with O_RDONLY, too */
        dirty_truncate(h, a);
        commit_schedule(h, &c->call);
    }
    if (!call_reply_open(&c->call, &c->fi))
        forget_handle(h);
}

/* Fails the open with ESTALE, so that the kernel looks the name up again. The kernel retries only once, so the next
 * attempt is prepared for both causes of ESTALE: it can open a file that is removed meanwhile (replaced.h), and its
 * lookup may return a node id for this thread alone (version.h). */
static void open_again(struct call *call)
{
    if (!inode_parent(call->node))
        version_expect_retry(call, call->node);
    replaced_again(call, ((struct open_call *)call)->fi.flags & O_TRUNC ? RETRY_TRUNCATES : RETRY_OPENS);
}

static void open_judge(struct open_call *c, const struct kv_attr *a, struct bytes head)
{
    if (race_refuses_access(&c->call, access_of_open(c->fi.flags)))
        return;
    if (version_fits(&c->call, c->fi.flags, a))
        open_reply(c, a, head);
    else
        open_again(&c->call);
}

/* Fails an open whose file is gone. OPEN does not show O_CREAT, so only the kernel can decide to create the file. */
static void open_gone(struct call *call)
{
    const struct inode *n = call->node;
    bool is_retry = replaced_retry(call, inode_parent(n), inode_name(n)) || version_is_retry(call);
    if (!n->ino && is_retry) { /* Its creation has failed, so the name never existed. */
        retry_cancel(RETRY_OTHER_VERSION, call_thread(call));
        call_reply_errno(call, ENOENT);
        return;
    }
    open_again(call);
}

static void open_send(struct call *call);

static void open_done(struct call *call, const struct client_effect *e)
{
    struct open_call *c = (struct open_call *)call;
    if (replaced_retries(call, e)) {
        open_send(call);
    } else if (e->err == RGKV_NOT_FOUND) {
        open_gone(call);
    } else if (e->err) {
        call_reply_err(call, e->err, e->why);
    } else {
        attr_seen(call->m, call->node, &e->reply->attr);
        open_judge(c, &e->reply->attr, e->reply->data);
    }
}

/* Handles the reply to an open's GET, which prefetches the beginning of the file. If a block there is lost, the GET is
 * repeated for the attributes alone, so that programs can still read the other blocks, or overwrite the lost one. */
static void open_fetched(struct call *call, const struct client_effect *e)
{
    if (e->err == RGKV_DAMAGED)
        call_ask_node(call, call->node, &(struct kv_request){.op = KV_GET}, open_done);
    else
        open_done(call, e);
}

/* An appender needs nothing of the file, and each write goes to the store. With `cache` no lookup has shown that the file still exists. */
static bool needs_no_attributes(const struct open_call *c)
{
    bool appends = (c->fi.flags & (O_ACCMODE | O_TRUNC | O_APPEND)) == (O_WRONLY | O_APPEND);
    return appends && c->call.m->options->cache_s == 0 && attr_whole(&c->call.node->last);
}

/* The reply also has the attributes, which are all that a write-only descriptor needs. */
static void open_probed(struct call *call, const struct client_effect *e)
{
    margins_note(call->m, call->node, e);
    if (!e->err && opens_for_content(((struct open_call *)call)->fi.flags))
        open_send(call);
    else
        open_done(call, e);
}

static void open_send(struct call *call)
{
    struct open_call *c = (struct open_call *)call;
    struct kv_request get = {.op = KV_GET, .length = PIN_HEAD_BYTES_MAX}, stat = {.op = KV_STAT}, probe = margins_probe(BYTES_EMPTY);
    bool writes = (c->fi.flags & O_ACCMODE) != O_RDONLY || c->fi.flags & O_TRUNC;
    if (writes && !c->probed && !call->reaches_removed && call->node->ino && margins_open_probes(call->m, call->node)) {
        c->probed = true;
        call_ask_node(call, call->node, &probe, open_probed);
    } else if (needs_no_attributes(c)) {
        open_judge(c, &call->node->last, BYTES_EMPTY);
    } else if (opens_for_content(c->fi.flags)) {
        call_ask_node(call, call->node, &get, open_fetched);
    } else {
        call_ask_node(call, call->node, &stat, open_done);
    }
}

/* Makes an open wait for unfinished values, and for the commit of a creation and of writes in place. A retry after
 * ESTALE does not wait for the writer's next step, because the first attempt has done so. */
static void open_begin(struct call *call, enum rgkv_err err, const char *why)
{
    int flags = ((struct open_call *)call)->fi.flags;
    bool reads = opens_for_content(flags);
    bool needs_creation = !call->node->ino && !(is_lack_of_space(err) && (flags & O_ACCMODE) == O_RDONLY);
    if (err == RGKV_STALE && needs_creation) { /* Another mount has taken the name of the buffered creation. */
        open_gone(call);
        return;
    }
    if (err && (err == RGKV_CANCELLED || needs_creation)) { /* else it is the writer's own trouble */
        call_reply_err(call, err, why);
        return;
    }
    if (reads)
        unfinished_publish_for_read(call, 0);
    else
        unfinished_publish_own(call);
    if (reads && !version_is_retry(call) && unfinished_awaits_writer(call, open_begin))
        return;
    if (unfinished_awaits_hold(call, open_begin))
        return;
    struct handle *h = handle_unpublished(call->node, call);
    if (h)
        commit_settle(h, call, open_begin);
    else if (flags & O_TRUNC && call->node->write_loss) /* No write could follow. */
        call_refuse_errno(call, rgkv_err_errno(call->node->write_loss), WRITES_LOST);
    else
        open_send(call);
}

/* Through /proc/PID/fd a file without a name can still be opened. */
static void open_orphan(struct open_call *c)
{
    enum rgkv_err err = c->fi.flags & O_TRUNC ? orphan_resize(c->call.node, 0) : RGKV_OK;
    ASSERT(err == RGKV_OK); /* less always fits */
    struct handle *h = open_handle(c, c->call.node, NULL);
    if (!call_reply_open(&c->call, &c->fi))
        forget_handle(h);
}

void fs_open(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
    struct open_call *c = ops_begin_node(req, ino, "open", sizeof *c);
    if (!c)
        return;
    c->fi = *fi;
    c->call.needs_name = !c->call.node->removed_here; /* ESTALE corrects an outdated name */
    if (c->call.node->orphan)
        open_orphan(c);
    else if (fi->flags & O_TRUNC)
        refresh_before_truncate(&c->call, open_begin);
    else
        open_begin(&c->call, RGKV_OK, "");
}

/* ---- create ---- */

static void create_reply(struct open_call *c, struct inode *n, struct handle *h)
{
    struct stat st;
    if (!attr_seen_by(c->call.m, n, h->dirty.created ? NULL : &n->last, n->id, &st)) {
        forget_handle(h); /* cannot be: the handle that was just made creates it */
        inode_forget(&c->call.m->inodes, n->id, 1);
        call_reply_errno(&c->call, EIO);
        return;
    }
    if (!call_reply_create(&c->call, n, &st, &c->fi))
        forget_handle(h);
}

static struct handle *create_handle(struct open_call *c, struct inode *n)
{
    struct handle *h = open_handle(c, n, NULL);
    h->is_creator = true;
    held_update(h);
    h->dirty.mode = c->mode & 07777;
    h->dirty.gid = attr_new_gid(c->call.node, fuse_req_ctx(c->call.req));
    return h;
}

static struct kv_attr created_attr(const struct open_call *c, const struct client_effect *e)
{
    const struct call *call = &c->call;
    const struct fuse_ctx *who = fuse_req_ctx(call->req);
    struct kv_attr a = e->reply->attr;
    if (!attr_whole(&a)) { /* the answer to a retry: the rest is known, we made it */
        a.type = KV_FILE;
        a.mode = c->mode & (attr_passes_acl_on(call->node) ? 07700 : 07777);
        a.uid = who->uid;
        a.gid = attr_new_gid(call->node, who);
        a.atime_ns = a.mtime_ns = a.ctime_ns = mount_wall_ns();
    }
    return a;
}

static void create_numbered(struct open_call *c, const struct key *k);

static void create_release(struct call *call)
{
    struct open_call *c = (struct open_call *)call;
    if (c->hold)
        net_client_hold_end(call->m->client, c->hold);
}

/* Passes the margin and the hold of a stored creation to its new handle. The first short write may be buffered only
 * after O_EXCL; other programs rely on that write to report errors. */
static void create_holds(struct open_call *c, struct handle *h, const struct client_effect *e)
{
    h->margin = (struct margin){e->reply->margin_bytes, mount_now_us(h->m)};
    margins_note(h->m, h->node, e);
    if (!c->hold)
        return;
    hold_begin(h, c->hold);
    c->hold = 0;
    hold_replied(h, c->fi.flags & O_EXCL && !e->request->fence.len);
    commit_when_idle(h);
}

static void create_excl_done(struct call *call, const struct client_effect *e)
{
    struct open_call *c = (struct open_call *)call;
    struct key k;
    if (e->err == RGKV_EXISTS && !(c->fi.flags & O_EXCL) && !tree_child_key(call->node, c->name, &k)) {
        create_numbered(c, &k); /* Another mount was faster, as it may be with any buffered creation. */
        return;
    }
    if (e->err) {
        call_reply_err(call, e->err, e->why);
        return;
    }
    struct kv_attr a = created_attr(c, e);
    struct inode *n = inode_lookup(&call->m->inodes, call->node, c->name, a.ino, KV_FILE);
    attr_seen(call->m, n, &a);
    struct handle *h = create_handle(c, n);
    h->dirty.empty = true;
    h->dirty.replaces = (c->fi.flags & (O_ACCMODE | O_TRUNC | O_APPEND | O_EXCL)) == (O_WRONLY | O_TRUNC);
    close_notice_stored(&h->notice, call, n, e->reply);
    create_holds(c, h, e);
    create_reply(c, n, h);
}

static void create_buffered(struct open_call *c, uint64_t number)
{
    uint32_t gid = attr_new_gid(c->call.node, fuse_req_ctx(c->call.req));
    struct creation *creation = race_creation_new(&c->call, c->fi.flags, c->mode & 07777, gid);
    struct inode *n = inode_create(&c->call.m->inodes, c->call.node, c->name, number, creation);
    struct handle *h = create_handle(c, n);
    dirty_create(h);
    commit_schedule(h, &c->call);
    h->dirty.clear_suid = false; /* the creator may set it */
    h->dirty.mode = c->mode & 07777;
    create_reply(c, n, h);
}

static void create_numbers_came(struct call *call, const struct client_effect *e)
{
    struct open_call *c = (struct open_call *)call;
    if (e->err) {
        call_reply_err(call, e->err, e->why);
        return;
    }
    c->shard = kv_ino_shard(e->reply->attr.ino, call->m->nshards);
    numbers_add(&call->m->shared->numbers, c->shard, e->reply->attr.ino, NUMBERS_AT_ONCE);
    create_buffered(c, numbers_next(&call->m->shared->numbers, c->shard));
}

/* What it is shown to be now it stays, also when it is stored. */
static void create_numbered(struct open_call *c, const struct key *k)
{
    c->shard = client_key_shard(net_client_engine(c->call.m->client), key_bytes_of(k));
    uint64_t number = numbers_next(&c->call.m->shared->numbers, c->shard);
    if (number)
        create_buffered(c, number);
    else
        call_ask(&c->call, &(struct kv_request){.op = KV_NUMBERS, .key = key_bytes_of(k), .n_numbers = NUMBERS_AT_ONCE}, create_numbers_came);
}

static void create_stored(struct open_call *c, const struct key *k)
{
    struct call *call = &c->call;
    const struct fuse_ctx *who = fuse_req_ctx(call->req);
    struct kv_request q = {.op = KV_PUT, .flags = KV_CREATE_ONLY | KV_UNCLOSED, .key = key_bytes_of(k), .asks_margin = true,
                           .mode = c->asked_mode & 07777, .uid = who->uid, .gid = attr_new_gid(call->node, who)};
    attr_new_mode(call->node, who, &q);
    call->release = create_release;
    if (hold_suits(call->m, c->fi.flags) && call->m->options->commit != COMMIT_CLOSE)
        q.hold = c->hold = net_client_hold_begin(call->m->client);
    call_ask(call, &q, create_excl_done);
}

static void create_probed(struct call *call, const struct client_effect *e);

/* Begins a creation. It is buffered, unless only the store can decide it: the creation is exclusive, inherits a default
 * ACL, or may not fit. */
static void create_begin(struct open_call *c, const struct key *k)
{
    struct call *call = &c->call;
    const struct kv_request probe = margins_probe(key_bytes_of(k));
    bool is_stored = c->fi.flags & O_EXCL || (call->m->options->acl && attr_passes_acl_on(call->node));
    if (!is_stored && !c->probed && margins_open_probes(call->m, call->node))
        call_ask(call, &probe, create_probed);
    else if (is_stored || margins_lack_room(call->m, call->node))
        create_stored(c, k);
    else
        create_numbered(c, k);
}

static void create_probed(struct call *call, const struct client_effect *e)
{
    struct open_call *c = (struct open_call *)call;
    struct key k;
    enum rgkv_err err = e->err == RGKV_NOT_FOUND ? RGKV_OK : e->err;
    c->probed = true;
    margins_note(call->m, call->node, e);
    if (err || (err = tree_child_key(call->node, c->name, &k)))
        call_reply_err(call, err, e->why);
    else
        create_begin(c, &k);
}

void fs_create(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, struct fuse_file_info *fi)
{
    struct key k;
    struct open_call *c = ops_begin_name(req, parent, name, "create", sizeof *c, &k);
    if (!c)
        return;
    c->fi = *fi;
    c->call.changes = true;
    c->asked_mode = mode;
    c->mode = mode & ~fuse_req_ctx(req)->umask;
    memcpy(c->name, name, strlen(name) + 1);
    create_begin(c, &k);
}

/* ---- O_TMPFILE ---- */

static void tmpfile_done(struct call *call, const struct client_effect *e)
{
    struct open_call *c = (struct open_call *)call;
    if (e->err) {
        call_reply_err(call, e->err, e->why);
        return;
    }
    struct kv_attr a = created_attr(c, e);
    struct inode *n = inode_by_number(&call->m->inodes, a.ino, KV_FILE);
    attr_seen(call->m, n, &a);
    struct handle *h = create_handle(c, n);
    struct stat st;
    h->dirty.empty = true;
    attr_stat(call->m, &a, n, &st); /* with one link, which the kernel takes away */
    n->removed_here = held_nameless(call->m, n);
    if (!call_reply_create(call, n, &st, &c->fi))
        forget_handle(h);
}

/* A file in the root belongs to the shard of its name, which is not known yet. After EOPNOTSUPP programs use a name. */
void fs_tmpfile(fuse_req_t req, fuse_ino_t parent, mode_t mode, struct fuse_file_info *fi)
{
    struct key k;
    struct open_call *c = ops_begin_name(req, parent, "tmpfile", "create", sizeof *c, &k);
    if (!c)
        return;
    const struct fuse_ctx *who = fuse_req_ctx(req);
    struct kv_request q = {.op = KV_TMPFILE, .key = key_bytes_of(&k), .mode = mode & 07777, .uid = who->uid};
    q.gid = attr_new_gid(c->call.node, who);
    c->fi = *fi;
    c->call.changes = true;
    c->mode = mode & ~who->umask;
    attr_new_mode(c->call.node, who, &q);
    if (inode_is_top(c->call.node))
        call_reply_errno(&c->call, EOPNOTSUPP);
    else
        call_ask(&c->call, &q, tmpfile_done);
}

/* ---- flush, fsync, release ---- */

struct flush_call {
    struct call call;
    struct handle *h;
    uint64_t closer;               /* of a flush: the owner whose fcntl locks end, when others can see what it wrote */
    int tid;
};

static void flush_release(struct call *call)
{
    struct flush_call *c = (struct flush_call *)call;
    if (c->closer)
        lock_closed(c->h, c->closer, c->tid);
    handle_unref(c->h);
}

/* Returns the errno for a close that has nothing left to send. */
static int close_errno(const struct handle *h)
{
    if (h->node->write_loss)
        return rgkv_err_errno(h->node->write_loss);
    return handle_is_rdwr(h) ? refused_pages_errno(h->node) : 0;
}

/* Nobody closes twice, and programs take EINTR for a close that succeeded: what was written is not there yet, and may fail. */
static void flushed(struct call *c, enum rgkv_err err, const char *why)
{
    if (err == RGKV_CANCELLED)
        call_reply_err(c, RGKV_UNKNOWN, "interrupted; the mount is still sending the written data");
    else if (err)
        call_reply_err(c, err, why);
    else
        call_reply_errno(c, close_errno(((struct flush_call *)c)->h));
}

static void *begin_flush(fuse_req_t req, const char *op, struct handle *h, uint64_t closer, size_t bytes)
{
    struct flush_call *c = call_begin(h->m, req, op, bytes);
    c->closer = closer;
    c->tid = call_thread(&c->call);
    c->h = handle_ref(h);
    c->call.release = flush_release;
    call_node(&c->call, h->node);
    return c;
}

/* The interrupted program already knows, and EINTR now would come without a signal. But the close loses the buffered data. */
static int flush_errno(const struct handle *h)
{
    if (h->commit.failed != RGKV_CANCELLED)
        return rgkv_err_errno(h->commit.failed);
    return !handle_has_pending(h) ? 0 : rgkv_err_errno(RGKV_UNKNOWN);
}

/* ---- close(2) ---- */

/* At the end of a process the kernel waits for this answer, unkillably. */
#define EXIT_WAIT_MS 5000u

struct exit_call {
    struct flush_call flush;
    struct later *limit;
};

static void exit_waited(struct call *c, enum rgkv_err err, const char *why)
{
    struct exit_call *e = (struct exit_call *)c;
    if (e->limit)
        later_forget(e->limit);
    call_reply_errno(c, 0); /* nobody looks at it */
}

static void exit_waits_too_long(struct call *c)
{
    ((struct exit_call *)c)->limit = NULL;
    call_cancel(c); /* the commit goes on */
}

/* Extends the wait while the cluster answers and the commit does not wait for space. Otherwise ends the wait. */
static void exit_waits(struct call *c)
{
    struct exit_call *e = (struct exit_call *)c;
    if (call_cluster_answers(c) && !e->flush.h->commit.stall)
        e->limit = later(c, EXIT_WAIT_MS, exit_waits);
    else
        exit_waits_too_long(c);
}

static void flush_exiting(fuse_req_t req, struct handle *h, uint64_t closer)
{
    struct exit_call *c = begin_flush(req, "flush", h, closer, sizeof *c);
    uint64_t now_us = mount_now_us(h->m);
    bool killed = now_us < caller_of(c->flush.tid, now_us)->dying_until_us; /* a signal that dumps core is no longer to be seen now */
    c->limit = later(&c->flush.call, killed ? 1 : EXIT_WAIT_MS, killed ? exit_waits_too_long : exit_waits);
    commit_await(h, &c->flush.call, exit_waited);
}

/* There is nothing to send. */
static void flush_done(fuse_req_t req, struct handle *h, const struct fuse_file_info *fi)
{
    lock_closed(h, fi->lock_owner, fuse_req_ctx(req)->pid);
    fuse_reply_err(req, close_errno(h));
}

static void unseen_flushed(struct call *c, enum rgkv_err err, const char *why)
{
    struct exit_call *e = (struct exit_call *)c;
    if (e->limit)
        later_forget(e->limit);
    flushed(c, err, why);
}

/* Handles the close of a process that /proc does not show. The mount cannot tell that close from an exit, so the wait
 * has the same limit as an exit's. */
static void flush_unseen(fuse_req_t req, struct handle *h, uint64_t closer)
{
    struct exit_call *c = begin_flush(req, "flush", h, closer, sizeof *c);
    c->limit = later(&c->flush.call, EXIT_WAIT_MS, exit_waits);
    commit_own(h, &c->flush.call, unseen_flushed);
}

void fs_flush(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
    struct handle *h = handle_of(fi);
    refresh_note_close(h, fuse_req_ctx(req)->pid);
    h->hold.may_buffer = false; /* A shell closes a duplicate first, and its first write must report errors. */
    if (!h->commit.failed && !handle_is_dirty(h)) {
        flush_done(req, h, fi);
        return;
    }
    int tid = fuse_req_ctx(req)->pid;
    struct task_status why = task_status(tid);
    bool exits = believe(CALLER_EXITS, why.exits);
    if (h->commit.failed) {
        lock_closed(h, fi->lock_owner, tid);
        h->commit.reported |= !exits; /* a child that ends hears nothing: its parent has the file open still */
        fuse_reply_err(req, flush_errno(h));
    } else if (handle_still_open(h, tid, why, fi->lock_owner))
        flush_done(req, h, fi);
    else if (exits)
        flush_exiting(req, h, fi->lock_owner);
    else if (!tid)
        flush_unseen(req, h, fi->lock_owner);
    else
        commit_own(h, begin_flush(req, "flush", h, fi->lock_owner, sizeof(struct flush_call)), flushed);
}

/* True if fsync is retried after EINTR. */
static bool is_fsync_retry(const struct handle *h) { return h->commit.failed == RGKV_CANCELLED && handle_is_dirty(h); }

/* fsync(2) is about the file: what others have written to it through other descriptors counts, too. */
static void synced(struct call *c, enum rgkv_err err, const char *why)
{
    struct handle *h = handle_unsynced(c->node, c);
    enum rgkv_err earlier = handles_sync_error(c->node, c);
    if (err)
        call_reply_err(c, err, why);
    else if (h)
        commit_await(h, c, synced);
    else
        call_reply_errno(c, earlier ? rgkv_err_errno(earlier) : refused_pages_errno(c->node));
}

void fs_fsync(fuse_req_t req, fuse_ino_t ino, int datasync, struct fuse_file_info *fi)
{
    struct handle *h = handle_of(fi);
    h->dirty.replaces = false;
    commit_publish(h);
    if (h->commit.failed && !is_fsync_retry(h)) {
        h->commit.reported = true;
        fuse_reply_err(req, flush_errno(h));
    } else
        commit_own(h, begin_flush(req, "fsync", h, 0, sizeof(struct flush_call)), synced);
}

void fs_release(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
    lock_released(handle_of(fi));
    fuse_reply_err(req, 0); /* nobody waits for it */
    handle_of(fi)->notice.closed = true;
    commit_and_release(handle_of(fi));
}
