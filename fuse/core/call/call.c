#include "fuse/core/call/call.h"

#include <utlist.h>

#include "fuse/core/call/interrupt.h"
#include "fuse/core/call/later.h"
#include "fuse/core/call/privacy.h"
#include "fuse/core/caller/proc.h"
#include "fuse/core/inode/moved.h"

#define CENTURY_US (100ull * 365 * 24 * 3600 * 1000000)

static void interrupted_callback(fuse_req_t req, void *arg)
{
    interrupt_note(arg); /* only noted: an answer from here would deadlock in libfuse */
}

void *call_begin(struct mount *m, fuse_req_t req, const char *op, size_t bytes)
{
    ASSERT(bytes >= sizeof(struct call));
    struct call *c = mem_zalloc(bytes);
    c->m = m;
    c->req = req;
    c->op = op;
    c->id = ++m->last_call;
    c->started_us = c->since_us = mount_now_us(m);
    c->stamp = locker_stamp(m->locker);
    DL_APPEND(m->calls, c);
    m->stats.requests++;
    c->uid = req ? fuse_req_ctx(req)->uid : UID_UNKNOWN;
    if (req) {
        c->thread = call_thread(c);
        c->clears_suid = c->uid == UID_UNKNOWN ? m->request_clears_suid : c->uid != 0;
        fuse_req_interrupt_func(req, interrupted_callback, c);
    }
    return c;
}

void call_path(struct call *c, struct bytes key)
{
    mem_free(c->path);
    c->path = mem_alloc(key.len + 2);
    c->path[0] = '/';
    memcpy(c->path + 1, key.data ? (const char *)key.data : "", key.len);
    c->path[key.len + 1] = '\0';
    c->path_kind = PATH_PRIVATE;
}

/* The directory of a prefix is addressed by its number once the store has indexed it. */
static void number_root(const struct call *c)
{
    struct inode *root = c->m->inodes.root;
    if (!root->numbered && !inode_is_top(root))
        root->numbered = root->last.indexed;
}

void call_node(struct call *c, struct inode *n)
{
    ASSERT(!c->node);
    c->node = inode_ref(n);
    number_root(c);
    if (c->req)
        moved_used(call_thread(c), n, c->started_us);
    c->fail_fast = c->req && fail_fast_applies(&c->m->fail_fast, n->id, c->started_us);
    if (c->fail_fast)
        interrupt_watch(c->m->interrupts);
    struct key k;
    if (!c->path && !tree_path(n, &k))
        call_path(c, key_bytes_of(&k));
    c->path_kind = PATH_OF_NODE;
}

void call_node2(struct call *c, struct inode *n)
{
    ASSERT(!c->node2);
    c->node2 = inode_ref(n);
}

int call_user(const struct call *c) { return proc_user(call_thread(c), c->node_id); }

static void answered(void *arg, const struct client_effect *e)
{
    struct call *c = arg;
    c->ticket = 0;
    if (e->waited_for_space)
        c->m->space_waited_us = mount_now_us(c->m);
    if (c->fenced)
        locker_fenced_done(c->m->locker, e, mount_boot_us());
    c->fenced = false;
    c->done(c, e);
}

/* The mount's timeout restarts when a wait for disk space ends: the cluster was answering during that wait, and this
 * call may have been queued behind it. */
static uint64_t time_left_us(const struct call *c)
{
    uint64_t since_us = c->patience_us ? c->since_us : MAX(c->since_us, c->m->space_waited_us);
    uint64_t timeout = c->patience_us ? c->patience_us : c->m->options->timeout_us, gone = mount_now_us(c->m) - since_us;
    if (!timeout)
        return 0; /* for ever */
    return gone < timeout ? timeout - gone : 1;
}

bool call_has_time(const struct call *c) { return time_left_us(c) != 1; }

void call_outlast_timeout(struct call *c) { c->patience_us = c->m->options->timeout_us ? CENTURY_US : 0; }

void call_ask_any(struct call *c, const struct client_request *q, call_done *done)
{
    ASSERT(!c->ticket);
    c->done = done;
    uint64_t hits = mount_cache_stats(c->m).hits;
    c->ticket = net_client_submit(c->m->client, q, time_left_us(c), answered, c);
    if (mount_cache_stats(c->m).hits > hits)
        return;
    c->m->stats.round_trips++;
    opstats_asked(&c->m->opstats, c->op);
}

void call_ask_within(struct call *c, const struct client_request *q, uint64_t within_us, call_done *done)
{
    uint64_t left = time_left_us(c);
    ASSERT(!c->ticket);
    c->done = done;
    c->ticket = net_client_submit(c->m->client, q, left ? MIN(left, within_us) : within_us, answered, c);
}

