/* Clients' requests for a group's keys: checked, proposed or read, answered.
 *
 * A refusal here speaks for this copy of the request only (P28): nothing of it was logged. */
#include "base/mutant.h"
#include "kv/open_uploads.h"
#include "kv/txn/steps.h"
#include "node/cache/cache_renew.h"
#include "node/core/list_guard.h"
#include "node/ctrl/account.h"
#include "node/internal.h"
#include "node/lock/lock_list.h"
#include "node/lock/owner_silence.h"
#include "node/lock/renew.h"
#include "node/lock/volume_renew.h"
#include "node/request/local_reads.h"
#include "node/request/space.h"

#define READS_MAX 65536u
#define READS_OF_ONE_MAX 8192u    /* connection */
#define DATA_BYTES_OF_ONE_MAX (4u << 20) /* in the reads of one connection */

struct queued_read {
    struct read_wait wait;
    struct prefetch_wait prefetch;
    uint64_t arrived_us;
    uint64_t disk_since_us; /* Start of its wait for the disk. 0: it has not waited. */
    enum rgkv_err failure;  /* Of the disk. The read then waits for its trial. */
    struct msg *request; /* An owned copy. */
    struct hold_id hold; /* The hold that it waits for (P154), on the file `held_ino`. */
    uint64_t held_ino;
    uint64_t held_until_us; /* It is refused at this time. 0: it has not waited for a hold. */
};

static enum rgkv_err queue_read(struct node *n, struct replica *r, uint64_t conn, const struct msg *m);

static enum rgkv_err propose_checked(struct node *n, struct replica *r, uint64_t conn, uint64_t request_id,
                                     const struct kv_request *q)
{
    const bool is_slow = txn_is_large(q);
    if (txns_would_stall(n, r, q) || (is_slow && !apply_lag_admits(n, r)))
        return RGKV_BUSY;
    if (kv_upload_waits(r->kv, q, replica_time_us(n, r)))
        return RGKV_MOVING;
    enum rgkv_err err = space_check(n, r, q);
    if (err)
        return space_refuse(n, r, conn, request_id, q, err);
    struct kv_command c = {.kind = KV_REQUEST, .time_us = replica_time_us(n, r), .request = *q};
    if (MUTANT(answer_uncommitted))
        serve_kv_reply(n, conn, request_id, &(struct kv_reply){0});
    err = replica_propose(n, r, kv_command_encode(&c), conn, request_id);
    if (err)
        return err;
    metrics_count_write(n, q);
    if (is_slow)
        apply_lag_logged(n, r);
    return RGKV_OK;
}

static enum rgkv_err propose(struct node *n, struct replica *r, uint64_t conn, uint64_t request_id,
                             const struct kv_request *q)
{
    return precheck_propose(n, r, conn, request_id, q, propose_checked);
}

static enum rgkv_err begin_cache_renewal(struct node *n, struct replica *r, uint64_t conn, const struct msg *m)
{
    struct kv_reply reply;
    if (!cache_renew_arrived(n, r, conn, &m->kv_request.request, &reply))
        return queue_read(n, r, conn, m);
    serve_kv_reply(n, conn, m->id, &reply);
    return RGKV_OK;
}

/* Serves a notice that ends holds. Its reply contains no data, so it needs no read round. The notice waits for a round
 * only while the leader is new or has no quorum. */
static enum rgkv_err begin_hold_notice(struct node *n, struct replica *r, uint64_t conn, const struct msg *m)
{
    struct kv_reply reply;
    if (!replica_leads(n, r) || !holds_serve_notice(r, &m->kv_request.request, &reply))
        return queue_read(n, r, conn, m);
    serve_kv_reply(n, conn, m->id, &reply);
    return RGKV_OK;
}

/* Whoever asks for the time is about to change something, and that would be refused if it was born at one that is long over. Where nothing can be
 * logged he hears of that, instead of waiting for a time that is. */
