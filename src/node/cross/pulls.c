#include "base/mutant.h"
#include "node/internal.h"

#define PULL_AGAIN_US 60000u     /* An unanswered request is repeated after this time, … */
#define PULL_TIMEOUT_US 1000000u /* … which then doubles up to this limit. */
#define PULL_RETRY_US 3000u      /* After a refusal. */
#define PULLS_PER_NODE_MAX 8u    /* Large pulls in all replicas of a node. Those with a silent source do not count. */
#define SILENCES_MAX 4u
#define SINGLES_AFTER_LOSS 16u /* A loss wastes all pieces behind the lost one. */
#define WINDOW_PIECES_MIN 3u
#define QUEUE_US 40000u /* The window shrinks if pieces queue for longer. */
#define SHORT_ROUND_PIECES 16u
#define WINDOW_ROOM_BYTES (2ull * PULL_WINDOW_PIECES * PULL_STREAM_PIECE_BYTES) /* For the log and the table. */

static remote_replied pull_replied;

/* ---- the list ---- */

static struct pulling *pulling_of(const struct replica *r, uint32_t shard)
{
    for (unsigned i = 0; i < r->moves.n_pulls; i++)
        if (r->moves.pulls[i]->shard == shard)
            return r->moves.pulls[i];
    return NULL;
}

static unsigned pulls_of_node(const struct node *n)
{
    unsigned count = 0;
    for (unsigned i = 0; i < n->n_replicas; i++) {
        const struct moves *m = &n->replicas[i]->moves;
        for (unsigned k = 0; k < m->n_pulls; k++)
            count += m->pulls[k]->large && m->pulls[k]->route.silences < SILENCES_MAX;
    }
    return count;
}

static struct pulling *pull_begin(struct node *n, struct replica *r, uint32_t shard, const struct kv_shard_status *st)
{
    if (r->moves.n_pulls == PULLS_MAX || pulls_of_node(n) >= PULLS_PER_NODE_MAX)
        return NULL;
    struct pulling *p = r->moves.pulls[r->moves.n_pulls++] = mem_alloc(sizeof(*p));
    *p = (struct pulling){.shard = shard, .epoch = st->epoch, .term = r->role_term, .source = st->from, .singles = 1};
    p->first_index = r->applied.index;
    p->window = (struct pull_window){.limit = WINDOW_PIECES_MIN, .shortest_us = UINT64_MAX};
    return p;
}

static void pull_end(struct replica *r, unsigned i)
{
    remote_end(&r->moves.pulls[i]->call);
    buf_release(&r->moves.pulls[i]->window.cursor);
    mem_free(r->moves.pulls[i]);
    r->moves.pulls[i] = r->moves.pulls[--r->moves.n_pulls];
}

void pulls_end(struct replica *r)
{
    while (r->moves.n_pulls)
        pull_end(r, 0);
}

void pulls_prune(struct replica *r)
{
    for (unsigned i = r->moves.n_pulls; i-- > 0;) {
        const struct pulling *p = r->moves.pulls[i];
        struct kv_shard_status st;
        kv_shard_status(r->kv, p->shard, &st);
        if (st.state != KV_IMPORTING || st.epoch != p->epoch || p->term != r->role_term)
            pull_end(r, i);
    }
}

uint64_t pulls_steps(const struct replica *r, uint32_t shard)
{
    const struct pulling *p = pulling_of(r, shard);
    return p ? p->steps : 0;
}

bool pulls_come_from(const struct replica *r, const char *addr)
{
    for (unsigned i = 0; addr && i < r->moves.n_pulls; i++)
        if (r->moves.pulls[i]->large && strcmp(r->moves.pulls[i]->route.addr, addr) == 0)
            return true;
    return false;
}

/* ---- requests ---- */

static unsigned on_link(const struct pulling *p) { return (unsigned)(p->granted - p->received); }

