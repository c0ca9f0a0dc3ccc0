#include "fuse/shared/open/multipart.h"

#include <stdio.h>
#include <utlist.h>

#include "fuse/shared/open/commit.h"
#include "fuse/shared/open/held.h"
#include "fuse/shared/open/state.h"

/* A piece is first in `queue` with its bytes, then in `in_flight`, where the client has a copy. Two requests in flight
 * may be applied in any order, so a piece waits if it overlaps one in flight or changes the size. */
struct piece {
    struct call call; /* Counted as background work of the mount. */
    struct multipart *u;
    struct kv_request q;
    struct kv_range *ranges;
    struct buf data;
    size_t bytes;
    uint64_t from, to; /* The span of its ranges. */
    bool renews;       /* The piece is empty, and only keeps the upload from expiring. */
    struct piece *prev, *next;
};

struct multipart_waiter {
    struct multipart *u;
    struct call *call;
    bool all;
    call_then *then;
    struct multipart_waiter *prev, *next;
};

struct multipart {
    struct mount *m;
    struct inode *node;      /* A reference. */
    struct buf first_key;    /* The file's key when the upload began, or empty. */
    struct kv_upload upload; /* The id is 0 until the upload is open. */
    uint64_t size, gaps;
    uint64_t doubtful_renewals; /* They may have been applied, but `upload.pieces` does not count them. */
    struct piece *queue, *in_flight;
    unsigned n;    /* Pieces in both lists. */
    unsigned refs; /* Requests in flight, and a running wake_waiters. */
    enum rgkv_err err;
    enum rgkv_err refused; /* The store had no space for accepted data, which waits for multipart_retry(). */
    struct margin margin;  /* From the reply to the last piece. It includes the space of the old value. */
    bool opens_accepted;   /* The first piece has accepted data. */
    char why[160];
    bool grew;           /* A piece was added since the last multipart_renew(). */
    bool ended, dropped; /* Committed or abandoned. It is freed when `refs` is 0. */
    struct multipart_waiter *waiters;
};

static void collect(struct multipart *u)
{
    if (!u->ended || u->refs)
        return;
    ASSERT(!u->waiters && !u->n);
    inode_unref(&u->m->inodes, u->node);
    buf_release(&u->first_key);
    mem_free(u);
}

/* ---- waiting ---- */

static bool wait_is_over(const struct multipart *u, const struct multipart_waiter *w)
{
    if (u->err || u->refused)
        return (!w->all && u->err) || !u->in_flight;
    return w->all ? !u->n && u->upload.id : multipart_has_room(u);
}

static enum rgkv_err error_of(const struct multipart *u) { return u->err ? u->err : u->refused; }

static void waiter_end(struct multipart_waiter *w, enum rgkv_err err, const char *why)
{
    struct call *c = w->call;
    call_then *then = w->then;
    DL_DELETE(w->u->waiters, w);
    c->cancel = NULL;
    c->waits = NULL;
    mem_free(w);
    then(c, err, why);
}

/* A woken call may change the list, so the search restarts after each. */
static void wake_waiters(struct multipart *u)
{
    struct multipart_waiter *w, *next;
    u->refs++;
    for (w = u->waiters; w; w = next) {
        next = w->next;
        if (!wait_is_over(u, w))
            continue;
        waiter_end(w, error_of(u), u->err ? u->why : "");
        next = u->waiters;
    }
    u->refs--;
}

static void wait_cancel(struct call *c) { waiter_end(c->waits, RGKV_CANCELLED, rgkv_err_sentence(RGKV_CANCELLED)); }

void multipart_wait(struct multipart *u, bool all, struct call *c, call_then *then)
{
    struct multipart_waiter *w = mem_zalloc(sizeof *w);
    *w = (struct multipart_waiter){.u = u, .call = c, .all = all, .then = then};
    if (wait_is_over(u, w)) {
        mem_free(w);
        then(c, error_of(u), u->err ? u->why : "");
        return;
    }
    ASSERT(!c->cancel);
    c->cancel = wait_cancel;
    c->waits = w;
    c->awaits_writes = true;
    DL_APPEND(u->waiters, w);
}

