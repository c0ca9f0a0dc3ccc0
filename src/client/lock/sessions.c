/* A lost session stays known while programs hold its locks, and while changes that were accepted under them are unsent.
 * Its token is in their fences, so the store refuses them (P40). */
#include "base/mutant.h"
#include "client/lock/internal.h"

#define LOST_LOCKS_REPORTED_MAX 32u /* For each session. */

struct own_session *own_session_find(const struct locker *l, uint32_t shard, uint64_t token)
{
    const struct session_key key = {shard, token};
    struct own_session *s;
    HASH_FIND(hh, l->sessions, &key, sizeof(key), s);
    return s;
}

static bool precedes(const struct own_session *older, const struct own_session *s)
{
    return s->dir != LOCK_ROOT && older->dir == s->dir && older->key.shard == s->key.shard &&
           older->key.token < s->key.token;
}

/* The shard opens a second session in a directory only after the first one has ended. */
static void lose_predecessors(struct locker *l, const struct own_session *s)
{
    for (struct own_session *older = l->sessions; older; older = older->hh.next)
        if (precedes(older, s))
            own_session_lose(l, older);
}

bool own_session_follows_lost_locks(const struct locker *l, const struct own_session *s)
{
    for (const struct own_session *older = l->fencing; older && l->stats.lost; older = older->next)
        if (older->n_locks && precedes(older, s))
            return true;
    return false;
}

struct own_session *own_session_join(struct locker *l, const struct lock_status *status, uint64_t root_epoch)
{
    struct own_session *s = own_session_find(l, status->shard, status->token);
    if (!s) {
        s = mem_zalloc(sizeof(*s));
        s->key = (struct session_key){status->shard, status->token};
        s->dir = status->dir;
        s->lost = s->dir == LOCK_ROOT && root_epoch != l->root_epoch;
        HASH_ADD(hh, l->sessions, key, sizeof(s->key), s);
        l->leases_us = 0;
        lose_predecessors(l, s);
    }
    s->used_us = l->now_us;
    return s->lost || s->close != CLOSE_NONE ? NULL : s;
}

void own_session_free(struct locker *l, struct own_session *s)
{
    HASH_DELETE(hh, l->sessions, s);
    mem_free(s);
}

bool own_session_is_trusted(const struct locker *l, const struct own_session *s)
{
    return s->confirmed && (l->now_us - s->confirmed_us < LEASE_TRUST_US || MUTANT(noclock));
}

/* A request in flight stays: its reply no longer matches the claim. */
static void claim_clear(struct locker *l, struct own_file *f)
{
    struct claim *c = &f->claim;
    barrier_cancel(l, &c->barrier);
    range_set_release(&c->holdings);
    mem_free(c->recalls);
    *c = (struct claim){.session = c->session, .in_flight = c->in_flight};
    for (struct waiter *w = f->waiters; w; w = w->next)
        w->sent = w->answered = false;
    own_file_wake(l, f);
}

void own_session_detach(struct locker *l, struct own_file *f)
{
    ASSERT(!file_has_locks(f));
    claim_clear(l, f);
    DL_DELETE(f->claim.session->files, f);
    f->claim.session = NULL;
}

struct loss_report {
    struct locker *l;
    struct locker_effect effect;
    unsigned left;
};

static bool report_lost(const struct lock *lock, void *arg)
{
    struct loss_report *report = arg;
    if (report->left == 0)
        return false;
    report->left--;
    report->effect.lost = *lock;
    effect_push(report->l, &report->effect);
    return true;
}

static void lose(struct locker *l, struct own_session *s)
{
    bool in_root = s->dir == LOCK_ROOT;
    struct loss_report report = {l, {.kind = LOCKER_LOST, .lost_in_root = in_root}, LOST_LOCKS_REPORTED_MAX};
    s->lost = true;
    s->ended_id = ++l->last_id;
    l->stats.lost += s->n_locks;
    l->stats.losses += s->n_locks;
    l->n_lost_in_root += in_root ? s->n_locks : 0;
    l->leases_us = 0;
    for (struct own_file *f = s->files; f; f = f->next) {
        report.effect.ino = f->key.id;
        lock_table_each(f->table, report_lost, &report);
        claim_clear(l, f);
    }
}

void own_session_lose_root(struct locker *l)
{
    l->root_epoch++;
    for (struct own_session *s = l->sessions; s; s = s->hh.next)
        if (s->dir == LOCK_ROOT && !s->lost && s->close == CLOSE_NONE)
            lose(l, s);
}

/* Tells the shard that the mount grants no more locks under the session, so that an operator's `end` need not wait for
 * the lease (P159). The shard refuses the session's writes already, so no barrier is needed. */
static void confirm_loss(struct locker *l, const struct own_session *s)
{
    struct lock_request *r = lock_request_new(l, REQUEST_LOST, KV_LOCK_CLOSE, (uint32_t)s->key.shard);
    lock_target_put(&r->data, &(struct lock_target){.client = client_id(l->engine), .token = s->key.token});
    lock_request_submit(l, r, LEASE_EXPIRY_US);
}

void own_session_lose(struct locker *l, struct own_session *s)
{
    if (s->lost || s->close != CLOSE_NONE)
        return;
    if (s->dir == LOCK_ROOT) {
        own_session_lose_root(l);
        return;
    }
    lose(l, s);
    confirm_loss(l, s);
}