static void stream_end(struct pulling *p)
{
    remote_end(&p->call);
    p->granted = p->received = 0;
}

static void send_request(struct node *n, struct pulling *p)
{
    const struct ctrl_group *g = ctrl_view_group(&n->view, p->source);
    struct pull_route *route = &p->route;
    p->call.due_us = n->now_us + MIN((uint64_t)PULL_AGAIN_US << MIN(route->silences, 5), PULL_TIMEOUT_US);
    if (!g)
        return;
    struct msg m = {.kind = MSG_PULL, .id = p->call.id};
    m.pull = (struct msg_pull){.gid = g->gid,
                               .incarnation = g->incarnation,
                               .shard = p->shard,
                               .epoch = p->epoch,
                               .round = p->window.round,
                               .after = buf_bytes(&p->window.cursor),
                               .received = p->received,
                               .granted = p->granted};
    p->waiting = true;
    route->all = !route->addr[0] || route->silences > 1;
    if (!route->all)
        node_send(n, route->addr, &m);
    for (unsigned i = 0; route->all && i < g->n; i++)
        if (g->members[i].addr[0])
            node_send(n, g->members[i].addr, &m);
}

static void note_silence(struct pull_route *route)
{
    route->silences = route->heard ? 0 : route->silences + 1;
    route->heard = false;
}

/* True if a member's disk has less than `bytes` above the mark at which an import pauses. */
static bool lacks_room(const struct node *n, const struct replica *r, uint64_t bytes)
{
    const struct raft_config *c = raft_config(r->raft);
    ARRAY_FOR_EACH(const struct raft_member, m, c->members, c->n) {
        struct msg_disk d =
            m->id == r->desc.member ? (struct msg_disk){n->disk_free, n->disk_total} : member_disks_of(r, m->id);
        if (d.total_bytes && d.free_bytes < disk_low_water_bytes(d.total_bytes) + DISK_IMPORT_MARGIN_BYTES + bytes &&
            member_health(n, r, m->id).stores)
            return true;
    }
    return false;
}

/* True if the import must pause, to leave the last free space to other writers (P103). The pause lasts until the logs
 * are shortened or the controller, whose reports are a second old, aborts the move. Only the first round pauses,
 * because the shard may be frozen in later rounds. */
static bool yields_room(const struct node *n, const struct replica *r, const struct kv_shard_status *st)
{
    return st->import_round == 0 && st->import_bytes > DISK_IMPORT_MARGIN_BYTES && lacks_room(n, r, 0);
}

/* True if this group is the destination of a balancing move. Such a move is never urgent, so it waits for every voter,
 * and the shard loses no copy (P137). */
static bool needs_all_voters(const struct node *n, const struct replica *r)
{
    return n->view.balancing_target == r->desc.gid && !MUTANT(move_ignores_voter);
}

/* The index up to which the pieces count as stored. A balancing move waits for each voter, not only for a quorum. */
static uint64_t stored_index(const struct node *n, const struct replica *r)
{
    const struct raft_config *c = raft_config(r->raft);
    struct raft_peer_status peer;
    uint64_t index = r->applied.index;
    if (!needs_all_voters(n, r) || MUTANT(move_outruns_voter))
        return index;
    ARRAY_FOR_EACH(const struct raft_member, m, c->members, c->n)
        if (m->voter && m->id != r->desc.member && raft_peer_status(r->raft, m->id, &peer))
            index = MIN(index, peer.match);
    return index;
}

/* True if a balancing move must pause, because any request may freeze the shard and end the move. The window covers
 * only this leader's pieces, so the voters must also have all earlier entries. */
static bool awaits_voter(const struct node *n, const struct replica *r, const struct pulling *p)
{
    const struct raft_config *c = raft_config(r->raft);
    if (!needs_all_voters(n, r))
        return false;
    ARRAY_FOR_EACH(const struct raft_member, m, c->members, c->n)
        if (m->voter && !member_health(n, r, m->id).stores)
            return true;
    return stored_index(n, r) < p->first_index;
}

