#include "node/cache/cache_renew.h"

#include "base/mutant.h"
#include "node/cache/lease_holders.h"
#include "node/internal.h"

static struct stream_renewal renewal_of(const struct kv_request *q)
{
    struct stream_renewal renewal;
    bool checked = stream_renewal_parse(q->data, &renewal);
    ASSERT(checked);
    return renewal;
}

static void make_reply(struct node *n, const struct replica *r, enum stream_verdict verdict, const struct stream *s,
                       struct kv_reply *ret_reply)
{
    static const struct stream none;
    s = s ? s : &none;
    buf_clear(&n->scratch);
    buf_put_u8(&n->scratch, (uint8_t)verdict);
    streams_put_recalls(r, s, s->acked, &n->scratch);
    *ret_reply = (struct kv_reply){.data = buf_bytes(&n->scratch)};
}

/* The client's stream, which is created if needed. NULL: there are too many. */
static struct stream *offer(struct node *n, struct replica *r, uint64_t client)
{
    if (r->streams.n >= LEASE_HOLDERS_MAX && !streams_find(&r->streams, client))
        return NULL;
    struct stream *s = &streams_add(&r->streams, client)->stream;
    if (!s->id) {
        *s = (struct stream){.id = prng_next(&n->prng) | 1, .seen_us = n->now_us};
        streams_wake_at(&r->streams, n->now_us + STREAM_SILENCE_US);
    }
    return s;
}

/* NULL: the renewal names another stream. */
static struct lease_client *named_client(const struct replica *r, uint64_t client, const struct stream_renewal *renewal)
{
    struct lease_client *c = renewal->gid == r->desc.gid ? streams_find(&r->streams, client) : NULL;
    return c && c->stream.id && c->stream.id == renewal->stream ? c : NULL;
}

static bool changes_kernel_flag(const struct stream *s, const struct stream_renewal *renewal)
{
    return s->named && s->kernel != ((renewal->flags & STREAM_KERNEL) != 0);
}

static void take_naming(struct node *n, struct replica *r, struct lease_client *c, bool kernel)
{
    c->stream.named = c->has_named = true;
    c->stream.kernel = kernel;
    lease_holders_changed(n, r);
    lease_holders_tick(n, r);
}

bool cache_renew_arrived(struct node *n, struct replica *r, uint64_t conn, const struct kv_request *q,
                         struct kv_reply *ret_reply)
{
    struct stream_renewal renewal = renewal_of(q);
    struct lease_client *c = named_client(r, q->client, &renewal);
    if (c && renewal.flags & STREAM_ABANDON) {
        c->has_named = true; /* It has no leases of earlier leaders either. */
        streams_end(n, r, c);
        lease_holders_changed(n, r);
        return false;
    }
    if (!c || changes_kernel_flag(&c->stream, &renewal))
        return false;
    struct stream *s = &c->stream;
    s->conn = conn;
    s->seen_us = n->now_us;
    if (!s->named)
        take_naming(n, r, c, renewal.flags & STREAM_KERNEL);
    streams_acknowledge(n, r, c, renewal.acked);
    if (MUTANT(extend))
        s->lapses_us = n->now_us + stream_term_us(s->kernel);
    if (s->n_recalls || (MUTANT(cache_noround) && lease_holders_lists(r, c)))
        return cache_renew_serve(n, r, q, n->now_us, ret_reply);
    return false;
}

bool cache_renew_serve(struct node *n, struct replica *r, const struct kv_request *q, uint64_t arrived_us,
                       struct kv_reply *ret_reply)
{
    struct stream_renewal renewal = renewal_of(q);
    struct lease_client *c = named_client(r, q->client, &renewal);
    if (renewal.flags & STREAM_ABANDON || renewal.gid != r->desc.gid ||
        (c && changes_kernel_flag(&c->stream, &renewal))) {
        make_reply(n, r, STREAM_NONE, NULL, ret_reply);
        return true;
    }
    if (!c) {
        const struct stream *offered = offer(n, r, q->client);
        make_reply(n, r, offered ? STREAM_UNCONFIRMED : STREAM_NONE, offered, ret_reply);
        return true;
    }
    struct stream *s = &c->stream;
    bool listed = lease_holders_lists(r, c);
    if (!listed && !s->n_recalls && n->now_us < arrived_us + READ_LEASE_US)
        return false;
    bool confirmed = listed && !s->n_recalls;
    if (confirmed)
        s->lapses_us = MAX(s->lapses_us, arrived_us + stream_term_us(s->kernel));
    make_reply(n, r, confirmed ? STREAM_CONFIRMED : STREAM_UNCONFIRMED, s, ret_reply);
    return true;
}
