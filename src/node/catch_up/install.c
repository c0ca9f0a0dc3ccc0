/* Raft snapshots of the controller, the follower's side (transfer.c sends them). The chunks are written into a second
 * table, which replaces the replica's own at the end (P23). A shard group is rebuilt in place instead (rebuild.c).
 *
 *     first chunk ─▶ NODE_SNAPSHOT_OPEN ─▶ asked for again ─▶ chunk ─▶ NODE_SNAPSHOT_WRITE ─▶ the next one is asked for ─▶ … the last one
 *                                                                                      NODE_SNAPSHOT_INSTALL ◀─ nothing is under way ◀─┘
 */
#include "base/mutant.h"
#include "base/size.h"
#include "node/internal.h"

struct incoming {
    uint64_t id, boot, from;
    struct table *table;               /* NULL: being opened */
    uint64_t number, rows, hash;       /* next chunk; totals so far */
    uint64_t writing;                  /* the number of the job that writes it; 0: none does */
    bool last;                         /* that is the last one, with … */
    uint64_t rows_total, hash_total;   /* … what its sender counted */
    bool complete, installing;
    struct buf refused;                /* rows of the chunk that the table did not take, … */
    uint64_t again_us;                 /* … and when they are written again; 0: it took them */
    uint64_t index, term;
    uint64_t heard_us;                 /* when the last chunk came, or the table was there */
    struct raft_config config;
    struct room_attempt attempt;
};

static void ack(struct node *n, struct replica *r, const struct incoming *in, bool installed, bool refused)
{
    struct raft_status s;
    raft_status(r->raft, &s);
    struct msg m = {.kind = MSG_SNAPSHOT_ACK, .snapshot_ack = {
        .envelope = {r->desc.gid, r->desc.incarnation, r->desc.member, in->from}, .term = s.term, .snapshot_id = in->id,
        .next = in->number, .installed = installed, .refused = refused, .log_index = in->index}};
    struct buf *to = replica_out_to(n, r, in->from);
    if (to) {
        m.cluster = n->manifest.cluster;
        msg_encode(&m, to);
    }
}

/* What is being written then is written before the table goes: the disk does one after the other. */
static void drop(struct node *n, struct replica *r)
{
    install_free(r);
    out_effect(&n->out, &(struct node_effect){.kind = NODE_SNAPSHOT_DISCARD, .replica = r->id});
}

static void refuse(struct node *n, struct replica *r, const char *what, enum rgkv_err err)
{
    node_event(n, "group %llu: %s from member %llu: %s", (unsigned long long)r->desc.gid, what, (unsigned long long)r->install.incoming->from,
               rgkv_err_sentence(err));
    ack(n, r, r->install.incoming, false, true);
    drop(n, r);
}

static void begin(struct node *n, struct replica *r, const struct msg_snapshot_chunk *c)
{
    if (!r->install.incoming)
        r->install.incoming = mem_zalloc(sizeof(*r->install.incoming));
    struct incoming *in = r->install.incoming;
    buf_release(&in->refused);
    *in = (struct incoming){.id = c->snapshot_id, .boot = c->boot, .from = c->envelope.from,
                            .index = c->header.log_index, .term = c->header.log_term,
                            .attempt = {.free_bytes = n->disk_free}};
    r->install.opens++;
    out_effect(&n->out, &(struct node_effect){.kind = NODE_SNAPSHOT_OPEN, .replica = r->id});
}

/* Only the table of the last opening stays: each opening discards the one before, which therefore is nobody's. */
void install_opened(struct node *n, struct replica *r, const struct node_input *i)
{
    struct incoming *in = r->install.incoming;
    bool superseded = --r->install.opens > 0;
    if (!in || superseded)
        return;
    if (i->err) {
        refuse(n, r, "cannot store a snapshot", i->err);
        return;
    }
    in->table = i->table;
    in->heard_us = n->now_us;
    ack(n, r, in, false, false);
}

/* ---- chunks ---- */

