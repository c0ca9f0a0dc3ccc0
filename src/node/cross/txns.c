/* Nothing here must outlive the leader's term. A new leader finds the transactions in the state machine and repeats the
 * step that each one is at, and the participants repeat their replies.
 *
 * A job has two halves: it sends a step to some shards until each has replied, and then logs a step in its own shard.
 *
 *     state                 sends               logs
 *     OPEN                  PREPARE to each     DECIDE, already after a no that suffices, or the timeout
 *     COMMITTED, ABORTED    FINISH to each      FORGET
 *     PREPARED              QUERY, from time    FINISH as aborted, if the coordinator does not have the transaction
 *                           to time */
#include "base/mutant.h"
#include "kv/txn/steps.h"
#include "node/internal.h"

#define STEP_TIMEOUT_US 300000u /* Plus a microsecond for each byte. */
#define STALLED_US 3000000u     /* Longer than an election, or a recall that nobody acknowledges. */
#define REPLY_HOLD_US 100000u   /* A client suspects a node that is silent for twice as long. */

struct step_call {
    uint32_t shard;
    uint32_t job_shard; /* These name the job, which does not stay in place. */
    struct txn_id job_id;
    struct remote_call call; /* It ends when the shard has voted. */
};

struct held_reply {
    struct pending pending;
    uint32_t shard;
    struct txn_id id;
    struct txn_result result; /* PENDING until the decision is applied. */
    uint64_t shard_time_us;
};

struct txn_job {
    uint32_t shard;
    struct txn_id id;
    enum txn_state state;
    uint64_t began_us;      /* The time when this leader found it. */
    uint64_t recall_serial; /* Participants learn no decision before the recalls up to this one have ended. */
    struct step_call *calls;
    unsigned n_calls;
    bool logs;                /* The first half is over. */
    struct txn_result result; /* The votes so far; then the result of the step that is logged. */
    uint64_t log_index;       /* Position of the last proposal. */
    uint64_t log_again_us;
};

static bool is_coordinator(const struct txn_job *j) { return j->state != TXN_PREPARED; }
static uint64_t timeout_us(const struct txn_job *j) { return j->began_us + TXN_TIMEOUT_US; }
static bool is_committing(const struct txn_job *j) { return j->state == TXN_OPEN && j->logs && !j->result.err; }

/* ---- the client's reply ---- */

static bool try_held_reply(struct node *n, struct replica *r, struct pending *p)
{
    const struct held_reply *held = CONTAINER_OF(p, held_reply, pending);
    bool decided = held->result.err != RGKV_PENDING;
    if (!decided && replica_is_leader(r) && n->now_us < p->deadline_us)
        return false;
    struct msg m = {.kind = MSG_KV_REPLY, .kv_reply.err = RGKV_PENDING};
    /* The retry gets OWNED from the machine, in a form that its sender knows. */
    if (decided && replica_is_leader(r) && held->result.err != RGKV_OWNED) {
        txn_result_reply(&held->result, &m.kv_reply);
        m.kv_reply.shard_time_us = held->shard_time_us;
        holdback_send(n, r, held->shard, HELD_CHANGE, p->conn, p->request_id, &m);
    } else {
        node_reply(n, p->conn, p->request_id, &m);
    }
    return true;
}

static const struct pending_kind reply_kind = {sizeof(struct held_reply), try_held_reply};

/* ---- jobs ---- */

static remote_replied step_replied;

/* A participant queries its coordinator only after the transaction should have ended. */
static void begin_call(struct node *n, struct replica *r, const struct txn_job *j, struct step_call *c,
                       uint64_t from_us)
{
    remote_begin(n, r, &c->call, MSG_KV_REPLY, step_replied);
    c->call.due_us = is_coordinator(j) ? 0 : from_us + TXN_TIMEOUT_US;
}

static void free_calls(struct txn_job *j)
{
    for (unsigned i = 0; i < j->n_calls; i++)
        remote_end(&j->calls[i].call);
    mem_free(j->calls);
}

