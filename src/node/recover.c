#include "node/recover.h"

#include "base/mutant.h"
#include "node/internal.h"
#include "node/lifecycle.h"
#include "node/old_copy.h"

#define GIVE_UP_US 30000000u /* The time in which a survivor asks the old copies for a bad block, and gives it up. */
#define MISSES_HEARD 2u      /* A peer counts as heard until it has missed more probes. */

/* ---- the state ---- */

static bool leads_quorum(const struct node *n, const struct replica *r)
{
    const struct raft_config *c = raft_config(r->raft);
    unsigned storing = 0;
    ARRAY_FOR_EACH(const struct raft_member, m, c->members, c->n)
        storing += m->voter && member_health(n, r, m->id).stores;
    return replica_leads(n, r) && 2 * storing > raft_config_voters(c);
}

/* True while the replica is on its way to running, so that its group may still begin to work by itself. A replica that
 * keeps reopening on a failing disk is not starting. */
static bool is_starting(const struct node *n, const struct replica *r)
{
    bool gives_block_up = r->order.gives_blocks_up && !replica_votes(r) && n->now_us < r->order.begun_us + GIVE_UP_US;
    bool opens = r->state == REPLICA_NEW || r->state == REPLICA_OPENING || r->state == REPLICA_SAVING;
    return r->desc.alone ||
           (!r->desc.old && (gives_block_up || r->state == REPLICA_INSTALLING || (opens && !r->halt.pause_us)));
}

static struct copy_state describe_copy(const struct node *n, const struct replica *r, uint64_t since_us)
{
    const struct copy_findings *found = inspector_findings(n, r, since_us);
    struct copy_state c = {
        .gid = r->desc.gid,
        .incarnation = r->desc.incarnation,
        .member = r->desc.member,
        .history = r->desc.history.id,
        .bad_rows = mender_bad_rows(r),
        .stamp = inspector_stamp(n, r),
        .ticket = r->order.ticket,
        .is_starting = is_starting(n, r),
        .is_old = lifecycle_is_retiring(r),
        .is_removed = r->desc.kept || old_copy_has_tombstone(n, r),
        .has_files = r->files != FILES_DISCARDED && r->state != REPLICA_DELETED,
        .lacks_space = r->pipeline.disk_full || r->save.table_full || (n->waits_for_space && !replica_votes(r)),
        .needs_lost_block = r->halt.mend.is_active,
        .has_failed = r->order.has_failed,
        .is_inspected = found,
        .found = found ? *found : (struct copy_findings){0},
    };
    if (r->state == REPLICA_RUNNING && !c.is_old) {
        struct raft_status s;
        raft_status(r->raft, &s);
        c.applied = r->applied.index;
        c.last = s.last_index;
        c.leads = leads_quorum(n, r);
        c.is_healthy = member_health(n, r, c.member).has_room;
    }
    return c;
}

static void add_peer(struct node_state *s, struct peer_state peer, const char *addr)
{
    memcpy(peer.addr, addr, sizeof(peer.addr));
    s->peers[s->n_peers++] = peer;
}

static void describe_peers(const struct node *n, struct node_state *s)
{
    s->peers = mem_alloc((n->manifest.n_epochs + n->reach.n + 1) * sizeof(*s->peers));
    for (const struct boot_epoch *e = n->manifest.epochs + 1; e < n->manifest.epochs + n->manifest.n_epochs; e++)
        add_peer(s, (struct peer_state){e->node, .is_given_up = !e->boot}, e->addr);
    ARRAY_FOR_EACH(const struct reach_peer, p, n->reach.peers, n->reach.n)
        if (p->replied && p->misses <= MISSES_HEARD)
            add_peer(s, (struct peer_state){p->node, .is_heard = true}, p->addr);
}

