#include "kv/move/cached.h"
#include "kv/move/size.h"
#include "node/internal.h"

#define PULL_HOLD_US 200000u /* so long an answer waits for what is on its way into the log */
#define HELD_PULLS_MAX 64u
#define HURRY_FACTOR 4u /* A piece is so many times as large while writers wait for the copy. */

static_assert(HURRY_FACTOR * PULL_CHUNK_BYTES + VALUE_CHUNK_BYTES <= DATA_BYTES_MAX,
              "a destination takes such a piece");

struct
    held_pull { /* A request that waits for a prefetch. The first request of a copy also waits for a view or an entry. */
    struct pending pending;
    struct msg_pull request;
    struct buf after; /* The memory of request.after. */
    struct prefetch_wait prefetch;
    uint64_t seen; /* Hash of the state that the reply depends on. 0: a prefetch was needed. */
};

/* Epochs come from the controller only (P14): a copy or freeze at one that it never gave would be for ever. */
static bool move_is_known(const struct node *n, const struct replica *r, const struct msg_pull *q)
{
    return shard_log_has_view(n, r) && n->view.shards[q->shard].epoch == q->epoch && n->view.shards[q->shard].target;
}

/* A small shard is frozen without a copy before, unless the destination may refuse it: after an abort, and while nodes may run a release that
 * does not report refusals. */
static void copy_first_if_in_doubt(const struct replica *r, struct kv_command *next)
{
    struct kv_shard_status st;
    kv_shard_status(r->kv, next->shard, &st);
    bool in_doubt = kv_format(r->kv) < FORMAT_INODES || shard_log_was_thawed(r, next->shard);
    if (next->kind == KV_FREEZE && st.copy_epoch != next->epoch && in_doubt)
        *next = (struct kv_command){.kind = KV_COPY, .shard = next->shard, .epoch = next->epoch, .round = 1};
}

/* What one request reads from the table. */
struct pull_read {
    struct kv *kv;
    struct kv_pull pull;
    size_t piece_bytes; /* 0: no piece is sent now. */
    bool is_known;      /* The view has the move. */
    struct buf *rows;   /* This field and the following ones are results. */
    struct kv_pulled pulled;
    bool next_due;
    struct kv_command next;
    uint64_t steps;
};

static enum rgkv_err read_piece_and_next(void *arg, struct buf *misses)
{
    struct pull_read *d = arg;
    struct kv_pull piece = d->pull;
    piece.bytes_max = d->piece_bytes;
    buf_clear(d->rows);
    enum rgkv_err err = d->piece_bytes ? kv_pull_now(d->kv, &piece, d->rows, &d->pulled, misses) : RGKV_MOVING;
    if (err == RGKV_PENDING || !d->is_known || (!err && d->pulled.last))
        return err;
    enum rgkv_err next_err = kv_copy_next_now(d->kv, &d->pull, &d->next, &d->steps, misses);
    d->next_due = !next_err;
    return next_err == RGKV_PENDING ? next_err : err;
}

/* The destination logs one piece at a time, so only larger pieces make the copy quicker. */
static size_t piece_bytes(const struct node *n, const struct replica *r, const struct kv_pull *q)
{
    if (throttle_just_sent_bytes(n, r, q, shard_log_position(q->round, q->after)) >
        PULL_CHUNK_BYTES + VALUE_CHUNK_BYTES)
        return 0; /* On a thin link a large piece is still on its way when the question is repeated. */
    return throttle_slowed_lately(n, r, q->shard) ? MIN(q->bytes_max, PULL_CHUNK_BYTES) * HURRY_FACTOR : q->bytes_max;
}

/* While a round waits for the count of the rows, that count paces the writers. They could otherwise add rows ahead of it for ever. */
static enum rgkv_err read_and_pace(struct node *n, struct replica *r, struct pull_read *d, struct prefetch_wait *wait)
{
    uint64_t before = kv_copy_size(r->kv, d->pull.shard).counted_bytes;
    enum rgkv_err err = prefetch_run(n, r, read_piece_and_next, d, wait);
    uint64_t counted = kv_copy_size(r->kv, d->pull.shard).counted_bytes;
    if (!err)
        throttle_sent(n, r, &d->pull, shard_log_position(d->pull.round, d->pull.after), d->rows->len);
    else if (err == RGKV_MOVING && d->piece_bytes && counted > before)
        throttle_sent(n, r, &d->pull, counted, counted - before);
    return err;
}