static void refused_by_fence(struct call *c)
{
    c->done(c, &(struct client_effect){.kind = CLIENT_DONE, .err = RGKV_FENCED, .why = rgkv_err_sentence(RGKV_FENCED)});
}

void call_send(struct call *c, const struct kv_request *q, uint64_t ino, call_done *done)
{
    struct kv_request copy = *q;
    if (!c->path)
        call_path(c, q->key);
    if (kv_op_info(q->op)->fence && locker_fence(c->m->locker, c->stamp, ino, &copy)) {
        c->done = done;
        later(c, 0, refused_by_fence);
        return;
    }
    c->fenced = copy.fence.len > 0;
    if (kv_changes_contents(q) && mount_format(c->m) >= FORMAT_HISTORIES)
        copy.opened = c->opened;
    call_ask_any(c, &(struct client_request){.kind = CLIENT_KV, .kv = &copy, .waits_for_space = !c->skips_space_wait}, done);
}

void call_end(struct call *c)
{
    struct mount *m = c->m;
    ASSERT(!c->ticket);
    DL_DELETE(m->calls, c);
    m->stats.replies++;
    if (c->req)
        opstats_answered(&m->opstats, c->op, mount_now_us(m) - c->started_us, c->number != 0);
    if (c->release)
        c->release(c);
    inode_unref(&m->inodes, c->node);
    inode_unref(&m->inodes, c->node2);
    buf_release(&c->request);
    mem_free(c->path);
    mem_free(c);
}

int call_errno(const struct mount *m, int number)
{
    return number == EHOSTDOWN && net_client_locked_out(m->client) ? EKEYREJECTED : number;
}

static struct audience audience_of_call(const struct call *c)
{
    if (!c->path || c->path_kind == PATH_PUBLIC)
        return audience_of_everybody();
    return audience_of(c->path_kind == PATH_OF_NODE ? c->node : NULL, c->uid);
}

void call_record(struct call *c, int number, const char *sentence)
{
    struct audience audience = audience_of_call(c);
    errlog_record(&c->m->errors, &(struct errlog_entry){.time_ns = mount_wall_ns(),
                                                         .op = c->op,
                                                         .path = c->path ? c->path : "-",
                                                         .number = call_errno(c->m, number),
                                                         .sentence = sentence,
                                                         .audience = &audience});
    audience_release(&audience);
}

void call_reply_errno(struct call *c, int number)
{
    if (c->aborted && (number == EINTR || number == ETIMEDOUT))
        number = ECANCELED;
    if (c->timed_out && number == EINTR)
        number = ETIMEDOUT;
    number = call_errno(c->m, number);
    c->number = number;
    if (number)
        c->m->stats.errors++;
    if (c->req)
        fuse_reply_err(c->req, number);
    call_end(c);
}

/* What the world did, in contrast to what the caller asked for: only this goes into the error log. */
static bool cluster_failure(enum rgkv_err err)
{
    switch (rgkv_err_errno(err)) {
    case EHOSTDOWN: case ETIMEDOUT: case EIO: case ENOSPC: case EPROTO: case ENOMEM: case ESHUTDOWN: case EBUSY: case EFBIG: case ESTALE:
    case EDQUOT: case EROFS:
        return true;
    }
    return false;
}

/* Programs say "not permitted" then, and nobody would think of the mount's key. */
static bool key_forbids(enum rgkv_err err, const char *why)
{
    return err == RGKV_NOT_PERMITTED && why && *why && strcmp(why, rgkv_err_sentence(err)) != 0;
}

static void note_timeout(const struct call *c, enum rgkv_err err)
{
    bool silent = err == RGKV_UNREACHABLE || err == RGKV_UNKNOWN;
    if (silent && c->req && c->node && !c->given_up && !call_has_time(c))
        fail_fast_timed_out(&c->m->fail_fast, c->node->id, mount_now_us(c->m));
}

void call_refuse_errno(struct call *c, int number, const char *sentence)
{
    call_record(c, number, sentence);
    call_reply_errno(c, number);
}

void call_refuse(struct call *c, enum rgkv_err err, const char *why)
{
    call_refuse_errno(c, rgkv_err_errno(err), why && *why ? why : rgkv_err_sentence(err));
}

void call_reply_err(struct call *c, enum rgkv_err err, const char *why)
{
    bool lost_its_name = c->about_creation && c->node && inode_name_is_stale(c->node);
    if (err == RGKV_NOT_FOUND && (c->about || lost_its_name)) { /* if the call came by a path, the kernel looks that up again */
        call_reply_errno(c, ESTALE);
        return;
    }
    if (c->given_up && err == RGKV_CANCELLED) {
        err = RGKV_UNREACHABLE;
        why = "a call before this one timed out, and the cluster still does not answer; nothing was applied";
    }
    if (c->timed_out && (err == RGKV_CANCELLED || err == RGKV_UNKNOWN)) {
        err = RGKV_UNKNOWN;
        why = "the cluster did not answer in time; the mount is still sending the written data";
    }
    note_timeout(c, err);
    int number = rgkv_err_errno(err == RGKV_VERSION ? RGKV_STALE : err); /* never EAGAIN for data */
    if ((cluster_failure(err) || key_forbids(err, why)) && !c->aborted)
        call_record(c, number, why && *why ? why : rgkv_err_sentence(err));
    call_reply_errno(c, number);
}

