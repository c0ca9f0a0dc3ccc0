#include "kv/lock/protocol.h"
#include "tests/sim/caching/caching.h"
#include "tests/sim/credentials/gates.h"
#include "tests/sim/credentials/model.h"

#define REQUESTS_IN_FAULTS 300u
#define REQUESTS_AFTER_FAULTS 120u
#define REQUESTS_AT_END 60u
#define GAP_US 120000u
#define TIMEOUT_US 2000000u
#define END_US 40000000u

static void step_later(struct sim *s, const struct tenant_slot *slot)
{
    const struct tenant *t = slot->tenant;
    sim_at(s, 1 + credentials_draw(s, GAP_US),
           (struct sim_event){.kind = SIM_CREDENTIALS,
                              .who = SIM_MACHINES_MAX + t->caller->index,
                              .from = t->role,
                              .replica = (uint32_t)(slot - t->slots)});
}

/* ---- replies ---- */

static bool has_text(struct bytes b, const char *text) { return b.len && memmem(b.data, b.len, text, strlen(text)); }

static bool shows_outside(const struct client_effect *e)
{
    const struct kv_reply *reply = e->reply;
    struct reader r = reader_of(e->op == KV_LIST ? reply->data : BYTES_EMPTY);
    bool shows = reply->attr.uid == SECRET_UID || has_text(reply->data, SECRET);
    for (struct kv_dirent d; kv_dirent_next(&r, &d);)
        shows |= d.attr.uid == SECRET_UID;
    return shows;
}

/* These errors say nothing about the file. */
static bool is_refusal(enum kv_op op, enum rgkv_err err)
{
    if (op == KV_WATCH_JOIN && err == RGKV_NO_DATA) /* The shard has no history. */
        return true;
    if (op == KV_SCAN && err == RGKV_STALE) /* The lease has ended. */
        return true;
    return err == RGKV_NOT_PERMITTED || err == RGKV_NOT_FOUND || err == RGKV_INVALID || err == RGKV_QUOTA ||
           call_is_outage(err) || call_is_unknown(err);
}

/* Returns true if the claim has exclusive holdings. */
static bool lock_granted(struct tenant *t, const struct kv_reply *reply)
{
    struct reader r = reader_of(reply->data);
    struct lock_status status;
    bool exclusive = false;
    lock_status_read(&r, &status);
    for (unsigned i = 0; i < status.holdings.n; i++)
        exclusive |= status.holdings.ranges[i].type == LOCK_EXCLUSIVE;
    range_set_release(&status.holdings);
    t->token = status.token;
    return exclusive;
}

/* Returns the promise that the outcome breaks, or NULL. */
static const char *broken_promise(const struct tenant_slot *slot, const struct client_effect *e)
{
    struct tenant *t = slot->tenant;
    bool exclusive = !e->err && e->op == KV_LOCK && lock_granted(t, e->reply);
    if (slot->redeems)
        return !e->err && t->redeemed ? "an invite works once" : NULL;
    if (e->reply && has_text(e->reply->data, " key="))
        return "the list of keys is hidden";
    if (t->confined && e->reply && shows_outside(e))
        return "nothing from outside the directory shows";
    if (t->confined && slot->outside && (slot->two_names ? !e->err : !is_refusal(e->op, e->err)))
        return "nothing outside the directory can be reached";
    if (!e->err && t->role == READER && (slot->changes || exclusive))
        return "a credential for reading changes nothing";
    if (!e->err && t->role == INVITE)
        return "an invite can only be exchanged";
    if (e->err == RGKV_QUOTA && (e->op == KV_DELETE || e->op == KV_RMDIR || e->op == KV_RENAME))
        return "a request that adds nothing is within the limit";
    return NULL;
}

static void request_ended(struct sim *s, struct call *call, const struct client_effect *e)
{
    struct tenant_slot *slot = CONTAINER_OF(call, tenant_slot, call);
    struct tenant *t = slot->tenant;
    const struct kv_request *q = e->request;
    const char *key = q->key.len ? (const char *)q->key.data : "", *promise = broken_promise(slot, e);
    sim_trace(s, "tenant %u: operation %u on %.*s, flags %x: %s", t->role, e->op, (int)q->key.len, key, q->flags,
              rgkv_err_name(e->err));
    if (promise)
        sim_fail(s, "%s, but operation %u of tenant %u on \"%.*s\" gives %s", promise, e->op, t->role, (int)q->key.len,
                 key, rgkv_err_name(e->err));
    if (!e->err)
        request_learn(t, e);
    t->redeemed |= slot->redeems && !e->err;
    s->counts.invites_exchanged += slot->redeems && !e->err;
    s->counts.tenant_refusals += slot->outside && (e->err == RGKV_NOT_PERMITTED || e->err == RGKV_NOT_FOUND);
    s->counts.quota_refusals += e->err == RGKV_QUOTA;
    step_later(s, slot);
}

void credentials_admitted(struct sim *s, const struct sim_machine *m, const struct sim_caller *c)
{
    for (const struct tenant *t = s->credentials->tenants; t < s->credentials->tenants + ROLES; t++)
        if (t->caller == c && t->removed_us && gate_list_read_us(s, m) > t->removed_us)
            sim_fail(s, "%s has read the list since the key of tenant %u was removed, and still admits it", m->addr,
                     t->role);
}

/* ---- requests ---- */

