#include <utlist.h>

#include "base/mutant.h"
#include "kv/move/cached.h"
#include "kv/move/size.h"
#include "node/internal.h"

#define HOLD_US 200000u            /* The first request of a copy waits this long for a view or an entry. */
#define FREEZE_CLOSURE_US 3000000u /* New holds are allowed again this long after the last request for a freeze. */
#define STREAM_IDLE_US 5000000u    /* A stream without requests is forgotten after this time. */
#define STREAM_TURN_BYTES                                                                                              \
    (4ull * TURN_BYTES_MAX) /* Streams add no piece to a turn that has so many bytes of replies. */

/* A shard has one stream at most. Any request can restore the stream, so the source may forget it at any time. */
struct pull_stream {
    struct pull_stream *next;
    uint64_t conn, request_id;
    uint32_t shard;
    uint64_t epoch, round;
    struct buf cursor;      /* The last row that was sent. */
    uint64_t sent, granted; /* Pieces. */
    bool is_done;           /* The round's last piece is sent. */
    uint64_t requested_us;  /* Time of the last request. */
    uint64_t held_state;    /* state_hash() when the first request of a copy was held. 0: none is held. */
    bool count_is_left;     /* A piece was sent while a step of the count waited for its rows. */
    struct prefetch_wait piece_prefetch, command_prefetch;
};

/* ---- reading a piece ---- */

/* True if the view has this move. Only the controller creates epochs (P14), so a copy or freeze at any other epoch
 * would never end. */
static bool move_is_known(const struct node *n, const struct replica *r, const struct kv_pull *q)
{
    return shard_log_has_view(n, r) && n->view.shards[q->shard].epoch == q->epoch && n->view.shards[q->shard].target;
}

/* A small shard is normally frozen at once and then sent. If the destination might refuse the shard, this function
 * turns that KV_FREEZE into a KV_COPY, so that the shard is still served while the destination tries the rows. A
 * refusal is likely after an aborted move. */
static void copy_first_if_in_doubt(const struct replica *r, struct kv_command *next)
{
    struct kv_shard_status st;
    kv_shard_status(r->kv, next->shard, &st);
    if (next->kind == KV_FREEZE && st.copy_epoch != next->epoch && shard_log_was_thawed(r, next->shard))
        *next = (struct kv_command){.kind = KV_COPY, .shard = next->shard, .epoch = next->epoch, .round = 1};
}

/* What one request reads from the table. */
struct pull_read {
    struct kv *kv;
    struct kv_pull pull;
    size_t piece_bytes;
    bool is_known;    /* The view has the move. */
    struct buf *rows; /* This field and the following ones are results. */
    struct kv_pulled pulled;
    bool next_due;
    struct kv_command next;
    uint64_t steps;
};

static enum rgkv_err read_piece(void *arg, struct buf *misses)
{
    struct pull_read *d = arg;
    struct kv_pull piece = d->pull;
    piece.bytes_max = d->piece_bytes;
    buf_clear(d->rows);
    return kv_pull_now(d->kv, &piece, d->rows, &d->pulled, misses);
}

static enum rgkv_err find_command(void *arg, struct buf *misses)
{
    struct pull_read *d = arg;
    enum rgkv_err err = kv_copy_next_now(d->kv, &d->pull, &d->next, &d->steps, misses);
    d->next_due = !err;
    return err == RGKV_PENDING ? err : RGKV_OK;
}

static struct pull_read read_of(struct node *n, const struct replica *r, const struct pull_stream *s)
{
    struct kv_pull q = {.shard = s->shard,
                        .epoch = s->epoch,
                        .round = s->round,
                        .after = buf_bytes(&s->cursor),
                        .bytes_max = n->options.chunk_bytes ? n->options.chunk_bytes : PULL_CHUNK_BYTES,
                        .calm = shard_log_is_calm(n, r, s->shard)};
    return (struct pull_read){.kv = r->kv, .pull = q, .is_known = move_is_known(n, r, &q), .rows = &n->scratch};
}

