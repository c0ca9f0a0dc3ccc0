/* Runs the steps of tasks. The directory parked last starts the next task, so few directories are open at a time. */
#include "client/mirror/tasks.h"

#include <utlist.h>

#include "base/quote.h"

#define BUSY_TASKS_MAX 32u

/* ---- lifetime ---- */

static void make_ready(struct task *t) { DL_APPEND(t->m->ready, t); }

struct task *task_new(struct mirror *m, struct task *parent, struct bytes name, step *first)
{
    struct task *t = mem_alloc(sizeof *t + name.len);
    *t = (struct task){.m = m, .parent = parent, .then = first, .name = bytes_of(t->name_room, name.len)};
    if (name.len)
        memcpy(t->name_room, name.data, name.len);
    if (parent)
        parent->n_children++;
    m->n_busy++;
    DL_APPEND2(m->all, t, prev_of_all, next_of_all);
    make_ready(t);
    return t;
}

void task_let_go(struct task *t)
{
    if (t->ino)
        volume_forget(t->m->volume, t->ino, 1);
    t->ino = 0;
}

void listing_release(struct listing *l)
{
    buf_release(&l->source.entries);
    buf_release(&l->source.last_name);
    buf_release(&l->target.entries);
    buf_release(&l->target.last_name);
    buf_release(&l->found);
    buf_release(&l->recorded);
}

void task_free(struct task *t)
{
    struct volume_result r;
    if (t->op && volume_cancel(t->m->volume, t, &r) == VOLUME_NOT_SAFE)
        mirror_call_done(t, &r);
    task_let_go(t);
    DL_DELETE2(t->m->all, t, prev_of_all, next_of_all);
    listing_release(&t->listing);
    buf_release(&t->reply.data);
    buf_release(&t->contents.piece);
    buf_release(&t->contents.old);
    buf_release(&t->xattrs.wanted);
    buf_release(&t->xattrs.names);
    mem_free(t);
}

void task_count(struct task *t, uint64_t done_bytes)
{
    done_bytes = MIN(done_bytes, t->work_bytes);
    t->work_bytes -= done_bytes;
    t->m->status.done_bytes += done_bytes;
}

void task_end(struct task *t)
{
    struct mirror *m = t->m;
    struct task *parent = t->parent;
    task_count(t, UINT64_MAX);
    task_free(t);
    m->n_busy--;
    if (!parent && m->finished)
        task_new(m, NULL, BYTES_EMPTY, m->finished);
    if (parent && !--parent->n_children && parent->joins) {
        parent->joins = false;
        m->n_busy++;
        make_ready(parent);
    }
}

/* ---- paths and errors ---- */

/* Sets `out` to the path of `t` relative to `ancestor`. */
static struct bytes path_below(const struct task *ancestor, const struct task *t, struct buf *out)
{
    size_t len = 0;
    for (const struct task *a = t; a != ancestor; a = a->parent)
        len += a->name.len + (a != t);
    buf_clear(out);
    uint8_t *to = buf_grow(out, len);
    for (const struct task *a = t; a != ancestor; a = a->parent) {
        if (a != t)
            to[--len] = '/';
        len -= a->name.len;
        memcpy(to + len, a->name.data, a->name.len);
    }
    return buf_bytes(out);
}

/* A directory of format 1 is not in the inode index, so the path starts at the nearest ancestor that is. */
void task_source_address(const struct task *t, struct bytes *ret_key, struct bytes *ret_path)
{
    struct mirror *m = t->m;
    const struct task *base = t->parent ? t->parent : t;
    while (base->parent && !base->source.indexed)
        base = base->parent;
    buf_clear(&m->key);
    *ret_key = base->parent ? key_for_ino(base->source.ino, buf_grow(&m->key, KEY_NUMBER_BYTES)) : m->source.name;
    *ret_path = path_below(base, t, &m->path);
}

void task_fail(struct task *t, enum rgkv_err err)
{
    struct mirror *m = t->m;
    const struct task *top = t;
    if (m->status.state == MIRROR_FAILED)
        return;
    while (top->parent)
        top = top->parent;
    if (t->reads_source && err == RGKV_STALE) {
        buf_printf(&m->why, "the snapshot was dropped");
    } else if (t->reads_source && t == top && err == RGKV_NOT_FOUND) {
        buf_printf(&m->why, "the snapshot does not have the directory");
    } else {
        quote_name(&m->why, t == top ? bytes_str(".") : path_below(top, t, &m->path));
        buf_printf(&m->why, "%s: %s", t->reads_source ? " in the snapshot" : "", rgkv_err_sentence(err));
    }
    m->status.state = MIRROR_FAILED;
    m->status.err = err;
    m->status.why = buf_string(&m->why);
}

static void resume(struct task *t, enum rgkv_err err, struct bytes data)
{
    t->reply.err = err;
    buf_set(&t->reply.data, data);
    if (err && !t->may_fail)
        task_fail(t, err);
    else
        make_ready(t);
}

/* ---- requests ---- */

