/* fs_snapshots.c draws the protocol (P47, P48). Nothing here outlives the leader's term: a new leader knows no barrier,
 * so it confirms none. */
#include "base/mutant.h"
#include "ctrl/snapshot/list.h"
#include "kv/snapshot/fs_snapshot.h"
#include "kv/snapshot/off.h"
#include "node/internal.h"

#define DRAIN_US_MAX 3000000u /* Commits go on if neither the barrier nor a CANCEL comes. */
#define CLEARING_US 1000000u  /* The barrier stops waiting for holds if the controller stops repeating its request. */
#define RETRY_US 200000u      /* After a CANCEL, new holds stay blocked this long, until the next attempt arrives. */
#define DROPS_AT_ONCE_MAX 32u

static void reply(struct node *n, uint64_t conn, uint64_t request_id, const struct msg_fs_snapshot_reply *a)
{
    node_reply(n, conn, request_id, &(struct msg){.kind = MSG_FS_SNAPSHOT_REPLY, .fs_snapshot_reply = *a});
}

static void reply_to_waiter(struct node *n, struct fs_barrier *b, enum rgkv_err err)
{
    struct pending *p = b->waiter.first;
    if (!p)
        return;
    reply(n, p->conn, p->request_id, &(struct msg_fs_snapshot_reply){.err = err, .shards = buf_bytes(&b->shards)});
    pending_free(n, p);
}

static bool refuse_waiter(struct node *n, struct replica *r, struct pending *p)
{
    reply(n, p->conn, p->request_id, &(struct msg_fs_snapshot_reply){.err = RGKV_NOT_LEADER});
    return true;
}

static const struct pending_kind waiter_kind = {sizeof(struct pending), refuse_waiter};

/* `id` 0 stands for the shards that are served. */
static void put_shard_bits(const struct replica *r, uint64_t id, struct buf *out)
{
    uint32_t nshards = kv_nshards(r->kv);
    buf_clear(out);
    uint8_t *bits = memset(buf_grow(out, (nshards + 7) / 8), 0, (nshards + 7) / 8);
    for (uint32_t s = 0; s < nshards; s++) {
        struct kv_shard_status status;
        kv_shard_status(r->kv, s, &status);
        bool has = id ? kv_fs_snapshot_in_shard(r->kv, s, id) : status.state == KV_SERVING;
        if (has || (MUTANT(oldcopy) && status.state == KV_FROZEN))
            bits[s / 8] |= (uint8_t)(1u << s % 8);
    }
}

static enum rgkv_err propose(struct node *n, struct replica *r, struct kv_command c, uint64_t *ret_index)
{
    c.time_us = replica_time_us(n, r);
    enum rgkv_err err = replica_propose(n, r, kv_command_encode(&c), 0, 0);
    if (err)
        return err;
    struct raft_status s;
    raft_status(r->raft, &s);
    *ret_index = s.last_index;
    return RGKV_OK;
}

/* ---- taking ---- */

static enum rgkv_err check_ready(struct node *n, struct replica *r, const struct msg_fs_snapshot *q)
{
    if (!replica_leads(n, r))
        return RGKV_MOVING;
    enum rgkv_err err = leadership_room(n, r);
    if (err)
        return err == RGKV_NO_SPACE ? err : RGKV_MOVING;
    return n->disk_free < disk_mark_bytes(n->disk_total, MARK_SNAPSHOT) ? RGKV_NO_SPACE : RGKV_OK;
}

static void probe(struct node *n, struct replica *r, uint64_t conn, const struct msg *m)
{
    struct msg_fs_snapshot_reply a = {.err = check_ready(n, r, &m->fs_snapshot)};
    memcpy(a.leader_addr, n->manifest.addr, sizeof(a.leader_addr));
    put_shard_bits(r, 0, &n->scratch);
    a.shards = buf_bytes(&n->scratch);
    reply(n, conn, m->id, &a);
}

static uint32_t covered_shard(const struct fs_barrier *b)
{
    return b->cover == KV_COVER_SHARD ? b->shard : EVERY_SHARD;
}