/* ---- pieces ---- */

static void piece_release(struct call *c)
{
    struct piece *p = (struct piece *)c;
    buf_release(&p->data);
    mem_free(p->ranges);
}

static void piece_free(struct multipart *u, struct piece **list, struct piece *p)
{
    DL_DELETE(*list, p);
    u->n--;
    u->m->shared->multipart_bytes -= p->bytes;
    u->m->shared->background--;
    call_end(&p->call);
}

static void drop_queue(struct multipart *u)
{
    while (u->queue)
        piece_free(u, &u->queue, u->queue);
}

/* Without the commit the value is unchanged, so the error is never UNKNOWN. */
static void fail(struct multipart *u, enum rgkv_err err, const char *why)
{
    if (err == RGKV_NOT_FOUND && (u->node->ino || inode_name_is_stale(u->node)))
        err = RGKV_STALE;
    if (!u->err) {
        u->err = err == RGKV_UNKNOWN || err == RGKV_CANCELLED ? RGKV_UNREACHABLE
                                                              : err; /* Later calls were not interrupted. */
        snprintf(u->why, sizeof u->why, "a piece of the value could not be stored, so the value is as it was: %s", why);
    }
    drop_queue(u);
}

static bool conflicts(const struct piece *p, const struct piece *with)
{
    return (p->q.flags | with->q.flags) & KV_TRUNCATE || (p->from < with->to && with->from < p->to);
}

static bool may_send(const struct multipart *u, const struct piece *p)
{
    const struct piece *with;
    DL_FOREACH(u->in_flight, with)
        if (conflicts(p, with))
            return false;
    return true;
}

static void piece_done(struct call *c, const struct client_effect *e);

static void pump(struct multipart *u)
{
    struct piece *p;
    while ((p = u->queue) && u->upload.id && !error_of(u) && may_send(u, p)) {
        DL_DELETE(u->queue, p);
        DL_APPEND(u->in_flight, p);
        u->refs++;
        p->q.upload.id = u->upload.id;
        call_ask_node(&p->call, u->node, &p->q, piece_done);
        buf_release(&p->data); /* The client has a copy. */
    }
}

/* A failed renewal does no harm, because the next one may still be in time. An empty piece adds nothing to the hash. */
static void piece_failed(struct multipart *u, const struct piece *p, const struct client_effect *e)
{
    if (!p->renews) {
        fail(u, e->err, e->err == RGKV_STALE ? MULTIPART_GONE : e->why);
        return;
    }
    u->upload.pieces--;
    u->doubtful_renewals += e->err == RGKV_UNKNOWN || e->err == RGKV_CANCELLED;
}

/* Puts a refused piece with accepted data back into the queue. No piece in flight overlaps it, so the order of the
 * pieces does not matter. */
static void piece_refused(struct multipart *u, struct piece *p, const struct client_effect *e)
{
    buf_put(&p->data, e->request->data);
    p->q.data = buf_bytes(&p->data);
    DL_DELETE(u->in_flight, p);
    DL_PREPEND(u->queue, p);
    u->refused = e->err;
}

static void piece_done(struct call *c, const struct client_effect *e)
{
    struct piece *p = (struct piece *)c;
    struct multipart *u = p->u;
    if (p->q.asks_margin)
        u->margin = (struct margin){e->err ? 0 : e->reply->margin_bytes, mount_now_us(u->m)};
    if (p->q.acknowledged && is_lack_of_space(e->err) && !u->ended && !u->err) {
        piece_refused(u, p, e);
    } else {
        if (e->err)
            piece_failed(u, p, e);
        piece_free(u, &u->in_flight, p);
    }
    pump(u);
    bool drop_waits = u->dropped;
    wake_waiters(u);
    u->refs--;
    if (drop_waits)
        multipart_abandon(u);
    else
        collect(u);
}

static void span(struct piece *p)
{
    p->from = UINT64_MAX;
    for (unsigned i = 0; i < p->q.n_ranges; i++) {
        p->from = MIN(p->from, p->ranges[i].offset);
        p->to = MAX(p->to, p->ranges[i].offset + p->ranges[i].len);
    }
}

