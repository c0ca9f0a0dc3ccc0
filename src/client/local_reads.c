/* The client's part of local reads (V14, P150). Only the first *copy* (transmission) of a read goes to the local node.
 *
 *     first copy ──▶ the local node ──success──▶ done
 *                         │ error, silence, link down            the first success wins
 *                         ▼
 *                    the leader, as an ordinary read ──▶ done
 *
 * A node that replies is working through its queue, so the timeout counts from its last reply. Local reads pause if
 * the leader keeps answering first (local_record.h).
 *
 * On a busy machine the local node often misses the timeout and still answers first. The timeout is then extended for a
 * while, so that useless copies do not fill the link to the leader. */
#include "base/mutant.h"
#include "client/engine.h"

#define SILENCE_US 5000u /* The base timeout. An SSD needs far less, a hard disk's seek more. */
#define PATIENCE_FACTOR 8u
#define PATIENCE_US 5000000u
#define LOSS_DEBT 4u
#define DEBT_MAX (3 * LOSS_DEBT)
#define PAUSE_MIN_US 1000000u
#define PAUSE_MAX_US 16000000u

static uint64_t silence_us(const struct client *c, const struct group *g, const struct request *r)
{
    const struct kv_request *q = &r->kv;
    if (request_serves_extents(r)) /* The leader never gets it. */
        return LOCAL_QUEUED_US;
    uint64_t bytes = q->op == KV_GET ? MIN(q->length, DATA_BYTES_MAX) : q->op == KV_LIST ? DATA_BYTES_MAX / 8 : 0;
    return (SILENCE_US + bytes / LOCAL_BYTES_PER_US) * (c->now_us < g->local_patient_until_us ? PATIENCE_FACTOR : 1);
}

/* Chooses the version that the local node must serve. A read with KV_IF_VERSION names the version that it asks for, or
 * the leased version if the file has only grown since. Any other read names the leased version if `may_be_overtaken`
 * is set, and otherwise no version. */
void local_reads_name_version(struct client *c, struct request *r)
{
    struct kv_request *q = &r->kv;
    if (!c->has_view || !kv_by_number(q) || !cache_knows_read(q))
        return;
    const struct kv_attr *leased = c->cache ? cache_attr_for_read(c->cache, q, c->now_us) : NULL;
    if (leased)
        q->hints.file_bytes = leased->size;
    if (q->flags & KV_IF_VERSION)
        q->local.version = leased && kv_attr_continues(leased, q->version) ? leased->version : q->version;
    else if (leased && q->hints.may_be_overtaken)
        q->local.version = leased->version;
}

struct link *local_reads_route(struct client *c, struct group *g, struct request *r)
{
    bool may = !r->copies && c->now_us >= g->local.paused_until_us;
    struct link *l = may && (r->kv.local.version || !r->cache.began) ? group_local_link(c, g) : NULL;
    bool races = l && !(g->led && l == g->target) && !MUTANT(local_awaited);
    r->local_silence_us = races ? silence_us(c, g, r) : 0;
    if (l)
        r->local_us = MAX(c->now_us, 1);
    else if (!request_serves_extents(r))
        r->kv.local = (struct kv_local_read){0};
    return l;
}

uint64_t local_reads_due_us(const struct request *r)
{
    return MIN(MAX(r->sent_us, r->link->heard_us) + r->local_silence_us, r->sent_us + LOCAL_QUEUED_US);
}

void local_record_win(struct local_record *record)
{
    record->debt -= record->debt > 0;
    if (!record->debt)
        record->pause_us = 0;
}

/* One stall of the local node lets the leader win all reads in flight, so these reads count as a single loss. */
void local_record_loss(struct local_record *record, uint64_t sent_us, uint64_t now_us)
{
    if (sent_us < record->lost_us)
        return;
    record->lost_us = now_us;
    record->debt = MIN(record->debt + LOSS_DEBT, DEBT_MAX);
    if (record->debt < DEBT_MAX || MUTANT(local_never_avoided))
        return;
    record->pause_us = MIN(MAX(2 * record->pause_us, PAUSE_MIN_US), PAUSE_MAX_US);
    record->paused_until_us = now_us + record->pause_us;
}

void local_reads_answered(struct client *c, const struct request *r, bool locally)
{
    struct group *g = group_known(c, r->gid);
    if (!g)
        return;
    if (locally && r->copies > 1)
        g->local_patient_until_us = c->now_us + PATIENCE_US;
    if (locally)
        local_record_win(&g->local);
    else
        local_record_loss(&g->local, r->local_us, c->now_us);
}
