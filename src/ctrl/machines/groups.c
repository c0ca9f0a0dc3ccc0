/* The next step of one group. A further member first copies as a non-voter. Votes are given and taken so that their
 * number ends odd: an even number survives no more failures than one less, and has one more machine that can fail. */
#include "base/mutant.h"
#include "ctrl/machines/internal.h"

static const struct ctrl_command no_step;

struct group_facts {
    const struct fleet *f;
    const struct ctrl_group *g;
    struct plan_leader leader;
    unsigned voters;
    uint64_t ready[MEMBERS_MAX]; /* The non-voters that have caught up. */
    unsigned n_ready;
    uint64_t surplus; /* A non-voter that gets no vote, because its machine has another member (P93); or 0. */
    bool copying;     /* A non-voter is catching up. */
    bool overdue;     /* The healing time of a voter has passed. */
    bool departs;     /* The machine of a voter departs. */
};

struct ctrl_command fleet_step(const struct fleet *f, enum machines_action action, uint64_t node)
{
    struct ctrl_command k = {.op = CTRL_MACHINES_STEP,
                             .node = node,
                             .machines = {.action = action, .view_version = f->view->version}};
    const char *addr = fleet_addr(f, node);
    memcpy(k.addr, addr, strlen(addr));
    return k;
}

static struct ctrl_command step(const struct group_facts *s, enum machines_action action, uint64_t member,
                                uint64_t node)
{
    struct ctrl_command k = fleet_step(s->f, action, node);
    k.gid = s->g->gid;
    k.member = member;
    return k;
}

/* True while the group's log has yet to give or take a vote, or to remove a member. */
static bool fleet_group_is_busy(const struct ctrl_group *g, const struct plan_leader *l)
{
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
        if (m->non_voter ? fleet_member_votes(l, m->id) : m->state != CTRL_MEMBER_IN)
            return true;
    return false;
}

bool fleet_majority_remains(const struct plan_leader *l, uint64_t without_member)
{
    struct plan_strength all = plan_strength(l);
    return 2 * (all.up - plan_member_commits(l, without_member)) > all.voters - fleet_member_votes(l, without_member);
}

/* Of the non-voters on one machine, only the first may get a vote. Exception: a group's only voter can leave only after
 * another member has got a vote, so that voter's machine may have a second voter. */
static bool is_surplus(const struct group_facts *s, const struct ctrl_member *m)
{
    ARRAY_FOR_EACH(const struct ctrl_member, other, s->g->members, s->g->n) {
        bool comes_first = other->non_voter ? other < m : !(s->voters == 1 && s->departs);
        if (comes_first && fleet_share_machine(s->f, m->node, other->node))
            return true;
    }
    return false;
}

static void note_non_voter(struct group_facts *s, const struct ctrl_member *m)
{
    if (is_surplus(s, m))
        s->surplus = m->id;
    else if (fleet_member_caught_up(&s->leader, m->id) && !fleet_member_fault(s->f, s->g, m->id))
        s->ready[s->n_ready++] = m->id;
    else
        s->copying |= fleet_watch(s->f, m->node).stalled_us < STALLED_US;
}

static struct group_facts facts_of(const struct fleet *f, const struct ctrl_group *g)
{
    struct group_facts s = {.f = f, .g = g, .leader = plan_leader(f->plan, g, f->now_us)};
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n) {
        if (m->state != CTRL_MEMBER_IN)
            continue;
        s.voters++;
        s.overdue |= fleet_is_overdue(f, m->node);
        s.departs |= fleet_departs(f, m->node);
    }
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
        if (m->non_voter)
            note_non_voter(&s, m);
    return s;
}

/* ---- changes that cannot end ---- */

static struct ctrl_command unblock(const struct group_facts *s, const struct ctrl_member *m)
{
    bool dispensable = fleet_majority_remains(&s->leader, m->id);
    bool stalled = fleet_watch(s->f, m->node).stalled_us >= STALLED_US;
    if (m->non_voter && fleet_member_votes(&s->leader, m->id) && !dispensable) /* It may be a recovery's survivor. */
        return step(s, MACHINES_GIVE_VOTE, m->id, 0);
    bool is_awaited = growth_step_of_joiner(s->f->growth, s->f->view, m->id) && fleet_seats_of_steps(s->f, m->node);
    if (dispensable && fleet_departs(s->f, m->node) && !is_awaited)
        return step(s, MACHINES_DROP_MEMBER, m->id, 0);
    if (dispensable && stalled && !m->non_voter && !m->replaces && fleet_sizes(s->f, s->g))
        return step(s, MACHINES_TAKE_VOTE, m->id, 0);
    return no_step;
}

