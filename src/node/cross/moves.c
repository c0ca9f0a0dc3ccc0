/* Shard moves, seen from a group: what the controller's view makes its leader log, and the pulling of rows.
 *
 *   view says (holder h, epoch e, target t)     ours: state st at epoch ep          the leader logs
 *   ------------------------------------------  ----------------------------------  ------------------------------
 *   t = us, h ≠ us                              e > ep                              import(e, from h; h = 0: empty)
 *   h = us, t = none                            prepared at ep = e                  activate(e)
 *                                               frozen or serving, e > ep           thaw(e)          (P14)
 *   neither                                     frozen, e ≥ ep                      drop(e)          (P4)
 *                                               importing or prepared, e > ep       drop(e)
 *   h = t = us (ctrl/recovery.h)                e > ep, or suspended at ep = e      revive(e)
 *   h ≠ us, and our recovery has ended          suspended, e > ep                   discard(e)
 *
 * and when the destination asks (MSG_PULL at the epoch e of the view's move) and we serve at ep < e: copy(e), and once only
 * little is left freeze(e) (P16, kv/move/copy.c). Its first question waits here until the view or the entry that it needs has come.
 * A destination that cannot take a piece reports that, and the controller aborts the move at once. The next attempt freezes the shard only
 * after the destination has taken a first copy of it.
 * All of it is level-triggered: the same view gives the same command until the state has changed; apply decides (P11, P17). */
#include "base/mutant.h"
#include "kv/move/cached.h"
#include "kv/move/size.h"
#include "node/core/recovery.h"
#include "node/internal.h"

#define PROPOSE_AGAIN_US 300000u       /* a command that had no effect is proposed again after this */
#define PULL_AGAIN_US 60000u   /* a question that is not answered is repeated after this, … */
#define PULL_TIMEOUT_US 1000000u /* … then after twice as long, until this */
#define PULL_HOLD_US 200000u   /* so long an answer waits for what is on its way into the log */
#define PULL_RETRY_US 3000u
#define REST_FACTOR 2u
#define REST_US_MAX 500000u
#define CALM_US 30000u         /* a round of a copy that took no longer says that nothing is held up */
#define PULLS_PER_NODE_MAX 8u  /* at once in all replicas of a node; those whose source is silent do not count */
#define SILENCES_MAX 4u
#define TIME_STANDS_US (SESSION_TTL_US / 4) /* a client uses it as long again before it asks anew: that must not be near the TTL (P5) */
#define HELD_PULLS_MAX 64u
#define HURRY_FACTOR 4u /* A piece is so many times as large while writers wait for the copy. */

static_assert(HURRY_FACTOR * PULL_CHUNK_BYTES + VALUE_CHUNK_BYTES <= DATA_BYTES_MAX, "a destination takes such a piece");

struct held_pull { /* A request that waits for a prefetch. The first request of a copy also waits for a view or an entry. */
    struct pending pending;
    struct msg_pull request;
    struct buf after; /* The memory of request.after. */
    struct prefetch_wait prefetch;
    uint64_t seen; /* Hash of the state that the reply depends on. 0: a prefetch was needed. */
};

struct shard_proposal { /* The last command proposed for a shard. It is not repeated before until_us. */
    uint64_t epoch, until_us;
    enum kv_command_kind kind;
    uint64_t position; /* KV_CHUNK, KV_IMPORT_END, KV_COPY: hash of the round and the cursor. */
    uint64_t round_us; /* Start of the copy's last round. */
    uint64_t best_us;  /* Duration of its shortest round. 0: none has ended. */
    bool thawed;       /* The last move of the shard away from this group was aborted. */
};

static bool view_is_of(const struct node *n, const struct replica *r)
{
    const struct ctrl_group *g = n->view.version ? ctrl_view_group(&n->view, r->desc.gid) : NULL;
    return g && g->incarnation == r->desc.incarnation && n->view.nshards == kv_nshards(r->kv);
}

/* ---- commands ---- */

static uint64_t position_of(uint64_t round, struct bytes cursor) { return hash64_seeded(cursor, round); }

