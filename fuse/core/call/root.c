#include "fuse/core/call/root.h"

#include <utlist.h>

#include "fuse/core/call/later.h"
#include "fuse/core/inode/attr_archive.h"
#include "kv/root.h"

#define AGE_MAX_US 1000000u    /* of the attributes of the cluster's root */
#define REFRESH_AGE_US 500000u /* from this age on, a use starts a background read */
#define WAIT_MS 300u           /* for a group */
#define LONG_WAIT_MS 1000u     /* for a prefix, for the first read, and around a change */
#define READ_TIMEOUT_US 10000000u
#define REPEAT_MIN_US 500000u /* a read that fails sooner is not repeated at once */

/* A group that has a part of the attributes. A prefix has one source, with gid 0. */
struct source {
    uint64_t gid;
    uint32_t shard;   /* routes a request to the group */
    bool wanted;      /* the group holds a shard */
    bool reading;     /* a read is in flight */
    bool silent;      /* a call has timed out waiting for that read */
    uint64_t read_us; /* when the last completed read began; 0: there was none */
    struct source *next;
};

struct read_call {
    struct call call;
    struct source *source;
};

/* A call of the kernel in root_refresh or root_set. It is the call's `waits`. */
struct waiter {
    struct call *call;
    uint64_t since_us; /* it needs reads that began at this time or later */
    struct later *timer;
    bool cancelled;
    void (*resume)(struct waiter *w);
    void (*refreshed)(struct call *c);
    call_then *was_set;
    struct kv_request setattr;
    struct waiter *prev, *next;
};

/* This mount's changes of names that the groups may not have reported yet. */
struct own_changes {
    uint64_t total; /* the expected count of all changes; 0: there are none */
    int64_t newest_ns;
    uint64_t newest_us;
};

struct root {
    struct mount *m;
    struct source *sources;
    uint64_t view_version; /* of the view that `sources` follows */
    struct waiter *waiters;
    bool was_read;  /* a call has waited for the attributes before */
    bool missing;   /* the last read of a prefix found no directory */
    bool in_kernel; /* the kernel may have a timeout for the attributes of the cluster's root */
    struct kv_attr defaults;
    struct kv_root stored;
    struct own_changes own;
};

static bool is_top(const struct root *r) { return inode_is_top(r->m->inodes.root); }

bool root_is_missing(const struct root *r) { return r && r->missing; }

static const struct ctrl_view *view_of(const struct root *r) { return client_view(net_client_engine(r->m->client)); }

/* ---- the attributes ---- */

/* Own changes are counted as the groups will count them, so that the times stay the same when the groups report
 * them. */
struct kv_attr root_attr_after(const struct root *r, unsigned n, int64_t now_ns)
{
    struct kv_root expected = r->stored;
    expected.changes = MAX(expected.changes, r->own.total) + n;
    expected.changed_ns = MAX(expected.changed_ns, MAX(r->own.newest_ns, now_ns));
    return kv_root_attr(&expected, &r->defaults);
}

static void show_top(struct root *r)
{
    r->m->inodes.root->last = root_attr_after(r, 0, 0);
    if (r->in_kernel && r->m->fuse)
        (void)fuse_lowlevel_notify_inval_inode(r->m->fuse, INODE_ROOT, -1, 0); /* this form never blocks */
    r->in_kernel = false;
}

static void show_prefix(struct root *r, const struct kv_attr *a)
{
    struct inode *n = r->m->inodes.root;
    bool replaced = a->ino != n->ino; /* only a prefix that is addressed by its path can be */
    if (a->type != KV_DIR || (!replaced && a->version < n->last.version))
        return;
    n->ino = a->ino;
    n->last = *a;
}

static void set_locally(struct root *r, const struct kv_request *q)
{
    struct kv_root_attrs *a = &r->stored.attrs;
    a->set |= q->set;
    a->mode = q->set & KV_SET_MODE ? q->mode : a->mode;
    a->uid = q->set & KV_SET_UID ? q->uid : a->uid;
    a->gid = q->set & KV_SET_GID ? q->gid : a->gid;
    a->atime_ns = q->set & KV_SET_ATIME ? q->atime_ns : a->atime_ns;
    a->ctime_ns = r->defaults.ctime_ns = q->now_ns;
    if (q->set & KV_SET_MTIME) {
        a->mtime_ns = q->mtime_ns;
        a->changes = MAX(r->stored.changes, r->own.total);
    }
    show_top(r);
}

