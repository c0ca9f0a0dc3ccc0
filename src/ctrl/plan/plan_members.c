/* Members that come and go (P20): what a group's leader says that its log has committed becomes PROMOTED and REMOVED.
 *
 * And a member whose disk was set back to an older copy gets a successor at the same node (RENEW).
 *
 * Only a report made with a view that had the wish counts: an older one may speak of a configuration from before it. */
#include "base/mutant.h"
#include "ctrl/plan/plan_machines.h"
#include "ctrl/plan/plan_state.h"
#include "ctrl/repair/old_copies.h"

/* ---- slots and addresses ---- */

/* The node at this address. If two reported it (a machine was wiped and has a new id), the later report wins. */
static const struct plan_node *node_listening_at(const struct plan_round *r, const struct ctrl_group *g, const char *addr)
{
    const struct plan_node *best = NULL;
    for (unsigned i = 0; i < r->p->n_nodes; i++) {
        const struct plan_node *n = &r->p->nodes[i];
        if (plan_fresh(n, r->now_us) && n->report.format >= r->v->format && strcmp(n->report.addr, addr) == 0 && !ctrl_group_has_node(g, n->report.node) &&
            (!best || n->received_us > best->received_us))
            best = n;
    }
    return best;
}

static bool is_condemned(const struct plan_round *r, uint64_t member)
{
    return r->p->repairs.damages && damages_condemn(r->p->repairs.damages, member);
}

/* A node whose replica is lost, older or damaged (P133) has a new one made beside it. */
static const struct plan_node *node_replaced(const struct plan_round *r, const struct ctrl_group *g, const struct ctrl_member *m)
{
    for (unsigned i = 0; m->replaces && i < g->n; i++) {
        const struct plan_node *n = g->members[i].id == m->replaces ? plan_node_fresh(r->p, g->members[i].node, r->now_us) : NULL;
        const struct ctrl_report_replica *told = n ? plan_replica(n, g->gid, g->incarnation, m->replaces) : NULL;
        if (told && (told->lost || is_condemned(r, m->replaces)) && strcmp(n->report.addr, m->addr) == 0)
            return n;
    }
    return NULL;
}

static void bind_member(struct plan_round *r, const struct ctrl_group *g, const struct ctrl_member *m)
{
    const struct plan_node *n = m->node && !MUTANT(bound_again) ? NULL : node_listening_at(r, g, m->addr);
    if (!n && !m->node)
        n = node_replaced(r, g, m);
    if (!n)
        return;
    struct ctrl_command k = {.op = CTRL_BIND, .gid = g->gid, .incarnation = g->incarnation, .member = m->id, .node = n->report.node,
                             .epoch = n->report.format};
    const struct ctrl_member *old = ctrl_member_find(g->members, g->n, m->replaces);
    k.shares_machine = old && old->node != k.node && plan_share_machine(r->p, r->v, old->node, k.node, r->now_us);
    memcpy(k.addr, m->addr, sizeof(k.addr));
    plan_ask(r, &k);
}

/* A group that left still takes the members that were added to it: it may hold shards for long (P21). */
static void plan_bind(struct plan_round *r, const struct ctrl_group *g)
{
    for (unsigned i = 0; i < g->n; i++)
        if (g->in_config || g->members[i].state == CTRL_MEMBER_JOINING)
            bind_member(r, g, &g->members[i]);
}

static void plan_follow_addrs(struct plan_round *r, const struct ctrl_group *g)
{
    for (unsigned i = 0; i < g->n; i++) {
        const struct ctrl_member *m = &g->members[i];
        const struct plan_node *n = plan_node_fresh(r->p, m->node, r->now_us);
        if (!n || n->report.addr[0] == 0 || strcmp(n->report.addr, m->addr) == 0)
            continue;
        struct ctrl_command k = {.op = CTRL_ADDR, .node = m->node};
        memcpy(k.addr, n->report.addr, sizeof(k.addr));
        plan_ask(r, &k);
    }
}

void plan_slots(struct plan_round *r)
{
    for (unsigned i = 0; i < r->v->n_groups; i++) {
        plan_bind(r, &r->v->groups[i]);
        plan_follow_addrs(r, &r->v->groups[i]);
    }
}

/* ---- changes of members ---- */

static bool done(const struct plan_leader *l, const struct ctrl_member *m)
{
    const struct ctrl_report_member *told = plan_member(l, m->id);
    return m->state == CTRL_MEMBER_JOINING ? told && told->voter : !told;
}

static void settle(struct plan_round *r, const struct ctrl_group *g, const struct ctrl_member *m, const struct plan_leader *l)
{
    struct ctrl_command k = {.op = m->state == CTRL_MEMBER_JOINING ? CTRL_PROMOTED : CTRL_REMOVED, .gid = g->gid,
                             .incarnation = g->incarnation, .member = m->id};
    const struct plan_since *since = plan_since(r, &k);
    if (l->replica && l->replica->configured && plan_said_after(l->node, since) && done(l, m))
        plan_ask(r, &k);
}

