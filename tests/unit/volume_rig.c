#include "tests/unit/volume_rig.h"

#include "kv/volume/owner_batches.h"

struct world *world_new(void)
{
    struct world *w = mem_zalloc(sizeof *w);
    w->rig = rig_new(1);
    w->cluster = fake_connected();
    w->cluster->view.format = FORMAT_NEWEST;
    fake_to(w->cluster, w->cluster->now + 5 * SECOND);
    fake_view_newer(w->cluster);
    assert_int_equal(client_view(w->cluster->c)->format, FORMAT_NEWEST);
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

static void send_request(struct world *w, const struct volume_effect *e)
{
    assert_true(w->n_flights < FLIGHTS_MAX);
    struct flight *f = w->flights[w->n_flights++] = mem_zalloc(sizeof *f);
    f->id = e->id;
    f->request = e->request;
    f->request.key = keep(&f->key, e->request.key);
    f->request.key2 = keep(&f->name, e->request.key2);
    f->request.data = keep(&f->data, e->request.data);
    w->n_sent[e->request.op]++;
    w->n_maps += !!(e->request.flags & KV_MAP);
    w->n_batch_bytes += e->request.op == KV_VOLUME_BATCH ? e->request.data.len : 0;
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

void world_take_effects(struct world *w)
{
    for (struct volume_effect e; volume_next(w->volume, w->now_us, &e);) {
        if (e.kind == VOLUME_SEND)
            send_request(w, &e);
        else if (e.kind == VOLUME_READ_EXTENTS)
            w->read_extents(e.slot, e.plan);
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

/* ---- the store ---- */

static struct kv_reply renewal_reply(struct world *w, const struct kv_request *q)
{
    const struct lock_session *s = kv_lock_session(w->rig->kv, q->shard, q->version);
    const struct batch_state batches = s ? volume_batches(s) : (struct batch_state){.number = UINT64_MAX};
    struct kv_reply reply = batch_renewal_reply(q->version, &batches, w->disks_are_full ? 0 : BATCH_ROOM_BYTES_MAX);
    reply.err = w->renewals_fail;
    return reply;
}

static bool is_checked_write(const struct kv_request *q)
{
    struct change c;
    return q->op == KV_VOLUME_BATCH && batch_checked_change(q->data, &c) && c.kind == CHANGE_WRITE;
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
    } else if (kv_op_reads(f->request.op)) {
        assert_int_equal(kv_request_check(&f->request, 1), RGKV_OK);
        f->request.client = w->rig->client;
        f->request.flags &= w->refuses_maps ? ~KV_MAP : ~0u;
        rig_read(w->rig, f->request);
        w->n_listed_bytes += f->request.op == KV_LIST ? w->rig->out.len : 0;
        f->reply = w->rig->reply;
        if (f->request.flags & KV_MAP)
            map_source_put(&f->out, w->map_source);
        buf_put(&f->out, buf_bytes(&w->rig->out));
        f->reply.data = buf_bytes(&f->out);
    } else if (w->disks_are_full && is_checked_write(&f->request)) {
        f->reply = (struct kv_reply){.err = RGKV_NO_SPACE, .more = w->space_is_coming};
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

/* Time passes only to the volume's deadline, so that a missing one shows. */
void world_step(struct world *w)
{
    if (w->n_flights) {
        flight_deliver(w, 0);
        return;
    }
    uint64_t due_us = volume_deadline_us(w->volume);
    assert_true(due_us != UINT64_MAX);
    w->now_us = MAX(w->now_us, due_us);
    world_take_effects(w);
}

void world_pass(struct world *w, uint64_t us)
{
    uint64_t end_us = w->now_us + us;
    world_take_effects(w);
    while (w->n_flights || volume_deadline_us(w->volume) <= end_us)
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
