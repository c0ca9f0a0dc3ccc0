#include "base/mutant.h"
#include "node/internal.h"

#define PULL_AGAIN_US 60000u     /* a question that is not answered is repeated after this, … */
#define PULL_TIMEOUT_US 1000000u /* … then after twice as long, until this */
#define PULL_RETRY_US 3000u
#define REST_FACTOR 2u
#define REST_US_MAX 500000u
#define PULLS_PER_NODE_MAX 8u /* at once in all replicas of a node; those whose source is silent do not count */
#define SILENCES_MAX 4u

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

void pulls_end(struct replica *r)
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
    struct msg m = {.kind = MSG_PULL,
                    .pull = {.gid = g->gid,
                             .incarnation = g->incarnation,
                             .shard = p->shard,
                             .epoch = p->epoch,
                             .round = st.import_round,
                             .after = kv_import_cursor(r->kv, p->shard)}};
    uint64_t position = shard_log_position(st.import_round, m.pull.after);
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
        struct msg_disk d =
            id == r->desc.member ? (struct msg_disk){n->disk_free, n->disk_total} : member_disks_of(r, id);
        if (d.total_bytes && d.free_bytes < disk_low_water_bytes(d.total_bytes) + DISK_IMPORT_MARGIN_BYTES &&
            member_health(n, r, id).stores)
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

void pulls_advance(struct node *n, struct replica *r, uint32_t s, const struct kv_shard_status *st)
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

/* Both at once, if it was the last: they are applied one after the other. An end without the rows that it ends says nothing:
 * it comes with them when they are asked for again. */
static void log_pulled(struct node *n, struct replica *r, struct pulling *p, const struct msg_pull_reply *a)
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
        if (kv_format(r->kv) >=
            n->view.format) /* Otherwise the rows may be of the format that the group is about to log. */
            refuse(n, p, CTRL_REFUSAL_ROWS);
    } else if (a->pulled.last && replica_disk_full(n, r)) {
        refuse(n, p,
               CTRL_REFUSAL_DISK_FULL); /* Earlier pieces can wait for space, because the shard is still served. */
    } else if (shard_log_propose(n, r, &c) && a->pulled.last) {
        shard_log_propose(n, r, &end);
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
        if (!p->logged || p->position == shard_log_position(st.import_round, kv_import_cursor(r->kv, p->shard)))
            continue;
        p->logged = false;
        p->call.due_us = n->now_us + rest_us(n, p, &st);
    }
}

uint64_t pulls_steps(const struct replica *r, uint32_t shard)
{
    const struct pulling *p = pulling_of(r, shard);
    return p ? p->steps : 0;
}

void pulls_applied(struct node *n, struct replica *r, const struct kv_command *c, enum rgkv_err result)
{
    bool rows = c->kind == KV_CHUNK && result == RGKV_INVALID,
         checksum = c->kind == KV_IMPORT_END && result == RGKV_DAMAGED;
    struct pulling *p = rows || checksum ? pulling_of(r, c->shard) : NULL;
    if (p && p->epoch == c->epoch)
        refuse(n, p, rows ? CTRL_REFUSAL_ROWS : CTRL_REFUSAL_CHECKSUM);
}

void pulls_tick(struct node *n, struct replica *r)
{
    pulls_prune(r);
    cursor_moved(n, r);
}
