#include <stdio.h>

#include "ctrl/plan/plan_state.h"
#include "node/ctrl/account.h"
#include "node/internal.h"

#define OUTAGE_US 2000000u    /* The controller answers a poll sooner. */
#define OUTAGE_GAP_US 500000u /* The list of machines is then ready when the log reports the outage. */
#define MISSES_LOGGED 2u

/* ---- the peers ---- */

static const struct reach_peer *peer_at(const struct reach *r, const char *addr)
{
    ARRAY_FOR_EACH(const struct reach_peer, p, r->peers, r->n)
        if (!strcmp(p->addr, addr))
            return p;
    return NULL;
}

bool reach_has_peer(const struct reach *r, uint64_t node)
{
    ARRAY_FOR_EACH(const struct reach_peer, p, r->peers, r->n)
        if (p->node == node)
            return true;
    return false;
}

static void add_peer(const struct node *n, struct reach *to, uint64_t node, const char *addr)
{
    if (to->n == REACH_PEERS_MAX || !addr[0] || node == n->manifest.node || !strcmp(addr, n->manifest.addr) ||
        peer_at(to, addr))
        return;
    const struct reach_peer *known = peer_at(&n->reach, addr);
    struct reach_peer *p = &to->peers[to->n++];
    *p = known && known->node == node ? *known : (struct reach_peer){.node = node};
    snprintf(p->addr, sizeof(p->addr), "%s", addr);
}

static void add_members(const struct node *n, struct reach *to)
{
    struct ctrl_group g;
    for (unsigned i = 0; ctrl_view_group_at(&n->view, i, &g); i++) {
        if (n->n_replicas && !ctrl_group_has_node(&g, n->manifest.node))
            continue;
        for (const struct ctrl_member *m = g.members; m < g.members + g.n; m++)
            if (m->node && m->state != CTRL_MEMBER_LEAVING)
                add_peer(n, to, m->node, m->addr);
    }
}

static void add_spares(struct node *n, struct reach *to)
{
    const struct replica *controller = node_group(n, 0);
    if (!controller || !controller->plan)
        return;
    ARRAY_FOR_EACH(const struct plan_node, other, controller->plan->nodes, controller->plan->n_nodes)
        if (plan_fresh(other, n->now_us) && !other->report.n_replicas)
            add_peer(n, to, other->report.node, other->report.addr);
}

static void add_all_known(const struct node *n, struct reach *to)
{
    struct roll_call s;
    account_begin_roll_call(n, &s);
    for (unsigned i = 0; i < s.n_machines; i++)
        add_peer(n, to, 0, s.machines[i].addr);
    roll_call_release(&s);
}

/* ---- the log ---- */

/* Returns false while a probe of a new peer may still be on its way. */
static bool add_replies(const struct node *n, struct roll_call *s)
{
    roll_call_add_reply(s, n->manifest.addr, BYTES_EMPTY, n->now_us);
    ARRAY_FOR_EACH(const struct reach_peer, p, n->reach.peers, n->reach.n) {
        if (p->misses >= MISSES_LOGGED)
            continue;
        if (!p->replied)
            return false;
        roll_call_add_reply(s, p->addr, BYTES_EMPTY, n->now_us);
    }
    return true;
}

static void log_machines(struct node *n)
{
    struct buf line = {0};
    struct roll_call s;
    account_begin_roll_call(n, &s);
    if (s.n_machines > REACH_PEERS_MAX) /* Only the controllers have surely been probed. */
        s.n_groups = 1;
    if (add_replies(n, &s)) {
        roll_call_print(&s, n->now_us, &line);
        uint64_t hash = hash64(buf_bytes(&line));
        if (hash != n->reach.logged_hash)
            node_event(n, "machines %s", buf_string(&line));
        n->reach.logged_hash = hash;
    }
    roll_call_release(&s);
    buf_release(&line);
}

/* ---- probes ---- */

/* Nodes of all releases reply to this request on its own connection. */
void reach_probe(struct node *n, struct reach_peer *p)
{
    struct msg m = {.kind = MSG_FOUND_ASK, .id = n->next_request++, .found_ask = {.node = n->manifest.node}};
    memcpy(m.found_ask.addr, n->manifest.addr, ADDR_BYTES_MAX);
    node_send(n, p->addr, &m);
    p->misses = MIN(p->misses + 1, REACH_MISSES_REPORTED);
}

static bool in_outage(const struct node *n) { return n->now_us >= n->poll.replied_us + OUTAGE_US; }

uint64_t reach_deadline_us(const struct node *n)
{
    bool probes = n->manifest.cluster && (n->view.version || in_outage(n));
    return probes ? MAX(n->reach.next_us, n->now_us) : UINT64_MAX;
}

static void begin_round(struct node *n)
{
    struct reach next = {.next_us = n->now_us + (in_outage(n) ? OUTAGE_GAP_US : REACH_ROUND_US)};
    if (in_outage(n)) {
        next.logged_hash = n->reach.logged_hash;
        add_all_known(n, &next);
    } else {
        add_members(n, &next);
        add_spares(n, &next);
    }
    n->reach = next;
}

void reach_tick(struct node *n)
{
    bool due = n->now_us >= reach_deadline_us(n);
    if (due)
        begin_round(n);
    if (n->poll.complaint != COMPLAINT_SILENCE)
        n->reach.logged_hash = 0;
    else if (n->manifest.cluster && (due || !n->reach.logged_hash))
        log_machines(n);
    for (unsigned i = 0; due && i < n->reach.n; i++)
        reach_probe(n, &n->reach.peers[i]);
}

void reach_replied(struct node *n, const struct msg_found_state *reply)
{
    ARRAY_FOR_EACH(struct reach_peer, p, n->reach.peers, n->reach.n) {
        if (p->node ? p->node != reply->node : strcmp(p->addr, reply->addr) != 0)
            continue;
        if (p->misses == REACH_MISSES_REPORTED)
            node_report_soon(n);
        p->misses = 0;
        p->replied = true;
    }
}
