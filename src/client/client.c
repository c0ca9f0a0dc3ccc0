/* The calls of client.h: inputs come in and change state, effects are handed out one by one, in the order connect,
 * done, notice, send. A copy of a request is made into a message only when it is handed out, so no message is ever stale. */
#include "client/engine.h"

#include <stdio.h>

static void client_advance(struct client *c, uint64_t now_us)
{
    request_free(c->handed);
    c->handed = NULL;
    c->now_us = MAX(c->now_us, now_us);
}

struct client *client_new(const struct client_options *o)
{
    ASSERT(o->client && o->n_controllers <= MEMBERS_MAX);
    struct client *c = mem_zalloc(sizeof(*c));
    c->client = o->client;
    c->now_us = o->now_us;
    prng_init(&c->prng, o->seed);
    c->n_hints = o->n_controllers;
    for (unsigned i = 0; i < o->n_controllers; i++)
        snprintf(c->hints[i], ADDR_BYTES_MAX, "%s", o->controllers[i]);
    c->admin.window = 1; /* the controller keeps one result per client */
    c->admin.next_seq = 1;
    view_poll_start(c);
    return c;
}

static void requests_free(struct client *c)
{
    struct request *r, *next;
    HASH_ITER(hh, c->requests, r, next)
    {
        HASH_DELETE(hh, c->requests, r);
        request_free(r);
    }
    DL_FOREACH_SAFE(c->done, r, next)
        request_free(r);
    request_free(c->handed);
}

static void placement_free(struct client *c)
{
    if (!c->has_view)
        return;
    for (uint32_t i = 0; i < c->view.nshards; i++)
        mem_free(c->sessions[i]);
    mem_free(c->sessions);
    names_free(c);
    ctrl_view_release(&c->view);
}

static void routes_free(struct client *c)
{
    struct group *g, *next_group;
    HASH_ITER(hh, c->groups, g, next_group)
        group_free(c, g);
    struct link *l, *next_link;
    HASH_ITER(hh, c->links, l, next_link)
    {
        HASH_DEL(c->links, l);
        mem_free(l);
    }
}

void client_free(struct client *c)
{
    if (!c)
        return;
    /* Clearing a timer touches other timers, so no timer's owner may be freed before the last one is cleared. */
    holds_free(c);
    routes_free(c);
    placement_free(c);
    requests_free(c);
    timers_release(&c->timers);
    cache_free(c->cache);
    extent_reads_release(&c->extents);
    buf_release(&c->lease);
    buf_release(&c->fence);
    buf_release(&c->notices);
    mem_free(c->link_effects);
    mem_free(c);
}

/* ---- inputs ---- */

/* Returns false for a request that has no deadline. */
static bool shorten_deadline(struct client *c, struct request *r, uint64_t wake_us)
{
    if (r->purpose != PURPOSE_CALLER || r->deadline_us == UINT64_MAX)
        return false;
    r->deadline_us = MIN(r->deadline_us, c->now_us + CLIENT_LOCKED_OUT_US);
    request_wake_at(c, r, wake_us);
    return true;
}

bool client_is_locked_out(const struct client *c) { return c->locked_out; }

void client_lock_out(struct client *c, bool locked_out)
{
    bool begins = locked_out && !c->locked_out;
    c->locked_out = locked_out;
    if (begins && c->cache)
        cache_streams_abandon(c->cache);
    for (struct request *r = c->requests; begins && r; r = r->hh.next)
        shorten_deadline(c, r, r->wake_us);
}

/* Lets a listing wait briefly until the group's lease stream has begun. Without leases, `ls -l` on a mount that was
 * idle would need a round trip for each name. */
static void await_stream(struct client *c, struct request *r)
{
    const struct ctrl_shard *s = r->state == REQUEST_READY ? route_shard(c, r->kv.shard) : NULL;
    if (!s || !s->holder || !cache_stream_is_starting(c->cache, s->holder, c->now_us))
        return;
    request_move(c, r, REQUEST_WAITING, &c->listings);
    request_wake_at(c, r, r->asked_us + CLIENT_STREAM_WAIT_US);
}

