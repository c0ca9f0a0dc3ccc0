#include "node/cross/throttle.h"

#include "base/array.h"
#include "base/mutant.h"
#include "kv/move/size.h"
#include "node/internal.h"

#define CHANGE_BYTES_MIN 256u /* Charged for each change, because even one without data writes rows. */
#define HELD_BYTES_MAX (16u << 20)
#define REFUSED_MAX 4096u
#define RETURN_US 2000000u /* A refused change keeps its turn for this long after THROTTLE_WAIT_US_MAX. */
#define LATELY_US 1000000u

struct turn {
    uint64_t client, seq;
    uint64_t epoch;
    uint64_t spent_bytes; /* The bytes charged for all changes before this one. */
    uint64_t arrived_us;  /* When the change arrived first, before any retry. */
};

struct throttle {
    uint64_t epoch, round, position; /* Of the last piece. */
    uint64_t advanced_us;
    uint64_t first_freed_bytes; /* When this leader sent its first piece. Its count has not met those rows. */
    uint64_t shard_bytes;       /* The shard's size when the copy began, as far as it is counted. */
    uint64_t round_sent_bytes;
    int64_t round_growth_bytes; /* growth_bytes() at the round's start. */
    uint64_t earned_bytes, spent_bytes;
    uint64_t round_spent_bytes, round_changed_bytes; /* At the start of the round's budget. */
    struct turn *refused;
    unsigned n_refused, refused_room;
};

struct held_change {
    struct pending pending;
    struct turn turn;
    uint32_t shard;
    struct blob *command;
    throttle_proposer *propose;
};

/* ---- the allowance of a round ---- */

static int64_t growth_bytes(struct kv_copy_size size) { return (int64_t)(size.changed_bytes - size.freed_bytes); }

/* True if the shard has grown by this round's allowance, or if the round has sent more than the allowance of the round
 * before, which is twice as large. */
static bool exceeds_allowance(const struct throttle *t, struct kv_copy_size size)
{
    const uint64_t allowed_bytes = t->shard_bytes >> MIN(t->round, 63);
    const int64_t grown_bytes = growth_bytes(size) - t->round_growth_bytes;
    return grown_bytes >= (int64_t)allowed_bytes || t->round_sent_bytes >= 2 * allowed_bytes ||
           MUTANT(throttle_from_start);
}

/* Records a sent piece, and updates the shard's size. That size leaves out the rows that were written since the copy
 * began, because a fast writer would otherwise raise its own allowance. Followers count those rows too, so an election
 * gives round 0 no new allowance. */
static void note_piece(struct throttle *t, const struct kv_pull *q, struct kv_copy_size size, size_t bytes)
{
    if (t->epoch != q->epoch) {
        t->first_freed_bytes = size.freed_bytes;
        t->shard_bytes = 0;
    }
    if (t->epoch != q->epoch || t->round != q->round) {
        t->round_sent_bytes = 0;
        t->round_growth_bytes = q->round ? growth_bytes(size) : 0;
    }
    uint64_t added_bytes = size.changed_bytes - MIN(size.changed_bytes, t->first_freed_bytes);
    t->shard_bytes = MAX(t->shard_bytes, size.counted_bytes - MIN(size.counted_bytes, added_bytes));
    t->round_sent_bytes += bytes;
}

/* ---- the writers' budget ---- */

static bool is_in_force(const struct node *n, const struct replica *r, uint32_t shard)
{
    const struct throttle *t = &r->moves.throttles.shards[shard];
    struct kv_shard_status st;
    if (!t->epoch || n->now_us >= t->advanced_us + THROTTLE_STALL_US)
        return false;
    kv_shard_status(r->kv, shard, &st);
    return st.state == KV_SERVING && st.copy_epoch == t->epoch && exceeds_allowance(t, kv_copy_size(r->kv, shard));
}

/* A small request may change large rows, which shows only when the rows are saved. So the excess is charged then. */
static void charge_rows(struct throttle *t, uint64_t changed_bytes)
{
    uint64_t in_round = changed_bytes - MIN(changed_bytes, t->round_changed_bytes);
    t->spent_bytes = MAX(t->spent_bytes, t->round_spent_bytes + in_round);
}

static void round_begin(struct throttle *t, uint64_t changed_bytes, uint64_t earned_bytes)
{
    t->round_spent_bytes = t->spent_bytes;
    t->round_changed_bytes = changed_bytes;
    t->earned_bytes = earned_bytes;
}

/* Scales an allowance to the size of the node's pieces, so that the copy needs equally many pieces to catch up. */
static uint64_t scaled_bytes(const struct kv_pull *q, uint64_t bytes)
{
    return bytes * q->bytes_max / PULL_CHUNK_BYTES;
}

/* An overdrawn budget carries over into the next round. Unused budget does not: it would lengthen a late round. */
void throttle_sent(struct node *n, struct replica *r, const struct kv_pull *q, uint64_t position, size_t bytes)
{
    struct throttles *all = &r->moves.throttles;
    if (!all->shards) {
        all->shards = mem_zalloc(kv_nshards(r->kv) * sizeof(*all->shards));
        all->slowed_us = mem_zalloc(kv_nshards(r->kv) * sizeof(*all->slowed_us));
    }
    struct throttle *t = &all->shards[q->shard];
    const struct kv_copy_size size = kv_copy_size(r->kv, q->shard);
    if (t->epoch == q->epoch && t->position == position)
        return; /* A repeated piece earns nothing: the destination could not take it the first time. */
    charge_rows(t, size.changed_bytes);
    if (!is_in_force(n, r, q->shard))
        round_begin(t, size.changed_bytes, t->spent_bytes + scaled_bytes(q, THROTTLE_FIRST_BYTES));
    else if (q->round != t->round)
        round_begin(t, size.changed_bytes, MIN(t->earned_bytes, t->spent_bytes + q->bytes_max));
    note_piece(t, q, size, bytes);
    t->earned_bytes += bytes / 2;
    t->epoch = q->epoch;
    t->round = q->round;
    t->position = position;
    t->advanced_us = n->now_us;
}

