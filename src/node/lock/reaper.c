#include "node/lock/reaper.h"

#include "base/mutant.h"
#include "node/internal.h"
#include "node/lock/silences.h"

#define BATCH_MAX 256u        /* Entries that are proposed at once. */
#define LOG_TIME_US 500000u   /* A change of leader loses at most so much time, and that of the election. */
#define CLOCK_STEP_US 500000u /* A leader ticks more often, so a longer step is a jump of its clock, or a stall. */
static_assert(CLOCK_STEP_US <= LIFETIME_GRACE_US, "a jump that passes for a step removes no file early");

/* ---- time ---- */

/* An entry that is not applied yet may set the first TTL. */
static bool may_have_ttl(const struct replica *r)
{
    struct raft_status raft;
    raft_status(r->raft, &raft);
    return kv_has_ttl(r->kv) || raft.last_index > r->applied.index;
}

/* No time may have passed, and if it has, nobody could renew or pin a file meanwhile. */
void reaper_clock_stepped(struct node *n, uint64_t step_us)
{
    if (step_us <= CLOCK_STEP_US || MUTANT(jump_counts))
        return;
    for (unsigned i = 0; i < n->n_replicas; i++) {
        struct replica *r = n->replicas[i];
        if (r->state == REPLICA_RUNNING && r->kv && replica_is_leader(r) &&
            (may_have_ttl(r) || kv_keeps_old_versions(r->kv)))
            r->clock.time_base_us -= step_us;
    }
}

/* A leader may apply entries of earlier terms after its election. The logged time would stand still until the leader's
 * clock had reached theirs, so nothing would expire or be collected. */
static void catch_up(const struct node *n, struct replica *r)
{
    uint64_t time_us = replica_time_us(n, r), logged_us = kv_time_us(r->kv);
    if (time_us < logged_us)
        r->clock.time_base_us += logged_us - time_us;
}

static void keep_time(struct node *n, struct replica *r)
{
    uint64_t time_us = replica_time_us(n, r), logged_us = kv_time_us(r->kv);
    if (kv_has_ttl(r->kv) && time_us >= logged_us + LOG_TIME_US && !replica_disk_full(n, r) && !MUTANT(time_unlogged))
        replica_propose_clock(n, r, &(struct kv_command){.kind = KV_CLOCK, .time_us = time_us});
}

/* ---- removals ---- */

/* Removals make room, so a full disk does not stop them. */
static void propose_removals(struct node *n, struct replica *r)
{
    struct due_file files[BATCH_MAX];
    struct raft_status raft;
    struct kv_command c = {.kind = KV_REQUEST,
                           .time_us = replica_time_us(n, r),
                           .request = {.op = KV_EXPIRE, .flags = KV_IF_INO, .now_ns = (int64_t)node_wall_us(n) * 1000}};
    raft_status(r->raft, &raft);
    if (r->reaper.term == raft.term && r->reaper.index > r->applied.index)
        return;
    unsigned count = kv_due_files(r->kv, c.time_us, files, BATCH_MAX);
    for (unsigned i = 0; i < count; i++) {
        c.request.shard = files[i].shard;
        c.request.ino = files[i].ino;
        if (replica_propose(n, r, kv_command_encode(&c), 0, 0))
            return;
        r->reaper.index = raft.last_index + 1 + i;
        r->reaper.term = raft.term;
    }
}

void reaper_tick(struct node *n, struct replica *r)
{
    if (!replica_is_leader(r))
        return;
    catch_up(n, r);
    if (!replica_has_floor(r))
        return;
    if (r->reaper.sessions_opened != kv_owner_sessions_opened(r->kv)) {
        r->reaper.sessions_opened = kv_owner_sessions_opened(r->kv);
        leases_follow_all(n, r);
    }
    propose_removals(n, r);
    keep_time(n, r);
}

/* ---- owners ---- */

static bool is_admitted(struct node *n, struct replica *r, uint64_t client)
{
    bool admitted = true;
    uint32_t shard;
    for (unsigned i = 0; kv_lock_shard_at(r->kv, i, &shard); i++) {
        const struct lock_session *s = replica_serves_shard(r, shard) ? kv_owner_session(r->kv, shard, client) : NULL;
        if (s && !MUTANT(owner_unheard))
            admitted &= silences_admit(n, r, s);
    }
    if (!admitted)
        silences_tick(n, r);
    return admitted;
}

bool reaper_renew_owner(struct node *n, struct replica *r, uint64_t client, struct kv_reply *ret_reply)
{
    if (!is_admitted(n, r, client))
        return false;
    buf_clear(&n->scratch);
    for (uint32_t shard = 0; shard < kv_nshards(r->kv); shard++) {
        if (!replica_serves_shard(r, shard))
            continue;
        const struct lock_session *s = kv_owner_session(r->kv, shard, client);
        if (s && !MUTANT(owner_unheard))
            leases_confirm(n, r, &(struct lock_renewal){.shard = shard, .token = s->token});
        struct owner_status status = {shard, s ? s->token : 0, s && kv_owned_file_after(r->kv, s, 0)};
        owner_status_put(&n->scratch, &status);
    }
    *ret_reply = (struct kv_reply){.data = buf_bytes(&n->scratch)};
    return true;
}