static enum rgkv_err begin_read(struct node *n, struct replica *r, uint64_t conn, const struct msg *m)
{
    const struct kv_request *q = &m->kv_request.request;
    if (q->op == KV_TIME && q->data.len)
        return returning_serve(n, r, conn, m->id, q);
    if (q->op == KV_CACHE_RENEW)
        return begin_cache_renewal(n, r, conn, m);
    if (q->op == KV_HOLD_NOTICE)
        return begin_hold_notice(n, r, conn, m);
    if (q->op == KV_WATCH_POLL && !watch_poll_needs_round(r, q)) {
        watch_polls_hold(n, r, conn, m->id, q);
        return RGKV_OK;
    }
    if (MUTANT(noround) && q->op == KV_LOCK_RENEW) {
        struct kv_reply reply;
        if (!renew_serve(n, r, q, &reply))
            return RGKV_BUSY;
        serve_kv_reply(n, conn, m->id, &reply);
        return RGKV_OK;
    }
    bool renewed = q->op == KV_TIME && !replica_disk_full(n, r) && moves_renew_time(n, r);
    return renewed ? RGKV_BUSY : queue_read(n, r, conn, m);
}

static enum rgkv_err begin(struct node *n, struct replica *r, uint64_t conn, const struct msg *received)
{
    struct msg m; /* views make it large, so only the request is copied */
    struct buf keys[2] = {0};
    struct kv_request *q = &m.kv_request.request;
    memcpy(&m, received, msg_bytes(received));
    list_guard_translate(q, kv_nshards(r->kv), keys);
    enum rgkv_err err = kv_request_check(q, kv_nshards(r->kv));
    if (!err && (q->op == KV_LOCK || q->op == KV_LOCK_RENEW))
        notices_listen(&r->notices, q->client, conn);
    stopwatch_start(&n->metrics.stopwatch, conn, m.id, q->op, n->now_us);
    if (!err)
        err = kv_op_reads(q->op) ? begin_read(n, r, conn, &m) : throttle_propose(n, r, conn, m.id, q, propose);
    buf_release(&keys[0]);
    buf_release(&keys[1]);
    return err;
}

static bool is_coordinators_step(const struct kv_request *q)
{
    struct txn_step step;
    return q->op == KV_TXN_STEP && txn_step_parse(q->data, &step) && (step.kind == TXN_DECIDE || step.kind == TXN_FORGET);
}

void serve_kv(struct node *n, uint64_t conn, const struct msg *m)
{
    const struct kv_request *q = &m->kv_request.request;
    struct replica *r = node_group(n, m->kv_request.gid);
    enum rgkv_err err;
    metrics_count_request(n, q->op);
    if (kv_op_is_volume(q->op))
        shutdowns_note_renewal(n, q->client);
    if (kv_is_local_read(q))
        err = local_reads_add(n, r, conn, m);
    else if (!node_kv_leader(n, m->kv_request.gid))
        err = RGKV_NOT_LEADER;
    else if (is_coordinators_step(q) || kv_op_info(q->op)->sender == KV_BY_LEADER)
        err = RGKV_INVALID; /* Only the group's own leader proposes these. */
    else
        err = begin(n, r, conn, m);
    if (err)
        replica_refuse(n, r && r->kv ? r : NULL, conn, m->id, err);
}

void serve_kv_reply(struct node *n, uint64_t conn, uint64_t request_id, const struct kv_reply *reply)
{
    struct msg m;
    m.kind = MSG_KV_REPLY;
    m.kv_reply = *reply;
    node_reply(n, conn, request_id, &m);
}

/* ---- linearizable reads (node/core/reads.h) ---- */

static size_t data_bytes(const struct msg *m)
{
    return m->kind == MSG_KV_REQUEST ? m->kv_request.request.data.len + m->kv_request.request.fence.len : 0;
}

static struct queued_read *read_of(struct pending *p) { return CONTAINER_OF(p, queued_read, wait.pending); }

static void release_read(struct replica *r, struct pending *p)
{
    trial_read_ended(r, p);
    r->reads.data_bytes -= data_bytes(read_of(p)->request);
    mem_free(read_of(p)->request);
}

void serve_ctrl_read(struct node *n, uint64_t conn, const struct msg *m)
{
    struct replica *r = node_group(n, 0);
    if (account_serve(n, conn, m))
        return;
    if (!r || !replica_serves(n, r) || queue_read(n, r, conn, m))
        admin_redirect(n, r, conn, m->id, m->kind);
}

/* The client followed a redirect whose directory no longer exists. */
static void release_redirect(struct node *n, struct replica *r, const struct kv_request *q)
{
    struct kv_command c = {.kind = KV_REQUEST, .time_us = replica_time_us(n, r),
                           .request = {.op = KV_RELEASE, .intent = {.source = q->shard, .number = 1}, .shard = q->shard, .flags = KV_NAME_REDIRECTED, .key = q->key}};
    enum rgkv_err err = replica_propose(n, r, kv_command_encode(&c), 0, 0);
    (void)err; /* the client asks again */
}