/* PENDING: rows are being prefetched. *ret_later: what it waits for is on its way, a view or an entry of the log. */
static enum rgkv_err answer_pull(struct node *n, struct replica *r, uint64_t conn, const struct msg_pull *q,
                                 struct prefetch_wait *wait, struct msg_pull_reply *a, bool *ret_later)
{
    if (!r || !r->kv || r->desc.incarnation != q->incarnation || q->shard >= kv_nshards(r->kv))
        return RGKV_WRONG_GROUP;
    if (!replica_is_leader(r))
        return RGKV_NOT_LEADER;
    struct kv_pull pull = {.shard = q->shard,
                           .epoch = q->epoch,
                           .round = q->round,
                           .after = q->after,
                           .bytes_max = n->options.chunk_bytes ? n->options.chunk_bytes : PULL_CHUNK_BYTES,
                           .calm = shard_log_is_calm(n, r, q->shard)};
    /* It asks for a hundred thousand bytes with two hundred: when there is no place for them now, it asks again soon. */
    bool room = !out_must_wait(&n->out, conn);
    struct pull_read d = {r->kv, pull, room ? piece_bytes(n, r, &pull) : 0, move_is_known(n, r, q), &n->scratch};
    enum rgkv_err err = read_and_pace(n, r, &d, wait);
    if (d.next_due) {
        copy_first_if_in_doubt(r, &d.next);
        if (d.next.kind != KV_FREEZE || grants_prepare_freeze(n, r, d.next.shard))
            shard_log_propose(n, r, &d.next);
    }
    *ret_later = err == RGKV_MOVING && room && (d.next_due || !d.is_known);
    a->pulled = err ? (struct kv_pulled){.count = d.steps} : d.pulled;
    a->rows = buf_bytes(&n->scratch);
    return err;
}

/* False: not yet. */
static bool pull_reply(struct node *n, struct replica *r, uint64_t conn, uint64_t request_id, const struct msg_pull *q,
                       struct prefetch_wait *wait, bool is_late)
{
    struct msg reply = {.kind = MSG_PULL_REPLY,
                        .pull_reply = {.shard = q->shard, .epoch = q->epoch, .round = q->round, .after = q->after}};
    bool later = false;
    reply.pull_reply.err = answer_pull(n, r, conn, q, wait, &reply.pull_reply, &later);
    if (reply.pull_reply.err == RGKV_PENDING || (later && !is_late && q->round == 0 && q->after.len == 0))
        return false;
    if (reply.pull_reply.err)
        reply.pull_reply.rows = BYTES_EMPTY;
    if (reply.pull_reply.err == RGKV_NOT_LEADER)
        strncpy(reply.pull_reply.leader_addr, replica_leader_addr(n, r, NULL), ADDR_BYTES_MAX - 1);
    node_reply(n, conn, request_id, &reply);
    return true;
}

/* What an answer to the first question of a copy depends on. */
static uint64_t seen_of(const struct node *n, const struct replica *r, uint32_t shard)
{
    struct kv_shard_status st;
    kv_shard_status(r->kv, shard, &st);
    const uint64_t of[] = {st.state,
                           st.epoch,
                           st.copy_epoch,
                           st.copy_round,
                           n->view.version,
                           r->role,
                           holdback_is_closed(&r->holdback, shard),
                           r->applied.term};
    return hash64(bytes_of(of, sizeof(of)));
}

static bool try_held_pull(struct node *n, struct replica *r, struct pending *p)
{
    struct held_pull *h = CONTAINER_OF(p, held_pull, pending);
    bool over = n->now_us >= p->deadline_us || !replica_is_leader(r);
    uint64_t seen = seen_of(n, r, h->request.shard);
    if ((over || seen != h->seen) && pull_reply(n, r, p->conn, p->request_id, &h->request, &h->prefetch, over))
        return true;
    h->seen = h->prefetch.job ? 0 : seen;
    return false;
}

static void release_held_pull(struct replica *r, struct pending *p)
{
    buf_release(&CONTAINER_OF(p, held_pull, pending)->after);
}

/* A repeated request replaces the held one and inherits its prefetch, so a slow disk gets no further jobs. */
static struct prefetch_wait take_over_held(struct node *n, struct replica *r, const struct msg_pull *q)
{
    for (struct pending *p = r ? r->moves.held_pulls.first : NULL; p; p = p->next) {
        const struct held_pull *h = CONTAINER_OF(p, held_pull, pending);
        const struct prefetch_wait wait = h->prefetch;
        if (h->request.shard == q->shard && h->request.epoch == q->epoch && h->request.round == q->round &&
            bytes_eq(h->request.after, q->after)) {
            pending_free(n, p);
            return wait;
        }
    }
    return (struct prefetch_wait){0};
}

void pull_source_request(struct node *n, uint64_t conn, const struct msg *m)
{
    static const struct pending_kind kind = {sizeof(struct held_pull), try_held_pull, release_held_pull};
    struct replica *r = node_group(n, m->pull.gid);
    const struct msg_pull *q = &m->pull;
    struct prefetch_wait wait = take_over_held(n, r, q);
    if (pull_reply(n, r, conn, m->id, q, &wait, false)) {
        if (r)
            throttle_tick(n, r);
        return;
    }
    if (r->moves.held_pulls.n == HELD_PULLS_MAX)
        return;
    struct held_pull *h = pending_add(n, r, &r->moves.held_pulls, &kind, conn, m->id);
    *h = (struct held_pull){h->pending, *q, .prefetch = wait, .seen = wait.job ? 0 : seen_of(n, r, q->shard)};
    buf_put(&h->after, q->after);
    h->request.after = buf_bytes(&h->after);
    pending_set_deadline(n, &h->pending, n->now_us + PULL_HOLD_US);
}

void pull_source_prefetched(struct node *n, struct replica *r, uint64_t job)
{
    if (!r->moves.held_pulls.n)
        return;
    for (struct pending *p = r->moves.held_pulls.first; p; p = p->next)
        prefetch_wake(&CONTAINER_OF(p, held_pull, pending)->prefetch, job);
    pending_try_all(n, &r->moves.held_pulls);
    throttle_tick(n, r);
}
