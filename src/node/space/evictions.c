#include "node/space/evictions.h"

#include "kv/open_uploads.h"
#include "node/internal.h"

#define SEARCH_PAUSE_US 250000u /* After a search that has found nothing to evict. */
#define LOOK_US 1000000u
#define STALL_US 30000000u /* The controller begins a move much sooner, unless it lacks space or a machine. */
/* Within this time an upload that is in doubt is either renewed or evicted. */
#define VERDICT_US (UPLOAD_IDLE_US + UPLOAD_OVERDUE_US)

static_assert(VERDICT_US + 2 * OLD_VERSION_FULL_TTL_US < SPACE_WAIT_US, "the space returns while the writer waits");

bool evictions_disk_wants_space(const struct node *n, const struct replica *r)
{
    return n->now_us < n->evictions.wanted_until_us || replica_disk_full(n, r);
}

void evictions_space_wanted(const struct node *n, struct replica *r)
{
    r->evictions.wanted_until_us = n->now_us + UPLOAD_OVERDUE_US;
}

/* The returning space is sampled each second, so it shows an evicted upload only after a moment. */
void evictions_applied(struct node *n) { n->evictions.returning_until_us = n->now_us + UPLOAD_OVERDUE_US; }

/* Returns how long an upload may be silent before it is evicted for disk space. UINT64_MAX: the disks have enough. */
static uint64_t tolerated_silence_us(const struct node *n, const struct replica *r)
{
    if (n->now_us < r->evictions.wanted_until_us || evictions_disk_wants_space(n, r))
        return UPLOAD_IDLE_US;
    return member_disks_any_below(n, r, MARK_STEP) ? UPLOAD_TTL_US : UINT64_MAX;
}

/* True if a shard is to move to the group of `r`, but no move at all is running. Only the controller knows why. */
static bool awaits_stalled_move(const struct node *n, const struct replica *r)
{
    bool awaits = false;
    for (uint32_t i = 0; i < n->view.nshards; i++) {
        const struct ctrl_shard *s = &n->view.shards[i];
        if (s->target)
            return false;
        awaits |= s->holder && s->wanted != s->holder && s->wanted == r->desc.gid;
    }
    return awaits && r->desc.gid;
}

/* Asks for the space of idle uploads while a copy on this node, or a move to it, waits for space. */
static void look_at_upkeep(struct node *n)
{
    struct node_evictions *e = &n->evictions;
    bool is_stalled = false, lacks_space = false;
    for (unsigned i = 0; i < n->n_replicas; i++) {
        const struct replica *r = n->replicas[i];
        is_stalled |= awaits_stalled_move(n, r);
        lacks_space |= r->install.room.missing_bytes || r->rebuild.room.missing_bytes;
    }
    if (!is_stalled || !e->stalled_since_us)
        e->stalled_since_us = is_stalled ? n->now_us : 0;
    if (lacks_space || (is_stalled && n->now_us - e->stalled_since_us >= STALL_US))
        e->wanted_until_us = n->now_us + UPLOAD_OVERDUE_US;
    e->next_look_us = n->now_us + LOOK_US;
}

void evictions_tick(struct node *n, struct replica *r)
{
    struct replica_evictions *e = &r->evictions;
    struct kv_command c;
    if (n->now_us >= n->evictions.next_look_us)
        look_at_upkeep(n);
    if (!replica_is_leader(r) || n->stopping)
        return;
    if (n->now_us - e->last_tick_us > UPLOAD_OVERDUE_US) /* A new or stalled leader first waits for renewals. */
        e->next_search_us = n->now_us + UPLOAD_OVERDUE_US;
    e->last_tick_us = n->now_us;
    if (!kv_has_uploads(r->kv) || n->now_us < e->next_search_us)
        return;
    if (!kv_next_eviction(r->kv, tolerated_silence_us(n, r), replica_time_us(n, r), &c)) {
        e->next_search_us = n->now_us + SEARCH_PAUSE_US;
        return;
    }
    replica_propose_clock(n, r, &c);
    if (tolerated_silence_us(n, r) == UPLOAD_IDLE_US)
        e->urgent_until_us = n->now_us + LOOK_US;
}

bool evictions_are_urgent(const struct node *n, const struct replica *r)
{
    return n->now_us < r->evictions.urgent_until_us;
}

static bool has_machine(const struct replica *r) { return r->state == REPLICA_RUNNING && r->kv; }

/* A follower knows only the time of its last entry. */
static uint64_t group_time_us(const struct node *n, const struct replica *r)
{
    return replica_is_leader(r) ? replica_time_us(n, r) : kv_time_us(r->kv) + 1;
}

/* Records a refused client. True if the client was not refused lately and the list had a free place. */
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

/* True if this node's own disk may be why a write of `bytes` was refused. The margin covers the writes in flight. */
static bool disk_lacks(const struct node *n, const struct replica *r, uint64_t bytes)
{
    uint64_t room = n->disk_free - MIN(n->disk_free, disk_low_water_bytes(n->disk_total) + DISK_BATCH_MARGIN_BYTES);
    return replica_disk_full(n, r) || (n->disk_total && room <= bytes);
}

/* Returns the size of the uploads that are in doubt for the client. `of_disk` includes those of the node's other
 * groups. Their leaders may see signs of life that are not logged, so they count only for VERDICT_US after a spell
 * begins. */
static uint64_t doubtful_bytes(const struct node *n, const struct replica *r, uint64_t client, bool of_disk)
{
    bool counts_others = of_disk && n->now_us < n->evictions.spell_began_us + VERDICT_US;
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
    bool of_disk = disk_lacks(n, r, bytes);
    uint64_t doubtful = doubtful_bytes(n, r, q->client, of_disk);
    if (!doubtful || !returning_is_expected_with(n, r, doubtful, bytes))
        return n->now_us < n->evictions.returning_until_us;
    evictions_space_wanted(n, r);
    if (of_disk)
        n->evictions.wanted_until_us = n->now_us + UPLOAD_OVERDUE_US;
    return true;
}

void evictions_want(struct node *n, uint64_t gid, uint32_t shard, uint64_t id)
{
    const struct replica *r = node_kv_leader(n, gid);
    if (r && replica_serves_shard(r, shard))
        kv_upload_want(r->kv, shard, id);
}
