#include "node/lock/notices.h"

#include <stdlib.h>

#include "base/array.h"
#include "node/internal.h"

#define LISTENERS_MAX CONNS_MAX
#define CHANGES_MAX 65536u            /* In one run. */
#define NOTICE_BYTES_MAX (256u << 10) /* One more status may follow. */
static_assert(NOTICE_BYTES_MAX + LOCK_STATUS_BYTES_MAX <= DATA_BYTES_MAX, "statuses fit into a notice or a reply");

struct listener {
    uint64_t client, conn;
};

/* ---- listeners ---- */

static unsigned position_of(const struct notices *q, uint64_t client)
{
    return ARRAY_SEARCH(q->listeners, q->n_listeners, client, client);
}

static uint64_t conn_of(const struct notices *q, uint64_t client)
{
    unsigned at = position_of(q, client);
    return at < q->n_listeners && q->listeners[at].client == client ? q->listeners[at].conn : 0;
}

void notices_listen(struct notices *q, uint64_t client, uint64_t conn)
{
    unsigned at = position_of(q, client);
    if (at == q->n_listeners || q->listeners[at].client != client) {
        if (q->n_listeners == LISTENERS_MAX)
            return;
        ARRAY_RESERVE_ONE(q->listeners, q->n_listeners, q->listeners_cap);
        memmove(&q->listeners[at + 1], &q->listeners[at], (q->n_listeners++ - at) * sizeof(*q->listeners));
    }
    q->listeners[at] = (struct listener){client, conn};
}

void notices_conn_closed(struct replica *r, uint64_t conn)
{
    struct notices *q = &r->notices;
    unsigned kept = 0;
    for (unsigned i = 0; i < q->n_listeners; i++)
        if (q->listeners[i].conn != conn)
            q->listeners[kept++] = q->listeners[i];
    q->n_listeners = kept;
}

void notices_step_down(struct node *n, struct replica *r)
{
    mem_free(r->notices.listeners);
    mem_free(r->notices.changes);
    r->notices = (struct notices){0};
}

/* ---- replies ---- */

static struct lock_change claim_of(const struct kv_request *q)
{
    struct lock_update update;
    bool valid = lock_update_parse(q->data, &update);
    range_set_release(&update.holdings);
    return (struct lock_change){.shard = q->shard, .client = q->client, .ino = valid ? update.ino : 0};
}

struct lock_change notices_applied(struct replica *r, const struct kv_command *c)
{
    struct notices *q = &r->notices;
    const struct lock_change *change;
    for (size_t i = 0; q->n_listeners && q->n_changes < CHANGES_MAX && (change = kv_lock_change_at(r->kv, i)); i++) {
        ARRAY_RESERVE_ONE(q->changes, q->n_changes, q->changes_cap);
        q->changes[q->n_changes++] = *change;
    }
    return c->kind == KV_REQUEST && c->request.op == KV_LOCK ? claim_of(&c->request) : (struct lock_change){0};
}

void notices_fill_reply(struct node *n, const struct replica *r, const struct lock_change *claim,
                        struct kv_reply *reply)
{
    struct kv_shard_status shard;
    kv_shard_status(r->kv, claim->shard, &shard);
    if (shard.state != KV_SERVING && shard.state != KV_FROZEN) {
        /* A later entry of the run has dropped the shard. Its new group has the recorded result and the status. */
        *reply = (struct kv_reply){.err = RGKV_UNKNOWN};
        return;
    }
    buf_clear(&n->scratch);
    kv_lock_status(r->kv, claim->shard, claim->client, claim->ino, &n->scratch);
    reply->data = buf_bytes(&n->scratch);
}

/* ---- notices ---- */

static int compare_changes(const void *left, const void *right)
{
    const struct lock_change *a = left, *b = right;
    if (a->client != b->client)
        return a->client < b->client ? -1 : 1;
    if (a->shard != b->shard)
        return a->shard < b->shard ? -1 : 1;
    return (a->ino > b->ino) - (a->ino < b->ino);
}

/* A later entry of the run may have deleted the claim. Such a status has no revision by which a mount could order it,
 * so it is left out. */
static void put_status(const struct replica *r, const struct lock_change *change, struct buf *out)
{
    struct lock_status status;
    size_t before = out->len;
    kv_lock_status(r->kv, change->shard, change->client, change->ino, out);
    struct reader in = reader_of(bytes_from(buf_bytes(out), before));
    lock_status_read(&in, &status);
    range_set_release(&status.holdings);
    if (!status.token)
        out->len = before;
}

/* All changes are of one client and shard, and sorted. */
static void notify(struct node *n, struct replica *r, const struct lock_change *changes, unsigned count)
{
    uint64_t conn = conn_of(&r->notices, changes->client);
    if (!conn || out_is_full(&n->out, conn))
        return;
    buf_clear(&n->scratch);
    for (unsigned i = 0; i < count && n->scratch.len < NOTICE_BYTES_MAX; i++)
        if (i == 0 || compare_changes(&changes[i - 1], &changes[i]))
            put_status(r, &changes[i], &n->scratch);
    if (n->scratch.len)
        holdback_send(n, r, changes->shard, HELD_NOTICE, conn, 0,
                      &(struct msg){.kind = MSG_NOTICE, .notice.statuses = buf_bytes(&n->scratch)});
}

void notices_send(struct node *n, struct replica *r)
{
    struct notices *q = &r->notices;
    if (!q->n_changes)
        return;
    qsort(q->changes, q->n_changes, sizeof(*q->changes), compare_changes);
    for (unsigned from = 0, to = 0; from < q->n_changes; from = to) {
        while (to < q->n_changes && q->changes[to].client == q->changes[from].client &&
               q->changes[to].shard == q->changes[from].shard)
            to++;
        notify(n, r, &q->changes[from], to - from);
    }
    q->n_changes = 0;
}
