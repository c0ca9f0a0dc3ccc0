/* The extent reads in flight. Each one has a slot until the disk answers, even if its request has ended before. */
#include "client/engine.h"

#define UNPERMITTED_US 10000000u /* Maps are dropped this long after the permit ends, in case of a missed refusal. */
#define SILENCE_US 10000u
#define MAP_WAIT_US 5000u
#define LARGE_READ_BYTES (256u << 10)
#define NO_SLOT EXTENT_READS_MAX

enum read_state { READ_AWAITS_PLAN, READ_PLANNED, READ_GIVEN_OUT }; /* Only a mixed read awaits its plan. */

struct extent_read {
    enum read_state state;
    uint64_t request_id, ino;
    struct kv_span span;
    struct read_plan plan;
};

void client_extents_set(struct client *c, const struct extent_options *o)
{
    struct extent_reads *x = &c->extents;
    if (o->is_allowed != x->options.is_allowed) {
        x->history = (struct extent_history){0};
        x->large_read.is_unreported |= o->is_allowed;
        for (struct group *g = c->groups; g; g = g->hh.next)
            g->permit.end_us = 0;
        maps_evict(&x->maps, 0);
    }
    x->options = *o;
    maps_fit(c);
}

void extent_reads_release(struct extent_reads *x)
{
    maps_evict(&x->maps, 0);
    for (unsigned slot = 0; slot < EXTENT_READS_MAX; slot++)
        mem_free(x->reads[slot]);
}

/* ---- which way a read takes ---- */

uint64_t client_maps_bytes(const struct client *c) { return c->extents.maps.bytes; }

/* Returns the maps for the state of the file that the read names. Maps of an older state are dropped for it. NULL: the
 * read is for an older version than the maps, and is left to the node. */
static struct mapped_file *maps_for(struct extent_reads *x, const struct request *r)
{
    const struct kv_request *q = &r->kv;
    struct mapped_file *f = mapped_file_find(&x->maps, q->ino);
    if (f && f->gid == r->gid && f->token == q->local.token && q->local.version <= f->attr.version)
        return q->local.version == f->attr.version ? f : NULL;
    mapped_file_free(&x->maps, f);
    const struct mapped_file file = {q->ino, .gid = r->gid, .token = q->local.token, .attr.version = q->local.version};
    return mapped_file_add(&x->maps, &file, q->offset);
}

/* The lowest free slot has the warmest thread and buffer. */
static unsigned free_slot(const struct extent_reads *x, uint32_t buffer_bytes)
{
    const unsigned slots = buffer_bytes > SMALL_PLAN_BYTES ? LARGE_SLOTS : EXTENT_READS_MAX;
    for (unsigned slot = 0; slot < slots; slot++)
        if (!x->reads[slot])
            return slot;
    return NO_SLOT;
}

/* Puts the read into its slot, and takes the request out of the queue for the node. Prepares the reply that the node
 * would have given; a volume's reply has no attributes. */
static void begin_read(struct client *c, struct request *r, const struct mapped_read *read, unsigned slot,
                       struct extent_read *planned)
{
    const struct kv_attr *a = &read->file->attr;
    const size_t len = read->span.to - read->span.from;
    planned->request_id = r->id;
    planned->ino = read->file->ino;
    planned->span = read->span;
    planned->plan.disk.source = read->group->permit.source;
    c->extents.reads[slot] = planned;
    r->extents = (struct extent_result){MAX(c->now_us, 1), 1 + planned->plan.n_gaps, mem_alloc(len), len};
    r->reply = (struct kv_reply){.has_attr = a->type != 0, .attr = *a, .more = read->span.to < a->size};
    request_move(c, r, REQUEST_AT_DISK, NULL);
    request_wake_at(c, r, extent_reads_due_us(c, r));
}

static void request_gap(struct client *c, const struct request *r, struct kv_span span, uint32_t flags)
{
    struct kv_request q = r->kv;
    q.flags |= flags;
    q.offset = span.from;
    q.length = span.to - span.from;
    ask_local_node(c, r, &q)->gap_of = r->id;
}

/* Plans the read from the file's maps, and begins it if that succeeds. */
static void plan_read(struct client *c, struct request *r, struct mapped_read *read)
{
    struct extent_reads *x = &c->extents;
    const struct group *g = read->group;
    struct extent_read *planned = mem_alloc(sizeof *planned);
    const struct read_plan *plan = &planned->plan;
    read->has_plan = maps_plan(&x->maps, read->file->ino, read->span, &planned->plan);
    read->mapped_end = plan->mapped_end;
    read->is_mixed = !read->has_plan && read->file->has_extents && c->view.format >= FORMAT_KEYS &&
                     (read->span.to - read->span.from >= LARGE_READ_BYTES || x->options.is_eager);
    const unsigned slot = read->has_plan ? free_slot(x, extent_plan_buffer_bytes(&plan->disk)) : NO_SLOT;
    read->by_extents =
        slot != NO_SLOT && c->now_us < g->permit.end_us && (!plan->n_gaps || c->now_us >= g->local.paused_until_us);
    if (!read->by_extents) {
        mem_free(planned);
        return;
    }
    planned->state = READ_PLANNED;
    x->n_planned++;
    begin_read(c, r, read, slot, planned);
    ARRAY_FOR_EACH(const struct kv_span, gap, plan->gaps, plan->n_gaps)
        request_gap(c, r, *gap, 0);
}

