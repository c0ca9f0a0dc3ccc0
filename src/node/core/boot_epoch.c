/* Boot epochs show which node's disk was set back to an older copy.
 *
 * A member that has forgotten its votes and acknowledgements can lose acknowledged changes: together with a member that
 * never had them, it elects a leader without them. So each start of a node has a number, its boot epoch, which is
 * higher than the one before. The epoch is durable here before it is sent, and the other nodes store it. A node that
 * appears with an older epoch, or with the same one in another process, was set back. Nodes that know a newer epoch
 * ignore its raft messages.
 *
 *     raft messages carry a tag of their sender's epoch
 *       ──▶ a receiver that does not know the tag sends the epochs that it knows (MSG_BOOT_EPOCHS)
 *         ──▶ the sender replies with its own, newer epoch; or it finds a newer epoch of itself in the list
 *           ──▶ in that case it marks its replicas as old and restarts, and the controller replaces them
 *
 * Two cases go unnoticed: a copy that was made during the last epoch, and a copy whose later epochs no surviving node
 * knows. To keep the first case small, a running node renews its epoch after it has logged entries or votes: as soon as
 * its logs pause, and otherwise after RENEW_US. A node that logs nothing promises nothing that a copy could lack. So it
 * keeps its epoch, and its disk may sleep.
 *
 * A second process with the same node id would answer each such restart with its own. identity.c prevents that: it
 * decides whether the epoch of an unknown process is accepted.
 *
 * An epoch also carries the node's address, so nodes find each other even if all their addresses have changed.
 *
 * A recovery gives a node up with a *mark*: an epoch of that node that no process has, and whose number is at least the
 * id of the new history (P151). The node learns of the mark in the same way as a node whose disk was restored from an
 * older copy. Until then its messages belong to an abandoned history, and are ignored. If two nodes have given each
 * other up, the later mark decides. */
#include "base/history_id.h"
#include "base/mutant.h"
#include "node/internal.h"

#define RENEW_US (600u * 1000000u)
#define PAUSE_US 30000000u        /* A hard disk still spins after such a pause. */
#define PREVIOUS_TAG_US 10000000u /* The old tag outlives a renewal: messages may wait for a disk. */
#define QUERY_GAP_US 20000u
#define ANNOUNCE_GAP_US 500000u
#define RESTART_WAIT_US 10000000u /* It exceeds the time for which a peer probes an address (identity.c). */
#define SILENT_US 2500000u        /* Silence of the controllers. It exceeds the hold time of a poll. */

static uint32_t tag_of(const struct boot_epoch *s)
{
    const uint64_t of[] = {s->number, s->boot};
    return (uint32_t)(hash64(bytes_of(of, sizeof(of))) & EPOCH_TAG_MAX) | 1;
}

/* This node's epoch is the first in the manifest. */
static struct boot_epoch *own_epoch(struct node *n) { return &n->manifest.epochs[0]; }

static unsigned index_of(const struct node *n, uint64_t node)
{
    unsigned i = 0;
    while (i < n->manifest.n_epochs && n->epochs.peers[i].node != node)
        i++;
    return i;
}

const struct boot_epoch *boot_epoch_of(const struct node *n, uint64_t node)
{
    unsigned at = index_of(n, node);
    return at < n->manifest.n_epochs ? &n->manifest.epochs[at] : NULL;
}

/* ---- this node's epoch ---- */

uint64_t boot_epoch_boot(const struct node *n) { return n->options.boot | 1; }

static void advance(struct node *n, uint64_t above)
{
    struct manifest *m = &n->manifest;
    struct boot_epoch *s = &m->epochs[0];
    *s = (struct boot_epoch){.node = m->node,
                             .number = MAX(m->n_epochs ? s->number : 0, above) + 1,
                             .boot = boot_epoch_boot(n)};
    memcpy(s->addr, m->addr, sizeof(s->addr));
    m->n_epochs = MAX(m->n_epochs, 1u);
    n->epochs.peers[0].node = m->node;
    n->epochs.first_logged_us = 0;
    n->epochs.saving = true;
    node_save_manifest(n);
}

void boot_epoch_note_logged(struct node *n)
{
    n->epochs.last_logged_us = n->now_us;
    if (!n->epochs.first_logged_us)
        n->epochs.first_logged_us = n->now_us;
}

static bool renewal_is_due(const struct node *n)
{
    const struct boot_epochs *e = &n->epochs;
    return e->first_logged_us && n->now_us >= MIN(e->last_logged_us + PAUSE_US, e->first_logged_us + RENEW_US);
}