/* A new member on that disk would only block the replacement of the machine (P123). */
static bool gives_way(const struct plan_round *r, uint64_t node)
{
    struct fleet f = fleet_of(r->v, r->p, r->now_us);
    return machine_departs(machines_record(f.stored, node)) && fleet_disk_refuses_copies(&f, node);
}

/* True if a member is leaving that can do so before the next renewal, because it is not the only voter. */
static bool awaits_departure(const struct ctrl_group *g, const struct plan_leader *l)
{
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
        if (m->state == CTRL_MEMBER_LEAVING && !m->non_voter && (m->id != l->replica->member || plan_strength(l).voters > 1))
            return true;
    return false;
}

/* True if the member was to replace a copy on its own node that has since become a recovery's survivor. A node sends
 * itself no raft messages, so that member could never catch up. */
static bool replaces_survivor(const struct ctrl_member *m, const struct plan_leader *l)
{
    return m->replaces == l->replica->member && m->node == l->node->report.node && plan_strength(l).voters == 1;
}

/* CTRL_RENEW gives an old member a successor. If the member is itself still joining, the command removes it. */
static bool needs_renewal(const struct plan_round *r, const struct ctrl_group *g, const struct ctrl_member *m, const struct plan_leader *l)
{
    const struct fleet f = fleet_of(r->v, r->p, r->now_us);
    const bool joins = m->state == CTRL_MEMBER_JOINING;
    if (joins && (replaces_survivor(m, l) || old_copy_successor_must_restart(&f, g, m)))
        return true;
    return m->state != CTRL_MEMBER_LEAVING && plan_is_old(plan_node_fresh(r->p, m->node, r->now_us), g, m->id) &&
           !ctrl_member_successor(g->members, g->n, m->id) && !gives_way(r, m->node) && (joins || !awaits_departure(g, l)) &&
           !old_copy_blocks_successor(&f, m->id);
}

/* Somebody must lead the group, or the new member would wait for it and be in the way. */
static void renew_group(struct plan_round *r, const struct ctrl_group *g, const struct plan_leader *l)
{
    for (unsigned i = 0; l->replica && i < g->n; i++)
        if (needs_renewal(r, g, &g->members[i], l))
            plan_ask(r, &(struct ctrl_command){.op = CTRL_RENEW, .gid = g->gid, .incarnation = g->incarnation, .member = g->members[i].id});
}

static void settle_group(struct plan_round *r, const struct ctrl_group *g, const struct plan_leader *l)
{
    for (unsigned i = 0; i < g->n; i++)
        if (g->members[i].state != CTRL_MEMBER_IN && g->members[i].node && !g->members[i].non_voter)
            settle(r, g, &g->members[i], l);
    renew_group(r, g, l);
}

void plan_members(struct plan_round *r)
{
    struct ctrl_group ctl;
    ctrl_view_controllers(r->v, &ctl);
    struct plan_leader leader = plan_leader(r->p, &ctl, r->now_us);
    plan_bind(r, &ctl);
    plan_follow_addrs(r, &ctl);
    settle_group(r, &ctl, &leader);
    for (unsigned i = 0; i < r->v->n_groups; i++)
        settle_group(r, &r->v->groups[i], &r->groups[i].leader);
}

/* ---- for those who ask ---- */

/* The result may point to `ctl`. */
static struct plan_leader leader_of(const struct ctrl_plan *p, const struct ctrl_view *v, uint64_t gid, uint64_t now_us, struct ctrl_group *ctl)
{
    ctrl_view_controllers(v, ctl);
    const struct ctrl_group *g = gid ? ctrl_view_group(v, gid) : ctl;
    return g ? plan_leader(p, g, now_us) : (struct plan_leader){0};
}

uint64_t ctrl_plan_leader(const struct ctrl_plan *p, const struct ctrl_view *v, uint64_t gid, uint64_t now_us, char ret_addr[ADDR_BYTES_MAX])
{
    struct ctrl_group ctl;
    struct plan_leader l = leader_of(p, v, gid, now_us, &ctl);
    if (!l.replica)
        return 0;
    memcpy(ret_addr, l.node->report.addr, ADDR_BYTES_MAX);
    return l.replica->member;
}

bool ctrl_plan_member_commits(const struct ctrl_plan *p, const struct ctrl_view *v, uint64_t gid, uint64_t member,
                              uint64_t now_us)
{
    struct ctrl_group ctl;
    struct plan_leader l = leader_of(p, v, gid, now_us, &ctl);
    return plan_member_commits(&l, member);
}

bool ctrl_plan_member(const struct ctrl_plan *p, const struct ctrl_view *v, uint64_t gid, uint64_t member, uint64_t now_us,
                      struct ctrl_report_member *ret_m)
{
    struct ctrl_group ctl;
    struct plan_leader l = leader_of(p, v, gid, now_us, &ctl);
    const struct ctrl_report_member *told = plan_member(&l, member);
    if (told)
        *ret_m = *told;
    return told != NULL;
}
