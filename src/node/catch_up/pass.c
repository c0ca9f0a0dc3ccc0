/* A pass goes once through a snapshot of the leader's table, and cuts it into ranges of one chunk each.
 *
 *     leader                            member (rebuild.c)
 *     PROBE, repeated ───────────────▶  marks its table
 *                     ◀───────────────  the range to begin with
 *     DIGEST ────────────────────────▶  compares            ┐
 *                     ◀───────────────  finished, or wanted │ RANGES_IN_FLIGHT at a time
 *     ROWS ──────────────────────────▶  replaces            ┘
 *                     ◀───────────────  PASS_INSTALLED, after the last range
 *
 * A message counts as lost only if a later probe has arrived without it, so a thin link carries nothing twice. Writes
 * go on meanwhile: the log is kept from the snapshot's entry on (compact.c). */
#include <utlist.h>

#include "base/mutant.h"
#include "node/internal.h"

#define PROBE_GAP_US 100000u
#define BURST_RANGES 4u       /* Between two rests of a paced pass (duty_cycle.h). */
#define REFUSED_US 2000000u   /* The pause before the next pass. */
#define GIVE_UP_US 120000000u /* Without progress. A machine restarts in less. */

struct offer {
    struct range range;
    enum range_step sent; /* 0: nothing yet. */
    uint64_t probes;      /* Probes that were sent before it. */
};

struct pass {
    struct pass *next;
    uint64_t peer, id, leader_term, table_bytes;
    uint64_t index, term; /* Until `applied` is read, the table has at least `index`. */
    struct buf applied;
    bool positioned;  /* `applied` is read. */
    uint64_t attempt; /* Of the member. 0: it has not replied yet. */
    bool member_is_empty;
    uint64_t first, end; /* The ranges that are read, and not finished. */
    struct offer offers[RANGES_IN_FLIGHT];
    struct buf cursor; /* First key of range `end`. Empty behind the last range. */
    struct range_job job;
    uint64_t job_number; /* 0: no job runs. */
    uint64_t probes, probe_us;
    uint64_t give_up_us;
    unsigned burst_ranges; /* Ranges that a paced pass has read in this burst. */
    uint64_t burst_us;     /* Start of the burst. It lies ahead during a rest. */
    uint64_t log_bytes;    /* Size of the log's files when the pass began. */
    bool failed;           /* It only waits for give_up_us. */
    bool dropped;          /* It only waits for its job. */
};

static struct offer *offer_of(struct pass *p, uint64_t number) { return &p->offers[number % RANGES_IN_FLIGHT]; }

static void forget_until(struct pass *p, uint64_t number)
{
    for (; p->first < number; p->first++) {
        range_release(&offer_of(p, p->first)->range);
        offer_of(p, p->first)->sent = 0;
    }
}

static void drop(struct replica *r, struct pass *p)
{
    p->dropped = true;
    if (p->job_number)
        return;
    LL_DELETE(r->passes, p);
    for (unsigned i = 0; i < RANGES_IN_FLIGHT; i++)
        range_release(&p->offers[i].range);
    if (p->job.snapshot) {
        p->job.table->ops->iter_free(p->job.iter);
        table_snapshot_free(p->job.table, p->job.snapshot);
    }
    buf_release(&p->applied);
    buf_release(&p->cursor);
    mem_free(p);
}

static void fail(const struct node *n, struct pass *p)
{
    p->failed = true;
    p->give_up_us = n->now_us + REFUSED_US;
}

static struct pass *pass_to(const struct replica *r, uint64_t peer)
{
    struct pass *p = r->passes;
    while (p && (p->dropped || p->peer != peer))
        p = p->next;
    return p;
}

/* ---- messages ---- */

/* A former leader may know the next term already, and must not speak in it. */
static void send(struct node *n, struct replica *r, const struct pass *p, struct msg_range g)
{
    struct raft_status s;
    const char *addr = replica_member_addr(n, r, p->peer);
    raft_status(r->raft, &s);
    if (!addr || (s.role != RAFT_LEADER && !MUTANT(snapshot_in_next_term)))
        return;
    g.envelope = (struct msg_envelope){r->desc.gid, r->desc.incarnation, r->desc.member, p->peer};
    g.header = (struct raft_message){.kind = RAFT_SNAPSHOT,
                                     .from = r->desc.member,
                                     .to = p->peer,
                                     .term = s.term,
                                     .log_index = p->index,
                                     .log_term = p->term,
                                     .snapshot_bytes = p->table_bytes};
    g.pass = p->id;
    node_send(n, addr, &(struct msg){.kind = MSG_RANGE, .range = g});
}

static void probe(struct node *n, struct replica *r, struct pass *p)
{
    p->probe_us = n->now_us + PROBE_GAP_US;
    send(n, r, p, (struct msg_range){.step = RANGE_STEP_PROBE, .number = ++p->probes, .data = buf_bytes(&p->applied)});
}

