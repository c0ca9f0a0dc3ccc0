#include "node/lock/bars.h"

#include "base/mutant.h"
#include "node/core/remote.h"
#include "node/internal.h"

#define WINDOW 256u            /* Requests of one job in flight. */
#define BAR_TIMEOUT_US 300000u /* A dead member must not cost a second. The reply to an earlier copy still counts. */
#define ROUTES 64u

struct bar_route { /* The member that has last replied for a group. */
    uint64_t gid;
    struct remote_call call;
};

struct bar_slot {   /* Slot i bars the shards i, i + WINDOW and so on. */
    uint32_t shard; /* It is beyond the last shard when the slot has finished. */
    struct remote_call call;
};

struct bar_job {
    struct lock_target target;
    uint32_t nshards, n_unbarred;
    uint64_t first_request_id; /* All copies of the request to a shard have this id plus the shard's number. */
    uint64_t deadline_us;      /* The job has no work before this time. */
    uint64_t last_index;       /* Of the last KV_LOCK_BARRED. 0: they are not all proposed yet. */
    struct bar_slot slots[WINDOW];
    struct bar_route routes[ROUTES]; /* By group, modulo their number. */
};

static bool is_for(const struct bar_job *job, const struct lock_session *s)
{
    return s->ending && s->client == job->target.client && s->root_epoch == job->target.root_epoch;
}

static bool has_job(const struct bars *b, const struct lock_session *s)
{
    for (unsigned i = 0; i < b->n; i++)
        if (is_for(b->jobs[i], s))
            return true;
    return false;
}

static struct bar_job *job_new(struct node *n, uint32_t nshards, const struct lock_session *s)
{
    struct bar_job *job = mem_zalloc(sizeof(*job));
    job->target = (struct lock_target){.client = s->client, .root_epoch = s->root_epoch};
    job->nshards = nshards;
    job->n_unbarred = MUTANT(root_unbarred) ? 0 : nshards;
    job->first_request_id = n->next_request;
    n->next_request += nshards;
    for (uint32_t i = 0; i < WINDOW; i++)
        job->slots[i].shard = i;
    return job;
}

static void begin_jobs(struct node *n, struct replica *r)
{
    struct bars *b = &r->bars;
    unsigned position = 0;
    b->endings = r->leases.endings;
    for (const struct lock_session *s = NULL; b->n < BAR_JOBS_MAX && (s = leases_next_session(r, s, &position));)
        if (s->ending && !has_job(b, s))
            b->jobs[b->n++] = job_new(n, kv_nshards(r->kv), s);
}

/* ---- barring ---- */

static void send_due(struct node *n, const struct bar_job *job, struct bar_slot *slot)
{
    uint64_t gid;
    const char *addr = remote_attempt(n, &slot->call, slot->shard, BAR_TIMEOUT_US, &gid);
    if (!addr)
        return;
    buf_clear(&n->scratch);
    lock_target_put(&n->scratch, &job->target);
    struct kv_request q = {.op = KV_LOCK_BAR, .shard = slot->shard, .data = buf_bytes(&n->scratch)};
    node_send(n, addr,
              &(struct msg){.kind = MSG_KV_REQUEST,
                            .id = job->first_request_id + slot->shard,
                            .kv_request = {.gid = gid, .request = q}});
}

static void work_in_slot(struct node *n, struct bar_job *job, struct bar_slot *slot)
{
    if (slot->shard >= job->nshards)
        return;
    send_due(n, job, slot);
    job->deadline_us = MIN(job->deadline_us, slot->call.deadline_us);
}

/* ---- ending ---- */

static void propose_barred(struct node *n, struct replica *r, struct bar_job *job)
{
    uint64_t index = r->applied.index;
    unsigned position = 0;
    for (const struct lock_session *s = NULL; (s = leases_next_session(r, s, &position));) {
        if (is_for(job, s) && leases_propose(n, r, KV_LOCK_BARRED, s, &index)) {
            job->deadline_us = n->now_us + TICK_US;
            return;
        }
    }
    job->last_index = index;
    if (index == r->applied.index) /* The sessions are gone, so no entry will come to end the job. */
        job->deadline_us = n->now_us;
}

static void work_on(struct node *n, struct replica *r, struct bar_job *job)
{
    job->deadline_us = UINT64_MAX;
    if (!job->n_unbarred) {
        propose_barred(n, r, job);
        return;
    }
    for (uint32_t i = 0; i < WINDOW; i++)
        work_in_slot(n, job, &job->slots[i]);
}

static bool end_jobs(struct replica *r)
{
    struct bars *b = &r->bars;
    unsigned kept = 0, before = b->n;
    for (unsigned i = 0; i < before; i++) {
        if (b->jobs[i]->last_index && b->jobs[i]->last_index <= r->applied.index)
            mem_free(b->jobs[i]);
        else
            b->jobs[kept++] = b->jobs[i];
    }
    b->n = kept;
    return kept < before;
}

void bars_tick(struct node *n, struct replica *r)
{
    struct bars *b = &r->bars;
    if (end_jobs(r) || b->endings != r->leases.endings)
        begin_jobs(n, r);
    for (unsigned i = 0; i < b->n; i++)
        if (n->now_us >= b->jobs[i]->deadline_us)
            work_on(n, r, b->jobs[i]);
}

/* ---- replies ---- */

/* Each request would otherwise search for its leader anew, and perhaps wait for a dead member. */
static void advance(const struct node *n, struct bar_job *job, struct bar_slot *slot)
{
    uint64_t gid = remote_holder(n, slot->shard), next_gid = remote_holder(n, slot->shard + WINDOW);
    struct bar_route *route = &job->routes[gid % ROUTES];
    *route = (struct bar_route){.gid = gid, .call.member = slot->call.member};
    memcpy(route->call.addr, slot->call.addr, sizeof(route->call.addr));
    route = &job->routes[next_gid % ROUTES];
    slot->shard += WINDOW;
    slot->call = route->gid == next_gid ? route->call : (struct remote_call){0};
}

static void take_reply(struct node *n, struct replica *r, struct bar_job *job, uint32_t shard, const struct kv_reply *a)
{
    struct bar_slot *slot = &job->slots[shard % WINDOW];
    if (slot->shard != shard || (a->err && !slot->call.waiting))
        return;
    if (a->err) {
        remote_retry(n, &slot->call, a->err == RGKV_NOT_LEADER ? a->leader_addr : "");
    } else {
        advance(n, job, slot);
        job->n_unbarred--;
    }
    if (job->n_unbarred)
        work_in_slot(n, job, slot);
    else
        work_on(n, r, job);
}

void bars_reply(struct node *n, const struct msg *m)
{
    for (unsigned i = 0; i < n->n_replicas; i++) {
        struct replica *r = n->replicas[i];
        for (unsigned k = 0; r->state == REPLICA_RUNNING && k < r->bars.n; k++) {
            struct bar_job *job = r->bars.jobs[k];
            if (m->id - job->first_request_id < job->nshards)
                take_reply(n, r, job, (uint32_t)(m->id - job->first_request_id), &m->kv_reply);
        }
    }
}

uint64_t bars_deadline_us(const struct node *n, const struct replica *r)
{
    uint64_t at_us = UINT64_MAX;
    for (unsigned i = 0; i < r->bars.n; i++)
        at_us = MIN(at_us, r->bars.jobs[i]->deadline_us);
    return at_us;
}

void bars_step_down(struct node *n, struct replica *r)
{
    for (unsigned i = 0; i < r->bars.n; i++)
        mem_free(r->bars.jobs[i]);
    r->bars = (struct bars){0};
}