static void write_rows(struct node *n, struct replica *r, struct buf rows)
{
    struct incoming *in = r->install.incoming;
    in->writing = ++n->next_job;
    out_effect(&n->out, &(struct node_effect){.kind = NODE_SNAPSHOT_WRITE, .replica = r->id, .number = in->writing, .sink = {
        .table = in->table, .rows = rows, .n_rows = in->rows, .hash = in->hash, .last = in->last}});
}

static void write_chunk(struct node *n, struct replica *r, const struct msg_snapshot_chunk *c)
{
    struct incoming *in = r->install.incoming;
    bool lost = MUTANT(snapshot_rows_lost) && in->number == 1 && !c->done;
    struct buf rows = {0};
    in->heard_us = n->now_us;
    in->last = c->done;
    in->attempt.received_bytes += c->rows.len;
    in->rows_total = c->rows_total;
    in->hash_total = c->hash;
    if (!lost)
        buf_put(&rows, c->rows);
    write_rows(n, r, rows);
}

static void write_again(struct node *n, struct replica *r)
{
    struct incoming *in = r->install.incoming;
    struct buf rows = in->refused;
    if (!in->again_us || n->now_us < in->again_us)
        return;
    in->refused = (struct buf){0};
    in->again_us = 0;
    write_rows(n, r, rows);
}

/* What arrived must be what was sent, and its row `applied` what the header says. */
static enum rgkv_err check_complete(struct node *n, struct incoming *in)
{
    uint64_t index, term;
    if ((in->rows != in->rows_total || in->hash != in->hash_total) && !MUTANT(snapshot_rows_lost))
        return RGKV_DAMAGED;
    buf_clear(&n->scratch);
    enum rgkv_err err = kv_applied_row(in->table, &n->scratch);
    if (!err)
        err = applied_row_decode(buf_bytes(&n->scratch), &index, &term, &in->config);
    if (!err && (index != in->index || term != in->term || !raft_config_voters(&in->config)))
        err = RGKV_DAMAGED;
    return err;
}

static void filled_disk(struct node *n, struct replica *r, const struct room_attempt *attempt)
{
    struct buf size = {0};
    size_print(&size, room_failed(&r->install.room, attempt, n->now_us));
    node_event(n, "group %llu: no room for a snapshot beside the old table: it needs up to %s",
               (unsigned long long)r->desc.gid, buf_string(&size));
    buf_release(&size);
}

void install_written(struct node *n, struct replica *r, const struct node_input *i)
{
    struct incoming *in = r->install.incoming;
    if (!in || in->writing != i->number)
        return; /* of one that was dropped */
    if (i->err == RGKV_PENDING) {
        in->refused = i->sink->rows;
        i->sink->rows = (struct buf){0};
        in->again_us = n->now_us + TABLE_AGAIN_US;
        return;
    }
    in->writing = 0;
    in->rows = i->sink->n_rows;
    in->hash = i->sink->hash;
    in->number++;
    enum rgkv_err err = i->err || !in->last ? i->err : check_complete(n, in);
    if (err == RGKV_NO_SPACE && n->disk_total)
        filled_disk(n, r, &in->attempt);
    if (err) {
        refuse(n, r, "refused a snapshot", err);
        return;
    }
    in->complete = in->last;
    if (in->complete)
        install_try(n, r);
    else
        ack(n, r, in, false, false);
}

/* This node was started again in the middle of it, it is one that was dropped, or it has no room. */
static void refuse_rest(struct node *n, struct replica *r, const struct msg_snapshot_chunk *c)
{
    struct incoming lost = {.id = c->snapshot_id, .from = c->envelope.from, .index = c->header.log_index};
    ack(n, r, &lost, false, true);
}

void install_chunk(struct node *n, struct replica *r, const struct msg_snapshot_chunk *c)
{
    struct incoming *in = r->install.incoming;
    bool known = in && in->id == c->snapshot_id && in->boot == c->boot;
    if (!known && (c->number || !room_admits(&r->install.room, n->disk_free, n->now_us)))
        refuse_rest(n, r, c);
    else if (!known)
        begin(n, r, c);
    else if (!in->table || in->complete || in->writing)
        return;
    else if (c->number == in->number)
        write_chunk(n, r, c);
    else
        ack(n, r, in, false, false);
}

