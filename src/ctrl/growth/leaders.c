/* A node's *load* is the number of groups that it leads. The spread is as even as the memberships allow once no chain
 * of transfers leads from a node to another whose load is lower by two (an optimal semi-matching).
 *
 * Only the last transfer of a shortest chain is requested. That transfer evens out two loads or shortens the chain, so
 * transfers cannot circle. If leadership does not stay with a member, its next turns come ever later. */
#include "ctrl/growth/leaders.h"

#include "ctrl/growth/input.h"
#include "ctrl/plan/plan_state.h"

#define RETRY_US 10000000ull /* After the first transfer to a member. Each further transfer quadruples it. */
#define COUNT_MAX 6u
#define FORGET_US (RETRY_US << 2 * COUNT_MAX)

struct edge { /* A possible transfer. The nodes are indexes into the plan's nodes. */
    unsigned from, to;
    struct leader_transfer transfer;
};

struct graph {
    unsigned load[NODES_MAX], load_max;
    struct edge *edges;
    size_t n_edges, room;
};

/* ---- attempts ---- */

static bool backs_off(const struct leader_spread *s, uint64_t member, uint64_t now_us)
{
    ARRAY_FOR_EACH(const struct leader_attempt, a, s->attempts, LEADER_ATTEMPTS_MAX)
        if (a->member == member)
            return now_us < a->at_us + (RETRY_US << 2 * (a->count - 1));
    return false;
}

static void note_attempt(struct leader_spread *s, uint64_t member, uint64_t now_us)
{
    struct leader_attempt *slot = s->attempts;
    ARRAY_FOR_EACH(struct leader_attempt, a, s->attempts, LEADER_ATTEMPTS_MAX)
        if (slot->member != member && (a->member == member || a->at_us < slot->at_us))
            slot = a;
    unsigned earlier = slot->member == member && now_us < slot->at_us + FORGET_US ? slot->count : 0;
    *slot = (struct leader_attempt){member, now_us, MIN(earlier + 1, COUNT_MAX)};
}

/* ---- the possible transfers ---- */

/* A group that is copying keeps its leader, because a new leader would repeat parts of the copy. */
static bool is_copying(const struct ctrl_view *v, const struct ctrl_group *g)
{
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
        if (m->state != CTRL_MEMBER_IN && !m->non_voter)
            return true;
    ARRAY_FOR_EACH(const struct ctrl_shard, s, v->shards, v->nshards)
        if (s->target && (s->target == g->gid || s->holder == g->gid))
            return true;
    return false;
}

/* A sick or unwilling member would hand leadership on (P85). */
static bool may_lead(const struct fleet *f, const struct plan_leader *l, const struct ctrl_member *m)
{
    const struct plan_node *n = plan_node_fresh(f->plan, m->node, f->now_us);
    return n && !plan_metric(n, CTRL_METRIC_AVOIDS_LEADING) && growth_uses_node(f, m->node) &&
           plan_member_commits(l, m->id) &&
           health_rank(plan_member_health(f->plan, l->group, m->id, f->now_us)) == HEALTH_RANK_BEST;
}

static void add_group(struct graph *to, const struct leader_spread *s, const struct fleet *f,
                      const struct ctrl_group *g)
{
    struct plan_leader l = plan_leader(f->plan, g, f->now_us);
    if (!l.replica || !g->in_config)
        return;
    unsigned from = (unsigned)(l.node - f->plan->nodes);
    to->load[from]++;
    to->load_max = MAX(to->load_max, to->load[from]);
    if (is_copying(f->view, g))
        return;
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n) {
        if (m->id == l.replica->member || !may_lead(f, &l, m) || backs_off(s, m->id, f->now_us))
            continue;
        ARRAY_RESERVE_ONE(to->edges, to->n_edges, to->room);
        to->edges[to->n_edges++] =
            (struct edge){from, (unsigned)(plan_node(f->plan, m->node) - f->plan->nodes), {g->gid, m->id}};
    }
}

/* ---- the choice ---- */

/* Searches breadth-first from all nodes with at least that load. Returns the last edge of a chain, or NULL. */
static const struct edge *relieve(const struct graph *g, unsigned load)
{
    unsigned depth_of[NODES_MAX], deepest = 1; /* Depth 0: the node is not reached. */
    const struct edge *best = NULL;
    for (unsigned i = 0; i < NODES_MAX; i++)
        depth_of[i] = g->load[i] >= load;
    for (unsigned depth = 1; !best && depth <= deepest; depth++)
        for (size_t i = 0; i < g->n_edges; i++) {
            const struct edge *e = &g->edges[i];
            if (depth_of[e->from] != depth || depth_of[e->to])
                continue;
            deepest = depth_of[e->to] = depth + 1;
            if (g->load[e->to] < (best ? g->load[best->to] : load - 1))
                best = e;
        }
    return best;
}

static struct leader_transfer choose(const struct leader_spread *s, const struct fleet *f)
{
    struct graph g = {0};
    const struct edge *e = NULL;
    for (unsigned i = 0; i < f->view->n_groups; i++)
        add_group(&g, s, f, &f->view->groups[i]);
    for (unsigned load = g.load_max; !e && load >= 2; load--)
        e = relieve(&g, load);
    struct leader_transfer t = e ? e->transfer : (struct leader_transfer){0};
    mem_free(g.edges);
    return t;
}

/* Two checks in a row must agree, because reports lag behind elections and shutdowns. */
struct leader_transfer leaders_next_transfer(struct leader_spread *s, const struct fleet *f)
{
    const struct leader_transfer none = {0};
    if (f->now_us < s->next_us)
        return none;
    s->next_us = f->now_us + LEADERS_CHECK_US;
    struct leader_transfer t = f->growth->mode == GROWTH_ON && !growth_obstacle(f) ? choose(s, f) : none;
    bool is_confirmed = t.member && t.member == s->candidate;
    s->candidate = is_confirmed ? 0 : t.member;
    if (is_confirmed)
        note_attempt(s, t.member, f->now_us);
    return is_confirmed ? t : none;
}