/* ---- machines that depart ---- */

/* The controller comes last. Its quick copy would make a healing final before the files have moved. */
static struct ctrl_command replace(const struct group_facts *s, const struct ctrl_member *m, uint64_t successor)
{
    const struct ctrl_member *there = ctrl_member_at_addr(s->g->members, s->g->n, fleet_addr(s->f, successor));
    bool holds_files = fleet_seats(s->f, m->node).data > fleet_seats_of_steps(s->f, m->node);
    if ((!s->g->gid && holds_files) || s->g->n == MEMBERS_MAX || (there && there != m) ||
        fleet_must_delete(s->f, successor, s->g) || !fleet_judge_successor(s->f, m->node, successor).node)
        return no_step;
    struct ctrl_command k = step(s, MACHINES_ADD_MEMBER, m->id, successor);
    k.shares_machine = fleet_share_machine(s->f, m->node, successor);
    return k;
}

/* The steps of growth replace the members of data groups. The controller is small, so any machine will do for it. */
static struct ctrl_command drain(const struct group_facts *s, const struct ctrl_member *m)
{
    if (s->g->gid || s->g->n == MEMBERS_MAX)
        return no_step;
    struct candidate c = fleet_best_member(s->f, s->g);
    if (c.fitness == FIT_NOW)
        return step(s, MACHINES_ADD_MEMBER, m->id, c.node);
    c = fleet_best_successor(s->f, m->node); /* Only this finds a node on the member's own machine. */
    return c.fitness == FIT_NOW ? replace(s, m, c.node) : no_step;
}

static struct ctrl_command depart(const struct group_facts *s, const struct ctrl_member *m)
{
    const struct machine_record *record = machines_record(s->f->stored, m->node);
    uint64_t successor = record->successor;
    unsigned copies = s->f->stored->policy.copies;
    if (record->drains && (!copies || s->g->n <= copies) && !MUTANT(drain_drops_member))
        return drain(s, m);
    if (successor && !ctrl_group_has_node(s->g, successor))
        return replace(s, m, successor);
    if (s->n_ready && s->voters % 2)
        return step(s, MACHINES_GIVE_VOTE, s->ready[0], 0);
    if (s->voters > 1 && fleet_majority_remains(&s->leader, m->id))
        return step(s, MACHINES_DROP_MEMBER, m->id, 0);
    return no_step;
}

/* A silent member goes first, which strengthens the majority for the others. */
static struct ctrl_command next_departure(const struct group_facts *s)
{
    struct ctrl_command best = no_step;
    ARRAY_FOR_EACH(const struct ctrl_member, m, s->g->members, s->g->n) {
        struct ctrl_command k = m->state == CTRL_MEMBER_IN && fleet_departs(s->f, m->node) ? depart(s, m) : no_step;
        if (k.op && (!best.op || !plan_member_commits(&s->leader, m->id)))
            best = k;
    }
    return best;
}

static bool silent_voter_can_depart(const struct group_facts *s)
{
    ARRAY_FOR_EACH(const struct ctrl_member, m, s->g->members, s->g->n)
        if (m->state == CTRL_MEMBER_IN && fleet_departs(s->f, m->node) && !plan_member_commits(&s->leader, m->id) &&
            depart(s, m).op)
            return true;
    return false;
}

/* A successor on its predecessor's machine gets no vote while the group needs the predecessor for a majority. That
 * replacement gives way to the departure of a silent voter, and begins again afterwards. */
static struct ctrl_command give_way(const struct group_facts *s, const struct ctrl_member *m)
{
    const struct ctrl_member *old = m->shares_machine ? ctrl_member_find(s->g->members, s->g->n, m->replaces) : NULL;
    if (!old || !fleet_departs(s->f, old->node) || !fleet_member_votes(&s->leader, old->id) ||
        fleet_majority_remains(&s->leader, old->id))
        return no_step;
    return silent_voter_can_depart(s) ? step(s, MACHINES_DROP_MEMBER, m->id, 0) : no_step;
}