/* ---- in place ---- */

/* Nothing of before may be written after the log was reset. And a replica that is INSTALLING hears nobody, so it is not to wait for the disk
 * then. If the table is full, the queued entries might wait for ever. The snapshot includes them, so they do not
 * delay the installation: install_close_machine() drops them. */
bool install_is_idle(const struct replica *r)
{
    return !r->save.running && !r->compact.flushing && !r->trim.running && !r->pipeline.committing && !transfer_reads(r) &&
           !r->reading.stepping && (!r->to_apply.n || r->save.table_full || MUTANT(install_under_queue));
}

void install_close_machine(struct node *n, struct replica *r)
{
    transfer_free(r); /* they read the table that goes away */
    pass_free(r);
    reading_release(r);
    pending_drop(n, r); /* without an answer: their writes may be in the snapshot, and that they are refused would say that they never are */
    if (r->save.table_full)
        apply_drop_queue(r);
    replica_close_machine(r);
    save_forget(r);
}

void install_try(struct node *n, struct replica *r)
{
    struct incoming *in = r->install.incoming;
    if (!in || !in->complete || in->installing || r->state == REPLICA_HALTING || !install_is_idle(r))
        return;
    if (!raft_wants_snapshot(r->raft, in->index, in->term)) {
        ack(n, r, in, true, false); /* the log overtook it */
        drop(n, r);
        return;
    }
    r->state = REPLICA_INSTALLING;
    in->installing = true;
    install_close_machine(n, r);
    out_effect(&n->out, &(struct node_effect){.kind = NODE_SNAPSHOT_INSTALL, .replica = r->id, .index = in->index, .term = in->term});
}

bool install_open_machine(struct node *n, struct replica *r, const struct node_input *i)
{
    if (r->state == REPLICA_DELETING) { /* it waited for space */
        kv_free(i->kv);
        return false;
    }
    ASSERT(r->state == REPLICA_INSTALLING);
    r->table = i->table;
    enum rgkv_err err = i->err ? i->err : apply_open_machine(n, r, i->kv);
    if (err) {
        halt_replica(n, r, err, "a received snapshot could not be put in place: %s", i->err && i->why ? i->why : rgkv_err_sentence(err));
        return false;
    }
    r->state = REPLICA_RUNNING;
    node_report_soon(n);
    return true;
}

void install_done(struct node *n, struct replica *r, const struct node_input *i)
{
    struct incoming *in = r->install.incoming;
    if (!install_open_machine(n, r, i))
        return;
    replica_step(n, r, &(struct raft_input){.kind = RAFT_SNAPSHOT_INSTALLED, .log_index = in->index, .log_term = in->term, .config = &in->config});
    node_event(n, "group %llu: installed a snapshot at %llu", (unsigned long long)r->desc.gid, (unsigned long long)in->index);
    ack(n, r, in, true, false);
    install_free(r);
}

/* ---- its end ---- */

/* Its sender gave it up, died, or leads no more, and whoever leads now has the entries. */
static bool is_abandoned(const struct node *n, const struct incoming *in)
{
    return in->table && !in->complete && !in->writing && n->now_us >= in->heard_us + 2 * TRANSFER_GIVE_UP_US;
}

void install_tick(struct node *n, struct replica *r)
{
    room_tick(&r->install.room, n->now_us);
    if (!r->install.incoming)
        return;
    if (is_abandoned(n, r->install.incoming))
        drop(n, r);
    else if (r->install.incoming->complete)
        install_try(n, r);
    else
        write_again(n, r);
}

uint64_t install_deadline_us(const struct node *n, const struct replica *r)
{
    return r->install.incoming && r->install.incoming->again_us ? r->install.incoming->again_us : UINT64_MAX;
}

void install_free(struct replica *r)
{
    if (r->install.incoming)
        buf_release(&r->install.incoming->refused);
    mem_free(r->install.incoming);
    r->install.incoming = NULL;
}
