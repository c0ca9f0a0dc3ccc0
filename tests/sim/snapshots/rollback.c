/* The tenant's rollback, with the real volume engine and the real mirror. The *source* is the snapshot to restore. The
 * *undo* is a snapshot taken just before the rollback. The *mark* is the rollback marker on the directory (V15).
 *
 *     take the undo ──▶ own the volume ──▶ survey ──▶ mark ──▶ walk ──▶ clear and release ──▶ compare with the source
 *                             ▲                                               │ killed or failed, in any step
 *                             └─── check that the mark keeps others out ◀─────┘
 *
 * If the source was dropped or has left the directory out, the next attempt restores the undo instead. */
#include <limits.h>
#include <stdio.h>

#include "client/mirror/mirror.h"
#include "kv/volume/protocol.h"
#include "tests/sim/snapshots/tenant.h"

#define SENDS_MAX 60u

static const struct tenant_directory *directory_in(const struct sim *s, uint64_t id)
{
    return &copies_find(s, id, tenant_of(s)->shard)->directory;
}

static bool has_tree_of(const struct sim *s, const struct tenant_directory *d, uint64_t id)
{
    return bytes_eq(buf_bytes(&d->tree), buf_bytes(&directory_in(s, id)->tree));
}

void rollback_check_copy(struct sim *s, const struct shard_copy *copy)
{
    const struct rollback *r = &tenant_of(s)->rollback;
    const struct tenant_directory *d = &copy->directory;
    s->counts.marked_snapshots += d->is_marked;
    if (d->is_marked && !r->undo)
        sim_fail(s, "snapshot %lu has the mark, and no rollback is unfinished", copy->id);
    if (r->undo && !d->is_marked && !has_tree_of(s, d, r->first_source) && !has_tree_of(s, d, r->undo))
        copies_compare_texts(s, "half a rollback without its mark", buf_bytes(&d->tree),
                             buf_bytes(&directory_in(s, r->source)->tree));
}

/* ---- an attempt ---- */

void rollback_release(struct rollback *r)
{
    mirror_free(r->mirror);
    if (r->volume)
        volume_free(r->volume);
    r->mirror = NULL;
    r->volume = NULL;
}

/* Simulates the end of the rollback's process, whose frames may still arrive. The client engine may be inside
 * caller_drain() now, so rollback_go_on() replaces it later. */
static void end_attempt(struct sim *s, const char *cause)
{
    struct tenant *t = tenant_of(s);
    sim_trace(s, "tenant: the rollback ends in phase %u: %s", t->rollback.phase, cause);
    rollback_release(&t->rollback);
    t->rollback.needs_engine = true;
    tenant_pause(s, NULL);
}

static void call_mark(struct sim *s, uint64_t source, enum rollback_phase next)
{
    struct rollback *r = &tenant_of(s)->rollback;
    struct buf mark = {0};
    struct volume_result result;
    if (source)
        rollback_mark_put(&mark, &(struct rollback_mark){{source, "source"}, {r->undo, "undo"}});
    const struct volume_call c = {.op = VOLUME_MARK, .ino = volume_root(r->volume), .data = buf_bytes(&mark)};
    r->is_calling = !volume_call(r->volume, &c, r, s->now_us, &result);
    r->err = r->is_calling ? RGKV_OK : result.err;
    r->phase = next;
    buf_release(&mark);
}

static void begin_survey(struct sim *s)
{
    struct tenant *t = tenant_of(s);
    struct rollback *r = &t->rollback;
    const struct mirror_source source = {r->source, t->shard, bytes_str(directory_in(s, r->source)->name), t->ino};
    r->mirror = mirror_new(r->volume, &source, tenant_draw(t, 2) ? 1 : 1u << 20);
    r->phase = ROLLBACK_SURVEYING;
}

/* The source may have been dropped, or may have left the directory out. The undo must never be missing: only the tenant
 * drops it, and not during a rollback. */
static void mirror_failed(struct sim *s, const struct mirror_status *m)
{
    struct tenant *t = tenant_of(s);
    struct rollback *r = &t->rollback;
    bool is_left_out = copies_find(s, r->source, t->shard)->is_left_out;
    bool lacks_source = r->source != r->undo && (m->err == RGKV_STALE || (m->err == RGKV_NOT_FOUND && is_left_out));
    if (!lacks_source && m->err != RGKV_NO_SPACE && m->err != RGKV_FENCED)
        sim_fail(s, "the rollback to snapshot %lu fails with %s: %s", r->source, rgkv_err_name(m->err), m->why);
    r->source = lacks_source ? r->undo : r->source;
    end_attempt(s, rgkv_err_name(m->err));
}

