#include "node/space/evictions.h"

#include "kv/open_uploads.h"
#include "node/internal.h"

#define SEARCH_PAUSE_US 250000u /* After a search that has found nothing to evict. */
/* Within this time an upload that is in doubt is either renewed or evicted. */
#define VERDICT_US (UPLOAD_IDLE_US + UPLOAD_OVERDUE_US)

static_assert(VERDICT_US + 2 * OLD_VERSION_FULL_TTL_US < SPACE_WAIT_US, "the space returns while the writer waits");

/* Returns the silence after which the disks need the space of an upload, or UINT64_MAX. */
static uint64_t tolerated_silence_us(const struct node *n, const struct replica *r)
{
    if (n->now_us < r->evictions.wanted_until_us || leadership_majority_is_full(n, r))
        return UPLOAD_IDLE_US;
    return member_disks_any_below(n, r, MARK_STEP) ? UPLOAD_TTL_US : UINT64_MAX;
}

void evictions_tick(struct node *n, struct replica *r)
{
    struct replica_evictions *e = &r->evictions;
    struct kv_command c;
    if (!replica_is_leader(r) || n->stopping)
        return;
    if (n->now_us - e->last_tick_us > UPLOAD_OVERDUE_US) /* A new or stalled leader first waits for renewals. */
        e->next_search_us = n->now_us + UPLOAD_OVERDUE_US;
    e->last_tick_us = n->now_us;
    if (!kv_has_uploads(r->kv) || n->now_us < e->next_search_us)
        return;
    if (kv_next_eviction(r->kv, tolerated_silence_us(n, r), replica_time_us(n, r), &c))
        replica_propose_clock(n, r, &c);
    else
        e->next_search_us = n->now_us + SEARCH_PAUSE_US;
}

static bool has_machine(const struct replica *r) { return r->state == REPLICA_RUNNING && r->kv; }

/* A follower knows only the time of its last entry. */
static uint64_t group_time_us(const struct node *n, const struct replica *r)
{
    return replica_is_leader(r) ? replica_time_us(n, r) : kv_time_us(r->kv) + 1;
}

/* Remembers a refused client. True: it was not refused lately. */
static bool note_client(struct node *n, uint64_t client)
{
    struct refused_client *place = NULL;
    bool is_known = false;
    for (size_t i = 0; i < ARRAY_LEN(n->evictions.refused) && !is_known; i++) {
        struct refused_client *c = &n->evictions.refused[i];
        is_known = c->client == client && n->now_us < c->until_us;
        if (is_known || n->now_us >= c->until_us)
            place = c;
    }
    if (place)
        *place = (struct refused_client){client, n->now_us + UPLOAD_OVERDUE_US};
    return place && !is_known;
}

static void begin_spell(struct node *n)
{
    n->evictions.spell_began_us = n->now_us;
    for (unsigned i = 0; i < n->n_replicas; i++)
        if (has_machine(n->replicas[i]))
            n->replicas[i]->evictions.spell_began_us = group_time_us(n, n->replicas[i]);
}

/* The other groups on a full disk evict their uploads, too. Their leaders may hear signs of life that are not logged,
 * so those uploads count only at the beginning of a spell. */
static uint64_t doubtful_bytes(const struct node *n, const struct replica *r, uint64_t client)
{
    bool counts_others = replica_disk_full(n, r) && n->now_us < n->evictions.spell_began_us + VERDICT_US;
    uint64_t bytes = 0;
    for (unsigned i = 0; i < n->n_replicas; i++) {
        const struct replica *other = n->replicas[i];
        if (has_machine(other) && (other == r || counts_others))
            bytes +=
                kv_doubtful_upload_bytes(other->kv, client, other->evictions.spell_began_us, group_time_us(n, other));
    }
    return bytes;
}

bool evictions_note_refusal(struct node *n, struct replica *r, const struct kv_request *q, uint64_t bytes)
{
    if (note_client(n, q->client))
        begin_spell(n);
    kv_upload_refused(r->kv, q, replica_time_us(n, r));
    uint64_t doubtful = doubtful_bytes(n, r, q->client);
    if (!doubtful || !returning_is_expected_with(n, r, doubtful, bytes))
        return false;
    r->evictions.wanted_until_us = n->now_us + UPLOAD_OVERDUE_US;
    return true;
}

void evictions_want(struct node *n, uint64_t gid, uint32_t shard, uint64_t id)
{
    const struct replica *r = node_kv_leader(n, gid);
    if (r && replica_serves_shard(r, shard))
        kv_upload_want(r->kv, shard, id);
}