/* True if the snapshot would show no unfinished value (P154). */
static bool holds_have_ended(const struct node *n, const struct replica *r)
{
    return hold_gate_is_clear(n, r, covered_shard(&r->fs_barrier)) || MUTANT(hold_barrier_unheld);
}

static bool is_drained(const struct node *n, const struct replica *r)
{
    return txns_are_drained(r) && holds_have_ended(n, r);
}

static enum rgkv_err drain(struct node *n, struct replica *r, uint64_t id)
{
    struct fs_barrier *b = &r->fs_barrier;
    if (id > b->id) {
        b->id = id;
        b->state = BARRIER_DRAINING;
        b->cover = KV_COVER_ALL;
        hold_gate_close(n, r, EVERY_SHARD, DRAIN_US_MAX);
        txns_hold_commits(&r->txns, MUTANT(txn_nodrain) ? 0 : n->now_us + DRAIN_US_MAX);
    }
    if (id != b->id || b->state != BARRIER_DRAINING)
        return RGKV_STALE;
    return is_drained(n, r) ? RGKV_OK : RGKV_PENDING;
}

static void begin(struct node *n, struct replica *r)
{
    struct fs_barrier *b = &r->fs_barrier;
    b->proposed_us = n->now_us;
    const struct kv_command barrier = {.kind = KV_BARRIER, .fs_snapshot = b->id, .cover = b->cover, .shard = b->shard};
    bool logged = !propose(n, r, barrier, &b->index);
    b->state = logged ? BARRIER_LOGGING : BARRIER_FAILED;
    txns_hold_commits(&r->txns, 0);
    hold_gate_open(n, r, covered_shard(b), 0);
}

static bool may_continue(const struct node *n, const struct replica *r)
{
    const struct fs_barrier *b = &r->fs_barrier;
    if (b->state == BARRIER_CLEARING)
        return holds_have_ended(n, r);
    return b->state == BARRIER_DRAINING && b->waiter.n && is_drained(n, r);
}

void fs_barrier_check_drained(struct node *n, struct replica *r)
{
    if (!may_continue(n, r))
        return;
    if (r->fs_barrier.state == BARRIER_CLEARING)
        begin(n, r);
    else
        reply_to_waiter(n, &r->fs_barrier, RGKV_OK);
}

static void clear_holds(struct node *n, struct replica *r, const struct msg_fs_snapshot *q)
{
    struct fs_barrier *b = &r->fs_barrier;
    b->state = BARRIER_CLEARING;
    b->id = q->id;
    b->cover = q->cover;
    b->shard = q->shard;
    b->pause_us = q->pause_us;
    b->resume_us = n->now_us + CLEARING_US;
    hold_gate_close(n, r, covered_shard(b), CLEARING_US);
    fs_barrier_check_drained(n, r);
}

static enum rgkv_err log_barrier(struct node *n, struct replica *r, const struct msg_fs_snapshot *q)
{
    struct fs_barrier *b = &r->fs_barrier;
    if (q->cover == KV_COVER_SHARD && q->shard >= kv_nshards(r->kv))
        return RGKV_STALE;
    if (q->id > b->id || (q->id == b->id && (b->state == BARRIER_DRAINING || b->state == BARRIER_CLEARING)))
        clear_holds(n, r, q);
    if (q->id != b->id)
        return RGKV_STALE;
    bool is_pending = b->state == BARRIER_CLEARING || b->state == BARRIER_LOGGING;
    return is_pending ? RGKV_PENDING : b->state == BARRIER_PAUSED ? RGKV_OK : RGKV_STALE;
}

