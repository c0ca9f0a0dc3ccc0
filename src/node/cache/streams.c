#include "node/cache/streams.h"

#include "base/mutant.h"
#include "node/internal.h"

#define STAYS_LISTED_US 100000u /* After the end of a stream, because the client often begins another at once. */

uint64_t stream_term_us(bool kernel)
{
    if (MUTANT(short))
        return READ_LEASE_US / 4;
    return READ_LEASE_US + (kernel ? READ_LEASE_KERNEL_MARGIN_US : READ_LEASE_MARGIN_US);
}

/* ---- clients ---- */

static unsigned position_of(const struct streams *all, uint64_t client)
{
    unsigned low = 0, high = all->n;
    while (low < high) {
        unsigned middle = low + (high - low) / 2;
        if (all->clients[middle]->client < client)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

struct lease_client *streams_find(const struct streams *all, uint64_t client)
{
    unsigned at = position_of(all, client);
    return at < all->n && all->clients[at]->client == client ? all->clients[at] : NULL;
}

struct lease_client *streams_add(struct streams *all, uint64_t client)
{
    struct lease_client *c = streams_find(all, client);
    if (c)
        return c;
    unsigned at = position_of(all, client);
    c = mem_zalloc(sizeof(*c));
    c->client = client;
    all->clients = mem_realloc(all->clients, (all->n + 1) * sizeof(struct lease_client *));
    memmove(&all->clients[at + 1], &all->clients[at], (all->n++ - at) * sizeof(struct lease_client *));
    all->clients[at] = c;
    return c;
}

void streams_remove(struct streams *all, unsigned i)
{
    ASSERT(i < all->n && !all->clients[i]->stream.id);
    mem_free(all->clients[i]);
    memmove(&all->clients[i], &all->clients[i + 1], (--all->n - i) * sizeof(struct lease_client *));
}

void streams_wake_at(struct streams *all, uint64_t at_us) { all->deadline_us = MIN(all->deadline_us, at_us); }

/* ---- leases ---- */

struct lease_slot *streams_add_lease(struct replica *r, struct stream *s, uint32_t shard, uint64_t key)
{
    uint32_t before = s->leases.n;
    struct lease_slot *lease = lease_set_add(&s->leases, shard, key);
    if (!s->shards)
        s->shards = mem_zalloc(kv_nshards(r->kv) * sizeof(*s->shards));
    s->shards[shard].n_leases += s->leases.n - before;
    r->streams.n_leases += s->leases.n - before;
    return lease;
}

void streams_remove_lease(struct replica *r, struct stream *s, struct lease_slot *lease)
{
    s->shards[lease->shard].n_leases--;
    r->streams.n_leases--;
    lease_set_remove(&s->leases, lease);
}

static void remove_shard(struct replica *r, struct stream *s, uint32_t shard)
{
    r->streams.n_leases -= s->shards[shard].n_leases;
    s->shards[shard].n_leases = 0;
    lease_set_remove_shard(&s->leases, shard);
}

static void remove_all(struct replica *r, struct stream *s)
{
    r->streams.n_leases -= s->leases.n;
    lease_set_release(&s->leases);
    for (uint32_t shard = 0; s->shards && shard < kv_nshards(r->kv); shard++)
        s->shards[shard].n_leases = 0;
}

/* ---- recalls ---- */

static void append_recall(const struct node *n, struct replica *r, struct stream *s, const struct read_recall *recall)
{
    uint32_t shard = recall->kind == RECALL_ALL ? EVERY_SHARD : recall->shard;
    size_t before = s->encoded.len;
    read_recall_put(&s->encoded, recall);
    ARRAY_RESERVE_ONE(s->recalls, s->n_recalls, s->recalls_cap);
    s->recalls[s->n_recalls++] = (struct open_recall){
        .shard = shard,
        .bytes = (uint32_t)(s->encoded.len - before),
        .serial = holdback_open_recall(r, shard),
        .opened_us = n->now_us,
        .of_key = recall->kind == RECALL_KEY || recall->kind == RECALL_NAME,
    };
    r->streams.unsent = true;
}

bool streams_recall(struct node *n, struct replica *r, struct lease_client *c, const struct read_recall *recall)
{
    static const struct read_recall everything = {.kind = RECALL_ALL};
    struct stream *s = &c->stream;
    if (n->now_us >= s->lapses_us) {
        streams_end(n, r, c);
        return false;
    }
    if (s->n_recalls >= STREAM_RECALLS_MAX)
        recall = &everything;
    append_recall(n, r, s, recall);
    if (recall->kind == RECALL_SHARD)
        remove_shard(r, s, recall->shard);
    if (recall->kind == RECALL_ALL)
        remove_all(r, s);
    streams_wake_at(&r->streams, s->lapses_us);
    metrics_count_recall(n);
    return true;
}

static size_t bytes_up_to(const struct stream *s, uint64_t number)
{
    size_t bytes = 0;
    for (uint64_t i = 0; i < number - s->acked; i++)
        bytes += s->recalls[i].bytes;
    return bytes;
}

void streams_put_recalls(const struct replica *r, const struct stream *s, uint64_t after, struct buf *out)
{
    recalls_head_put(out, &(struct recalls_head){.gid = r->desc.gid, .stream = s->id, .first = after + 1});
    buf_put(out, bytes_from(buf_bytes(&s->encoded), bytes_up_to(s, after)));
}

void streams_send_recalls(struct node *n, struct replica *r)
{
    struct buf recalls = {0};
    for (unsigned i = 0; r->streams.unsent && i < r->streams.n; i++) {
        struct stream *s = &r->streams.clients[i]->stream;
        if (s->sent == stream_newest_recall(s))
            continue;
        buf_clear(&recalls);
        streams_put_recalls(r, s, s->sent, &recalls);
        node_reply(n, s->conn, 0, &(struct msg){.kind = MSG_RECALL, .recall.recalls = buf_bytes(&recalls)});
        s->sent = stream_newest_recall(s);
    }
    r->streams.unsent = false;
    buf_release(&recalls);
}

static void recalls_ended(struct node *n, struct replica *r)
{
    holdback_forget_recalls(r);
    for (unsigned i = 0; i < r->streams.n; i++) {
        const struct stream *s = &r->streams.clients[i]->stream;
        for (unsigned k = 0; k < s->n_recalls; k++)
            holdback_note_recall(r, s->recalls[k].shard, s->recalls[k].serial);
    }
    holdback_flush(n, r);
}

/* Recalls that end together have overlapped, so only the oldest counts. Those of whole shards do not count: a move or a
 * block has caused them, and a kernel needs a whole timeout for them. */
static void charge_oldest(const struct node *n, struct replica *r, const struct lease_client *c)
{
    if (c->stream.n_recalls && c->stream.recalls[0].of_key)
        slow_readers_charge(&r->streams.slow, c->client, c->stream.recalls[0].opened_us, n->now_us);
}

void streams_acknowledge(struct node *n, struct replica *r, struct lease_client *c, uint64_t number)
{
    struct stream *s = &c->stream;
    if (number <= s->acked || number > stream_newest_recall(s))
        return;
    charge_oldest(n, r, c);
    unsigned count = (unsigned)(number - s->acked);
    size_t bytes = bytes_up_to(s, number);
    s->encoded.len -= bytes;
    memmove(s->encoded.data, s->encoded.data + bytes, s->encoded.len);
    s->n_recalls -= count;
    memmove(s->recalls, s->recalls + count, s->n_recalls * sizeof(*s->recalls));
    s->acked = number;
    s->sent = MAX(s->sent, number);
    recalls_ended(n, r);
}

/* ---- the end ---- */

static void stream_release(struct stream *s)
{
    lease_set_release(&s->leases);
    mem_free(s->shards);
    mem_free(s->recalls);
    buf_release(&s->encoded);
    *s = (struct stream){0};
}

void streams_end(struct node *n, struct replica *r, struct lease_client *c)
{
    bool had_recalls = c->stream.n_recalls > 0;
    charge_oldest(n, r, c);
    if (c->stream.named)
        c->stays_listed_us = n->now_us + STAYS_LISTED_US;
    streams_wake_at(&r->streams, c->stays_listed_us);
    r->streams.n_leases -= c->stream.leases.n;
    stream_release(&c->stream);
    if (had_recalls)
        recalls_ended(n, r);
}

void streams_conn_closed(struct replica *r, uint64_t conn)
{
    for (unsigned i = 0; i < r->streams.n; i++)
        if (r->streams.clients[i]->stream.conn == conn)
            r->streams.clients[i]->stream.conn = 0;
}

void streams_step_down(struct node *n, struct replica *r)
{
    struct streams *all = &r->streams;
    for (unsigned i = 0; i < all->n; i++)
        if (all->clients[i]->stream.named)
            append_recall(n, r, &all->clients[i]->stream, &(struct read_recall){.kind = RECALL_ALL});
    streams_send_recalls(n, r);
    for (unsigned i = 0; i < all->n; i++) {
        stream_release(&all->clients[i]->stream);
        mem_free(all->clients[i]);
    }
    mem_free(all->clients);
    slow_readers_release(&all->slow);
    *all = (struct streams){0};
}
