#include "tests/unit/volume_rig.h"

#include "kv/volume/owner_batches.h"

struct world *world_new(void)
{
    struct world *w = mem_zalloc(sizeof *w);
    w->rig = rig_new(1);
    w->cluster = fake_connected();
    fake_to(w->cluster, w->cluster->now + 5 * SECOND);
    w->now_us = SECOND;
    assert_int_equal(on(w->rig, KV_MKDIR, "v"), RGKV_OK);
    return w;
}

static void flight_free(struct flight *f)
{
    buf_release(&f->key);
    buf_release(&f->name);
    buf_release(&f->data);
    buf_release(&f->out);
    mem_free(f);
}

void world_crash(struct world *w)
{
    volume_free(w->volume);
    w->volume = NULL;
    while (w->n_flights)
        flight_free(w->flights[--w->n_flights]);
}

void world_free(struct world *w)
{
    world_crash(w);
    fake_free(w->cluster);
    rig_free(w->rig);
    buf_release(&w->copy);
    mem_free(w);
}

struct volume_status world_status(const struct world *w) { return volume_status(w->volume, w->now_us); }

static void step_until(struct world *w, enum volume_state state)
{
    world_take_effects(w);
    for (unsigned steps = 0; world_status(w).state != state; steps++) {
        assert_true(steps < 10000);
        world_step(w);
    }
}

void world_mount(struct world *w, uint64_t cache_bytes)
{
    w->options.name = w->options.name ? w->options.name : "v";
    w->options.host = "host";
    w->options.cache_bytes = cache_bytes;
    w->volume = volume_new(w->cluster->c, &w->options, w->now_us);
    step_until(w, VOLUME_OWNED);
    while (w->n_flights)
        world_step(w);
    w->root = volume_root(w->volume);
    memset(w->n_sent, 0, sizeof w->n_sent);
    w->n_listed_bytes = w->n_batch_bytes = 0;
}

void world_unmount(struct world *w)
{
    volume_stop(w->volume);
    step_until(w, VOLUME_RELEASED);
    world_crash(w);
}

void world_upgrade(struct world *w)
{
    struct archive_pass saving, loading;
    struct archive a;
    archive_save(&saving, &a);
    volume_archive(&a, w->volume);
    archive_leave(&a);
    assert_string_equal(saving.failure, "");
    world_crash(w);
    w->volume = volume_new(w->cluster->c, &w->options, w->now_us);
    archive_load(&loading, buf_bytes(&saving.out), &a);
    volume_archive(&a, w->volume);
    archive_leave(&a);
    assert_string_equal(loading.failure, "");
    archive_pass_release(&loading);
    archive_pass_release(&saving);
    world_take_effects(w);
}

void world_set_limit(struct world *w, const char *limit)
{
    struct kv_request q = ask(KV_XATTR_SET, "v");
    q.xattr_name = bytes_str("user.rgkv.max");
    q.data = bytes_str(limit);
    assert_int_equal(rig_do(w->rig, q), RGKV_OK);
}

/* ---- effects ---- */

static struct bytes keep(struct buf *copy, struct bytes b)
{
    buf_set(copy, b);
    return buf_bytes(copy);
}

static struct flight *flight_add(struct world *w, uint64_t id, const struct kv_request *q)
{
    assert_true(w->n_flights < FLIGHTS_MAX);
    struct flight *f = w->flights[w->n_flights++] = mem_zalloc(sizeof *f);
    f->id = id;
    f->request = *q;
    f->request.key = keep(&f->key, q->key);
    f->request.key2 = keep(&f->name, q->key2);
    f->request.data = keep(&f->data, q->data);
    w->n_sent[q->op]++;
    w->n_maps += !!(q->flags & KV_MAP);
    w->n_batch_bytes += q->op == KV_VOLUME_BATCH ? q->data.len : 0;
    return f;
}

/* The tag of a request in the engine is the volume's id for it. */
static void send_request(struct world *w, const struct volume_effect *e)
{
    const struct client_request r = {.kind = CLIENT_KV, .kv = &e->request, .tag = (char *)w + e->id};
    if (w->read_extents && e->request.op == KV_GET)
        client_submit(w->cluster->c, &r, w->now_us);
    else
        flight_add(w, e->id, &e->request);
}

