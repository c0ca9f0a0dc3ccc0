/* Unreachable nodes. The controller logs when a node falls silent and when it returns, so that every later leader knows
 * the length of the outage. */
#include "base/mutant.h"
#include "ctrl/plan/plan_machines.h"
#include "ctrl/plan/plan_state.h"

#define CLOCK_PARTS 32u /* An election loses at most one such part of a silence, within these bounds: */
#define CLOCK_GAP_US_MIN 2000000u
#define CLOCK_GAP_US_MAX 60000000u

void ctrl_plan_time(struct ctrl_plan *p, uint64_t time_us, uint64_t now_us) { p->time_ahead_us = time_us - now_us; }

static const struct ctrl_unreachable *find_unreachable(const struct ctrl_plan *p, uint64_t node)
{
    for (unsigned i = 0; i < p->n_unreachable; i++)
        if (p->unreachable[i].node == node)
            return &p->unreachable[i];
    return NULL;
}

uint64_t plan_silent_us(const struct ctrl_plan *p, uint64_t node, uint64_t now_us)
{
    const struct plan_node *n = plan_node(p, node);
    const struct ctrl_unreachable *a = find_unreachable(p, node);
    if (!node || (n && plan_fresh(n, now_us)) || !ctrl_plan_settled_in(p, now_us))
        return 0;
    uint64_t observed_us = now_us - (n ? n->received_us : p->began_us);
    uint64_t time_us = now_us + p->time_ahead_us;
    return a ? MAX(observed_us, time_us - MIN(time_us, a->since_us)) : observed_us;
}

/* ---- proposals ---- */

static void propose(struct plan_round *r, uint64_t node, bool unreachable)
{
    plan_ask(r, &(struct ctrl_command){.op = CTRL_UNREACHABLE, .node = node, .epoch = unreachable});
}

static bool has_members(const struct ctrl_view *v, uint64_t node)
{
    struct ctrl_group g;
    for (unsigned i = 0; ctrl_view_group_at(v, i, &g); i++)
        if (ctrl_group_has_node(&g, node))
            return true;
    return false;
}

/* The next leader's time continues from the last entry (P18). So the command is repeated while the node is silent: the
 * repetition is refused, but advances the logged time. */
static bool silence_is_due(const struct plan_round *r, uint64_t node)
{
    uint64_t silent_us = plan_silent_us(r->p, node, r->now_us);
    uint64_t gap_us = MAX(CLOCK_GAP_US_MIN, MIN(silent_us / CLOCK_PARTS, CLOCK_GAP_US_MAX));
    bool clock_is_due = r->now_us + r->p->time_ahead_us >= r->p->logged_us + gap_us && !MUTANT(silence_unlogged);
    return silent_us >= UNREACHABLE_US && (!find_unreachable(r->p, node) || clock_is_due);
}

static void check_members(struct plan_round *r, const struct ctrl_group *g)
{
    for (unsigned i = 0; i < g->n; i++)
        if (silence_is_due(r, g->members[i].node))
            propose(r, g->members[i].node, true);
}

/* r->p->unreachable must be a current copy of the controller's list. */
void plan_unreachable(struct plan_round *r)
{
    struct ctrl_group g;
    for (unsigned i = 0; ctrl_view_group_at(r->v, i, &g); i++)
        check_members(r, &g);
    for (unsigned i = 0; i < r->p->n_unreachable; i++)
        if (plan_node_fresh(r->p, r->p->unreachable[i].node, r->now_us) ||
            !has_members(r->v, r->p->unreachable[i].node))
            propose(r, r->p->unreachable[i].node, false);
}

/* ---- how many more failures a group survives ---- */

struct plan_strength plan_strength(const struct plan_leader *l)
{
    struct plan_strength s = {.led = l->replica != NULL};
    for (unsigned i = 0; s.led && i < l->replica->n_members; i++) {
        s.voters += l->replica->members[i].voter;
        s.up += plan_member_commits(l, l->replica->members[i].id);
    }
    return s;
}

unsigned plan_may_fail(const struct ctrl_plan *p, const struct ctrl_view *v, const struct ctrl_group *g,
                       uint64_t now_us)
{
    struct plan_leader l = plan_leader(p, g, now_us);
    struct plan_votes votes = {.voters = plan_strength(&l).voters};
    for (unsigned i = 0; l.replica && i < l.replica->n_members; i++) {
        const struct ctrl_member *m = ctrl_member_find(g->members, g->n, l.replica->members[i].id);
        if (plan_member_is_dependable(&l, l.replica->members[i].id))
            votes.up[votes.n_up++] = m ? m->node : 0;
    }
    return plan_machines_may_fail(p, v, &votes, now_us);
}