/* Notes it as the shard's last command. False: it is that already, and not for long. */
static bool note_proposal(struct node *n, struct replica *r, const struct kv_command *c)
{
    if (!r->moves.proposals)
        r->moves.proposals = mem_zalloc(kv_nshards(r->kv) * sizeof(*r->moves.proposals));
    struct shard_proposal *g = &r->moves.proposals[c->shard];
    uint64_t position = position_of(c->round, c->after), took_us = g->kind == KV_COPY && g->epoch == c->epoch ? n->now_us - g->round_us : 0;
    if (g->kind == c->kind && g->epoch == c->epoch && g->position == position && n->now_us < g->until_us)
        return false;
    *g = (struct shard_proposal){.epoch = c->epoch, .until_us = n->now_us + PROPOSE_AGAIN_US, .kind = c->kind, .position = position,
                         .thawed = c->kind == KV_THAW || (g->thawed && c->kind != KV_DROP),
                         .round_us = c->kind == KV_COPY ? n->now_us : g->round_us,
                         .best_us = c->epoch != g->epoch ? 0 : took_us && (!g->best_us || took_us < g->best_us) ? took_us : g->best_us};
    return true;
}

/* What a full disk has no place for (P29); it is asked for again as long as the move lasts. */
static bool grows(const struct kv_command *c) { return c->kind == KV_CHUNK || (c->kind == KV_IMPORT && c->from); }

/* True: it was proposed now. False: it cannot be, or was not long ago. */
static bool log_command(struct node *n, struct replica *r, struct kv_command *c)
{
    if ((grows(c) && replica_disk_full(n, r)) || !note_proposal(n, r, c))
        return false;
    c->time_us = replica_time_us(n, r);
    enum rgkv_err err = replica_propose(n, r, kv_command_encode(c), 0, 0);
    if (err)
        r->moves.proposals[c->shard].until_us = n->now_us;
    if (!err && c->kind != KV_CHUNK && c->kind != KV_COPY && c->kind != KV_COPY_SUM) {
        struct raft_status s;
        raft_status(r->raft, &s);
        r->moves.phase_index = s.last_index;
    }
    return !err;
}

static void log_shard(struct node *n, struct replica *r, enum kv_command_kind kind, uint32_t shard, uint64_t epoch, uint64_t from)
{
    log_command(n, r, &(struct kv_command){.kind = kind, .shard = shard, .epoch = epoch, .from = from});
}

/* ---- the table at the head of this file ---- */

/* True: something is to be done, and was logged unless that was just now. */
static bool react_as_holder(struct node *n, struct replica *r, uint32_t s, const struct ctrl_shard *v, const struct kv_shard_status *st)
{
    if (v->target)
        return false; /* the destination asks for what it needs */
    if (st->state == KV_PREPARED && st->epoch == v->epoch)
        log_shard(n, r, KV_ACTIVATE, s, v->epoch, 0);
    else if ((st->state == KV_FROZEN || st->state == KV_SERVING) &&
             (v->epoch > st->epoch || (MUTANT(thaw_stale) && st->state == KV_FROZEN)))
        log_shard(n, r, KV_THAW, s, v->epoch, 0);
    else
        return false;
    return true;
}

/* In a cluster of one group, both ends of a rename are in one log. */
static bool revive(struct node *n, struct replica *r, uint32_t s, const struct ctrl_shard *v, const struct kv_shard_status *st)
{
    if (v->epoch < st->epoch || (v->epoch == st->epoch && st->state != KV_SUSPENDED))
        return false;
    log_command(n, r, &(struct kv_command){.kind = KV_REVIVE, .shard = s, .epoch = v->epoch, .after = kv_import_cursor(r->kv, s),
                                           .renumber = n->view.n_groups > 1});
    return true;
}

/* Until the recovery has ended, the controller may still choose this copy. */
static bool discard(struct node *n, struct replica *r, uint32_t s, const struct ctrl_shard *v, const struct kv_shard_status *st)
{
    bool ended = ctrl_view_group(&n->view, r->desc.gid)->recovery.id == kv_recovery_id(r->kv) && !ctrl_recovery_runs(&n->view);
    if (v->holder == r->desc.gid || v->epoch <= st->epoch || !(ended || MUTANT(lost_discards_early)))
        return false;
    log_shard(n, r, KV_DISCARD, s, v->epoch, 0);
    return true;
}

