/* Before a mount gives holdings back, no change that it accepted under them may still be on its way (P41).
 *
 * The mount flushes, which ends all such changes. But one that ended with a time-out may yet be applied. A later logged
 * request in its shard settles it: that request's floor passes it, so the shard refuses late copies (P12). The floor is
 * the oldest request in flight, so all that is older than the change must have ended first. A rename to
 * another shard goes on by itself, so its shard delays that request until the rename has ended.
 *
 * A lock covers what its fence covers: a top-level directory, or everything if it is in the root. The flush also sends
 * the writes to other shards that have returned, because the next holder is to see them. But a group that is down holds
 * back only the locks whose own programs have such writes there. */
#include "base/mutant.h"
#include "client/lock/internal.h"
#include "kv/txn/txn.h"

bool flush_awaits_call(const struct flush_scope *s, uint64_t stamp, bool in_shard)
{
    return stamp <= s->stamp && (in_shard || s->shard == ANY_SHARD || stamp >= s->root_stamp);
}

bool flush_awaits_writes(const struct flush_scope *s, struct buffered_writes w)
{
    return w.in_shard || s->shard == ANY_SHARD || w.of_holder || !w.is_blocked;
}

bool locker_group_is_down(const struct locker *l, uint32_t shard)
{
    const struct ctrl_view *view = client_view(l->engine);
    if (!view || shard >= view->nshards)
        return false;
    uint64_t gid = view->shards[shard].holder;
    return !gid || client_group_health(l->engine, gid) == CLIENT_GROUP_DOWN;
}

static bool delays(const struct unsettled *u, const struct barrier *b)
{
    return b->in_root || u->target == b->shard || u->target == ANY_SHARD;
}

/* To raise a floor, the flush waits for everything: a request may have been redirected to that shard. */
static struct flush_scope scope_of(const struct locker *l, const struct barrier *b)
{
    const struct claim *c = b->file ? &b->file->claim : NULL;
    for (const struct unsettled *u = l->unsettled; u; u = u->next)
        if (delays(u, b))
            return (struct flush_scope){.stamp = l->stamp, .shard = ANY_SHARD};
    uint64_t locked_stamp = c ? c->locked_stamp : 0;
    return (struct flush_scope){.stamp = c ? c->unflushed_stamp : l->stamp,
                                .shard = b->shard,
                                .root_stamp = b->in_root ? locked_stamp : UINT64_MAX};
}

static void flush(struct locker *l, struct barrier *b)
{
    b->state = BARRIER_FLUSHING;
    b->id = ++l->last_id;
    b->awaits_rename = false;
    uint64_t ino = b->file ? b->file->key.id : 0;
    effect_push(l, &(struct locker_effect){.kind = LOCKER_FLUSH, .id = b->id, .ino = ino, .scope = scope_of(l, b)});
}

void barrier_begin(struct locker *l, struct barrier *b, const struct own_session *s, struct own_file *f)
{
    ASSERT(b->state == BARRIER_NONE);
    b->shard = (uint32_t)s->key.shard;
    b->in_root = s->dir == LOCK_ROOT;
    b->file = f;
    DL_APPEND(l->barriers, b);
    flush(l, b);
}

void barrier_cancel(struct locker *l, struct barrier *b)
{
    if (b->state == BARRIER_NONE)
        return;
    DL_DELETE(l->barriers, b);
    b->state = BARRIER_NONE;
}

static void settle(struct locker *l, struct unsettled *u)
{
    if (u->in_flight || lock_request_precedes(l, u->id, u->shard))
        return;
    struct lock_request *r = lock_request_new(l, REQUEST_SETTLE, KV_LOCK_CLOSE, u->shard);
    r->unsettled = u;
    u->in_flight = true;
    lock_target_put(&r->data, &(struct lock_target){.client = client_id(l->engine)});
    lock_request_submit(l, r, 0);
}

static void advance(struct locker *l, struct barrier *b)
{
    bool passes = true;
    for (struct unsettled *u = l->unsettled; u; u = u->next) {
        if (!delays(u, b))
            continue;
        passes = false;
        if (u->id > b->id) {
            flush(l, b);
            return;
        }
        settle(l, u);
    }
    if (!passes)
        return;
    barrier_cancel(l, b);
    if (b->file)
        own_file_wake(l, b->file);
    else
        l->leases_us = 0;
}

void barrier_flushed(struct locker *l, uint64_t id)
{
    struct barrier *b;
    DL_SEARCH_SCALAR(l->barriers, b, id, id);
    if (!b)
        return; /* Its session was lost meanwhile. */
    b->state = BARRIER_SETTLING;
    b->awaits_rename = false;
    advance(l, b);
}

void barrier_note_rename(struct locker *l, uint64_t id)
{
    struct barrier *b;
    DL_SEARCH_SCALAR(l->barriers, b, id, id);
    if (!b || !b->file)
        return;
    b->awaits_rename = true;
    own_file_wake(l, b->file);
}

void barriers_advance(struct locker *l)
{
    for (struct barrier *b = l->barriers, *next; b; b = next) {
        next = b->next;
        if (b->state == BARRIER_SETTLING)
            advance(l, b);
    }
}

static void note_unsettled(struct locker *l, uint32_t shard, uint32_t target)
{
    struct unsettled *u = l->unsettled;
    while (u && (u->shard != shard || u->target != target || u->in_flight))
        u = u->next;
    if (!u) {
        u = mem_alloc(sizeof(*u));
        *u = (struct unsettled){.shard = shard, .target = target};
        DL_APPEND(l->unsettled, u);
    }
    u->id = ++l->last_id;
}

/* A path may be redirected to any shard, but a directory's number and a name in the root are not. */
static uint32_t rename_target(const struct locker *l, const struct client_effect *done)
{
    const struct kv_request *q = done->request;
    const struct ctrl_view *view = client_view(l->engine);
    uint64_t dir;
    struct bytes below;
    if (key_number(q->key2, &dir, &below) || !key_parent(q->key2).len)
        return view ? kv_key_shard(q->key2, view->nshards) : ANY_SHARD;
    return bytes_eq(key_top(q->key), key_top(q->key2)) ? done->shard : ANY_SHARD;
}

void barrier_note_unknown(struct locker *l, const struct client_effect *done)
{
    struct txn t;
    if (MUTANT(unsettled))
        return;
    note_unsettled(l, done->shard, done->shard);
    if (done->op == KV_RENAME)
        note_unsettled(l, done->shard, rename_target(l, done));
    if (done->op == KV_TXN && txn_parse(done->request->data, &t))
        for (struct txn_line line; txn_next(&t.lines, &line);)
            note_unsettled(l, done->shard, line.shard);
}

/* After a failure the next sweep tries again. */
void barrier_settled(struct locker *l, struct unsettled *u, enum rgkv_err err)
{
    u->in_flight = false;
    if (err)
        return;
    DL_DELETE(l->unsettled, u);
    mem_free(u);
    barriers_advance(l);
}