void fs_barrier_applied(struct node *n, struct replica *r, enum rgkv_err result)
{
    struct fs_barrier *b = &r->fs_barrier;
    /* An earlier leader may have logged the same id, and applied more behind it. */
    if (b->state != BARRIER_LOGGING || b->index != r->applied.index + 1)
        return;
    /* Where this group's log is slow, the others' are likely to be slow, too. */
    uint64_t pause_us = MAX(b->pause_us, 2 * (n->now_us - b->proposed_us));
    b->resume_us = n->now_us + MIN(pause_us, BARRIER_PAUSE_US_MAX);
    b->state = result ? BARRIER_FAILED : BARRIER_PAUSED;
    put_shard_bits(r, b->id, &b->shards);
    reply_to_waiter(n, b, result ? RGKV_STALE : RGKV_OK);
}

static enum rgkv_err confirm(struct node *n, struct replica *r, uint64_t id)
{
    struct fs_barrier *b = &r->fs_barrier;
    if (MUTANT(zombie))
        b->state = BARRIER_CONFIRMED;
    else if (id != b->id)
        return RGKV_STALE;
    if (b->state == BARRIER_PAUSED)
        b->state = reads_barrier(n, r, &b->read_id) ? BARRIER_FAILED : BARRIER_CONFIRMING;
    return b->state == BARRIER_CONFIRMING ? RGKV_PENDING : b->state == BARRIER_CONFIRMED ? RGKV_OK : RGKV_STALE;
}

void fs_barrier_reads_served(struct node *n, struct replica *r)
{
    struct fs_barrier *b = &r->fs_barrier;
    if (b->state != BARRIER_CONFIRMING || (r->reads.barrier_passed < b->read_id && !MUTANT(barrier_noround)))
        return;
    b->state = BARRIER_CONFIRMED;
    reply_to_waiter(n, b, RGKV_OK);
}

static void cancel(const struct node *n, struct replica *r, uint64_t id)
{
    struct fs_barrier *b = &r->fs_barrier;
    if (id != b->id || b->state == BARRIER_CONFIRMED)
        return;
    b->state = BARRIER_FAILED;
    txns_hold_commits(&r->txns, 0);
    hold_gate_open(n, r, covered_shard(b), holds_have_ended(n, r) ? 0 : RETRY_US);
}

/* ---- reporting ---- */

static enum rgkv_err read_shard_notes(struct node *n, struct replica *r, const struct kv_request *q,
                                      struct kv_reply *ret_reply, struct buf *misses)
{
    enum rgkv_err result = RGKV_OK;
    buf_clear(&n->scratch);
    for (uint32_t shard = 0, count = 0; shard < kv_nshards(r->kv) && count < FS_SHARD_NOTES_MAX; shard++) {
        struct off_conflict c;
        enum rgkv_err err = kv_off_conflict(r->kv, shard, &c, misses);
        if (err == RGKV_PENDING)
            result = err;
        if (err || !c.off[0])
            continue;
        fs_shard_note_put(&n->scratch, &(struct fs_shard_note){shard, bytes_str(c.off), bytes_str(c.neighbour)});
        count++;
    }
    return result;
}

/* The controller's next round is the next attempt of this read. */
static void add_shard_notes(struct node *n, struct replica *r, struct msg_fs_snapshot_reply *a)
{
    struct prefetch_wait *wait = &r->fs_barrier.notes_wait;
    a->err = wait->job ? RGKV_PENDING : prefetch_read(n, r, read_shard_notes, NULL, wait, NULL);
    if (a->err)
        return;
    *wait = (struct prefetch_wait){0};
    a->shard_notes = buf_bytes(&n->scratch);
}

/* ---- dropping ---- */

static bool is_kept(const struct msg_fs_snapshot *q, unsigned *position, uint64_t id)
{
    while (*position < q->n_kept && q->kept[*position] < id)
        ++*position;
    return *position < q->n_kept && q->kept[*position] == id;
}

