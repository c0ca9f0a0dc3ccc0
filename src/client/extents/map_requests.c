/* Requests maps from the local node, and keeps the permits that come with them.
 *
 * The requests are rate-limited, because a map is wasted on a file without extents, and on random reads of more data
 * than the cached maps cover. Each request adds to `map_debt`, each read reduces it, and at MAP_DEBT_MAX only the
 * permit is still renewed. The unit is *work*: what a small read costs the node. */
#include "client/engine.h"

#define MAPS_SHARE 8u /* Maps take at most an eighth of the cache's size. */
#define GAP_BYTES_MAX (32u << 10)
#define WORK_BYTES (64u << 10)
#define MAP_WORK 32
#define FUTILE_MAP_WORK 512
#define MAP_DEBT_MAX 4096
#define EXTENT_READ_PAYS 8 /* An extent read repays this many times the debt that a read at the node repays. */
#define USEFUL_MAP_BYTES (512u << 10)
#define REMAP_WORK 16 /* The reads' work between two maps of a window. Doubled after each map that adds little. */
#define REMAP_DOUBLINGS_MAX 8u
#define MAPS_IN_FLIGHT_MAX 8u
#define SEQUENTIAL_BYTES (1u << 20)
#define RENEWAL_OFFSET VALUE_BYTES_MAX /* No file has bytes there, so the reply is only a permit. */
#define REFUSED_US 1000000u            /* The pause in the requests after a refusal. */
#define FAILED_US 50000u               /* The pause after any other failure, such as that of a member that lags. */

void maps_fit(struct client *c)
{
    struct extent_reads *x = &c->extents;
    maps_evict(&x->maps, x->options.cache_bytes / MAPS_SHARE);
    if (c->cache)
        cache_reserve(c->cache, x->maps.bytes);
}

void extent_permit_end(struct client *c, struct group *g)
{
    g->permit.end_us = 0;
    maps_drop_group(&c->extents.maps, g->gid);
}

/* ---- requests ---- */

struct request *ask_local_node(struct client *c, const struct request *read, const struct kv_request *q)
{
    const struct client_request request = {.kind = CLIENT_KV, .kv = q, .deadline_us = c->now_us + LOCAL_QUEUED_US};
    struct request *r = request_new(c, &request);
    r->purpose = q->flags & KV_MAP && !q->length ? PURPOSE_MAP : PURPOSE_GAP;
    r->started = true;
    r->gid = read->gid;
    request_ready(c, r);
    request_wake_at(c, r, UINT64_MAX);
    return r;
}

/* Requests the map from `offset` on, of the same state of the file as the read. Returns the id of the request. */
static uint64_t request_map(struct client *c, const struct request *read, uint64_t offset)
{
    struct kv_request q = read->kv;
    q.flags |= KV_MAP;
    q.fence = BYTES_EMPTY;
    q.offset = offset;
    q.length = 0;
    c->extents.maps_in_flight++;
    return ask_local_node(c, read, &q)->id;
}

/* Requests a map for unmapped bytes, unless a rate limit forbids it. A window's first map begins at the window's start.
 * That map may cover only a part of the window, so later maps begin at the chunk that holds `offset`. */
static void map_missing_bytes(struct client *c, const struct mapped_read *read, uint64_t offset, int64_t work)
{
    struct extent_reads *x = &c->extents;
    if ((x->map_debt >= MAP_DEBT_MAX && !x->options.is_eager) || x->maps_in_flight >= MAPS_IN_FLIGHT_MAX)
        return;
    struct window *w = window_get(&x->maps, read->file, offset);
    w->requests.wait_work -= work;
    if (w->awaited || (w->requests.wait_work > 0 && !x->options.is_eager))
        return;
    offset -= offset % (w->requests.was_requested ? VALUE_CHUNK_BYTES : MAP_WINDOW_BYTES);
    w->requests.was_requested = true;
    x->map_debt += MAP_WORK;
    window_await(&x->maps, w, request_map(c, read->request, offset));
}

/* For a read that has a map: renews the permit in time, or requests the next window of a sequential reader. */
static void map_ahead(struct client *c, const struct mapped_read *read)
{
    const struct extent_reads *x = &c->extents;
    const struct mapped_file *f = read->file;
    uint64_t ahead = read->span.from + MAP_WINDOW_BYTES, size = MAX(read->request->kv.hints.file_bytes, f->attr.size);
    if (!x->maps_in_flight && c->now_us + EXTENT_PERMIT_US / 2 >= read->group->permit.end_us)
        request_map(c, read->request, RENEWAL_OFFSET);
    else if (read->has_plan && f->run_bytes >= SEQUENTIAL_BYTES && ahead < size &&
             !window_find(&x->maps, f->ino, ahead))
        map_missing_bytes(c, read, ahead, 0);
}