void root_names_changed(struct root *r, int64_t now_ns)
{
    if (!is_top(r))
        return;
    r->own.total = MAX(r->own.total, r->stored.changes) + 1;
    r->own.newest_ns = MAX(r->own.newest_ns, now_ns);
    r->own.newest_us = mount_now_us(r->m);
    show_top(r);
}

/* ---- reads ---- */

static void source_want(struct root *r, uint64_t gid, uint32_t shard)
{
    struct source *s;
    LL_SEARCH_SCALAR(r->sources, s, gid, gid);
    if (!s) {
        s = mem_zalloc(sizeof *s);
        s->gid = gid;
        LL_PREPEND(r->sources, s);
    }
    if (!s->wanted)
        s->shard = shard;
    s->wanted = true;
}

static void drop_unwanted(struct root *r)
{
    for (struct source **at = &r->sources; *at;) {
        struct source *s = *at;
        if (s->wanted || s->reading) {
            at = &s->next;
            continue;
        }
        *at = s->next;
        mem_free(s);
    }
}

static void follow_view(struct root *r)
{
    const struct ctrl_view *v = view_of(r);
    if (!is_top(r) || !v || (r->sources && v->version == r->view_version))
        return;
    r->view_version = v->version;
    for (struct source *s = r->sources; s; s = s->next)
        s->wanted = false;
    /* A shard that is not moving routes a request more reliably, so those come first. */
    for (uint32_t i = 0; i < v->nshards; i++)
        if (v->shards[i].holder && !v->shards[i].target)
            source_want(r, v->shards[i].holder, i);
    for (uint32_t i = 0; i < v->nshards; i++)
        if (v->shards[i].holder && v->shards[i].target)
            source_want(r, v->shards[i].holder, i);
    drop_unwanted(r);
}

static bool older(const struct source *s, uint64_t since_us)
{
    return s->wanted && (!s->read_us || s->read_us < since_us);
}

static bool up_to_date(const struct root *r, uint64_t since_us)
{
    for (const struct source *s = r->sources; s; s = s->next)
        if (older(s, since_us) && !s->silent)
            return false;
    return true;
}

static void read_done(struct call *call, const struct client_effect *e);

static void read_source(struct root *r, struct source *s)
{
    struct read_call *c = call_begin(r->m, NULL, "getattr", sizeof *c);
    c->call.droppable = true;
    struct kv_request q = kv_root_request(s->shard);
    struct key k;
    c->source = s;
    s->reading = true;
    call_node(&c->call, r->m->inodes.root);
    if (!is_top(r)) {
        enum rgkv_err err = tree_key(r->m->inodes.root, &k);
        ASSERT(!err); /* the prefix was checked before the mount */
        q = (struct kv_request){.op = KV_STAT, .key = key_bytes_of(&k)};
    }
    q.now_ns = mount_wall_ns();
    call_ask_within(&c->call, &(struct client_request){.kind = CLIENT_KV, .kv = &q}, READ_TIMEOUT_US, read_done);
}

static void read_older(struct root *r, uint64_t since_us)
{
    for (struct source *s = r->sources; s && !r->m->stopping; s = s->next)
        if (older(s, since_us) && !s->reading)
            read_source(r, s);
}

/* ---- calls that wait ---- */

static void wake(struct root *r, struct waiter *w)
{
    DL_DELETE(r->waiters, w);
    if (w->timer)
        later_forget(w->timer);
    w->timer = NULL;
    w->call->cancel = NULL;
    w->resume(w);
}

static bool may_go_on(const struct root *r, uint64_t since_us) { return r->m->stopping || up_to_date(r, since_us); }

/* A call that goes on may change the list, so each search begins at the head. */
static void wake_ready(struct root *r)
{
    for (struct waiter *w = r->waiters; w;)
        if (may_go_on(r, w->since_us)) {
            wake(r, w);
            w = r->waiters;
        } else {
            read_older(r, w->since_us);
            w = w->next;
        }
}

static void take_reply(struct root *r, const struct kv_reply *reply)
{
    if (is_top(r))
        (void)kv_root_add(&r->stored, reply->data); /* a malformed reply changes nothing */
    else if (reply->has_attr)
        show_prefix(r, &reply->attr);
}

/* A read that timed out is repeated, so that the group's return is noticed. After any other error the last attributes
 * count as the answer. */