static struct piece *piece_new(struct multipart *u, struct write_buffer *pending)
{
    struct piece *p = call_begin(u->m, NULL, "piece", sizeof *p);
    p->u = u;
    p->call.release = piece_release;
    p->call.needs_name = true; /* A piece does not touch the file. */
    call_node(&p->call, u->node);
    write_buffer_take(pending, &p->q, &p->ranges, &p->data);
    p->q.op = KV_UPLOAD_WRITE;
    p->bytes = p->data.len;
    span(p);
    return p;
}

static void enqueue(struct multipart *u, struct piece *p)
{
    u->upload.pieces++;
    u->upload.hash += kv_piece_hash(&p->q);
    uint64_t written = u->size - u->gaps + p->bytes;
    if (p->q.flags & KV_TRUNCATE)
        u->size = p->q.new_size;
    u->size = MAX(u->size, p->to);
    u->gaps = u->size - MIN(u->size, written);
    u->n++;
    u->m->shared->multipart_bytes += p->bytes;
    u->m->shared->background++;
    DL_APPEND(u->queue, p);
    if (u->err)
        drop_queue(u);
    pump(u);
}

void multipart_add(struct multipart *u, struct write_buffer *pending, bool accepted)
{
    struct piece *p = piece_new(u, pending);
    if (!p->q.n_ranges && !(p->q.flags & KV_TRUNCATE)) {
        call_end(&p->call);
        return;
    }
    p->q.asks_margin = mount_format(u->m) >= FORMAT_HOLDS;
    p->q.acknowledged = accepted;
    if (accepted)
        call_outlast_timeout(&p->call);
    u->grew = true;
    enqueue(u, p);
}

void multipart_renew(struct multipart *u)
{
    bool is_due = !u->grew && !u->n && !u->err;
    u->grew = false;
    if (!is_due)
        return;
    struct piece *p = piece_new(u, &(struct write_buffer){.multipart = true});
    p->renews = true;
    enqueue(u, p);
}

bool multipart_has_room(const struct multipart *u)
{
    return !u->refused && u->n < (u->m->shared->multipart_bytes < MULTIPART_BYTES_MAX ? MULTIPART_PIECES_MAX : 1);
}

bool multipart_busy(const struct multipart *u) { return u->n && !error_of(u); }
bool multipart_is_stored(const struct multipart *u) { return !u->n && !u->err; }
struct margin multipart_margin(const struct multipart *u) { return u->margin; }
uint64_t multipart_size(const struct multipart *u) { return u->size; }
uint64_t multipart_gaps(const struct multipart *u) { return u->gaps; }
enum rgkv_err multipart_failed(const struct multipart *u) { return u->err; }
const char *multipart_why(const struct multipart *u) { return u->why; }

/* ---- begin and end ---- */

static void opened(struct call *c, const struct client_effect *e)
{
    struct multipart *u = ((struct piece *)c)->u;
    if (held_retries(c, u->node, e)) {
        call_ask_node(c, u->node, &(struct kv_request){.op = KV_UPLOAD_OPEN, .acknowledged = u->opens_accepted},
                      opened);
        return;
    }
    if (u->opens_accepted && is_lack_of_space(e->err))
        u->refused = e->err;
    else if (e->err)
        fail(u, e->err, e->why);
    else
        u->upload.id = e->reply->attr.version;
    pump(u);
    wake_waiters(u);
    call_end(c);
    u->refs--;
    if (u->ended && u->dropped && !error_of(u))
        multipart_abandon(u);
    else
        collect(u);
}

static void remember_key(struct multipart *u)
{
    struct key key;
    if (!tree_key(u->node, &key))
        buf_put(&u->first_key, key_bytes_of(&key));
}

static void send_open(struct multipart *u)
{
    struct piece *opening = call_begin(u->m, NULL, "piece", sizeof *opening);
    opening->u = u;
    u->refs++;
    call_node(&opening->call, u->node);
    if (u->opens_accepted)
        call_outlast_timeout(&opening->call);
    const struct kv_request q = {.op = KV_UPLOAD_OPEN, .acknowledged = u->opens_accepted};
    call_ask_node(&opening->call, u->node, &q, opened);
}