/* A short gap before a run of extents is the edge of a write, which another map would not fill. */
static bool is_short_gap(const struct maps *m, uint64_t ino, uint64_t offset)
{
    const struct kv_span ahead = {offset, offset + 4ul * GAP_BYTES_MAX};
    return maps_first_run(m, ino, ahead).from <= offset + GAP_BYTES_MAX;
}

void map_requests_consider(struct client *c, const struct mapped_read *read)
{
    struct extent_reads *x = &c->extents;
    struct mapped_file *f = read->file;
    const uint64_t bytes = read->span.to - read->span.from;
    const int64_t work = 1 + (int64_t)(bytes / WORK_BYTES);
    f->run_bytes = (read->span.from == f->read_end ? f->run_bytes : 0) + bytes;
    f->read_end = read->span.to;
    x->map_debt -= MIN(x->map_debt, read->by_extents ? EXTENT_READ_PAYS * work : work);
    if (c->now_us < MAX(read->group->permit.retry_us, read->group->local.paused_until_us))
        return;
    if (read->mapped_end < read->span.to && !is_short_gap(&x->maps, f->ino, read->mapped_end))
        map_missing_bytes(c, read, read->mapped_end, work);
    if (read->has_plan || read->is_mixed)
        map_ahead(c, read);
}

/* ---- replies ---- */

/* Adds the pieces to the window, and backs off if they add little. */
static void absorb_map(struct extent_reads *x, struct window *w, struct bytes pieces)
{
    uint64_t before = window_mapped_bytes(w);
    window_absorb(&x->maps, w, pieces);
    x->history.had_map = true;
    w->file->has_extents |= w->n_pieces > 0;
    x->history.had_pieces |= w->n_pieces > 0;
    bool is_futile = window_mapped_bytes(w) < before + USEFUL_MAP_BYTES;
    unsigned futile = is_futile ? MIN(w->requests.futile + 1, REMAP_DOUBLINGS_MAX) : 0;
    w->requests = (struct window_requests){.was_requested = true, .futile = futile, .wait_work = REMAP_WORK << futile};
    x->map_debt = MIN(x->map_debt + (is_futile ? FUTILE_MAP_WORK : 0), MAP_DEBT_MAX + FUTILE_MAP_WORK);
}

/* Updates the group's permit by the outcome of a request for a map, and takes the source from `data`. True: the pieces
 * that follow may be used.
 *
 * A member that refuses may be damaged, so all its maps are dropped. If the member only lags, the maps are kept. */
static bool update_permit(struct client *c, const struct request *r, enum rgkv_err err, struct reader *data)
{
    struct group *g = group_known(c, r->gid);
    const struct map_source source = map_source_take(data);
    if (!g || !c->extents.options.is_allowed || r->asked_us < g->permit.refused_us)
        return false;
    const bool is_served = !err && data->ok, is_refused = err == RGKV_NOT_LEADER;
    c->extents.history.map_failed = !is_served;
    if (is_refused || (is_served && g->permit.end_us && !map_source_eq(source, g->permit.source)))
        extent_permit_end(c, g);
    if (is_refused)
        g->permit.refused_us = c->now_us;
    if (!is_served) {
        g->permit.retry_us = c->now_us + (is_refused ? REFUSED_US : FAILED_US);
        return false;
    }
    g->permit.source = source;
    g->permit.end_us = MAX(g->permit.end_us, r->asked_us + EXTENT_PERMIT_US);
    return true;
}

void map_requests_ended(struct client *c, const struct request *r)
{
    struct extent_reads *x = &c->extents;
    const struct kv_reply *reply = r->answered ? &r->reply : NULL;
    struct reader data = reader_of(reply ? reply->data : BYTES_EMPTY);
    x->maps_in_flight--;
    x->large_read.is_unreported = true;
    const bool is_usable = update_permit(c, r, reply ? reply->err : RGKV_UNREACHABLE, &data) && reply;
    struct window *w = window_find(&x->maps, r->kv.ino, r->kv.offset);
    if (w && w->awaited != r->id) /* The window was dropped, and with it the record of the changes meanwhile. */
        w = NULL;
    if (w && is_usable && w->file->gid == r->gid) {
        if (!w->file->token && reply->attr.version == w->file->attr.version)
            w->file->attr = reply->attr;
        absorb_map(x, w, data.rest);
    } else if (w) {
        window_absorb(&x->maps, w, BYTES_EMPTY);
        w->requests.was_requested = w->n_pieces > 0;
    }
    maps_fit(c);
}
