#include "base/array.h"
#include "base/removed_volume.h"
#include "base/staging_name.h"
#include "node/internal.h"

#define CHECK_GAP_US 1000000u

static bool is_silent_owner(const struct leases *l, const struct lock_session *s)
{
    const struct lease *lease = session_owns_volume(s) ? leases_find(l, s->shard, s->token) : NULL;
    return lease && l->clock_us - lease->heard_us >= LEASE_EXPIRY_US;
}

/* No user writes to removed volumes or staging directories, and an unfinished rollback has a notice of its own. */
static bool needs_notice(const struct replica *r, struct bytes name)
{
    const struct unfinished_rollbacks *rollbacks = &r->limit_monitor.result.unfinished;
    ARRAY_FOR_EACH(const struct unfinished_rollback, u, rollbacks->all, rollbacks->n)
        if (bytes_eq(name, bytes_str(u->volume)))
            return false;
    return !bytes_starts(name, bytes_str(REMOVED_PREFIX)) && !bytes_starts(name, bytes_str(STAGING_PREFIX));
}

/* Writes the new list to n->scratch. Once no read is missing, it also records the sessions. */
static enum rgkv_err read_names(struct node *n, struct replica *r, const struct kv_request *q,
                                struct kv_reply *ret_reply, struct buf *misses)
{
    unsigned position = 0, listed = 0;
    bool missed = false;
    struct silent_owner sessions[SILENT_OWNERS_MAX];
    buf_clear(&n->scratch);
    const struct lock_session *s = leases_next_session(r, NULL, &position);
    for (; s && listed < SILENT_OWNERS_MAX; s = leases_next_session(r, s, &position)) {
        if (!is_silent_owner(&r->leases, s))
            continue;
        size_t before = n->scratch.len;
        enum rgkv_err err = kv_lock_path(r->kv, s->shard, s->volume.dir, 0, &n->scratch, misses);
        missed |= err == RGKV_PENDING;
        if (err || !needs_notice(r, bytes_from(buf_bytes(&n->scratch), before))) {
            n->scratch.len = before;
            continue;
        }
        buf_put_u8(&n->scratch, 0);
        sessions[listed++] = (struct silent_owner){s->shard, s->token};
    }
    if (missed)
        return RGKV_PENDING;
    memcpy(r->silent_owners.sessions, sessions, listed * sizeof(*sessions));
    r->silent_owners.n_sessions = listed;
    return RGKV_OK;
}

/* True if a listed owner has returned or lost its volume. The advice to evict would then hit a live owner. */
static bool is_outdated(const struct replica *r)
{
    ARRAY_FOR_EACH(const struct silent_owner, o, r->silent_owners.sessions, r->silent_owners.n_sessions) {
        const struct lock_session *s = kv_lock_session(r->kv, o->shard, o->token);
        if (!s || !is_silent_owner(&r->leases, s))
            return true;
    }
    return false;
}

/* Each attempt has a fresh prefetch_wait, so the check never falls back to a read that would stall the loop. */
void silent_owners_tick(struct node *n, struct replica *r)
{
    struct silent_owners *o = &r->silent_owners;
    if (!replica_serves(n, r))
        return;
    if (is_outdated(r)) {
        silent_owners_step_down(n, r);
        node_report_soon(n);
    }
    if (n->now_us < o->next_us)
        return;
    o->next_us = n->now_us + CHECK_GAP_US;
    if (!prefetch_read(n, r, read_names, NULL, &(struct prefetch_wait){0}, NULL))
        buf_set(&o->volumes, buf_bytes(&n->scratch));
}

void silent_owners_step_down(struct node *n, struct replica *r)
{
    buf_release(&r->silent_owners.volumes);
    r->silent_owners = (struct silent_owners){0};
}
