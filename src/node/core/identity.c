/* A cloned machine has the node id of its original. Its boot epoch cannot tell it from a machine that has restarted or
 * moved, but the original can: it still replies at the node's address. So a node accepts the epoch of a process that it
 * does not know only after it has probed the address at which it knows that node:
 *
 *     claimant ──epochs──▶ peer ──PROBE──▶ the known address
 *
 *     the claimant replies        It has restarted, and is accepted.
 *     another process replies     That is the holder. peer ──REFUSE──▶ claimant ──YIELD──▶ peer ──NOTICE──▶ controllers
 *     nothing replies for 5 s     A claimant at another address has moved, and is accepted. One at the same address
 *                                 stays ignored: the address leads to another machine, whose process may come back.
 *
 * Until then the peer ignores the claimant's raft messages and reports. A refusal takes one round trip, so any peer
 * that reaches the holder stops the claimant long before another peer could accept it. A process that has moved also
 * probes its old address itself. When all addresses change, the cluster waits for its controllers, so nodes that have
 * moved and have no view yet accept each other after 1 s.
 *
 * The refused process marks its replicas as old before it ends, because the holder has gone on without it. If it takes
 * over later, it is treated like a disk that was set back (P33). */
#include <stdio.h>

#include "base/addr_list.h"
#include "base/mutant.h"
#include "node/internal.h"

#define PROBE_GAP_US 50000u
#define PROBES_PER_CLAIM 100u /* A count and not a time: this process may stand still meanwhile. */
#define PROBES_IF_ALL_MOVED 20u
#define CLAIMS_MAX BOOT_EPOCHS_MAX

static struct boot_epoch this_process(const struct node *n)
{
    struct boot_epoch e = {.node = n->manifest.node, .boot = boot_epoch_boot(n)};
    memcpy(e.addr, n->options.addr, sizeof(e.addr));
    return e;
}

static bool is_ending(const struct node *n) { return n->identity.holder[0]; }

bool identity_stands_by(const struct node *n) { return is_ending(n) || n->epochs.set_back; }

/* ---- claims ---- */

static void probe(struct node *n, struct identity_claim *c)
{
    struct msg m = {.kind = MSG_IDENTITY, .id = c->request_id, .identity = {.step = IDENTITY_PROBE}};
    c->probes_left--;
    c->probe_next_us = n->now_us + PROBE_GAP_US;
    node_send(n, c->known, &m);
}

/* Returns the claim of the epoch's process, which is new if it has not been probed. NULL: there are too many. */
static struct identity_claim *claim_for(struct node *n, const struct boot_epoch *e, const char *known)
{
    struct identity *id = &n->identity;
    ARRAY_FOR_EACH(struct identity_claim, c, id->claims, id->n_claims)
        if (c->epoch.node == e->node && c->epoch.boot == e->boot)
            return c;
    if (id->n_claims == CLAIMS_MAX)
        return NULL;
    ARRAY_RESERVE_ONE(id->claims, id->n_claims, id->claims_cap);
    struct identity_claim *c = &id->claims[id->n_claims++];
    *c = (struct identity_claim){.epoch = *e, .request_id = n->next_request++, .probes_left = PROBES_PER_CLAIM};
    memcpy(c->known, known, strlen(known) + 1);
    memcpy(c->from, e->addr, sizeof(c->from));
    return c;
}

static struct identity_claim take_claim(struct identity *id, unsigned at)
{
    struct identity_claim c = id->claims[at];
    id->claims[at] = id->claims[--id->n_claims];
    return c;
}

static const char *addr_among(const struct ctrl_member *members, unsigned count, uint64_t node)
{
    const struct ctrl_member *m = ctrl_member_on_node(members, count, node);
    return m ? m->addr : NULL;
}

static const char *addr_in_view(const struct ctrl_view *v, uint64_t node)
{
    const char *addr = addr_among(v->controllers, v->n_controllers, node);
    for (unsigned i = 0; !addr && i < v->n_groups; i++)
        addr = addr_among(v->groups[i].members, v->groups[i].n, node);
    return addr;
}

/* Returns the address to probe before the epoch is accepted, or NULL if the epoch needs no probe. */
static const char *addr_to_probe(const struct node *n, const struct boot_epoch *e)
{
    const struct boot_epoch *known = boot_epoch_of(n, e->node);
    if (known)
        return known->boot != e->boot && known->addr[0] ? known->addr : NULL;
    const char *addr = addr_in_view(&n->view, e->node);
    return addr && addr[0] && strcmp(addr, e->addr) != 0 ? addr : NULL;
}

