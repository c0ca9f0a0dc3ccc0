/* What this node counts, and how it travels: as rows of the report that a poll carries (ctrl/metric.h). */
#include "kv/lock/protocol.h"
#include "kv/move/size.h"
#include "node/internal.h"
#include "rows/extent_map.h"

void metrics_count_request(struct node *n, enum kv_op op)
{
    if (kv_op_known(op))
        n->metrics.requests[op]++;
}

void metrics_count_reply(struct node *n, const struct msg *m)
{
    uint64_t(*replies)[RGKV_ERR_COUNT] = n->metrics.replies;
    if (m->kind == MSG_KV_REPLY)
        replies[CTRL_REPLY_KV][m->kv_reply.err]++;
    else if (m->kind == MSG_ADMIN_REPLY)
        replies[CTRL_REPLY_ADMIN][m->admin_reply.result.err]++;
    else if (m->kind == MSG_CTRL_TEXT)
        replies[CTRL_REPLY_TEXT][m->ctrl_text.err]++;
    else if (m->kind == MSG_VIEW)
        replies[CTRL_REPLY_VIEW][m->view.err]++;
}

void metrics_count_read(struct node *n, const struct kv_request *q, const struct kv_reply *reply)
{
    if (q->op == KV_GET && (q->length || !(q->flags & KV_MAP)) && !reply->err)
        n->metrics.bytes[TRAFFIC_READ] += reply->data.len;
}

void metrics_count_write(struct node *n, const struct kv_request *q)
{
    if (kv_op_info(q->op)->load)
        n->metrics.bytes[TRAFFIC_WRITE] += q->data.len;
}

void metrics_count_extents_read(struct node *n, uint64_t bytes) { n->metrics.bytes[TRAFFIC_READ] += bytes; }
void metrics_count_lost_session(struct node *n) { n->metrics.lost_sessions++; }
void metrics_count_recall(struct node *n) { n->metrics.recalls++; }
void metrics_count_lapsed_recalls(struct node *n, unsigned count) { n->metrics.lapsed_recalls += count; }
void metrics_count_txn_timeout(struct node *n) { n->metrics.txn_timeouts++; }
void metrics_count_local_read(struct node *n) { n->metrics.local_reads++; }
void metrics_count_mended_row(struct node *n) { n->metrics.mended_rows++; }

void metrics_outside(struct node *n, const struct ctrl_report_metric *rows, unsigned count)
{
    ASSERT(count <= NODE_METRICS_MAX);
    n->metrics.n_outside = count;
    memcpy(n->metrics.outside, rows, count * sizeof(*rows));
}

/* ---- rows ---- */

struct rows {
    struct ctrl_report_metric *rows;
    unsigned n;
};

static void put(struct rows *to, uint32_t scope, enum ctrl_metric id, uint64_t label, uint64_t value)
{
    if (to->n < METRICS_PER_REPORT_MAX)
        to->rows[to->n++] = (struct ctrl_report_metric){scope, id, label, value};
}

/* A counter that is still 0 is left out: most pairs of kind and error never come. */
static void put_counted(struct rows *to, enum ctrl_metric id, uint64_t label, uint64_t value)
{
    if (value)
        put(to, 0, id, label, value);
}

/* Only leaders have leases, so a sum over the nodes counts each lock once. */
static void put_locks(const struct node *n, struct rows *to)
{
    uint64_t sessions = 0, held = 0, waiting = 0;
    for (unsigned i = 0; i < n->n_replicas; i++) {
        const struct leases *l = &n->replicas[i]->leases;
        sessions += l->n_leases;
        held += l->n_held;
        waiting += l->n_waiting;
    }
    put(to, 0, CTRL_METRIC_LOCKS_HELD, 0, held);
    put(to, 0, CTRL_METRIC_LOCKS_WAITING, 0, waiting);
    put(to, 0, CTRL_METRIC_LOCK_SESSIONS, 0, sessions);
    put(to, 0, CTRL_METRIC_LOCK_SESSIONS_LOST, 0, n->metrics.lost_sessions);
}

static void put_read_leases(const struct node *n, struct rows *to)
{
    uint64_t streams = 0, leases = 0;
    for (unsigned i = 0; i < n->n_replicas; i++) {
        const struct streams *all = &n->replicas[i]->streams;
        leases += all->n_leases;
        for (unsigned k = 0; k < all->n; k++)
            streams += all->clients[k]->stream.named;
    }
    put(to, 0, CTRL_METRIC_LEASE_STREAMS, 0, streams);
    put(to, 0, CTRL_METRIC_READ_LEASES, 0, leases);
    put(to, 0, CTRL_METRIC_RECALLS, 0, n->metrics.recalls);
    put(to, 0, CTRL_METRIC_RECALLS_LAPSED, 0, n->metrics.lapsed_recalls);
}

