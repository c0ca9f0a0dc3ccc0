#include "node/lock/leases.h"

#include "base/array.h"
#include "base/mutant.h"
#include "kv/lifetime.h"
#include "kv/lock/silence.h"
#include "node/internal.h"

#define REPORT_BYTES_MAX (32u << 20) /* Of all leases of a replica. Further locks are only counted. */
#define INTERVAL_MAX_US 2000000u     /* A mount gives a slower renewal up. */

const struct lock_session *leases_next_session(const struct replica *r, const struct lock_session *s,
                                               unsigned *position)
{
    s = s ? kv_lock_session_after(r->kv, s->shard, s->token) : NULL;
    for (uint32_t shard; !s && kv_lock_shard_at(r->kv, *position, &shard); ++*position)
        if (replica_serves_shard(r, shard))
            s = kv_lock_session_after(r->kv, shard, 0);
    return s;
}

/* ---- the table ---- */

static struct lease *find(const struct leases *l, uint32_t shard, uint64_t token)
{
    if (shard >= l->nshards)
        return NULL;
    const struct shard_leases *of = &l->shards[shard];
    unsigned at = ARRAY_SEARCH(of->leases, of->n, token, token);
    return at < of->n && of->leases[at].token == token ? &of->leases[at] : NULL;
}

const struct lease *leases_find(const struct leases *l, uint32_t shard, uint64_t token)
{
    return find(l, shard, token);
}

static void forget_report(struct leases *l, struct lease *lease)
{
    l->n_held -= lease->report.n_held;
    l->n_waiting -= lease->report.n_waiting;
    l->report_bytes -= lease->report.locks.len;
    buf_release(&lease->report.locks);
}

static void drop_shard(struct leases *l, uint32_t shard)
{
    struct shard_leases *of = &l->shards[shard];
    for (unsigned i = 0; i < of->n; i++)
        forget_report(l, &of->leases[i]);
    l->n_leases -= of->n;
    mem_free(of->leases);
    *of = (struct shard_leases){.stale = of->stale};
}

void leases_step_down(struct node *n, struct replica *r)
{
    struct leases *l = &r->leases;
    for (uint32_t shard = 0; shard < l->nshards; shard++)
        drop_shard(l, shard);
    mem_free(l->shards);
    mem_free(l->stale_shards);
    *l = (struct leases){0};
}

/* False: the leader has never seen a session, and sees none in this shard. */
static bool has_table(const struct node *n, struct replica *r, uint32_t shard)
{
    struct leases *l = &r->leases;
    if (shard >= kv_nshards(r->kv))
        return false;
    if (l->shards || !kv_lock_session_after(r->kv, shard, 0))
        return l->shards != NULL;
    l->nshards = kv_nshards(r->kv);
    l->shards = mem_zalloc(l->nshards * sizeof(*l->shards));
    l->stale_shards = mem_alloc(l->nshards * sizeof(*l->stale_shards));
    l->clock_us = LEASE_EXPIRY_US;
    l->clock_read_us = n->now_us;
    l->due_us = UINT64_MAX;
    return true;
}

/* ---- time ---- */

static uint64_t read_clock_us(const struct node *n, struct leases *l)
{
    l->clock_us += MIN(n->now_us - l->clock_read_us, LEASE_STALL_US);
    l->clock_read_us = n->now_us;
    return l->clock_us;
}

uint64_t leases_deadline_us(const struct node *n, const struct replica *r)
{
    return r->leases.n_leases ? r->leases.clock_read_us + LEASE_STALL_US / 2 : UINT64_MAX;
}

bool leases_is_expiring(const struct replica *r, const struct lock_session *s)
{
    for (unsigned i = 0; i < r->leases.n_expiries; i++) {
        const struct proposed_expiry *e = &r->leases.expiries[i];
        if (e->shard == s->shard && e->token == s->token && e->index > r->applied.index)
            return true;
    }
    return false;
}