static bool react(struct node *n, struct replica *r, uint32_t s)
{
    const struct ctrl_shard *v = &n->view.shards[s];
    struct kv_shard_status st;
    uint64_t us = r->desc.gid;
    kv_shard_status(r->kv, s, &st);
    if (v->holder == us && ctrl_shard_revives(v)) {
        return revive(n, r, s, v, &st);
    } else if (st.state == KV_SUSPENDED) {
        return discard(n, r, s, v, &st);
    } else if (v->holder == us) {
        return react_as_holder(n, r, s, v, &st);
    } else if (v->target == us) {
        if (v->epoch <= st.epoch)
            return false;
        log_shard(n, r, KV_IMPORT, s, v->epoch, v->holder);
    } else if ((st.state == KV_FROZEN && v->epoch >= st.epoch) ||
               ((st.state == KV_FROZEN || st.state == KV_SERVING) && MUTANT(drop_stale)) ||
               ((st.state == KV_IMPORTING || st.state == KV_PREPARED) && v->epoch > st.epoch)) {
        log_shard(n, r, KV_DROP, s, v->epoch, 0);
    } else {
        return false;
    }
    return true;
}

/* ---- pulling ---- */

static remote_replied pull_replied;

static struct pulling *pulling_of(const struct replica *r, uint32_t shard)
{
    for (unsigned i = 0; i < r->moves.n_pulls; i++)
        if (r->moves.pulls[i]->shard == shard)
            return r->moves.pulls[i];
    return NULL;
}

static void pull_end(struct replica *r, unsigned i)
{
    remote_end(&r->moves.pulls[i]->call);
    mem_free(r->moves.pulls[i]);
    r->moves.pulls[i] = r->moves.pulls[--r->moves.n_pulls];
}

static void pulls_end(struct replica *r)
{
    while (r->moves.n_pulls)
        pull_end(r, 0);
}

static unsigned pulls_of_node(const struct node *n)
{
    unsigned count = 0;
    for (unsigned i = 0; i < n->n_replicas; i++)
        for (unsigned k = 0; k < n->replicas[i]->moves.n_pulls; k++)
            count += n->replicas[i]->moves.pulls[k]->large && n->replicas[i]->moves.pulls[k]->silences < SILENCES_MAX;
    return count;
}

static struct pulling *pull_begin(struct node *n, struct replica *r, uint32_t shard, uint64_t epoch)
{
    if (r->moves.n_pulls == PULLS_MAX || pulls_of_node(n) >= PULLS_PER_NODE_MAX)
        return NULL;
    struct pulling *p = r->moves.pulls[r->moves.n_pulls++] = mem_alloc(sizeof(*p));
    *p = (struct pulling){.shard = shard, .epoch = epoch};
    return p;
}

static void pull_ask(struct node *n, struct pulling *p, const struct ctrl_group *g, struct msg *m)
{
    p->all = !p->addr[0];
    if (p->addr[0])
        node_send(n, p->addr, m);
    for (unsigned i = 0; !p->addr[0] && i < g->n; i++)
        if (g->members[i].addr[0])
            node_send(n, g->members[i].addr, m);
}

/* The same question keeps its number: any member's answer will do, also a late one (copy.c). */
static void pull_send(struct node *n, struct replica *r, struct pulling *p, uint64_t source)
{
    const struct ctrl_group *g = ctrl_view_group(&n->view, source);
    if (!g || g->n == 0)
        return;
    struct kv_shard_status st;
    kv_shard_status(r->kv, p->shard, &st);
    struct msg m = {.kind = MSG_PULL, .pull = {.gid = g->gid, .incarnation = g->incarnation, .shard = p->shard, .epoch = p->epoch,
                                               .round = st.import_round, .after = kv_import_cursor(r->kv, p->shard)}};
    uint64_t position = position_of(st.import_round, m.pull.after);
    if (!p->call.id || p->position != position) {
        remote_begin(n, r, &p->call, MSG_PULL_REPLY, pull_replied);
        p->position = position;
        p->sent_us = n->now_us;
    }
    m.id = p->call.id;
    p->waiting = true;
    pull_ask(n, p, g, &m);
}

/* If all members were asked, the leader's answer may still come. */
static void pull_elsewhere(struct node *n, struct pulling *p, const char *hint)
{
    bool known = hint[0] && (p->all || strcmp(hint, p->addr) != 0);
    p->heard = true;
    memset(p->addr, 0, sizeof(p->addr));
    if (known)
        memcpy(p->addr, hint, strlen(hint) + 1);
    if (p->all)
        return;
    p->waiting = false;
    p->call.due_us = n->now_us + PULL_RETRY_US;
}

