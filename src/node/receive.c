#include "node/receive.h"

#include "base/mutant.h"
#include "node/internal.h"
#include "node/lifecycle.h"
#include "node/old_copy.h"
#include "node/recover.h"
#include "node/turn.h"

#include <stdio.h>

static bool speaks_for_strangers(enum msg_kind kind)
{
    switch (kind) {
    case MSG_HELLO: case MSG_KV_REQUEST: case MSG_ADMIN_REQUEST: case MSG_CTRL_READ: case MSG_POLL: case MSG_VIEW:
    case MSG_FOUND_ASK: case MSG_FOUND_STATE: case MSG_FOUND: case MSG_FOUND_ACK: case MSG_REFUSED: case MSG_PRESENCE:
    case MSG_CHANNEL: case MSG_RECOVER:
        return true;
    case MSG_RAFT: case MSG_SNAPSHOT_CHUNK: case MSG_SNAPSHOT_ACK: case MSG_TRANSFER: case MSG_BOOT_EPOCHS: case MSG_KV_REPLY: case MSG_ADMIN_REPLY:
    case MSG_CTRL_TEXT: case MSG_PULL: case MSG_PULL_REPLY: case MSG_NOTICE: case MSG_RECALL: case MSG_KIND_COUNT:
    case MSG_FS_SNAPSHOT: case MSG_FS_SNAPSHOT_REPLY: case MSG_VERIFY: case MSG_VERIFY_REPLY: case MSG_RETIRE:
    case MSG_RANGE_WIDE_REPLY:
    case MSG_DELETE_TABLE:
    case MSG_IDENTITY: case MSG_RANGE: case MSG_RANGE_REPLY: case MSG_ROOM: case MSG_TRIAL: case MSG_TRIAL_REPLY:
    case MSG_MEND: case MSG_MEND_REPLY: case MSG_SURVEY: case MSG_EXTENTS_READ:
        return false;
    }
    return false;
}

/* A message of another cluster is never obeyed, whatever it says (P1, P32). */
static bool of_our_cluster(struct node *n, uint64_t conn, const struct msg *m)
{
    if (m->cluster == n->manifest.cluster && m->cluster)
        return true;
    if (m->cluster == 0 || n->manifest.cluster == 0)
        return speaks_for_strangers(m->kind);
    n->dropped++;
    if (m->kind == MSG_VIEW || m->kind == MSG_FOUND_STATE)
        node_event(n, "ignored an answer from another cluster (%016llx, this one is %016llx): check --controllers",
                   (unsigned long long)m->cluster, (unsigned long long)n->manifest.cluster);
    if (m->kind == MSG_KV_REQUEST || m->kind == MSG_ADMIN_REQUEST || m->kind == MSG_CTRL_READ ||
        m->kind == MSG_POLL || m->kind == MSG_PULL || m->kind == MSG_FOUND) {
        struct msg reply = {.kind = MSG_REFUSED, .refused = {.err = RGKV_WRONG_CLUSTER}};
        snprintf(reply.refused.why, sizeof(reply.refused.why), "%s", rgkv_err_sentence(RGKV_WRONG_CLUSTER));
        node_reply(n, conn, m->id, &reply);
    }
    return false;
}

/* The key of the cluster is not enough to speak for its members: each place is one node's for ever (P1). */
static bool speaks_for_itself(const struct node *n, const struct replica *r, uint64_t peer, uint64_t member)
{
    uint64_t known = peer ? replica_member_node(n, r, member) : 0;
    return !known || known == peer || MUTANT(peer_unchecked) ||
           (MUTANT(tag_proves_peer) && boot_epoch_of(n, known));
}

static struct replica *addressed_voter(struct node *n, uint64_t peer, const struct msg_envelope *e)
{
    for (unsigned i = 0; i < n->n_replicas; i++) {
        struct replica *r = n->replicas[i];
        bool meant = r->desc.gid == e->gid && r->desc.incarnation == e->incarnation && r->desc.member == e->to;
        if (meant && (!replica_votes(r) || lifecycle_is_retiring(r)))
            return NULL;
        if (meant && speaks_for_itself(n, r, peer, e->from))
            return r;
    }
    n->dropped++;
    return NULL;
}

/* A log-only member takes only the messages of raft itself. */
static struct replica *addressed(struct node *n, uint64_t peer, const struct msg_envelope *e)
{
    struct replica *r = addressed_voter(n, peer, e);
    return r && replica_uses_table(r) ? r : NULL;
}

/* A log-only member may have no configuration and no view that name the sender's node. The sender must then have the
 * newest boot epoch of some node (P33). */
