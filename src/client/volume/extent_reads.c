/* Map requests are rate-limited, because a map is wasted on a file without extents, and on random reads of more data
 * than the cached maps cover. Each request adds to `map_debt`, each read reduces it, and at MAP_DEBT_MAX only the
 * permit is still renewed. The unit is *work*: what a small read costs the node. */
#include "client/volume/extent_reads.h"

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
#define REFUSED_US 1000000u
#define UNPERMITTED_US 10000000u /* Maps are dropped this long after the permit ends, in case of a missed refusal. */
#define SILENCE_US 10000u

struct extent_read {
    enum { READ_PLANNED, READ_RUNNING, READ_LATE, READ_DOUBTED } state; /* LATE: timed out. DOUBTED: failed. */
    uint64_t load, began_us, timeout_us;
    struct extent_plan plan;
};

static void end_permit(struct extent_reads *x, struct memory *m)
{
    x->permit_end_us = 0;
    maps_evict(m, 0);
}

void extent_reads_allow(struct extent_reads *x, struct memory *m, bool allowed)
{
    x->is_allowed = allowed;
    x->history = (struct extent_history){0};
    x->reason_is_due |= allowed;
    end_permit(x, m);
}

void extent_reads_release(struct extent_reads *x)
{
    for (unsigned slot = 0; slot < EXTENT_READS_MAX; slot++)
        mem_free(x->reads[slot]);
}

/* ---- when a map is requested ---- */

/* A window's first map may have ended early, so later ones begin at the missing bytes. */
static uint64_t map_for_miss(struct extent_reads *x, struct memory *m, struct file *f, uint64_t offset, int64_t work)
{
    if ((x->map_debt >= MAP_DEBT_MAX && !x->is_eager) || x->maps_in_flight == MAPS_IN_FLIGHT_MAX)
        return NO_MAP;
    struct window_requests *r = &window_get(m, f, offset)->requests;
    r->wait_work -= work;
    if (r->is_in_flight || (r->wait_work > 0 && !x->is_eager))
        return NO_MAP;
    offset -= offset % (r->was_requested ? VALUE_CHUNK_BYTES : MAP_WINDOW_BYTES);
    r->was_requested = r->is_in_flight = true;
    x->map_debt += MAP_WORK;
    return offset;
}

static uint64_t map_for_hit(struct extent_reads *x, struct memory *m, const struct block *b, uint64_t now_us)
{
    struct file *f = b->file;
    uint64_t ahead = b->span.from + MAP_WINDOW_BYTES;
    if (!x->maps_in_flight && now_us + EXTENT_PERMIT_US / 2 >= x->permit_end_us)
        return RENEWAL_OFFSET;
    if (f->contents.run_bytes < SEQUENTIAL_BYTES || ahead >= f->contents.settled_size || window_find(m, f, ahead))
        return NO_MAP;
    return map_for_miss(x, m, f, ahead, 0);
}

/* A short gap before a run of extents is the edge of a write, which another map would not fill. */
static bool is_short_gap(const struct memory *m, struct file *f, uint64_t offset)
{
    const struct kv_span ahead = {offset, offset + 4ul * GAP_BYTES_MAX};
    return maps_first_run(m, f, ahead).from <= offset + GAP_BYTES_MAX;
}

static void absorb_map(struct extent_reads *x, struct memory *m, struct window *w, struct bytes pieces)
{
    uint64_t before = window_mapped_bytes(w);
    window_absorb(m, w, pieces);
    x->history.had_map = true;
    x->history.had_pieces |= window_mapped_bytes(w) > 0;
    bool is_futile = window_mapped_bytes(w) < before + USEFUL_MAP_BYTES;
    unsigned futile = is_futile ? MIN(w->requests.futile + 1, REMAP_DOUBLINGS_MAX) : 0;
    w->requests = (struct window_requests){.was_requested = true, .futile = futile, .wait_work = REMAP_WORK << futile};
    x->map_debt = MIN(x->map_debt + (is_futile ? FUTILE_MAP_WORK : 0), MAP_DEBT_MAX + FUTILE_MAP_WORK);
}

void extent_reads_mapped(struct extent_reads *x, struct memory *m, const struct map_reply *reply, uint64_t now_us)
{
    struct reader r = reader_of(reply->data);
    const struct map_source source = map_source_take(&r);
    x->maps_in_flight--;
    if (!x->is_allowed || reply->requested_us < x->refused_until_us)
        return;
    x->history.map_refused = !r.ok;
    x->reason_is_due = true;
    if (!r.ok || !map_source_eq(source, x->source))
        end_permit(x, m);
    if (!r.ok) {
        x->refused_until_us = now_us + REFUSED_US;
        return;
    }
    x->source = source;
    x->permit_end_us = MAX(x->permit_end_us, reply->requested_us + EXTENT_PERMIT_US);
    if (reply->offset != RENEWAL_OFFSET)
        absorb_map(x, m, window_get(m, reply->file, reply->offset), r.rest);
}