/* Begins a mixed read, if the read suits one and there is a permit and a free slot. */
static void try_mixed_read(struct client *c, struct request *r, const struct mapped_read *read)
{
    const struct group *g = read->group;
    const unsigned slot = read->is_mixed ? free_slot(&c->extents, PLAN_BUFFER_BYTES) : NO_SLOT;
    if (slot == NO_SLOT || c->now_us >= g->permit.end_us || c->now_us < g->local.paused_until_us)
        return;
    begin_read(c, r, read, slot, mem_zalloc(sizeof(struct extent_read)));
    request_gap(c, r, read->span, KV_MAP);
}

/* Returns the group of a local read whose member may serve maps, or NULL. */
static struct group *group_with_maps(struct client *c, const struct request *r)
{
    const struct extent_reads *x = &c->extents;
    if (!x->options.is_allowed || x->options.cache_bytes < EXTENT_CACHE_SIZE_MIN)
        return NULL;
    if (r->state != REQUEST_READY || !kv_is_local_read(&r->kv) || c->now_us < x->record.paused_until_us)
        return NULL;
    struct group *g = group_known(c, route_shard(c, r->kv.shard)->holder);
    return g && g->gid && group_local_link(c, g) ? g : NULL;
}

/* Fills *ret_read, and starts an extent read if the maps cover the request (see `by_extents`). False: this request
 * cannot use maps at all. */
static bool try_maps(struct client *c, struct request *r, struct mapped_read *ret_read)
{
    const struct kv_request *q = &r->kv;
    struct group *g = group_with_maps(c, r);
    if (!g)
        return false;
    r->gid = g->gid;
    if (g->permit.end_us && c->now_us >= g->permit.end_us + UNPERMITTED_US)
        extent_permit_end(c, g);
    struct mapped_file *f = maps_for(&c->extents, r);
    if (!f || (f->attr.type && q->offset >= f->attr.size))
        return false;
    const uint64_t end = q->offset + MIN(q->length, DATA_BYTES_MAX);
    *ret_read = (struct mapped_read){r, g, f, {q->offset, f->attr.type ? MIN(end, f->attr.size) : end}};
    plan_read(c, r, ret_read);
    return true;
}

/* True if a large read should wait for a map or a permit in flight. The node would need longer for the read than for
 * the map, and a program's first reads of a file would otherwise all go to the node. */
static bool is_worth_waiting(const struct client *c, const struct mapped_read *read)
{
    if (read->by_extents || read->span.to - read->span.from < LARGE_READ_BYTES)
        return false;
    if (read->has_plan)
        return c->now_us >= read->group->permit.end_us && c->extents.maps_in_flight;
    const struct window *w = window_find(&c->extents.maps, read->file->ino, read->mapped_end);
    return w && w->awaited && !w->requests.futile;
}

/* Lets a read that the maps do not serve wait for a map, or else tries a mixed read. */
static void wait_or_mix(struct client *c, struct request *r, const struct mapped_read *read)
{
    if (!is_worth_waiting(c, read)) {
        try_mixed_read(c, r, read);
        return;
    }
    request_move(c, r, REQUEST_WAITING, &c->extents.waiting);
    request_wake_at(c, r, r->asked_us + MAP_WAIT_US);
}

/* Routes a new read to the disk or the node, or lets it wait for a map. Maps are requested only here, at submission,
 * because a volume's map must name the newest confirmed batch. */
void extent_reads_route(struct client *c, struct request *r)
{
    struct extent_reads *x = &c->extents;
    const struct kv_request *q = &r->kv;
    struct mapped_read read;
    if (!q->length || q->offset >= VALUE_BYTES_MAX || q->flags & KV_EXTENT || !kv_by_number(q) || q->fs_snapshot)
        return;
    const bool is_large = MAX(q->hints.file_bytes, q->offset) > EXTENT_SMALL_FILE_BYTES;
    if (is_large && (kv_is_local_read(q) || q->flags & KV_IF_VERSION || q->hints.may_be_overtaken))
        x->large_read = (struct large_read){true, true, q->shard, q->local};
    if (!is_large && !x->options.is_eager)
        return;
    if (try_maps(c, r, &read)) {
        map_requests_consider(c, &read);
        wait_or_mix(c, r, &read);
    }
    maps_fit(c);
}

/* After a request for a map has ended, each waiting read goes to the disk or to the node, or waits for another map. */
static void route_waiting_reads(struct client *c)
{
    struct extent_reads *x = &c->extents;
    struct request *last = x->waiting ? x->waiting->prev : NULL;
    for (struct request *r = NULL; r != last;) {
        struct mapped_read read;
        request_ready(c, r = x->waiting);
        if (try_maps(c, r, &read))
            wait_or_mix(c, r, &read);
    }
    maps_fit(c);
}