/* Begins the attempt's next phase, or ends the attempt. Returns false if the attempt has to wait. */
static bool advance(struct sim *s)
{
    struct tenant *t = tenant_of(s);
    struct rollback *r = &t->rollback;
    const struct volume_status v = volume_status(r->volume, s->now_us);
    const struct mirror_status m = r->mirror ? mirror_status(r->mirror) : (struct mirror_status){0};
    if (v.state >= VOLUME_REFUSED || r->err || !r->sends_left) {
        r->is_equal = v.state == VOLUME_RELEASED;
        s->counts.rollback_kills += !r->sends_left && r->phase >= ROLLBACK_WALKING;
        end_attempt(s, !r->sends_left ? "killed" : r->err ? rgkv_err_name(r->err) : v.why);
    } else if (m.state == MIRROR_FAILED) {
        mirror_failed(s, &m);
    } else if (r->is_calling) {
        return false;
    } else if (r->phase == ROLLBACK_TAKING && v.state == VOLUME_OWNED) {
        begin_survey(s);
    } else if (r->phase == ROLLBACK_SURVEYING && m.state == MIRROR_SURVEYED) {
        if (copies_find(s, r->source, t->shard)->is_left_out)
            sim_fail(s, "a rollback takes snapshot %lu, which has left its directory out", r->source);
        call_mark(s, r->source, ROLLBACK_MARKING);
    } else if (r->phase == ROLLBACK_MARKING) {
        mirror_apply(r->mirror);
        r->phase = ROLLBACK_WALKING;
    } else if (r->phase == ROLLBACK_WALKING && m.state == MIRROR_EQUAL) {
        call_mark(s, 0, ROLLBACK_CLEARING);
    } else if (r->phase == ROLLBACK_CLEARING) {
        volume_stop(r->volume);
        r->phase = ROLLBACK_RELEASING;
    } else {
        return false;
    }
    return true;
}

/* The volume's requests have even tags, and the mirror's odd ones. No tag is 0. */
static void send(struct sim *s, uint64_t tag, const struct kv_request *q, uint64_t timeout_us)
{
    struct tenant *t = tenant_of(s);
    /* NOLINTNEXTLINE(performance-no-int-to-ptr): the tag is only a number. */
    struct client_request r = {.kind = CLIENT_KV, .tag = (void *)(uintptr_t)(tag + 2), .kv = q};
    r.deadline_us = timeout_us ? s->now_us + timeout_us : 0;
    client_submit(t->caller->client, &r, s->now_us);
    t->rollback.sends_left -= t->rollback.sends_left > 0;
}

static bool take_effects(struct sim *s)
{
    struct tenant *t = tenant_of(s);
    struct rollback *r = &t->rollback;
    bool any = false;
    for (struct mirror_request q; r->mirror && mirror_next(r->mirror, s->now_us, ++t->clock_ns, &q); any = true)
        send(s, q.id * 2 + 1, &q.kv, 0);
    for (struct volume_effect e; volume_next(r->volume, s->now_us, &e); any = true) {
        if (e.kind == VOLUME_SEND) {
            send(s, e.id * 2, &e.request, e.timeout_us);
        } else if (e.kind == VOLUME_DONE && e.tag == r) {
            r->is_calling = false;
            r->err = e.result.err;
        } else if (e.kind == VOLUME_DONE) {
            mirror_call_done(e.tag, &e.result);
        }
    }
    return any;
}

void rollback_pump(struct sim *s)
{
    struct rollback *r = &tenant_of(s)->rollback;
    while (r->volume && !s->failed && (take_effects(s) || advance(s)))
        ;
    uint64_t at_us = r->volume ? volume_deadline_us(r->volume) : UINT64_MAX;
    if (s->failed || at_us == UINT64_MAX || (r->deadline_us > s->now_us && r->deadline_us <= at_us))
        return;
    r->deadline_us = at_us;
    tenant_later(s, at_us - s->now_us);
}

void rollback_replied(struct sim *s, const struct client_effect *e)
{
    struct rollback *r = &tenant_of(s)->rollback;
    uint64_t tag = (uintptr_t)e->tag - 2;
    if (!r->volume)
        return;
    if (tag % 2)
        mirror_replied(r->mirror, tag / 2, e);
    else
        volume_replied(r->volume, tag / 2, e, s->now_us);
    rollback_pump(s);
}

