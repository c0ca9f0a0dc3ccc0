#include "node/disk/precheck.h"

#include "base/mutant.h"
#include "kv/bad_chunks.h"
#include "kv/volume/batch.h"
#include "node/internal.h"

#define HELD_MAX 1024u
#define HELD_BYTES_MAX (64u << 20)

struct check {
    struct prefetch_wait prefetch;
    bool was_diverted;           /* The change has waited for an entry. Further diversions must not starve it. */
    uint64_t stream;             /* Its volume or upload, whose changes keep their order. 0: none. */
    struct hold_wait *hold_wait; /* NULL unless it waits for a hold. */
    uint64_t held_until_us;      /* It is refused at this time if it still waits for a hold. 0: it has not waited. */
};

struct held_change {
    struct pending pending;
    struct check check;
    precheck_proposer *propose;
    struct kv_command command; /* Borrows from the next two fields. */
    struct blob *encoded;
    struct arena arena;
};

static struct held_change *held_of(struct pending *p) { return CONTAINER_OF(p, held_change, pending); }

static uint64_t last_index(const struct replica *r)
{
    struct raft_status s;
    raft_status(r->raft, &s);
    return s.last_index;
}

/* True if `q` must not overtake one of the held changes before `end`. */
static bool must_follow(const struct replica *r, const struct kv_request *q, uint64_t stream, const struct pending *end)
{
    for (struct pending *p = r->precheck.held.first; p != end; p = p->next) {
        const struct held_change *h = held_of(p);
        if ((stream && stream == h->check.stream) || (h->check.was_diverted && request_diverts(q, &h->command.request)))
            return true;
    }
    return false;
}

/* A prefetch_reader. The verdict is passed separately, because a refusal says nothing new about the disk. */
static enum rgkv_err read_chunks(struct node *n, struct replica *r, const struct kv_request *q, struct kv_reply *unused,
                                 struct buf *misses)
{
    unapplied_begin(r->precheck.ahead, r->applied.index);
    r->precheck.verdict = mender_check_change(n, r, q, r->precheck.ahead, misses);
    return r->precheck.verdict == RGKV_PENDING ? RGKV_PENDING : RGKV_OK;
}

enum rgkv_err precheck_stat_file(struct node *n, struct replica *r, const struct kv_request *q,
                                 struct kv_reply *ret_reply, struct buf *misses)
{
    uint32_t address = KV_IF_INO | KV_HERE | KV_FOLLOWS_REDIRECTS | KV_NAME_REDIRECTED | KV_NUMBER_REDIRECTED;
    struct kv_request stat = {.op = KV_STAT, .shard = q->shard, .key = q->key, .ino = q->ino, .within = q->within};
    struct buf unused = {0};
    stat.large = q->large;
    stat.flags = (q->flags & (address | KV_NAMELESS)) | KV_MUST_EXIST;
    enum rgkv_err err =
        misses ? kv_read_now(r->kv, &stat, &unused, ret_reply, misses) : kv_read(r->kv, &stat, &unused, ret_reply);
    buf_release(&unused);
    return err;
}

/* Prefetches the file's size if a disk is full. The size then decides whether a change may be logged (P144), and that
 * verdict must not depend on the cache. The results are those of prefetch_read(). */
static enum rgkv_err prefetch_size(struct node *n, struct replica *r, const struct kv_request *q, struct check *c)
{
    struct kv_reply unused;
    if ((q->op != KV_PATCH && !kv_allocates(q)) || !member_health_any_full(n, r))
        return RGKV_OK;
    return prefetch_read(n, r, precheck_stat_file, q, &c->prefetch, &unused);
}

/* Lets a change wait for a hold. Returns true if it has waited too long. */
static bool await_hold(const struct node *n, struct check *c, enum rgkv_err *ret_err)
{
    c->was_diverted = false; /* The holder's changes must not wait behind this one. */
    if (!c->held_until_us)
        c->held_until_us = n->now_us + HOLD_WAIT_US;
    *ret_err = RGKV_MOVING;
    return n->now_us >= c->held_until_us;
}

/* Returns false if the change must wait. Otherwise *ret_err says whether it may be logged. */
static bool check_ends(struct node *n, struct replica *r, const struct kv_request *q, struct check *c,
                       enum rgkv_err *ret_err)
{
    unapplied_begin(r->precheck.ahead, r->applied.index);
    *ret_err = kv_may_propose(r->kv, q);
    if (*ret_err)
        return true;
    const enum hold_verdict verdict = hold_gate_check(n, r, q, &c->prefetch, &c->hold_wait);
    if (verdict != HOLD_PASSES)
        return verdict == HOLD_WAITS && await_hold(n, c, ret_err);
    if ((*ret_err = prefetch_size(n, r, q, c)))
        return *ret_err != RGKV_PENDING;
    if (!r->table->ops->bad_rows || !kv_may_read_chunks(q))
        return true;
    if (r->applied.index < unapplied_last_diversion(r->precheck.ahead, q)) {
        c->was_diverted = true;
        return false;
    }
    if (prefetch_read(n, r, read_chunks, q, &c->prefetch, NULL) == RGKV_PENDING)
        return false;
    *ret_err = MUTANT(lost_row_written) ? RGKV_OK : r->precheck.verdict;
    return true;
}

