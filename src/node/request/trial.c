#include "base/mutant.h"
#include "node/internal.h"

#define ANSWER_WAIT_US 2000000u
#define LOST_US 2000000u /* A disk is slow once its slow reads add up to this, not after a few delays. */
#define REST_US 2000000u /* Pause after a trial that found no difference. It limits the extra reads. */

static enum rgkv_err verdict_of(const struct replica *r, enum rgkv_err err)
{
    return !err ? RGKV_OK : disk_watch_means_damage(r, err) ? RGKV_DAMAGED : RGKV_IO;
}

/* ---- at the leader ---- */

static void begin(struct node *n, struct replica *r, struct read_wait *read, const struct kv_request *q)
{
    const struct raft_config *c = raft_config(r->raft);
    struct trial *t = &r->trial;
    t->id = n->next_request++;
    t->read = &read->pending;
    t->until_us = n->now_us + ANSWER_WAIT_US;
    t->failed = false;
    t->n_answers = 0;
    ARRAY_FOR_EACH(const struct raft_member, to, c->members, c->n) {
        if (!to->voter || to->id == r->desc.member)
            continue;
        t->answers[t->n_answers++] = (struct trial_answer){to->id, RGKV_PENDING};
        struct msg m = {.kind = MSG_TRIAL, .cluster = n->manifest.cluster};
        m.trial =
            (struct msg_trial){{r->desc.gid, r->desc.incarnation, r->desc.member, to->id}, t->id, read->index, *q};
        struct buf *out = replica_out_to(n, r, to->id);
        if (out)
            msg_encode(&m, out);
    }
}

static bool runs_for(const struct replica *r, const struct pending *read) { return r->trial.read == read; }

/* KV_LOCK_LIST and KV_DAMAGE_LIST also read the leader's memory, so no other member can try them. */
static bool can_be_tried(const struct kv_request *q)
{
    return kv_op_reads(q->op) && !kv_op_does(q->op, KV_DOES_RENEW) && q->op != KV_LOCK_LIST &&
           q->op != KV_DAMAGE_LIST && q->op != KV_WATCH_POLL;
}

void trial_read_is_slow(struct node *n, struct replica *r, struct read_wait *read, const struct kv_request *q)
{
    if (!r->trial.read && n->now_us >= r->trial.next_us && can_be_tried(q))
        begin(n, r, read, q);
}

/* The fastest success, or NULL. */
static const struct trial_answer *best_answer(const struct trial *t)
{
    const struct trial_answer *best = NULL;
    ARRAY_FOR_EACH(const struct trial_answer, a, t->answers, t->n_answers)
        if (!a->err && (!best || a->took_us < best->took_us))
            best = a;
    return best;
}

static unsigned count_answers(const struct trial *t, enum rgkv_err err)
{
    unsigned count = 0;
    ARRAY_FOR_EACH(const struct trial_answer, a, t->answers, t->n_answers)
        count += a->err == err;
    return count;
}

enum rgkv_err trial_read_failed(struct node *n, struct replica *r, struct read_wait *read, const struct kv_request *q,
                                enum rgkv_err err)
{
    struct trial *t = &r->trial;
    if (!can_be_tried(q) || (t->read && t->failed && !runs_for(r, &read->pending)))
        return RGKV_IO;
    if (!runs_for(r, &read->pending))
        begin(n, r, read, q); /* This ends the trial of a slow read, which might hang. */
    t->failed = true;
    const struct trial_answer *success = best_answer(t);
    if (success) {
        leadership_pass_for_read(n, r, success->member);
        return RGKV_IO;
    }
    if (count_answers(t, RGKV_DAMAGED) == t->n_answers || (MUTANT(damaged_by_silence) && n->now_us >= t->until_us))
        return verdict_of(r, err);
    if (!count_answers(t, RGKV_PENDING) || n->now_us >= t->until_us)
        return RGKV_IO;
    pending_set_deadline(n, &read->pending, t->until_us);
    return RGKV_PENDING;
}

void trial_read_served(struct node *n, struct replica *r, const struct pending *read, uint64_t disk_us)
{
    struct trial *t = &r->trial;
    if (!runs_for(r, read) || !mender_has_settled(n, r)) /* A wait for a mend says nothing about the disk. */
        return;
    const struct trial_answer *best = best_answer(t);
    const struct prefetch_queue *queue = &r->prefetch.queues[PREFETCH_READS];
    if (!best || !health_read_is_far_slower(disk_us, 1 + queue->in_flight + queue->waiting, best->took_us)) {
        t->lost_us = 0;
        t->next_us = n->now_us + REST_US;
        return;
    }
    t->lost_us = (n->now_us < t->lost_at_us + DISK_SIGN_LASTS_US ? t->lost_us : 0) + disk_us;
    t->lost_at_us = n->now_us;
    if (t->lost_us >= LOST_US)
        disk_watch_reads_slow(n);
}

