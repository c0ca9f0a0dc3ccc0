/* The status of a claim follows from the claims of its file, and is never stored. */
#include "kv/lock/locks.h"

/* A claim that gained holdings since must acknowledge again, because its mount may not use them. */
static bool has_acknowledged(const struct claim *c, const struct claim_want *w)
{
    return claim_has_seen(c, MAX(w->ticket, c->gained));
}

static struct want_status want_status_of(const struct claim *c, const struct claim_want *w)
{
    struct want_status status = {.id = w->want.id, .state = w->state};
    for (unsigned i = 0; want_waits(w) && i < c->file->n_claims; i++) {
        const struct claim *other = c->file->claims[i];
        const struct lock_range *conflict = range_set_conflict(&other->head.holdings, lock_want_range(&w->want));
        if (other == c || !conflict)
            continue;
        if (has_acknowledged(other, w))
            return (struct want_status){w->want.id, WANT_BLOCKED, *conflict};
        status.state = WANT_RECALLING;
    }
    return status;
}

static struct lock_range spanning(struct lock_range a, struct lock_range b)
{
    if (lock_range_is_mapping(a) || lock_range_is_mapping(b)) /* It is given up with the last lock anyway. */
        return lock_range_is_mapping(a) ? b : a;
    return (struct lock_range){MIN(a.first, b.first), MAX(a.last, b.last), MAX(a.type, b.type)};
}

static void recalls_find(const struct claim *c, struct lock_status *s)
{
    s->must_ack = s->renaming = claim_is_renaming(c);
    s->n_recalls = 0;
    struct lock_range last = {0};
    for (unsigned i = 0; i < c->file->n_waiters; i++) {
        const struct waiter *w = &c->file->queue[i];
        struct lock_range range = lock_want_range(&w->entry->want);
        if (w->claim == c || !range_set_conflict(&c->head.holdings, range))
            continue;
        last = s->n_recalls == LOCK_RECALLS_MAX ? spanning(last, range) : range;
        s->n_recalls = MIN(s->n_recalls + 1, LOCK_RECALLS_MAX);
        s->recalls[s->n_recalls - 1] = last;
        s->must_ack |= !has_acknowledged(c, w->entry);
    }
}

/* The status borrows the holdings. Its fields are set one by one, because the arrays are large. */
static void status_of(const struct claim *c, uint64_t revision, struct lock_status *ret_s)
{
    const struct lock_session *session = &c->holder->session;
    ret_s->ino = c->head.ino;
    ret_s->shard = session->shard;
    ret_s->token = session->token;
    ret_s->dir = session->dir;
    ret_s->revision = revision;
    ret_s->serial = c->serial;
    ret_s->holdings = c->head.holdings;
    ret_s->n_wants = c->n_wants;
    for (unsigned i = 0; i < c->n_wants; i++)
        ret_s->wants[i] = want_status_of(c, &c->wants[i]);
    recalls_find(c, ret_s);
}

void claim_status_put(const struct claim *c, uint64_t revision, struct buf *out)
{
    struct lock_status s;
    status_of(c, revision, &s);
    lock_status_put(out, &s);
}

/* If two hashes collide, a notice is left out, and the next renewal brings the status. */
bool claim_refresh(struct locks *l, struct claim *c)
{
    struct lock_status s;
    uint64_t before = c->status_hash;
    status_of(c, 0, &s);
    bool recalled = s.n_recalls || s.renaming;
    claim_set_marks(c, recalled || s.n_wants, recalled);
    buf_clear(&l->scratch);
    lock_status_put(&l->scratch, &s);
    c->status_hash = hash64(buf_bytes(&l->scratch));
    return c->status_hash != before;
}
