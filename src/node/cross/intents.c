/* Renames to other shards, carried out by the leader of the source's group (P6; kv/cross/intent.c says what they are).
 *
 *   each open intent   ──KV_RENAME_TARGET, piece by piece──▶ leader of the target's group      (each reply has the bytes received)
 *                      ◀──────── outcome ────────── recorded there. ELSEWHERE: another shard is to be asked (kv/cross/redirect.c), which is logged, too
 *                      ──KV_SETTLE──▶ own log
 *
 * Nothing is remembered here that must not be lost: a new leader begins again, the target tells how far it is or how it ended. */
#include <utlist.h>

#include "base/mutant.h"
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
    struct remote_call call;   /* To the target: one for each piece. */
    uint64_t settle_us;        /* Time of the next attempt to log the outcome. */
    enum rgkv_err failure;     /* The target must log it. FULL: it is out of space. DAMAGED: the file is unreadable. */
    bool over;                 /* The target has replied with `outcome`, which must be logged here. */
    enum rgkv_err outcome;
    struct kv_shard_hint elsewhere; /* The shard that an ELSEWHERE of the target named. */
    struct cross_rename *prev, *next;
};

static remote_replied piece_replied;

static struct cross_rename *rename_of(struct replica *r, const struct kv_intent *i)
{
    struct cross_rename *c = r->intents.renames;
    while (c && (c->shard != i->shard || c->number != i->number))
        c = c->next;
    return c;
}

static unsigned renames_to(const struct node *n, const struct replica *r, uint64_t gid)
{
    unsigned count = 0;
    for (const struct cross_rename *c = r->intents.renames; c; c = c->next)
        count += remote_holder(n, c->target) == gid;
    return count;
}

static struct cross_rename *rename_begin(struct node *n, struct replica *r, const struct kv_intent *i)
{
    if (renames_to(n, r, remote_holder(n, i->target)) >= RENAMES_MAX)
        return NULL;
    struct cross_rename *c = mem_alloc(sizeof(*c));
    *c = (struct cross_rename){.shard = i->shard, .target = i->target, .number = i->number, .recall_serial = r->holdback.serial};
    DL_APPEND(r->intents.renames, c);
    remote_begin(n, r, &c->call, MSG_KV_REPLY, piece_replied);
    return c;
}

static void rename_free(struct intents *all, struct cross_rename *c)
{
    remote_end(&c->call);
    DL_DELETE(all->renames, c);
    mem_free(c);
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
    struct cross_rename *c, *next;
    DL_FOREACH_SAFE(r->intents.renames, c, next)
        if (!still_open(r, c))
            rename_free(&r->intents, c);
}

/* ---- asking the target ---- */

/* Call it right after a failed read. True if the cause is a bad row that could not be repaired. The rename does not
 * wait for an unreachable member that may have the row, because its lock would keep the file from being removed. */
static bool read_failed_finally(struct node *n, struct replica *r)
{
    const struct bad_row *bad = mender_collect(n, r);
    return bad ? bad->state != BAD_ROW_NEW : mender_bad_rows(r) == BAD_ROWS_MAX;
}

/* Returns the hold that goes to the target with the file (P154), or 0. */
static uint64_t hold_to_carry(const struct replica *r, const struct kv_intent *i, uint64_t ino)
{
    const struct hold_id id = holds_find(r, i->shard, ino);
    return id.client == i->client && !MUTANT(hold_rename_unheld) ? id.number : 0;
}

static void send_piece(struct node *n, struct replica *r, struct cross_rename *c, const struct kv_intent *i)
{
    struct kv_range range;
    struct kv_request q;
    const enum rgkv_err err =
        kv_rename_target_request(r->kv, i, c->offset, c->failure ? 0 : PIECE_BYTES, &n->scratch, &range, &q);
    if (err) {
        const bool fails = !c->failure && (err == RGKV_CROSS_SHARD || read_failed_finally(n, r));
        c->failure = fails ? RGKV_DAMAGED : c->failure;
        c->call.due_us = n->now_us + (fails ? 0 : PIECE_TIMEOUT_US);
        return;
    }
    if (c->failure) {
        q.n_ranges = 0;
        q.data = BYTES_EMPTY;
        q.intent.outcome = c->failure;
    }
    q.hold = q.op == KV_RENAME_TARGET && !c->failure ? hold_to_carry(r, i, q.target.ino) : 0;
    remote_send_kv(n, &c->call, &q, PIECE_TIMEOUT_US);
}

