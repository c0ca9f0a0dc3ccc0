#include "node/watch_polls.h"

#include "base/mutant.h"
#include "kv/watch/poll.h"
#include "kv/watch/protocol.h"
#include "node/internal.h"
#include "node/list_guard.h"

#define POLLS_MAX 262144u /* Of one replica. One connection has at most one for each shard. */
#define IDLE_TURN_US 100000u

struct held_poll {
    uint32_t shard;
    uint64_t after;       /* It advances over the events that do not pass the filter. */
    uint64_t deadline_us; /* Then it gets a reply, even an empty one. */
    uint64_t arrived_us;
    bool batches;
    uint64_t conn; /* 0: it has closed. */
    uint64_t request_id, client, within;
    struct prefetch_wait prefetch;
    struct buf filter;
};

/* ---- arrival ---- */

static struct watch_poll poll_of(const struct kv_request *q)
{
    struct watch_poll p;
    bool valid = watch_poll_parse(q->data, &p);
    ASSERT(valid);
    return p;
}

bool watch_poll_needs_round(const struct replica *r, const struct kv_request *q)
{
    struct kv_shard_status shard;
    kv_shard_status(r->kv, q->shard, &shard);
    return !(q->flags & KV_MAY_WAIT) || poll_of(q).after > shard.revision;
}

/* The client has usually cancelled the earlier poll. If it has not, BUSY makes it ask again. */
static struct held_poll *place_for(struct node *n, struct replica *r, uint64_t conn, uint32_t shard)
{
    struct watch_polls *w = &r->watch_polls;
    for (struct held_poll *h = w->held; h < w->held + w->n; h++)
        if (h->conn == conn && h->shard == shard) {
            serve_kv_refuse(n, r, conn, h->request_id, RGKV_BUSY);
            buf_release(&h->filter);
            return h;
        }
    if (w->n == POLLS_MAX)
        return NULL;
    ARRAY_RESERVE_ONE(w->held, w->n, w->cap);
    return &w->held[w->n++];
}

void watch_polls_hold(struct node *n, struct replica *r, uint64_t conn, uint64_t request_id, const struct kv_request *q)
{
    struct watch_poll p = poll_of(q);
    struct held_poll *h = place_for(n, r, conn, q->shard);
    if (!h) {
        serve_kv_refuse(n, r, conn, request_id, RGKV_BUSY);
        return;
    }
    *h = (struct held_poll){.shard = q->shard,
                            .after = p.after,
                            .deadline_us = n->now_us + (watch_poll_needs_round(r, q) ? 0 : WATCH_HOLD_US),
                            .arrived_us = n->now_us,
                            .batches = p.batches,
                            .conn = conn,
                            .request_id = request_id,
                            .client = q->client,
                            .within = q->within};
    buf_put(&h->filter, p.filter);
    r->watch_polls.deferred = true;
}

/* ---- the list of credentials is no file (list_guard.h) ---- */

static bool show_path(struct bytes *path, uint32_t nshards, struct buf *room)
{
    struct reader r = reader_of(*path);
    struct watch_step top;
    struct buf name = {0};
    if (!watch_step_next(&r, &top) || top.dir)
        return true;
    buf_put(&name, top.name);
    bool shown = list_guard_show_key(&name, nshards);
    buf_clear(room);
    watch_step_put(room, &(struct watch_step){.name = buf_bytes(&name)});
    buf_put(room, r.rest);
    *path = buf_bytes(room);
    buf_release(&name);
    return shown;
}

static void hide_list(struct buf *page, uint32_t nshards)
{
    if (!memmem(page->data, page->len, KEY_LIST_FILE, strlen(KEY_LIST_FILE)))
        return;
    struct buf shown = {0}, at = {0}, to = {0};
    struct reader r = reader_of(buf_bytes(page));
    buf_put(&shown, read_bytes(&r, WATCH_PAGE_HEAD_BYTES));
    for (struct watch_record e; watch_record_next(&r, &e);)
        if (show_path(&e.at, nshards, &at) && show_path(&e.to, nshards, &to))
            watch_record_put(&shown, &e);
    buf_release(page);
    *page = shown;
    buf_release(&at);
    buf_release(&to);
}

/* ---- replies ---- */

static enum rgkv_err read_events(struct node *n, struct replica *r, const struct kv_request *q,
                                 struct kv_reply *ret_reply, struct buf *misses)
{
    buf_clear(&n->scratch);
    return misses ? kv_read_now(r->kv, q, &n->scratch, ret_reply, misses) : kv_read(r->kv, q, &n->scratch, ret_reply);
}

/* The page is in n->scratch. PENDING: it waits for rows. */
static enum rgkv_err read_page(struct node *n, struct replica *r, struct held_poll *h, struct kv_reply *ret_reply)
{
    struct buf *data = &r->watch_polls.request_data;
    buf_clear(data);
    watch_poll_put(data, &(struct watch_poll){h->after, buf_bytes(&h->filter)});
    const struct kv_request q = {
        .op = KV_WATCH_POLL, .shard = h->shard, .client = h->client, .within = h->within, .data = buf_bytes(data)};
    return prefetch_read(n, r, read_events, &q, &h->prefetch, ret_reply);
}