/* The list may be old. It still tells the truth about all ids up to q->id, because none of them returns (P49). */
static void sync_snapshots(struct node *n, struct replica *r, uint64_t conn, const struct msg *m)
{
    const struct msg_fs_snapshot *q = &m->fs_snapshot;
    struct fs_snapshot_usage *usage = mem_alloc(q->n_kept * sizeof(*usage));
    struct msg_fs_snapshot_reply a = {.usage = usage};
    unsigned position = 0, drops_left = r->fs_barrier.drop_index > r->applied.index ? 0 : DROPS_AT_ONCE_MAX;
    const struct kv_fs_snapshot *s;
    for (unsigned i = 0; (s = kv_fs_snapshot_at(r->kv, i)) && (s->id <= q->id || MUTANT(drop_newer)); i++) {
        if (is_kept(q, &position, s->id)) {
            usage[a.n_usage++] = (struct fs_snapshot_usage){s->id, s->held_bytes};
            continue;
        }
        a.dropping = true;
        const struct kv_command drop = {.kind = KV_DROP_SNAPSHOT, .fs_snapshot = s->id};
        if (drops_left && !propose(n, r, drop, &r->fs_barrier.drop_index))
            drops_left--;
    }
    add_shard_notes(n, r, &a);
    reply(n, conn, m->id, &a);
    mem_free(usage);
}

/* ---- requests and time ---- */

static void reply_or_wait(struct node *n, struct replica *r, uint64_t conn, uint64_t request_id, enum rgkv_err err)
{
    struct fs_barrier *b = &r->fs_barrier;
    if (err != RGKV_PENDING) {
        reply(n, conn, request_id, &(struct msg_fs_snapshot_reply){.err = err, .shards = buf_bytes(&b->shards)});
        return;
    }
    if (b->waiter.n)
        pending_free(n, b->waiter.first);
    pending_add(n, r, &b->waiter, &waiter_kind, conn, request_id);
}

static void redirect(struct node *n, uint64_t conn, const struct msg *m)
{
    struct replica *r = node_group(n, m->fs_snapshot.gid);
    struct msg_fs_snapshot_reply a = {.err = RGKV_NOT_LEADER};
    if (r)
        strncpy(a.leader_addr, replica_leader_addr(n, r, NULL), sizeof(a.leader_addr) - 1);
    reply(n, conn, m->id, &a);
}

void fs_barrier_request(struct node *n, uint64_t conn, const struct msg *m)
{
    const struct msg_fs_snapshot *q = &m->fs_snapshot;
    struct replica *r = node_kv_leader(n, q->gid);
    if (!r || r->desc.incarnation != q->incarnation) {
        redirect(n, conn, m);
        return;
    }
    switch (q->step) {
    case FS_SNAPSHOT_PROBE:
        probe(n, r, conn, m);
        break;
    case FS_SNAPSHOT_DRAIN:
        reply_or_wait(n, r, conn, m->id, drain(n, r, q->id));
        break;
    case FS_SNAPSHOT_BARRIER:
        reply_or_wait(n, r, conn, m->id, log_barrier(n, r, q));
        break;
    case FS_SNAPSHOT_CONFIRM:
        reply_or_wait(n, r, conn, m->id, confirm(n, r, q->id));
        break;
    case FS_SNAPSHOT_CANCEL:
        cancel(n, r, q->id);
        break;
    case FS_SNAPSHOT_SYNC:
        sync_snapshots(n, r, conn, m);
        break;
    }
}

bool fs_barrier_pauses(const struct fs_barrier *b) { return b->state == BARRIER_PAUSED && !MUTANT(barrier_nohold); }

static uint64_t fails_at_us(const struct fs_barrier *b)
{
    return b->state == BARRIER_PAUSED || b->state == BARRIER_CLEARING ? b->resume_us : UINT64_MAX;
}

uint64_t fs_barrier_deadline_us(const struct node *n, const struct replica *r)
{
    return may_continue(n, r) ? n->now_us : fails_at_us(&r->fs_barrier);
}

void fs_barrier_tick(struct node *n, struct replica *r)
{
    if (n->now_us >= fails_at_us(&r->fs_barrier))
        r->fs_barrier.state = BARRIER_FAILED;
    fs_barrier_check_drained(n, r);
}

void fs_barrier_step_down(struct node *n, struct replica *r)
{
    buf_release(&r->fs_barrier.shards);
    r->fs_barrier = (struct fs_barrier){0};
}