static void send_range(struct node *n, struct replica *r, struct pass *p, uint64_t number, bool rows_wanted)
{
    struct offer *o = offer_of(p, number);
    const struct range *g = &o->range;
    bool rows = rows_wanted || !g->digest.len;
    o->sent = rows ? RANGE_STEP_ROWS : RANGE_STEP_DIGEST;
    o->probes = p->probes;
    send(n, r, p,
         (struct msg_range){.step = o->sent,
                            .number = number,
                            .bytes = g->bytes,
                            .from = buf_bytes(&g->from),
                            .to = buf_bytes(&g->to),
                            .data = buf_bytes(rows ? &g->rows : &g->digest)});
}

static void send_missing(struct node *n, struct replica *r, struct pass *p, const struct msg_range_reply *m)
{
    for (uint64_t number = p->first; number < p->end; number++) {
        const struct offer *o = offer_of(p, number);
        bool received = m->received >> (number - p->first) & 1, wanted = m->wanted >> (number - p->first) & 1;
        bool lost = m->probe > o->probes;
        if (wanted ? lost || o->sent != RANGE_STEP_ROWS : lost && !received)
            send_range(n, r, p, number, wanted);
    }
}

/* ---- reading ---- */

static void run(struct node *n, struct replica *r, struct pass *p, enum range_work work)
{
    p->job.work = work;
    p->job_number = ++n->next_job;
    out_effect(&n->out, &(struct node_effect){
                            .kind = NODE_RANGE, .replica = r->id, .number = p->job_number, .range_job = &p->job});
}

/* A marked member takes no table from before its mark. Otherwise the table will do as it is. */
static void open_snapshot(struct node *n, struct replica *r, struct pass *p, uint64_t mark_index)
{
    if (mark_index && (r->applied.index < mark_index || !save_reaches(n, r, &mark_index)))
        return;
    p->job.snapshot = table_snapshot(r->table);
    p->job.iter = table_iter(r->table, p->job.snapshot, BYTES_EMPTY, BYTES_EMPTY);
    p->job.applied = &p->applied;
    run(n, r, p, RANGE_POSITION);
}

/* Counts the next range into the burst, or returns false if the pass must wait. The member must later fetch all that is
 * logged during the pass, so the pass pauses only if it has sent at least twice the log's growth. */
static bool burst_admits(const struct node *n, const struct replica *r, struct pass *p)
{
    if (p->burst_ranges == BURST_RANGES && p->first == p->end) {
        bool is_ahead = r->disk_bytes <= p->log_bytes + p->first * p->job.bytes_max / 2;
        p->burst_ranges = 0;
        p->burst_us = n->now_us + (is_ahead ? duty_cycle_rest_us(n->now_us - p->burst_us) : 0);
    }
    if (p->burst_ranges == BURST_RANGES || n->now_us < p->burst_us)
        return false;
    if (!p->burst_ranges++)
        p->burst_us = n->now_us;
    return true;
}

static void read_next(struct node *n, struct replica *r, struct pass *p)
{
    if (p->job_number || p->end - p->first == RANGES_IN_FLIGHT || (p->end && !p->cursor.len))
        return;
    if (duty_cycle_applies(n, r, p->peer) && !burst_admits(n, r, p))
        return;
    p->job.digests = !p->member_is_empty;
    p->job.range = &offer_of(p, p->end)->range;
    buf_set(&p->job.range->from, buf_bytes(&p->cursor));
    run(n, r, p, RANGE_READ);
}

void pass_job_done(struct node *n, struct replica *r, const struct node_input *i)
{
    struct pass *p = r->passes;
    struct raft_config config;
    while (p->job_number != i->number)
        p = p->next;
    p->job_number = 0;
    enum rgkv_err err = i->err;
    if (!err && !p->positioned)
        err = applied_row_decode(buf_bytes(&p->applied), &p->index, &p->term, &config);
    if (p->dropped) {
        drop(r, p);
    } else if (err) {
        node_event(n, "group %llu: no snapshot for member %llu: the table here cannot be read: %s",
                   (unsigned long long)r->desc.gid, (unsigned long long)p->peer, rgkv_err_sentence(err));
        fail(n, p);
    } else if (!p->positioned) {
        p->positioned = true;
        probe(n, r, p);
    } else if (!p->failed) {
        p->job.seeks = false;
        buf_set(&p->cursor, buf_bytes(&p->job.range->to));
        send_range(n, r, p, p->end++, false);
        read_next(n, r, p);
    }
}

/* ---- replies ---- */