static void read_done(struct call *call, const struct client_effect *e)
{
    struct root *r = call->m->root;
    struct source *s = ((struct read_call *)call)->source;
    bool unanswered = e->err == RGKV_UNREACHABLE || e->err == RGKV_UNKNOWN;
    s->reading = false;
    s->silent = unanswered && !call->aborted && mount_now_us(r->m) - call->started_us >= REPEAT_MIN_US;
    if (!e->err)
        take_reply(r, e->reply);
    if (!is_top(r) && (!e->err || e->err == RGKV_NOT_FOUND || e->err == RGKV_NOT_DIR))
        r->missing = e->err || (e->reply->has_attr && e->reply->attr.type != KV_DIR);
    struct inode *n = r->m->inodes.root;
    bool removed = e->err == RGKV_NOT_FOUND && n->numbered; /* the path of the prefix finds the next directory */
    if (removed)
        n->numbered = n->last.indexed = false;
    else if (!s->silent)
        s->read_us = call->started_us;
    call_end(call);
    if ((s->silent || removed) && s->wanted && !r->m->stopping)
        read_source(r, s);
    if (is_top(r)) {
        if (up_to_date(r, r->own.newest_us))
            r->own = (struct own_changes){0};
        show_top(r);
    }
    wake_ready(r);
}

static void wait_timed_out(struct call *c)
{
    struct root *r = c->m->root;
    struct waiter *w = c->waits;
    w->timer = NULL;
    for (struct source *s = r->sources; s; s = s->next)
        s->silent |= s->reading && older(s, w->since_us);
    wake(r, w);
    wake_ready(r);
}

static void wait_cancelled(struct call *c)
{
    struct waiter *w = c->waits;
    w->cancelled = true;
    wake(c->m->root, w);
}

/* Calls `resume` when every group that answers was read at `since_us` or later. */
static void await_reads(struct waiter *w, uint64_t since_us, unsigned wait_ms, void (*resume)(struct waiter *w))
{
    struct root *r = w->call->m->root;
    follow_view(r);
    read_older(r, since_us);
    if (may_go_on(r, since_us)) {
        resume(w);
        return;
    }
    w->since_us = since_us;
    w->resume = resume;
    w->timer = later(w->call, wait_ms, wait_timed_out);
    w->call->cancel = wait_cancelled;
    DL_APPEND(r->waiters, w);
}

static struct waiter *waiter_new(struct call *c)
{
    struct waiter *w = c->waits = mem_zalloc(sizeof *w);
    w->call = c;
    return w;
}

static struct waiter waiter_end(struct waiter *w)
{
    struct waiter copy = *w;
    w->call->waits = NULL;
    mem_free(w);
    return copy;
}

static uint64_t ago(const struct root *r, uint64_t age_us)
{
    uint64_t now = mount_now_us(r->m);
    return now - MIN(now, age_us);
}

void root_name_missed(struct root *r)
{
    if (!is_top(r))
        read_older(r, ago(r, REFRESH_AGE_US));
}

static void refresh_over(struct waiter *w)
{
    struct waiter over = waiter_end(w);
    over.call->m->root->was_read = true;
    over.refreshed(over.call);
}

bool root_is_current(struct root *r)
{
    follow_view(r);
    read_older(r, ago(r, REFRESH_AGE_US));
    return may_go_on(r, ago(r, AGE_MAX_US));
}

/* The timeout ends when a use would start the next read, so a busy mount still never waits for one. */
uint64_t root_give_timeout_us(struct root *r)
{
    uint64_t now_us = mount_now_us(r->m), until_us = now_us + REFRESH_AGE_US;
    for (const struct source *s = r->sources; s; s = s->next)
        if (s->wanted)
            until_us = MIN(until_us, s->read_us ? s->read_us + REFRESH_AGE_US : 0);
    r->in_kernel |= until_us > now_us;
    return until_us - MIN(until_us, now_us);
}

void root_refresh(struct call *c, void (*then)(struct call *c))
{
    struct root *r = c->m->root;
    struct waiter *w = waiter_new(c);
    w->refreshed = then;
    if (!is_top(r)) {
        await_reads(w, ago(r, (uint64_t)(c->m->options->cache_s * 1e6)), LONG_WAIT_MS, refresh_over);
        return;
    }
    follow_view(r);
    read_older(r, ago(r, REFRESH_AGE_US));
    await_reads(w, ago(r, AGE_MAX_US), r->was_read ? WAIT_MS : LONG_WAIT_MS, refresh_over);
}

/* ---- changes ---- */