void trial_read_ended(struct replica *r, const struct pending *read)
{
    if (!runs_for(r, read))
        return;
    r->trial.id = 0;
    r->trial.read = NULL;
}

void trial_answered(struct replica *r, const struct msg_trial_reply *m)
{
    struct trial *t = &r->trial;
    if (!t->read || m->id != t->id)
        return;
    ARRAY_FOR_EACH(struct trial_answer, a, t->answers, t->n_answers)
        if (a->member == m->envelope.from)
            *a = (struct trial_answer){a->member, m->err, m->took_us};
    reads_resume(&r->reads);
}

/* ---- at another voter ---- */

#define TRIED_READS_MAX 64u /* Reads of all kinds that wait at this member. */

struct tried_read {
    struct read_wait wait;
    struct prefetch_wait prefetch;
    uint64_t leader, id;
    uint64_t begun_us; /* Of the first attempt. 0: the member has not applied the read's index yet. */
    struct msg *request;
};

static struct tried_read *tried_of(struct pending *p) { return CONTAINER_OF(p, tried_read, wait.pending); }

static void answer(struct node *n, struct replica *r, struct pending *p, enum rgkv_err err)
{
    const struct tried_read *t = tried_of(p);
    struct msg m = {.kind = MSG_TRIAL_REPLY};
    m.trial_reply = (struct msg_trial_reply){{r->desc.gid, r->desc.incarnation, r->desc.member, t->leader},
                                             t->id,
                                             err,
                                             t->begun_us ? n->now_us - t->begun_us : 0};
    node_reply(n, p->conn, 0, &m);
}

/* A member that lags could succeed only because it lacks the damaged rows, so it waits for the read's index. */
static bool try_read(struct node *n, struct replica *r, struct pending *p)
{
    struct tried_read *t = tried_of(p);
    struct kv_reply unused;
    if (t->prefetch.job)
        return false;
    if (t->wait.index > r->applied.index)
        return n->now_us >= p->deadline_us;
    t->begun_us = t->begun_us ? t->begun_us : n->now_us;
    buf_clear(&n->scratch);
    enum rgkv_err err = prefetch_read(n, r, prefetch_read_keys, &t->request->kv_request.request, &t->prefetch, &unused);
    if (err == RGKV_PENDING)
        return false;
    answer(n, r, p, verdict_of(r, err));
    return true;
}

static void release(struct replica *r, struct pending *p) { mem_free(tried_of(p)->request); }
static void refuse(struct node *n, struct replica *r, struct pending *p) { answer(n, r, p, RGKV_IO); }

static const struct pending_kind tried_kind = {sizeof(struct tried_read), try_read, release, refuse};

/* A log-only member (P133) can read nothing until it is replaced, so no read must wait for that member. */
void trial_request(struct node *n, struct replica *r, uint64_t conn, const struct msg_trial *m)
{
    const struct msg_envelope back = {r->desc.gid, r->desc.incarnation, r->desc.member, m->envelope.from};
    if (r->state == REPLICA_LOG_ONLY)
        node_reply(n, conn, 0, &(struct msg){.kind = MSG_TRIAL_REPLY, .trial_reply = {back, m->id, RGKV_DAMAGED}});
    if (r->state != REPLICA_RUNNING || !r->kv || reads_count(&r->reads) >= TRIED_READS_MAX ||
        kv_request_check(&m->request, kv_nshards(r->kv)) || !can_be_tried(&m->request))
        return;
    struct tried_read *t = pending_add(n, r, &r->reads.confirmed, &tried_kind, conn, 0);
    t->wait.index = m->index;
    t->leader = m->envelope.from;
    t->id = m->id;
    t->request = reads_copy_request(&(struct msg){.kind = MSG_KV_REQUEST, .kv_request.request = m->request});
    pending_set_deadline(n, &t->wait.pending, n->now_us + ANSWER_WAIT_US);
    reads_resume(&r->reads);
}

void trial_prefetched(struct replica *r, uint64_t job)
{
    for (struct pending *p = r->reads.confirmed.first; p; p = p->next)
        if (p->kind == &tried_kind)
            prefetch_wake(&tried_of(p)->prefetch, job);
}