/* Sends the waiting listings whose stream has begun. */
static void resume_listings(struct client *c)
{
    struct request *last = c->listings ? c->listings->prev : NULL;
    for (struct request *r = NULL; r != last;) {
        request_ready(c, r = c->listings);
        await_stream(c, r);
    }
}

uint64_t client_submit(struct client *c, const struct client_request *q, uint64_t now_us)
{
    client_advance(c, now_us);
    struct request *r = request_new(c, q);
    uint64_t id = r->id;
    if (!request_is_watch_poll(r)) { /* A poll waits by design, so it would look like a slow request. */
        c->stats.submitted++;
        c->stats.inflight++;
    }
    if (c->locked_out && shorten_deadline(c, r, UINT64_MAX))
        return id;
    if (q->kind == CLIENT_KV && c->cache && c->has_view) {
        if (outcome_from_cache(c, r))
            return id;
        cache_begin(c->cache, &r->kv, &r->cache);
    }
    const bool may_be_local = q->kind == CLIENT_KV && r->kv.op == KV_GET && !r->kv.hints.is_held;
    if (may_be_local)
        local_reads_name_version(c, r);
    request_wake_at(c, r, UINT64_MAX);
    view_start(c, r);
    if (may_be_local)
        extent_reads_route(c, r);
    if (r->cache.reads && r->cache.began && r->kv.op == KV_LIST)
        await_stream(c, r);
    return id;
}

void client_cancel(struct client *c, uint64_t id, uint64_t now_us)
{
    client_advance(c, now_us);
    struct request *r;
    HASH_FIND(hh, c->requests, &id, sizeof(id), r);
    if (r && r->purpose == PURPOSE_CALLER)
        outcome_cancel(c, r);
}

static void timer_fired(struct client *c, struct timer *t)
{
    timer_clear(&c->timers, t);
    switch ((enum timer_owner)t->owner) {
    case TIMER_REQUEST:
        retry_timer(c, CONTAINER_OF(t, request, timer));
        break;
    case TIMER_GROUP:
        group_connect_late(c, CONTAINER_OF(t, group, connect));
        break;
    case TIMER_LINK:
        link_idle(c, CONTAINER_OF(t, link, idle));
        break;
    case TIMER_HOLDS:
        holds_timer(c, t);
        break;
    }
}

/* Each timer that fires is cleared or set to a later time: this ends. */
static void client_tick(struct client *c)
{
    for (struct timer *t; (t = timers_first(&c->timers)) && t->due_us <= c->now_us;)
        timer_fired(c, t);
}

static void client_received(struct client *c, const struct client_input *i)
{
    struct link *l = link_find(c, i->addr);
    if (i->message->kind == MSG_NOTICE && c->cluster && i->message->cluster == c->cluster)
        buf_put(&c->notices, i->message->notice.statuses);
    if (i->message->kind == MSG_RECALL && c->cache && i->message->cluster == c->cluster)
        cache_take_recalls(c->cache, i->message->recall.recalls);
    if (l)
        retry_received(c, l, i->message);
}

void client_step(struct client *c, const struct client_input *i)
{
    client_advance(c, i->now_us);
    switch (i->kind) {
    case CLIENT_TICK:
        break;
    case CLIENT_LINK_UP:
        link_up(c, i->addr, i->local);
        break;
    case CLIENT_LINK_DOWN:
        link_down(c, i->addr);
        break;
    case CLIENT_RECEIVED:
        client_received(c, i);
        break;
    }
    client_tick(c);
}

uint64_t client_deadline_us(const struct client *c)
{
    const struct timer *t = timers_first(&c->timers);
    return MIN(t ? t->due_us : UINT64_MAX, c->cache ? MAX(cache_deadline_us(c->cache), c->now_us) : UINT64_MAX);
}