static void put_txns(const struct node *n, struct rows *to)
{
    uint64_t parts = 0;
    for (unsigned i = 0; i < n->n_replicas; i++)
        parts += n->replicas[i]->txns.n;
    put(to, 0, CTRL_METRIC_TXN_PARTS, 0, parts);
    put(to, 0, CTRL_METRIC_TXN_TIMEOUTS, 0, n->metrics.txn_timeouts);
}

static void put_latency(const struct node *n, struct rows *to)
{
    for (int kind = 0; kind < TRAFFIC_KINDS && to->n + LATENCY_ROWS_MAX <= METRICS_PER_REPORT_MAX; kind++)
        to->n += latency_to_rows(&n->metrics.stopwatch.latency[kind], kind, &to->rows[to->n]);
}

static void put_unreached(const struct reach_peer *p, struct rows *to)
{
    if (p->node && p->misses == REACH_MISSES_REPORTED)
        put(to, 0, CTRL_METRIC_UNREACHED, p->node, 1);
}

static void put_node(const struct node *n, struct rows *to)
{
    const struct metrics *m = &n->metrics;
    put(to, 0, CTRL_METRIC_AVOIDS_LEADING, 0, n->options.avoid_leading);
    if (n->returning.bytes)
        put(to, 0, CTRL_METRIC_DISK_FREE_SOON, 0, n->returning.free_soon_bytes);
    put(to, 0, CTRL_METRIC_DROPPED, 0, n->dropped);
    put(to, 0, CTRL_METRIC_START, 0, n->epochs.tag ? n->manifest.epochs[0].number : 0);
    for (unsigned i = 0; i < m->n_outside; i++)
        put(to, 0, m->outside[i].id, m->outside[i].label, m->outside[i].value);
    ARRAY_FOR_EACH(const struct reach_peer, p, n->reach.peers, n->reach.n)
        put_unreached(p, to);
    put_locks(n, to);
    put_read_leases(n, to);
    put_txns(n, to);
    put_counted(to, CTRL_METRIC_LOCAL_READS, 0, m->local_reads);
    put(to, 0, CTRL_METRIC_READ_BYTES, 0, m->bytes[TRAFFIC_READ]);
    put(to, 0, CTRL_METRIC_WRITTEN_BYTES, 0, m->bytes[TRAFFIC_WRITE]);
    for (unsigned op = 0; op < KV_OP_END; op++)
        put_counted(to, CTRL_METRIC_REQUESTS, op, m->requests[op]);
    for (int kind = 0; kind < CTRL_REPLY_COUNT; kind++)
        for (int err = 0; err < RGKV_ERR_COUNT; err++)
            put_counted(to, CTRL_METRIC_REPLIES, ctrl_reply_label(kind, err), m->replies[kind][err]);
    put_latency(n, to);
}

static void put_replica(const struct node *n, const struct replica *r, uint32_t scope, struct rows *to)
{
    struct raft_status s;
    raft_status(r->raft, &s);
    put(to, scope, CTRL_METRIC_TERM, 0, s.term);
    put(to, scope, CTRL_METRIC_COMMIT, 0, s.commit);
    put(to, scope, CTRL_METRIC_LAST, 0, s.last_index);
    put(to, scope, CTRL_METRIC_SNAPSHOT, 0, s.first_index ? s.first_index - 1 : 0);
    put(to, scope, CTRL_METRIC_PERSISTED, 0, s.persisted);
    put(to, scope, CTRL_METRIC_ELECTIONS, 0, r->elections);
    uint64_t missing_bytes = MAX(r->install.room.missing_bytes, r->rebuild.room.missing_bytes);
    if (r->shortage.copy_must_go)
        put(to, scope, CTRL_METRIC_COPY_MUST_GO, 0, 1);
    if (missing_bytes)
        put(to, scope, CTRL_METRIC_ROOM_MISSING, 0, missing_bytes);
    for (unsigned i = 0; i < r->moves.n_pulls; i++)
        if (r->moves.pulls[i]->refusal)
            put(to, scope, CTRL_METRIC_IMPORT_REFUSED, r->moves.pulls[i]->shard, r->moves.pulls[i]->refusal);
    for (uint32_t shard = 0; r->kv && r->role == RAFT_LEADER && shard < kv_nshards(r->kv); shard++) {
        struct kv_copy_size size = kv_copy_size(r->kv, shard);
        if (!size.counted_bytes && !size.changed_bytes)
            continue;
        put(to, scope, CTRL_METRIC_COPY_TOTAL, shard, size.counted_bytes + size.changed_bytes);
        if (throttle_has_slowed(&r->moves.throttles, shard, THROTTLE_REPORTED_US, n->now_us))
            put(to, scope, CTRL_METRIC_WRITERS_SLOWED, shard, 1);
    }
    for (unsigned i = 0; i < r->backlogs.n; i++) {
        const struct backlog *b = &r->backlogs.items[i];
        put(to, scope, CTRL_METRIC_CATCH_UP_DONE, b->member, b->progress.done_bytes);
        put(to, scope, CTRL_METRIC_CATCH_UP_TOTAL, b->member, b->progress.total_bytes);
        put(to, scope, CTRL_METRIC_CATCH_UP_RATE, b->member, b->progress.bytes_per_second);
    }
    const struct raft_config *c = raft_config(r->raft);
    struct raft_peer_status peer;
    for (unsigned i = 0; i < c->n; i++)
        if (raft_peer_status(r->raft, c->members[i].id, &peer) && peer.needs_snapshot)
            put(to, scope, CTRL_METRIC_NEEDS_SNAPSHOT, c->members[i].id, 1);
    ARRAY_FOR_EACH(const struct yielding_copy, copy, r->pass_summary.yielding, r->pass_summary.n_yielding)
        put(to, scope, CTRL_METRIC_COPY_YIELDS, copy->member, copy->yields);
}

