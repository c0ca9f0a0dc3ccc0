#include "node/cache/holdback.h"

#include "base/mutant.h"
#include "node/internal.h"

#define HELD_BYTES_MAX (16u << 20) /* Beyond this, reads stay in their queue. */

struct held_message {
    struct pending pending;
    enum held_kind kind;
    uint32_t shard;
    uint64_t serial; /* Of the newest recall when the message was made. */
    struct buf frame;
};

bool holdback_is_closed(const struct holdback *h, uint32_t shard) { return !holdback_has_passed(h, shard, h->serial); }

bool holdback_is_full(const struct holdback *h, uint32_t shard)
{
    return h->held_bytes >= HELD_BYTES_MAX && holdback_is_closed(h, shard);
}

/* A deposed leader cannot end its recalls. So changes get UNKNOWN, and reads NOT_LEADER. */
static bool try_send(struct node *n, struct replica *r, struct pending *p)
{
    const struct held_message *held = CONTAINER_OF(p, held_message, pending);
    if (replica_is_leader(r) && !holdback_has_passed(&r->holdback, held->shard, held->serial))
        return false;
    if (replica_is_leader(r) || MUTANT(deposed)) {
        node_note_reply(n, p->conn, p->request_id);
        buf_put(out_to_conn(&n->out, p->conn), buf_bytes(&held->frame));
    } else if (held->kind != HELD_NOTICE) {
        replica_refuse(n, NULL, p->conn, p->request_id, held->kind == HELD_READ ? RGKV_NOT_LEADER : RGKV_UNKNOWN);
    }
    return true;
}

static void release_message(struct replica *r, struct pending *p)
{
    struct held_message *held = CONTAINER_OF(p, held_message, pending);
    r->holdback.held_bytes -= held->frame.len;
    buf_release(&held->frame);
}

static const struct pending_kind message_kind = {sizeof(struct held_message), try_send, release_message};

void holdback_send(struct node *n, struct replica *r, uint32_t shard, enum held_kind kind, uint64_t conn,
                   uint64_t request_id, struct msg *m)
{
    struct holdback *h = &r->holdback;
    if (!holdback_is_closed(h, shard) || (MUTANT(pending) && kind == HELD_READ)) {
        node_reply(n, conn, request_id, m);
        return;
    }
    struct held_message *held = pending_add(n, r, &h->held, &message_kind, conn, request_id);
    held->kind = kind;
    held->shard = shard;
    held->serial = h->serial;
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

void holdback_flush(struct node *n, struct replica *r)
{
    pending_try_all(n, &r->holdback.held);
    r->holdback.released = true;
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

void holdback_step_down(struct node *n, struct replica *r)
{
    mem_free(r->holdback.oldest);
    r->holdback = (struct holdback){0};
}
