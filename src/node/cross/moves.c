/* Shard moves, seen from a group: what the controller's view makes its leader log. pulls.c and pull_source.c copy the rows.
 *
 *   view says (holder h, epoch e, target t)     ours: state st at epoch ep          the leader logs
 *   ------------------------------------------  ----------------------------------  ------------------------------
 *   t = us, h ≠ us                              e > ep                              import(e, from h; h = 0: empty)
 *   h = us, t = none                            prepared at ep = e                  activate(e)
 *                                               frozen or serving, e > ep           thaw(e)          (P14)
 *   neither                                     frozen, e ≥ ep                      drop(e)          (P4)
 *                                               importing or prepared, e > ep       drop(e)
 *   h = t = us (ctrl/recovery.h)                e > ep, or suspended at ep = e      revive(e)
 *   h ≠ us, and our recovery has ended          suspended, e > ep                   discard(e)
 *   h ≠ us, and a recovery runs                 serving, e > ep                     freeze(e)        (P151)
 *
 * From FORMAT_HISTORIES on, no complete copy is dropped, or overwritten by an import, while a recovery runs, because
 * the copy may be a rival (P151).
 *
 * When the destination sends MSG_PULL at the epoch e of the view's move, and we serve at ep < e, the leader logs
 * copy(e), and freeze(e) once little is left (P16, kv/move/copy.c). The destination's first request waits here until
 * the view or the entry that it needs has arrived.
 * A destination that cannot take a piece reports that, and the controller aborts the move at once. The next attempt freezes the shard only
 * after the destination has taken a first copy of it.
 * All of it is level-triggered: the same view gives the same command until the state has changed; apply decides (P11, P17). */
#include "base/mutant.h"
#include "node/core/recovery.h"
#include "node/internal.h"

#define TIME_STANDS_US (SESSION_TTL_US / 4) /* a client uses it as long again before it asks anew: that must not be near the TTL (P5) */

static void log_shard(struct node *n, struct replica *r, enum kv_command_kind kind, uint32_t shard, uint64_t epoch, uint64_t from)
{
    shard_log_propose(n, r, &(struct kv_command){.kind = kind, .shard = shard, .epoch = epoch, .from = from});
}

/* ---- the table at the head of this file ---- */

/* True: something is to be done, and was logged unless that was just now. */
static bool react_as_holder(struct node *n, struct replica *r, uint32_t s, const struct ctrl_shard *v, const struct kv_shard_status *st)
{
    if (v->target)
        return false; /* the destination asks for what it needs */
    if (st->state == KV_PREPARED && st->epoch == v->epoch)
        log_shard(n, r, KV_ACTIVATE, s, v->epoch, 0);
    else if ((st->state == KV_FROZEN || st->state == KV_SERVING) &&
             (v->epoch > st->epoch || (MUTANT(thaw_stale) && st->state == KV_FROZEN)))
        log_shard(n, r, KV_THAW, s, v->epoch, 0);
    else
        return false;
    return true;
}

/* In a cluster of one group, both ends of a rename are in one log. */
static bool revive(struct node *n, struct replica *r, uint32_t s, const struct ctrl_shard *v, const struct kv_shard_status *st)
{
    if (v->epoch < st->epoch || (v->epoch == st->epoch && st->state != KV_SUSPENDED))
        return false;
    shard_log_propose(n, r, &(struct kv_command){.kind = KV_REVIVE, .shard = s, .epoch = v->epoch, .after = kv_import_cursor(r->kv, s),
                                           .renumber = n->view.n_groups > 1});
    return true;
}

/* Until the recovery has ended, the controller may still choose this copy. */
static bool discard(struct node *n, struct replica *r, uint32_t s, const struct ctrl_shard *v, const struct kv_shard_status *st)
{
    bool ended = ctrl_view_group(&n->view, r->desc.gid)->recovery.id == kv_recovery_id(r->kv) && !ctrl_recovery_runs(&n->view);
    if (v->holder == r->desc.gid || v->epoch <= st->epoch || !(ended || MUTANT(lost_discards_early)))
        return false;
    log_shard(n, r, KV_DISCARD, s, v->epoch, 0);
    return true;
}

/* True if the leader has applied all entries of earlier terms. Until then its log may contain unapplied pieces of a
 * shard. If it requested them again, the end of the new reply would be applied to the older pieces. */
static bool knows_what_came(const struct replica *r)
{
    struct raft_status s;
    raft_status(r->raft, &s);
    return raft_term_at(r->raft, r->applied.index) == s.term;
}

/* Keeps a complete copy of another group's shard while a recovery runs, and freezes the copy if it is still served.
 * Only another history can have left it served, and the mounts of that history must not write to it any more. Returns
 * true while the freeze is pending. */
static bool keep_for_recovery(struct node *n, struct replica *r, uint32_t s, const struct ctrl_shard *v,
                              const struct kv_shard_status *st)
{
    if (st->state != KV_SERVING || v->epoch <= st->epoch || MUTANT(rival_serves))
        return false;
    if (knows_what_came(r)) /* Else the freeze of an earlier move may be in the log. */
        log_shard(n, r, KV_FREEZE, s, v->epoch, 0);
    return true;
}

static bool may_be_rival(const struct node *n, const struct kv_shard_status *st)
{
    return n->view.format >= FORMAT_HISTORIES && st->state != KV_NONE && st->state != KV_IMPORTING &&
           ctrl_recovery_runs(&n->view) && !(MUTANT(rival_dropped) && st->state == KV_FROZEN);
}

