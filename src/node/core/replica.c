#include "base/disk_marks.h"
#include "base/mutant.h"
#include "node/internal.h"

struct replica *replica_create(struct node *n, const struct manifest_replica *desc)
{
    struct replica *r = mem_zalloc(sizeof(*r));
    r->id = n->next_replica++;
    r->desc = *desc;
    n->replicas = mem_realloc(n->replicas, (n->n_replicas + 1) * sizeof(*n->replicas));
    n->replicas[n->n_replicas++] = r;
    return r;
}

void replica_close_machine(struct replica *r)
{
    kv_free(r->kv);
    ctrl_free(r->ctrl);
    r->kv = NULL;
    r->ctrl = NULL;
}

void replica_save_flags(struct node *n, const struct replica *r)
{
    for (unsigned k = 0; k < n->manifest.n_replicas; k++) {
        struct manifest_replica *m = &n->manifest.replicas[k];
        if (m->member != r->desc.member || m->gid != r->desc.gid)
            continue;
        *m = r->desc;
        m->old |= n->epochs.set_back || n->identity.holder[0]; /* boot_epoch_mark_old() has marked only the manifest. */
    }
    node_save_manifest(n);
}

struct replica *node_replica(const struct node *n, uint32_t id)
{
    for (unsigned i = 0; i < n->n_replicas; i++)
        if (n->replicas[i]->id == id)
            return n->replicas[i];
    return NULL;
}

struct replica *node_member(struct node *n, uint64_t gid, uint64_t incarnation, uint64_t member)
{
    for (unsigned i = 0; i < n->n_replicas; i++) {
        const struct manifest_replica *d = &n->replicas[i]->desc;
        if (d->gid == gid && d->incarnation == incarnation && d->member == member)
            return n->replicas[i];
    }
    return NULL;
}

/* A damaged member may run beside its successor (P133). */
static bool is_preferred(const struct replica *r, const struct replica *other)
{
    if (r->desc.incarnation != other->desc.incarnation)
        return r->desc.incarnation > other->desc.incarnation;
    return replica_is_leader(r);
}

struct replica *node_group(struct node *n, uint64_t gid)
{
    struct replica *found = NULL;
    for (unsigned i = 0; i < n->n_replicas; i++) {
        struct replica *r = n->replicas[i];
        if (r->desc.gid == gid && r->state == REPLICA_RUNNING && (!found || is_preferred(r, found)))
            found = r;
    }
    return found;
}

struct replica *node_kv_leader(struct node *n, uint64_t gid)
{
    struct replica *r = node_group(n, gid);
    return r && r->kv && replica_serves(n, r) ? r : NULL;
}

unsigned node_long_jobs(const struct node *n)
{
    unsigned jobs = 0;
    for (unsigned i = 0; i < n->n_replicas; i++)
        jobs += n->replicas[i]->compact.flushing + n->replicas[i]->trim.running;
    return jobs;
}

/* ---- members and roles ---- */

const struct ctrl_member *replica_member_in_view(const struct node *n, const struct replica *r, uint64_t member)
{
    const struct ctrl_group *g = r->desc.gid ? ctrl_view_group(&n->view, r->desc.gid) : NULL;
    if (g && g->incarnation == r->desc.incarnation)
        return ctrl_member_find(g->members, g->n, member);
    return r->desc.gid ? NULL : ctrl_member_find(n->view.controllers, n->view.n_controllers, member);
}

uint64_t replica_member_node(const struct node *n, const struct replica *r, uint64_t member)
{
    const struct raft_member *m = raft_config_member(raft_config(r->raft), member);
    const struct ctrl_member *v = m ? NULL : replica_member_in_view(n, r, member);
    return m ? m->node : v ? v->node : 0;
}

/* The sources, from the newest to the oldest: an announcement in this run, the view, an announcement in an earlier run,
 * and the raft configuration, which keeps the address from the time when it was written. */
const char *replica_member_addr(const struct node *n, const struct replica *r, uint64_t member)
{
    const struct raft_member *m = raft_config_member(raft_config(r->raft), member);
    const struct ctrl_member *v = replica_member_in_view(n, r, member);
    uint64_t node = m ? m->node : v ? v->node : 0;
    const char *announced = boot_epoch_addr(n, node);
    if (announced)
        return announced;
    if (v && v->addr[0])
        return v->addr;
    const struct boot_epoch *stored = node ? boot_epoch_of(n, node) : NULL;
    if (stored && stored->addr[0])
        return stored->addr;
    return m && m->addr[0] ? m->addr : NULL;
}

/* A member that lags knows those not who came since: it answers them where they spoke, or they could not win its vote and nobody could
 * lead the group (section 4.1: a server answers whoever asks, whatever its own configuration says). */
struct buf *replica_out_to(struct node *n, const struct replica *r, uint64_t member)
{
    const char *addr = replica_member_addr(n, r, member);
    if (addr)
        return out_to_addr(&n->out, addr);
    return member == r->stranger && r->stranger_conn ? out_to_conn(&n->out, r->stranger_conn) : NULL;
}

const char *replica_leader_addr(const struct node *n, const struct replica *r, uint64_t *ret_member)
{
    struct raft_status s;
    raft_status(r->raft, &s);
    if (ret_member)
        *ret_member = s.leader;
    const char *addr = s.leader ? replica_member_addr(n, r, s.leader) : NULL;
    return addr ? addr : "";
}

