/* A mount that watches the root has a poll for each shard, and most of them wait. So a turn visits only the polls that
 * are awake: the new ones, those that batch or wait for a prefetch or for room, and those whose shard has changed. */
#include "node/watch/watch_polls.h"

#include <utlist.h>

#include "base/mutant.h"
#include "kv/watch/poll.h"
#include "kv/watch/protocol.h"
#include "node/core/list_guard.h"
#include "node/internal.h"

#define DEADLINE_GRID_US 100000u /* Deadlines are rounded up, so that polls end together. The client allows for that. */
/* A client that repeats a poll at another leader, or after an upgrade, begins at its old position. So it gets the new
 * one long before the history has lost that. */
#define SKIPPED_REVISIONS_MAX (WATCH_HISTORY_EVENTS / 64)

struct held_poll {
    struct pending pending; /* In the list of its shard. At its deadline it gets a reply, even an empty one. */
    uint32_t shard;
    uint64_t after; /* It advances over the events that do not pass the filter. */
    uint64_t asked; /* The first value of `after`. */
    uint64_t arrived_us;
    bool batches;
    uint64_t client, within;
    struct prefetch_wait prefetch;
    struct buf filter;
    struct held_poll *prev_awake, *next_awake; /* prev_awake is NULL while it sleeps. */
};

/* ---- the lists ---- */

static void poll_wake(struct watch_polls *w, struct held_poll *h)
{
    if (!h->prev_awake)
        DL_APPEND2(w->awake, h, prev_awake, next_awake);
}

static void poll_sleep(struct watch_polls *w, struct held_poll *h)
{
    if (h->prev_awake)
        DL_DELETE2(w->awake, h, prev_awake, next_awake);
    h->prev_awake = NULL;
}

static struct held_poll *held_of(struct pending *p) { return CONTAINER_OF(p, held_poll, pending); }

static void poll_release(struct replica *r, struct pending *p)
{
    poll_sleep(&r->watch_polls, held_of(p));
    r->watch_polls.n--;
    buf_release(&held_of(p)->filter);
}

/* The turn makes the reply, because it may need a prefetch, or room. */
static bool poll_due(struct node *n, struct replica *r, struct pending *p)
{
    bool serves = node_kv_leader(n, r->desc.gid) == r;
    if (serves)
        poll_wake(&r->watch_polls, held_of(p));
    else
        replica_refuse(n, r, p->conn, p->request_id, RGKV_NOT_LEADER);
    return !serves;
}

static const struct pending_kind poll_kind = {sizeof(struct held_poll), poll_due, poll_release};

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
    return !(q->flags & KV_MAY_WAIT) || !kv_watch_has_reached(r->kv, q->shard, poll_of(q).after);
}

/* The client has usually cancelled the earlier poll. If it has not, BUSY makes it ask again. */
void watch_polls_hold(struct node *n, struct replica *r, uint64_t conn, uint64_t request_id, const struct kv_request *q)
{
    struct watch_polls *w = &r->watch_polls;
    if (!w->of_shard) {
        w->nshards = kv_nshards(r->kv);
        w->of_shard = mem_zalloc(w->nshards * sizeof(*w->of_shard));
    }
    struct pending *earlier;
    LL_SEARCH_SCALAR(w->of_shard[q->shard].first, earlier, conn, conn);
    if (earlier) {
        replica_refuse(n, r, conn, earlier->request_id, RGKV_BUSY);
        pending_free(n, earlier);
    }
    struct watch_poll p = poll_of(q);
    struct held_poll *h = pending_add(n, r, &w->of_shard[q->shard], &poll_kind, conn, request_id);
    h->shard = q->shard;
    h->after = h->asked = p.after;
    h->arrived_us = n->now_us;
    h->batches = p.batches;
    h->client = q->client;
    h->within = q->within;
    buf_put(&h->filter, p.filter);
    uint64_t held_until_us = ((n->now_us + WATCH_HOLD_US) / DEADLINE_GRID_US + 1) * DEADLINE_GRID_US;
    pending_set_deadline(n, &h->pending, watch_poll_needs_round(r, q) ? n->now_us : held_until_us);
    w->n++;
    poll_wake(w, h);
    w->deferred = true;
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
    bool is_due = n->now_us >= h->pending.deadline_us || page.position - h->asked >= SKIPPED_REVISIONS_MAX;
    if (is_newest && !records.rest.len && !is_due) {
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
        node_reply(n, h->pending.conn, h->pending.request_id, &m);
    else
        holdback_send(n, r, h->shard, HELD_READ, h->pending.conn, h->pending.request_id, &m);
    return true;
}

/* True if the poll still collects events. The node's deadline then covers the end of its batch. */
static bool awaits_batch(const struct node *n, struct watch_polls *w, const struct held_poll *h)
{
    uint64_t end_us = h->arrived_us + WATCH_BATCH_US;
    if (!h->batches || n->now_us >= MIN(end_us, h->pending.deadline_us))
        return false;
    w->batch_end_us = MIN(w->batch_end_us, end_us);
    return true;
}

static void serve_awake(struct node *n, struct replica *r, struct held_poll *h)
{
    struct watch_polls *w = &r->watch_polls;
    if (awaits_batch(n, w, h))
        return;
    if (n->now_us < h->pending.deadline_us && kv_watch_is_quiet(r->kv, h->shard, h->after)) {
        poll_sleep(w, h);
        return;
    }
    if (h->prefetch.job || out_is_full(&n->out, h->pending.conn) || holdback_is_full(&r->holdback, h->shard))
        return;
    if (n->out.replied_bytes >= TURN_BYTES_MAX)
        w->deferred = true;
    else if (reply_to(n, r, h))
        pending_free(n, &h->pending);
}

/* ---- the turn ---- */

static void wake_changed(struct replica *r)
{
    struct watch_polls *w = &r->watch_polls;
    w->applied_index = r->applied.index;
    for (uint32_t shard = 0; shard < w->nshards; shard++) {
        struct pending *p = w->of_shard[shard].first;
        while (p && held_of(p)->prev_awake)
            p = p->next;
        if (!p || kv_watch_is_quiet(r->kv, shard, held_of(p)->after))
            continue; /* All sleeping polls of a shard have had the same events. */
        for (; p; p = p->next)
            poll_wake(w, held_of(p));
    }
}

void watch_polls_serve(struct node *n, struct replica *r)
{
    struct watch_polls *w = &r->watch_polls;
    w->deferred = false;
    w->batch_end_us = UINT64_MAX;
    if (w->n && node_kv_leader(n, r->desc.gid) != r)
        for (uint32_t shard = 0; shard < w->nshards; shard++)
            pending_try_all(n, &w->of_shard[shard]);
    if (!w->n)
        return;
    if (w->applied_index != r->applied.index)
        wake_changed(r);
    for (struct held_poll *h = w->awake, *next; h; h = next) {
        next = h->next_awake;
        serve_awake(n, r, h);
    }
}

uint64_t watch_polls_deadline_us(const struct node *n, const struct replica *r)
{
    return r->watch_polls.n ? MAX(r->watch_polls.batch_end_us, n->now_us) : UINT64_MAX;
}

void watch_polls_prefetched(struct watch_polls *w, uint64_t job)
{
    for (struct held_poll *h = w->awake; h; h = h->next_awake)
        prefetch_wake(&h->prefetch, job);
}

void watch_polls_release(struct replica *r)
{
    mem_free(r->watch_polls.of_shard);
    buf_release(&r->watch_polls.request_data);
}