/* Lists the groups of the view, except those that are still forming, or have left and hold no shard. */
static void describe_groups(const struct node *n, struct node_state *s)
{
    struct ctrl_group g;
    s->groups = mem_zalloc((n->view.n_groups + 1) * sizeof(*s->groups));
    for (unsigned i = 0; n->view.version && ctrl_view_group_at(&n->view, i, &g); i++) {
        if (g.gid && !(g.in_config ? g.founded : ctrl_view_group_holds(&n->view, g.gid)))
            continue;
        struct group_state_in_view *to = &s->groups[s->n_groups++];
        *to = (struct group_state_in_view){g.gid, g.incarnation};
        ARRAY_FOR_EACH(const struct ctrl_member, m, g.members, g.n) {
            struct raft_member *member = &to->members.members[to->members.n++];
            *member = (struct raft_member){m->id, m->node, m->state == CTRL_MEMBER_IN};
            memcpy(member->addr, boot_epoch_present_addr(n, m), sizeof(member->addr));
        }
    }
}

static void reply(struct node *n, uint64_t conn, const struct msg *m)
{
    struct buf text = {0};
    struct node_state s = {
        .node = n->manifest.node,
        .cluster = n->manifest.cluster,
        .format = n->manifest.format,
        .now_us = n->now_us,
        .election_us = n->options.election_us,
        .view = n->view.version,
        .is_saving = n->manifest_saving,
        .copies = mem_alloc((n->n_replicas + 1) * sizeof(*s.copies)),
    };
    memcpy(s.addr, n->manifest.addr, sizeof(s.addr));
    memcpy(s.host, n->options.host, sizeof(s.host));
    for (; s.n_copies < n->n_replicas; s.n_copies++)
        s.copies[s.n_copies] = describe_copy(n, n->replicas[s.n_copies], m->recover.since_us);
    describe_peers(n, &s);
    describe_groups(n, &s);
    node_state_encode(&s, &text);
    if (text.len <= DATA_BYTES_MAX)
        node_reply(n, conn, m->id, &(struct msg){.kind = MSG_CTRL_TEXT, .ctrl_text.text = buf_bytes(&text)});
    node_state_release(&s);
    buf_release(&text);
}

/* ---- orders ---- */

/* An order is a compare-and-swap: it counts only if the copy is still as its sender has inspected it. */
static bool order_fits(const struct node *n, const struct replica *r, const struct msg_recover *m)
{
    return (m->stamp == inspector_stamp(n, r) || MUTANT(recover_ignores_stamp)) && m->ticket != r->order.ticket &&
           !r->desc.alone && !n->epochs.set_back;
}

static void step_aside(struct node *n, struct replica *r, const struct msg_recover *m)
{
    node_event(n, "group %lu: member %lu steps aside for a recovery, and keeps its files", r->desc.gid, r->desc.member);
    r->order.ticket = m->ticket;
    lifecycle_step_aside(n, r);
}

/* Makes the copy the group's only member. It may cut its log, or give a block up, only if the state that the user has
 * confirmed has shown that need. */
static void continue_alone(struct node *n, struct replica *r, const struct msg_recover *m)
{
    const struct copy_findings *found = inspector_findings(n, r, 0);
    if (!found || found->defect || r->desc.kept || !(replica_votes(r) || r->state == REPLICA_REFUSED))
        return;
    node_event(n, "group %lu: member %lu was chosen to continue alone", r->desc.gid, r->desc.member);
    for (struct reader lost = reader_of(m->lost); lost.rest.len >= sizeof(uint64_t);)
        boot_epoch_give_up(n, read_le64(&lost));
    r->order =
        (struct recovery_order){m->ticket, m->history, .is_chosen = true, .gives_blocks_up = r->halt.mend.is_active};
    r->desc.salvages = found->log_is_damaged;
    lifecycle_continue_alone(n, r);
}

void recover_receive(struct node *n, uint64_t conn, const struct msg *m)
{
    const struct msg_recover *q = &m->recover;
    struct replica *r = m->cluster ? node_member(n, q->gid, q->incarnation, q->member) : NULL;
    if (r && q->step == RECOVER_INSPECT)
        inspector_request(n, r, q->since_us, INSPECTION_CHECK_BYTES);
    else if (r && q->step == RECOVER_STEP_ASIDE && order_fits(n, r, q))
        step_aside(n, r, q);
    else if (r && q->step == RECOVER_CONTINUE && order_fits(n, r, q))
        continue_alone(n, r, q);
    else if (r && q->step == RECOVER_DISCARD && q->stamp == inspector_stamp(n, r))
        old_copy_discard(n, r);
    if (m->id && !out_must_wait(&n->out, conn))
        reply(n, conn, m);
}