static void begin_state(struct node *n, struct replica *r, struct txn_job *j, const struct kv_txn *t)
{
    free_calls(j);
    *j = (struct txn_job){.shard = t->shard, .id = t->id, .state = t->state, .began_us = j->began_us};
    j->recall_serial = r->holdback.serial;
    j->n_calls = is_coordinator(j) ? t->n_participants : 1;
    j->calls = mem_zalloc(j->n_calls * sizeof(*j->calls));
    for (unsigned i = 0; i < j->n_calls; i++) {
        j->calls[i] = (struct step_call){is_coordinator(j) ? t->participants[i] : t->id.coordinator, j->shard, j->id};
        begin_call(n, r, j, &j->calls[i], j->began_us);
    }
}

static struct txn_job *find_job(const struct txns *all, unsigned from, uint32_t shard, struct txn_id id)
{
    for (struct txn_job *j = all->jobs + from; j < all->jobs + all->n; j++)
        if (j->id.number == id.number && j->id.coordinator == id.coordinator && j->shard == shard)
            return j;
    return NULL;
}

static struct txn_job *add_job(struct txns *all, uint64_t now_us)
{
    ARRAY_RESERVE_ONE(all->jobs, all->n, all->cap);
    all->jobs[all->n] = (struct txn_job){.began_us = now_us};
    return &all->jobs[all->n++];
}

static void drop_jobs(struct txns *all, unsigned from)
{
    for (unsigned i = from; i < all->n; i++)
        free_calls(&all->jobs[i]);
    all->n = from;
}

/* Afterwards job i belongs to kv_txn_at(i). The order hardly changes between calls, so each search is short. */
static void sync_jobs(struct node *n, struct replica *r)
{
    struct txns *all = &r->txns;
    unsigned i = 0;
    for (const struct kv_txn *t; (t = kv_txn_at(r->kv, i)); i++) {
        struct txn_job *found = all->n > i ? find_job(all, i, t->shard, t->id) : NULL;
        found = found ? found : add_job(all, n->now_us);
        if (found != &all->jobs[i]) {
            struct txn_job other = all->jobs[i];
            all->jobs[i] = *found;
            *found = other;
        }
        if (all->jobs[i].state != t->state)
            begin_state(n, r, &all->jobs[i], t);
    }
    drop_jobs(all, i);
}

static void begin_logging(struct txn_job *j, struct txn_result result)
{
    j->logs = true;
    j->result = result;
}

/* ---- steps for other shards ---- */

static bool may_send(const struct replica *r, const struct txn_job *j)
{
    return j->state != TXN_COMMITTED || holdback_has_passed(&r->holdback, j->shard, j->recall_serial) ||
           MUTANT(txn_finish_early);
}

static void send_step(struct node *n, struct replica *r, const struct kv_txn *t, struct step_call *c)
{
    if (n->now_us < remote_due_us(&c->call))
        return;
    struct kv_request q;
    if (t->state == TXN_PREPARED)
        q = txn_step_request(c->shard, &(struct txn_step){.kind = TXN_QUERY, .id = t->id}, &n->scratch);
    else
        q = kv_txn_step_for(r->kv, t, c->shard, &n->scratch);
    remote_send_kv(n, &c->call, &q, STEP_TIMEOUT_US + q.data.len);
}

/* The reply to a FINISH counts as a yes. */
static void take_vote(struct txn_job *j, struct step_call *c, struct txn_result vote)
{
    bool suffices = txn_vote_suffices(vote) || (MUTANT(txn_noyes) && j->state == TXN_OPEN);
    remote_end(&c->call);
    j->result = txn_votes_merge(j->result, vote);
    for (unsigned i = 0; i < j->n_calls && !suffices; i++)
        if (j->calls[i].call.id)
            return;
    j->logs = true;
}

static void take_orphan(struct node *n, struct txn_job *j)
{
    node_event(n, "shard %u discards its part of a transaction, because shard %u was abandoned", j->shard,
               j->id.coordinator);
    begin_logging(j, (struct txn_result){.err = RGKV_ABORTED});
}