/* A snapshot is always cut at the same keys, so a range keeps its number. */
static void continue_at(struct node *n, struct replica *r, struct pass *p, const struct msg_range_reply *m)
{
    node_event(n, "group %llu: sending member %llu a snapshot at %llu, from range %llu on",
               (unsigned long long)r->desc.gid, (unsigned long long)p->peer, (unsigned long long)p->index,
               (unsigned long long)m->next);
    forget_until(p, p->end);
    p->attempt = m->attempt;
    p->first = p->end = m->next;
    buf_set(&p->cursor, m->cursor);
    p->job.seeks = true;
    p->give_up_us = n->now_us + GIVE_UP_US;
}

static void advance(struct node *n, struct replica *r, struct pass *p, const struct msg_range_reply *m)
{
    bool elsewhere = m->attempt != p->attempt || m->next > p->end;
    if (elsewhere && p->job_number)
        return; /* The next probe brings the same reply. */
    if (elsewhere)
        continue_at(n, r, p, m);
    if (m->next < p->first)
        return; /* The reply is late. */
    if (m->next > p->first)
        p->give_up_us = n->now_us + GIVE_UP_US;
    forget_until(p, m->next);
    p->member_is_empty = m->empty;
    send_missing(n, r, p, m);
    read_next(n, r, p);
}

/* The step fails if this member no longer leads. */
static void end(struct node *n, struct replica *r, struct pass *p, enum raft_input_kind outcome)
{
    replica_try_step(n, r, &(struct raft_input){.kind = outcome, .peer = p->peer, .log_index = p->index});
    drop(r, p);
}

void pass_reply(struct node *n, struct replica *r, const struct msg_range_reply *m)
{
    struct pass *p = pass_to(r, m->envelope.from);
    if (!p || p->id != m->pass || !p->positioned || p->failed)
        return;
    switch (m->state) {
    case PASS_RUNS:
        advance(n, r, p, m);
        break;
    case PASS_REFUSED:
        fail(n, p);
        break;
    case PASS_INSTALLED:
        end(n, r, p, RAFT_SNAPSHOT_SENT);
        break;
    }
}

/* ---- its life ---- */

static void tick_one(struct node *n, struct replica *r, struct pass *p)
{
    struct raft_peer_status peer;
    if (!raft_peer_status(r->raft, p->peer, &peer) || !peer.snapshotting || r->role_term != p->leader_term)
        drop(r, p);
    else if (p->positioned && peer.match >= p->index) /* The last reply was lost. */
        end(n, r, p, RAFT_SNAPSHOT_SENT);
    else if (!p->job_number && (n->now_us >= p->give_up_us || (p->positioned && peer.mark_index > p->index)))
        end(n, r, p, RAFT_SNAPSHOT_FAILED);
    else if (!p->job.snapshot)
        open_snapshot(n, r, p, peer.mark_index);
    else if (p->positioned && !p->failed && n->now_us >= p->probe_us)
        probe(n, r, p);
    else if (p->burst_us && !p->failed)
        read_next(n, r, p);
}

void pass_start(struct node *n, struct replica *r, uint64_t peer, uint64_t table_bytes)
{
    struct pass *p = pass_to(r, peer);
    if (p)
        drop(r, p);
    p = mem_alloc(sizeof(*p));
    *p = (struct pass){.next = r->passes,
                       .peer = peer,
                       .id = prng_next(&n->prng) | 1,
                       .leader_term = r->role_term,
                       .table_bytes = table_bytes,
                       .log_bytes = r->disk_bytes,
                       .index = save_index(r),
                       .give_up_us = n->now_us + GIVE_UP_US,
                       .job = {.table = r->table,
                               .bytes_max = n->options.chunk_bytes ? n->options.chunk_bytes : SNAPSHOT_CHUNK_BYTES}};
    r->passes = p;
    tick_one(n, r, p);
}

void pass_tick(struct node *n, struct replica *r)
{
    for (struct pass *p = r->passes, *next; p; p = next) {
        next = p->next;
        if (!p->dropped)
            tick_one(n, r, p);
    }
}

uint64_t pass_deadline_us(const struct node *n, const struct replica *r)
{
    return r->passes ? n->now_us + TICK_US : UINT64_MAX;
}

void pass_free(struct replica *r)
{
    while (r->passes) {
        r->passes->job_number = 0;
        drop(r, r->passes);
    }
}

bool pass_status(const struct replica *r, uint64_t peer, uint64_t *ret_index, uint64_t *ret_done_bytes)
{
    const struct pass *p = pass_to(r, peer);
    if (!p)
        return false;
    *ret_index = p->index;
    *ret_done_bytes = p->first * p->job.bytes_max;
    return true;
}

uint64_t pass_index(const struct replica *r)
{
    uint64_t index = UINT64_MAX;
    for (const struct pass *p = r->passes; p; p = p->next)
        if (!p->dropped)
            index = MIN(index, p->index);
    return index;
}

bool pass_reads(const struct replica *r)
{
    const struct pass *p = r->passes;
    while (p && !p->job_number)
        p = p->next;
    return p != NULL;
}
