/* A transaction within one shard, and the steps of two-phase commit as steps.h draws them.
 *
 * A participant leaves an outcome row for each FINISH, also for an abort that overtakes its PREPARE. A late PREPARE
 * would otherwise reserve names again, and a late FINISH would then execute the lines twice. The coordinator's floor
 * replaces the outcome rows below it. A refused PREPARE leaves nothing: if another copy succeeds, that vote is as good,
 * and the FINISH frees its names. */
#include "kv/txn/commit.h"

#include "base/mutant.h"
#include "kv/txn/preload.h"

#define UNDECIDED_MAX 64u /* Parts of one shard that hold lines and names. */
#define PARTS_MAX 1024u   /* With the decided ones, which stay while a participant is down. */

/* A part's row must fit into one entry when its shard moves. */
#define RESERVATION_BYTES 25u
#define PART_BYTES_MAX (DATA_BYTES_MAX + 56u * 1024u)
static_assert(PART_BYTES_MAX + 8192 <= ENTRY_BYTES_MAX, "with its head, its participants and the cursor of the move");
static_assert(TXN_BYTES_MAX + 6 * TXN_LINES_MAX * RESERVATION_BYTES <= PART_BYTES_MAX, "only a fence can exceed it");

static bool has_room(const struct kv *k, uint32_t shard)
{
    unsigned cursor = 0, undecided = 0;
    for (const struct txn_part *p; (p = txn_part_next(k, shard, &cursor));)
        undecided += p->txn.len != 0;
    return undecided < UNDECIDED_MAX && k->txns->n_in_shard[shard] < PARTS_MAX;
}

static enum rgkv_err reply_with(struct txn_result result, struct kv_reply *r)
{
    txn_result_reply(&result, r);
    return result.err;
}

/* ---- the coordinator ---- */

static enum txn_role role_of(const struct kv_request *q)
{
    struct txn t = txn_of(q->data);
    for (struct txn_line l; txn_next(&t.lines, &l);)
        if (l.shard != q->shard)
            return TXN_COORDINATOR;
    return TXN_ALONE;
}

static bool has_conditions_elsewhere(const struct kv_request *q)
{
    struct txn t = txn_of(q->data);
    for (struct txn_line l; txn_next(&t.lines, &l);)
        if (l.shard != q->shard && !txn_verb_changes(l.verb))
            return true;
    return false;
}

/* Returns PENDING if the participants must vote. */
static struct txn_result coordinate(struct kv *k, const struct kv_request *q, struct txn_result vote,
                                    struct reservations *reserved)
{
    if (vote.err && (vote.err == RGKV_MOVING || txn_vote_suffices(vote) || !has_conditions_elsewhere(q)))
        return vote;
    if (q->data.len + q->fence.len + (size_t)reserved->n * RESERVATION_BYTES > PART_BYTES_MAX)
        return (struct txn_result){.err = RGKV_TOO_LARGE};
    struct txn_id id = {.coordinator = q->shard, .number = ++k->shards[q->shard].revision};
    kv_shard_changed(k, q->shard);
    txn_part_add(k, q, id, vote, reserved);
    return (struct txn_result){.err = RGKV_PENDING};
}

enum rgkv_err txn_begin(struct kv *k, const struct kv_request *q, struct kv_reply *r)
{
    enum txn_role role = role_of(q);
    struct reservations reserved = {0};
    if (role == TXN_COORDINATOR && !has_room(k, q->shard))
        return RGKV_BUSY;
    struct txn_result result = txn_check(k, q, role, &reserved);
    if (role == TXN_COORDINATOR)
        result = coordinate(k, q, result, &reserved);
    mem_free(reserved.all);
    if (result.err == RGKV_ABORTED || result.err == RGKV_MOVING)
        return RGKV_MOVING; /* It holds nothing yet, so it may wait. */
    if (result.err == RGKV_PENDING)
        return RGKV_PENDING;
    if (!result.err)
        result = txn_execute(k, q, LIMIT_FIRST_REPLY);
    if (result.err == RGKV_MOVING)
        return RGKV_MOVING;
    txn_result_reply(&result, r);
    dedup_record(k, q, result.err, &r->attr, 0);
    return result.err;
}

/* The coordinator's names can be read until now, so a new holder of a lost lock may have read them. The fence is
 * therefore checked again. */
