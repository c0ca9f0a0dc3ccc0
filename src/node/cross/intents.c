/* Renames to other shards, carried out by the leader of the source's group (P6; kv/cross/intent.c says what they are).
 *
 *   each open intent   ──KV_RENAME_TARGET, piece by piece──▶ leader of the target's group      (each reply has the bytes received)
 *                      ◀──────── outcome ────────── recorded there. ELSEWHERE: another shard is to be asked (kv/cross/redirect.c), which is logged, too
 *                      ──KV_SETTLE──▶ own log
 *
 * Nothing is remembered here that must not be lost: a new leader begins again, the target tells how far it is or how it ended. */
#include "base/mutant.h"
#include "node/core/remote.h"
#include "node/internal.h"

#define PIECE_BYTES (512u << 10)
#define PIECE_TIMEOUT_US 1000000u
#define SETTLE_AGAIN_US 300000u
#define RENAMES_MAX 64u      /* of one replica at once to one group: those to a dead group are never over, and keep no others waiting */

static_assert(PIECE_BYTES + XATTR_BYTES_MAX <= DATA_BYTES_MAX, "the last piece takes the extended attributes along");

struct cross_rename {              /* One open intent that this leader works on. */
    uint32_t shard, target;
    uint64_t number;           /* The intent's number. */
    uint64_t offset;           /* Bytes that the target has. */
    uint64_t recall_serial;    /* The target learns nothing before the recalls up to this one have ended. */
    uint64_t request_id, settle_us;
    struct remote_call call;   /* To the target. Its deadline also times the attempts to settle. */
    bool give_up;              /* The target is out of space, and must log the failure. */
    bool over;                 /* The target has replied with `outcome`, which must be logged here. */
    enum rgkv_err outcome;
    struct kv_shard_hint elsewhere; /* The shard that an ELSEWHERE of the target named. */
};

static struct cross_rename *rename_of(struct replica *r, const struct kv_intent *i)
{
    for (unsigned k = 0; k < r->intents.n; k++)
        if (r->intents.renames[k].shard == i->shard && r->intents.renames[k].number == i->number)
            return &r->intents.renames[k];
    return NULL;
}

static unsigned renames_to(const struct node *n, const struct replica *r, uint64_t gid)
{
    unsigned count = 0;
    for (unsigned k = 0; k < r->intents.n; k++)
        count += remote_holder(n, r->intents.renames[k].target) == gid;
    return count;
}

static struct cross_rename *rename_begin(const struct node *n, struct replica *r, const struct kv_intent *i)
{
    if (renames_to(n, r, remote_holder(n, i->target)) >= RENAMES_MAX)
        return NULL;
    ARRAY_RESERVE_ONE(r->intents.renames, r->intents.n, r->intents.cap);
    struct cross_rename *c = &r->intents.renames[r->intents.n++];
    *c = (struct cross_rename){.shard = i->shard, .target = i->target, .number = i->number, .recall_serial = r->holdback.serial};
    return c;
}

static bool still_open(const struct replica *r, const struct cross_rename *c)
{
    const struct kv_intent *i;
    for (unsigned k = 0; (i = kv_intent_at(r->kv, k)); k++)
        if (i->shard == c->shard && i->number == c->number)
            return true;
    return false;
}

static void renames_prune(struct replica *r)
{
    for (unsigned k = 0; k < r->intents.n;)
        if (still_open(r, &r->intents.renames[k]))
            k++;
        else
            r->intents.renames[k] = r->intents.renames[--r->intents.n];
}

/* ---- asking the target ---- */

static void send_piece(struct node *n, struct replica *r, struct cross_rename *c, const struct kv_intent *i)
{
    struct kv_range range;
    uint64_t gid;
    const char *addr = remote_attempt(n, &c->call, c->target, PIECE_TIMEOUT_US, &gid);
    if (!addr)
        return;
    struct msg m = {.kind = MSG_KV_REQUEST, .id = n->next_request++, .kv_request.gid = gid};
    c->request_id = m.id;
    if (kv_rename_target_request(r->kv, i, c->offset, PIECE_BYTES, &n->scratch, &range, &m.kv_request.request))
        return;
    if (c->give_up) {
        m.kv_request.request.n_ranges = 0;
        m.kv_request.request.data = BYTES_EMPTY;
        m.kv_request.request.intent.outcome = RGKV_FULL;
    }
    node_send(n, addr, &m);
}

static void settle(struct node *n, struct replica *r, struct cross_rename *c, const struct kv_intent *i)
{
    if (n->now_us < c->settle_us)
        return;
    struct kv_command command = {.kind = KV_REQUEST, .time_us = replica_time_us(n, r),
                                 .request = {.op = KV_SETTLE, .shard = i->shard, .flags = KV_NAME_REDIRECTED, .key = i->key,
                                             .intent = {.number = i->number, .outcome = c->outcome}, .key2_hint = c->elsewhere}};
    enum rgkv_err err = replica_propose(n, r, kv_command_encode(&command), 0, 0);
    c->settle_us = c->call.deadline_us = n->now_us + (err ? TICK_US : SETTLE_AGAIN_US);
}

