#include "node/internal.h"
#include "node/lifecycle.h"
#include "node/old_copy.h"

/* An address from which no node has reported may be a typing error, so it is left out. The view may still have a
 * node's old address, and a single controller must reach itself to change that. */
static unsigned bound_controllers(const struct node *n, char addrs[MEMBERS_MAX][ADDR_BYTES_MAX])
{
    unsigned count = 0;
    for (unsigned i = 0; i < n->view.n_controllers; i++) {
        const struct ctrl_member *m = &n->view.controllers[i];
        if (m->node)
            memcpy(addrs[count++], boot_epoch_present_addr(n, m), ADDR_BYTES_MAX);
    }
    return count;
}

static void learn_controllers(struct node *n)
{
    struct manifest *m = &n->manifest;
    char addrs[MEMBERS_MAX][ADDR_BYTES_MAX];
    unsigned count = bound_controllers(n, addrs);
    bool same = m->n_controllers == count;
    for (unsigned i = 0; same && i < count; i++)
        same = strcmp(m->controllers[i], addrs[i]) == 0;
    if (same || count == 0)
        return;
    m->n_controllers = count;
    memcpy(m->controllers, addrs, count * sizeof(addrs[0]));
    node_save_manifest(n);
}

/* Once the manifest has the format, an older release refuses the data directory. */
static void learn_format(struct node *n)
{
    if (n->manifest.format >= n->view.format)
        return;
    n->manifest.format = n->view.format;
    node_save_manifest(n);
}

static void create_replica(struct node *n, const struct ctrl_group *g, const struct ctrl_member *me)
{
    if (n->n_replicas >= REPLICAS_MAX) { /* A deleted replica counts until the manifest is saved. */
        if (n->view_state.logged_no_room)
            return;
        n->view_state.logged_no_room = true;
        node_event(n, "group %llu: this node holds %u replicas already and takes no more", (unsigned long long)g->gid,
                   REPLICAS_MAX);
        return;
    }
    n->view_state.logged_no_room = false;
    struct manifest_replica *m = &n->manifest.replicas[n->manifest.n_replicas++];
    *m = (struct manifest_replica){
        .gid = g->gid, .incarnation = g->incarnation, .member = me->id, .nshards = n->view.nshards, .blank = true};
    m->history.id = g->recovery.id;
    for (unsigned i = 0; me->founding && i < g->n; i++) {
        if (!g->members[i].founding)
            continue;
        struct raft_member *to = &m->founding.members[m->founding.n++];
        *to = (struct raft_member){.id = g->members[i].id, .node = g->members[i].node, .voter = true};
        memcpy(to->addr, g->members[i].addr, ADDR_BYTES_MAX);
    }
    replica_create(n, m);
    node_event(n, "group %llu: this node becomes member %llu", (unsigned long long)g->gid, (unsigned long long)me->id);
    node_save_manifest(n);
}

static void create_in_group(struct node *n, const struct ctrl_group *g)
{
    for (unsigned i = 0; g->founded && i < g->n; i++) {
        const struct ctrl_member *m = &g->members[i];
        bool ours = m->node == n->manifest.node && m->state != CTRL_MEMBER_LEAVING;
        if (ours && !node_member(n, g->gid, g->incarnation, m->id))
            create_replica(n, g, m);
    }
}

/* Creates a replica for each member that is bound to this node's id (P1). A founding controller gets its replica from
 * the founding record, never from a view. */
static void create_replicas(struct node *n)
{
    struct ctrl_group ctl;
    ctrl_view_controllers(&n->view, &ctl);
    for (unsigned i = 0; i < ctl.n; i++)
        if (ctl.members[i].founding)
            ctl.members[i].node = 0;
    create_in_group(n, &ctl);
    for (unsigned i = 0; i < n->view.n_groups && !n->view.recovery.running; i++) /* Else it may name removed members. */
        create_in_group(n, &n->view.groups[i]);
}

/* A tombstone names a replica that this node does not have. The next report says so, and the controller forgets the
 * tombstone. After a restart, an older view from a lagging controller could create that replica, and nothing would
 * delete it. So the manifest excludes older views before the report goes out. */
static void outdate_older_views(struct node *n)
{
    if (n->manifest.view >= n->view.version)
        return;
    n->manifest.view = n->view.version;
    n->view_state.saving = true;
    node_save_manifest(n);
}

/* A replica is deleted only on a committed tombstone that names it (P4). */
static void delete_replicas(struct node *n)
{
    for (unsigned i = 0; i < n->view.n_tombstones; i++) {
        const struct ctrl_tombstone *t = &n->view.tombstones[i];
        if (t->node != n->manifest.node)
            continue;
        struct replica *r = node_member(n, t->gid, t->incarnation, t->member);
        if (r)
            old_copy_obey_tombstone(n, r);
        else
            outdate_older_views(n);
    }
}

static bool adopt_cluster(struct node *n, const struct msg *m)
{
    uint64_t cluster = m->view.view.cluster;
    if (n->manifest.cluster == cluster)
        return true;
    if (n->manifest.cluster || cluster == 0 || n->founder)
        return false;
    n->manifest.cluster = cluster;
    node_save_manifest(n);
    node_event(n, "this node is part of cluster %016llx now", (unsigned long long)cluster);
    return true;
}

static void take_view(struct node *n, const struct msg *m)
{
    if (!adopt_cluster(n, m) || m->view.view.version <= n->view.version || m->view.view.version < n->manifest.view)
        return;
    bool fits = view_adopt(&n->view, &m->view.view, &m->view.changes);
    n->view_state.accepts_delta = fits;
    if (!fits)
        return;
    learn_controllers(n);
    learn_format(n);
    create_replicas(n);
    for (unsigned i = 0; i < n->n_replicas; i++) {
        struct replica *r = n->replicas[i];
        moves_wake(r);
        if (r->state != REPLICA_RUNNING || !r->kv)
            continue;
        members_wake(r);
        members_tick(n, r);
        moves_tick(n, r);
    }
}

void view_receive(struct node *n, const struct msg *m)
{
    if (!poll_take_reply(n, m))
        return;
    if (m->view.changed)
        take_view(n, m);
    create_replicas(n);
    delete_replicas(n);
    for (unsigned i = 0; n->view.version && i < n->n_replicas; i++)
        lifecycle_log_loss(n, n->replicas[i]);
    poll_again(n);
}

void view_manifest_saved(struct node *n)
{
    if (n->view_state.saving)
        node_report_soon(n);
    n->view_state.saving = false;
}