/* Waits for the end of the shard's holds, and then of its read leases. Returns true if KV_FREEZE may be logged now. */
static bool prepare_freeze(struct node *n, struct replica *r, uint32_t shard)
{
    hold_gate_close(n, r, shard, FREEZE_CLOSURE_US);
    return (hold_gate_is_clear(n, r, shard) || MUTANT(hold_freeze_unheld)) && grants_prepare_freeze(n, r, shard);
}

/* Counts some of the shard's rows, and proposes the command that the copy needs next. False: a prefetch runs. */
static bool advance_copy(struct node *n, struct replica *r, struct pull_read *d, struct pull_stream *s)
{
    if (d->is_known && prefetch_run(n, r, find_command, d, &s->command_prefetch) == RGKV_PENDING)
        return false;
    if (d->next_due) {
        copy_first_if_in_doubt(r, &d->next);
        if (d->next.kind != KV_FREEZE || prepare_freeze(n, r, d->next.shard))
            shard_log_propose(n, r, &d->next);
    }
    return true;
}

/* Reads the next piece. Then continues the scan that counts the shard's rows, and proposes the copy's next command if
 * one is due. A piece that is ready is returned even if that scan is still waiting for the disk. */
static enum rgkv_err read_piece_and_command(struct node *n, struct replica *r, struct pull_read *d,
                                            struct pull_stream *s)
{
    enum rgkv_err err = prefetch_run(n, r, read_piece, d, &s->piece_prefetch);
    if (err == RGKV_PENDING || (!err && d->pulled.last))
        return err;
    bool waits = !advance_copy(n, r, d, s);
    s->count_is_left = waits && !err;
    return waits && err == RGKV_MOVING ? RGKV_PENDING : err;
}

/* Returns the size with which the piece counts for the throttle: the more the copy sends, the more the shard's writers
 * may change (throttle.h). A piece of deletions has few bytes, but counts as `piece_bytes`; otherwise a large deletion
 * would starve the writers (P141). */
static size_t earned_bytes(const struct pull_read *d)
{
    bool has_deletions = d->pull.round && !d->pulled.done && d->rows->len < d->piece_bytes / 4;
    return has_deletions ? d->piece_bytes : d->rows->len;
}

/* Reads the next piece, and reports its size to the throttle as progress of the copy. While the round waits for the
 * scan that counts the shard's rows, the scanned bytes are reported instead. Writers could otherwise add rows faster
 * than the scan advances, and it would never end. */
static enum rgkv_err read_and_pace(struct node *n, struct replica *r, struct pull_read *d, struct pull_stream *s)
{
    uint64_t before = kv_copy_size(r->kv, d->pull.shard).counted_bytes;
    enum rgkv_err err = read_piece_and_command(n, r, d, s);
    uint64_t counted = kv_copy_size(r->kv, d->pull.shard).counted_bytes;
    if (!err)
        throttle_sent(n, r, &d->pull, shard_log_position(d->pull.round, d->pull.after), earned_bytes(d));
    else if (err == RGKV_MOVING && counted > before)
        throttle_sent(n, r, &d->pull, counted, counted - before);
    return err;
}

/* Reads the stream's next piece into n->scratch, and proposes the command that the copy needs next. PENDING: rows are
 * being prefetched. *ret_soon: the piece waits only for a view or an entry that is on its way. */
static enum rgkv_err read_next(struct node *n, struct replica *r, struct pull_stream *s, struct kv_pulled *ret_pulled,
                               bool *ret_soon)
{
    struct pull_read d = read_of(n, r, s);
    d.piece_bytes = n->options.chunk_bytes ? n->options.chunk_bytes : PULL_STREAM_PIECE_BYTES;
    enum rgkv_err err = read_and_pace(n, r, &d, s);
    *ret_soon = err == RGKV_MOVING && (d.next_due || !d.is_known);
    *ret_pulled = err ? (struct kv_pulled){.count = d.steps} : d.pulled;
    return err;
}