/* The second exchange offers the reader's key, which then would have two lines. */
static struct kv_request exchange(const struct sim_credentials *z)
{
    const uint8_t *successor = z->tenants[z->tenants[INVITE].redeemed ? READER : GUEST].key;
    return (struct kv_request){.op = KV_XATTR_SET,
                               .key = bytes_str(ACCESS_FILE),
                               .xattr_name = bytes_str(ACCESS_REDEEM),
                               .data = bytes_of(successor, ED25519_BYTES)};
}

static void tenant_step(struct sim *s, struct tenant_slot *slot)
{
    struct sim_credentials *z = s->credentials;
    struct tenant *t = slot->tenant;
    struct drawn_request r = {0};
    if (!z->requests_left) {
        if (!z->finishing)
            step_later(s, slot);
        return;
    }
    z->requests_left--;
    request_draw(s, slot, &r);
    slot->redeems = t->role == INVITE && credentials_draw(s, 2);
    if (slot->redeems)
        r.q = exchange(z);
    if (r.q.flags & KV_AS_INO) /* A mount uses each number once, whatever the outcome. */
        t->free_number = 0;
    call_begin(s, t->caller, &slot->call, &r.q, credentials_draw(s, 8) ? TIMEOUT_US : 1 + credentials_draw(s, GAP_US));
    buf_release(&r.data);
}

void credentials_event(struct sim *s, const struct sim_event *e)
{
    struct sim_credentials *z = s->credentials;
    if (e->from == ROLES)
        admin_step(s, &z->chores[e->replica]);
    else
        tenant_step(s, &z->tenants[e->from].slots[e->replica]);
}

/* ---- the phases ---- */

static void key_draw(struct sim *s, uint8_t key[static ED25519_BYTES])
{
    for (unsigned i = 0; i < ED25519_BYTES; i++)
        key[i] = (uint8_t)credentials_draw(s, 256);
}

static void tenant_begin(struct sim *s, struct tenant *t)
{
    bool writes = t->role == WRITER || t->role == OTHER_WRITER;
    t->caller = call_caller_new(s, t->key);
    t->file = (struct kv_attr){.ino = s->credentials->loan_file.ino};
    if (s->caches && (t->role == READER || t->role == OTHER_WRITER))
        caching_give_cache(s, t->caller);
    for (unsigned i = 0; i < (writes ? TENANT_SLOTS : 1); i++) {
        t->slots[i] = (struct tenant_slot){.call.ended = request_ended, .tenant = t};
        step_later(s, &t->slots[i]);
    }
}

void credentials_begin(struct sim *s)
{
    struct sim_credentials *z = s->credentials = mem_zalloc(sizeof(*z));
    z->prng = sim_stream(s, "credentials", 0);
    audit_begin();
    z->max_bytes = prng_between(&z->prng, 6000, 14000);
    z->requests_left = REQUESTS_IN_FAULTS;
    key_draw(s, z->key_for_all);
    for (unsigned role = 0; role < ROLES; role++) {
        z->tenants[role].role = role;
        z->tenants[role].confined = role != READER || credentials_draw(s, 3);
        key_draw(s, z->tenants[role].key);
    }
    memcpy(z->tenants[OTHER_WRITER].key, z->tenants[WRITER].key, ED25519_BYTES);
    gates_begin(s);
    admin_prepare(s);
    for (unsigned role = 0; role < ROLES; role++)
        tenant_begin(s, &z->tenants[role]);
}

const uint8_t *credentials_key_for_all(const struct sim *s) { return s->credentials->key_for_all; }

void credentials_run_calm(struct sim *s) { s->credentials->requests_left = REQUESTS_AFTER_FAULTS; }

static bool tenants_are_done(struct sim *s)
{
    bool done = !s->credentials->requests_left;
    for (unsigned role = 0; role < ROLES; role++)
        for (unsigned i = 0; i < TENANT_SLOTS; i++)
            done &= !s->credentials->tenants[role].slots[i].call.busy;
    return done;
}

static bool dir_is_renamed(struct sim *s) { return s->credentials->chores[CHORE_RENAME].over; }
static bool all_are_done(struct sim *s) { return admin_is_done(s) && tenants_are_done(s); }

/* The guest and the invite end before the last checks, because each of their attempts makes a node read the list. */
void credentials_end(struct sim *s)
{
    struct sim_credentials *z = s->credentials;
    sim_until(s, s->now_us + END_US, dir_is_renamed);
    z->requests_left = REQUESTS_AT_END;
    sim_until(s, s->now_us + GAP_US, NULL);
    z->finishing = true;
    if (!sim_until(s, s->now_us + END_US, all_are_done))
        sim_fail(s, "credentials: a request or a chore does not end");
    z->tenants[GUEST].caller->outage.dead = z->tenants[INVITE].caller->outage.dead = true;
    admin_unlock(s);
    calm_check_confinement(s);
    calm_check_limit(s);
    calm_check_removal(s);
    for (unsigned role = 0; role < ROLES; role++)
        z->tenants[role].caller->outage.dead = true;
}

void credentials_free(struct sim_credentials *z)
{
    if (!z)
        return;
    call_release(&z->call);
    for (unsigned kind = 0; kind < CHORES; kind++)
        call_release(&z->chores[kind].call);
    for (unsigned role = 0; role < ROLES; role++)
        for (unsigned i = 0; i < TENANT_SLOTS; i++)
            call_release(&z->tenants[role].slots[i].call);
    mem_free(z);
}
