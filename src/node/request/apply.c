/* Committed entries into the machine, a run of them at a time, and the answers to those who waited.
 *
 * The row `applied` of the table: u64 index, u64 term, then the raft configuration in force at that index (P8, P23). */
#include <endian.h>

#include "base/mutant.h"
#include "kv/damage/protocol.h"
#include "kv/txn/steps.h"
#include "node/cache/lease_holders.h"
#include "node/internal.h"
#include "node/request/space.h"

/* ---- the row `applied` ---- */

void applied_row_encode(struct buf *out, uint64_t index, uint64_t term, const struct raft_config *config)
{
    buf_put_le64(out, index);
    buf_put_le64(out, term);
    raft_config_encode(config, out);
}

/* Every entry moves it; the configuration, all the rest of the row, is only encoded when there is a new one. */
static void applied_row_move(struct buf *row, uint64_t index, uint64_t term)
{
    const uint64_t head[] = {htole64(index), htole64(term)};
    ASSERT(row->len > sizeof(head));
    memcpy(row->data, head, sizeof(head));
}

enum rgkv_err applied_row_decode(struct bytes row, uint64_t *ret_index, uint64_t *ret_term, struct raft_config *ret_config)
{
    struct reader r = reader_of(row);
    uint64_t index = read_le64(&r), term = read_le64(&r);
    if (!r.ok)
        return RGKV_DAMAGED;
    enum rgkv_err err = raft_config_decode(r.rest, ret_config);
    if (err)
        return err;
    *ret_index = index;
    *ret_term = term;
    return RGKV_OK;
}

uint64_t node_applied_in(struct table *t)
{
    struct buf row = {0};
    struct raft_config config;
    uint64_t index = 0, term;
    enum rgkv_err err = kv_applied_row(t, &row);
    if (!err)
        err = applied_row_decode(buf_bytes(&row), &index, &term, &config);
    buf_release(&row);
    return err ? 0 : index;
}

enum rgkv_err apply_read_position(struct replica *r)
{
    buf_clear(&r->applied.row);
    enum rgkv_err err = kv_applied_row(r->table, &r->applied.row);
    if (err == RGKV_NOT_FOUND) {
        r->applied.index = r->applied.term = 0;
        r->applied.config = r->desc.founding;
        applied_row_encode(&r->applied.row, 0, 0, &r->applied.config);
    } else if (err || (err = applied_row_decode(buf_bytes(&r->applied.row), &r->applied.index, &r->applied.term, &r->applied.config))) {
        return err;
    }
    return RGKV_OK;
}

enum rgkv_err apply_open_machine(struct node *n, struct replica *r, struct kv *opened)
{
    r->kv = opened;
    moves_wake(r);
    enum rgkv_err err = apply_read_position(r);
    if (err)
        return err;
    if (r->desc.gid == 0)
        err = ctrl_open(r->table, &r->ctrl);
    else if (!opened)
        err = kv_open(r->table, r->desc.gid, r->desc.nshards, &r->kv);
    if (r->kv) {
        kv_full_at(r->kv, n->options.save_bytes);
        kv_share_memory(r->kv, &n->rows);
    }
    return err;
}

/* ---- entries ---- */

struct answer {                /* An entry's outcome. The reply goes out when the run has finished. */
    uint64_t due_us; /* Of the reply; see bulk.h. */
    uint64_t conn, request_id;
    bool lost;
    bool tells_space; /* KV_VOLUME_BATCH: the reply says how much disk is left. */
    bool takes;       /* KV_VOLUME_TAKE */
    bool is_step;     /* The request comes from a node, and not from a client. */
    uint32_t shard;
    struct facts_range facts;
    struct txn_request pending_txn;
    struct lock_change claim;  /* KV_LOCK: the reply has its status. Else its inode number is 0. */
    union {
        struct kv_result kv;
        struct ctrl_result ctrl;
    };
};

/* No read lease covers an ownership, so a silent reader does not delay a takeover (P44). */
static bool tells_only_ownership(const struct answer *a)
{
    enum rgkv_err err = a->kv.err;
    return a->takes && (!err || err == RGKV_OWNED || err == RGKV_MOVING);
}