/* ---- sending ---- */

static enum pull_demand demand_for(const struct node *n, const struct replica *r, uint32_t shard)
{
    if (throttle_slowed_lately(n, r, shard) || !replica_serves_shard(r, shard))
        return PULL_DEMAND_WAITS;
    return demand_is_near(n) ? PULL_DEMAND_BUSY : PULL_DEMAND_NONE;
}

/* Without an error, the reply has the rows in n->scratch. */
static void reply(struct node *n, const struct replica *r, const struct pull_stream *s, enum rgkv_err err,
                  struct kv_pulled pulled)
{
    struct msg m = {.kind = MSG_PULL_REPLY};
    m.pull_reply = (struct msg_pull_reply){.err = err,
                                           .shard = s->shard,
                                           .epoch = s->epoch,
                                           .round = s->round,
                                           .pulled = pulled,
                                           .after = buf_bytes(&s->cursor),
                                           .rows = err ? BYTES_EMPTY : buf_bytes(&n->scratch),
                                           .sent = s->sent,
                                           .demand = demand_for(n, r, s->shard)};
    node_reply(n, s->conn, s->request_id, &m);
}

/* Hashes all state on which the reply to the first request of a copy depends. */
static uint64_t state_hash(const struct node *n, const struct replica *r, uint32_t shard)
{
    struct kv_shard_status st;
    kv_shard_status(r->kv, shard, &st);
    const uint64_t of[] = {st.state,        st.epoch,
                           st.copy_epoch,   st.copy_round,
                           n->view.version, holdback_is_closed(&r->holdback, shard),
                           r->applied.term, hold_gate_is_clear(n, r, shard)};
    return hash64(bytes_of(of, sizeof(of)));
}

/* Sends the stream's next piece. False: the stream must wait, after an error until the next request. */
static bool send_next(struct node *n, struct replica *r, struct pull_stream *s)
{
    struct kv_pulled pulled;
    bool soon, may_hold = !s->round && !s->cursor.len && n->now_us < s->requested_us + HOLD_US;
    if (may_hold && s->held_state == state_hash(n, r, s->shard))
        return false;
    enum rgkv_err err = read_next(n, r, s, &pulled, &soon);
    s->held_state = may_hold && soon ? state_hash(n, r, s->shard) : 0;
    if (err == RGKV_PENDING || s->held_state)
        return false;
    reply(n, r, s, err, pulled);
    if (err) {
        s->granted = s->sent;
        return false;
    }
    s->sent++;
    s->is_done = pulled.done;
    buf_set(&s->cursor, kv_piece_cursor(buf_bytes(&n->scratch), BYTES_EMPTY));
    return true;
}

static bool owes_piece(const struct pull_stream *s) { return s->sent < s->granted && !s->is_done; }

static bool awaits_room(const struct node *n, const struct pull_stream *s)
{
    return n->out.replied_bytes >= STREAM_TURN_BYTES || out_is_full(&n->out, s->conn);
}

static void send_granted(struct node *n, struct replica *r, struct pull_stream *s)
{
    if (s->count_is_left) { /* The cache may have lost the prefetched rows by the time of the next piece. */
        struct pull_read d = read_of(n, r, s);
        s->count_is_left = !advance_copy(n, r, &d, s);
    }
    while (owes_piece(s) && !awaits_room(n, s) && send_next(n, r, s))
        continue;
}

/* ---- requests ---- */

static struct pull_stream *stream_of(struct replica *r, uint32_t shard)
{
    struct pull_stream *s;
    LL_SEARCH_SCALAR(r->moves.streams, s, shard, shard);
    if (!s) {
        s = mem_zalloc(sizeof(*s));
        LL_APPEND(r->moves.streams, s);
    }
    return s;
}

static void stream_free(struct replica *r, struct pull_stream *s)
{
    LL_DELETE(r->moves.streams, s);
    buf_release(&s->cursor);
    mem_free(s);
}

