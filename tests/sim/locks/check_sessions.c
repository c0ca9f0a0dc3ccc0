/* Sessions, as the applied log and the replies to renewals show them. The limits are those that users are promised, so
 * they are not taken from the product's headers. */
#include "tests/sim/locks/model.h"

#include <utlist.h>

#include "kv/lock/state.h"

#define TRUST_US (4 * SECOND_US) /* A mount grants locks for so long after it submitted a confirmed renewal. */
#define KEPT_US 8500000u         /* The session then lasts 9 s on the leader's clock, which may be 5 % fast. */
#define JUMP_US (10 * SECOND_US) /* A jump of a clock can shorten the leases for so long. */

void sessions_watch_clocks(struct sim *s)
{
    if (s->locks->jumps_seen != s->counts.jumps)
        s->locks->jumped_us = s->now_us;
    s->locks->jumps_seen = s->counts.jumps;
}

static bool is_lost(const struct session *session)
{
    return session->end == SESSION_EXPIRED || session->end == SESSION_BROKEN;
}

static struct session *session_of(const struct sim_locks *l, uint32_t shard, uint64_t token)
{
    struct session *session;
    LL_FOREACH(l->sessions, session)
        if (session->shard == shard && session->token == token)
            break;
    return session;
}

/* The loss of a session in the root bars the mount's other ones of that time. */
static bool may_be_barred(const struct session *session)
{
    const struct session *lost;
    LL_FOREACH(session->mount->sim->locks->sessions, lost)
        if (lost->mount == session->mount && lost->dir == DIR_ROOT && session->dir == DIR_ROOT && is_lost(lost) &&
            (!lost->replaced_us || session->began_us < lost->replaced_us))
            return true;
    return false;
}

static void check_renewal(const struct session *session)
{
    uint64_t kept_us = session->end == SESSION_EXPIRED ? KEPT_US : 0;
    if (session->end && session->confirmed_us && session->ended_us < session->confirmed_us + kept_us)
        sim_fail(session->mount->sim,
                 "locks: a renewal of m%u from %.3f s is confirmed, but session %u:%llu ended at %.3f s",
                 session->mount->index, (double)session->confirmed_us / 1e6, session->shard,
                 (unsigned long long)session->token, (double)session->ended_us / 1e6);
}

/* ---- the log ---- */

static enum dir dir_of(const struct sim_locks *l, uint64_t ino)
{
    enum dir dir = DIR_ROOT;
    while (dir < DIRS && l->dir_inos[dir] != ino)
        dir++;
    return dir;
}

static void claim_applied(struct sim_mount *m, const struct kv *k, const struct kv_request *q)
{
    static struct lock_status status;
    struct sim_locks *l = m->sim->locks;
    struct reader update = reader_of(q->data);
    struct buf bytes = {0};
    struct file *f = file_of(l, read_le64(&update)); /* An update begins with the inode number. */
    kv_lock_status(k, q->shard, q->client, f->ino, &bytes);
    struct reader r = reader_of(buf_bytes(&bytes));
    lock_status_read(&r, &status);
    ASSERT(r.ok);
    sim_trace(m->sim, "log: m%u claims %llx in session %u:%llu: %u holdings, %u wants, %u recalls", m->index,
              (unsigned long long)f->ino, q->shard, (unsigned long long)status.token, status.holdings.n, status.n_wants,
              status.n_recalls);
    range_set_release(&status.holdings);
    buf_release(&bytes);
    if (!status.token)
        return;
    struct session *session = session_of(l, q->shard, status.token);
    if (!session) {
        session = mem_alloc(sizeof(*session));
        *session = (struct session){.mount = m,
                                    .shard = q->shard,
                                    .token = status.token,
                                    .dir = dir_of(l, status.dir),
                                    .began_us = m->sim->now_us};
        LL_PREPEND(l->sessions, session);
    }
    if (f->claims[m->index] && is_lost(f->claims[m->index]))
        f->lost[m->index] = f->claims[m->index];
    f->claims[m->index] = session;
}

static bool is_in_use(const struct session *session)
{
    for (unsigned i = 0; i < PROGRAMS * POSITIONS; i++) {
        const struct hold *h = &session->mount->programs[i / POSITIONS].holds[i % POSITIONS];
        if (h->type && h->session == session)
            return true;
    }
    return false;
}

static bool clock_has_jumped(struct sim *s)
{
    sessions_watch_clocks(s);
    return s->locks->jumped_us && s->now_us < s->locks->jumped_us + JUMP_US;
}

static void session_ended(struct sim *s, struct session *session, enum kv_op op, uint32_t format)
{
    struct sim_mount *m = session->mount;
    bool jumped = clock_has_jumped(s);
    session->ended_us = s->now_us;
    session->end = op == KV_LOCK_CLOSE           ? SESSION_CLOSED
                   : op == KV_LOCK_END || jumped ? SESSION_BROKEN
                                                 : SESSION_EXPIRED;
    session->may_grant_on = jumped || (op == KV_LOCK_END && (session->dir == DIR_ROOT || format < FORMAT_FOLLOWERS));
    sim_trace(s, "log: session %u:%llu of m%u ends by operation %u", session->shard, (unsigned long long)session->token,
              m->index, op);
    check_renewal(session);
    if (session->end == SESSION_EXPIRED && is_in_use(session) && mount_is_healthy_since(m, recovery_before(s->now_us)))
        sim_fail(s, "locks: m%u is healthy, and loses the locks of session %u:%llu", m->index, session->shard,
                 (unsigned long long)session->token);
}