static void reply_kv(struct node *n, struct replica *r, const struct answer *a)
{
    struct msg m; /* Only the reply is filled in, because views make the struct large. */
    /* Only the next leader can tell when the clients have dropped what the entry has changed. */
    if (!replica_is_leader(r) && kv_lease_holder_at(r->kv, 0) && !MUTANT(deposed)) {
        replica_refuse(n, r, a->conn, a->request_id, RGKV_UNKNOWN);
        return;
    }
    if (txns_hold_reply(n, r, &a->pending_txn, a->conn, a->request_id))
        return;
    m.kind = MSG_KV_REPLY;
    m.kv_reply = a->kv.reply;
    m.kv_reply.err = a->kv.err;
    if (a->kv.err == RGKV_DAMAGED && !a->is_step)
        kv_reply_set_final_damage(&m.kv_reply);
    m.kv_reply.data = BYTES_EMPTY;
    m.kv_reply.facts = grants_facts(&r->grants, a->facts);
    if (m.kv_reply.margin_bytes)
        m.kv_reply.margin_bytes = MIN(m.kv_reply.margin_bytes, space_margin(n, r));
    uint8_t space[sizeof(uint64_t)];
    if (a->tells_space && m.kv_reply.has_attr) {
        le_write(space, member_disks_promise(n, r), sizeof space);
        m.kv_reply.data = bytes_of(space, sizeof space);
    }
    if (a->claim.ino && !a->kv.err)
        notices_fill_reply(n, r, &a->claim, &m.kv_reply);
    if (tells_only_ownership(a))
        node_reply(n, a->conn, a->request_id, &m);
    else if (!bulk_hold_reply(n, r, a->due_us, a->conn, a->request_id, &m.kv_reply))
        holdback_send(n, r, a->shard, HELD_CHANGE, a->conn, a->request_id, &m);
}

static void reply(struct node *n, struct replica *r, const struct answer *a)
{
    if (r->ctrl)
        admin_reply(n, r, a->conn, a->request_id, a->lost ? &(struct ctrl_result){.err = RGKV_NOT_LEADER} : &a->ctrl);
    else if (a->lost)
        replica_refuse(n, r, a->conn, a->request_id, RGKV_NOT_LEADER);
    else
        reply_kv(n, r, a);
}

/* True if the queue is so long that entries no longer wait for a prefetch. */
static bool apply_must_go_on(const struct replica *r) { return r->to_apply.bytes >= APPLY_QUEUE_BYTES_MAX; }

/* A node that was replaced by an older release, and whose manifest did not say so yet. */
static bool format_known(struct node *n, const struct replica *r, uint64_t format)
{
    if (format <= n->options.format)
        return true;
    node_fail(n, "group %llu: the cluster has been upgraded to format %llu, and this release knows no newer one than %u: install a newer release",
              (unsigned long long)r->desc.gid, (unsigned long long)format, n->options.format);
    return false;
}

static void follow_command(struct node *n, struct replica *r, const struct kv_command *c, struct answer *a)
{
    a->shard = c->kind == KV_REQUEST ? c->request.shard : EVERY_SHARD;
    a->tells_space = c->kind == KV_REQUEST && c->request.op == KV_VOLUME_BATCH;
    a->takes = c->kind == KV_REQUEST && kv_op_takes_volume(c->request.op);
    a->is_step = c->kind == KV_REQUEST && kv_op_is_step(c->request.op);
    a->claim = notices_applied(r, c);
    a->facts = grants_applied(n, r, c, &a->kv);
    holds_applied(n, r, c, &a->kv);
    hold_gate_applied(n, r, c);
    a->pending_txn = txns_applied(r, c, &a->kv);
    a->due_us = bulk_applied(n, r, c);
    leases_applied(n, r, c);
    evictions_applied(n, r, c->kind == KV_EVICT && !a->kv.err);
    if (c->kind == KV_BARRIER)
        fs_barrier_applied(n, r, a->kv.err);
    if (c->kind == KV_LEASE_HOLDER && replica_is_leader(r))
        lease_holders_changed(n, r);
}

static void log_txn_failure(struct node *n, const struct replica *r, const struct txn_failure *f)
{
    node_event(n, "group %llu: line %u of a transaction passed its check in shard %u, and then failed: %s; %s",
               (unsigned long long)r->desc.gid, f->result.line, f->shard, rgkv_err_sentence(f->result.err),
               f->left_out ? "the transaction had been committed, so its other lines were executed" : "the transaction changed nothing");
}

/* PENDING: what it needs must be read or saved first; it is not applied. `behind`: how many come after it. *ret_long: it may have taken as long as
 * hundreds of others. */