/* ---- reads in flight ---- */

bool extent_reads_next(struct client *c, struct client_effect *ret_e)
{
    struct extent_reads *x = &c->extents;
    for (unsigned slot = 0; x->n_planned; slot++) {
        struct extent_read *read = x->reads[slot];
        if (!read || read->state != READ_PLANNED)
            continue;
        read->state = READ_GIVEN_OUT;
        x->n_planned--;
        *ret_e = (struct client_effect){.kind = CLIENT_READ_EXTENTS, .slot = slot, .why = ""};
        ret_e->plan = &read->plan.disk;
        return true;
    }
    return false;
}

/* A disk that completes reads is working through its queue, so the timeout counts from its last completion. No read
 * waits longer than LOCAL_QUEUED_US in total. */
uint64_t extent_reads_due_us(const struct client *c, const struct request *r)
{
    uint64_t timeout_us = SILENCE_US + MIN(r->kv.length, DATA_BYTES_MAX) / LOCAL_BYTES_PER_US;
    return MIN(MAX(r->extents.began_us, c->extents.progress_us) + timeout_us, r->extents.began_us + LOCAL_QUEUED_US);
}

static struct request *request_of(const struct client *c, uint64_t id)
{
    struct request *r;
    HASH_FIND(hh, c->requests, &id, sizeof id, r);
    return r;
}

/* Counts a part of the result: the bytes from the disk, or one gap. The last part ends the request, even if that has
 * gone to the node meanwhile. After a failed part the node must serve the whole read. */
static void end_part(struct client *c, struct request *r, bool has_succeeded)
{
    if (!has_succeeded && r->state == REQUEST_AT_DISK)
        request_ready(c, r);
    if (!has_succeeded || --r->extents.parts_left)
        return;
    r->data = r->extents.data;
    r->data_len = r->extents.len;
    r->extents.data = NULL;
    r->reply.data = bytes_of(r->data, r->data_len);
    r->answered = true;
    local_record_win(&c->extents.record);
    outcome_finish(c, r, RGKV_OK, NULL);
}

void client_extents_read(struct client *c, unsigned slot, const uint8_t *buffer, uint64_t now_us)
{
    struct extent_reads *x = &c->extents;
    struct extent_read *read = x->reads[slot];
    ASSERT(read && read->state == READ_GIVEN_OUT);
    struct request *r = request_of(c, read->request_id);
    c->now_us = x->progress_us = MAX(c->now_us, now_us);
    x->history.last_read = buffer ? LAST_READ_GOOD : LAST_READ_FAILED;
    x->large_read.is_unreported = true;
    if (!buffer)
        maps_forget(&x->maps, read->ino, read->span);
    if (r && buffer)
        extent_plan_gather(&read->plan.disk, buffer, r->extents.data);
    if (r)
        end_part(c, r, buffer != NULL);
    mem_free(read);
    x->reads[slot] = NULL;
}

/* Copies the reply for a gap into the result. A short reply counts as a failure; it occurs only when a read of a volume
 * races with a truncation. */
static void take_gap(struct client *c, const struct request *gap)
{
    struct request *r = request_of(c, gap->gap_of);
    const bool has_succeeded = !gap->err && gap->data_len == gap->kv.length;
    if (r && has_succeeded)
        memcpy(r->extents.data + (gap->kv.offset - r->kv.offset), gap->data, gap->data_len);
    if (r)
        end_part(c, r, has_succeeded);
}

/* Copies the data from the reply to a mixed read, and plans the disk reads of its extents. The reply's attributes say
 * where the
 * file ends. */
static void take_mixed(struct client *c, const struct request *mixed)
{
    struct extent_reads *x = &c->extents;
    struct request *r = request_of(c, mixed->gap_of);
    struct extent_read **slot = x->reads;
    while (!*slot || (*slot)->request_id != mixed->gap_of)
        slot++;
    struct extent_plan *plan = &(*slot)->plan.disk;
    bool has_succeeded = r && !mixed->err && mixed->reply.has_attr;
    if (has_succeeded) {
        const struct kv_attr *a = &mixed->reply.attr;
        r->extents.len = MIN(r->extents.len, a->size - MIN(a->size, r->kv.offset));
        r->reply = (struct kv_reply){.has_attr = true, .attr = *a, .more = mixed->reply.more};
        has_succeeded = extent_plan_take_mixed(plan, mixed->reply.data, r->extents.data, r->extents.len);
        x->progress_us = c->now_us;
    }
    if (has_succeeded && plan->n_parts) {
        (*slot)->state = READ_PLANNED;
        x->n_planned++;
        return;
    }
    mem_free(*slot);
    *slot = NULL;
    if (r)
        end_part(c, r, has_succeeded);
}

void extent_reads_take_reply(struct client *c, const struct request *r)
{
    if (r->purpose == PURPOSE_MAP) {
        map_requests_ended(c, r);
        route_waiting_reads(c);
    } else if (r->kv.flags & KV_MAP) {
        take_mixed(c, r);
    } else {
        take_gap(c, r);
    }
}