static void attempt(struct sim *s, const struct client_effect *unused)
{
    struct tenant *t = tenant_of(s);
    const struct rollback *old = &t->rollback;
    const struct volume_options o = {.name = t->names[t->at],
                                     .host = "sim",
                                     .cache_bytes = tenant_draw(t, 2) ? 1 : 1u << 20,
                                     .evict = true,
                                     .must_exist = true,
                                     .for_rollback = true};
    t->rollback = (struct rollback){.undo = old->undo,
                                    .source = tenant_draw(t, 8) ? old->source : old->undo,
                                    .first_source = old->first_source,
                                    .sends_left = tenant_draw(t, 3) ? 1 + tenant_draw(t, SENDS_MAX) : UINT_MAX,
                                    .volume = volume_new(t->caller->client, &o, s->now_us)};
    rollback_pump(s);
}

/* ---- between attempts ---- */

static void write_refused(struct sim *s, const struct client_effect *e)
{
    if (e->err != RGKV_OWNED && e->err != RGKV_NO_SPACE)
        sim_fail(s, "a write into a directory with the mark ends with %s", rgkv_err_name(e->err));
    s->counts.mark_refusals++;
    if (tenant_draw(tenant_of(s), 3))
        attempt(s, e);
    else
        tenant_take(s, 2, attempt); /* This drops the older s2, which may be the source. */
}

static void take_refused(struct sim *s, const struct client_effect *e)
{
    struct tenant *t = tenant_of(s);
    char path[2 * FILE_NAME_BYTES];
    if (e->err != RGKV_NOT_PERMITTED && e->err != RGKV_OWNED && e->err != RGKV_NO_SPACE)
        sim_fail(s, "the take of a directory with the mark ends with %s", rgkv_err_name(e->err));
    snprintf(path, sizeof path, "%s/intruder", t->names[t->at]);
    tenant_ask(s, (struct kv_request){.op = KV_PUT, .key = bytes_str(path), .mode = 0644}, write_refused);
}

/* Tests that the mark keeps others out, but only if the volume has no owner. Until then a late batch of the killed
 * attempt could still clear the mark. */
static void stat_replied(struct sim *s, const struct client_effect *e)
{
    struct tenant *t = tenant_of(s);
    struct reader r = reader_of(e->err ? BYTES_EMPTY : e->reply->data);
    struct volume_entry entry;
    const struct kv_request take = {.op = KV_VOLUME_TAKE, .key = bytes_str(t->names[t->at]), .data = bytes_str("sim")};
    if (!volume_entry_next(&r, &entry))
        sim_fail(s, "the tenant's directory cannot be found: %s", rgkv_err_name(e->err));
    else if (entry.mark.len && !entry.token)
        tenant_ask(s, take, take_refused);
    else
        attempt(s, e);
}

static void owner_ended(struct sim *s, const struct client_effect *e)
{
    struct tenant *t = tenant_of(s);
    const struct kv_request q = {.op = KV_VOLUME_STAT, .key = bytes_str(t->names[t->at]), .data = VOLUME_WITH_MARKS};
    tenant_ask(s, q, stat_replied);
}

static void proof_taken(struct sim *s, const struct client_effect *e)
{
    struct tenant *t = tenant_of(s);
    const struct tenant_directory *now = directory_in(s, tenant_id_of(t, t->name));
    if (now->is_marked)
        sim_fail(s, "the mark stays after a rollback");
    copies_compare_texts(s, "the rolled back tree", buf_bytes(&now->tree),
                         buf_bytes(&directory_in(s, t->rollback.source)->tree));
    s->counts.rollbacks++;
    t->rollback = (struct rollback){0};
    tenant_pause(s, e);
}

void rollback_go_on(struct sim *s)
{
    struct tenant *t = tenant_of(s);
    if (t->rollback.needs_engine)
        caller_renew(s, t->caller);
    t->rollback.needs_engine = false;
    if (t->rollback.is_equal)
        tenant_take(s, 1, proof_taken);
    else
        tenant_ask(s, (struct kv_request){.op = KV_VOLUME_END, .key = bytes_str(t->names[t->at])}, owner_ended);
}

static void undo_taken(struct sim *s, const struct client_effect *e)
{
    struct tenant *t = tenant_of(s);
    uint64_t source = t->listed[tenant_draw(t, t->n_listed)].id;
    const struct shard_copy *copy = copies_find(s, source, t->shard);
    if (copy && copy->directory.name[0] && !copy->directory.is_marked)
        t->rollback = (struct rollback){.undo = tenant_id_of(t, 0), .source = source, .first_source = source};
    tenant_pause(s, e);
}

void rollback_begin(struct sim *s) { tenant_take(s, 0, undo_taken); }
