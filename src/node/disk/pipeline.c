/* The log's batches: what a turn of the core wrote is one batch, committed one at a time while the next one fills behind it.
 * A message that promises something is held with the batch that makes it durable. */
#include "base/mutant.h"
#include "node/internal.h"

#define SEAL_AFTER_US 750000u /* With the write itself, an entry is sealed within a second. */

struct held_frame { /* A message in batch.frames. */
    uint64_t member;
    enum raft_message_kind kind;
    size_t offset, len;
};

/* ---- messages ---- */

static void encode_message(struct node *n, struct replica *r, const struct raft_message *m, struct buf *to)
{
    struct msg wire = {
        .kind = MSG_RAFT, .cluster = n->manifest.cluster,
        .raft = {.envelope = {r->desc.gid, r->desc.incarnation, r->desc.member, m->to}, .epoch_tag = n->epochs.tag,
                 .full = replica_disk_full(n, r), .disk = member_disks_report(n, r), .message = *m,
                 .avoids_leading = n->options.avoid_leading || n->stopping || r->state == REPLICA_LOG_ONLY},
    };
    wire.raft.serves_programs = r->desc.gid && demand_is_here(n);
    wire.raft.wants_space = r->desc.gid && evictions_disk_wants_space(n, r);
    wire.raft.signs = disk_watch_signs(n, r);
    if (m->kind == RAFT_RELAYED)
        wire.raft.leader_epoch_tag = r->relays.leader_epoch_tag;
    msg_encode(&wire, to);
}

/* A newer one of its kind takes the place of an older one, as if that had been lost: a disk may hang for hours, and every answer and
 * question of that time would wait for it. */
static bool replaces_older(struct batch *b, const struct raft_message *m, struct bytes frame)
{
    for (unsigned i = 0; i < b->n_held; i++) {
        const struct held_frame *h = &b->held[i];
        if (h->member != m->to || h->kind != m->kind || h->len != frame.len)
            continue;
        memcpy(b->frames.data + h->offset, frame.data, frame.len);
        return true;
    }
    return false;
}

static void hold(struct node *n, struct replica *r, struct batch *b, const struct raft_message *m)
{
    size_t at = b->frames.len;
    encode_message(n, r, m, &b->frames);
    size_t len = b->frames.len - at;
    if (replaces_older(b, m, bytes_of(b->frames.data + at, len))) {
        b->frames.len = at;
        return;
    }
    ARRAY_RESERVE_ONE(b->held, b->n_held, b->held_cap);
    b->held[b->n_held++] = (struct held_frame){.member = m->to, .kind = m->kind, .offset = at, .len = len};
}

static void release_held(struct node *n, struct replica *r, struct batch *b)
{
    for (unsigned i = 0; i < b->n_held; i++) {
        struct buf *to = replica_out_to(n, r, b->held[i].member);
        if (to)
            buf_put(to, bytes_of(b->frames.data + b->held[i].offset, b->held[i].len));
    }
    b->n_held = 0;
    buf_clear(&b->frames);
}

/* ---- batches ---- */

static struct batch *filling(struct replica *r) { return &r->pipeline.batches[r->pipeline.filling]; }
static struct batch *committing(struct replica *r) { return &r->pipeline.batches[!r->pipeline.filling]; }

bool pipeline_is_idle(const struct replica *r)
{
    const struct batch *b = &r->pipeline.batches[r->pipeline.filling];
    return !r->pipeline.committing && !b->wal.must_sync && b->n_held == 0; /* a moved commit index alone waits, maybe for ever */
}

/* ---- the seal (P117) ---- */

uint64_t pipeline_seal_deadline_us(const struct node *n, const struct replica *r)
{
    return r->pipeline.stale_slots && !r->pipeline.committing && replica_votes(r) && !MUTANT(wal_unsealed) ? r->pipeline.seal_us : UINT64_MAX;
}

void pipeline_seal_tick(struct node *n, struct replica *r) { r->dirty |= n->now_us >= pipeline_seal_deadline_us(n, r); }

/* A busy log writes one slot of its seal in each period. A log that has become idle goes on until no slot is stale. */
static void schedule_seal(const struct node *n, struct replica *r, const struct wal_batch *written)
{
    struct pipeline *p = &r->pipeline;
    if (written->seals || !p->stale_slots)
        p->seal_us = n->now_us + SEAL_AFTER_US;
    p->stale_slots = written->seals ? p->stale_slots - 1 : WAL_SEAL_SLOTS;
}