static bool is_rollback(const struct replica *r, const struct lock_session *s)
{
    const struct unfinished_rollbacks *list = &r->limit_monitor.result.unfinished;
    ARRAY_FOR_EACH(const struct unfinished_rollback, u, list->all, list->n)
        if (u->shard == s->shard && u->token == s->token)
            return true;
    return false;
}

static uint64_t expiry_us(const struct replica *r, const struct lock_session *s, const struct lease *lease)
{
    uint64_t recalled_us = MUTANT(margin) ? LEASE_TRUST_US / 4 : LEASE_EXPIRY_US;
    if (!lease || !session_has_lease(s) || leases_is_expiring(r, s))
        return UINT64_MAX;
    if (session_owns_volume(s) && (is_rollback(r, s) || MUTANT(volume_unwanted))) /* V15 */
        return lease->heard_us + recalled_us;
    if (session_owns_volume(s)) /* V2 */
        return lease->wanted_us >= lease->heard_us + recalled_us ? lease->wanted_us : UINT64_MAX;
    bool delays_others = s->n_recalled || lease->owns_files || s->volume.taking || s->revoked;
    return lease->heard_us + (delays_others ? recalled_us : LEASE_ABANDONED_US);
}

uint64_t leases_expiry_us(const struct replica *r, const struct lock_session *s)
{
    return expiry_us(r, s, find(&r->leases, s->shard, s->token));
}

/* ---- following the state machine ---- */

static void drop_ended(struct replica *r, uint32_t shard)
{
    struct shard_leases *of = &r->leases.shards[shard];
    unsigned kept = 0;
    for (unsigned i = 0; i < of->n; i++) {
        if (kv_lock_session(r->kv, shard, of->leases[i].token))
            of->leases[kept++] = of->leases[i];
        else
            forget_report(&r->leases, &of->leases[i]);
    }
    r->leases.n_leases -= of->n - kept;
    of->n = kept;
}

/* A new lease begins with its logged silence, or `silence_us`. Tokens grow, so it follows all other leases. */
static void update_shard(struct node *n, struct replica *r, uint32_t shard, uint64_t silence_us)
{
    struct leases *l = &r->leases;
    if (!has_table(n, r, shard))
        return;
    if (!replica_serves_shard(r, shard)) {
        drop_shard(l, shard);
        return;
    }
    drop_ended(r, shard);
    struct shard_leases *of = &l->shards[shard];
    uint64_t now_us = read_clock_us(n, l);
    const struct lock_session *s = kv_lock_session_after(r->kv, shard, 0);
    for (unsigned i = 0; s; i++, s = kv_lock_session_after(r->kv, shard, s->token)) {
        if (i == of->n) {
            ARRAY_RESERVE_ONE(of->leases, of->n, of->cap);
            of->leases[of->n++] = (struct lease){.token = s->token,
                                                 .client = s->client,
                                                 .heard_us = now_us - MAX(silence_us, s->silence_us),
                                                 .renewed_us = now_us,
                                                 .silence_index = l->silences_index,
                                                 .n_wanted = s->volume.n_wanted,
                                                 .owns_files = s->dir == LOCK_OWNER};
            l->n_leases++;
            l->silences_due_us = MIN(l->silences_due_us, now_us + LEASE_RENEW_US);
        }
        struct lease *lease = &of->leases[i];
        ASSERT(lease->token == s->token);
        l->endings += s->ending && !lease->ending;
        lease->ending = s->ending;
        if (lease->n_wanted != s->volume.n_wanted)
            lease->wanted_us = now_us;
        lease->n_wanted = s->volume.n_wanted;
        l->due_us = MIN(l->due_us, expiry_us(r, s, lease));
    }
}

void leases_begin(struct node *n, struct replica *r)
{
    uint32_t shard;
    for (unsigned i = 0; kv_lock_shard_at(r->kv, i, &shard); i++)
        update_shard(n, r, shard, MUTANT(hot) ? LEASE_EXPIRY_US : 0);
}