/* Returns false if the page has nothing to tell, and the poll goes on waiting from the page's end. */
static bool complete_page(struct node *n, struct replica *r, struct held_poll *h)
{
    struct watch_page page;
    hide_list(&n->scratch, kv_nshards(r->kv));
    struct reader records = reader_of(buf_bytes(&n->scratch));
    watch_page_read(&records, &page);
    bool is_newest = !page.lost && kv_watch_is_quiet(r->kv, h->shard, page.position);
    if (is_newest && !records.rest.len && n->now_us < h->deadline_us) {
        h->after = page.position;
        h->prefetch = (struct prefetch_wait){0};
        return false;
    }
    page.prompt = is_newest && (h->batches || n->now_us - h->arrived_us < WATCH_BATCH_US / 2);
    page.renew = !page.lost && kv_watch_needs_renewal(r->kv, h->shard, replica_time_us(n, r));
    watch_page_write(n->scratch.data, &page);
    return true;
}

/* False: the poll stays. */
static bool reply_to(struct node *n, struct replica *r, struct held_poll *h)
{
    struct msg m; /* Only the reply is filled in, because views make the struct large. */
    m.kind = MSG_KV_REPLY;
    enum rgkv_err err = read_page(n, r, h, &m.kv_reply);
    if (err == RGKV_PENDING || (!err && !m.kv_reply.err && !complete_page(n, r, h)))
        return false;
    if (err) {
        node_event(n, "group %llu: a watch failed: %s", (unsigned long long)r->desc.gid, rgkv_err_sentence(err));
        m.kv_reply = (struct kv_reply){.err = err};
    }
    m.kv_reply.data = m.kv_reply.err ? BYTES_EMPTY : buf_bytes(&n->scratch);
    if (MUTANT(watch_before_recall))
        node_reply(n, h->conn, h->request_id, &m);
    else
        holdback_send(n, r, h->shard, HELD_READ, h->conn, h->request_id, &m);
    return true;
}

/* True if the poll still collects events. The node's deadline then covers the end of its batch. */
static bool awaits_batch(const struct node *n, struct watch_polls *w, const struct held_poll *h)
{
    uint64_t end_us = h->arrived_us + WATCH_BATCH_US;
    if (!h->batches || n->now_us >= MIN(end_us, h->deadline_us))
        return false;
    w->batch_end_us = w->batch_end_us ? MIN(w->batch_end_us, end_us) : end_us;
    return true;
}

static bool is_ready(const struct node *n, struct replica *r, const struct held_poll *h)
{
    if (awaits_batch(n, &r->watch_polls, h))
        return false;
    if (n->now_us < h->deadline_us && kv_watch_is_quiet(r->kv, h->shard, h->after))
        return false;
    return !h->prefetch.job && !out_is_full(&n->out, h->conn) && !holdback_is_full(&r->holdback, h->shard);
}

void watch_polls_serve(struct node *n, struct replica *r)
{
    struct watch_polls *w = &r->watch_polls;
    w->deferred = false;
    w->batch_end_us = 0;
    if (!w->n)
        return;
    bool serves = node_kv_leader(n, r->desc.gid) == r;
    for (unsigned i = 0; i < w->n;) {
        struct held_poll *h = &w->held[i];
        bool ready = serves && h->conn && is_ready(n, r, h), has_room = n->out.replied_bytes < TURN_BYTES_MAX;
        w->deferred |= ready && !has_room;
        if (serves && h->conn && !(ready && has_room && reply_to(n, r, h))) {
            i++;
            continue;
        }
        if (!serves)
            serve_kv_refuse(n, r->kv ? r : NULL, h->conn, h->request_id, RGKV_NOT_LEADER);
        buf_release(&h->filter);
        *h = w->held[--w->n];
    }
}

/* Any turn ends the polls that are due. A client allows for that delay. */
uint64_t watch_polls_deadline_us(const struct watch_polls *w, uint64_t now_us)
{
    if (w->batch_end_us)
        return w->batch_end_us;
    return w->n ? now_us + IDLE_TURN_US : UINT64_MAX;
}

void watch_polls_prefetched(struct watch_polls *w, uint64_t job)
{
    for (unsigned i = 0; i < w->n; i++)
        prefetch_wake(&w->held[i].prefetch, job);
}

void watch_polls_conn_closed(struct watch_polls *w, uint64_t conn)
{
    for (unsigned i = 0; i < w->n; i++)
        if (w->held[i].conn == conn)
            w->held[i].conn = 0;
}

void watch_polls_release(struct watch_polls *w)
{
    for (unsigned i = 0; i < w->n; i++)
        buf_release(&w->held[i].filter);
    mem_free(w->held);
    buf_release(&w->request_data);
}
