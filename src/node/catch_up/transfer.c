/* Raft snapshots, the leader's side: the whole table of a replica, chunk by chunk, one chunk under way at a time (install.c is who gets it).
 * Only the controller does that. A shard group leaves the work to pass.c.
 *
 *     asked for ─▶ NODE_SNAPSHOT_READ ─▶ NODE_SNAPSHOT_READ_DONE: the chunk goes out ─▶ the next one is asked for ─▶ NODE_SNAPSHOT_READ …
 *
 * What is read is the table as it was when it began: nothing stops meanwhile. A chunk that is lost is asked for again; a transfer resumes only
 * with the same (snapshot id, boot). Who has lost its beginning refuses the rest, and is sent another one. An acknowledgement that only asks for
 * the first chunk says no such thing: it is what a transfer begins with, and may be late. */
#include <utlist.h>

#include "base/mutant.h"
#include "node/catch_up/chunk.h"
#include "node/internal.h"

#define CHUNK_TIMEOUT_US 500000u
#define CHUNK_TIMEOUT_US_MAX 10000000u /* Then a chunk is sent again without proof that it was lost. */
#define FAST_RETRY_US 20000u
#define REFUSED_US 2000000u /* a member that cannot store a snapshot (a full disk) waits so long for the next */

struct outgoing {
    struct outgoing *next;
    uint64_t peer, id;
    struct chunk_source source;
    uint64_t reading;                  /* the number of the job that reads the chunk; 0: it is here */
    bool dropped;                      /* nobody wants it any more, but that job: freed when it ends */
    bool begun, broken;                 /* broken: our table cannot be read; nothing is sent until it is given up */
    uint64_t index, term;              /* until the first chunk is here, index: the table has at least that */
    uint64_t number;                   /* of the chunk under way */
    uint64_t sent_bytes;               /* Size of the chunks before it. */
    uint64_t sent_us, progress_us;
    uint64_t sent_round;               /* The newest round of heartbeats when the chunk was sent. */
    uint64_t refused_us;               /* when it was refused; 0: it was not. It stays until then, so that no other one begins */
};

static void unlink_and_free(struct replica *r, struct outgoing *o)
{
    LL_DELETE(r->outgoing, o);
    chunk_source_close(&o->source);
    mem_free(o);
}

static void drop(struct replica *r, struct outgoing *o)
{
    o->dropped = true;
    if (!o->reading)
        unlink_and_free(r, o);
}

bool transfer_reads(const struct replica *r)
{
    const struct outgoing *o = r->outgoing;
    while (o && !o->reading)
        o = o->next;
    return o || pass_reads(r);
}

static struct outgoing *outgoing_to(const struct replica *r, uint64_t peer)
{
    struct outgoing *o = r->outgoing;
    while (o && (o->dropped || o->peer != peer))
        o = o->next;
    return o;
}

bool transfer_status(const struct replica *r, uint64_t peer, struct transfer_status *ret_s)
{
    const struct outgoing *o = outgoing_to(r, peer);
    if (o)
        *ret_s = (struct transfer_status){o->index, o->sent_bytes};
    return o || pass_status(r, peer, &ret_s->index, &ret_s->sent_bytes, &ret_s->total_bytes);
}

uint64_t transfer_index(const struct replica *r)
{
    uint64_t index = pass_index(r);
    for (const struct outgoing *o = r->outgoing; o; o = o->next)
        if (!o->dropped)
            index = MIN(index, o->index);
    return index;
}

/* ---- chunks ---- */

static void read_next(struct node *n, struct replica *r, struct outgoing *o)
{
    o->reading = ++n->next_job;
    out_effect(&n->out, &(struct node_effect){.kind = NODE_SNAPSHOT_READ, .replica = r->id, .number = o->reading, .source = &o->source});
}

/* Who is no leader any more may know the term of the next one: a chunk in that term would take its receiver's ear from that one. */
static void send(struct node *n, struct replica *r, struct outgoing *o)
{
    struct raft_status s;
    const char *addr = replica_member_addr(n, r, o->peer);
    raft_status(r->raft, &s);
    o->sent_us = n->now_us;
    o->sent_round = s.round;
    if (!addr || o->broken || o->refused_us || (s.role != RAFT_LEADER && !MUTANT(snapshot_in_next_term)))
        return;
    struct msg m = {.kind = MSG_SNAPSHOT_CHUNK, .snapshot_chunk = {
        .envelope = {r->desc.gid, r->desc.incarnation, r->desc.member, o->peer},
        .header = {.kind = RAFT_SNAPSHOT, .from = r->desc.member, .to = o->peer, .term = s.term,
                   .log_index = o->index, .log_term = o->term},
        .snapshot_id = o->id, .boot = n->options.boot, .number = o->number, .done = o->source.done,
        .rows_total = o->source.n_rows, .hash = o->source.hash, .rows = buf_bytes(&o->source.rows)}};
    node_send(n, addr, &m);
}

/* On a thin link a chunk may just be slow, and each copy would delay the next chunks. */
static bool was_overtaken(const struct replica *r, const struct outgoing *o)
{
    struct raft_peer_status peer;
    return raft_peer_status(r->raft, o->peer, &peer) && peer.round > o->sent_round;
}

static uint64_t resend_us(const struct replica *r, const struct outgoing *o)
{
    return o->sent_us + (was_overtaken(r, o) ? CHUNK_TIMEOUT_US : CHUNK_TIMEOUT_US_MAX);
}