static bool is_held_back(const struct replica *r, const struct cross_rename *c)
{
    return !holdback_has_passed(&r->holdback, c->shard, c->recall_serial);
}

static void work_on(struct node *n, struct replica *r, struct cross_rename *c, const struct kv_intent *i)
{
    if (is_held_back(r, c))
        return;
    if (MUTANT(source_first) && !c->over) {
        c->over = true;
        c->outcome = RGKV_OK;
    }
    if (c->over)
        settle(n, r, c, i);
    else
        send_piece(n, r, c, i);
}

/* ---- answers ---- */

static struct cross_rename *rename_by_request(struct node *n, uint64_t request_id)
{
    for (unsigned i = 0; i < n->n_replicas; i++) {
        struct replica *r = n->replicas[i];
        for (unsigned k = 0; r->state == REPLICA_RUNNING && r->kv && k < r->intents.n; k++)
            if (r->intents.renames[k].call.waiting && r->intents.renames[k].request_id == request_id)
                return &r->intents.renames[k];
    }
    return NULL;
}

static void went_on(struct node *n, struct cross_rename *c, uint64_t have)
{
    c->call.refusals = have > c->offset ? 0 : c->call.refusals + 1;
    c->offset = have;
    c->call.waiting = false;
    c->call.deadline_us = n->now_us + (c->call.refusals ? REMOTE_RETRY_MIN_US : 0);
}

static void answered(struct node *n, struct cross_rename *c, const struct kv_reply *a)
{
    switch (a->err) {
    case RGKV_NOT_LEADER:
        remote_retry(n, &c->call, a->leader_addr);
        return;
    case RGKV_NO_SPACE:
        if (c->give_up) {
            remote_retry(n, &c->call, "");
            return;
        }
        c->give_up = true; /* a refusal of this copy only: the target must log that it will not be */
        c->call.waiting = false;
        c->call.deadline_us = n->now_us;
        return;
    case RGKV_WRONG_GROUP: case RGKV_MOVING: case RGKV_BUSY: case RGKV_UNKNOWN: case RGKV_IO: case RGKV_DAMAGED: case RGKV_NO_MEMORY:
        remote_retry(n, &c->call, "");
        return;
    case RGKV_OK:
        if (a->more) {
            went_on(n, c, a->attr.size);
            return;
        }
        break;
    default:
        break;
    }
    c->over = true;
    c->call.waiting = false;
    /* The target forgets only intents that were settled. One is open again if a recovery has lost that entry (P34). */
    c->outcome = a->err == RGKV_STALE ? RGKV_SESSION_EXPIRED : a->err;
    c->settle_us = 0;
    if (a->err == RGKV_ELSEWHERE) { /* perhaps for some milliseconds only: another rename of that name is between its steps */
        c->elsewhere = (struct kv_shard_hint){.known = a->has_attr, .shard = a->has_attr ? a->attr.size : 0};
        c->settle_us = c->call.deadline_us = n->now_us + REMOTE_RETRY_MIN_US;
    }
}

void intents_reply(struct node *n, const struct msg *m)
{
    struct cross_rename *c = rename_by_request(n, m->id);
    if (!c)
        return;
    answered(n, c, &m->kv_reply);
    for (unsigned i = 0; i < n->n_replicas; i++)
        if (n->replicas[i]->state == REPLICA_RUNNING && n->replicas[i]->kv)
            intents_tick(n, n->replicas[i]);
}

/* ---- time ---- */

void intents_tick(struct node *n, struct replica *r)
{
    if (!replica_is_leader(r) || n->stopping) {
        r->intents.n = 0;
        return;
    }
    renames_prune(r);
    const struct kv_intent *i;
    for (unsigned k = 0; (i = kv_intent_at(r->kv, k)); k++) {
        struct cross_rename *c = rename_of(r, i);
        if (!replica_serves_shard(r, i->shard) || (!c && !(c = rename_begin(n, r, i))))
            continue;
        work_on(n, r, c, i);
    }
}

uint64_t intents_deadline_us(const struct node *n, const struct replica *r)
{
    uint64_t at = UINT64_MAX;
    for (unsigned k = 0; k < r->intents.n; k++)
        if (replica_serves_shard(r, r->intents.renames[k].shard) && !is_held_back(r, &r->intents.renames[k])) /* else an event comes first */
            at = MIN(at, MAX(r->intents.renames[k].call.deadline_us, n->now_us));
    return at;
}

void intents_step_down(struct node *n, struct replica *r)
{
    mem_free(r->intents.renames);
    r->intents = (struct intents){0};
}