static bool must_pause(const struct node *n, const struct replica *r, const struct pulling *p)
{
    struct kv_shard_status st;
    kv_shard_status(r->kv, p->shard, &st);
    return yields_room(n, r, &st) || awaits_voter(n, r, p);
}

/* Chooses the window and the pacing mode of the pull. The last rounds of the copy do not pause between bursts, because
 * the source freezes the shard and ends the move only after a round that took little time. On a nearly full disk the
 * window is one piece, so that the reports of free space keep up with the copy (P103). */
static struct pacing_input pacing_input_of(const struct node *n, const struct replica *r, const struct pulling *p)
{
    const unsigned pulls = pulls_of_node(n), others = pulls ? pulls - 1 : 0;
    const bool is_tight = !p->window.round && lacks_room(n, r, WINDOW_ROOM_BYTES);
    const bool may_end_soon = !p->large || (p->window.round && p->window.round_pieces < SHORT_ROUND_PIECES);
    struct pacing_input in = {.open = on_link(p) + p->window.n, .other_copies = others, .now_us = n->now_us};
    in.window = is_tight ? 1 : MIN(p->window.limit, MAX(PULL_WINDOW_PIECES / (others + 1), 1));
    if (p->demand != PULL_DEMAND_NONE || demand_is_near(n) || is_tight)
        in.mode = p->demand == PULL_DEMAND_WAITS || may_end_soon ? PACING_STEADY : PACING_YIELD;
    return in;
}

/* Allows the source to send more pieces, as far as the pacing and the link permit. Nothing is requested until the end
 * of a round is applied: a request for the next round lets the source forget this round, which a new leader could still
 * need. */
static void grant(struct node *n, struct replica *r, struct pulling *p)
{
    if (p->window.ends_round || n->now_us < p->paused_until_us || must_pause(n, r, p))
        return;
    const struct pacing_input in = pacing_input_of(n, r, p);
    unsigned link_max = p->singles ? 1 : PULL_LINK_PIECES_MAX;
    unsigned pieces = pacing_allow(&p->pacing, &in);
    if (!pieces || on_link(p) >= link_max)
        return;
    pieces = MIN(pieces, link_max - on_link(p));
    pacing_start(&p->pacing, pieces, n->now_us);
    if (!p->call.id)
        remote_begin(n, r, &p->call, MSG_PULL_REPLY, pull_replied);
    p->granted += pieces;
    send_request(n, p);
}

/* Adapts the window to the time that a piece took to be stored. The window shrinks when pieces queue, because the
 * heartbeats of other groups wait behind them, which would cause elections on a slow link. It grows only while it is in
 * use. */
static void window_resize(struct pull_window *w, unsigned open, uint64_t took_us)
{
    w->shortest_us = MIN(w->shortest_us, took_us);
    if (took_us >= 2 * w->shortest_us + QUEUE_US)
        w->limit = MAX(w->limit - 1, WINDOW_PIECES_MIN);
    else if (w->limit < 2 * open)
        w->limit = MIN(w->limit + 1, PULL_WINDOW_PIECES);
}

/* Removes the stored pieces from the window. Once the window is empty, its cursor (the end of the proposed pieces) is
 * reset to the state machine's cursor (the end of the applied pieces). The reset is needed at the start of the pull, at
 * the end of a round, and after a refused piece. */
static void window_follow(const struct node *n, const struct replica *r, struct pulling *p, uint64_t round)
{
    struct pull_window *w = &p->window;
    const struct bytes cursor = kv_import_cursor(r->kv, p->shard);
    const uint64_t index = stored_index(n, r);
    unsigned stored = 0;
    while (stored < w->n && w->pieces[stored].index <= index)
        window_resize(w, on_link(p) + w->n, n->now_us - w->pieces[stored++].at_us);
    w->n -= stored;
    memmove(w->pieces, w->pieces + stored, w->n * sizeof(*w->pieces));
    if (w->n || (!w->ends_round && w->round == round && bytes_eq(buf_bytes(&w->cursor), cursor)))
        return;
    stream_end(p);
    w->round = round;
    w->round_pieces = 0;
    w->ends_round = false;
    buf_set(&w->cursor, cursor);
}