/* False: not yet. Renewals reveal no file, and must not wait for the recalls that they end. */
static bool serve_renewal(struct node *n, struct replica *r, const struct queued_read *w)
{
    const struct kv_request *q = &w->request->kv_request.request;
    struct kv_reply reply;
    bool served = q->op == KV_LOCK_RENEW     ? renew_serve(n, r, q, &reply)
                  : q->op == KV_HOLD_NOTICE  ? holds_serve_notice(r, q, &reply)
                  : q->op == KV_OWNER_RENEW  ? reaper_renew_owner(n, r, q->client, &reply)
                  : q->op == KV_VOLUME_RENEW ? volume_renew_serve(n, r, q, &reply)
                                             : cache_renew_serve(n, r, q, w->arrived_us, &reply);
    if (served)
        serve_kv_reply(n, w->wait.pending.conn, w->wait.pending.request_id, &reply);
    return served;
}

static uint32_t shard_read_by(const struct kv_request *q)
{
    return q->flags & KV_ALL_SHARDS || q->op == KV_LOCK_LIST || q->op == KV_VOLUME_LIST ? EVERY_SHARD : q->shard;
}

/* A new bad row may turn out to be lost, as after each start. So the client must ask again (P134). */
static enum rgkv_err read_damage_list(struct node *n, struct replica *r, const struct kv_request *q,
                                      struct kv_reply *ret_reply, struct buf *misses)
{
    struct lost_row *rows;
    mender_collect(n, r);
    if (mender_is_busy(r)) {
        *ret_reply = (struct kv_reply){.err = RGKV_BUSY};
        return RGKV_OK;
    }
    size_t count = mender_lost_rows(r, &rows);
    enum rgkv_err err = kv_damage_list(r->kv, q, (struct lost_rows){rows, count}, &n->scratch, ret_reply, misses);
    mem_free(rows);
    return err;
}

static prefetch_reader *reader_for(enum kv_op op)
{
    return op == KV_LOCK_LIST ? lock_list_read : op == KV_DAMAGE_LIST ? read_damage_list : prefetch_read_keys;
}

/* As prefetch_read(). If the read is slow or fails, the other voters try it too (P86). */
static enum rgkv_err read_or_try(struct node *n, struct replica *r, struct queued_read *w, struct kv_reply *ret_reply)
{
    const struct kv_request *q = &w->request->kv_request.request;
    enum rgkv_err err = w->failure;
    if (!err)
        err = prefetch_read(n, r, reader_for(q->op), q, &w->prefetch, ret_reply);
    if (err == RGKV_PENDING && !w->disk_since_us) {
        w->disk_since_us = n->now_us;
        pending_set_deadline(n, &w->wait.pending, n->now_us + HEALTH_SLOW_US);
    }
    if (!err && w->disk_since_us)
        trial_read_served(n, r, &w->wait.pending, n->now_us - w->disk_since_us);
    if (!err || err == RGKV_PENDING)
        return err;
    w->failure = err;
    return trial_read_failed(n, r, &w->wait, q, err);
}

/* Lets a read wait for its hold. Returns true if it has waited too long, and has been refused. */
static bool await_hold(struct node *n, struct replica *r, struct queued_read *w)
{
    struct pending *p = &w->wait.pending;
    if (!w->held_until_us)
        w->held_until_us = n->now_us + HOLD_WAIT_US;
    if (n->now_us >= w->held_until_us) {
        replica_refuse(n, r, p->conn, p->request_id, RGKV_MOVING);
        return true;
    }
    if (p->deadline_us != w->held_until_us)
        pending_set_deadline(n, p, w->held_until_us);
    return false;
}

/* True if the read must wait for a later turn. A read that has waited for a hold ignores the turn's limit, because the
 * next writer's hold may begin in the next turn. */
static bool lacks_turn(const struct node *n, struct replica *r, const struct queued_read *w)
{
    return w->hold.number ? out_is_full(&n->out, w->wait.pending.conn) : reads_must_wait(n, r, &w->wait);
}

