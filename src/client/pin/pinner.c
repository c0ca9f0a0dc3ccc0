/* A pin has one request in flight at most. Only a reply to KV_PIN names its shard, so KV_UNPIN waits for that. */
#include "client/pin/pinner.h"

#include <utlist.h>

#include "base/hash_table.h"
#include "base/mutant.h"
#include "client/call_list.h"

static_assert(4 * (PIN_RENEW_US + PINNER_TIMEOUT_US) < PIN_EXPIRY_US, "a session outlives several failed renewals");

enum pin_state {
    PIN_UNSURE,  /* The store may have it or not. */
    PIN_HELD,    /* The store has it. */
    PIN_REFUSED, /* It is not tried again while it is wanted, but a change with KV_NAMELESS may still make it. */
};

struct wanted_pin {
    struct pin_target target;
    struct buf key;
    unsigned refs;
    enum pin_state state;
    bool in_shard; /* `shard` is known. */
    uint32_t shard;
    bool busy; /* It is in one of the lists, or its request is in flight. */
    struct wanted_pin *prev, *next;
    UT_hash_handle hh;
};

struct polled_group {
    uint64_t gid, stamp;
};

struct pinner {
    const struct client *engine;
    bool polls, stopping;
    uint64_t round_us, renew_us; /* Times of the next round and of the next renewals. 0: not planned. */
    struct wanted_pin *pins;
    struct wanted_pin *ready, *failed; /* These need a request: now, or in the next round. */
    struct call_list calls;
    unsigned n_changes;
    struct polled_group *groups;
    unsigned n_groups, groups_room;
    struct buf data; /* Of the last request. */
};

struct pinner *pinner_new(const struct client *engine)
{
    struct pinner *p = mem_zalloc(sizeof *p);
    p->engine = engine;
    return p;
}

static void pin_free(struct pinner *p, struct wanted_pin *w)
{
    HASH_DELETE(hh, p->pins, w);
    buf_release(&w->key);
    mem_free(w);
}

void pinner_free(struct pinner *p)
{
    while (p->pins)
        pin_free(p, p->pins);
    mem_free(p->calls.at);
    mem_free(p->groups);
    buf_release(&p->data);
    mem_free(p);
}

/* ---- what the mount wants ---- */

static struct wanted_pin *pin_lookup(const struct pinner *p, struct pin_target t)
{
    struct wanted_pin *w;
    HASH_FIND(hh, p->pins, &t, sizeof t, w);
    return w;
}

static void schedule(struct pinner *p, struct wanted_pin *w)
{
    if (w->busy || (w->refs && w->state != PIN_UNSURE))
        return;
    w->busy = true;
    DL_APPEND(p->ready, w);
}

void pinner_set_polling(struct pinner *p, bool on) { p->polls = on && !p->stopping; }

void pinner_want(struct pinner *p, struct pin_target t, struct bytes key)
{
    struct wanted_pin *w = pin_lookup(p, t);
    if (p->stopping)
        return;
    if (!w) {
        w = mem_zalloc(sizeof *w);
        w->target = t;
        HASH_ADD(hh, p->pins, target, sizeof t, w);
    }
    if (!w->refs++)
        w->state = PIN_UNSURE;
    buf_set(&w->key, key);
    schedule(p, w);
}

void pinner_release(struct pinner *p, struct pin_target t)
{
    struct wanted_pin *w = pin_lookup(p, t);
    if (!w || !w->refs)
        return; /* The pinner is stopping. */
    w->refs--;
    schedule(p, w);
}

void pinner_stop(struct pinner *p)
{
    p->stopping = true;
    p->polls = false;
    DL_CONCAT(p->ready, p->failed);
    p->failed = NULL;
    for (struct wanted_pin *w = p->pins; w; w = w->hh.next) {
        w->refs = 0;
        schedule(p, w);
    }
}

bool pinner_is_idle(const struct pinner *p) { return !p->pins; }

/* ---- requests ---- */

/* A group has one poll in flight at most, and a shard one renewal. */
static void call_add_once(struct pinner *p, struct listed_call call)
{
    for (const struct listed_call *c = p->calls.at; c && c < p->calls.at + p->calls.n; c++)
        if (c->op == call.op && (call.gid ? c->gid == call.gid : c->shard == call.shard))
            return;
    call_list_add(&p->calls, call);
}

static struct polled_group *group_polled(struct pinner *p, uint64_t gid)
{
    for (unsigned i = 0; i < p->n_groups; i++)
        if (p->groups[i].gid == gid)
            return &p->groups[i];
    ARRAY_RESERVE_ONE(p->groups, p->n_groups, p->groups_room);
    p->groups[p->n_groups] = (struct polled_group){.gid = gid};
    return &p->groups[p->n_groups++];
}

static void round_begin(struct pinner *p, uint64_t now_us)
{
    const struct ctrl_view *view = client_view(p->engine);
    bool polls = p->polls && view;
    DL_CONCAT(p->ready, p->failed);
    p->failed = NULL;
    for (uint32_t shard = 0; polls && shard < view->nshards; shard++)
        if (view->shards[shard].holder)
            call_add_once(p,
                          (struct listed_call){.op = KV_PIN_POLL, .shard = shard, .gid = view->shards[shard].holder});
    if (now_us < p->renew_us || MUTANT(pins_unrenewed))
        return;
    p->renew_us = now_us + PIN_RENEW_US;
    for (const struct wanted_pin *w = p->pins; w; w = w->hh.next)
        if (w->in_shard && w->refs)
            call_add_once(p, (struct listed_call){.op = KV_PIN_RENEW, .shard = w->shard});
}