/* The rename of a client that follows no redirects would go to the same shard for ever. It fails like that client's
 * other requests for the directory (kv/cross/redirect.c). */
static enum rgkv_err outcome_of(const struct cross_rename *c, const struct kv_intent *i)
{
    return c->outcome == RGKV_ELSEWHERE && !(i->flags & KV_FOLLOWS_REDIRECTS) ? RGKV_NOT_PERMITTED : c->outcome;
}

static void settle(struct node *n, struct replica *r, struct cross_rename *c, const struct kv_intent *i)
{
    struct kv_command command = {.kind = KV_REQUEST, .time_us = replica_time_us(n, r),
                                 .request = {.op = KV_SETTLE, .shard = i->shard, .flags = KV_NAME_REDIRECTED, .key = i->key,
                                             .intent = {.number = i->number, .outcome = outcome_of(c, i)}, .key2_hint = c->elsewhere}};
    enum rgkv_err err = replica_propose(n, r, kv_command_encode(&command), 0, 0);
    if (!err)
        precheck_note_step(r, &command.request);
    c->settle_us = n->now_us + (err ? TICK_US : SETTLE_AGAIN_US);
}

/* UINT64_MAX: an event comes first. */
static uint64_t work_due_us(const struct replica *r, const struct cross_rename *c)
{
    if (!replica_serves_shard(r, c->shard) || !holdback_has_passed(&r->holdback, c->shard, c->recall_serial))
        return UINT64_MAX;
    return c->over ? c->settle_us : c->call.due_us;
}

static void work_on(struct node *n, struct replica *r, struct cross_rename *c, const struct kv_intent *i)
{
    if (n->now_us < work_due_us(r, c))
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

/* ---- replies ---- */

static void take_outcome(struct node *n, struct cross_rename *c, const struct kv_reply *a)
{
    remote_end(&c->call);
    c->over = true;
    /* The target forgets only intents that were settled. One is open again if a recovery has lost that entry (P34). */
    c->outcome = a->err == RGKV_STALE ? RGKV_SESSION_EXPIRED : a->err;
    if (a->err == RGKV_ELSEWHERE) { /* perhaps for some milliseconds only: another rename of that name is between its steps */
        c->elsewhere = (struct kv_shard_hint){.known = a->has_attr, .shard = a->has_attr ? a->attr.size : 0};
        c->settle_us = n->now_us + REMOTE_RETRY_MIN_US;
    }
}

static void piece_replied(struct node *n, struct replica *r, struct remote_call *call, const struct msg *m)
{
    struct cross_rename *c = CONTAINER_OF(call, cross_rename, call);
    const struct kv_reply *a = &m->kv_reply;
    if (a->err == RGKV_NO_SPACE && !c->failure) {
        c->failure = RGKV_FULL; /* Only this copy was refused. The target must log that the rename fails. */
        remote_begin(n, r, call, MSG_KV_REPLY, piece_replied);
    } else if (a->err == RGKV_NO_SPACE || (remote_is_transient(a->err) && a->err != RGKV_DAMAGED)) {
        remote_retry(n, call, a->leader_addr);
    } else if (!a->err && a->more) {
        remote_begin(n, r, call, MSG_KV_REPLY, piece_replied);
        call->due_us = a->attr.size > c->offset ? 0 : n->now_us + REMOTE_RETRY_MIN_US;
        c->offset = a->attr.size;
    } else {
        take_outcome(n, c, a);
    }
    intents_tick(n, r);
}

/* ---- time ---- */

void intents_tick(struct node *n, struct replica *r)
{
    if (!replica_is_leader(r) || !replica_has_floor(r) || n->stopping) {
        intents_step_down(n, r);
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
    for (const struct cross_rename *c = r->intents.renames; c; c = c->next)
        at = MIN(at, work_due_us(r, c));
    return MAX(at, n->now_us);
}

void intents_step_down(struct node *n, struct replica *r)
{
    while (r->intents.renames)
        rename_free(&r->intents, r->intents.renames);
}