static bool is_idle(const struct node *n) { return n->now_us >= n->epochs.last_logged_us + 2ull * PAUSE_US; }

void boot_epoch_begin(struct node *n)
{
    for (unsigned i = 0; i < n->manifest.n_epochs; i++) {
        n->epochs.peers[i].node = n->manifest.epochs[i].node;
        n->epochs.peers[i].tag = tag_of(&n->manifest.epochs[i]);
    }
    advance(n, 0);
}

/* ---- announcing ---- */

static struct msg message(const struct node *n)
{
    return (struct msg){.kind = MSG_BOOT_EPOCHS,
                        .epochs = {.node = n->manifest.node, .n = n->manifest.n_epochs, .epochs = n->manifest.epochs}};
}

static bool may_announce(const struct node *n) { return (n->epochs.tag || n->epochs.set_back) && !n->epochs.saving; }

void boot_epoch_announce_on(struct node *n, uint64_t conn)
{
    struct msg m = message(n);
    if (may_announce(n))
        node_reply(n, conn, 0, &m);
}

/* The request id asks for a reply, which confirms that the peer knows this node's epoch. */
static void announce_to(struct node *n, const char *addr)
{
    struct msg m = message(n);
    m.id = n->next_request++;
    if (addr[0] && strcmp(addr, n->manifest.addr) != 0)
        node_send(n, addr, &m);
}

static void announce_to_unknown(struct node *n, const struct raft_config *c)
{
    for (unsigned i = 0; i < c->n; i++)
        if (index_of(n, c->members[i].node) == n->manifest.n_epochs)
            announce_to(n, c->members[i].addr);
}

/* Followers exchange no raft messages, so the announcement is repeated until every peer has acknowledged it. The
 * controllers need each node's epoch to tell its reports from those of a copy. */
static void announce_to_all(struct node *n)
{
    n->epochs.announce_next_us = n->now_us + ANNOUNCE_GAP_US;
    for (unsigned i = 1; i < n->manifest.n_epochs; i++)
        if (n->epochs.peers[i].acked != n->manifest.epochs[0].number)
            announce_to(n, n->manifest.epochs[i].addr);
    for (unsigned i = 0; i < n->n_replicas; i++)
        if (replica_votes(n->replicas[i]))
            announce_to_unknown(n, raft_config(n->replicas[i]->raft));
    for (unsigned i = 0; i < n->view.n_controllers; i++)
        if (n->view.controllers[i].node && !boot_epoch_of(n, n->view.controllers[i].node))
            announce_to(n, n->view.controllers[i].addr);
}

/* If no controller replies, addresses may have changed. The controllers of the command line are tried then. */
static void search_controllers(struct node *n)
{
    bool heard = n->view.version && n->now_us < n->poll.replied_us + SILENT_US;
    for (unsigned i = 0; !heard && i < n->options.n_controllers; i++)
        announce_to(n, n->options.controllers[i]);
}

static void restart(struct node *n)
{
    node_event(n, n->epochs.given_up
                      ? "an administrator gave this node up as lost for ever: its replicas take no part any more"
                      : "this disk was set back to an older copy: others have seen a newer start of this node. Its "
                        "replicas take no part any more; new ones are made from the other members");
    out_effect(&n->out, &(struct node_effect){.kind = NODE_AGAIN});
    n->failed = true;
}

/* A node that was set back keeps its old tag, so that no peer admits a message of its replicas. It restarts only when
 * it knows that no other process holds its id. */
void boot_epoch_manifest_saved(struct node *n)
{
    if (!n->epochs.saving)
        return;
    n->epochs.saving = false;
    if (!n->epochs.set_back)
        n->epochs.tag = tag_of(own_epoch(n));
    announce_to_all(n);
    search_controllers(n);
}

void boot_epoch_tick(struct node *n)
{
    if (n->identity.holder[0])
        return;
    if (n->epochs.set_back && !n->epochs.saving && n->now_us >= n->epochs.restart_us) {
        restart(n);
        return;
    }
    if (renewal_is_due(n) && !n->epochs.saving)
        advance(n, 0);
    if (!may_announce(n) || n->now_us < n->epochs.announce_next_us)
        return;
    announce_to_all(n);
    search_controllers(n);
}

/* ---- receiving ---- */

static bool is_recovering(const struct node *n)
{
    for (unsigned i = 0; i < n->manifest.n_replicas; i++)
        if (n->manifest.replicas[i].alone)
            return true;
    return false;
}