static enum rgkv_err decide(struct kv *k, struct txn_part *p, struct txn_result result, struct kv_reply *r)
{
    if (!p || p->head.state != TXN_OPEN)
        return RGKV_STALE;
    struct kv_request txn = txn_part_request(p);
    result = txn_votes_merge(result, p->result);
    if (!result.err)
        result = txn_check_fence(k, &txn);
    if (!result.err)
        result = txn_execute(k, &txn, LIMIT_LATE_REPLY);
    txn_result_reply(&result, r);
    if (dedup_floor(k, &txn) <= txn.seq) /* Else the client has given it up. */
        dedup_record(k, &txn, result.err, &r->attr, 0);
    txn_part_decide(k, p, &result);
    return result.err;
}

static bool has_participant(const struct kv_txn *t, uint32_t shard)
{
    for (unsigned i = 0; i < t->n_participants; i++)
        if (t->participants[i] == shard)
            return true;
    return false;
}

static uint64_t floor_for(const struct kv *k, const struct kv_txn *t, uint32_t participant)
{
    uint64_t floor = t->id.number;
    unsigned cursor = 0;
    for (const struct txn_part *p; (p = txn_part_next(k, t->shard, &cursor));)
        if (has_participant(&p->head, participant))
            floor = MIN(floor, p->head.id.number);
    return floor;
}

struct kv_request kv_txn_step_for(const struct kv *k, const struct kv_txn *t, uint32_t participant, struct buf *out)
{
    const struct txn_part *p = CONTAINER_OF((uintptr_t)t, txn_part, head);
    struct txn_step step = {.kind = t->state == TXN_OPEN ? TXN_PREPARE : TXN_FINISH,
                            .id = t->id,
                            .floor = floor_for(k, t, participant),
                            .result = p->result};
    ASSERT(has_participant(t, participant));
    if (step.kind == TXN_FINISH)
        return txn_step_request(participant, &step, out);
    struct txn txn = txn_of(buf_bytes(&p->txn));
    buf_clear(out);
    txn_step_put(out, &step);
    txn_caller_put(out, &txn.caller);
    for (struct txn_line l; txn_next(&txn.lines, &l);)
        if (l.shard == participant)
            txn_line_put(out, &l);
    struct kv_request q = txn_part_request(p);
    q.op = KV_TXN_STEP;
    q.shard = participant;
    q.data = buf_bytes(out);
    return q;
}

/* ---- a participant ---- */

static uint64_t floor_read(struct kv *k, uint32_t shard, uint32_t coordinator)
{
    if (!row_get(k, row_txn_floor(shard, coordinator)))
        return 0;
    struct reader r = reader_of(buf_bytes(&k->row));
    return read_le64(&r);
}

/* The scan begins at the old floor, because a table would step over every deleted row below it. */
static void outcomes_open(struct scan *s, struct kv *k, uint32_t shard, const struct txn_step *step, uint64_t old_floor)
{
    struct rowkey from = row_txn_outcome(shard, step->id.coordinator, old_floor);
    struct rowkey to = row_txn_outcome(shard, step->id.coordinator, step->floor);
    scan_open(s, &k->rows, rowkey_bytes(&from), rowkey_bytes(&to));
}

/* Returns the floor that is in force. */
static uint64_t floor_raise(struct kv *k, uint32_t shard, const struct txn_step *step)
{
    uint64_t floor = floor_read(k, shard, step->id.coordinator);
    struct scan s;
    if (step->floor <= floor)
        return floor;
    le_write(row_put(k, row_txn_floor(shard, step->id.coordinator), sizeof(floor)), step->floor, sizeof(floor));
    for (outcomes_open(&s, k, shard, step, floor); scan_next(&s);)
        overlay_delete(&k->rows, s.key);
    scan_close(&s);
    return step->floor;
}

static struct rowkey outcome_row(uint32_t shard, const struct txn_step *step)
{
    return row_txn_outcome(shard, step->id.coordinator, step->id.number);
}

static struct kv_request prepared_request(const struct kv_request *q, const struct txn_step *step)
{
    struct kv_request txn = *q;
    txn.data = step->txn;
    return txn;
}

/* A yes cannot be taken back, so it rests on a rehearsal of the lines, and not on their check alone. */
static struct txn_result prepare(struct kv *k, const struct kv_request *q, const struct txn_step *step)
{
    bool below_floor = step->id.number < floor_raise(k, q->shard, step) && !MUTANT(txn_nofloor);
    if (below_floor || row_get(k, outcome_row(q->shard, step)) || !has_room(k, q->shard))
        return (struct txn_result){.err = RGKV_ABORTED};
    struct kv_request txn = prepared_request(q, step);
    struct reservations reserved = {0};
    struct txn_result result = txn_check(k, &txn, TXN_PARTICIPANT, &reserved);
    if (!result.err && k->format >= FORMAT_RECOVERY)
        result = txn_rehearse(k, &txn);
    if (!result.err)
        txn_part_add(k, &txn, step->id, result, &reserved);
    mem_free(reserved.all);
    return result;
}