void pulls_advance(struct node *n, struct replica *r, uint32_t shard, const struct kv_shard_status *st)
{
    struct pulling *p = pulling_of(r, shard);
    p = p ? p : pull_begin(n, r, shard, st);
    if (!p)
        return;
    window_follow(n, r, p, st->import_round);
    grant(n, r, p);
    if (!on_link(p) || n->now_us < p->call.due_us)
        return;
    if (p->waiting)
        note_silence(&p->route);
    if (must_pause(n, r, p))
        stream_end(p);
    else
        send_request(n, p);
}

uint64_t pulls_deadline_us(const struct node *n, const struct replica *r)
{
    uint64_t at_us = UINT64_MAX;
    for (unsigned i = 0; i < r->moves.n_pulls; i++) {
        const struct pulling *p = r->moves.pulls[i];
        at_us = MIN(at_us, on_link(p) ? p->call.due_us : n->now_us + PULL_AGAIN_US);
        if (p->pacing.resumes_us > n->now_us)
            at_us = MIN(at_us, p->pacing.resumes_us);
    }
    return at_us;
}

/* ---- replies ---- */

static void refuse(struct node *n, struct pulling *p, enum ctrl_refusal why)
{
    if (p->refusal == why)
        return;
    p->refusal = why;
    node_report_soon(n);
}

/* Pauses the pull after the group has refused a piece. The pull resumes with a single piece, which may be refused
 * too. */
static void back_off(const struct node *n, struct pulling *p)
{
    stream_end(p);
    p->paused_until_us = n->now_us + PULL_TIMEOUT_US;
    p->singles = MAX(p->singles, 1);
}

void pulls_applied(struct node *n, struct replica *r, const struct kv_command *c, enum rgkv_err result)
{
    bool rows = c->kind == KV_CHUNK && result == RGKV_INVALID;
    bool checksum = c->kind == KV_IMPORT_END && result == RGKV_DAMAGED;
    struct pulling *p = rows || checksum ? pulling_of(r, c->shard) : NULL;
    if (!p || p->epoch != c->epoch)
        return;
    refuse(n, p, rows ? CTRL_REFUSAL_ROWS : CTRL_REFUSAL_CHECKSUM);
    back_off(n, p);
}

/* Proposes the piece to the log, and the end of the import directly after the last piece. Returns false if the piece
 * was not proposed. */
static bool propose_piece(struct node *n, struct replica *r, struct pulling *p, const struct msg_pull_reply *a)
{
    bool lost = MUTANT(chunk_lost) && a->pulled.last;
    struct kv_command c = {.kind = KV_CHUNK,
                           .shard = a->shard,
                           .epoch = a->epoch,
                           .round = a->round,
                           .after = a->after,
                           .rows = lost ? BYTES_EMPTY : a->rows,
                           .done = a->pulled.done};
    struct kv_command end = {.kind = KV_IMPORT_END,
                             .shard = a->shard,
                             .epoch = a->epoch,
                             .round = a->round + 1,
                             .count = a->pulled.count,
                             .hash = a->pulled.hash,
                             .revision = a->pulled.revision,
                             .clock_us = a->pulled.clock_us};
    if (p->refusal == CTRL_REFUSAL_DISK_FULL && !replica_disk_full(n, r))
        refuse(n, p, CTRL_REFUSAL_NONE);
    if (!kv_takes_rows(r->kv, &c)) {
        /* A group behind the cluster's format will soon switch, and may then accept the rows, so it reports no
         * refusal. */
        if (kv_format(r->kv) >= n->view.format)
            refuse(n, p, CTRL_REFUSAL_ROWS);
        return false;
    }
    if (a->pulled.last && replica_disk_full(n, r)) /* Earlier pieces can wait, because the shard is still served. */
        refuse(n, p, CTRL_REFUSAL_DISK_FULL);
    if (!shard_log_propose(n, r, &c))
        return false;
    if (a->pulled.last)
        shard_log_propose(n, r, &end);
    return true;
}