/* Returns the member that `node` has in one of this node's groups, or NULL. */
static const struct raft_member *shared_member(const struct node *n, uint64_t node)
{
    for (unsigned i = 0; i < n->n_replicas; i++) {
        const struct raft_config *c = n->replicas[i]->raft ? raft_config(n->replicas[i]->raft) : NULL;
        for (unsigned k = 0; c && k < c->n; k++)
            if (c->members[k].node == node)
                return &c->members[k];
    }
    return NULL;
}

/* A full list evicts a node that shares no group with this one. Returns BOOT_EPOCHS_MAX if there is none. */
static unsigned allocate_index(struct node *n)
{
    struct manifest *m = &n->manifest;
    if (m->n_epochs < BOOT_EPOCHS_MAX)
        return m->n_epochs++;
    for (unsigned i = 1; i < m->n_epochs; i++)
        if (!shared_member(n, m->epochs[i].node))
            return i;
    return BOOT_EPOCHS_MAX;
}

/* Updates the manifest's list of controllers when a controller has moved, because no view with the new address arrives
 * during an outage. The list has no node ids. So an entry stays if another node has the same old address: the entry may
 * be that node's. */
static void follow_controller(struct manifest *m, const struct boot_epoch *known, const char *addr)
{
    unsigned at = addr_index(m->controllers, m->n_controllers, known->addr);
    if (at == m->n_controllers || !addr[0] || addr_listed(m->controllers, m->n_controllers, addr))
        return;
    for (const struct boot_epoch *e = m->epochs; e < m->epochs + m->n_epochs; e++)
        if (e != known && strcmp(e->addr, known->addr) == 0)
            return;
    memcpy(m->controllers[at], addr, ADDR_BYTES_MAX);
}

/* Records a peer's boot epoch. An idle node keeps a mere renewal in memory until it saves its manifest for another
 * reason: the renewal covers entries of groups that the idle node is not in, and their members store it. */
static void learn(struct node *n, const struct boot_epoch *s, bool first_hand)
{
    unsigned at = index_of(n, s->node);
    bool known = at < n->manifest.n_epochs;
    if (!known && !first_hand && !shared_member(n, s->node))
        return;
    if (!known && (at = allocate_index(n)) == BOOT_EPOCHS_MAX)
        return;
    struct boot_epoch *k = &n->manifest.epochs[at];
    if (!known || s->number > k->number) {
        bool renewed = known && k->boot == s->boot;
        n->epochs.peers[at] = (struct peer_epoch){.node = s->node,
                                                  .tag = tag_of(s),
                                                  .previous_tag = renewed ? n->epochs.peers[at].tag : 0,
                                                  .previous_until_us = n->now_us + PREVIOUS_TAG_US,
                                                  .addr_fresh = true};
        char addr[ADDR_BYTES_MAX];
        memcpy(addr, known && MUTANT(old_address_stays) ? k->addr : s->addr, sizeof(addr));
        if (known)
            follow_controller(&n->manifest, k, addr);
        *k = *s;
        memcpy(k->addr, addr, sizeof(addr));
        if (!renewed || !is_idle(n))
            node_save_manifest(n);
    }
    n->epochs.peers[at].addr_fresh |= first_hand && k->number == s->number && k->boot == s->boot;
}

void boot_epoch_accept(struct node *n, uint64_t conn, const struct boot_epoch *e)
{
    if (is_recovering(n))
        return;
    learn(n, e, true);
    boot_epoch_announce_on(n, conn);
}

void boot_epoch_mark_old(struct node *n)
{
    for (unsigned i = 0; i < n->manifest.n_replicas; i++)
        n->manifest.replicas[i].old = true;
    node_save_manifest(n);
}

/* This node's replicas may have lost acknowledged entries and votes. They never send again, although the other nodes
 * accept the node's next epoch. */
static void set_back(struct node *n, const struct boot_epoch *newer)
{
    struct manifest *m = &n->manifest;
    if (n->epochs.set_back)
        return;
    n->epochs.set_back = m->n_replicas > 0;
    n->epochs.given_up = !newer->boot;
    n->epochs.accepted = false;
    n->epochs.outdated = true;
    n->epochs.restart_us = n->now_us + RESTART_WAIT_US;
    boot_epoch_mark_old(n);
    advance(n, newer->number);
}

/* True if `s` is later than `mine`, or has the same number from another process. */
static bool is_newer(const struct boot_epoch *s, const struct boot_epoch *mine)
{
    if (MUTANT(set_back_counts))
        return false;
    return s->number > mine->number || (s->number == mine->number && s->boot != mine->boot);
}

/* Returns the list's epoch of `node`, or NULL. */
static const struct boot_epoch *listed(const struct msg_boot_epochs *m, uint64_t node)
{
    ARRAY_FOR_EACH(const struct boot_epoch, e, m->epochs, m->n)
        if (e->node == node)
            return e;
    return NULL;
}

