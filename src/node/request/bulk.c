#include "node/request/bulk.h"

#include "node/internal.h"

#define SPACING_PIECES 2u /* Replies are so many times as far apart as a piece takes. */

struct held_reply {
    struct pending pending;
    struct kv_reply reply; /* It borrows nothing. */
};

/* A slow disk or a long line delays each commit, with or without pieces. So only a piece's time beyond that counts. */
static uint64_t reply_due_us(struct bulk *b, uint64_t now_us, uint64_t took_us)
{
    uint64_t spacing_us = SPACING_PIECES * (took_us - MIN(took_us, b->commit_us));
    uint64_t due_us = now_us < b->yield_until_us ? b->last_reply_us + spacing_us : 0;
    b->last_reply_us = MIN(MAX(due_us, now_us), now_us + BULK_HOLD_US_MAX);
    return b->last_reply_us > now_us ? b->last_reply_us : 0;
}

uint64_t bulk_applied(struct node *n, struct replica *r, const struct kv_command *c)
{
    struct bulk *b = &r->bulk;
    const struct kv_request *q = &c->request;
    if (c->kind != KV_REQUEST || !q->client || !replica_is_leader(r))
        return 0;
    uint64_t time_us = replica_time_us(n, r), took_us = time_us - MIN(time_us, c->time_us);
    bool small = q->data.len < BULK_PIECE_BYTES_MIN;
    if (q->op != KV_UPLOAD_WRITE && small) {
        b->yield_until_us = n->now_us + BULK_YIELD_US;
        if (took_us && (!b->commit_us || took_us < b->commit_us))
            b->commit_us = took_us;
    }
    if (q->op != KV_UPLOAD_WRITE || small || !q->n_ranges)
        return 0;
    if (q->ranges[0].offset >= BULK_OFFSET_MIN)
        return reply_due_us(b, n->now_us, took_us);
    b->yield_until_us = 0; /* A copy begins with small changes of its own, and must not yield to those. */
    return 0;
}

static bool try_send(struct node *n, struct replica *r, struct pending *p)
{
    if (replica_is_leader(r) && n->now_us < p->deadline_us)
        return false;
    serve_kv_reply(n, p->conn, p->request_id, &CONTAINER_OF(p, held_reply, pending)->reply);
    return true;
}

static const struct pending_kind reply_kind = {sizeof(struct held_reply), try_send, NULL};

/* Facts and open recalls put a reply into an order with other messages (P44), so such a reply takes its usual way. */
bool bulk_hold_reply(struct node *n, struct replica *r, uint64_t due_us, uint64_t conn, uint64_t request_id,
                     const struct kv_reply *reply)
{
    if (!due_us || reply->facts.len || holdback_is_closed(&r->holdback, EVERY_SHARD))
        return false;
    struct held_reply *held = pending_add(n, r, &r->bulk.held, &reply_kind, conn, request_id);
    held->reply = *reply;
    pending_set_deadline(n, &held->pending, due_us);
    return true;
}