/* Mounts trust the leases of a lost leader for so long, and the survivor may not know those mounts. */
#define OLD_LEASES_US LEASE_TRUST_US
static_assert(READ_LEASE_US + READ_LEASE_KERNEL_MARGIN_US <= OLD_LEASES_US, "read leases lapse before locks");

bool metrics_knows_recovery(const struct replica *r)
{
    return r->state == REPLICA_RUNNING && r->kv && r->role == RAFT_LEADER && r->applied.term == r->role_term &&
           r->applied.index >= raft_config_index(r->raft);
}

/* A recovery relies on a leader's report of its shards only if no entry in flight changes them (ctrl/recovery.h). A
 * survivor's KV_RECOVER is in its own term, and before its configuration. */
static void put_recovery(const struct node *n, const struct replica *r, uint32_t scope, struct rows *to)
{
    bool old_leases_may_hold = kv_recovery_id(r->kv) && n->now_us < MAX(n->options.now_us, r->order.begun_us) + OLD_LEASES_US;
    if (kv_recovery_id(r->kv))
        put(to, scope, CTRL_METRIC_RECOVERED, 0, kv_recovery_id(r->kv));
    if (!old_leases_may_hold && r->applied.index >= r->moves.phase_index)
        put(to, scope, CTRL_METRIC_SHARDS_EXACT, 0, 1);
}

static void put_bad_rows(const struct node *n, struct rows *to)
{
    put_counted(to, CTRL_METRIC_MENDED_ROWS, 0, n->metrics.mended_rows);
    for (uint32_t i = 0; i < n->n_replicas; i++) {
        const struct bad_row_set *s = &n->replicas[i]->mender.rows;
        if (!s->n || n->replicas[i]->desc.old)
            continue;
        put(to, i + 1, CTRL_METRIC_BAD_ROWS, 0, s->n);
        put(to, i + 1, CTRL_METRIC_LOST_ROWS, 0, s->n_in[BAD_ROW_LOST]);
    }
}

void metrics_report(const struct node *n, bool disk_full, struct arena *a, struct ctrl_report *to)
{
    struct rows rows = {.rows = arena_alloc(a, METRICS_PER_REPORT_MAX * sizeof(*rows.rows))};
    put_counted(&rows, CTRL_METRIC_KEPT_SPARE, 0, n->options.spare);
    put(&rows, 0, CTRL_METRIC_DISK_FULL, 0, disk_full);
    put(&rows, 0, CTRL_METRIC_DISK_WAIT, 0, n->disk_watch.signs.wait_us / 1000000);
    put_bad_rows(n, &rows);
    for (uint32_t i = 0; i < n->n_replicas; i++)
        if (metrics_knows_recovery(n->replicas[i]))
            put_recovery(n, n->replicas[i], i + 1, &rows);
    for (uint32_t i = 0; i < n->n_replicas; i++)
        if (n->replicas[i]->desc.old && n->replicas[i]->state == REPLICA_REFUSED)
            put(&rows, i + 1, CTRL_METRIC_OLD, 0, 1);
        else if (replica_votes(n->replicas[i]))
            put_replica(n, n->replicas[i], i + 1, &rows);
    put_node(n, &rows);
    ARRAY_FOR_EACH(const struct survey_assignment, assigned, n->survey.assignments, SURVEY_PEERS_MAX)
        put_unreached(&assigned->peer, &rows); /* last: these rows must not displace any that the planner reads */
    to->metrics = rows.rows;
    to->n_metrics = rows.n;
}