static bool is_mark(const struct boot_epoch *e) { return e && e->number && !e->boot; }

/* True if the epoch `sent` is from before its node obeyed a mark. `known` is either that mark or, because a list can
 * arrive late, a later epoch of the node, whose number still contains the mark's time. */
static bool precedes_mark(const struct boot_epoch *sent, const struct boot_epoch *known)
{
    if (is_mark(known))
        return sent->number <= known->number;
    return history_is_random(known->number) && sent->number >> HISTORY_RANDOM_BITS < history_time_s(known->number);
}

/* True if the list comes from a history that this node has given up. If the sender has given this node up too, exactly
 * one of the two must yield, so the later mark decides. Marks from before FORMAT_HISTORIES have no order. Both nodes
 * then yield, and the user must recover again. */
static bool is_from_lost_history(const struct node *n, const struct msg_boot_epochs *m)
{
    const struct boot_epoch *ours = boot_epoch_of(n, m->node), *sender = listed(m, m->node);
    const struct boot_epoch *theirs = listed(m, n->manifest.node);
    if (!ours || !sender || !precedes_mark(sender, ours) || MUTANT(lost_node_marks))
        return false;
    return !is_mark(theirs) || (history_is_random(ours->number) && ours->number > theirs->number);
}

/* True if each of this node's current copies has a later history than the mark. Such a mark can arrive from a node that
 * was never given up, because it has joined only the earlier history. */
static bool is_outdated_mark(const struct node *n, const struct boot_epoch *e)
{
    bool has_copy = false;
    ARRAY_FOR_EACH(const struct manifest_replica, r, n->manifest.replicas, n->manifest.n_replicas) {
        if (!r->old && (!history_is_random(r->history.id) || r->history.id <= e->number))
            return false;
        has_copy |= !r->old;
    }
    return has_copy && is_mark(e) && !MUTANT(lost_marks_relayed);
}

/* Drops the marks of the history that this node leaves, because they would retire the nodes of the history that it
 * joins. The epochs in that history's list replace them. An epoch with the number 0 is older than any other. */
static void drop_marks(struct node *n, const struct msg_boot_epochs *m)
{
    for (unsigned i = 1; i < n->manifest.n_epochs && !MUTANT(lost_marks_kept); i++) {
        struct boot_epoch *e = &n->manifest.epochs[i];
        const struct boot_epoch *theirs = listed(m, e->node);
        if (!is_mark(e))
            continue;
        e->number = theirs ? theirs->number : 0;
        e->boot = theirs ? theirs->boot : 1;
        n->epochs.peers[i].tag = tag_of(e);
    }
}

/* Reacts to a newer epoch of this node in the list. */
static void take_newer(struct node *n, const struct msg_boot_epochs *m, const struct boot_epoch *newer)
{
    if (!n->epochs.set_back && is_outdated_mark(n, newer)) {
        advance(n, newer->number);
        return;
    }
    if (!n->epochs.set_back && is_mark(newer))
        drop_marks(n, m);
    set_back(n, newer);
}

/* Two nodes that wait to accept each other would exchange replies without end, so an untrusted sender gets one only on
 * request. */
void boot_epoch_receive(struct node *n, uint64_t conn, const struct msg *msg, bool trusted)
{
    const struct msg_boot_epochs *m = &msg->epochs;
    const struct boot_epoch *mine = own_epoch(n), *told = listed(m, n->manifest.node);
    if (is_recovering(n)) /* The groups must first drop the lost nodes. */
        return;
    if (is_from_lost_history(n, m)) {
        if (msg->id)
            boot_epoch_announce_on(n, conn);
        return;
    }
    if (told && is_newer(told, mine)) {
        take_newer(n, m, told);
        return;
    }
    const bool known = told && told->number == mine->number;
    ARRAY_FOR_EACH(const struct boot_epoch, s, m->epochs, m->n)
        if (s->node && s->node != n->manifest.node && (trusted || s->node != m->node))
            learn(n, s, s->node == m->node);
    if (known) {
        n->epochs.accepted = !n->epochs.outdated;
        n->epochs.restart_us = n->now_us;
    }
    if (known && trusted)
        n->epochs.peers[index_of(n, m->node)].acked = mine->number;
    if (msg->id || (!known && trusted))
        boot_epoch_announce_on(n, conn);
}

/* ---- nodes that are lost for ever ---- */

#define LOST_INCREMENT (UINT64_C(1) << 32) /* No node starts so often. */

