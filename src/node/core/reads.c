#include "node/core/reads.h"

#include "base/mutant.h"
#include "node/internal.h"

/* A turn replies with more bytes if many reads wait, because each turn visits all that are confirmed. */
#define TURN_BYTES_MIN (15u << 10) /* With the last reply they fit into one record of TLS. */
#define TURN_BYTES_FOR_EACH 64u

/* The reads that come before the next collect are one read to raft. */
enum rgkv_err reads_add(struct node *n, struct replica *r, const struct pending_kind *kind, uint64_t conn,
                        uint64_t request_id, struct read_wait **ret_w)
{
    struct reads *q = &r->reads;
    if (!q->open_id) {
        enum rgkv_err err = replica_try_step(n, r, &(struct raft_input){.kind = RAFT_READ, .read_id = q->last_id + 1});
        if (err)
            return err;
        q->open_id = ++q->last_id;
    }
    *ret_w = pending_add(n, r, &q->unconfirmed, kind, conn, request_id);
    (*ret_w)->read_id = q->open_id;
    return RGKV_OK;
}

static bool pass_barrier(struct node *n, struct replica *r, struct pending *p)
{
    const struct read_wait *w = CONTAINER_OF(p, read_wait, pending);
    if (!replica_is_leader(r))
        return true;
    if (reads_must_wait(n, r, w))
        return false;
    r->reads.barrier_passed = w->read_id;
    return true;
}

enum rgkv_err reads_barrier(struct node *n, struct replica *r, uint64_t *ret_id)
{
    static const struct pending_kind barrier = {sizeof(struct read_wait), pass_barrier};
    struct read_wait *w;
    enum rgkv_err err = reads_add(n, r, &barrier, 0, 0, &w);
    if (!err)
        *ret_id = w->read_id;
    return err;
}

/* Raft confirms rounds in their order. It fails them only when it ceases to lead, and the step-down refuses those. */
void reads_confirm(struct reads *q, const struct raft_ready *ready)
{
    q->open_id = 0;
    for (unsigned i = 0; i < ready->n_reads && ready->reads[i].index; i++) {
        while (q->unconfirmed.n) {
            struct read_wait *w = CONTAINER_OF(q->unconfirmed.first, read_wait, pending);
            if (w->read_id != ready->reads[i].read_id)
                break;
            w->index = ready->reads[i].index;
            pending_move(&w->pending, &q->confirmed, NULL);
        }
    }
}

/* A request of a hundred bytes may ask for a megabyte, so a turn makes no more replies than are written at once. */
bool reads_must_wait(const struct node *n, struct replica *r, const struct read_wait *w)
{
    if (w->index > r->applied.index && !MUTANT(read_unapplied))
        return true;
    uint64_t bytes_max = MIN(MAX(TURN_BYTES_MIN, reads_count(&r->reads) * TURN_BYTES_FOR_EACH), TURN_BYTES_MAX);
    bool later = n->out.replied_bytes >= bytes_max;
    r->reads.deferred |= later;
    return later || out_is_full(&n->out, w->pending.conn);
}

void reads_serve(struct node *n, struct replica *r)
{
    r->reads.deferred = false;
    pending_try_all(n, &r->reads.confirmed);
}

static struct bytes copy_bytes(uint8_t **to, struct bytes from)
{
    struct bytes copy = bytes_of(*to, from.len);
    if (from.len)
        memcpy(*to, from.data, from.len);
    *to += from.len;
    return copy;
}

struct msg *reads_copy_request(const struct msg *m)
{
    if (m->kind != MSG_KV_REQUEST) {
        struct msg *c = mem_alloc(sizeof(*c));
        *c = *m;
        return c;
    }
    const struct kv_request *q = &m->kv_request.request;
    size_t len = msg_bytes(m);
    struct msg *c = mem_alloc(len + q->key.len + q->key2.len + q->lease.len + q->data.len + q->fence.len);
    memcpy(c, m, len);
    struct kv_request *to = &c->kv_request.request;
    uint8_t *bytes = (uint8_t *)c + len;
    to->key = copy_bytes(&bytes, q->key);
    to->key2 = copy_bytes(&bytes, q->key2);
    to->data = copy_bytes(&bytes, q->data);
    to->lease = copy_bytes(&bytes, q->lease);
    to->fence = copy_bytes(&bytes, q->fence);
    to->n_ranges = 0;
    to->ranges = NULL;
    return c;
}