static enum rgkv_err log_change(struct node *n, struct replica *r, uint64_t conn, uint64_t request_id,
                                const struct kv_request *q, precheck_proposer *propose)
{
    enum rgkv_err err = propose(n, r, conn, request_id, q);
    if (err)
        return err;
    const uint64_t index = last_index(r);
    unapplied_logged(r->precheck.ahead, q, index);
    hold_gate_logged(r, q, index);
    return RGKV_OK;
}

static void set_deadline(struct node *n, struct held_change *h)
{
    if (h->check.held_until_us && h->pending.deadline_us == UINT64_MAX)
        pending_set_deadline(n, &h->pending, h->check.held_until_us);
}

static bool try_held(struct node *n, struct replica *r, struct pending *p)
{
    struct held_change *h = held_of(p);
    const struct kv_request *q = &h->command.request;
    enum rgkv_err err = RGKV_NOT_LEADER;
    if (replica_serves(n, r) &&
        (h->check.prefetch.job || must_follow(r, q, h->check.stream, p) || !check_ends(n, r, q, &h->check, &err))) {
        set_deadline(n, h);
        return false;
    }
    if (!err)
        err = log_change(n, r, p->conn, p->request_id, q, h->propose);
    if (err)
        replica_refuse(n, r, p->conn, p->request_id, err);
    return true;
}

static void release_held(struct replica *r, struct pending *p)
{
    struct held_change *h = held_of(p);
    r->precheck.held_bytes -= blob_bytes(h->encoded).len;
    hold_gate_leave(r, &h->check.hold_wait);
    blob_unref(h->encoded);
    arena_release(&h->arena);
}

enum rgkv_err precheck_propose(struct node *n, struct replica *r, uint64_t conn, uint64_t request_id,
                               const struct kv_request *q, precheck_proposer *propose)
{
    static const struct pending_kind kind = {sizeof(struct held_change), try_held, release_held};
    struct precheck *all = &r->precheck;
    struct check c = {.stream = q->op == KV_VOLUME_BATCH ? batch_volume(q) : 0};
    enum rgkv_err err;
    if (q->op == KV_UPLOAD_WRITE || (q->op == KV_PUT && q->flags & KV_UPLOADED))
        c.stream = q->upload.id;
    if (!must_follow(r, q, c.stream, NULL) && check_ends(n, r, q, &c, &err))
        return err ? err : log_change(n, r, conn, request_id, q, propose);
    if (all->held.n >= HELD_MAX || all->held_bytes >= HELD_BYTES_MAX) {
        hold_gate_leave(r, &c.hold_wait);
        return RGKV_BUSY;
    }
    struct held_change *h = pending_add(n, r, &all->held, &kind, conn, request_id);
    h->check = c;
    h->propose = propose;
    set_deadline(n, h);
    h->encoded = kv_command_encode(&(struct kv_command){.kind = KV_REQUEST, .request = *q});
    all->held_bytes += blob_bytes(h->encoded).len;
    if ((err = kv_command_decode(blob_bytes(h->encoded), &h->arena, &h->command)))
        pending_free(n, &h->pending);
    return err;
}

void precheck_note_step(struct replica *r, const struct kv_request *q)
{
    unapplied_begin(r->precheck.ahead, r->applied.index);
    unapplied_logged(r->precheck.ahead, q, last_index(r));
}

void precheck_prefetched(struct replica *r, uint64_t job)
{
    for (struct pending *p = r->precheck.held.first; p; p = p->next)
        prefetch_wake(&held_of(p)->check.prefetch, job);
    r->dirty |= r->precheck.held.n > 0; /* The collect calls precheck_resume(). */
}

void precheck_resume(struct node *n, struct replica *r)
{
    if (r->state == REPLICA_RUNNING)
        pending_try_all(n, &r->precheck.held);
}

void precheck_elected(struct node *n, struct replica *r) { r->precheck.ahead = unapplied_new(last_index(r)); }

void precheck_step_down(struct node *n, struct replica *r)
{
    unapplied_free(r->precheck.ahead);
    r->precheck.ahead = NULL;
}