static struct boot_epoch *epoch_at(struct manifest *m, const char *addr)
{
    for (unsigned i = 0; i < m->n_epochs; i++)
        if (strcmp(m->epochs[i].addr, addr) == 0)
            return &m->epochs[i];
    return NULL;
}

static void print_known(const struct manifest *m, struct buf *why)
{
    for (unsigned i = 0; i < m->n_epochs; i++)
        buf_printf(why, "%s%s", i ? ", " : "", m->epochs[i].addr);
}

static void mark_lost(struct boot_epoch *e)
{
    e->boot = 0;
    e->number += MUTANT(lost_counts) ? 0 : LOST_INCREMENT;
}

/* Marks `node` as lost, and advances this node's own epoch, so that the changed list is announced to all peers. */
void boot_epoch_give_up(struct node *n, uint64_t node)
{
    unsigned at = index_of(n, node);
    if (!node || !at || boot_epoch_is_lost(n, node))
        return;
    struct boot_epoch lost = at < n->manifest.n_epochs ? n->manifest.epochs[at] : (struct boot_epoch){.node = node};
    const struct raft_member *member = shared_member(n, node);
    if (!lost.addr[0] && member) /* The node was never met, or only before there were boot epochs. */
        memcpy(lost.addr, member->addr, sizeof(lost.addr));
    mark_lost(&lost);
    learn(n, &lost, true);
    advance(n, 0);
}

void boot_epoch_raise_marks(struct node *n, uint64_t history)
{
    bool has_changed = false;
    for (unsigned i = 1; i < n->manifest.n_epochs && history_is_random(history) && !MUTANT(lost_counts); i++) {
        struct boot_epoch *e = &n->manifest.epochs[i];
        if (!is_mark(e) || e->number >= history)
            continue;
        e->number = history;
        has_changed = true;
    }
    if (has_changed)
        advance(n, 0); /* The changed list is announced to all peers. */
}

enum rgkv_err node_give_up(struct manifest *m, char addrs[][ADDR_BYTES_MAX], unsigned n, struct buf *why)
{
    for (unsigned i = 0; i < n; i++) {
        if (epoch_at(m, addrs[i]))
            continue;
        buf_printf(why, "this node knows no machine at %s. It knows ", addrs[i]);
        print_known(m, why);
        return RGKV_NOT_FOUND;
    }
    /* A machine that was installed anew has been several nodes at one address. */
    for (struct boot_epoch *e = m->epochs + 1; e < m->epochs + m->n_epochs; e++)
        if (e->boot && addr_listed(addrs, n, e->addr))
            mark_lost(e);
    for (unsigned i = 0; i < m->n_replicas; i++)
        m->replicas[i].alone = !m->replicas[i].kept;
    return RGKV_OK;
}

bool boot_epoch_is_lost(const struct node *n, uint64_t node)
{
    unsigned at = index_of(n, node);
    return at > 0 && at < n->manifest.n_epochs && !n->manifest.epochs[at].boot;
}

/* ---- admission of raft messages ---- */

bool boot_epoch_has_tag(const struct node *n, uint64_t node, uint32_t tag)
{
    unsigned at = index_of(n, node);
    const struct peer_epoch *k = &n->epochs.peers[at];
    if (!node || at >= n->manifest.n_epochs)
        return !tag;
    return k->tag == tag || (k->previous_tag == tag && tag && n->now_us < k->previous_until_us);
}

bool boot_epoch_admit(struct node *n, uint64_t node, uint64_t conn, uint32_t tag)
{
    unsigned at = index_of(n, node);
    struct peer_epoch *k = &n->epochs.peers[at];
    bool known = node && at < n->manifest.n_epochs;
    if (MUTANT(set_back_counts) || boot_epoch_has_tag(n, node, tag))
        return true;
    uint64_t *next_us = known ? &k->query_next_us : &n->epochs.query_next_us;
    if (n->now_us >= *next_us) {
        *next_us = n->now_us + QUERY_GAP_US;
        boot_epoch_announce_on(n, conn);
    }
    return !known; /* An unknown node has no epoch to compare with. */
}

const char *boot_epoch_addr(const struct node *n, uint64_t node)
{
    unsigned at = index_of(n, node);
    const bool is_fresh = node && at < n->manifest.n_epochs && n->epochs.peers[at].addr_fresh;
    return is_fresh && n->manifest.epochs[at].addr[0] ? n->manifest.epochs[at].addr : NULL;
}

const char *boot_epoch_present_addr(const struct node *n, const struct ctrl_member *m)
{
    const char *announced = m->node == n->manifest.node ? n->manifest.addr : boot_epoch_addr(n, m->node);
    return announced ? announced : m->addr;
}