static void pull_silent(struct pulling *p)
{
    p->silences = p->heard ? 0 : p->silences + 1;
    p->heard = false;
    if (p->silences != 1)
        memset(p->addr, 0, sizeof(p->addr));
}

/* True if the import must pause, to leave the last free space to other writers (P103). The pause lasts until the logs
 * are shortened or the controller, whose reports are a second old, aborts the move. Only the first round pauses,
 * because the shard may be frozen in later rounds. */
static bool yields_room(const struct node *n, const struct replica *r, const struct kv_shard_status *st)
{
    const struct raft_config *c = raft_config(r->raft);
    for (unsigned i = 0; st->import_round == 0 && st->import_bytes > DISK_IMPORT_MARGIN_BYTES && i < c->n; i++) {
        uint64_t id = c->members[i].id;
        struct msg_disk d = id == r->desc.member ? (struct msg_disk){n->disk_free, n->disk_total} : member_disks_of(r, id);
        if (d.total_bytes && d.free_bytes < disk_low_water_bytes(d.total_bytes) + DISK_IMPORT_MARGIN_BYTES && member_health(n, r, id).stores)
            return true;
    }
    return false;
}

/* True if balancing must pause, because the shard would arrive with fewer copies than it has (P137). As above, only the
 * first round pauses. */
static bool awaits_voter(const struct node *n, const struct replica *r, const struct kv_shard_status *st)
{
    const struct raft_config *c = raft_config(r->raft);
    if (n->view.balancing_target != r->desc.gid || st->import_round || !st->import_rows || MUTANT(move_ignores_voter))
        return false;
    for (unsigned i = 0; i < c->n; i++)
        if (c->members[i].voter && !member_health(n, r, c->members[i].id).stores)
            return true;
    return false;
}

static void pull(struct node *n, struct replica *r, uint32_t s, const struct kv_shard_status *st)
{
    struct pulling *p = pulling_of(r, s);
    if (!p && !(p = pull_begin(n, r, s, st->epoch)))
        return;
    if (n->now_us < p->call.due_us)
        return;
    if (yields_room(n, r, st) || awaits_voter(n, r, st)) {
        p->call.due_us = n->now_us + PULL_AGAIN_US;
        return;
    }
    if (p->waiting)
        pull_silent(p);
    pull_send(n, r, p, st->from);
    p->call.due_us = n->now_us + MIN((uint64_t)PULL_AGAIN_US << MIN(p->silences, 5), PULL_TIMEOUT_US);
}

/* Those that are not importing any more need nothing. */
static void pulls_prune(struct replica *r)
{
    for (unsigned i = 0; i < r->moves.n_pulls;) {
        struct kv_shard_status st;
        kv_shard_status(r->kv, r->moves.pulls[i]->shard, &st);
        if (st.state != KV_IMPORTING || st.epoch != r->moves.pulls[i]->epoch)
            pull_end(r, i);
        else
            i++;
    }
}

static void refuse(struct node *n, struct pulling *p, enum ctrl_refusal why)
{
    if (p->refusal == why)
        return;
    p->refusal = why;
    node_report_soon(n);
}

static bool ends_phase(const struct kv_command *c)
{
    switch (c->kind) {
    case KV_IMPORT_END: case KV_ACTIVATE: case KV_THAW: case KV_DROP: case KV_RECOVER: case KV_REVIVE: case KV_DISCARD:
        return true;
    case KV_IMPORT: case KV_FREEZE: case KV_REQUEST: case KV_CLOCK: case KV_CHUNK: case KV_COPY: case KV_COPY_SUM: case KV_FORMAT:
    case KV_LEASE_HOLDER: case KV_BARRIER: case KV_DROP_SNAPSHOT: case KV_VERIFY: case KV_ANNOUNCE: case KV_SILENCES:
        break;
    }
    return false;
}