static void set_over(struct waiter *w, enum rgkv_err err, const char *why)
{
    struct waiter over = waiter_end(w);
    over.was_set(over.call, err, why);
}

static void set_succeeded(struct waiter *w) { set_over(w, RGKV_OK, ""); }

static void set_done(struct call *c, const struct client_effect *e)
{
    struct waiter *w = c->waits;
    if (e->err) {
        set_over(w, e->err, e->why);
        return;
    }
    set_locally(c->m->root, &w->setattr); /* in case the following read fails */
    await_reads(w, mount_now_us(c->m), WAIT_MS, set_succeeded);
}

static void set_send(struct waiter *w)
{
    struct call *c = w->call;
    if (w->cancelled || c->m->stopping) {
        set_over(w, RGKV_CANCELLED, rgkv_err_sentence(RGKV_CANCELLED));
        return;
    }
    kv_root_setattr(&c->m->root->stored, &w->setattr);
    call_send(c, &w->setattr, 0, set_done);
}

void root_set(struct call *c, const struct kv_request *setattr, call_then *then)
{
    struct root *r = c->m->root;
    struct waiter *w = waiter_new(c);
    ASSERT(is_top(r));
    w->was_set = then;
    w->setattr = *setattr;
    w->setattr.flags = 0;
    w->setattr.now_ns = mount_wall_ns();
    if (setattr->set & KV_SET_MTIME)
        await_reads(w, mount_now_us(c->m), LONG_WAIT_MS, set_send);
    else
        set_send(w);
}

struct root *root_new(struct mount *m)
{
    struct root *r = mem_zalloc(sizeof *r);
    int64_t now = mount_wall_ns();
    r->m = m;
    r->defaults = (struct kv_attr){.type = KV_DIR,
                                   .ino = INODE_ROOT,
                                   .mode = 0755,
                                   .uid = m->uid,
                                   .gid = m->gid,
                                   .atime_ns = now,
                                   .mtime_ns = now,
                                   .ctime_ns = now};
    kv_root_init(&r->stored, m->nshards);
    if (is_top(r))
        show_top(r);
    else
        source_want(r, 0, 0);
    follow_view(r);
    if (is_top(r))
        read_older(r, 0); /* otherwise a group that dies before the first use leaves only the defaults */
    return r;
}

void root_free(struct root *r)
{
    if (!r)
        return;
    for (struct source *s = r->sources, *next; s; s = next) {
        next = s->next;
        mem_free(s);
    }
    kv_root_release(&r->stored);
    mem_free(r);
}

/* ---- an upgrade: the times stay, and so does the mode while a group is down ---- */

static void shard_changes_archive(struct archive *a, uint64_t *changes) { ARCHIVE_NUMBER(a, 1, *changes); }

static void stored_archive(struct archive *a, struct kv_root *stored)
{
    ARCHIVE_ARRAY(a, 1, shard_changes_archive, stored->shard_changes, stored->nshards);
    ARCHIVE_NUMBER(a, 2, stored->changes);
    ARCHIVE_NUMBER(a, 3, stored->changed_ns);
    ARCHIVE_NUMBER(a, 4, stored->attrs.version);
    ARCHIVE_NUMBER(a, 5, stored->attrs.set);
    ARCHIVE_NUMBER(a, 6, stored->attrs.mode);
    ARCHIVE_NUMBER(a, 7, stored->attrs.uid);
    ARCHIVE_NUMBER(a, 8, stored->attrs.gid);
    ARCHIVE_NUMBER(a, 9, stored->attrs.atime_ns);
    ARCHIVE_NUMBER(a, 10, stored->attrs.mtime_ns);
    ARCHIVE_NUMBER(a, 11, stored->attrs.ctime_ns);
    ARCHIVE_NUMBER(a, 12, stored->attrs.changes);
}

void root_archive(struct archive *a, struct root *r)
{
    ARCHIVE_PART(a, 1, attr_archive, &r->defaults);
    ARCHIVE_PART(a, 2, stored_archive, &r->stored);
    ARCHIVE_NUMBER(a, 3, r->own.total);
    ARCHIVE_NUMBER(a, 4, r->own.newest_ns);
    ARCHIVE_NUMBER(a, 5, r->own.newest_us);
    ARCHIVE_NUMBER(a, 6, r->was_read);
    if (archive_is_loading(a) && is_top(r))
        show_top(r);
    ARCHIVE_NUMBER(a, ARCHIVE_OPTIONAL, r->in_kernel); /* last, since loading must not notify the kernel */
}
