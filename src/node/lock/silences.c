#include "node/lock/silences.h"

#include "base/mutant.h"
#include "kv/lock/silence.h"
#include "node/internal.h"

#define OVERDUE_US 200000u /* After the time at which a renewal was expected. */
#define LOG_STEP_US 500000u

struct plan {
    struct buf entry;
    unsigned count;
    uint64_t due_us; /* On the lease clock. */
};

static uint64_t overdue_us(const struct lease *lease)
{
    return lease->heard_us + lease_interval_us(lease) + OVERDUE_US;
}

uint32_t silences_measure_us(const struct leases *l, const struct lease *lease)
{
    return l->clock_us < overdue_us(lease) ? 0 : (uint32_t)MIN(l->clock_us - lease->heard_us, LEASE_EXPIRY_US);
}

/* The time at which the logged silence is out of date. */
static uint64_t due_us_of(const struct leases *l, const struct lease *lease, const struct lock_session *s)
{
    if (l->clock_us - lease->heard_us < s->silence_us && !MUTANT(silence_kept))
        return 0;
    if (s->silence_us == LEASE_EXPIRY_US)
        return UINT64_MAX;
    return MAX(overdue_us(lease), lease->heard_us + MIN(s->silence_us + LOG_STEP_US, LEASE_EXPIRY_US));
}

/* Silent sessions join an entry before they are due, so that they share the later entries. On a full disk a silence
 * could not be taken back, and would stop the session's renewals. */
static void plan_session(struct plan *p, const struct leases *l, const struct lease *lease,
                         const struct lock_session *s, bool is_full)
{
    uint64_t silence_us = l->clock_us - lease->heard_us, due_us = due_us_of(l, lease, s);
    bool has_ended = silence_us < s->silence_us && !MUTANT(silence_kept);
    bool has_grown = !is_full && due_us != UINT64_MAX && l->clock_us >= overdue_us(lease);
    p->due_us = MIN(p->due_us, is_full && !has_ended ? l->clock_us + LOG_STEP_US : due_us);
    if (p->count == SILENCES_MAX || (!has_ended && !has_grown))
        return;
    uint32_t logged_us = has_ended ? 0 : silences_measure_us(l, lease);
    session_silence_put(&p->entry, &(struct session_silence){s->shard, s->token, logged_us});
    p->count++;
}

static void propose(struct node *n, struct replica *r, struct bytes entry)
{
    struct kv_command c = {.kind = KV_SILENCES, .time_us = replica_time_us(n, r), .silences = entry};
    struct raft_status raft;
    raft_status(r->raft, &raft);
    if (replica_propose(n, r, kv_command_encode(&c), 0, 0))
        r->leases.silences_due_us = r->leases.clock_us + TICK_US;
    else
        leases_note_silences(&r->leases, entry, raft.last_index + 1);
}

/* An entry of an earlier leader that is not applied yet may end a silence. */
static bool may_propose(const struct replica *r)
{
    return r->leases.n_leases && r->leases.silences_index <= r->applied.index && leases_are_own(r);
}

void silences_tick(struct node *n, struct replica *r)
{
    struct leases *l = &r->leases;
    struct plan p = {.due_us = UINT64_MAX};
    unsigned position = 0;
    if (l->clock_us < l->silences_due_us || !may_propose(r))
        return;
    bool is_full = replica_disk_full(n, r);
    for (const struct lock_session *s = NULL; (s = leases_next_session(r, s, &position));) {
        const struct lease *lease = leases_find(l, s->shard, s->token);
        if (lease && session_has_lease(s))
            plan_session(&p, l, lease, s, is_full);
    }
    l->silences_due_us = p.due_us;
    if (p.count && p.due_us <= l->clock_us)
        propose(n, r, buf_bytes(&p.entry));
    buf_release(&p.entry);
}

uint64_t silences_deadline_us(const struct replica *r)
{
    const struct leases *l = &r->leases;
    if (l->silences_due_us == UINT64_MAX || !may_propose(r))
        return UINT64_MAX;
    return l->clock_read_us + (l->silences_due_us - MIN(l->silences_due_us, l->clock_us));
}

bool silences_admit(struct node *n, struct replica *r, const struct lock_session *s)
{
    const struct lease *lease = leases_find(&r->leases, s->shard, s->token);
    uint64_t index = lease ? lease->silence_index : r->leases.silences_index;
    if ((!s->silence_us && index <= r->applied.index) || MUTANT(silence_kept))
        return true;
    leases_end_silence(n, r, s);
    r->leases.silences_due_us = 0;
    return false;
}
