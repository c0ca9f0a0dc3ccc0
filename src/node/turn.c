#include "node/turn.h"

#include "node/internal.h"
#include "node/lifecycle.h"
#include "node/parts.h"

static void role_changed(struct node *n, struct replica *r)
{
    struct raft_status s;
    raft_status(r->raft, &s);
    bool led = r->role == RAFT_LEADER, leads = s.role == RAFT_LEADER;
    bool elected = leads && (!led || r->role_term != s.term);
    r->elections += elected;
    r->role_term = s.term;
    if (elected) {
        r->clock.time_base_us = r->kv ? kv_time_us(r->kv) : ctrl_time_us(r->ctrl);
        r->clock.mono_base_us = n->now_us;
        node_event(n, "group %llu: member %llu leads in term %llu", (unsigned long long)r->desc.gid,
                   (unsigned long long)r->desc.member, (unsigned long long)s.term);
    }
    if (leads)
        lifecycle_end_recovery(n, r);
    if (led && (!leads || elected))
        parts_step_down(n, r);
    r->role = s.role;
    if (elected)
        parts_elected(n, r);
    members_wake(r);
    node_report_soon(n);
}

void turn_serve_reads(struct node *n, struct replica *r)
{
    reads_serve(n, r);
    precheck_resume(n, r);
    expiry_reads_served(n, r);
    fs_barrier_reads_served(n, r);
}

bool turn_collect(struct node *n, struct replica *r)
{
    struct raft_ready ready;
    r->dirty = false;
    raft_collect(r->raft, &ready);
    bool snapshot_accepted = ready.snapshot_accepted;
    pipeline_take(n, r, &ready);
    if (r->state != REPLICA_LOG_ONLY)
        apply_enqueue(r, &ready);
    reads_confirm(&r->reads, &ready);
    uint64_t peers[MEMBERS_MAX];
    unsigned n_peers = ready.n_snapshot_peers;
    ASSERT(n_peers <= MEMBERS_MAX);
    memcpy(peers, ready.snapshot_peers, n_peers * sizeof(*peers));
    for (unsigned i = 0; i < ready.n_fetches; i++)
        out_effect(&n->out, &(struct node_effect){.kind = NODE_READ_LOG, .replica = r->id, .fetch = ready.fetches[i]});
    /* The calls below may step raft, which invalidates the pointers in `ready`. */
    if (ready.role_changed)
        role_changed(n, r);
    pipeline_commit(n, r);
    if (r->state == REPLICA_LOG_ONLY)
        log_only_collected(n, r);
    if (r->state == REPLICA_REBUILDING || r->state == REPLICA_LOG_ONLY)
        return snapshot_accepted;
    turn_serve_reads(n, r);
    for (unsigned i = 0; i < n_peers; i++)
        transfer_start(n, r, peers[i]);
    compact_tick(n, r);
    return snapshot_accepted;
}

void turn_apply(struct node *n, struct replica *r)
{
    apply_turn(n, r);
    if (n->failed || r->state != REPLICA_RUNNING)
        return;
    replica_step(n, r, &(struct raft_input){.kind = RAFT_APPLIED, .log_index = r->applied.index});
    turn_serve_reads(n, r);
    parts_applied(n, r);
    install_try(n, r);
}
