#include "node/cache/lease_holders.h"

#include "base/mutant.h"
#include "node/internal.h"

static bool is_settled(const struct replica *r, const struct lease_client *c)
{
    return c->listing_index <= r->applied.index;
}

bool lease_holders_lists(const struct replica *r, const struct lease_client *c)
{
    const struct lease_holder *h = kv_lease_holder(r->kv, c->client);
    if (MUTANT(noflag) || MUTANT(flagsoon))
        return c->stream.named;
    return c->stream.named && is_settled(r, c) && h && h->kernel == c->stream.kernel;
}

/* ---- an earlier leader's clients ---- */

/* That leader has confirmed only renewals that arrived before this one's election. */
static void follow_takeover(struct node *n, struct replica *r)
{
    const struct lease_holder *h;
    bool waits = false;
    for (unsigned i = 0; (h = kv_lease_holder_at(r->kv, i)); i++) {
        struct lease_client *c = streams_add(&r->streams, h->client);
        if (c->has_named)
            continue;
        c->stays_listed_us = r->clock.mono_base_us + stream_term_us(h->kernel);
        if (n->now_us >= c->stays_listed_us)
            continue;
        streams_wake_at(&r->streams, c->stays_listed_us);
        waits = true;
    }
    holdback_set_taking_over(n, r, waits && !MUTANT(nohold));
}

void lease_holders_changed(struct node *n, struct replica *r)
{
    follow_takeover(n, r);
    streams_wake_at(&r->streams, n->now_us);
}

/* ---- the list ---- */

static void propose(struct node *n, struct replica *r, struct lease_client *c, bool listed)
{
    struct raft_status raft;
    struct kv_command command = {.kind = KV_LEASE_HOLDER,
                                 .time_us = replica_time_us(n, r),
                                 .holder = {c->client, c->stream.kernel},
                                 .listed = listed};
    raft_status(r->raft, &raft);
    if (replica_propose(n, r, kv_command_encode(&command), 0, 0))
        streams_wake_at(&r->streams, n->now_us + TICK_US);
    else
        c->listing_index = raft.last_index + 1;
}

/* False: the client's record is no longer needed. */
static bool follow_list(struct node *n, struct replica *r, struct lease_client *c)
{
    bool listed = kv_lease_holder(r->kv, c->client) != NULL;
    if (!is_settled(r, c))
        return true;
    if (c->stream.named && !(MUTANT(flagsoon) && c->listing_index)) {
        bool has_room = listed || !kv_lease_holder_at(r->kv, LEASE_HOLDERS_MAX - 1);
        if (has_room && (!lease_holders_lists(r, c) || (MUTANT(flagsoon) && !listed)))
            propose(n, r, c, true);
    } else if (listed && n->now_us < c->stays_listed_us) {
        streams_wake_at(&r->streams, c->stays_listed_us);
    } else if (listed) {
        propose(n, r, c, false);
    }
    return listed || c->stream.id;
}

/* ---- time ---- */

static void follow_time(struct node *n, struct replica *r, struct lease_client *c)
{
    const struct stream *s = &c->stream;
    uint64_t ends_us = s->n_recalls ? s->lapses_us : s->seen_us + STREAM_SILENCE_US;
    if (!s->id)
        return;
    if (n->now_us < ends_us) {
        streams_wake_at(&r->streams, ends_us);
        return;
    }
    metrics_count_lapsed_recalls(n, s->n_recalls);
    streams_end(n, r, c);
}

void lease_holders_tick(struct node *n, struct replica *r)
{
    struct streams *all = &r->streams;
    if (!all->n || n->now_us < all->deadline_us)
        return;
    all->deadline_us = UINT64_MAX;
    if (r->holdback.taking_over)
        follow_takeover(n, r);
    for (unsigned i = all->n; i-- > 0;) {
        follow_time(n, r, all->clients[i]);
        if (!follow_list(n, r, all->clients[i]))
            streams_remove(all, i);
    }
}

uint64_t lease_holders_deadline_us(const struct node *n, const struct replica *r)
{
    return r->streams.n ? r->streams.deadline_us : UINT64_MAX;
}