struct multipart *multipart_new(struct mount *m, struct inode *n, bool accepted)
{
    struct multipart *u = mem_zalloc(sizeof *u);
    *u = (struct multipart){.m = m, .node = inode_ref(n), .opens_accepted = accepted};
    remember_key(u);
    send_open(u);
    return u;
}

void multipart_retry(struct multipart *u)
{
    if (!u->refused || u->err)
        return;
    u->refused = RGKV_OK;
    if (u->upload.id)
        pump(u);
    else
        send_open(u);
}

void multipart_request(const struct multipart *u, struct kv_request *q)
{
    q->upload = u->upload;
    q->upload.length = u->size;
    q->op = KV_PUT;
    q->flags |= KV_UPLOADED;
    q->data = BYTES_EMPTY;
}

/* The store's count of pieces only grows, so counting upwards finds it, also if a renewal is applied late. */
bool multipart_recount(struct multipart *u)
{
    if (!u->doubtful_renewals)
        return false;
    u->doubtful_renewals--;
    u->upload.pieces++;
    return true;
}

void multipart_free(struct multipart *u)
{
    u->ended = true;
    collect(u);
}

static void drop_done(struct call *c, const struct client_effect *e)
{
    struct multipart *u = ((struct piece *)c)->u;
    call_end(c); /* If the request was lost, the upload expires. */
    u->refs--;
    collect(u);
}

/* A file that was never stored has no inode number, and may have lost its name. Its first key still leads to the shard
 * of the upload, so the request then uses that key. An upload that is not dropped counts against limits until it
 * expires. */
static void drop(struct multipart *u)
{
    const struct kv_request q = {.op = KV_UPLOAD_DROP, .key = buf_bytes(&u->first_key), .upload.id = u->upload.id};
    struct piece *c = call_begin(u->m, NULL, "piece", sizeof *c);
    c->u = u;
    c->call.needs_name = true; /* The file may be closed by now, and must not be pinned again. */
    call_node(&c->call, u->node);
    u->refs++;
    if (q.key.len && tree_address(u->node, &(struct key){0}, &(struct kv_request){.op = q.op}))
        call_ask(&c->call, &q, drop_done);
    else
        call_ask_node(&c->call, u->node, &q, drop_done);
}

void multipart_abandon(struct multipart *u)
{
    if (!u)
        return;
    drop_queue(u);
    while (u->waiters)
        waiter_end(u->waiters, RGKV_OK, ""); /* The writer tries the write buffer again. */
    u->ended = u->dropped = true;
    if (u->in_flight) /* A piece after the drop would count against a key's quota again. piece_done retries. */
        return;
    if (u->upload.id && !u->m->stopping) /* A stopping mount leaves the upload to expire. */
        drop(u);
    else
        collect(u); /* opened() retries. */
}

void multipart_archive(struct archive *a, struct mount *m, struct inode *n, struct multipart **u)
{
    if (archive_is_loading(a)) {
        *u = mem_alloc(sizeof **u);
        **u = (struct multipart){.m = m, .node = inode_ref(n)};
        remember_key(*u);
    }
    ASSERT(!(*u)->n && !(*u)->refs);
    ARCHIVE_NUMBER(a, 1, (*u)->upload.id);
    ARCHIVE_NUMBER(a, 2, (*u)->upload.pieces);
    ARCHIVE_NUMBER(a, 3, (*u)->upload.hash);
    ARCHIVE_NUMBER(a, 4, (*u)->size);
    ARCHIVE_NUMBER(a, 5, (*u)->err);
    archive_text(a, 6, (*u)->why, sizeof(*u)->why);
    ARCHIVE_NUMBER(a, ARCHIVE_OPTIONAL, (*u)->gaps);
    ARCHIVE_NUMBER(a, ARCHIVE_OPTIONAL + 1, (*u)->doubtful_renewals);
}
