#include "tests/sim/usage.h"

#include <stdio.h>

#include "kv/usage/names.h"
#include "tests/sim/calls.h"
#include "tests/unit/usage_recount.h"

#define SEEDS_ONE_IN 3u /* Of those without another workload of their own. */
#define TOPS 3u
#define PATH_BYTES 32u
#define GAP_US 4000u
#define TIMEOUT_US 500000u
#define END_US 60000000u

struct sim_mover {
    struct prng prng;
    struct sim_caller *caller;
    struct call call;
    uint32_t shard;
    bool is_acknowledged; /* The request in flight. */
    unsigned tops[TOPS];  /* The numbers in their names. */
};

void usage_check(struct sim *s, struct kv *k, uint32_t shard)
{
    enum recount_result result = usage_recount(k, shard);
    s->counts.usage_recounts += result == RECOUNT_EQUAL;
    if (result == RECOUNT_DIFFERS)
        sim_fail(s, "the usage counters of shard %u differ from a recount", shard);
}

/* A recount reads rows, which hides gaps in the probes (cache.c). So most seeds recount only at their end. */
void usage_applied(struct sim *s, struct kv *k, const struct kv_command *c)
{
    if (s->mover && sim_one_in(s->seed, "recounts often", 2))
        usage_check(s, k, c->kind == KV_REQUEST ? c->request.shard : s->mover->shard);
}

/* ---- the mover ---- */

static unsigned draw(struct sim_mover *m, unsigned below) { return (unsigned)prng_below(&m->prng, below); }

/* The last name is that of a file, or of a directory. */
static struct bytes draw_path(struct sim_mover *m, unsigned dirs, bool file, char to[static PATH_BYTES])
{
    int len = snprintf(to, PATH_BYTES, "usage%u", m->tops[draw(m, TOPS)]);
    for (unsigned i = 0; i < dirs + file; i++)
        len += snprintf(to + len, PATH_BYTES - (size_t)len, "/%c", (i < dirs ? 'a' : 'x') + draw(m, 2));
    return bytes_str(to);
}

static void draw_setting(struct sim_mover *m, struct kv_request *q)
{
    bool limit = draw(m, 4);
    q->key = key_top(q->key);
    q->op = limit && draw(m, 2) ? KV_XATTR_REMOVE : KV_XATTR_SET;
    q->xattr_name = bytes_str(limit ? USAGE_MAX_XATTR : USAGE_COUNTING_XATTR);
    q->data = q->op == KV_XATTR_SET ? bytes_str(limit ? "6K" : "1") : BYTES_EMPTY;
}

static void draw_patch(struct sim_mover *m, struct kv_request *q, struct kv_range *range)
{
    *range = (struct kv_range){draw(m, 8000), 1};
    q->data = bytes_str("p");
    q->ranges = range;
    q->n_ranges = 1;
    q->asks_margin = true;
    q->acknowledged = draw(m, 4);
}

/* A directory is never renamed to a deeper place than below a top-level one, so the trees stay shallow. */
static void request_begin(struct sim *s, struct sim_mover *m)
{
    static const enum kv_op ops[] = {KV_MKDIR,  KV_MKDIR,     KV_MKDIR,  KV_PUT,    KV_PUT,      KV_APPEND,
                                     KV_DELETE, KV_RENAME,    KV_RENAME, KV_RENAME, KV_EXCHANGE, KV_HARD_LINK,
                                     KV_RMDIR,  KV_XATTR_SET, KV_PATCH,  KV_PATCH};
    char key[PATH_BYTES], key2[PATH_BYTES];
    struct kv_range range;
    struct kv_request q = {.op = ops[draw(m, ARRAY_LEN(ops))], .mode = 0755};
    bool renames_dir = kv_op_renames(q.op) && draw(m, 3), file = !renames_dir && q.op != KV_MKDIR && q.op != KV_RMDIR;
    unsigned dirs = renames_dir ? 1 + !draw(m, 4) : draw(m, 3);
    q.key = draw_path(m, dirs, file, key);
    if (kv_has_key2(&q))
        q.key2 = draw_path(m, renames_dir ? q.op == KV_EXCHANGE ? dirs : draw(m, 4) > 0 : draw(m, 3), file, key2);
    if (q.op == KV_PUT || q.op == KV_APPEND)
        q.data = bytes_first(bytes_str("0123456789"), draw(m, 10));
    if (q.op == KV_PATCH)
        draw_patch(m, &q, &range);
    if (q.op == KV_XATTR_SET)
        draw_setting(m, &q);
    m->is_acknowledged = q.acknowledged;
    call_begin(s, m->caller, &m->call, &q, TIMEOUT_US);
}

static void step_later(struct sim *s)
{
    unsigned who = SIM_MACHINES_MAX + s->mover->caller->index;
    sim_at(s, 1 + draw(s->mover, GAP_US), (struct sim_event){.kind = SIM_MOVER, .who = who});
}

static void request_ended(struct sim *s, struct call *call, const struct client_effect *e)
{
    s->counts.usage_renames += !e->err && kv_op_renames(e->op);
    s->counts.limit_refusals += e->err == RGKV_QUOTA;
    s->counts.acknowledged_writes += !e->err && s->mover->is_acknowledged;
    if (e->err == RGKV_QUOTA && s->mover->is_acknowledged)
        sim_fail(s, "a limit has refused an acknowledged write");
    step_later(s);
}

void mover_event(struct sim *s)
{
    if (s->faults_on)
        request_begin(s, s->mover);
}

void mover_begin(struct sim *s)
{
    if (!sim_one_in(s->seed, "has usage", SEEDS_ONE_IN))
        return;
    struct sim_mover *m = s->mover = mem_zalloc(sizeof(*m));
    char name[PATH_BYTES];
    m->prng = sim_stream(s, "usage", 0);
    m->caller = call_caller_new(s, NULL);
    m->call.ended = request_ended;
    m->shard = draw(m, s->nshards);
    for (unsigned number = 0, found = 0; found < TOPS; number++) {
        snprintf(name, sizeof(name), "usage%u", number);
        if (kv_key_shard(bytes_str(name), s->nshards) == m->shard)
            m->tops[found++] = number;
    }
    step_later(s);
}

static bool is_idle(struct sim *s) { return !s->mover->call.busy; }

void mover_end(struct sim *s)
{
    if (!sim_until(s, s->now_us + END_US, is_idle))
        sim_fail(s, "a request of the mover does not end");
}

void mover_free(struct sim_mover *m)
{
    if (m)
        call_release(&m->call);
    mem_free(m);
}