/* Each read of such a file must begin with a GETATTR, which refuses it (ops_attr.c). */
static bool has_lost_lock(const struct mount *m, const struct inode *n)
{
    uint64_t confirmed_us;
    return n->locks.used && locker_health(m->locker, (struct lock_file){.id = n->ino}, &confirmed_us) == LOCK_LOST;
}

/* How long the kernel may keep what this reply says about the node. A buffered creation is never cached, because it may
 * still join a file with other rights. */
static double grant_cache_s(const struct call *c, struct inode *n)
{
    if (c->m->options->cache_s == 0 || !n->ino || c->id <= c->m->cache.stale_call || has_lost_lock(c->m, n))
        return 0;
    c->m->cache.has_names = true;
    kernel_cache_add(&c->m->cache, &c->m->inodes, n);
    return c->m->options->cache_s;
}

/* Returns the timeout of the attributes in a reply. The kernel keeps an inode's ACL while its attributes are valid. It
 * drops the ACL before a GETATTR, but not when another reply, such as the lookup of a new name, renews the attributes.
 * With ACLs, only a GETATTR or the reply that creates the kernel's inode may therefore begin a timeout. */
static double attr_timeout_s(const struct call *c, double keep_s, bool creates_inode)
{
    return c->m->options->acl && !c->is_getattr && !creates_inode ? 0 : c->timeouts.attr_s + keep_s;
}

void call_reply_attr(struct call *c, const struct stat *st)
{
    *inode_kernel_size(c->node, c->node_id) = (uint64_t)st->st_size;
    fuse_reply_attr(c->req, st, attr_timeout_s(c, grant_cache_s(c, c->node), false));
    call_end(c);
}

void call_reply_write(struct call *c, size_t len)
{
    fuse_reply_write(c->req, len);
    call_end(c);
}

void call_reply_data(struct call *c, struct bytes data)
{
    fuse_reply_buf(c->req, (const char *)data.data, data.len);
    call_end(c);
}

/* Timeouts are 0 unless the mount may cache. */
static struct fuse_entry_param entry_of(const struct call *c, struct inode *n, uint64_t number, const struct stat *st)
{
    double keep_s = grant_cache_s(c, n);
    double name_s = privacy_guards(c->m, &n->last) ? 0 : c->timeouts.name_s + keep_s;
    uint64_t generation = mount_generation_of(c->m, number);
    double attr_s = attr_timeout_s(c, keep_s, number == n->id && n->lookups == 1);
    *inode_kernel_size(n, number) = (uint64_t)st->st_size;
    return (struct fuse_entry_param){.ino = number, .generation = generation, .attr = *st,
                                     .attr_timeout = attr_s, .entry_timeout = name_s};
}

/* ENOENT: the caller is gone and the kernel threw the answer away, and the lookup that it counted with it. */
static bool taken(struct call *c, uint64_t number, int reply)
{
    if (reply == -ENOENT && number)
        inode_forget(&c->m->inodes, number, 1);
    bool ok = reply == 0;
    call_end(c);
    return ok;
}

void call_reply_entry(struct call *c, struct inode *n, uint64_t number, const struct stat *st)
{
    struct fuse_entry_param entry = entry_of(c, n, number, st);
    (void)taken(c, number, fuse_reply_entry(c->req, &entry));
}

bool call_reply_open(struct call *c, const struct fuse_file_info *fi)
{
    return taken(c, 0, fuse_reply_open(c->req, fi));
}

bool call_reply_create(struct call *c, struct inode *n, const struct stat *st, const struct fuse_file_info *fi)
{
    struct fuse_entry_param entry = entry_of(c, n, n->id, st);
    return taken(c, n->id, fuse_reply_create(c->req, &entry, fi));
}

void call_print(const struct mount *m, const struct identity *reader, struct buf *out)
{
    const struct call *c;
    uint64_t now = mount_now_us(m);
    DL_FOREACH(m->calls, c) {
        buf_printf(out, "%llu op=%s path=", (unsigned long long)c->id, c->op);
        struct audience audience = audience_of_call(c);
        errlog_put_text(out, c->path && (!reader || audience_includes(&audience, reader)) ? c->path : "");
        audience_release(&audience);
        buf_printf(out, " age_us=%llu interrupted=%d\n", (unsigned long long)(now - c->started_us), c->interrupted);
    }
}