/* ---- the size ---- */

/* All groups come to the same machine, because the first one's choice has then the fewest votes. */
static unsigned worth(const struct group_facts *s, const struct ctrl_member *m)
{
    const struct plan_node *n = fleet_report(s->f, m->node);
    if (!n || fleet_member_is_down(s->f, s->g, m))
        return 0;
    return m->non_voter ? 1 : 2 * fleet_seats(s->f, m->node).votes + !plan_metric(n, CTRL_METRIC_AVOIDS_LEADING);
}

/* Among equals it takes the newest member. */
static struct ctrl_command reduce(const struct group_facts *s, enum machines_action action)
{
    const struct ctrl_member *least = NULL;
    if (!ctrl_plan_settled_in(s->f->plan, s->f->now_us))
        return no_step;
    ARRAY_FOR_EACH(const struct ctrl_member, m, s->g->members, s->g->n) {
        bool eligible = m->non_voter ? action == MACHINES_DROP_MEMBER : s->voters > 1;
        if (eligible && (!least || worth(s, m) <= worth(s, least)))
            least = m;
    }
    return least && fleet_majority_remains(&s->leader, least->id) ? step(s, action, least->id, 0) : no_step;
}

/* With an overdue voter one vote is given alone, and that voter then loses its own. */
static struct ctrl_command give_votes(const struct group_facts *s)
{
    bool alone = s->voters % 2 == 0 || s->overdue || !s->f->stored->policy.copies || MUTANT(second_machine_votes);
    if (s->n_ready < (alone ? 1 : 2))
        return no_step;
    struct ctrl_command k = step(s, MACHINES_GIVE_VOTE, s->ready[0], 0);
    k.machines.second_member = alone ? 0 : s->ready[1];
    return k;
}

/* A failure during a change can leave the controller and the only group on different machines, which costs a spare. */
static struct ctrl_command follow_files(const struct group_facts *s)
{
    const struct ctrl_view *v = s->f->view;
    const struct ctrl_member *apart = NULL;
    bool overlaps = false;
    if (s->g->gid || v->n_groups != 1 || v->groups[0].n != s->voters || s->f->stored->placed_by_hand)
        return no_step;
    ARRAY_FOR_EACH(const struct ctrl_member, m, s->g->members, s->g->n)
        if (ctrl_group_has_node(&v->groups[0], m->node))
            overlaps = true;
        else if (!m->non_voter && !fleet_predecessor(s->f, m->node))
            apart = m;
    struct candidate c = apart && overlaps ? fleet_best_member(s->f, s->g) : (struct candidate){0};
    return c.fitness == FIT_NOW ? step(s, MACHINES_ADD_MEMBER, apart->id, c.node) : no_step;
}

static struct ctrl_command resize(const struct group_facts *s)
{
    unsigned copies = s->f->stored->policy.copies;
    if (s->surplus && s->g->n > 2) /* In a group of two, the surplus member is the only spare copy. */
        return step(s, MACHINES_DROP_MEMBER, s->surplus, 0);
    if (s->g->n > copies)
        return reduce(s, MACHINES_DROP_MEMBER);
    struct ctrl_command k = give_votes(s);
    if (k.op)
        return k;
    struct candidate c = s->g->n < copies ? fleet_best_member(s->f, s->g) : (struct candidate){0};
    if (c.fitness == FIT_NOW)
        return step(s, MACHINES_ADD_MEMBER, 0, c.node);
    if (s->voters % 2)
        return follow_files(s);
    if (s->copying || c.fitness == FIT_SOON || MUTANT(two_voters_rest))
        return no_step;
    return reduce(s, MACHINES_TAKE_VOTE);
}

struct ctrl_command fleet_group_step(const struct fleet *f, const struct ctrl_group *g)
{
    struct group_facts s = facts_of(f, g);
    if (!g->founded || !s.leader.replica || ctrl_recovery_runs(f->view))
        return no_step;
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n) {
        struct ctrl_command k = m->state == CTRL_MEMBER_JOINING ? unblock(&s, m) : no_step;
        if (!k.op)
            k = give_way(&s, m);
        if (k.op)
            return k;
    }
    if (fleet_group_is_busy(g, &s.leader))
        return no_step;
    if (s.departs)
        return next_departure(&s);
    return fleet_sizes(f, g) ? resize(&s) : give_votes(&s);
}