static void mark_broken(struct node *n, struct replica *r, struct outgoing *o, enum rgkv_err err)
{
    o->broken = true;
    node_event(n, "group %llu: no snapshot for member %llu: the table here cannot be read: %s", (unsigned long long)r->desc.gid,
               (unsigned long long)o->peer, rgkv_err_sentence(err));
}

/* Where in the log the table was at that moment: what was applied and is not saved comes as entries. */
static enum rgkv_err learn_position(struct node *n, struct replica *r, struct outgoing *o)
{
    struct raft_config config; /* the receiver reads it in the table itself */
    enum rgkv_err err = applied_row_decode(buf_bytes(&o->source.applied), &o->index, &o->term, &config);
    o->begun = true;
    if (!err)
        node_event(n, "group %llu: sending member %llu a snapshot at %llu", (unsigned long long)r->desc.gid,
                   (unsigned long long)o->peer, (unsigned long long)o->index);
    return err;
}

bool transfer_read_done(struct node *n, struct replica *r, uint64_t number)
{
    struct outgoing *o = r->outgoing;
    while (o && o->reading != number)
        o = o->next;
    ASSERT(o);
    o->reading = 0;
    o->progress_us = n->now_us;
    if (o->dropped) {
        unlink_and_free(r, o);
        return true;
    }
    enum rgkv_err err = o->source.err;
    if (!err && !o->begun)
        err = learn_position(n, r, o);
    if (err)
        mark_broken(n, r, o, err);
    send(n, r, o);
    return false;
}

/* ---- its life ---- */

static void give_up(struct node *n, struct replica *r, struct outgoing *o)
{
    replica_try_step(n, r, &(struct raft_input){.kind = RAFT_SNAPSHOT_FAILED, .peer = o->peer}); /* It fails if this member no longer leads. */
    drop(r, o);
}

void transfer_start(struct node *n, struct replica *r, uint64_t peer)
{
    if (r->kv) {
        pass_start(n, r, peer, table_sizes_estimate(r));
        return;
    }
    struct outgoing *o = outgoing_to(r, peer);
    if (o)
        drop(r, o);
    o = mem_zalloc(sizeof(*o));
    o->next = r->outgoing;
    r->outgoing = o;
    o->peer = peer;
    o->id = prng_next(&n->prng) | 1;
    o->index = save_index(r);
    o->progress_us = n->now_us;
    chunk_source_open(&o->source, r->table, n->options.chunk_bytes ? n->options.chunk_bytes : SNAPSHOT_CHUNK_BYTES);
    read_next(n, r, o);
}

static bool acknowledges(const struct replica *r, const struct outgoing *o, const struct msg_snapshot_ack *a)
{
    struct raft_status s;
    raft_status(r->raft, &s);
    return s.role == RAFT_LEADER && a->term == s.term && a->snapshot_id == o->id && a->log_index == o->index;
}

void transfer_ack(struct node *n, struct replica *r, const struct msg *m)
{
    const struct msg_snapshot_ack *a = &m->snapshot_ack;
    struct outgoing *o = outgoing_to(r, a->envelope.from);
    if (!o || !acknowledges(r, o, a))
        return;
    if (a->installed) {
        replica_try_step(n, r, &(struct raft_input){.kind = RAFT_SNAPSHOT_SENT, .peer = o->peer, .log_index = o->index});
        drop(r, o);
    } else if (a->refused && !o->refused_us && a->next < o->number) {
        give_up(n, r, o); /* it was started again in the middle of it, and is not in want of space */
    } else if (a->refused) {
        o->refused_us = o->refused_us ? o->refused_us : n->now_us;
    } else if (o->refused_us || o->reading || o->broken) {
        return;
    } else if (a->next == o->number + 1 && !o->source.done) {
        o->number++;
        o->sent_bytes += o->source.rows.len;
        o->progress_us = n->now_us;
        read_next(n, r, o);
    } else if (a->next == o->number && n->now_us >= o->sent_us + FAST_RETRY_US / 4 && (o->number == 0 || was_overtaken(r, o))) {
        send(n, r, o);
    }
}

/* Not before a read of our own has ended: the next one would wait for the same disk, and take one more thread of the pool. */
static bool is_hopeless(const struct node *n, const struct outgoing *o)
{
    return !o->reading && (n->now_us >= o->progress_us + TRANSFER_GIVE_UP_US || (o->refused_us && n->now_us >= o->refused_us + REFUSED_US));
}

static void tick_one(struct node *n, struct replica *r, struct outgoing *o)
{
    if (o->dropped)
        return;
    if (!replica_is_leader(r))
        drop(r, o);
    else if (is_hopeless(n, o))
        give_up(n, r, o);
    else if (!o->refused_us && !o->reading && n->now_us >= resend_us(r, o))
        send(n, r, o);
}

void transfer_tick(struct node *n, struct replica *r)
{
    for (struct outgoing *o = r->outgoing, *next; o; o = next) {
        next = o->next;
        tick_one(n, r, o);
    }
}

static uint64_t deadline_us(const struct replica *r, const struct outgoing *o)
{
    if (o->dropped || o->reading)
        return UINT64_MAX;
    return o->refused_us ? o->refused_us + REFUSED_US : resend_us(r, o);
}

uint64_t transfer_deadline_us(const struct node *n, const struct replica *r)
{
    uint64_t at = UINT64_MAX;
    for (const struct outgoing *o = r->outgoing; o; o = o->next)
        at = MIN(at, deadline_us(r, o));
    return at;
}

void transfer_free(struct replica *r)
{
    while (r->outgoing)
        unlink_and_free(r, r->outgoing);
}