static void step_replied(struct node *n, struct replica *r, struct remote_call *call, const struct msg *m)
{
    struct step_call *c = CONTAINER_OF(call, step_call, call);
    struct txn_job *j = find_job(&r->txns, 0, c->job_shard, c->job_id);
    const struct kv_reply *a = &m->kv_reply;
    ASSERT(j); /* Its calls end with it. */
    if (j->logs)
        return;
    if (!a->err && is_coordinator(j))
        take_vote(j, c, (struct txn_result){0});
    else if (!a->err)
        begin_call(n, r, j, c, n->now_us);
    else if (a->err == RGKV_NOT_FOUND && !is_coordinator(j))
        take_orphan(n, j);
    else if (a->err == RGKV_NO_SPACE && j->state == TXN_OPEN) /* A client would take NO_SPACE for a refused copy. */
        take_vote(j, c, (struct txn_result){.err = RGKV_FULL});
    else if ((a->err == RGKV_DAMAGED || !remote_is_transient(a->err)) && j->state == TXN_OPEN)
        take_vote(j, c, txn_result_of(a));
    else
        remote_retry(n, call, a->leader_addr);
    txns_tick(n, r);
}

/* ---- steps of the own shard ---- */

static uint64_t log_due_us(const struct replica *r, const struct txn_job *j)
{
    if (r->applied.index < j->log_index)
        return UINT64_MAX;
    return MAX(j->log_again_us, is_committing(j) ? r->txns.commits_held_until_us : 0);
}

static void log_step(struct node *n, struct replica *r, struct txn_job *j)
{
    if (n->now_us < log_due_us(r, j))
        return;
    struct txn_step step = {.id = j->id, .result = j->result};
    step.kind = j->state == TXN_OPEN ? TXN_DECIDE : is_coordinator(j) ? TXN_FORGET : TXN_FINISH;
    struct kv_command c = {.kind = KV_REQUEST, .time_us = replica_time_us(n, r)};
    c.request = txn_step_request(j->shard, &step, &n->scratch);
    j->log_again_us = n->now_us + TICK_US;
    if (replica_propose(n, r, kv_command_encode(&c), 0, 0))
        return;
    precheck_note_step(r, &c.request);
    struct raft_status raft;
    raft_status(r->raft, &raft);
    j->log_index = raft.last_index;
}

struct txn_request txns_applied(struct replica *r, const struct kv_command *c, const struct kv_result *result)
{
    const struct kv_request *q = &c->request;
    struct txn_step step;
    if (c->kind != KV_REQUEST)
        return (struct txn_request){0};
    if (q->op == KV_TXN && result->err == RGKV_PENDING)
        return (struct txn_request){q->shard, q->client, q->seq};
    bool decides = q->op == KV_TXN_STEP && r->txns.held_replies.n && !remote_is_transient(result->err) &&
                   result->err != RGKV_STALE && txn_step_parse(q->data, &step) && step.kind == TXN_DECIDE;
    for (struct pending *p = r->txns.held_replies.first; decides && p; p = p->next) {
        struct held_reply *held = CONTAINER_OF(p, held_reply, pending);
        if (held->shard != q->shard || held->id.number != step.id.number || held->id.coordinator != step.id.coordinator)
            continue;
        struct kv_reply reply = result->reply; /* A commit may still be fenced, so the step's result does not count. */
        reply.err = result->err;
        held->result = txn_result_of(&reply);
        held->shard_time_us = result->reply.shard_time_us;
    }
    return (struct txn_request){0};
}

bool txns_hold_reply(struct node *n, struct replica *r, const struct txn_request *q, uint64_t conn, uint64_t request_id)
{
    if (!q->client || !replica_is_leader(r))
        return false;
    const struct kv_txn *t;
    for (unsigned i = 0; (t = kv_txn_at(r->kv, i)); i++) {
        if (t->state != TXN_OPEN || t->shard != q->shard || t->client != q->client || t->seq != q->seq)
            continue;
        struct held_reply *held = pending_add(n, r, &r->txns.held_replies, &reply_kind, conn, request_id);
        *held = (struct held_reply){held->pending, t->shard, t->id, {.err = RGKV_PENDING}};
        pending_set_deadline(n, &held->pending, n->now_us + REPLY_HOLD_US);
        return true;
    }
    return false;
}