/* ---- effects ---- */

static bool next_link(struct client *c, struct client_effect *ret_e)
{
    if (c->link_effects_given == c->n_link_effects) {
        c->link_effects_given = c->n_link_effects = 0;
        return false;
    }
    const struct link_effect *l = &c->link_effects[c->link_effects_given++];
    *ret_e = (struct client_effect){.kind = l->kind, .addr = l->addr, .why = ""};
    return true;
}

static bool next_done(struct client *c, struct client_effect *ret_e)
{
    struct request *r;
    while ((r = c->done) && r->purpose != PURPOSE_CALLER) {
        DL_DELETE(c->done, r);
        if (request_serves_extents(r))
            extent_reads_take_reply(c, r);
        request_free(r);
    }
    if (!r)
        return false;
    DL_DELETE(c->done, r);
    c->handed = r;
    *ret_e = (struct client_effect){.kind = CLIENT_DONE, .id = r->id, .tag = r->tag, .err = r->err, .cached = r->cached, .op = r->kv.op, .shard = r->kv.shard};
    ret_e->waited_for_space = r->space_deadline_us != 0;
    ret_e->request = &r->kv;
    ret_e->why = r->why ? r->why : rgkv_err_sentence(r->err);
    ret_e->text = r->kind == CLIENT_READ ? bytes_of(r->data, r->data_len) : BYTES_EMPTY;
    ret_e->reply = r->answered && r->kind == CLIENT_KV ? &r->reply : NULL;
    ret_e->reply_memory = &r->data;
    ret_e->result = r->answered && r->kind == CLIENT_ADMIN ? &r->result : NULL;
    ret_e->view = r->answered && r->kind == CLIENT_VIEW ? &c->view : NULL;
    return true;
}

/* Copies the data if the engine does not own it, as in an effect that another module has constructed. */
uint8_t *client_take_reply_data(const struct client_effect *done)
{
    const struct bytes data = done->reply->data;
    if (!done->reply_memory || *done->reply_memory != data.data)
        return memcpy(mem_alloc(data.len), data.data, data.len);
    uint8_t *taken = *done->reply_memory;
    *done->reply_memory = NULL;
    return taken;
}

/* The bytes stay where they are until the next input. */
static bool next_notice(struct client *c, struct client_effect *ret_e)
{
    if (!c->notices.len)
        return false;
    *ret_e = (struct client_effect){.kind = CLIENT_NOTICE, .statuses = buf_bytes(&c->notices), .why = ""};
    buf_clear(&c->notices);
    return true;
}

static bool next_recall(struct client *c, struct client_effect *ret_e)
{
    *ret_e = (struct client_effect){.kind = CLIENT_RECALL, .why = ""};
    return c->cache && cache_next_recall(c->cache, &ret_e->id, &ret_e->recalls);
}

static bool start_renewal(struct client *c)
{
    struct buf data = {0};
    struct kv_request q;
    if (!c->cache || !cache_next_renewal(c->cache, &c->view, c->now_us, &data, &q))
        return false;
    struct request *r = request_new(c, &(struct client_request){.kind = CLIENT_KV, .kv = &q, .deadline_us = c->now_us + CLIENT_CACHE_RENEW_US});
    buf_release(&data);
    r->purpose = PURPOSE_RENEWAL;
    request_wake_at(c, r, UINT64_MAX);
    view_start(c, r);
    return true;
}

static bool start_hold_notice(struct client *c)
{
    struct request *r = holds_next_notice(c);
    if (r)
        view_start(c, r);
    return r;
}