static void finish(struct kv *k, uint32_t shard, struct txn_part *p, const struct txn_step *step)
{
    bool records = !MUTANT(txn_noout) && (p || !MUTANT(txn_nocancel));
    if (step->id.number >= floor_raise(k, shard, step) && records)
        row_put(k, outcome_row(shard, step), 0);
    if (!p)
        return;
    struct kv_request txn = txn_part_request(p);
    if (!step->result.err)
        txn_execute_committed(k, &txn);
    txn_part_remove(k, p);
}

/* ---- requests ---- */

enum rgkv_err txn_step_apply(struct kv *k, const struct kv_request *q, struct kv_reply *r)
{
    struct txn_step step;
    if (!txn_step_parse(q->data, &step))
        return RGKV_INVALID;
    struct txn_part *p = txn_part_find(k, q->shard, step.id);
    switch (step.kind) {
    case TXN_PREPARE:
        return p ? RGKV_OK : reply_with(prepare(k, q, &step), r);
    case TXN_DECIDE:
        return decide(k, p, step.result, r);
    case TXN_FINISH:
        finish(k, q->shard, p, &step);
        break;
    case TXN_FORGET:
        if (p && p->head.state != TXN_OPEN)
            txn_part_remove(k, p);
        break;
    case TXN_QUERY:
        return p ? RGKV_OK : RGKV_NOT_FOUND;
    }
    return RGKV_OK;
}

static bool has_open(const struct kv *k, const struct kv_request *q, uint64_t seq_from, uint64_t seq_end)
{
    unsigned cursor = 0;
    for (const struct txn_part *p; (p = txn_part_next(k, q->shard, &cursor));)
        if (p->head.state == TXN_OPEN && p->head.client == q->client && p->head.seq - seq_from < seq_end - seq_from)
            return true;
    return false;
}

bool txn_is_open(const struct kv *k, const struct kv_request *q) { return has_open(k, q, q->seq, q->seq + 1); }
bool txn_precedes(const struct kv *k, const struct kv_request *q) { return has_open(k, q, 0, q->seq); }

bool txn_is_half_done(const struct kv *k)
{
    const struct kv_txn *t;
    for (unsigned i = 0; (t = kv_txn_at(k, i)); i++)
        if (t->state == TXN_COMMITTED && k->shards[t->shard].state == KV_SERVING && !MUTANT(txn_unclean))
            return true;
    return false;
}

bool txn_is_prepared_in(const struct kv *k, uint32_t shard)
{
    const struct kv_txn *t;
    for (unsigned i = 0; (t = kv_txn_at(k, i)); i++)
        if (t->state == TXN_PREPARED && t->shard == shard)
            return true;
    return false;
}

const struct txn_failures *kv_txn_failures(const struct kv *k) { return &k->txns->failures; }

/* ---- probes ---- */

static void check_probe(struct kv *k, const struct kv_request *txn, enum txn_role role)
{
    struct reservations reserved = {0};
    txn_check(k, txn, role, &reserved);
    mem_free(reserved.all);
}

static void outcomes_probe(struct kv *k, uint32_t shard, const struct txn_step *step)
{
    uint64_t floor = floor_read(k, shard, step->id.coordinator);
    struct scan s;
    row_get(k, outcome_row(shard, step));
    if (step->floor <= floor)
        return;
    for (outcomes_open(&s, k, shard, step, floor); scan_next(&s);)
        ;
    scan_close(&s);
}

bool txn_probe(struct kv *k, const struct kv_request *q, struct kv_request *ret_txn)
{
    struct txn_step step;
    if (!txn_request_valid(q, k->nshards))
        return false;
    if (q->op == KV_TXN) {
        row_get(k, row_session(q->shard, q->client));
        if (!txn_preload(k, q))
            return false;
        check_probe(k, q, role_of(q));
        *ret_txn = *q;
        return true;
    }
    if (!txn_step_parse(q->data, &step))
        return false;
    const struct txn_part *p = txn_part_find(k, q->shard, step.id);
    if (q->shard != step.id.coordinator)
        outcomes_probe(k, q->shard, &step);
    else if (p && step.kind == TXN_DECIDE)
        row_get(k, row_session(q->shard, p->head.client));
    if (step.kind == TXN_PREPARE) {
        *ret_txn = prepared_request(q, &step);
        check_probe(k, ret_txn, TXN_PARTICIPANT);
        return true;
    }
    if (!p || !p->txn.len || (step.kind != TXN_DECIDE && step.kind != TXN_FINISH))
        return false;
    *ret_txn = txn_part_request(p);
    return true;
}