static bool continues(const struct pull_stream *s, uint64_t conn, const struct msg *m)
{
    const struct msg_pull *q = &m->pull;
    return s->conn == conn && s->request_id == m->id && s->epoch == q->epoch && s->round == q->round &&
           s->sent >= q->received && !(MUTANT(piece_resent) && q->granted == s->granted);
}

/* The new stream inherits the running prefetches, so a slow disk gets no further jobs. */
static void stream_begin(struct pull_stream *s, uint64_t conn, const struct msg *m)
{
    const struct msg_pull *q = &m->pull;
    *s = (struct pull_stream){.next = s->next,
                              .conn = conn,
                              .request_id = m->id,
                              .shard = q->shard,
                              .epoch = q->epoch,
                              .round = q->round,
                              .cursor = s->cursor,
                              .sent = q->received,
                              .granted = q->received + 1,
                              .piece_prefetch = s->piece_prefetch,
                              .command_prefetch = s->command_prefetch};
    buf_set(&s->cursor, q->after);
}

static void refuse(struct node *n, uint64_t conn, const struct msg *m, enum rgkv_err err, const char *leader_addr)
{
    const struct msg_pull *q = &m->pull;
    struct msg a = {.kind = MSG_PULL_REPLY};
    a.pull_reply =
        (struct msg_pull_reply){.err = err, .shard = q->shard, .epoch = q->epoch, .round = q->round, .after = q->after};
    strncpy(a.pull_reply.leader_addr, leader_addr, ADDR_BYTES_MAX - 1);
    node_reply(n, conn, m->id, &a);
}

static void serve(struct node *n, struct replica *r, uint64_t conn, const struct msg *m)
{
    const struct msg_pull *q = &m->pull;
    struct pull_stream *s = stream_of(r, q->shard);
    if (!continues(s, conn, m))
        stream_begin(s, conn, m);
    else if (q->granted <= s->granted && s->sent > q->received)
        reply(n, r, s, RGKV_BUSY, (struct kv_pulled){0});
    s->granted = MAX(s->granted, MIN(q->granted, s->sent + PULL_LINK_PIECES_MAX));
    s->requested_us = n->now_us;
    s->held_state = 0;
    send_granted(n, r, s);
    throttle_tick(n, r);
}

void pull_source_request(struct node *n, uint64_t conn, const struct msg *m)
{
    struct replica *r = node_group(n, m->pull.gid);
    if (!r || !r->kv || r->desc.incarnation != m->pull.incarnation || m->pull.shard >= kv_nshards(r->kv))
        refuse(n, conn, m, RGKV_WRONG_GROUP, "");
    else if (!replica_is_leader(r) || !replica_has_floor(r))
        refuse(n, conn, m, RGKV_NOT_LEADER, replica_leader_addr(n, r, NULL));
    else
        serve(n, r, conn, m);
}

void pull_source_tick(struct node *n, struct replica *r)
{
    for (struct pull_stream *s = r->moves.streams, *next; s; s = next) {
        next = s->next;
        if (!replica_is_leader(r) || n->now_us >= s->requested_us + STREAM_IDLE_US)
            stream_free(r, s);
        else
            send_granted(n, r, s);
    }
    throttle_tick(n, r);
}

void pull_source_prefetched(struct node *n, struct replica *r, uint64_t job)
{
    for (struct pull_stream *s = r->moves.streams; s; s = s->next) {
        prefetch_wake(&s->piece_prefetch, job);
        prefetch_wake(&s->command_prefetch, job);
    }
    if (r->moves.streams && r->state == REPLICA_RUNNING)
        pull_source_tick(n, r);
}

uint64_t pull_source_deadline_us(const struct node *n, const struct replica *r)
{
    for (const struct pull_stream *s = r->moves.streams; s; s = s->next)
        if (owes_piece(s))
            return n->now_us + TICK_US;
    return UINT64_MAX;
}

void pull_source_release(struct replica *r)
{
    while (r->moves.streams)
        stream_free(r, r->moves.streams);
}