/* False: not yet. */
static bool serve_one(struct node *n, struct replica *r, struct pending *p)
{
    struct queued_read *w = read_of(p);
    if (!replica_is_leader(r)) {
        if (w->request->kind == MSG_KV_REQUEST)
            replica_refuse(n, r, p->conn, p->request_id, RGKV_NOT_LEADER);
        else
            admin_redirect(n, r, p->conn, p->request_id, w->request->kind);
        return true;
    }
    if (w->prefetch.job && n->now_us >= p->deadline_us)
        trial_read_is_slow(n, r, &w->wait, &w->request->kv_request.request);
    if (w->prefetch.job || lacks_turn(n, r, w))
        return false;
    if (r->ctrl) {
        admin_serve_read(n, r, p->conn, w->request);
        return true;
    }
    struct msg m; /* views make it large, and answers are many */
    m.kind = MSG_KV_REPLY;
    m.kv_reply = (struct kv_reply){0};
    buf_clear(&n->scratch);
    const struct kv_request *q = &w->request->kv_request.request;
    if (kv_op_does(q->op, KV_DOES_RENEW))
        return serve_renewal(n, r, w);
    if (q->op == KV_WATCH_POLL) {
        watch_polls_hold(n, r, p->conn, p->request_id, q);
        return true;
    }
    if (w->hold.number && hold_id_equal(w->hold, holds_find(r, q->shard, w->held_ino)))
        return await_hold(n, r, w);
    if (q->op != KV_TIME && holdback_is_full(&r->holdback, shard_read_by(q)))
        return false;
    enum rgkv_err err = read_or_try(n, r, w, &m.kv_reply);
    if (err == RGKV_PENDING)
        return false;
    w->hold = err ? (struct hold_id){0} : holds_delay_read(r, q, &m.kv_reply);
    w->held_ino = m.kv_reply.attr.ino;
    if (w->hold.number)
        return await_hold(n, r, w);
    if (err)
        m.kv_reply = (struct kv_reply){.err = err};
    else if (reader_for(q->op) == prefetch_read_keys)
        m.kv_reply.facts = grants_for_read(n, r, q);
    if (m.kv_reply.err == RGKV_ELSEWHERE && kv_redirect_dangles(r->kv, q))
        release_redirect(n, r, q);
    if (m.kv_reply.margin_bytes)
        m.kv_reply.margin_bytes = MIN(m.kv_reply.margin_bytes, space_margin(n, r));
    metrics_count_read(n, q, &m.kv_reply);
    struct buf names = {0}, volumes = {0};
    list_guard_filter(q, kv_nshards(r->kv), &m.kv_reply, &names);
    owner_silence_report(n, r, q, &m.kv_reply, &volumes);
    if (q->op == KV_TIME)
        node_reply(n, p->conn, p->request_id, &m);
    else
        holdback_send(n, r, shard_read_by(q), HELD_READ, p->conn, p->request_id, &m);
    buf_release(&names);
    buf_release(&volumes);
    return true;
}

static const struct pending_kind read_kind = {sizeof(struct queued_read), serve_one, release_read};

/* One that does not read its answers must not have all the places. */
static bool has_too_many(const struct node *n, const struct replica *r, uint64_t conn)
{
    unsigned count = 0;
    uint64_t bytes = 0;
    if (reads_count(&r->reads) < READS_OF_ONE_MAX && r->reads.data_bytes < DATA_BYTES_OF_ONE_MAX)
        return false;
    for (struct pending *p = pending_of_conn(n, conn); p; p = p->next_of_conn) {
        if (p->kind != &read_kind || p->replica != r)
            continue;
        count++;
        bytes += data_bytes(read_of(p)->request);
    }
    return count >= READS_OF_ONE_MAX || bytes >= DATA_BYTES_OF_ONE_MAX;
}

static enum rgkv_err queue_read(struct node *n, struct replica *r, uint64_t conn, const struct msg *m)
{
    struct read_wait *w;
    if (reads_count(&r->reads) >= READS_MAX || has_too_many(n, r, conn))
        return RGKV_BUSY;
    enum rgkv_err err = reads_add(n, r, &read_kind, conn, m->id, &w);
    if (err)
        return err;
    read_of(&w->pending)->arrived_us = n->now_us;
    read_of(&w->pending)->request = reads_copy_request(m);
    r->reads.data_bytes += data_bytes(m);
    return RGKV_OK;
}

void serve_prefetched(struct replica *r, uint64_t job)
{
    for (struct pending *p = r->reads.confirmed.first; p; p = p->next)
        if (p->kind == &read_kind)
            prefetch_wake(&read_of(p)->prefetch, job);
    local_reads_prefetched(r, job);
    precheck_prefetched(r, job);
    trial_prefetched(r, job);
    volume_space_prefetched(&r->volume_space, job);
    prefetch_wake(&r->fs_barrier.notes_wait, job);
    reads_resume(&r->reads);
}