static bool take_engine_effect(void *arg, const struct client_effect *e)
{
    struct world *w = arg;
    if (e->kind == CLIENT_READ_EXTENTS) {
        w->read_extents(e->slot, e->plan);
    } else if (e->kind == CLIENT_DONE) {
        volume_replied(w->volume, (uint64_t)((char *)e->tag - (char *)w), e, w->now_us);
    } else if (e->kind == CLIENT_SEND && e->message->kind == MSG_KV_REQUEST) {
        struct flight *f = flight_add(w, e->message->id, &e->message->kv_request.request);
        memcpy(f->addr, e->addr, strlen(e->addr) + 1);
        f->request.shard = 0; /* The scripted cluster has more shards than the rig. */
    } else {
        return false;
    }
    w->engine_has_run = true;
    return true;
}

void world_read_extents(struct world *w, void (*start)(unsigned slot, const struct extent_plan *plan))
{
    w->now_us = MAX(w->now_us, w->cluster->now);
    w->read_extents = start;
    w->cluster->local_addr = w->cluster->groups[0].members[0].addr;
    w->cluster->intercept = take_engine_effect;
    w->cluster->intercept_arg = w;
}

/* Lets the engine work at the world's time. False: it had nothing for the volume or the store. */
static bool run_engine(struct world *w)
{
    w->engine_has_run = false;
    w->cluster->now = w->now_us;
    client_step(w->cluster->c, &(struct client_input){.kind = CLIENT_TICK, .now_us = w->now_us});
    fake_drain(w->cluster);
    return w->engine_has_run;
}

static void call_ended(struct world *w, struct outcome *o, const struct volume_result *r)
{
    assert_false(o->done);
    *o = (struct outcome){true, *r};
    buf_set(&w->copy, r->data);
    for (unsigned i = 0; i < r->n_entries; i++)
        buf_printf(&w->copy, "%s/", (const char *)r->entries[i].name.data);
    if (w->ended)
        w->ended(w, o);
    o->result.data = buf_bytes(&w->copy);
}

static void take_volume_effects(struct world *w)
{
    for (struct volume_effect e; volume_next(w->volume, w->now_us, &e);) {
        if (e.kind == VOLUME_SEND)
            send_request(w, &e);
        else if (e.kind == VOLUME_DONE && w->done)
            w->done(e.tag, &e.result);
        else if (e.kind == VOLUME_DONE)
            call_ended(w, e.tag, &e.result);
        else if (e.kind == VOLUME_EVICT && w->evicted)
            w->evicted(w, e.ino);
        else if (e.kind == VOLUME_EVICT)
            volume_forget(w->volume, e.ino, UINT64_MAX);
        w->n_evicts += e.kind == VOLUME_EVICT;
        w->n_applied += e.kind == VOLUME_APPLIED;
    }
}

void world_take_effects(struct world *w)
{
    do
        take_volume_effects(w);
    while (w->read_extents && run_engine(w));
}

/* ---- the store ---- */

static struct kv_reply renewal_reply(struct world *w, const struct kv_request *q)
{
    const struct lock_session *s = kv_lock_session(w->rig->kv, q->shard, q->version);
    const struct batch_state batches = s ? volume_batches(s) : (struct batch_state){.number = UINT64_MAX};
    struct kv_reply reply = batch_renewal_reply(q->version, &batches, w->disks_are_full ? 0 : BATCH_ROOM_BYTES_MAX);
    reply.err = w->renewals_fail;
    return reply;
}

static bool is_checked(const struct kv_request *q, enum change_kind kind)
{
    struct change c;
    return q->op == KV_VOLUME_BATCH && batch_checked_change(q->data, &c) && c.kind == kind;
}