bool throttle_slowed_lately(const struct node *n, const struct replica *r, uint32_t shard)
{
    return throttle_has_slowed(&r->moves.throttles, shard, LATELY_US, n->now_us);
}

/* ---- turns ---- */

static bool turn_has_come(const struct node *n, const struct replica *r, uint32_t shard, const struct turn *turn)
{
    const struct throttle *t = &r->moves.throttles.shards[shard];
    return turn->spent_bytes < t->earned_bytes || n->now_us >= turn->arrived_us + THROTTLE_WAIT_US_MAX ||
           turn->epoch != t->epoch || !is_in_force(n, r, shard);
}

static struct turn turn_take(const struct node *n, struct throttle *t, const struct kv_request *q)
{
    for (unsigned i = t->n_refused; i-- > 0;) {
        struct turn earlier = t->refused[i];
        bool same = earlier.client == q->client && earlier.seq == q->seq;
        if (same || n->now_us >= earlier.arrived_us + THROTTLE_WAIT_US_MAX + RETURN_US)
            t->refused[i] = t->refused[--t->n_refused];
        if (same)
            return earlier;
    }
    struct turn turn = {q->client, q->seq, t->epoch, t->spent_bytes, n->now_us};
    t->spent_bytes += CHANGE_BYTES_MIN + q->data.len;
    return turn;
}

/* Remembers a change's turn before its refusal. False: the list is full, so a refusal could starve the change. */
static bool turn_keep(struct throttle *t, const struct turn *turn)
{
    if (t->n_refused == REFUSED_MAX)
        return false;
    ARRAY_RESERVE_ONE(t->refused, t->n_refused, t->refused_room);
    t->refused[t->n_refused++] = *turn;
    return true;
}

/* ---- changes that wait ---- */

static enum rgkv_err propose_held(struct node *n, struct replica *r, const struct held_change *h)
{
    struct arena arena = {0};
    struct kv_command c;
    enum rgkv_err err = kv_command_decode(blob_bytes(h->command), &arena, &c);
    if (!err)
        err = h->propose(n, r, h->pending.conn, h->pending.request_id, &c.request);
    arena_release(&arena);
    return err;
}

static bool try_held(struct node *n, struct replica *r, struct pending *p)
{
    const struct held_change *h = CONTAINER_OF(p, held_change, pending);
    enum rgkv_err err = RGKV_NOT_LEADER;
    if (replica_serves(n, r)) {
        bool waits = !turn_has_come(n, r, h->shard, &h->turn);
        if (waits && n->now_us < p->deadline_us)
            return false;
        err = waits && turn_keep(&r->moves.throttles.shards[h->shard], &h->turn) ? RGKV_BUSY : propose_held(n, r, h);
    }
    if (err)
        replica_refuse(n, r, p->conn, p->request_id, err);
    return true;
}

static void release_held(struct replica *r, struct pending *p)
{
    struct blob *command = CONTAINER_OF(p, held_change, pending)->command;
    r->moves.throttles.held_bytes -= blob_bytes(command).len;
    blob_unref(command);
}

/* Never delays locks, pins and ownership, whose leases could expire, or rename steps, for which other shards wait. */
static bool may_wait(const struct kv_request *q)
{
    return !kv_op_is_step(q->op) && (kv_op_is_on(q->op, KV_ON_FILE) || kv_op_info(q->op)->disk);
}

enum rgkv_err throttle_propose(struct node *n, struct replica *r, uint64_t conn, uint64_t request_id,
                               const struct kv_request *q, throttle_proposer *propose)
{
    static const struct pending_kind kind = {sizeof(struct held_change), try_held, release_held};
    struct throttles *all = &r->moves.throttles;
    if (!all->shards || q->shard >= kv_nshards(r->kv) || !is_in_force(n, r, q->shard) || !may_wait(q))
        return propose(n, r, conn, request_id, q);
    struct throttle *t = &all->shards[q->shard];
    charge_rows(t, kv_copy_size(r->kv, q->shard).changed_bytes);
    struct turn turn = turn_take(n, t, q);
    if (turn_has_come(n, r, q->shard, &turn)) {
        throttle_tick(n, r); /* Waiting changes go first: the batches of a volume must keep their order. */
        return propose(n, r, conn, request_id, q);
    }
    all->slowed_us[q->shard] = n->now_us;
    if (all->held_bytes >= HELD_BYTES_MAX)
        return turn_keep(t, &turn) ? RGKV_BUSY : propose(n, r, conn, request_id, q);
    struct held_change *h = pending_add(n, r, &all->held, &kind, conn, request_id);
    struct blob *command = kv_command_encode(&(struct kv_command){.kind = KV_REQUEST, .request = *q});
    *h = (struct held_change){h->pending, turn, q->shard, command, propose};
    all->held_bytes += blob_bytes(command).len;
    pending_set_deadline(n, &h->pending, n->now_us + THROTTLE_HOLD_US);
    return RGKV_OK;
}

void throttle_tick(struct node *n, struct replica *r) { pending_try_all(n, &r->moves.throttles.held); }

void throttle_release(struct replica *r)
{
    struct throttles *all = &r->moves.throttles;
    for (uint32_t s = 0; all->shards && s < r->desc.nshards; s++)
        mem_free(all->shards[s].refused);
    mem_free(all->shards);
    mem_free(all->slowed_us);
    all->shards = NULL;
    all->slowed_us = NULL;
}
