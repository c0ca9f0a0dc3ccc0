/* A probe writes, reads and deletes a file in a loop. Up to PROBES_MAX groups that hold a shard get one probe each.
 * Each file has a new name, which no cache knows, so every member has to read its table. */
#include <stdio.h>

#include "tests/sim/health/model.h"

#define STEP_US 50000u
#define ROUND_US 1000000u

static void choose_name(struct sim *s, struct probe *p)
{
    do
        snprintf(p->name, sizeof(p->name), "probe%u", ++s->health->names);
    while (kv_key_shard(bytes_str(p->name), s->nshards) != p->shard);
}

static void step_begin(struct sim *s, struct probe *p)
{
    static const enum kv_op ops[PROBE_STEPS] = {KV_PUT, KV_GET, KV_GET, KV_DELETE};
    struct probe absent = {.shard = p->shard};
    if (p->step == PROBE_PUT) {
        p->round_began_us = s->now_us;
        choose_name(s, p);
    }
    struct kv_request q = {.op = ops[p->step], .key = bytes_str(p->name)};
    if (p->step == PROBE_GET_ABSENT) {
        choose_name(s, &absent);
        q.key = bytes_str(absent.name);
    }
    if (q.op == KV_PUT) {
        q.data = q.key;
        q.mode = 0644;
    }
    q.length = q.op == KV_GET ? DATA_BYTES_MAX : 0;
    p->began_us = s->now_us;
    call_begin(s, s->health->prober, &p->call, &q, 0);
}

static void step_ended(struct sim *s, struct call *call, const struct client_effect *e)
{
    struct sim_health *h = s->health;
    struct probe *p = (struct probe *)call;
    if (call->err == (p->step == PROBE_GET_ABSENT ? RGKV_NOT_FOUND : RGKV_OK)) {
        if (p->step == PROBE_GET && !bytes_eq(buf_bytes(&call->data), bytes_str(p->name)))
            sim_fail(s, "%s does not hold what was written", p->name);
        p->step = (p->step + 1) % PROBE_STEPS;
        p->proven_us = p->step == PROBE_PUT ? p->round_began_us : p->proven_us;
        return;
    }
    sim_trace(s, "%s: step %d: %s", p->name, (int)p->step, rgkv_err_name(call->err));
    if (call->err == RGKV_OK || call->err == RGKV_NOT_FOUND)
        sim_fail(s, "step %d of %s has the wrong answer %s", (int)p->step, p->name, rgkv_err_name(call->err));
    if (h->must_work)
        sim_fail(s, "%s, but a call for %s fails: %s", h->must_work, p->name, rgkv_err_name(call->err));
    h->failed_us = h->failed_us ? h->failed_us : s->now_us;
    p->step = PROBE_PUT;
}

void probes_begin(struct sim *s)
{
    struct sim_health *h = s->health;
    const struct ctrl_view *v = caller_newest_view(s);
    h->prober = call_caller_new(s, NULL);
    for (uint32_t shard = 0; v && shard < v->nshards && h->n_probes < PROBES_MAX; shard++) {
        bool wanted = v->shards[shard].holder;
        for (unsigned i = 0; i < h->n_probes; i++)
            wanted &= v->shards[h->probes[i].shard].holder != v->shards[shard].holder;
        if (wanted)
            h->probes[h->n_probes++] = (struct probe){.call.ended = step_ended, .shard = shard};
    }
}

void probes_must_work(struct sim *s, const char *why)
{
    s->health->must_work = why;
    s->health->must_work_since_us = s->now_us;
}

static void probes_step(struct sim *s)
{
    struct sim_health *h = s->health;
    for (struct probe *p = h->probes; p < h->probes + h->n_probes; p++) {
        if (!p->call.busy && (p->step != PROBE_PUT || s->now_us >= p->round_began_us + ROUND_US))
            step_begin(s, p);
        if (p->call.busy && h->must_work && s->now_us - MAX(p->began_us, h->must_work_since_us) > PAUSE_MAX_US)
            sim_fail(s, "%s, but a call for %s waits for more than %u s; the state is \"%s\"", h->must_work, p->name,
                     PAUSE_MAX_US / 1000000, h->now.line);
    }
    sim_until(s, s->now_us + STEP_US, NULL);
}

void probes_run(struct sim *s, uint64_t us)
{
    for (uint64_t end_us = s->now_us + us; !s->failed && s->now_us < end_us;)
        probes_step(s);
}

bool probes_run_round(struct sim *s, uint64_t us)
{
    struct sim_health *h = s->health;
    uint64_t began_us = s->now_us;
    for (const struct probe *p = h->probes; p < h->probes + h->n_probes; p++)
        while (p->proven_us < began_us) {
            if (s->failed || s->now_us >= began_us + us)
                return false;
            probes_step(s);
        }
    return true;
}