static void open_claim(struct node *n, const struct node_input *i, const struct boot_epoch *e, const char *known)
{
    struct identity_claim *c = claim_for(n, e, known);
    if (!c)
        return;
    c->conn = i->conn;
    if (e->number > c->epoch.number)
        c->epoch = *e;
    if (c->probe_next_us)
        return;
    if (n->identity.moved && !n->view.version) /* No controller serves this node, and the cluster may be down. */
        c->probes_left = PROBES_IF_ALL_MOVED;
    if (strcmp(known, e->addr) != 0)
        plan_addresses_add(&n->identity.addresses, e->node, known, e->addr, n->now_us);
    const char *port = i->addr ? strrchr(i->addr, ':') : NULL;
    if (port && strcmp(known, e->addr) == 0) /* A copy with the name of its original is known by its connection. */
        (void)snprintf(c->from, sizeof(c->from), "%.*s", (int)(port - i->addr), i->addr);
    probe(n, c);
}

void identity_receive_epochs(struct node *n, const struct node_input *i)
{
    const struct msg_boot_epochs *m = &i->message->epochs;
    bool contests = !MUTANT(clone_accepted), trusted = true;
    if (is_ending(n) || (contests && m->node == n->manifest.node))
        return;
    for (const struct boot_epoch *e = m->epochs; contests && e < m->epochs + m->n; e++) {
        const char *known = e->node && e->node == m->node ? addr_to_probe(n, e) : NULL;
        if (known)
            open_claim(n, i, e, known);
        trusted &= !known;
    }
    boot_epoch_receive(n, i->conn, i->message, trusted);
}

/* Another claim may have been accepted since this one was opened. The claimant's next announcement then opens a new
 * one, with the new address. */
static void accept_claim(struct node *n, const struct identity_claim *c)
{
    const char *known = addr_to_probe(n, &c->epoch);
    if (!known || strcmp(known, c->known) == 0)
        boot_epoch_accept(n, c->conn, &c->epoch);
}

static void claim_unanswered(struct node *n, const struct identity_claim *c)
{
    if (c->conn && strcmp(c->known, c->epoch.addr) != 0)
        accept_claim(n, c);
}

void identity_tick(struct node *n)
{
    struct identity *id = &n->identity;
    for (unsigned i = id->n_claims; i-- > 0;) {
        if (n->now_us < id->claims[i].probe_next_us)
            continue;
        if (id->claims[i].probes_left) {
            probe(n, &id->claims[i]);
            continue;
        }
        struct identity_claim c = take_claim(id, i);
        claim_unanswered(n, &c);
    }
}

uint64_t identity_deadline_us(const struct node *n)
{
    uint64_t at = identity_stands_by(n) ? n->now_us + PROBE_GAP_US : UINT64_MAX;
    for (unsigned i = 0; i < n->identity.n_claims; i++)
        at = MIN(at, n->identity.claims[i].probe_next_us);
    return at;
}

/* ---- this process as a claimant ---- */

/* A copy of a node that has never met another one is a cluster of its own, unless its options name the original. */
static void probe_old_address(struct node *n)
{
    const struct node_options *o = &n->options;
    const struct boot_epoch self = this_process(n);
    if (MUTANT(clone_accepted))
        return;
    if (n->manifest.n_epochs > 1 || addr_listed(o->controllers, o->n_controllers, n->manifest.addr))
        claim_for(n, &self, n->manifest.addr);
}

/* A whole list with the new address was written for this move, and other controllers may have moved, too. Any other
 * list may be older than the manifest's. */
static void move_among_controllers(struct manifest *m, const struct node_options *o)
{
    struct addr_list list = {0};
    if (o->n_controllers >= m->n_controllers && addr_listed(o->controllers, o->n_controllers, o->addr))
        addr_list_add_all(&list, o->controllers, o->n_controllers);
    else
        for (unsigned i = 0; i < m->n_controllers; i++)
            addr_list_add(&list, strcmp(m->controllers[i], m->addr) != 0 ? m->controllers[i] : o->addr);
    m->n_controllers = addr_list_copy(&list, m->controllers);
}

void identity_move(struct node *n)
{
    struct manifest *m = &n->manifest;
    n->identity.moved = true;
    node_event(n, "this node was last at %s, and is at %s now", m->addr, n->options.addr);
    plan_addresses_add(&n->identity.addresses, m->node, m->addr, n->options.addr, n->now_us);
    probe_old_address(n);
    move_among_controllers(m, &n->options);
}

const struct ctrl_view *node_view(const struct node *n) { return &n->view; }

unsigned node_controllers(const struct node *n, char ret_addrs[MEMBERS_MAX][ADDR_BYTES_MAX])
{
    struct addr_list list = {0};
    addr_list_add_all(&list, n->manifest.controllers, n->manifest.n_controllers);
    if (n->identity.moved && !addr_listed(list.addrs, list.n, n->manifest.addr)) /* They may have moved, too. */
        addr_list_add_all(&list, n->options.controllers, n->options.n_controllers);
    return addr_list_copy(&list, ret_addrs);
}

/* A peer that has missed a move still knows the old address, where somebody may have started the old machine. So an
 * accepted process ignores refusals. One with old replicas obeys them, or two such processes could overtake each other
 * without end. */