void replica_refuse(struct node *n, struct replica *r, uint64_t conn, uint64_t request_id, enum rgkv_err err)
{
    struct msg m = {.kind = MSG_KV_REPLY, .kv_reply = {.err = err}};
    if (r && err == RGKV_NOT_LEADER)
        strncpy(m.kv_reply.leader_addr, replica_leader_addr(n, r, &m.kv_reply.leader_member),
                sizeof(m.kv_reply.leader_addr) - 1);
    node_reply(n, conn, request_id, &m);
}

bool replica_is_leader(const struct replica *r) { return r->role == RAFT_LEADER; }

uint32_t replica_format(const struct replica *r)
{
    return r->kv ? kv_format(r->kv) : r->ctrl ? ctrl_view(r->ctrl)->format : FORMAT_NONE;
}

bool replica_has_floor(const struct replica *r)
{
    return replica_format(r) >= FORMAT_FLOOR || (r->kv && MUTANT(serves_below_floor));
}

bool replica_serves(const struct node *n, const struct replica *r)
{
    struct raft_status s;
    if (!replica_is_leader(r) || !replica_has_floor(r))
        return false;
    if (!n->stopping)
        return true;
    raft_status(r->raft, &s);
    return !s.transferring;
}

bool replica_serves_shard(const struct replica *r, uint32_t shard)
{
    struct kv_shard_status status = {0};
    if (shard < kv_nshards(r->kv))
        kv_shard_status(r->kv, shard, &status);
    return status.state == KV_SERVING;
}

bool replica_leads(const struct node *n, const struct replica *r)
{
    struct raft_status s;
    if (!replica_is_leader(r) || !replica_has_floor(r))
        return false;
    raft_status(r->raft, &s);
    return raft_config_voters(raft_config(r->raft)) == 1 || s.lease_contact_us + n->options.election_us >= n->now_us;
}

bool replica_disk_full(const struct node *n, const struct replica *r)
{
    return r->pipeline.disk_full || r->save.table_full || (n->disk_total && n->disk_free < disk_low_water_bytes(n->disk_total));
}

uint64_t replica_log_space(const struct replica *r)
{
    uint64_t live = replica_uses_table(r) && r->table->ops->logged_live_bytes ? r->table->ops->logged_live_bytes(r->table) : 0;
    return r->disk_bytes - MIN(r->disk_bytes, live);
}

uint64_t replica_time_us(const struct node *n, const struct replica *r)
{
    return r->clock.time_base_us + (n->now_us - r->clock.mono_base_us);
}

/* ---- into the core ---- */

enum rgkv_err replica_try_step(struct node *n, struct replica *r, struct raft_input *in)
{
    in->now_us = n->now_us;
    r->dirty = true;
    return raft_step(r->raft, in);
}

void replica_step(struct node *n, struct replica *r, struct raft_input *in)
{
    enum rgkv_err err = replica_try_step(n, r, in);
    ASSERT(err == RGKV_OK);
}

/* A leader that is elected again after its log was truncated still has waiters at this index and beyond. */
static void add_waiter(struct node *n, struct replica *r, const struct raft_status *s, uint64_t conn, uint64_t request_id)
{
    static const struct pending_kind kind = {sizeof(struct waiter)};
    struct waiter *w = pending_add(n, r, &r->waiters, &kind, conn, request_id);
    struct pending *later = &w->pending;
    w->index = s->last_index + 1;
    w->term = s->term;
    while (later != r->waiters.first && CONTAINER_OF(later->prev, waiter, pending)->index > w->index)
        later = later->prev;
    if (later != &w->pending)
        pending_move(&w->pending, &r->waiters, later);
}

enum rgkv_err replica_propose(struct node *n, struct replica *r, struct blob *payload, uint64_t conn, uint64_t request_id)
{
    struct raft_status s;
    raft_status(r->raft, &s);
    struct raft_input in = {.kind = RAFT_PROPOSED, .n_payloads = 1, .payloads = &payload};
    bool was_dirty = r->dirty;
    enum rgkv_err err = replica_has_floor(r) ? replica_try_step(n, r, &in) : RGKV_NOT_LEADER;
    if (err)
        r->dirty = was_dirty; /* Else a waiting request that proposes would be tried again in this turn, for ever. */
    if (!err && conn)
        add_waiter(n, r, &s, conn, request_id);
    blob_unref(payload);
    return err;
}

void replica_propose_clock(struct node *n, struct replica *r, const struct kv_command *c)
{
    struct raft_status s;
    raft_status(r->raft, &s);
    bool in_flight = r->clock.term == s.term && r->clock.index > r->applied.index;
    struct kv_command clock = *c;
    clock.skips_copies = c->kind == KV_CLOCK && kv_clock_skips_copies(r->kv);
    if (in_flight || replica_propose(n, r, kv_command_encode(&clock), 0, 0))
        return;
    r->clock.index = s.last_index + 1;
    r->clock.term = s.term;
    if (c->kind == KV_CLOCK) /* It runs the garbage collector, so it is a slow entry. */
        apply_lag_logged(n, r);
}

void replica_propose_ctrl(struct node *n, struct replica *r, struct ctrl_command *c)
{
    c->time_us = replica_time_us(n, r);
    (void)!replica_propose(n, r, ctrl_command_encode(c), 0, 0);
}