static bool react(struct node *n, struct replica *r, uint32_t s)
{
    const struct ctrl_shard *v = &n->view.shards[s];
    struct kv_shard_status st;
    uint64_t us = r->desc.gid;
    kv_shard_status(r->kv, s, &st);
    if (v->holder == us && ctrl_shard_revives(v)) {
        return revive(n, r, s, v, &st);
    } else if (st.state == KV_SUSPENDED) {
        return discard(n, r, s, v, &st);
    } else if (v->holder == us) {
        return react_as_holder(n, r, s, v, &st);
    } else if (may_be_rival(n, &st)) {
        return keep_for_recovery(n, r, s, v, &st);
    } else if (v->target == us) {
        if (v->epoch <= st.epoch)
            return false;
        log_shard(n, r, KV_IMPORT, s, v->epoch, v->holder);
    } else if ((st.state == KV_FROZEN && v->epoch >= st.epoch) ||
               ((st.state == KV_FROZEN || st.state == KV_SERVING) && MUTANT(drop_stale)) ||
               ((st.state == KV_IMPORTING || st.state == KV_PREPARED) && v->epoch > st.epoch)) {
        log_shard(n, r, KV_DROP, s, v->epoch, 0);
    } else {
        return false;
    }
    return true;
}

/* ---- time, applies, new views ---- */

static bool ends_phase(const struct kv_command *c)
{
    switch (c->kind) {
    case KV_IMPORT_END: case KV_ACTIVATE: case KV_THAW: case KV_DROP: case KV_RECOVER: case KV_REVIVE: case KV_DISCARD:
        return true;
    case KV_IMPORT: case KV_FREEZE: case KV_REQUEST: case KV_CLOCK: case KV_CHUNK: case KV_COPY: case KV_COPY_SUM: case KV_FORMAT:
    case KV_LEASE_HOLDER: case KV_BARRIER: case KV_DROP_SNAPSHOT: case KV_VERIFY: case KV_ANNOUNCE: case KV_SILENCES:
    case KV_EVICT:
        break;
    }
    return false;
}

void moves_applied(struct node *n, struct replica *r, const struct kv_command *c, enum rgkv_err result)
{
    if (c->kind == KV_REQUEST || c->kind == KV_CLOCK || c->kind == KV_LEASE_HOLDER || c->kind == KV_SILENCES ||
        c->kind == KV_EVICT)
        return;
    moves_wake(r);
    /* A group below the floor reports no leader, so a KV_FORMAT entry changes the report too. */
    if ((ends_phase(c) || c->kind == KV_FORMAT) && replica_is_leader(r))
        node_report_soon(n);
    pulls_applied(n, r, c, result);
}

#define CLOCK_LATE_US 250000u /* what is due is collected together with what becomes due soon after: each write in place leaves something */

/* One at a time, and not only when nothing else is under way: writes may never stop. The group's format follows the cluster's first. */
static void log_clock(struct node *n, struct replica *r, bool wanted)
{
    struct kv_command c = {.kind = KV_CLOCK, .time_us = replica_time_us(n, r)};
    if (n->view.format > kv_format(r->kv)) {
        c.kind = KV_FORMAT;
        c.epoch = n->view.format;
        wanted = true;
    } else if (recovery_ids_sum(&n->view) && recovery_ids_sum(&n->view) != kv_announced_id(r->kv)) {
        c.kind = KV_ANNOUNCE;
        c.recovery_id = recovery_ids_sum(&n->view);
        wanted = true;
    }
    if (wanted || (kv_clock_due(r->kv, c.time_us, CLOCK_LATE_US) && apply_lag_admits(n, r)))
        replica_propose_clock(n, r, &c);
}

bool moves_renew_time(struct node *n, struct replica *r)
{
    bool stands = replica_time_us(n, r) > kv_time_us(r->kv) + TIME_STANDS_US;
    if (stands)
        log_clock(n, r, true);
    return stands;
}

/* False: nothing is to be done for any shard until a view or a command changes one. */
static bool check_shards(struct node *n, struct replica *r)
{
    bool busy = false, may_pull = knows_what_came(r);
    for (uint32_t s = 0; s < n->view.nshards; s++) {
        struct kv_shard_status st;
        busy |= react(n, r, s);
        kv_shard_status(r->kv, s, &st);
        if (st.state != KV_IMPORTING || !st.from)
            continue;
        if (may_pull)
            pulls_advance(n, r, s, &st);
        busy = true;
    }
    return busy;
}

void moves_tick(struct node *n, struct replica *r)
{
    pull_source_tick(n, r);
    if (!replica_is_leader(r) || !replica_has_floor(r) || !shard_log_has_view(n, r) || n->stopping) {
        pulls_end(r);
        r->moves.phase_index = 0;
        r->moves.idle = false;
        return;
    }
    pulls_prune(r);
    r->moves.idle = r->moves.idle || !check_shards(n, r);
    log_clock(n, r, false);
}

void moves_wake(struct replica *r) { r->moves.idle = false; }

uint64_t moves_deadline_us(const struct node *n, const struct replica *r)
{
    uint64_t at = MIN(pulls_deadline_us(n, r), pull_source_deadline_us(n, r));
    return replica_is_leader(r) ? MIN(at, n->now_us + 200000) : at;
}

void moves_release(struct replica *r)
{
    mem_free(r->moves.proposals);
    throttle_release(r);
    pull_source_release(r);
    pulls_end(r);
}