void leases_find_due(struct node *n, struct replica *r)
{
    r->leases.due_us = UINT64_MAX;
    for (uint32_t shard = 0; shard < r->leases.nshards; shard++)
        if (r->leases.shards[shard].n)
            update_shard(n, r, shard, 0);
}

static void mark_stale(const struct node *n, struct replica *r, uint32_t shard)
{
    struct leases *l = &r->leases;
    if (!has_table(n, r, shard) || l->shards[shard].stale)
        return;
    l->shards[shard].stale = true;
    l->stale_shards[l->n_stale++] = shard;
}

void leases_follow_all(struct node *n, struct replica *r)
{
    uint32_t shard;
    for (unsigned i = 0; kv_lock_shard_at(r->kv, i, &shard); i++)
        update_shard(n, r, shard, 0);
}

/* The leases still show the sessions before the command. */
static void count_losses(struct node *n, struct replica *r, const struct kv_request *q)
{
    struct lock_target target;
    if (q->shard >= r->leases.nshards || !lock_target_parse(q->data, &target))
        return;
    const struct shard_leases *of = &r->leases.shards[q->shard];
    for (unsigned i = 0; i < of->n; i++) {
        const struct lease *lease = &of->leases[i];
        if (lease->client != target.client || lease->ending || lease->owns_files)
            continue;
        const struct lock_session *s = kv_lock_session(r->kv, q->shard, lease->token);
        if (!s || s->ending)
            metrics_count_lost_session(n);
    }
    update_shard(n, r, q->shard, 0);
}

bool leases_are_own(const struct replica *r)
{
    struct raft_status raft;
    raft_status(r->raft, &raft);
    return raft.role == RAFT_LEADER && raft.term == r->applied.term;
}

/* An earlier leader has logged these, so this one has confirmed nothing yet. */
static void inherit_silences(struct node *n, struct replica *r, struct bytes silences)
{
    struct reader in = reader_of(silences);
    for (struct session_silence named; session_silence_next(&in, &named);) {
        struct lease *lease = find(&r->leases, named.shard, named.token);
        const struct lock_session *s = lease ? kv_lock_session(r->kv, named.shard, named.token) : NULL;
        if (!s)
            continue;
        lease->heard_us = read_clock_us(n, &r->leases) - s->silence_us;
        mark_stale(n, r, named.shard);
    }
}

void leases_note_silences(struct leases *l, struct bytes silences, uint64_t index)
{
    struct reader in = reader_of(silences);
    for (struct session_silence named; session_silence_next(&in, &named);) {
        struct lease *lease = find(l, named.shard, named.token);
        ASSERT(lease);
        lease->silence_index = index;
    }
    l->silences_index = index;
}

void leases_applied(struct node *n, struct replica *r, const struct kv_command *c)
{
    const struct lock_change *change;
    if (!replica_is_leader(r))
        return;
    for (size_t i = 0; (change = kv_lock_change_at(r->kv, i)); i++)
        mark_stale(n, r, change->shard);
    if (c->kind == KV_SILENCES && !leases_are_own(r))
        inherit_silences(n, r, c->silences);
    if (c->kind != KV_REQUEST) {
        /* One run may freeze and thaw a shard, so its state is followed at once. */
        if (c->kind >= KV_IMPORT && c->kind <= KV_COPY_SUM)
            update_shard(n, r, c->shard, MUTANT(hotmove) ? LEASE_EXPIRY_US : 0);
        return;
    }
    if (c->request.op == KV_LOCK_EXPIRE || c->request.op == KV_LOCK_END)
        count_losses(n, r, &c->request);
    if ((kv_op_is_lock(c->request.op) && c->request.op != KV_LOCK_BAR) || kv_op_is_volume(c->request.op) ||
        c->request.op == KV_SETTLE)
        mark_stale(n, r, c->request.shard);
}