static bool must_yield(const struct node *n)
{
    bool old = false;
    for (unsigned i = 0; i < n->manifest.n_replicas; i++)
        old |= n->manifest.replicas[i].old;
    return !n->identity.holder[0] && (!n->epochs.accepted || old);
}

static void refused(struct node *n, uint64_t conn, const struct msg_identity *m)
{
    struct msg reply = {.kind = MSG_IDENTITY, .identity = *m};
    if (m->claimant.node != n->manifest.node || m->claimant.boot != boot_epoch_boot(n) || !m->holder.addr[0] ||
        !must_yield(n))
        return;
    reply.identity.step = IDENTITY_YIELD;
    node_reply(n, conn, 0, &reply);
    memcpy(n->identity.holder, m->holder.addr, sizeof(n->identity.holder));
    boot_epoch_mark_old(n);
}

void identity_manifest_saved(struct node *n)
{
    struct buf why = {0};
    if (!n->identity.holder[0])
        return;
    buf_printf(
        &why,
        "the node at %s has the same identity, and was accepted first: one data directory is a copy of the "
        "other. This node stops, and has deleted nothing. To use this machine as a new node, start it with an "
        "empty data directory, as `rgkvfs connect --fresh` does: see \"A machine was cloned\" in rgkv-recovery(7)",
        n->identity.holder);
    out_effect(&n->out,
               &(struct node_effect){.kind = NODE_DUPLICATE, .why = buf_string(&why), .is_copy = n->identity.moved});
    n->failed = true;
    buf_release(&why);
}

/* ---- messages ---- */

static void probe_answered(struct node *n, uint64_t conn, const struct msg *m)
{
    struct identity *id = &n->identity;
    const struct boot_epoch *holder = &m->identity.holder;
    unsigned at = 0;
    while (at < id->n_claims && (id->claims[at].request_id != m->id || id->claims[at].epoch.node != holder->node))
        at++;
    if (at == id->n_claims)
        return;
    struct identity_claim c = take_claim(id, at);
    struct msg refusal = {.kind = MSG_IDENTITY, .identity = {IDENTITY_REFUSE, *holder, c.epoch}};
    memcpy(refusal.identity.claimant.addr, c.from, sizeof(c.from));
    if (holder->boot == c.epoch.boot && c.conn)
        accept_claim(n, &c);
    else if (c.conn)
        node_reply(n, c.conn, 0, &refusal);
    else if (holder->boot != c.epoch.boot)
        refused(n, conn, &refusal.identity);
}

/* The announcement behind a refusal may be a late one of a process that has ended. Only its reply proves a copy. */
static void tell_controllers(struct node *n, const struct msg_identity *m)
{
    struct msg notice = {.kind = MSG_IDENTITY, .identity = {IDENTITY_NOTICE, m->holder, m->claimant}};
    for (unsigned i = 0; i < n->manifest.n_controllers; i++)
        node_send(n, n->manifest.controllers[i], &notice);
}

void identity_receive(struct node *n, uint64_t conn, const struct msg *msg)
{
    const struct msg_identity *m = &msg->identity;
    struct msg answer = {.kind = MSG_IDENTITY, .identity = {.step = IDENTITY_ANSWER, .holder = this_process(n)}};
    switch (m->step) {
    case IDENTITY_PROBE:
        if (!is_ending(n))
            node_reply(n, conn, msg->id, &answer);
        break;
    case IDENTITY_ANSWER:
        probe_answered(n, conn, msg);
        break;
    case IDENTITY_REFUSE:
        refused(n, conn, m);
        break;
    case IDENTITY_YIELD:
        tell_controllers(n, m);
        break;
    case IDENTITY_NOTICE:
        if (plan_duplicates_add(&n->identity.duplicates, m->holder.node, m->holder.addr, m->claimant.addr, n->now_us))
            node_event(n, "%s had the same identity as the node at %s, and has stopped", m->claimant.addr,
                       m->holder.addr);
        break;
    }
}

/* ---- reports ---- */

static bool has_lost_replica(const struct ctrl_report *r)
{
    for (unsigned i = 0; i < r->n_replicas; i++)
        if (r->replicas[i].lost)
            return true;
    return false;
}

/* The controller follows a reported address, and replaces a member that is reported as old. Other reports pass, so that
 * `status` can explain a node that no probe reaches. */
bool identity_admit_report(struct node *n, uint64_t conn, const struct ctrl_report *r)
{
    const struct boot_epoch *known = !MUTANT(clone_reports) ? boot_epoch_of(n, r->node) : NULL;
    uint64_t epoch = ctrl_report_metric(r, 0, CTRL_METRIC_START);
    if (!known || (strcmp(known->addr, r->addr) == 0 && (epoch == known->number || !has_lost_replica(r))))
        return true;
    boot_epoch_announce_on(n, conn); /* The sender replies with its epoch. */
    return false;
}

void identity_release(struct identity *id) { mem_free(id->claims); }