/* ---- shards that do not reply ---- */

static bool has_line_in(struct bytes txn, uint32_t shard)
{
    struct txn t;
    struct txn_line l;
    for (bool valid = txn_parse(txn, &t); valid && txn_next(&t.lines, &l);)
        if (l.shard == shard)
            return true;
    return false;
}

static bool has_begun(const struct replica *r, const struct kv_request *q)
{
    const struct kv_txn *t;
    for (unsigned i = 0; (t = kv_txn_at(r->kv, i)); i++)
        if (t->id.coordinator == q->shard && t->client == q->client && t->seq == q->seq)
            return true;
    return false;
}

bool txns_would_stall(const struct node *n, const struct replica *r, const struct kv_request *q)
{
    for (unsigned i = 0; q->op == KV_TXN && i < r->txns.n; i++) {
        const struct txn_job *j = &r->txns.jobs[i];
        bool stalled = is_coordinator(j) && n->now_us >= j->began_us + STALLED_US;
        for (unsigned k = 0; stalled && k < j->n_calls; k++)
            if (j->calls[k].call.id && j->calls[k].shard != q->shard && has_line_in(q->data, j->calls[k].shard))
                return !has_begun(r, q);
    }
    return false;
}

/* ---- time ---- */

static void work_on(struct node *n, struct replica *r, struct txn_job *j, const struct kv_txn *t)
{
    if (!j->logs && j->state == TXN_OPEN && n->now_us >= timeout_us(j)) {
        metrics_count_txn_timeout(n);
        begin_logging(j, (struct txn_result){.err = RGKV_ABORTED});
    }
    if (j->logs)
        log_step(n, r, j);
    for (unsigned i = 0; !j->logs && may_send(r, j) && i < j->n_calls; i++)
        send_step(n, r, t, &j->calls[i]);
}

void txns_tick(struct node *n, struct replica *r)
{
    if (!replica_is_leader(r) || !replica_has_floor(r))
        return;
    pending_try_all(n, &r->txns.held_replies);
    sync_jobs(n, r);
    for (unsigned i = 0; i < r->txns.n; i++)
        if (replica_serves_shard(r, r->txns.jobs[i].shard))
            work_on(n, r, &r->txns.jobs[i], kv_txn_at(r->kv, i));
}

/* UINT64_MAX: an event comes first. */
static uint64_t work_due_us(const struct replica *r, const struct txn_job *j)
{
    if (!replica_serves_shard(r, j->shard))
        return UINT64_MAX;
    if (j->logs)
        return log_due_us(r, j);
    uint64_t at = j->state == TXN_OPEN ? timeout_us(j) : UINT64_MAX;
    for (unsigned i = 0; may_send(r, j) && i < j->n_calls; i++)
        at = MIN(at, remote_due_us(&j->calls[i].call));
    return at;
}

uint64_t txns_deadline_us(const struct node *n, const struct replica *r)
{
    uint64_t at = UINT64_MAX;
    for (unsigned i = 0; i < r->txns.n; i++)
        at = MIN(at, work_due_us(r, &r->txns.jobs[i]));
    return MAX(at, n->now_us);
}

/* ---- snapshots ---- */

void txns_hold_commits(struct txns *t, uint64_t until_us) { t->commits_held_until_us = until_us; }

bool txns_are_drained(const struct replica *r)
{
    for (unsigned i = 0; i < r->txns.n; i++) {
        const struct txn_job *j = &r->txns.jobs[i];
        if (j->state == TXN_COMMITTED ? replica_serves_shard(r, j->shard)
                                      : is_committing(j) && r->applied.index < j->log_index)
            return false;
    }
    return true;
}

/* ---- the end ---- */

void txns_step_down(struct node *n, struct replica *r)
{
    drop_jobs(&r->txns, 0);
    mem_free(r->txns.jobs);
    r->txns = (struct txns){0};
}