static enum rgkv_err apply_command(struct node *n, struct replica *r, const struct raft_entry *e, unsigned behind, struct answer *a, bool *ret_long)
{
    enum rgkv_err err;
    arena_reset(&n->arena);
    if (r->kv) {
        struct kv_command c;
        err = kv_command_decode(blob_bytes(e->payload), &n->arena, &c);
        if (err)
            return err;
        if (c.kind == KV_FORMAT && !format_known(n, r, c.epoch))
            return RGKV_DAMAGED;
        if (!apply_must_go_on(r) && prefetch_entry(n, r, &c, e, behind))
            return MUTANT(entry_passed_over) ? RGKV_OK : RGKV_PENDING;
        if (save_must_precede(r, &c))
            return RGKV_PENDING;
        /* The first two may take long, and the others must end their run. */
        *ret_long = c.kind == KV_CLOCK || c.kind == KV_REVIVE || c.kind == KV_VERIFY || c.kind == KV_BARRIER;
        *ret_long |= c.kind == KV_REQUEST && txn_is_large(&c.request); /* A run of these would outlast an election. */
        const struct txn_failures *failures = kv_txn_failures(r->kv);
        uint64_t failures_before = failures->count;
        err = kv_apply(r->kv, &c, &a->kv);
        if (!err && failures->count != failures_before)
            log_txn_failure(n, r, &failures->last);
        moves_applied(n, r, &c, err ? RGKV_OK : a->kv.err);
        if (err)
            return err;
        follow_command(n, r, &c, a);
        if (c.kind == KV_VERIFY)
            reading_applied(n, r, c.check_id, e->index);
        return RGKV_OK;
    }
    struct ctrl_command c;
    err = ctrl_command_decode(blob_bytes(e->payload), &n->arena, &c);
    if (!err && c.op == CTRL_FORMAT && !format_known(n, r, c.epoch))
        return RGKV_DAMAGED;
    *ret_long = !err && c.op == CTRL_REPAIR && c.repair.action == REPAIR_CHECK; /* It must end its run. */
    if (*ret_long)
        reading_applied(n, r, c.repair.check_id, e->index);
    return err ? err : ctrl_apply(r->ctrl, &c, &a->ctrl);
}

static enum rgkv_err apply_entry(struct node *n, struct replica *r, const struct raft_entry *e, unsigned behind, struct answer *a, bool *ret_long)
{
    ASSERT(e->index == r->applied.index + 1);
    switch (e->kind) {
    case RAFT_NOOP: break;
    case RAFT_COMMAND: {
        enum rgkv_err err = apply_command(n, r, e, behind, a, ret_long);
        if (err)
            return err;
        break;
    }
    case RAFT_CONFIG: {
        enum rgkv_err err = raft_config_decode(blob_bytes(e->payload), &r->applied.config);
        if (err)
            return err;
        buf_clear(&r->applied.row);
        applied_row_encode(&r->applied.row, e->index, e->term, &r->applied.config);
        if (replica_is_leader(r))
            node_report_soon(n); /* the controller waits to hear of it */
        break;
    }
    }
    r->applied.index = e->index;
    r->applied.term = e->term;
    applied_row_move(&r->applied.row, e->index + MUTANT(applied_ahead), e->term);
    return RGKV_OK;
}

static enum rgkv_err finish(struct replica *r)
{
    return r->kv ? kv_finish(r->kv, buf_bytes(&r->applied.row)) : ctrl_finish(r->ctrl, buf_bytes(&r->applied.row));
}

/* Halts the replica, whose next entry has failed to read a row. */
static void halt_at_entry(struct node *n, struct replica *r, enum rgkv_err err)
{
    if (!halt_for_mend(n, r) && !n->failed)
        halt_replica(n, r, err, "a change cannot be applied to the table: %s (%s)", rgkv_err_sentence(err),
                     strerror(rgkv_err_errno(err)));
}

static const struct waiter *waiter_up_to(struct pending *p, uint64_t index)
{
    return p && CONTAINER_OF(p, waiter, pending)->index <= index ? CONTAINER_OF(p, waiter, pending) : NULL;
}

/* Whoever waits for an entry of the run is answered after its end. Returns how many were applied: less than all when the next one
 * must wait (its rows are to be read first, or what was applied to be saved), one took long (the loop looks at the clock), or the node has failed. `behind`: how many more come after the run. */