static void window_add(const struct node *n, const struct replica *r, struct pull_window *w,
                       const struct msg_pull_reply *a)
{
    struct raft_status s;
    raft_status(r->raft, &s);
    w->pieces[w->n++] = (struct proposed_piece){s.last_index, n->now_us};
    w->round_pieces++;
    w->ends_round = a->pulled.done;
    buf_set(&w->cursor, kv_piece_cursor(a->rows, a->after));
    if (w->ends_round && MUTANT(round_asked_early)) {
        w->ends_round = false;
        w->round++;
        buf_clear(&w->cursor);
    }
}

static void take_piece(struct node *n, struct replica *r, struct pulling *p, const struct msg_pull_reply *a)
{
    p->large |= !a->pulled.last;
    if (!propose_piece(n, r, p, a)) {
        back_off(n, p);
        return;
    }
    window_add(n, r, &p->window, a);
    p->demand = a->demand;
    p->received++;
    p->singles -= p->singles > 0;
    p->call.due_us = n->now_us + PULL_AGAIN_US;
    if (a->pulled.done)
        stream_end(p);
}

static void retry_soon(const struct node *n, struct pulling *p)
{
    p->waiting = false;
    p->call.due_us = MIN(p->call.due_us, n->now_us + PULL_RETRY_US);
}

/* Handles a redirect: `hint` is the address of the source group's leader, or "". A redirect to the address that is
 * already in use replies to an earlier request, and is ignored. Otherwise the request is repeated soon, unless it went
 * to all members, in which case the leader's reply may still arrive. */
static void follow_hint(const struct node *n, struct pulling *p, const char *hint)
{
    if (hint[0] && strcmp(hint, p->route.addr) == 0)
        return;
    p->route.heard = true;
    memcpy(p->route.addr, hint, strlen(hint) + 1);
    if (!p->route.all)
        retry_soon(n, p);
}

static bool shows_loss(const struct pulling *p, const struct msg_pull_reply *a)
{
    bool continues = a->round == p->window.round && bytes_eq(a->after, buf_bytes(&p->window.cursor));
    return a->sent > p->received || (!a->err && !continues);
}

static void stream_replied(struct node *n, struct replica *r, struct pulling *p, const struct msg_pull_reply *a)
{
    if (shows_loss(p, a)) {
        stream_end(p);
        p->singles = SINGLES_AFTER_LOSS;
    } else if (a->err == RGKV_MOVING) {
        retry_soon(n, p);
        p->steps += a->pulled.count != p->source_steps;
        p->source_steps = a->pulled.count;
    } else if (!a->err) {
        take_piece(n, r, p, a);
    }
    grant(n, r, p);
}

static void pull_replied(struct node *n, struct replica *r, struct remote_call *c, const struct msg *m)
{
    const struct msg_pull_reply *a = &m->pull_reply;
    struct pulling *p = CONTAINER_OF(c, pulling, call);
    if (a->shard != p->shard || !replica_is_leader(r) || p->term != r->role_term)
        return;
    p->route.silences = 0;
    if ((a->err && a->err != RGKV_MOVING && a->err != RGKV_BUSY) || a->rows.len > DATA_BYTES_MAX)
        follow_hint(n, p, a->leader_addr);
    else if (a->epoch == p->epoch && on_link(p) && a->sent >= p->received)
        stream_replied(n, r, p, a);
}