/* ---- writing ---- */

void pipeline_take(struct node *n, struct replica *r, const struct raft_ready *ready)
{
    for (unsigned i = 0; i < ready->n_messages; i++) {
        struct buf *to = replica_out_to(n, r, ready->messages[i].to);
        if (to)
            encode_message(n, r, &ready->messages[i], to);
    }
    if (ready->n_append || ready->hard_state_changed)
        wal_batch_add(&filling(r)->wal, ready->append, ready->n_append, ready->hard_state_changed ? &ready->hard_state : NULL, ready->must_sync);
    filling(r)->wal.lost = ready->lost;
    for (unsigned i = 0; i < ready->n_messages_after_sync; i++)
        hold(n, r, filling(r), &ready->messages_after_sync[i]);
}

void pipeline_commit(struct node *n, struct replica *r)
{
    struct batch *b = filling(r);
    if (MUTANT(held_at_once))
        release_held(n, r, b);
    if (r->pipeline.committing)
        return; /* what is held may promise what that batch makes durable, with nothing to write itself */
    if (!b->wal.must_sync)
        release_held(n, r, b); /* every earlier batch is durable, and this one holds at most a moved commit index: that is written with the next */
    bool seals = n->now_us >= pipeline_seal_deadline_us(n, r);
    if (!b->wal.must_sync && !seals)
        return;
    r->pipeline.committing = true;
    r->pipeline.committing_us = n->now_us;
    if (!seals || !b->wal.must_sync) /* Otherwise the seal goes first, with the empty batch: each job is one sync. */
        r->pipeline.filling = !r->pipeline.filling;
    struct batch *c = committing(r);
    c->wal.seals = seals;
    struct node_effect e = {.kind = NODE_COMMIT, .replica = r->id, .batch = c->wal};
    /* The entries are the outside's now; the numbers stay for RAFT_PERSISTED. */
    c->wal.entries = NULL;
    c->wal.n_entries = c->wal.cap_entries = 0;
    out_effect(&n->out, &e);
}

static void persisted(struct node *n, struct replica *r, struct batch *b)
{
    if (b->wal.must_sync)
        boot_epoch_note_logged(n);
    release_held(n, r, b);
    uint64_t index = b->wal.last_index, term = b->wal.last_term;
    b->wal = (struct wal_batch){0};
    if (index == 0)
        return;
    replica_step(n, r, &(struct raft_input){.kind = RAFT_PERSISTED, .log_index = index, .log_term = term});
}

void pipeline_tick(struct node *n, struct replica *r, bool apply_stalled, bool drops_entries)
{
    r->pipeline.drops_entries = drops_entries;
    if (!apply_stalled || r->pipeline.stalled_index != r->applied.index)
        r->pipeline.stalled_us = 0;
    else if (!r->pipeline.stalled_us)
        r->pipeline.stalled_us = n->now_us;
    r->pipeline.stalled_index = r->applied.index;
}

void pipeline_committed(struct node *n, struct replica *r, const struct node_input *i)
{
    if (r->state == REPLICA_DELETING || r->state == REPLICA_REFUSED) /* it waited for space */
        return;
    if (i->err == RGKV_NO_SPACE) {
        if (!r->pipeline.disk_full)
            node_event(n, "group %llu: the disk is full: writes are refused until there is space",
                       (unsigned long long)r->desc.gid);
        r->pipeline.disk_full = true;
        leadership_tick(n, r);
        return;
    }
    if (i->err) {
        halt_replica(n, r, i->err, "the log cannot be written: %s", i->why ? i->why : rgkv_err_sentence(i->err));
        return;
    }
    ASSERT(r->pipeline.committing);
    r->pipeline.disk_full = false;
    r->pipeline.committing = false;
    r->disk_bytes = i->disk_bytes;
    schedule_seal(n, r, &committing(r)->wal);
    persisted(n, r, committing(r));
    pipeline_commit(n, r);
}

void pipeline_release(struct replica *r)
{
    for (unsigned i = 0; i < ARRAY_LEN(r->pipeline.batches); i++) {
        wal_batch_release(&r->pipeline.batches[i].wal);
        buf_release(&r->pipeline.batches[i].frames);
        mem_free(r->pipeline.batches[i].held);
    }
}