static unsigned apply_run(struct node *n, struct replica *r, const struct raft_entry *entries, unsigned count, unsigned behind)
{
    unsigned n_waiters = 0, n_answers = 0, done = 0;
    for (struct pending *p = r->waiters.first; waiter_up_to(p, entries[count - 1].index); p = p->next)
        n_waiters++;
    struct answer *answers = mem_alloc(n_waiters * sizeof(*answers));
    enum rgkv_err err = RGKV_OK;
    bool took_long = false;
    if (r->kv)
        grants_begin_run(r);
    for (unsigned i = 0; i < count && !took_long; i++) {
        struct answer outcome = {0};
        err = apply_entry(n, r, &entries[i], count - i - 1 + behind, &outcome, &took_long);
        if (err)
            break;
        done++;
        for (const struct waiter *w; (w = waiter_up_to(r->waiters.first, entries[i].index));) {
            outcome.conn = w->pending.conn;
            outcome.request_id = w->pending.request_id;
            /* Another leader's entry stands where ours would be: ours can never be committed. */
            outcome.lost = w->term != entries[i].term && !MUTANT(answer_any_term);
            if (w->index == entries[i].index)
                answers[n_answers++] = outcome;
            pending_free(n, r->waiters.first);
        }
    }
    if (!err || err == RGKV_PENDING)
        err = finish(r);
    if (err == RGKV_DAMAGED || err == RGKV_IO)
        halt_at_entry(n, r, err);
    else if (err)
        save_failed(n, r, err);
    streams_send_recalls(n, r);
    bool runs = !n->failed && r->state == REPLICA_RUNNING;
    for (unsigned i = 0; i < n_answers && runs; i++)
        reply(n, r, &answers[i]);
    mem_free(answers);
    if (r->kv && runs) {
        notices_send(n, r);
        leases_update(n, r);
    }
    return done;
}

#define APPLY_RUN_MAX 64u /* of rows that nobody read lately each may cost a millisecond of disk */

static void queue_room(struct apply_queue *q, unsigned n)
{
    if (q->head + q->n + n > q->cap && q->head) {
        memmove(q->entries, q->entries + q->head, q->n * sizeof(*q->entries));
        q->head = 0;
    }
    if (q->n + n > q->cap) {
        q->cap = MAX(MAX(64u, q->cap * 2), q->n + n);
        q->entries = mem_realloc(q->entries, q->cap * sizeof(*q->entries));
    }
}

static void queue_drop(struct apply_queue *q, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        q->bytes -= blob_bytes(q->entries[q->head + i].payload).len;
        blob_unref(q->entries[q->head + i].payload);
    }
    q->head += n;
    q->n -= n;
    if (q->n == 0)
        q->head = 0;
}

/* What is committed waits here until the effects of the collect are out: a follower's disk and the network work
 * while its table does. */
void apply_enqueue(struct replica *r, const struct raft_ready *ready)
{
    struct apply_queue *q = &r->to_apply;
    queue_room(q, ready->n_committed);
    for (unsigned i = 0; i < ready->n_committed; i++) {
        struct raft_entry *e = &q->entries[q->head + q->n++];
        *e = ready->committed[i];
        q->bytes += blob_bytes(e->payload).len;
        blob_ref(e->payload);
    }
}

/* How many entries one turn takes: after a restart there may be the whole log, and nobody would hear of this node meanwhile. */
static unsigned turn_length(const struct apply_queue *q, uint64_t bytes_max)
{
    uint64_t bytes = 0;
    unsigned n = 0;
    while (n < MIN(q->n, APPLY_RUN_MAX) && (n == 0 || bytes < bytes_max))
        bytes += blob_bytes(q->entries[q->head + n++].payload).len;
    return n;
}

void apply_turn(struct node *n, struct replica *r)
{
    struct apply_queue *q = &r->to_apply;
    unsigned count = turn_length(q, n->options.chunk_bytes ? n->options.chunk_bytes : APPLY_BYTES_MAX);
    queue_drop(q, apply_run(n, r, q->entries + q->head, count, q->n - count));
}

/* Reads wait for all committed entries. So a leader whose table has no space keeps more changes in memory (P29). */
static bool has_room(const struct replica *r)
{
    return !r->kv || !kv_full(r->kv) || (r->save.table_full && replica_is_leader(r) && !kv_overfull(r->kv));
}

static bool entry_waits(const struct replica *r)
{
    return r->save.entry_waits || reading_holds_apply(&r->reading) || fs_barrier_pauses(&r->fs_barrier) ||
           ((r->prefetch.entry.job || r->mender.holds_apply) && !apply_must_go_on(r));
}

static bool could_apply(const struct replica *r) { return r->state == REPLICA_RUNNING && r->to_apply.n && !entry_waits(r); }
bool apply_ready(const struct replica *r) { return could_apply(r) && has_room(r); }
bool apply_overflows(const struct replica *r) { return r->to_apply.bytes >= 2 * APPLY_QUEUE_BYTES_MAX; }
void apply_tick(struct node *n, struct replica *r) { pipeline_tick(n, r, could_apply(r) && !has_room(r), apply_overflows(r)); }

void apply_drop_queue(struct replica *r) { queue_drop(&r->to_apply, r->to_apply.n); }

void apply_release(struct replica *r)
{
    buf_release(&r->applied.row);
    apply_drop_queue(r);
    mem_free(r->to_apply.entries);
}