void moves_applied(struct node *n, struct replica *r, const struct kv_command *c, enum rgkv_err result)
{
    if (c->kind == KV_REQUEST || c->kind == KV_CLOCK || c->kind == KV_LEASE_HOLDER || c->kind == KV_SILENCES)
        return;
    moves_wake(r);
    if (ends_phase(c) && replica_is_leader(r))
        node_report_soon(n);
    bool rows = c->kind == KV_CHUNK && result == RGKV_INVALID, checksum = c->kind == KV_IMPORT_END && result == RGKV_DAMAGED;
    struct pulling *p = rows || checksum ? pulling_of(r, c->shard) : NULL;
    if (p && p->epoch == c->epoch)
        refuse(n, p, rows ? CTRL_REFUSAL_ROWS : CTRL_REFUSAL_CHECKSUM);
}

/* Both at once, if it was the last: they are applied one after the other. An end without the rows that it ends says nothing:
 * it comes with them when they are asked for again. */
static void log_pulled(struct node *n, struct replica *r, struct pulling *p, const struct msg_pull_reply *a)
{
    bool lost = MUTANT(chunk_lost) && a->pulled.last;
    struct kv_command c = {.kind = KV_CHUNK, .shard = a->shard, .epoch = a->epoch, .round = a->round, .after = a->after,
                           .rows = lost ? BYTES_EMPTY : a->rows, .done = a->pulled.done};
    struct kv_command end = {.kind = KV_IMPORT_END, .shard = a->shard, .epoch = a->epoch, .round = a->round + 1,
                             .count = a->pulled.count, .hash = a->pulled.hash, .revision = a->pulled.revision,
                             .clock_us = a->pulled.clock_us};
    if (p->refusal == CTRL_REFUSAL_DISK_FULL && !replica_disk_full(n, r))
        refuse(n, p, CTRL_REFUSAL_NONE);
    if (!kv_takes_rows(r->kv, &c)) {
        if (kv_format(r->kv) >= n->view.format) /* Otherwise the rows may be of the format that the group is about to log. */
            refuse(n, p, CTRL_REFUSAL_ROWS);
    } else if (a->pulled.last && replica_disk_full(n, r)) {
        refuse(n, p, CTRL_REFUSAL_DISK_FULL); /* Earlier pieces can wait for space, because the shard is still served. */
    } else if (log_command(n, r, &c) && a->pulled.last) {
        log_command(n, r, &end);
    }
}

static void pull_later(struct node *n, struct pulling *p, const struct msg_pull_reply *a)
{
    p->waiting = false;
    p->call.due_us = n->now_us + PULL_RETRY_US;
    p->steps += a->pulled.count != p->source_steps;
    p->source_steps = a->pulled.count;
}

static void pull_replied(struct node *n, struct replica *r, struct remote_call *c, const struct msg *m)
{
    const struct msg_pull_reply *a = &m->pull_reply;
    struct pulling *p = CONTAINER_OF(c, pulling, call);
    if (!p->waiting || a->shard != p->shard)
        return;
    p->silences = 0;
    p->large |= !a->err && !a->pulled.last;
    if (a->err == RGKV_MOVING) {
        pull_later(n, p, a);
    } else if (a->err || a->rows.len > DATA_BYTES_MAX) { /* more than an entry may hold: nobody of ours sends that */
        pull_elsewhere(n, p, a->leader_addr);
    } else if (replica_is_leader(r) && p->epoch == a->epoch) {
        p->waiting = false;
        p->logged = true;
        p->hurried = a->rows.len > PULL_CHUNK_BYTES;
        if (a->round == 0 && a->after.len == 0)
            p->sent_us = n->now_us; /* it waited for the copy to begin, which says nothing of how busy anybody is */
        p->call.due_us = n->now_us + PULL_TIMEOUT_US; /* sooner if the chunk is applied: see moves_tick */
        log_pulled(n, r, p, a);
    }
}

/* ---- the source's side ---- */

/* Epochs come from the controller only (P14): a copy or freeze at one that it never gave would be for ever. */
static bool move_is_known(const struct node *n, const struct replica *r, const struct msg_pull *q)
{
    return view_is_of(n, r) && n->view.shards[q->shard].epoch == q->epoch && n->view.shards[q->shard].target;
}

/* Or as little as any round took: where every message takes long, the next moment is no better. */
static bool calm(const struct node *n, const struct replica *r, uint32_t shard)
{
    const struct shard_proposal *g = r->moves.proposals ? &r->moves.proposals[shard] : NULL;
    return g && n->now_us < g->round_us + MAX(CALM_US, g->best_us + g->best_us / 4);
}