void flight_execute(struct world *w, unsigned i)
{
    struct flight *f = w->flights[i];
    if (f->executed)
        return;
    f->executed = true;
    w->rig->time_us = w->now_us;
    f->request.acls = true; /* As the client engine does. */
    if (f->request.op == KV_VOLUME_RENEW) {
        f->reply = renewal_reply(w, &f->request);
    } else if (f->request.flags & KV_MAP && w->maps_fail) {
        f->reply = (struct kv_reply){.err = w->maps_fail};
    } else if (kv_op_reads(f->request.op)) {
        assert_int_equal(kv_request_check(&f->request, 1), RGKV_OK);
        f->request.client = w->rig->client;
        rig_read(w->rig, f->request);
        w->n_listed_bytes += f->request.op == KV_LIST ? w->rig->out.len : 0;
        f->reply = w->rig->reply;
        if (f->request.flags & KV_MAP && !f->request.length)
            map_source_put(&f->out, w->map_source);
        buf_put(&f->out, buf_bytes(&w->rig->out));
        f->reply.data = buf_bytes(&f->out);
    } else if (w->disks_are_full && is_checked(&f->request, CHANGE_WRITE)) {
        f->reply = (struct kv_reply){.err = RGKV_NO_SPACE, .attr.size = w->space_wait_us, .more = w->space_is_coming};
    } else if (w->refuses_clones && is_checked(&f->request, CHANGE_CLONE)) {
        f->reply = (struct kv_reply){.err = RGKV_STALE};
        w->n_refused_clones++;
    } else {
        static const uint8_t no_room[sizeof(uint64_t)];
        enum rgkv_err err = rig_do(w->rig, f->request);
        f->reply = w->rig->last.reply;
        f->reply.err = err;
        if (w->disks_are_full && f->request.op == KV_VOLUME_BATCH)
            f->reply.data = bytes_of(no_room, sizeof(no_room));
    }
}

void flight_deliver(struct world *w, unsigned i)
{
    struct flight *f = w->flights[i];
    flight_execute(w, i);
    memmove(&w->flights[i], &w->flights[i + 1], (--w->n_flights - i) * sizeof(struct flight *));
    const struct client_effect done = {.err = f->reply.err, .why = "", .reply = &f->reply, .request = &f->request};
    const struct msg m = {.kind = MSG_KV_REPLY, .id = f->id, .cluster = w->cluster->view.cluster, .kv_reply = f->reply};
    if (f->addr[0])
        client_step(w->cluster->c, &(struct client_input){CLIENT_RECEIVED, w->now_us, f->addr, &m});
    else
        volume_replied(w->volume, f->id, &done, w->now_us);
    flight_free(f);
    world_take_effects(w);
}

unsigned flight_of(const struct world *w, enum kv_op op)
{
    unsigned i = 0;
    while (i < w->n_flights && w->flights[i]->request.op != op)
        i++;
    assert_true(i < w->n_flights);
    return i;
}

static uint64_t deadline_us(const struct world *w)
{
    return MIN(volume_deadline_us(w->volume), w->read_extents ? client_deadline_us(w->cluster->c) : UINT64_MAX);
}

/* Time passes only to the next deadline, so that a missing one shows. */
void world_step(struct world *w)
{
    if (w->n_flights) {
        flight_deliver(w, 0);
        return;
    }
    uint64_t due_us = deadline_us(w);
    assert_true(due_us != UINT64_MAX);
    w->now_us = MAX(w->now_us, due_us);
    world_take_effects(w);
}

void world_pass(struct world *w, uint64_t us)
{
    uint64_t end_us = w->now_us + us;
    world_take_effects(w);
    while (w->n_flights || deadline_us(w) <= end_us)
        world_step(w);
    w->now_us = end_us;
    world_take_effects(w);
}

void world_drain(struct world *w)
{
    world_take_effects(w);
    for (unsigned steps = 0; w->n_flights || world_status(w).stored < world_status(w).queued; steps++) {
        assert_true(steps < 100000);
        world_step(w);
    }
}

/* ---- calls ---- */

void world_begin(struct world *w, struct volume_call c, struct outcome *o)
{
    struct volume_result r;
    *o = (struct outcome){0};
    c.now_ns = c.now_ns ? c.now_ns : ++w->now_ns;
    if (volume_call(w->volume, &c, o, w->now_us, &r))
        call_ended(w, o, &r);
    world_take_effects(w);
}

struct volume_result world_await(struct world *w, struct outcome *o)
{
    for (unsigned steps = 0; !o->done; steps++) {
        assert_true(steps < 10000);
        world_step(w);
    }
    return o->result;
}

struct volume_result world_call(struct world *w, struct volume_call c)
{
    struct outcome o;
    world_begin(w, c, &o);
    return world_await(w, &o);
}
