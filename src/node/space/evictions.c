#include "node/space/evictions.h"

#include "kv/open_uploads.h"
#include "node/internal.h"

#define SEARCH_PAUSE_US 250000u /* After a search that has found nothing to evict. */
#define LOOK_US 1000000u
#define STALL_US 30000000u /* The controller begins a move much sooner, unless it lacks space or a machine. */
/* Silences are measured in these steps. A sign of life may arrive up to one step after its mount has died. */
#define SILENCE_STEP_US 250000u
/* Within this time an upload that is in doubt is either renewed or evicted. */
#define VERDICT_US (UPLOAD_IDLE_US + UPLOAD_OVERDUE_US)

static_assert(UPLOAD_OVERDUE_US % SILENCE_STEP_US == 0, "the steps end at 0");
static_assert(VERDICT_US + 2 * OLD_VERSION_FULL_TTL_US < SPACE_WAIT_US, "the space returns while the writer waits");

bool evictions_disk_wants_space(const struct node *n, const struct replica *r)
{
    return n->now_us < n->evictions.wanted_until_us || replica_disk_full(n, r);
}

void evictions_space_wanted(const struct node *n, struct replica *r)
{
    r->evictions.wanted_until_us = n->now_us + UPLOAD_OVERDUE_US;
}

/* The returning space is sampled only once a second, so after an eviction writers are told to wait for a moment. */
void evictions_applied(struct node *n, struct replica *r, bool has_evicted)
{
    r->evictions.applied_us = n->now_us;
    if (has_evicted)
        n->evictions.returning_until_us = n->now_us + UPLOAD_OVERDUE_US;
}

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

/* Returns the group's current time. A follower lacks the group's clock, so it adds the time since its last entry. */
static uint64_t group_time_us(const struct node *n, const struct replica *r)
{
    return replica_is_leader(r) ? replica_time_us(n, r) : kv_time_us(r->kv) + (n->now_us - r->evictions.applied_us);
}

/* True if this node's own disk may be why a write of `bytes` was refused. The margin covers the writes in flight. */
static bool disk_lacks(const struct node *n, const struct replica *r, uint64_t bytes)
{
    uint64_t room = n->disk_free - MIN(n->disk_free, disk_low_water_bytes(n->disk_total) + DISK_BATCH_MARGIN_BYTES);
    return replica_disk_full(n, r) || (n->disk_total && room <= bytes);
}

struct refusal {
    const struct replica *leader;
    uint64_t client, bytes;
    bool of_disk; /* The uploads of the node's other groups count, too. */
};

/* True if the uploads that have been silent for `silence_us` could free enough space. The client's own uploads count
 * only if they are overdue. */
static bool silent_uploads_suffice(const struct node *n, struct refusal w, uint64_t silence_us)
{
    uint64_t bytes = 0;
    for (unsigned i = 0; i < n->n_replicas; i++) {
        const struct replica *r = n->replicas[i];
        if (has_machine(r) && (r == w.leader || w.of_disk))
            bytes += kv_doubtful_upload_bytes(r->kv, w.client, silence_us, group_time_us(n, r));
    }
    return bytes && returning_is_expected_with(n, w.leader, bytes, w.bytes);
}

/* Returns how long the write must have waited before its refusal is final (P158). After such a wait, the uploads that
 * have been silent since the write's first refusal are too small to free enough space. The wait for overdue uploads of
 * other groups is bounded, because their leaders may see signs of life that are not logged. */
static uint64_t doubt_us(const struct node *n, struct refusal w)
{
    if (!silent_uploads_suffice(n, w, 0))
        return 0;
    if (silent_uploads_suffice(n, (struct refusal){w.leader, w.client, w.bytes}, UPLOAD_OVERDUE_US))
        return SPACE_WAIT_US;
    uint64_t silence_us = UPLOAD_OVERDUE_US;
    while (silence_us && !silent_uploads_suffice(n, w, silence_us))
        silence_us -= SILENCE_STEP_US;
    return silence_us == UPLOAD_OVERDUE_US ? VERDICT_US : silence_us + 2 * SILENCE_STEP_US;
}

uint64_t evictions_note_refusal(struct node *n, struct replica *r, const struct kv_request *q, uint64_t bytes)
{
    kv_upload_refused(r->kv, q, replica_time_us(n, r));
    const struct refusal w = {r, q->client, bytes, disk_lacks(n, r, bytes)};
    uint64_t wait_us = doubt_us(n, w);
    if (wait_us)
        evictions_space_wanted(n, r);
    if (wait_us && w.of_disk)
        n->evictions.wanted_until_us = n->now_us + UPLOAD_OVERDUE_US;
    return n->now_us < n->evictions.returning_until_us ? SPACE_WAIT_US : wait_us;
}

void evictions_want(struct node *n, uint64_t gid, uint32_t shard, uint64_t id)
{
    const struct replica *r = node_kv_leader(n, gid);
    if (r && replica_serves_shard(r, shard))
        kv_upload_want(r->kv, shard, id);
}
