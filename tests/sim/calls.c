#include "tests/sim/calls.h"

#define WAIT_US 40000000u
#define WAIT_STEP_US 2000u

void call_release(struct call *call) { buf_release(&call->data); }

static void call_done(struct sim *s, const struct client_effect *e)
{
    struct call *call = e->tag;
    const struct kv_reply *reply = e->reply ? e->reply : &(struct kv_reply){0};
    call->busy = false;
    call->err = e->err;
    call->attr = reply->attr;
    call->shard_time_us = reply->shard_time_us;
    buf_clear(&call->data);
    buf_put(&call->data, reply->data);
    if (call->ended)
        call->ended(s, call, e);
}

struct sim_caller *call_caller_new(struct sim *s, const uint8_t *key)
{
    struct sim_caller *c = caller_add(s);
    c->on_done = call_done;
    c->key = key;
    caller_drain(s, c);
    return c;
}

static void submit(struct sim *s, struct sim_caller *c, struct call *call, struct client_request r, uint64_t timeout_us)
{
    r.tag = call;
    r.deadline_us = timeout_us ? s->now_us + timeout_us : 0;
    ASSERT(!call->busy);
    call->busy = true;
    client_submit(c->client, &r, s->now_us);
    caller_drain(s, c);
}

static enum rgkv_err submit_and_wait(struct sim *s, struct sim_caller *c, struct call *call, struct client_request r)
{
    if (s->failed)
        return RGKV_CANCELLED;
    submit(s, c, call, r, WAIT_US);
    while (call->busy && !s->failed)
        sim_until(s, s->now_us + WAIT_STEP_US, NULL);
    return s->failed ? RGKV_CANCELLED : call->err;
}

void call_begin(struct sim *s, struct sim_caller *c, struct call *call, const struct kv_request *q, uint64_t timeout_us)
{
    submit(s, c, call, (struct client_request){.kind = CLIENT_KV, .kv = q}, timeout_us);
}

void call_admin_begin(struct sim *s, struct sim_caller *c, struct call *call, const struct ctrl_command *k)
{
    submit(s, c, call, (struct client_request){.kind = CLIENT_ADMIN, .admin = k}, WAIT_US);
}

enum rgkv_err call_and_wait(struct sim *s, struct sim_caller *c, struct call *call, const struct kv_request *q)
{
    return submit_and_wait(s, c, call, (struct client_request){.kind = CLIENT_KV, .kv = q});
}

enum rgkv_err call_admin_and_wait(struct sim *s, struct sim_caller *c, struct call *call, const struct ctrl_command *k)
{
    return submit_and_wait(s, c, call, (struct client_request){.kind = CLIENT_ADMIN, .admin = k});
}

bool call_is_unknown(enum rgkv_err err)
{
    return err == RGKV_UNKNOWN || err == RGKV_SESSION_EXPIRED || err == RGKV_SESSION_OLD;
}

bool call_is_outage(enum rgkv_err err)
{
    return err == RGKV_NO_SPACE || err == RGKV_FULL || err == RGKV_NO_GROUP || err == RGKV_UNREACHABLE;
}