/* ---- which way a block takes ---- */

/* The lowest free slot has the warmest thread and buffer. */
static void read_add(struct extent_reads *x, const struct block *b, const struct extent_plan *plan, uint64_t now_us)
{
    unsigned slot = 0;
    while (x->reads[slot])
        slot++;
    uint64_t timeout_us = SILENCE_US + (b->span.to - b->span.from) / LOCAL_BYTES_PER_US;
    x->reads[slot] = mem_alloc(sizeof *x->reads[slot]);
    *x->reads[slot] = (struct extent_read){READ_PLANNED, b->load, now_us, timeout_us, *plan};
    x->n_reads++;
}

struct block_route extent_reads_route(struct extent_reads *x, struct memory *m, const struct block *b, uint64_t now_us)
{
    struct block_route route = {.map_offset = NO_MAP};
    bool is_small = b->file->contents.settled_size <= EXTENT_SMALL_FILE_BYTES || m->limit_bytes < EXTENT_CACHE_SIZE_MIN;
    if (!x->is_allowed || (is_small && !x->is_eager) || now_us < MAX(x->refused_until_us, x->record.paused_until_us))
        return route;
    if (x->permit_end_us && now_us >= x->permit_end_us + UNPERMITTED_US)
        end_permit(x, m);
    struct extent_plan plan = {.source = x->source};
    uint64_t end = maps_plan(m, b->file, b->span, &plan);
    int64_t work = 1 + (int64_t)((b->span.to - b->span.from) / WORK_BYTES);
    route.by_extents = end == b->span.to && now_us < x->permit_end_us && x->n_reads < EXTENT_READS_MAX;
    if (route.by_extents)
        read_add(x, b, &plan, now_us);
    x->map_debt -= MIN(x->map_debt, route.by_extents ? EXTENT_READ_PAYS * work : work);
    bool has_map = end == b->span.to || is_short_gap(m, b->file, end);
    route.map_offset = has_map ? map_for_hit(x, m, b, now_us) : map_for_miss(x, m, b->file, end, work);
    x->maps_in_flight += route.map_offset != NO_MAP;
    return route;
}

/* ---- reads in flight ---- */

static void read_free(struct extent_reads *x, unsigned slot)
{
    mem_free(x->reads[slot]);
    x->reads[slot] = NULL;
    x->n_reads--;
}

const struct extent_plan *extent_reads_next(struct extent_reads *x, unsigned *ret_slot)
{
    for (unsigned slot = 0; x->n_reads && slot < EXTENT_READS_MAX; slot++) {
        struct extent_read *r = x->reads[slot];
        if (r && r->state == READ_PLANNED) {
            r->state = READ_RUNNING;
            *ret_slot = slot;
            return &r->plan;
        }
    }
    return NULL;
}

/* A disk that ends reads is working through its queue, so the timeout counts from its last read. */
static uint64_t fallback_us(const struct extent_reads *x, const struct extent_read *r)
{
    if (r && r->state == READ_RUNNING)
        return MIN(MAX(r->began_us, x->progress_us) + r->timeout_us, r->began_us + LOCAL_QUEUED_US);
    return r && r->state == READ_DOUBTED ? 0 : UINT64_MAX;
}

uint64_t extent_reads_next_fallback(struct extent_reads *x, uint64_t now_us)
{
    for (unsigned slot = 0; x->n_reads && slot < EXTENT_READS_MAX; slot++) {
        struct extent_read *r = x->reads[slot];
        if (!r || now_us < fallback_us(x, r))
            continue;
        uint64_t load = r->load;
        if (r->state == READ_DOUBTED)
            read_free(x, slot);
        else
            r->state = READ_LATE;
        return load;
    }
    return 0;
}

uint64_t extent_reads_deadline_us(const struct extent_reads *x)
{
    uint64_t at_us = UINT64_MAX;
    for (unsigned slot = 0; x->n_reads && slot < EXTENT_READS_MAX; slot++)
        at_us = MIN(at_us, fallback_us(x, x->reads[slot]));
    return at_us;
}

uint64_t extent_reads_load(const struct extent_reads *x, unsigned slot) { return x->reads[slot]->load; }

void extent_reads_done(struct extent_reads *x, unsigned slot, struct block *b, const uint8_t *buffer, uint64_t now_us)
{
    struct extent_read *r = x->reads[slot];
    x->progress_us = now_us;
    x->history.last_read = buffer ? LAST_READ_GOOD : LAST_READ_FAILED;
    x->reason_is_due = true;
    if (b && buffer) {
        extent_plan_gather(&r->plan, buffer, b->data);
        local_record_win(&x->record);
    }
    if (!buffer && r->state == READ_RUNNING)
        r->state = READ_DOUBTED;
    else
        read_free(x, slot);
}

void extent_reads_overtaken(struct extent_reads *x, uint64_t began_us, uint64_t now_us)
{
    local_record_loss(&x->record, began_us, now_us);
}
