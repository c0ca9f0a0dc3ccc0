/* A pass goes once through a snapshot of the leader's table, and cuts it into ranges of one chunk each.
 *
 *     leader                            member (rebuild.c)
 *     PROBE, repeated ───────────────▶  marks its table
 *                     ◀───────────────  the range to begin with
 *     LIST of digests ───────────────▶  compares            ┐ RANGE_WINDOW ranges at a time
 *                     ◀───────────────  finished, or wanted ┘
 *     ROWS of a wanted range ────────▶  replaces              RANGES_IN_FLIGHT at a time
 *                     ◀───────────────  PASS_INSTALLED, after the last range
 *
 * The digests cover fingerprints, so the leader reads the extents of wanted ranges only (P129). A round trip compares
 * up to 256 MiB, and sends about 64 bytes for each range. Where the member has no rows, the leader sends no list.
 *
 * If the group has a damaged copy, the leader first lists its whole snapshot, and sends nothing until that *rehearsal*
 * has succeeded. The member may have the last intact copy, and a pass that cannot finish would leave that copy marked
 * as incomplete (P152).
 *
 * A message counts as lost only if a later probe has arrived without it, so a thin link carries nothing twice. Writes
 * go on meanwhile: the log is kept from the snapshot's entry on (compact.c). The snapshot keeps the space of deleted
 * rows, so on a nearly full disk one copy takes several passes (node/space/pass_room.h). */
#include <utlist.h>

#include "base/mutant.h"
#include "node/internal.h"
#include "node/space/pass_room.h"
#include "rows/extent.h"

#define PROBE_GAP_US 100000u
#define REFUSED_US 2000000u   /* The pause before the next pass. */
#define GIVE_UP_US 120000000u /* Without progress. A machine restarts in less. */

struct offer {
    struct range range;
    uint64_t probes;       /* Probes that were sent before it. */
    bool has_rows;         /* The rows are read. Otherwise the range is only listed. */
    bool received, wanted; /* As in the member's last reply. */
};

/* An iterator of the snapshot. A seek would discard what the iterator has read ahead. */
struct source {
    struct table_iter *iter;
    uint64_t number; /* The iterator stands before this range. */
};

/* A bad row that a read of the pass has met (P131, P132). */
struct obstacle {
    enum { OBSTACLE_NONE, OBSTACLE_MENDING, OBSTACLE_LASTS } state;
    struct buf key;
    struct buf retried_key; /* The last row for which a read was repeated. */
};

struct pass {
    struct pass *next;
    uint64_t peer, id, leader_term, table_bytes;
    uint64_t index, term; /* Until `applied` is read, the table has at least `index`. */
    struct buf applied;
    bool positioned;  /* `applied` is read. */
    bool rehearses;   /* `cursor` is that of the rehearsal. */
    uint64_t attempt; /* Of the member. 0: it has not replied yet. */
    bool member_is_empty;
    uint64_t first, end;         /* The ranges that are offered, and not finished. */
    struct offer *offers;        /* A ring of RANGE_WINDOW. */
    struct buf cursor;           /* First key of range `end`. Empty behind the last range. */
    struct source whole, stored; /* For RANGE_READ and RANGE_LIST. */
    uint64_t sources_us;         /* When their iterators were made. */
    struct range read;           /* Result of RANGE_READ. The loop may use the offer during that job. */
    struct obstacle obstacle;
    struct pass_room room;
    bool yields; /* The pass has given its snapshot up, or does so after its job. */
    struct range_job job;
    uint64_t job_number; /* 0: no job runs. */
    uint64_t probes, probe_us;
    uint64_t give_up_us;
    struct pacing pacing; /* A piece is a job that reads rows or a list. */
    bool is_held;         /* The pacing has held back the next job. */
    uint64_t log_bytes;   /* Size of the log's files when the pass began. */
    bool failed;          /* The pass only waits for give_up_us. */
    bool dropped;         /* The pass is freed when its job ends. */
};

static struct offer *offer_of(struct pass *p, uint64_t number) { return &p->offers[number % RANGE_WINDOW]; }

static bool is_suspended(const struct pass *p) { return p->yields || p->obstacle.state == OBSTACLE_LASTS; }