/* Records how long the shard keeps a session that an operator has ended, while it waits for the end of the lease. */
static void follow_revocation(struct sim *s, const struct kv *k, struct session *session)
{
    const struct lock_session *stored = kv_lock_session(k, session->shard, session->token);
    if (stored && stored->revoked) {
        session->kept_until_us = UINT64_MAX;
        s->locks->disturbed_us = MAX(s->locks->disturbed_us, s->now_us);
    } else if (session->kept_until_us == UINT64_MAX) {
        session->kept_until_us = s->now_us;
        session->may_grant_on |= clock_has_jumped(s);
    }
}

void sessions_applied(struct sim *s, const struct kv *k, const struct kv_request *q)
{
    struct sim_locks *l = s->locks;
    struct session *session;
    for (struct sim_mount *m = l->mounts; m < l->mounts + l->n_mounts; m++)
        if (q->op == KV_LOCK && q->client == client_id(m->caller->client))
            claim_applied(m, k, q);
    if (q->op != KV_LOCK_CLOSE && q->op != KV_LOCK_END && q->op != KV_LOCK_EXPIRE)
        return;
    struct lock_target target;
    ASSERT(lock_target_parse(q->data, &target));
    LL_FOREACH(l->sessions, session) {
        bool is_named = session->shard == q->shard && client_id(session->mount->caller->client) == target.client &&
                        (q->op == KV_LOCK_END || session->token == target.token);
        if (is_named && !session->end)
            session_ended(s, session, q->op, kv_format(k));
        if (is_named)
            follow_revocation(s, k, session);
    }
}

/* ---- what mounts see ---- */

void sessions_renewed(struct sim_mount *m, const struct request *r, struct bytes verdicts)
{
    struct reader request = reader_of(buf_bytes(&r->renewals));
    for (size_t i = 0; request.rest.len; i++) {
        struct lock_renewal renewal;
        lock_renewal_read(&request, &renewal);
        struct session *session = session_of(m->sim->locks, renewal.shard, renewal.token);
        ASSERT(request.ok && session && i < verdicts.len);
        if (verdicts.data[i] == SESSION_CONFIRMED) {
            session->confirmed_us = MAX(session->confirmed_us, r->began_us);
            check_renewal(session);
        } else if (verdicts.data[i] == SESSION_LOST && !session->end && !may_be_barred(session)) {
            sim_fail(m->sim, "locks: m%u is told that its live session %u:%llu is lost", m->index, session->shard,
                     (unsigned long long)session->token);
        }
    }
}

void sessions_check_grant(struct sim_mount *m, const struct file *f, struct session *session)
{
    struct sim *s = m->sim;
    struct session *older;
    uint64_t confirmed_us = 0;
    if (session->end && !session->may_grant_on && session->kept_until_us != UINT64_MAX)
        sim_fail(s, "locks: m%u grants a lock on %llx, but its session has ended", m->index,
                 (unsigned long long)f->ino);
    if (!session->confirmed_us || s->now_us > session->confirmed_us + TRUST_US)
        sim_fail(s, "locks: m%u grants a lock on %llx, but its last confirmed renewal is from %.3f s", m->index,
                 (unsigned long long)f->ino, (double)session->confirmed_us / 1e6);
    locker_health(m->locker, (struct lock_file){.id = f->ino}, &confirmed_us);
    if (confirmed_us > session->confirmed_us + (mount_clock_us(m) - s->now_us))
        sim_fail(s, "locks: m%u dates its lease on %llx after its last confirmed renewal", m->index,
                 (unsigned long long)f->ino);
    LL_FOREACH(session->next, older)
        if (older->mount == m && older->dir == session->dir && older->shard == session->shard && !older->replaced_us)
            older->replaced_us = s->now_us;
}

void sessions_check_loss(struct sim_mount *m, unsigned dirs, const struct file *f, uint64_t since_us, const char *what)
{
    const struct session *session;
    LL_FOREACH(m->sim->locks->sessions, session) {
        bool of_file = f && (f->claims[m->index] == session || f->lost[m->index] == session);
        bool concerns = session->dir == DIR_ROOT || dirs >> session->dir & 1 || of_file;
        if (session->mount == m && is_lost(session) && concerns &&
            (!session->replaced_us || since_us <= session->replaced_us))
            return;
    }
    sim_fail(m->sim, "locks: m%u: %s, but no session of that directory is lost", m->index, what);
}

/* ---- the end ---- */

static void check_replica(struct sim *s, const struct kv *k)
{
    const struct sim_locks *l = s->locks;
    for (uint32_t shard = 0; shard < s->nshards; shard++) {
        struct kv_shard_status status;
        kv_shard_status(k, shard, &status);
        if (status.state != KV_SERVING || status.revision < l->revisions[shard])
            continue;
        for (const struct lock_session *left = kv_lock_session_after(k, shard, 0); left;
             left = kv_lock_session_after(k, shard, left->token))
            for (const struct sim_mount *m = l->mounts; m < l->mounts + l->n_mounts; m++)
                if (!m->caller->outage.dead && !left->ending && left->client == client_id(m->caller->client))
                    sim_fail(s, "locks: m%u is unmounted, and its session %u:%llu remains", m->index, shard,
                             (unsigned long long)left->token);
    }
}

void sessions_check_none_left(struct sim *s)
{
    struct node_replica_info r;
    for (unsigned i = 0; i < s->n_machines; i++)
        for (unsigned k = 0; s->machines[i].node && node_replica_info(s->machines[i].node, k, &r); k++)
            if (r.kv)
                check_replica(s, r.kv);
}