/* A small shard is frozen without a copy before, unless the destination may refuse it: after an abort, and while nodes may run a release that
 * does not report refusals. */
static void copy_first_if_in_doubt(const struct replica *r, struct kv_command *next)
{
    struct kv_shard_status st;
    kv_shard_status(r->kv, next->shard, &st);
    bool in_doubt = kv_format(r->kv) < FORMAT_INODES || (r->moves.proposals && r->moves.proposals[next->shard].thawed);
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
    if (throttle_just_sent_bytes(n, r, q, position_of(q->round, q->after)) > PULL_CHUNK_BYTES + VALUE_CHUNK_BYTES)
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
        throttle_sent(n, r, &d->pull, position_of(d->pull.round, d->pull.after), d->rows->len);
    else if (err == RGKV_MOVING && d->piece_bytes && counted > before)
        throttle_sent(n, r, &d->pull, counted, counted - before);
    return err;
}

/* PENDING: rows are being prefetched. *ret_later: what it waits for is on its way, a view or an entry of the log. */
static enum rgkv_err answer_pull(struct node *n, struct replica *r, uint64_t conn, const struct msg_pull *q, struct prefetch_wait *wait,
                                 struct msg_pull_reply *a, bool *ret_later)
{
    if (!r || !r->kv || r->desc.incarnation != q->incarnation || q->shard >= kv_nshards(r->kv))
        return RGKV_WRONG_GROUP;
    if (!replica_is_leader(r))
        return RGKV_NOT_LEADER;
    struct kv_pull pull = {.shard = q->shard, .epoch = q->epoch, .round = q->round, .after = q->after,
                           .bytes_max = n->options.chunk_bytes ? n->options.chunk_bytes : PULL_CHUNK_BYTES, .calm = calm(n, r, q->shard)};
    /* It asks for a hundred thousand bytes with two hundred: when there is no place for them now, it asks again soon. */
    bool room = !out_must_wait(&n->out, conn);
    struct pull_read d = {r->kv, pull, room ? piece_bytes(n, r, &pull) : 0, move_is_known(n, r, q), &n->scratch};
    enum rgkv_err err = read_and_pace(n, r, &d, wait);
    if (d.next_due) {
        copy_first_if_in_doubt(r, &d.next);
        if (d.next.kind != KV_FREEZE || grants_prepare_freeze(n, r, d.next.shard))
            log_command(n, r, &d.next);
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
    struct msg reply = {.kind = MSG_PULL_REPLY, .pull_reply = {.shard = q->shard, .epoch = q->epoch, .round = q->round, .after = q->after}};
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
    const uint64_t of[] = {st.state, st.epoch, st.copy_epoch, st.copy_round, n->view.version, r->role, holdback_is_closed(&r->holdback, shard), r->applied.term};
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

static void release_held_pull(struct replica *r, struct pending *p) { buf_release(&CONTAINER_OF(p, held_pull, pending)->after); }

/* A repeated request replaces the held one and inherits its prefetch, so a slow disk gets no further jobs. */
static struct prefetch_wait take_over_held(struct node *n, struct replica *r, const struct msg_pull *q)
{
    for (struct pending *p = r ? r->moves.held_pulls.first : NULL; p; p = p->next) {
        const struct held_pull *h = CONTAINER_OF(p, held_pull, pending);
        const struct prefetch_wait wait = h->prefetch;
        if (h->request.shard == q->shard && h->request.epoch == q->epoch && h->request.round == q->round && bytes_eq(h->request.after, q->after)) {
            pending_free(n, p);
            return wait;
        }
    }
    return (struct prefetch_wait){0};
}

void moves_pull_request(struct node *n, uint64_t conn, const struct msg *m)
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

void moves_prefetched(struct node *n, struct replica *r, uint64_t job)
{
    if (!r->moves.held_pulls.n)
        return;
    for (struct pending *p = r->moves.held_pulls.first; p; p = p->next)
        prefetch_wake(&CONTAINER_OF(p, held_pull, pending)->prefetch, job);
    pending_try_all(n, &r->moves.held_pulls);
    throttle_tick(n, r);
}

/* ---- time, applies, new views ---- */

/* Unless its writers are slowed nobody waits for the copy of a served shard, and everybody else for the disks and processors that it uses: after each
 * piece it rests, longer the longer the piece took (they are busy) and the more shards are on their way to this node. */
static uint64_t rest_us(const struct node *n, const struct pulling *p, const struct kv_shard_status *st)
{
    uint64_t took_us = n->now_us - p->sent_us;
    return st->import_round == 0 && !p->hurried ? MIN(REST_FACTOR * took_us * pulls_of_node(n), REST_US_MAX) : 0;
}

static void cursor_moved(struct node *n, struct replica *r)
{
    for (unsigned i = 0; i < r->moves.n_pulls; i++) {
        struct pulling *p = r->moves.pulls[i];
        struct kv_shard_status st;
        kv_shard_status(r->kv, p->shard, &st);
        if (!p->logged || p->position == position_of(st.import_round, kv_import_cursor(r->kv, p->shard)))
            continue;
        p->logged = false;
        p->call.due_us = n->now_us + rest_us(n, p, &st);
    }
}

uint64_t moves_steps(const struct replica *r, uint32_t shard)
{
    const struct pulling *p = pulling_of(r, shard);
    return p ? p->steps : 0;
}

#define CLOCK_LATE_US 250000u /* what is due is collected together with what becomes due soon after: each write in place leaves something */

/* One at a time, and not only when nothing else is under way: writes may never stop. The group's format follows the cluster's first. */
static void log_clock(struct node *n, struct replica *r, bool wanted)
{
    struct kv_command c = {.kind = KV_CLOCK, .time_us = replica_time_us(n, r)};
    if (n->view.format > kv_format(r->kv)) {
        c.kind = KV_FORMAT;
        c.epoch = n->view.format;
        wanted = true;
    } else if (recovery_ids_sum(&n->view) && recovery_ids_sum(&n->view) != kv_announced_id(r->kv)) {
        c.kind = KV_ANNOUNCE;
        c.recovery_id = recovery_ids_sum(&n->view);
        wanted = true;
    }
    if (wanted || kv_clock_due(r->kv, c.time_us, CLOCK_LATE_US))
        replica_propose_clock(n, r, &c);
}

bool moves_renew_time(struct node *n, struct replica *r)
{
    bool stands = replica_time_us(n, r) > kv_time_us(r->kv) + TIME_STANDS_US;
    if (stands)
        log_clock(n, r, true);
    return stands;
}

/* A new leader may have pieces in its log that it has not applied. If it asked for them again, the end of the new answer would be applied
 * to the older pieces. */
static bool knows_what_came(const struct replica *r)
{
    struct raft_status s;
    raft_status(r->raft, &s);
    return raft_term_at(r->raft, r->applied.index) == s.term;
}

/* False: nothing is to be done for any shard until a view or a command changes one. */
static bool check_shards(struct node *n, struct replica *r)
{
    bool busy = false, may_pull = knows_what_came(r);
    for (uint32_t s = 0; s < n->view.nshards; s++) {
        struct kv_shard_status st;
        busy |= react(n, r, s);
        kv_shard_status(r->kv, s, &st);
        if (st.state != KV_IMPORTING || !st.from)
            continue;
        if (may_pull)
            pull(n, r, s, &st);
        busy = true;
    }
    return busy;
}

void moves_tick(struct node *n, struct replica *r)
{
    pending_try_all(n, &r->moves.held_pulls);
    throttle_tick(n, r);
    if (!replica_is_leader(r) || !view_is_of(n, r) || n->stopping) {
        pulls_end(r);
        r->moves.phase_index = 0;
        r->moves.idle = false;
        return;
    }
    pulls_prune(r);
    cursor_moved(n, r);
    r->moves.idle = r->moves.idle || !check_shards(n, r);
    log_clock(n, r, false);
}

void moves_wake(struct replica *r) { r->moves.idle = false; }

uint64_t moves_deadline_us(const struct node *n, const struct replica *r)
{
    uint64_t at = UINT64_MAX;
    for (unsigned i = 0; i < r->moves.n_pulls; i++)
        at = MIN(at, r->moves.pulls[i]->call.due_us);
    return replica_is_leader(r) ? MIN(at, n->now_us + 200000) : at;
}

void moves_release(struct replica *r)
{
    mem_free(r->moves.proposals);
    throttle_release(r);
    pulls_end(r);
}