static bool admits_sender(struct node *n, const struct replica *r, uint64_t conn, const struct msg_raft *m)
{
    uint64_t node = replica_member_node(n, r, m->envelope.from);
    bool must_search = !node && r->state == REPLICA_LOG_ONLY;
    for (unsigned i = 0; must_search && i < n->manifest.n_epochs; i++)
        if (boot_epoch_has_tag(n, n->manifest.epochs[i].node, m->epoch_tag))
            return true;
    return boot_epoch_admit(n, node, conn, m->epoch_tag) && !must_search;
}

static void note_sender(struct node *n, struct replica *r, const struct node_input *i, const struct msg_raft *m)
{
    member_health_heard(n, r, m);
    member_disks_heard(r, m);
    if (m->wants_space)
        evictions_space_wanted(n, r);
    if (m->full)
        withhold_update(n, r);
    avoid_leading_heard(r, m->envelope.from, m->avoids_leading);
    demand_heard(n, m);
    relays_heard(r, m, i->addr);
    if (!replica_member_addr(n, r, m->envelope.from)) {
        r->stranger = m->envelope.from;
        r->stranger_conn = i->conn;
    }
}

static void receive_raft(struct node *n, const struct node_input *i, const struct msg_raft *m)
{
    struct replica *r = addressed_voter(n, i->peer, &m->envelope);
    struct replica *silent = r ? NULL : node_member(n, m->envelope.gid, m->envelope.incarnation, m->envelope.to);
    if (silent) {
        mend_wait_note_message(&silent->halt.mend, m->message.kind);
        log_only_heard(n, silent, m->message.kind);
    }
    if (!r || m->envelope.from != m->message.from || m->envelope.to != m->message.to)
        return;
    if (!admits_sender(n, r, i->conn, m))
        return;
    if (m->message.kind != RAFT_RELAYED) /* Relays send irregularly: tracking them would make them look sick. */
        note_sender(n, r, i, m);
    else if (!relays_accept_leader(n, r, m))
        return;
    if (m->message.n_entries && apply_overflows(r))
        return; /* as if it were lost: memory is bounded. Votes and heartbeats are heard */
    struct raft_input input = {.kind = RAFT_RECEIVED, .message = &m->message};
    input.slow_write_us = member_health_slow_write_us(n, r);
    replica_step(n, r, &input);
    holds_heard_from(n, r, m->message.from);
}

/* Returns the replica if its raft accepts the header of a snapshot. */
static struct replica *accepting(struct node *n, uint64_t peer, const struct msg_envelope *e,
                                 const struct raft_message *header)
{
    struct replica *r = addressed_voter(n, peer, e);
    if (!r || header->kind != RAFT_SNAPSHOT || header->from != e->from || header->to != e->to)
        return NULL;
    replica_step(n, r, &(struct raft_input){.kind = RAFT_RECEIVED, .message = header});
    return turn_collect(n, r) && !n->failed ? r : NULL;
}

static void receive_chunk(struct node *n, uint64_t peer, const struct msg_snapshot_chunk *c)
{
    struct replica *r = c->envelope.gid ? NULL : accepting(n, peer, &c->envelope, &c->header);
    if (r)
        install_chunk(n, r, c);
}

static void receive_range(struct node *n, uint64_t peer, const struct msg_range *m)
{
    struct replica *r = m->envelope.gid ? accepting(n, peer, &m->envelope, &m->header) : NULL;
    if (r)
        rebuild_receive(n, r, m);
}

static void receive_room(struct node *n, uint64_t peer, const struct msg_room *m)
{
    struct replica *r = m->envelope.gid ? addressed(n, peer, &m->envelope) : NULL;
    if (r && m->fits)
        withhold_data_fits(n, r, m->envelope.from);
    else if (r)
        shortage_receive(n, r, m);
}

/* A halted replica takes part too. The sender needs no check, because a fingerprint proves each row (P131). */
static void receive_mend(struct node *n, uint64_t conn, const struct msg *m)
{
    const struct msg_envelope *e = &m->mend.envelope;
    struct replica *r = node_member(n, e->gid, e->incarnation, e->to);
    if (r && m->kind == MSG_MEND)
        mend_supply_request(n, r, conn, &m->mend);
    else if (r)
        mender_reply(n, r, &m->mend);
}

/* True if a recovery has given the sender up, so that its messages belong to a history that has ended (P151). A
 * connection between nodes of one machine has no authenticated node id, so there the sender is known only if the
 * message is a report. */
static bool is_from_lost_node(const struct node *n, const struct node_input *i)
{
    const struct msg *m = i->message;
    const uint64_t node = !i->peer && m->kind == MSG_POLL && m->poll.has_report ? m->poll.report.node : i->peer;
    return node && boot_epoch_is_lost(n, node) && !MUTANT(lost_node_orders);
}