void leases_update(struct node *n, struct replica *r)
{
    struct leases *l = &r->leases;
    if (!l->shards)
        return;
    read_clock_us(n, l);
    for (unsigned i = 0; i < l->n_expiries;)
        if (l->expiries[i].index <= r->applied.index)
            l->expiries[i] = l->expiries[--l->n_expiries];
        else
            i++;
    while (l->n_stale) {
        uint32_t shard = l->stale_shards[--l->n_stale];
        l->shards[shard].stale = false;
        update_shard(n, r, shard, 0);
    }
}

/* ---- renewals ---- */

void leases_keep_report(struct leases *l, const struct lock_renewal *renewal, uint64_t hash, uint64_t now_us)
{
    struct lease *lease = find(l, renewal->shard, renewal->token);
    if (!lease)
        return;
    struct lease_report *report = &lease->report;
    uint32_t n_reported = 0, n_waiting = 0;
    for (struct reader in = reader_of(renewal->reports); in.rest.len;) {
        struct lock_report lock;
        lock_report_read(&in, &lock);
        ASSERT(in.ok);
        n_waiting += lock.waiting;
        n_reported += !lock.waiting;
    }
    forget_report(l, lease);
    *report = (struct lease_report){.known = true, .hash = hash, .received_us = now_us, .n_waiting = n_waiting};
    report->n_held = report->n_omitted = MAX(renewal->n_locks, n_reported);
    l->n_held += report->n_held;
    l->n_waiting += n_waiting;
    if (l->report_bytes + renewal->reports.len > REPORT_BYTES_MAX)
        return;
    report->n_omitted -= n_reported;
    buf_put(&report->locks, renewal->reports);
    l->report_bytes += report->locks.len;
}

void leases_confirm(struct node *n, struct replica *r, const struct lock_renewal *renewal)
{
    struct lease *lease = find(&r->leases, renewal->shard, renewal->token);
    if (!lease) /* Its silence will begin later than now. */
        return;
    uint64_t now_us = read_clock_us(n, &r->leases);
    lease->gaps_us[0] = lease->gaps_us[1];
    lease->gaps_us[1] = now_us - lease->renewed_us;
    lease->heard_us = lease->renewed_us = now_us;
    r->leases.silences_due_us = MIN(r->leases.silences_due_us, now_us + lease_interval_us(lease));
}

void leases_end_silence(struct node *n, struct replica *r, const struct lock_session *s)
{
    struct lease *lease = find(&r->leases, s->shard, s->token);
    if (lease)
        lease->heard_us = read_clock_us(n, &r->leases);
}

/* A mount behind a slow link renews less often. One late renewal does not show that. */
uint64_t lease_interval_us(const struct lease *lease)
{
    uint64_t seen_us = MIN(MIN(lease->gaps_us[0], lease->gaps_us[1]), INTERVAL_MAX_US);
    return MAX(seen_us, lease->owns_files ? OWNER_RENEW_US : LEASE_RENEW_US);
}

/* ---- entries ---- */

enum rgkv_err leases_propose(struct node *n, struct replica *r, enum kv_op op, const struct lock_session *s,
                             uint64_t *ret_index)
{
    struct raft_status raft;
    struct buf data = {0};
    lock_target_put(&data, &(struct lock_target){.client = s->client, .token = s->token});
    struct kv_command c = {.kind = KV_REQUEST,
                           .time_us = replica_time_us(n, r),
                           .request = {.op = op, .shard = s->shard, .data = buf_bytes(&data)}};
    raft_status(r->raft, &raft);
    enum rgkv_err err = replica_propose(n, r, kv_command_encode(&c), 0, 0);
    buf_release(&data);
    if (!err)
        *ret_index = raft.last_index + 1;
    return err;
}

enum rgkv_err leases_expire(struct node *n, struct replica *r, const struct lock_session *s)
{
    struct leases *l = &r->leases;
    struct proposed_expiry e = {.shard = s->shard, .token = s->token};
    enum rgkv_err err = l->n_expiries == EXPIRIES_MAX ? RGKV_BUSY : leases_propose(n, r, KV_LOCK_EXPIRE, s, &e.index);
    if (!err)
        l->expiries[l->n_expiries++] = e;
    return err;
}