static void changes_begin(struct pinner *p)
{
    while (p->ready && p->n_changes < PINNER_CHANGES_MAX) {
        struct wanted_pin *w = p->ready;
        DL_DELETE(p->ready, w);
        p->n_changes++;
        enum kv_op op = w->in_shard && !w->refs ? KV_UNPIN : KV_PIN;
        call_list_add(&p->calls, (struct listed_call){.op = op, .shard = w->shard, .pin = w});
    }
}

static struct kv_request request_of(struct pinner *p, const struct listed_call *call)
{
    const struct wanted_pin *w = call->pin;
    if (call->op == KV_PIN)
        return (struct kv_request){.op = KV_PIN,
                                   .flags = KV_IF_INO | KV_NAMELESS | (w->target.version ? KV_IF_VERSION : 0),
                                   .key = buf_bytes(&w->key),
                                   .ino = w->target.ino,
                                   .version = w->target.version};
    buf_clear(&p->data);
    if (call->op == KV_UNPIN) {
        buf_put_le64(&p->data, w->target.ino);
        buf_put_le64(&p->data, w->target.version);
    } else if (call->op == KV_PIN_POLL) {
        buf_put_le64(&p->data, group_polled(p, call->gid)->stamp);
    }
    return (struct kv_request){.op = call->op, .shard = call->shard, .data = buf_bytes(&p->data)};
}

bool pinner_next(struct pinner *p, uint64_t now_us, struct pinner_request *ret_r)
{
    if (p->round_us && now_us >= p->round_us) {
        p->round_us = 0;
        round_begin(p, now_us);
    }
    if (!p->round_us && (p->polls || p->pins))
        p->round_us = now_us + PIN_POLL_US;
    changes_begin(p);
    const struct listed_call *call = call_list_send(&p->calls);
    if (call)
        *ret_r = (struct pinner_request){call->id, request_of(p, call)};
    return call;
}

uint64_t pinner_deadline_us(const struct pinner *p) { return p->round_us ? p->round_us : UINT64_MAX; }

/* ---- replies ---- */

static bool is_refusal(enum rgkv_err err)
{
    return err == RGKV_NOT_FOUND || err == RGKV_STALE || err == RGKV_EXISTS || err == RGKV_FULL ||
           err == RGKV_NOT_PERMITTED || err == RGKV_INVALID;
}

static void change_ended(struct pinner *p, const struct listed_call *call, const struct client_effect *e)
{
    struct wanted_pin *w = call->pin;
    bool pinned = call->op == KV_PIN && !e->err;
    p->n_changes--;
    if (e->err && !is_refusal(e->err) && !p->stopping) {
        w->state = PIN_UNSURE;
        DL_APPEND(p->failed, w);
        return;
    }
    w->busy = false;
    w->in_shard = pinned;
    w->shard = pinned ? (uint32_t)e->reply->attr.size : 0;
    w->state = pinned ? PIN_HELD : call->op == KV_PIN ? PIN_REFUSED : PIN_UNSURE;
    if (w->refs || pinned)
        schedule(p, w);
    else
        pin_free(p, w);
}

/* Its removed files have another grace period, so they may still be pinned. */
static void session_lost(struct pinner *p, uint32_t shard)
{
    for (struct wanted_pin *w = p->pins; w; w = w->hh.next) {
        if (w->state != PIN_HELD || w->shard != shard)
            continue;
        w->state = PIN_UNSURE;
        schedule(p, w);
    }
}

struct pinner_news pinner_replied(struct pinner *p, uint64_t id, const struct client_effect *done)
{
    struct listed_call call = call_list_take(&p->calls, id);
    if (call.pin)
        change_ended(p, &call, done);
    if (call.op == KV_PIN_RENEW && done->err == RGKV_NOT_FOUND)
        session_lost(p, call.shard);
    if (call.op != KV_PIN_POLL || done->err)
        return (struct pinner_news){.full = done->err == RGKV_FULL};
    struct reader r = reader_of(done->reply->data);
    group_polled(p, call.gid)->stamp = read_le64(&r);
    return (struct pinner_news){.polled = true, .slots = r.rest};
}

bool pinner_may_have_changed(struct bytes slots, uint64_t ino)
{
    uint32_t slot = pin_slot(ino);
    return slot / 8 < slots.len && slots.data[slot / 8] & 1u << slot % 8;
}

/* ---- upgrades in place ---- */

static void wanted_pin_archive(struct archive *a, struct wanted_pin *w)
{
    ARCHIVE_NUMBER(a, 1, w->target.ino);
    ARCHIVE_NUMBER(a, 2, w->target.version);
    archive_buf(a, 3, &w->key);
    ARCHIVE_NUMBER(a, 4, w->refs);
    ARCHIVE_NUMBER(a, 5, w->in_shard);
    ARCHIVE_NUMBER(a, 6, w->shard);
}

void pinner_archive(struct archive *a, struct pinner *p)
{
    for (struct wanted_pin *w = p->pins; w; w = w->hh.next)
        ARCHIVE_PART(a, 1, wanted_pin_archive, w);
    while (archive_has(a, 1)) {
        struct wanted_pin *w = mem_zalloc(sizeof *w);
        ARCHIVE_PART(a, 1, wanted_pin_archive, w);
        HASH_ADD(hh, p->pins, target, sizeof w->target, w);
        schedule(p, w);
    }
}