void receive_message(struct node *n, const struct node_input *i)
{
    const struct msg *m = i->message;
    struct replica *r;
    if (!of_our_cluster(n, i->conn, m))
        return;
    if ((identity_stands_by(n) || is_from_lost_node(n, i)) && m->kind != MSG_IDENTITY && m->kind != MSG_BOOT_EPOCHS)
        return;
    switch (m->kind) {
    case MSG_RAFT: receive_raft(n, i, &m->raft); break;
    case MSG_SNAPSHOT_CHUNK: receive_chunk(n, i->peer, &m->snapshot_chunk); break;
    case MSG_SNAPSHOT_ACK:
        if ((r = addressed(n, i->peer, &m->snapshot_ack.envelope)))
            transfer_ack(n, r, m);
        break;
    case MSG_RANGE: receive_range(n, i->peer, &m->range); break;
    case MSG_RANGE_REPLY:
    case MSG_RANGE_WIDE_REPLY:
        if ((r = addressed(n, i->peer, &m->range_reply.envelope)))
            pass_reply(n, r, &m->range_reply);
        break;
    case MSG_TRIAL:
        if ((r = addressed_voter(n, i->peer, &m->trial.envelope)))
            trial_request(n, r, i->conn, &m->trial);
        break;
    case MSG_TRIAL_REPLY:
        if ((r = addressed(n, i->peer, &m->trial_reply.envelope)))
            trial_answered(r, &m->trial_reply);
        break;
    case MSG_MEND: case MSG_MEND_REPLY: receive_mend(n, i->conn, m); break;
    case MSG_ROOM: receive_room(n, i->peer, &m->room); break;
    case MSG_KV_REQUEST:
        relays_note_request(n, &m->kv_request, i->addr);
        serve_kv(n, i->conn, m);
        break;
    case MSG_ADMIN_REQUEST:
        if (m->admin_request.command.op == CTRL_TRANSFER)
            handover_request(n, i->conn, m);
        else
            admin_request(n, i->conn, m);
        break;
    case MSG_CTRL_READ: serve_ctrl_read(n, i->conn, m); break;
    case MSG_POLL:
        if ((!m->poll.has_report || identity_admit_report(n, i->conn, &m->poll.report)) && admin_poll(n, i->conn, m))
            serve_ctrl_read(n, i->conn, m);
        break;
    case MSG_VIEW: view_receive(n, m); break;
    case MSG_PULL: pull_source_request(n, i->conn, m); break;
    case MSG_PULL_REPLY: remote_receive(n, m, m->pull_reply.err); break;
    case MSG_TRANSFER: handover_receive(n, &m->transfer); break;
    case MSG_VERIFY:
        r = node_member(n, m->verify.gid, m->verify.incarnation, m->verify.member);
        if (r && r->state == REPLICA_RUNNING && !lifecycle_is_retiring(r))
            reading_request(n, r, i->conn, &m->verify.check);
        break;
    case MSG_VERIFY_REPLY:
        verifier_reply(n, &m->verify_reply);
        repairer_reply(n, &m->verify_reply);
        break;
    case MSG_RETIRE:
        if ((r = node_member(n, m->retire.gid, m->retire.incarnation, m->retire.member)))
            old_copy_obey_retire(n, r);
        break;
    case MSG_DELETE_TABLE:
        if ((r = node_member(n, m->retire.gid, m->retire.incarnation, m->retire.member)))
            log_only_delete_table(n, r);
        break;
    case MSG_BOOT_EPOCHS: identity_receive_epochs(n, i); break;
    case MSG_IDENTITY: identity_receive(n, i->conn, m); break;
    case MSG_FOUND_ASK: case MSG_FOUND_STATE: case MSG_FOUND: case MSG_FOUND_ACK:
        founding_receive(n, i->conn, m);
        break;
    case MSG_KV_REPLY: remote_receive(n, m, m->kv_reply.err); break;
    case MSG_FS_SNAPSHOT: fs_barrier_request(n, i->conn, m); break;
    case MSG_FS_SNAPSHOT_REPLY: remote_receive(n, m, m->fs_snapshot_reply.err); break;
    case MSG_HELLO:
        local_lockers_greeted(&n->local_lockers, i);
        census_greeted(n, i);
        break;
    case MSG_PRESENCE: census_receive(n, i); break;
    case MSG_RECOVER: recover_receive(n, i->conn, m); break;
    case MSG_SURVEY: survey_receive(n, &m->survey); break;
    case MSG_EXTENTS_READ: metrics_count_extents_read(n, m->extents_read.bytes); break;
    case MSG_ADMIN_REPLY: case MSG_CTRL_TEXT: case MSG_REFUSED: case MSG_NOTICE: case MSG_RECALL: case MSG_KIND_COUNT:
    case MSG_CHANNEL:
        break;
    }
}
