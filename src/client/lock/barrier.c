/* Before a mount gives holdings back, no change that it accepted under them may still be on its way (P41).
 *
 * The mount flushes, which ends all such changes. But one that ended with a time-out may yet be applied. A later logged
 * request in its shard settles it: that request's floor passes it, so the shard refuses late copies (P12). The floor is
 * the oldest request in flight, so all that is older than the change must have ended first. A rename to
 * another shard goes on by itself, so its shard delays that request until the rename has ended. */
#include "base/mutant.h"
#include "client/lock/internal.h"

static void flush(struct locker *l, struct barrier *b, uint64_t stamp)
{
    b->state = BARRIER_FLUSHING;
    b->id = ++l->last_id;
    b->awaits_rename = false;
    uint64_t ino = b->file ? b->file->key.id : 0;
    effect_push(l, &(struct locker_effect){.kind = LOCKER_FLUSH, .id = b->id, .ino = ino, .stamp = stamp});
}

void barrier_begin(struct locker *l, struct barrier *b, const struct own_session *s, struct own_file *f)
{
    ASSERT(b->state == BARRIER_NONE);
    b->shard = s->dir == LOCK_ROOT ? ANY_SHARD : (uint32_t)s->key.shard;
    b->file = f;
    DL_APPEND(l->barriers, b);
    flush(l, b, f && !l->unsettled ? f->claim.unflushed_stamp : l->stamp);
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
        if (b->shard != ANY_SHARD && b->shard != u->shard && !u->spreads)
            continue;
        passes = false;
        if (u->id > b->id) {
            flush(l, b, l->stamp);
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

void barrier_note_unknown(struct locker *l, uint32_t shard, bool spreads)
{
    struct unsettled *u = l->unsettled;
    if (MUTANT(unsettled))
        return;
    while (u && (u->shard != shard || u->in_flight))
        u = u->next;
    if (!u) {
        u = mem_zalloc(sizeof(*u));
        u->shard = shard;
        DL_APPEND(l->unsettled, u);
    }
    u->id = ++l->last_id;
    u->spreads |= spreads;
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