static void forget_until(struct pass *p, uint64_t number)
{
    for (; p->first < number; p->first++) {
        range_release(&offer_of(p, p->first)->range);
        *offer_of(p, p->first) = (struct offer){0};
    }
}

static void close_sources(struct pass *p)
{
    p->job.table->ops->iter_free(p->whole.iter);
    table_unresolved(p->job.table)->ops->iter_free(p->stored.iter);
}

static void close_snapshot(struct pass *p)
{
    if (!p->job.snapshot)
        return;
    close_sources(p);
    table_snapshot_free(p->job.table, p->job.snapshot);
    p->job.snapshot = NULL;
}

static void drop(struct replica *r, struct pass *p)
{
    p->dropped = true;
    if (p->job_number)
        return;
    LL_DELETE(r->passes, p);
    for (unsigned i = 0; i < RANGE_WINDOW; i++)
        range_release(&p->offers[i].range);
    close_snapshot(p);
    range_release(&p->read);
    buf_release(&p->obstacle.key);
    buf_release(&p->obstacle.retried_key);
    buf_release(&p->applied);
    buf_release(&p->cursor);
    mem_free(p->offers);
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

/* Sends a message of the pass to the member. A former leader sends nothing, because the message could carry the next
 * leader's term. */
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

static void send_rows(struct node *n, struct replica *r, struct pass *p, uint64_t number)
{
    struct offer *o = offer_of(p, number);
    const struct range *g = &o->range;
    o->probes = p->probes;
    send(n, r, p,
         (struct msg_range){.step = RANGE_STEP_ROWS,
                            .number = number,
                            .bytes = g->bytes,
                            .from = buf_bytes(&g->from),
                            .to = buf_bytes(&g->to),
                            .data = buf_bytes(&g->rows)});
}

/* Offers the ranges [number, end). Long keys may need several messages. */
static void send_list(struct node *n, struct replica *r, struct pass *p, uint64_t number, uint64_t end)
{
    struct buf list = {0};
    while (number < end) {
        struct msg_range m = {.step = RANGE_STEP_LIST, .number = number};
        m.from = buf_bytes(&offer_of(p, number)->range.from);
        for (buf_clear(&list); number < end && list.len < SNAPSHOT_CHUNK_BYTES; number++) {
            struct offer *o = offer_of(p, number);
            o->probes = p->probes;
            range_list_put(&list, &o->range);
        }
        m.data = buf_bytes(&list);
        send(n, r, p, m);
    }
    buf_release(&list);
}

static void send_missing(struct node *n, struct replica *r, struct pass *p, const struct msg_range_reply *m)
{
    uint64_t lost_from = p->first; /* Start of a run of ranges whose list was lost. */
    for (uint64_t number = p->first; number < p->end; number++) {
        struct offer *o = offer_of(p, number);
        bool lost = m->probe > o->probes;
        o->received = range_bits_has(&m->received, number - p->first);
        o->wanted = range_bits_has(&m->wanted, number - p->first);
        if (!o->has_rows && lost && !o->received)
            continue;
        send_list(n, r, p, lost_from, number);
        lost_from = number + 1;
        if (o->has_rows && lost && (o->wanted || !o->received))
            send_rows(n, r, p, number);
    }
    send_list(n, r, p, lost_from, p->end);
}

/* ---- reading ---- */

static void run(struct node *n, struct replica *r, struct pass *p, enum range_work work)
{
    p->job.work = work;
    p->job_number = ++n->next_job;
    out_effect(&n->out, &(struct node_effect){
                            .kind = NODE_RANGE, .replica = r->id, .number = p->job_number, .range_job = &p->job});
}

static struct pass_disk disk_of(const struct node *n, const struct replica *r)
{
    return (struct pass_disk){.now_us = n->now_us,
                              .free_bytes = n->disk_free,
                              .total_bytes = n->disk_total,
                              .garbage_bytes = table_returning_bytes(r->table),
                              .is_wanted = n->now_us < r->trim.reclaim_until_us};
}

static void open_sources(const struct node *n, struct replica *r, struct pass *p)
{
    p->whole.iter = table_iter(r->table, p->job.snapshot, BYTES_EMPTY, BYTES_EMPTY);
    p->stored.iter = range_stored_iter(r->table, p->job.snapshot, BYTES_EMPTY, BYTES_EMPTY);
    p->sources_us = n->now_us;
}

static void renew_sources(const struct node *n, struct replica *r, struct pass *p)
{
    const struct pass_disk disk = disk_of(n, r);
    if (p->job_number || !p->job.snapshot || n->now_us < p->sources_us + pass_room_iterators_us(&disk))
        return;
    close_sources(p);
    open_sources(n, r, p);
    p->whole.number = p->stored.number = 0;
}

/* Opens the table snapshot for the pass. A member whose table is partly replaced by an earlier pass (struct mark)
 * refuses a snapshot from before that pass's entry, `mark_index`. Until the leader's table has that entry, this
 * function opens nothing, and a later tick tries again. */
static void open_snapshot(struct node *n, struct replica *r, struct pass *p, uint64_t mark_index)
{
    if (mark_index && (r->applied.index < mark_index || !save_reaches(n, r, &mark_index)))
        return;
    p->job.snapshot = table_snapshot(r->table);
    open_sources(n, r, p);
    p->job.applied = &p->applied;
    run(n, r, p, RANGE_POSITION);
}

static bool awaits_read(const struct offer *o) { return o->wanted && !o->has_rows; }

/* Counts the ranges before `number` whose rows are in flight. Lists that await their comparison count as one. */
static unsigned open_pieces(struct pass *p, uint64_t number)
{
    unsigned open = 0;
    for (uint64_t i = p->first; i < number; i++)
        open += offer_of(p, i)->has_rows;
    return open ? open : number > p->first;
}

/* Counts the job for range `number`, or returns false if the pass must wait. The member must later fetch all that is
 * logged during the pass, so the pass rests only if it has sent at least twice the log's growth. A copy that has given
 * up a snapshot (P139) races the writers for the free space, so that copy is not paced. */
static bool pacing_admits(const struct node *n, const struct replica *r, struct pass *p, uint64_t number)
{
    struct pacing_input in = {.open = open_pieces(p, number), .window = RANGES_UNWRITTEN, .now_us = n->now_us};
    bool is_ahead = r->disk_bytes <= p->log_bytes + p->first * p->job.bytes_max / 2;
    if (!p->room.yields && duty_cycle_applies(n, r, p->peer))
        in.mode = is_ahead ? PACING_YIELD : PACING_STEADY;
    p->is_held = !pacing_allow(&p->pacing, &in);
    if (!p->is_held)
        pacing_start(&p->pacing, 1, n->now_us);
    return !p->is_held;
}

static void use_source(struct pass *p, struct source *s, uint64_t number)
{
    p->job.iter = s->iter;
    p->job.seeks = s->number != number;
    s->number = number;
}

static void read_rows(struct node *n, struct replica *r, struct pass *p, uint64_t number)
{
    use_source(p, &p->whole, number);
    range_release(&p->read);
    buf_set(&p->read.from, buf_bytes(number == p->end ? &p->cursor : &offer_of(p, number)->range.from));
    p->job.range = &p->read;
    p->job.bad_key = &p->obstacle.key;
    run(n, r, p, RANGE_READ);
}

static void read_list(struct node *n, struct replica *r, struct pass *p)
{
    use_source(p, &p->stored, p->end);
    p->job.n_batch = RANGE_BATCH_MAX;
    for (unsigned i = 0; i < RANGE_BATCH_MAX; i++)
        p->job.batch[i] = &offer_of(p, p->end + i)->range;
    buf_set(&p->job.batch[0]->from, buf_bytes(&p->cursor));
    run(n, r, p, RANGE_LIST);
}

/* Finds the first range whose rows the member wants, or else `end`. False: too many earlier ranges are in flight. The
 * limits let the link carry the next batch while the member writes the previous one. */
static bool find_next_rows(struct pass *p, uint64_t *ret_number)
{
    unsigned unwritten = 0, on_link = 0;
    uint64_t number = p->first;
    for (; number < p->end && !awaits_read(offer_of(p, number)); number++) {
        const struct offer *o = offer_of(p, number);
        unwritten += o->has_rows;
        on_link += o->has_rows && (o->wanted || !o->received);
    }
    if (unwritten >= RANGES_UNWRITTEN || on_link >= RANGES_IN_FLIGHT)
        return false;
    *ret_number = number;
    return true;
}

/* True if ranges follow behind `end`, and the window has room for the job that offers them. */
static bool may_offer_more(const struct pass *p)
{
    const uint64_t open = p->end - p->first;
    if (p->end && !p->cursor.len)
        return false;
    if (!p->member_is_empty)
        return open + RANGE_BATCH_MAX <= RANGE_WINDOW;
    return open < RANGES_UNWRITTEN;
}

static void read_next(struct node *n, struct replica *r, struct pass *p)
{
    uint64_t number;
    if (p->job_number || p->obstacle.state != OBSTACLE_NONE || !find_next_rows(p, &number))
        return;
    if ((number == p->end && !may_offer_more(p)) || !pacing_admits(n, r, p, number))
        return;
    if (number == p->end && !p->member_is_empty)
        read_list(n, r, p);
    else
        read_rows(n, r, p, number);
}

static void offer_rows(struct node *n, struct replica *r, struct pass *p)
{
    const uint64_t number = p->whole.number++;
    struct offer *o = offer_of(p, number);
    if (number < p->first)
        return; /* The member has emptied the range meanwhile. */
    range_release(&o->range);
    o->range = p->read;
    o->has_rows = true;
    p->read = (struct range){0};
    if (number == p->end) {
        buf_set(&p->cursor, buf_bytes(&o->range.to));
        p->end++;
    }
    send_rows(n, r, p, number);
}

static void offer_list(struct node *n, struct replica *r, struct pass *p)
{
    p->end += p->job.n_batch;
    send_list(n, r, p, p->stored.number, p->end);
    p->stored.number = p->end;
    buf_set(&p->cursor, buf_bytes(&offer_of(p, p->end - 1)->range.to));
}

/* Lists the next ranges of the rehearsal. The lists are not used. */
static void rehearse(struct node *n, struct replica *r, struct pass *p)
{
    p->give_up_us = n->now_us + GIVE_UP_US;
    read_list(n, r, p);
}

static void rehearsal_job_done(struct node *n, struct replica *r, struct pass *p)
{
    buf_set(&p->cursor, buf_bytes(&p->job.batch[p->job.n_batch - 1]->to));
    for (unsigned i = 0; i < RANGE_BATCH_MAX; i++)
        range_release(p->job.batch[i]);
    p->stored.number = UINT64_MAX; /* The next list must seek. */
    p->rehearses = p->cursor.len;
    if (p->rehearses)
        rehearse(n, r, p);
    else
        probe(n, r, p);
}

static void log_unreadable(struct node *n, const struct replica *r, const struct pass *p, enum rgkv_err err)
{
    node_event(n, "group %llu: no snapshot for member %llu: the table here cannot be read: %s",
               (unsigned long long)r->desc.gid, (unsigned long long)p->peer, rgkv_err_sentence(err));
}

/* True if the read has failed on a bad row for the first time. The read is retried once the mender has resolved the
 * row. If the retry fails too, the row was deleted after the snapshot and cannot be repaired: the pass fails, and the
 * next pass takes a snapshot without that row. */
static bool has_met_new_bad_row(const struct pass *p)
{
    const struct obstacle *o = &p->obstacle;
    return !p->failed && o->key.len && !bytes_eq(buf_bytes(&o->key), buf_bytes(&o->retried_key)) &&
           !MUTANT(pass_skips_mend);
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
    } else if (p->yields) {
        return;
    } else if (err && has_met_new_bad_row(p)) {
        p->obstacle.state = OBSTACLE_MENDING;
        p->whole.number = UINT64_MAX; /* Only a seek clears the iterator's error. */
        mender_collect(n, r);
    } else if (err) {
        log_unreadable(n, r, p, err);
        fail(n, p);
    } else if (!p->positioned) {
        p->positioned = true;
        (p->rehearses ? rehearse : probe)(n, r, p);
    } else if (p->rehearses) {
        rehearsal_job_done(n, r, p);
    } else if (!p->failed) {
        (p->job.work == RANGE_LIST ? offer_list : offer_rows)(n, r, p);
        renew_sources(n, r, p);
        read_next(n, r, p);
    }
}

