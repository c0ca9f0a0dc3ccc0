#include "node/cache/holdback.h"

#include "base/mutant.h"
#include "node/internal.h"

#define HELD_BYTES_MAX (16u << 20) /* Beyond this, reads stay in their queue. */

struct held_message {
    enum held_kind kind;
    uint32_t shard;
    uint64_t serial;           /* Of the newest recall when the message was made. */
    uint64_t conn, request_id; /* conn is 0 once the connection has closed. */
    struct buf frame;
};

static bool is_open_up_to(uint64_t oldest, uint64_t serial) { return oldest && oldest <= serial; }

bool holdback_has_passed(const struct holdback *h, uint32_t shard, uint64_t serial)
{
    if (h->taking_over)
        return false;
    if (!is_open_up_to(h->oldest_of_all, serial))
        return true;
    return shard != EVERY_SHARD && !is_open_up_to(h->oldest_for_every_shard, serial) &&
           !is_open_up_to(h->oldest[shard], serial);
}

bool holdback_is_closed(const struct holdback *h, uint32_t shard) { return !holdback_has_passed(h, shard, h->serial); }

bool holdback_is_full(const struct holdback *h, uint32_t shard)
{
    return h->held_bytes >= HELD_BYTES_MAX && holdback_is_closed(h, shard);
}

void holdback_send(struct node *n, struct replica *r, uint32_t shard, enum held_kind kind, uint64_t conn,
                   uint64_t request_id, struct msg *m)
{
    struct holdback *h = &r->holdback;
    if (!conn || !holdback_is_closed(h, shard) || (MUTANT(pending) && kind == HELD_READ)) {
        node_reply(n, conn, request_id, m);
        return;
    }
    ARRAY_RESERVE_ONE(h->held, h->n_held, h->held_cap);
    struct held_message *held = &h->held[h->n_held++];
    *held = (struct held_message){
        .kind = kind, .shard = shard, .serial = h->serial, .conn = conn, .request_id = request_id};
    node_encode_reply(n, request_id, m, &held->frame);
    h->held_bytes += held->frame.len;
}

/* ---- recalls ---- */

static void keep_older(uint64_t *oldest, uint64_t serial) { *oldest = *oldest ? MIN(*oldest, serial) : serial; }

void holdback_note_recall(struct replica *r, uint32_t shard, uint64_t serial)
{
    struct holdback *h = &r->holdback;
    if (!h->oldest)
        h->oldest = mem_zalloc(kv_nshards(r->kv) * sizeof(*h->oldest));
    keep_older(shard == EVERY_SHARD ? &h->oldest_for_every_shard : &h->oldest[shard], serial);
    keep_older(&h->oldest_of_all, serial);
}

uint64_t holdback_open_recall(struct replica *r, uint32_t shard)
{
    holdback_note_recall(r, shard, ++r->holdback.serial);
    return r->holdback.serial;
}

void holdback_forget_recalls(struct replica *r)
{
    struct holdback *h = &r->holdback;
    if (h->oldest)
        memset(h->oldest, 0, kv_nshards(r->kv) * sizeof(*h->oldest));
    h->oldest_for_every_shard = h->oldest_of_all = 0;
}

static void send_frame(struct node *n, const struct held_message *held)
{
    stopwatch_stop(&n->metrics.stopwatch, held->conn, held->request_id, n->now_us);
    if (held->conn)
        buf_put(out_to_conn(&n->out, held->conn), buf_bytes(&held->frame));
}

void holdback_flush(struct node *n, struct replica *r)
{
    struct holdback *h = &r->holdback;
    unsigned kept = 0;
    for (unsigned i = 0; i < h->n_held; i++) {
        struct held_message *held = &h->held[i];
        if (!holdback_has_passed(h, held->shard, held->serial)) {
            h->held[kept++] = *held;
            continue;
        }
        send_frame(n, held);
        h->held_bytes -= held->frame.len;
        buf_release(&held->frame);
    }
    h->n_held = kept;
    h->released = true;
}

void holdback_set_taking_over(struct node *n, struct replica *r, bool taking_over)
{
    bool ends = r->holdback.taking_over && !taking_over;
    r->holdback.taking_over = taking_over;
    if (ends)
        holdback_flush(n, r);
}

bool holdback_take_released(struct holdback *h)
{
    bool released = h->released;
    h->released = false;
    return released;
}

/* ---- the end ---- */

void holdback_conn_closed(struct holdback *h, uint64_t conn)
{
    for (unsigned i = 0; i < h->n_held; i++)
        if (h->held[i].conn == conn)
            h->held[i].conn = 0;
}

void holdback_refuse_all(struct node *n, struct replica *r)
{
    for (unsigned i = 0; i < r->holdback.n_held; i++) {
        const struct held_message *held = &r->holdback.held[i];
        struct msg m = {.kind = MSG_KV_REPLY, .kv_reply.err = held->kind == HELD_READ ? RGKV_NOT_LEADER : RGKV_UNKNOWN};
        if (MUTANT(deposed))
            send_frame(n, held);
        else if (held->kind != HELD_NOTICE)
            node_reply(n, held->conn, held->request_id, &m);
    }
    holdback_release(&r->holdback);
}

void holdback_release(struct holdback *h)
{
    for (unsigned i = 0; i < h->n_held; i++)
        buf_release(&h->held[i].frame);
    mem_free(h->held);
    mem_free(h->oldest);
    *h = (struct holdback){0};
}
