#include "node/lock/renew.h"

#include "base/mutant.h"
#include "node/internal.h"
#include "node/lock/silences.h"

#define RENEWALS_MAX (LOCK_SESSIONS_MAX + NSHARDS_MAX) /* In one request: in directories, and in the root. */

static bool reports_are_valid(struct bytes reports)
{
    struct reader in = reader_of(reports);
    for (struct lock_report report; in.ok && in.rest.len;)
        lock_report_read(&in, &report);
    return in.ok;
}

static bool is_valid(struct bytes data)
{
    struct reader in = reader_of(data);
    for (unsigned count = 1; in.ok && in.rest.len; count++) {
        struct lock_renewal renewal;
        lock_renewal_read(&in, &renewal);
        in.ok &= count <= RENEWALS_MAX && reports_are_valid(renewal.reports);
    }
    return in.ok;
}

static enum session_verdict verdict_of(const struct replica *r, uint64_t client, const struct lock_renewal *renewal)
{
    if (!replica_serves_shard(r, renewal->shard))
        return MUTANT(frozenrenew) ? SESSION_CONFIRMED : SESSION_UNCONFIRMED;
    const struct lock_session *s = kv_lock_session(r->kv, renewal->shard, renewal->token);
    if (!s || s->client != client || s->ending || s->barred || s->dir == LOCK_VOLUME)
        return SESSION_LOST;
    return leases_is_expiring(r, s) ? SESSION_UNCONFIRMED : SESSION_CONFIRMED;
}

/* The length of the first statuses that fit. The others follow in later renewals, when these are settled. */
static size_t fitting_bytes(struct bytes statuses, size_t bytes_max)
{
    struct reader in = reader_of(statuses);
    if (statuses.len <= bytes_max)
        return statuses.len;
    for (size_t len = 0;; len = statuses.len - in.rest.len) {
        struct lock_status status;
        lock_status_read(&in, &status);
        range_set_release(&status.holdings);
        ASSERT(in.ok);
        if (statuses.len - in.rest.len > bytes_max)
            return len;
    }
}

/* All sessions are visited, so that one entry can end their silences. */
static bool is_admitted(struct node *n, struct replica *r, const struct kv_request *q)
{
    bool admitted = true;
    for (struct reader in = reader_of(q->data); in.rest.len;) {
        struct lock_renewal renewal;
        lock_renewal_read(&in, &renewal);
        if (replica_serves_shard(r, renewal.shard) && verdict_of(r, q->client, &renewal) == SESSION_CONFIRMED)
            admitted &= silences_admit(n, r, kv_lock_session(r->kv, renewal.shard, renewal.token));
    }
    if (!admitted)
        silences_tick(n, r);
    return admitted;
}

static bool has_report(const struct replica *r, const struct lock_renewal *renewal, uint64_t hash)
{
    const struct lease *lease = leases_find(&r->leases, renewal->shard, renewal->token);
    return lease && lease->report.hash == hash;
}

bool renew_serve(struct node *n, struct replica *r, const struct kv_request *q, struct kv_reply *ret_reply)
{
    struct buf *out = &n->scratch;
    struct buf statuses = {0};
    if (!is_valid(q->data)) {
        *ret_reply = (struct kv_reply){.err = RGKV_INVALID};
        return true;
    }
    if (!is_admitted(n, r, q))
        return false;
    /* A hash cannot mean other reports to another leader, as a counter could. */
    uint64_t hash = q->reports_hash ? q->reports_hash : hash64(q->data) | 1;
    bool has_reports = true;
    buf_clear(out);
    for (struct reader in = reader_of(q->data); in.rest.len;) {
        struct lock_renewal renewal;
        lock_renewal_read(&in, &renewal);
        enum session_verdict verdict = verdict_of(r, q->client, &renewal);
        buf_put_u8(out, (uint8_t)verdict);
        if (verdict != SESSION_CONFIRMED)
            continue;
        leases_confirm(n, r, &renewal);
        if (!q->reports_hash)
            leases_keep_report(&r->leases, &renewal, hash, n->now_us);
        has_reports &= has_report(r, &renewal, hash);
        const struct lock_session *s = kv_lock_session(r->kv, renewal.shard, renewal.token);
        /* A status may grant a lock, so it waits in a notice while the shard is closed. */
        if (s && statuses.len < DATA_BYTES_MAX && !holdback_is_closed(&r->holdback, s->shard))
            kv_lock_contended_statuses(r->kv, s, &statuses);
    }
    buf_put(out, bytes_of(statuses.data, fitting_bytes(buf_bytes(&statuses), DATA_BYTES_MAX - out->len)));
    buf_release(&statuses);
    *ret_reply = (struct kv_reply){.data = buf_bytes(out), .attr.version = has_reports ? hash : 0};
    return true;
}