static void ask(struct task *t, struct kv_request q, step *then)
{
    struct mirror *m = t->m;
    q.large = true;
    t->then = then;
    t->may_fail = false;
    t->reads_source = q.fs_snapshot != 0;
    t->request = ++m->last_request;
    m->request = (struct mirror_request){t->request, q};
    DL_APPEND(m->asking, t);
}

void task_read_source(struct task *t, struct kv_request q, step *then)
{
    task_source_address(t, &q.key, &q.data);
    q.fs_snapshot = t->m->source.fs_snapshot;
    q.shard = t->m->source.shard;
    ask(t, q, then);
}

/* A file's inode number may stem from another shard, so the volume root's number routes the request. */
void task_read_target(struct task *t, struct kv_request q, step *then)
{
    struct mirror *m = t->m;
    bool lists = q.op == KV_LIST;
    buf_clear(&m->key);
    q.key = key_for_ino(lists ? t->target.ino : volume_root(m->volume), buf_grow(&m->key, KEY_NUMBER_BYTES));
    q.flags |= lists ? 0 : KV_IF_INO | KV_MUST_EXIST;
    q.ino = lists ? 0 : t->target.ino;
    ask(t, q, then);
}

void task_change_held(struct task *t, struct kv_request q, step *then)
{
    buf_clear(&t->m->key);
    q.key = key_for_ino(t->ino, buf_grow(&t->m->key, KEY_NUMBER_BYTES));
    q.flags |= KV_KNOWS_VOLUMES;
    q.now_ns = t->m->now_ns;
    ask(t, q, then);
}

void mirror_replied(struct mirror *m, uint64_t id, const struct client_effect *done)
{
    struct task *t;
    DL_SEARCH_SCALAR(m->asking, t, request, id);
    if (!t)
        return;
    DL_DELETE(m->asking, t);
    t->request = 0;
    const struct kv_reply *r = done->err ? &(struct kv_reply){0} : done->reply;
    t->reply.attr = r->attr;
    t->reply.more = r->more;
    resume(t, done->err, r->data);
}

/* ---- calls ---- */

void mirror_call_done(void *tag, const struct volume_result *r)
{
    struct task *t = tag;
    if (!r->err && (t->op == VOLUME_LOOKUP || t->op == VOLUME_CREATE || t->op == VOLUME_LINK)) {
        task_let_go(t);
        t->ino = r->file.ino;
    }
    t->op = 0;
    t->reply.number = r->number;
    if (t->m->status.state == MIRROR_WORKING)
        resume(t, r->err, r->data);
}

static void call(struct task *t, struct volume_call *c, step *then)
{
    struct volume_result r;
    c->ino = c->ino ? c->ino : t->ino;
    c->now_ns = t->m->now_ns;
    t->then = then;
    t->op = c->op;
    t->reads_source = false;
    if (volume_call(t->m->volume, c, t, t->m->now_us, &r))
        mirror_call_done(t, &r);
}

void task_must(struct task *t, struct volume_call c, step *then)
{
    t->may_fail = false;
    call(t, &c, then);
}

void task_try(struct task *t, struct volume_call c, step *then)
{
    t->may_fail = true;
    call(t, &c, then);
}

void task_hold(struct task *t, step *then)
{
    struct volume_call c = {.op = VOLUME_LOOKUP, .ino = volume_root(t->m->volume), .name = bytes_str(".")};
    if (t->parent) {
        c.ino = t->parent->ino;
        c.name = t->name;
    }
    task_must(t, c, then);
}

struct volume_stat task_stat(const struct task *t)
{
    struct volume_stat s;
    bool known = volume_peek(t->m->volume, t->ino, &s);
    ASSERT(known);
    return s;
}

/* ---- waiting for other tasks ---- */

void task_park(struct task *t, step *then)
{
    t->then = then;
    t->m->n_busy--;
    DL_PREPEND(t->m->parked, t);
}

void task_join(struct task *t, step *then)
{
    t->then = then;
    t->joins = t->n_children > 0;
    if (t->joins)
        t->m->n_busy--;
    else
        make_ready(t);
}

void task_block(struct task *t, step *then)
{
    t->then = then;
    DL_APPEND(t->m->blocked, t);
}

void tasks_unblock(struct mirror *m)
{
    DL_CONCAT(m->ready, m->blocked);
    m->blocked = NULL;
}

static struct task *take_task(struct mirror *m)
{
    struct task *t = m->ready;
    if (t) {
        DL_DELETE(m->ready, t);
    } else if (m->n_busy < BUSY_TASKS_MAX && (t = m->parked)) {
        DL_DELETE(m->parked, t);
        m->n_busy++;
    }
    return t;
}

bool mirror_next(struct mirror *m, uint64_t now_us, int64_t now_ns, struct mirror_request *ret_r)
{
    m->now_us = now_us;
    m->now_ns = now_ns;
    m->request.id = 0;
    for (struct task *t; !m->request.id && m->status.state == MIRROR_WORKING && (t = take_task(m));)
        t->then(t);
    *ret_r = m->request;
    return m->request.id != 0;
}