/* ---- replies ---- */

/* Continues the pass at the range that the member asks for. A snapshot is always cut at the same keys, so the member's
 * range number is still valid. */
static void continue_at(struct node *n, struct replica *r, struct pass *p, const struct msg_range_reply *m)
{
    node_event(n, "group %llu: sending member %llu a snapshot at %llu, from range %llu on",
               (unsigned long long)r->desc.gid, (unsigned long long)p->peer, (unsigned long long)p->index,
               (unsigned long long)m->next);
    forget_until(p, p->end);
    p->attempt = m->attempt;
    p->first = p->end = m->next;
    buf_set(&p->cursor, m->cursor);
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

/* Reports the outcome to raft, and drops the pass. Raft rejects the outcome if this member no longer leads. */
static void end(struct node *n, struct replica *r, struct pass *p, enum raft_input_kind outcome)
{
    replica_try_step(n, r, &(struct raft_input){.kind = outcome, .peer = p->peer, .log_index = p->index});
    drop(r, p);
}

void pass_reply(struct node *n, struct replica *r, const struct msg_range_reply *m)
{
    struct pass *p = pass_to(r, m->envelope.from);
    if (!p || p->id != m->pass || !p->positioned || p->failed || is_suspended(p))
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

/* Waits for the repair of the bad row that has stopped the pass, and then repeats the read. If the row is lost (no
 * member has supplied it), the wait may take days, so the pass releases its snapshot and the log. Such a pass fails
 * only once the row is repaired or deleted, because each new pass would compare all earlier rows and stop again. */
static void watch_obstacle(struct node *n, struct replica *r, struct pass *p)
{
    struct obstacle *o = &p->obstacle;
    const struct bad_row *b = bad_rows_find(&r->mender.rows, buf_bytes(&o->key));
    if (o->state == OBSTACLE_LASTS) {
        if (!b || MUTANT(pass_repeats_lost_row))
            end(n, r, p, RAFT_SNAPSHOT_FAILED);
    } else if (!b) {
        o->state = OBSTACLE_NONE;
        buf_set(&o->retried_key, buf_bytes(&o->key));
        p->give_up_us = n->now_us + GIVE_UP_US;
        read_next(n, r, p);
    } else if (b->state != BAD_ROW_NEW) {
        o->state = OBSTACLE_LASTS;
        log_unreadable(n, r, p, RGKV_DAMAGED);
        forget_until(p, p->end);
        close_snapshot(p);
    }
}

static bool group_has_damage(const struct node *n, const struct replica *r)
{
    const struct ctrl_group *g = ctrl_view_group(&n->view, r->desc.gid);
    for (unsigned i = 0; g && i < g->n; i++)
        if (g->members[i].unsound)
            return true;
    return disk_watch_signs(n, r).flags & DISK_DAMAGED;
}

/* True if the member is a voter whose table is not marked yet, and any copy of the group is known to be damaged. */
static bool needs_rehearsal(const struct node *n, const struct replica *r, uint64_t peer)
{
    struct raft_peer_status status;
    return raft_config_has_voter(raft_config(r->raft), peer) && raft_peer_status(r->raft, peer, &status) &&
           !status.mark_index && group_has_damage(n, r);
}

static struct pass *add_pass(struct node *n, struct replica *r, uint64_t peer, uint64_t table_bytes)
{
    struct pass *p = mem_alloc(sizeof(*p));
    *p = (struct pass){.next = r->passes,
                       .peer = peer,
                       .id = prng_next(&n->prng) | 1,
                       .leader_term = r->role_term,
                       .table_bytes = table_bytes,
                       .rehearses = needs_rehearsal(n, r, peer),
                       .offers = mem_zalloc(RANGE_WINDOW * sizeof(*p->offers)),
                       .log_bytes = r->disk_bytes,
                       .index = save_index(r),
                       .give_up_us = n->now_us + GIVE_UP_US,
                       .job = {.table = r->table,
                               .bytes_max = n->options.chunk_bytes ? n->options.chunk_bytes : SNAPSHOT_CHUNK_BYTES}};
    r->passes = p;
    return p;
}

static bool must_yield(const struct node *n, const struct replica *r, struct pass *p)
{
    const struct pass_disk disk = disk_of(n, r);
    return p->job.snapshot && p->positioned && pass_room_must_yield(&p->room, &disk);
}

/* Closes the snapshot, so that deleted data can free its space, and replaces the pass with a new one once that space is
 * free. The member treats the new pass like that of a new leader. Raft sees a single long transfer. */
static void yield(struct node *n, struct replica *r, struct pass *p)
{
    const struct pass_disk disk = disk_of(n, r);
    p->yields = true;
    if (p->job_number)
        return;
    if (p->job.snapshot) {
        node_event(n, "group %llu: the copy for member %llu pauses, so that deleted data can free its space",
                   (unsigned long long)r->desc.gid, (unsigned long long)p->peer);
        close_snapshot(p);
        trim_soon(n, r);
    } else if (pass_room_may_resume(&p->room, &disk)) {
        add_pass(n, r, p->peer, table_sizes_estimate(r))->room = p->room;
        drop(r, p);
    }
}

static void tick_one(struct node *n, struct replica *r, struct pass *p)
{
    struct raft_peer_status peer;
    renew_sources(n, r, p);
    if (!raft_peer_status(r->raft, p->peer, &peer) || !peer.snapshotting || r->role_term != p->leader_term)
        drop(r, p);
    else if (p->positioned && peer.match >= p->index) /* The last reply was lost. */
        end(n, r, p, RAFT_SNAPSHOT_SENT);
    else if (p->yields || must_yield(n, r, p))
        yield(n, r, p);
    else if (p->obstacle.state != OBSTACLE_NONE && !p->failed)
        watch_obstacle(n, r, p);
    else if (!p->job_number && (n->now_us >= p->give_up_us || (p->positioned && peer.mark_index > p->index)))
        end(n, r, p, RAFT_SNAPSHOT_FAILED);
    else if (!p->job.snapshot)
        open_snapshot(n, r, p, peer.mark_index);
    else if (p->positioned && !p->failed && !p->rehearses && n->now_us >= p->probe_us)
        probe(n, r, p);
    else if (p->is_held && !p->failed)
        read_next(n, r, p);
}

void pass_start(struct node *n, struct replica *r, uint64_t peer, uint64_t table_bytes)
{
    struct pass *p = pass_to(r, peer);
    if (p)
        drop(r, p);
    tick_one(n, r, add_pass(n, r, peer, table_bytes));
}

static void summarise(struct replica *r)
{
    struct pass_summary *s = &r->pass_summary;
    *s = (struct pass_summary){0};
    for (const struct pass *p = r->passes; p; p = p->next) {
        s->has_snapshot |= p->job.snapshot != NULL;
        if (!p->dropped && p->room.yields && s->n_yielding < MEMBERS_MAX)
            s->yielding[s->n_yielding++] = (struct yielding_copy){p->peer, p->room.yields};
    }
}

void pass_tick(struct node *n, struct replica *r)
{
    for (struct pass *p = r->passes, *next; p; p = next) {
        next = p->next;
        if (!p->dropped)
            tick_one(n, r, p);
    }
    summarise(r);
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
    summarise(r);
}

bool pass_status(const struct replica *r, uint64_t peer, uint64_t *ret_index, uint64_t *ret_done_bytes,
                 uint64_t *ret_total_bytes)
{
    const struct pass *p = pass_to(r, peer);
    if (!p || p->obstacle.state == OBSTACLE_LASTS)
        return false;
    *ret_index = p->index;
    *ret_done_bytes = p->first * p->job.bytes_max;
    *ret_total_bytes = p->table_bytes;
    return true;
}

uint64_t pass_index(const struct replica *r)
{
    uint64_t index = UINT64_MAX;
    for (const struct pass *p = r->passes; p; p = p->next)
        if (!p->dropped && !is_suspended(p))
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