bool client_next(struct client *c, struct client_effect *ret_e)
{
    client_advance(c, c->now_us);
    resume_listings(c);
    for (;;) {
        if (next_link(c, ret_e) || next_done(c, ret_e) || next_notice(c, ret_e) || next_recall(c, ret_e))
            return true;
        if (extent_reads_next(c, ret_e))
            return true;
        if (start_renewal(c) || start_hold_notice(c))
            continue;
        if (!c->ready)
            return next_recall(c, ret_e);
        if (retry_send(c, c->ready, ret_e))
            return true;
    }
}

/* ---- the cache (cache/caching.h) ---- */

void client_set_hints(struct client *c, const char addrs[][ADDR_BYTES_MAX], unsigned n, uint64_t now_us)
{
    ASSERT(n <= MEMBERS_MAX);
    client_advance(c, now_us);
    c->n_hints = n;
    memcpy(c->hints, addrs, n * sizeof(*addrs));
    groups_update(c);
}

void client_cache_set(struct client *c, const struct cache_options *o, uint64_t now_us)
{
    client_advance(c, now_us);
    if (!c->cache && o->bytes_max)
        c->cache = cache_new();
    if (c->cache)
        cache_configure(c->cache, o);
    maps_fit(c);
}

void client_cache_recalled(struct client *c, uint64_t id, uint64_t now_us)
{
    client_advance(c, now_us);
    cache_recalled(c->cache, id);
}

bool client_cache_is_idle(const struct client *c) { return !c->cache || cache_is_idle(c->cache); }
void client_cache_stats(const struct client *c, struct cache_stats *ret_s) { *ret_s = c->cache ? cache_stats(c->cache) : (struct cache_stats){0}; }

uint64_t client_attr_leased_until_us(const struct client *c, uint64_t ino, uint64_t version)
{
    return c->cache ? cache_attr_until_us(c->cache, ino, version) : 0;
}

uint64_t client_name_leased_until_us(const struct client *c, uint64_t dir, struct bytes name, uint64_t ino)
{
    return c->cache ? cache_name_until_us(c->cache, dir, name, ino) : 0;
}

bool client_take_lease_losses(struct client *c, uint64_t now_us, const uint64_t **ret_inos, unsigned *ret_n)
{
    *ret_n = 0;
    return !c->cache || cache_take_losses(c->cache, now_us, ret_inos, ret_n);
}

/* ---- what is known ---- */

uint64_t client_id(const struct client *c) { return c->client; }
const struct ctrl_view *client_view(const struct client *c) { return c->has_view ? &c->view : NULL; }
bool client_is_below_floor(const struct client *c) { return c->is_below_floor; }

uint32_t client_key_shard(const struct client *c, struct bytes key)
{
    ASSERT(c->has_view);
    return names_shard(c, key);
}

uint64_t client_shard_time_us(const struct client *c, uint32_t shard)
{
    ASSERT(c->has_view && shard < c->view.nshards);
    return c->sessions[shard] ? c->sessions[shard]->time_us : 0;
}

static bool group_is_reached(const struct client *c, const struct group *g) { return group_is_heard(c, g, CLIENT_REACHED_US); }

const char *client_unreached_leader(const struct client *c)
{
    const struct group *g = group_known(c, 0);
    bool lasts = g && g->named.addr[0] && g->named.last_us - g->named.first_us >= CLIENT_NAMED_US;
    return lasts && c->now_us - g->named.last_us < CLIENT_REACHED_US ? g->named.addr : NULL;
}

void client_stats(const struct client *c, struct client_stats *ret_s)
{
    *ret_s = c->stats;
    ret_s->controller_reached = group_is_reached(c, group_known(c, 0));
}

enum client_group_health client_group_health(const struct client *c, uint64_t gid)
{
    const struct group *g = group_known(c, gid);
    if (group_is_reached(c, g))
        return CLIENT_GROUP_OK;
    bool tried_long = g && g->asked_us && c->now_us - g->asked_us >= CLIENT_REACHED_US;
    return tried_long ? CLIENT_GROUP_DOWN : CLIENT_GROUP_UNKNOWN;
}
