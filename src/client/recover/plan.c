#include "client/recover/plan.h"

#include "base/array.h"
#include "base/history_id.h"
#include "base/mutant.h"

bool recover_next_copy(const struct recover_census *c, const struct group_recovery *g, struct copy_at *at)
{
    while (recover_census_next_copy(c, at))
        if (at->copy->gid == g->gid && at->copy->incarnation == g->incarnation && at->copy->has_files &&
            !(at->copy->is_removed && at->copy->is_old))
            return true;
    return false;
}

static const struct copy_state *copy_of(const struct recover_census *c, const struct group_recovery *g, uint64_t member)
{
    for (struct copy_at at = {0}; recover_next_copy(c, g, &at);)
        if (at.copy->member == member)
            return at.copy;
    return NULL;
}

/* Returns the state of the node with the newest view, or an empty state. */
static const struct node_state *best_informed(const struct recover_census *c)
{
    static const struct node_state none;
    const struct node_state *best = &none;
    ARRAY_FOR_EACH(const struct recover_machine, m, c->machines, c->n_machines)
        best = m->state.view > best->view ? &m->state : best;
    return best;
}

/* ---- the choice ---- */

static bool can_continue(const struct copy_state *c)
{
    return !c->found.defect && !c->is_removed && !(c->has_failed && c->found.table_is_damaged);
}

/* Ranks two copies that can continue. An intact table comes first, because no new copy can be made from a damaged one.
 * Positions in the log can be compared only within one history. Bad blocks matter little: old copies repair them. */
static bool is_better(const struct copy_state *a, const struct copy_state *b)
{
    const struct raft_entry_id x = MUTANT(recover_trusts_promise) ? a->found.promise : a->found.reach;
    const struct raft_entry_id y = MUTANT(recover_trusts_promise) ? b->found.promise : b->found.reach;
    const uint64_t ranks[][2] = {
        {!a->found.table_is_damaged, !b->found.table_is_damaged},
        {a->history, b->history},
        {x.term, y.term},
        {x.index, y.index},
        {!a->is_old, !b->is_old},
        {!a->lacks_space, !b->lacks_space},
        {a->is_healthy, b->is_healthy},
        {!a->found.log_is_damaged, !b->found.log_is_damaged},
        {b->bad_rows, a->bad_rows},
    };
    for (unsigned i = 0; i < ARRAY_LEN(ranks); i++)
        if (ranks[i][0] != ranks[i][1])
            return ranks[i][0] > ranks[i][1];
    return a->member < b->member;
}

static struct copy_at choose(const struct recover_census *c, const struct group_recovery *g)
{
    struct copy_at best = {0};
    for (struct copy_at at = {0}; recover_next_copy(c, g, &at);)
        if (can_continue(at.copy) && (!best.copy || is_better(at.copy, best.copy)))
            best = at;
    return best;
}

/* ---- the members ---- */

static struct raft_entry_id known_end(const struct copy_state *c)
{
    return c->found.promise.term == UINT64_MAX ? c->found.reach : c->found.promise;
}

/* Returns the copy that knows the newest configuration, or NULL. A copy with a defect may know only the first one. */
static const struct copy_state *newest_copy(const struct recover_census *c, const struct group_recovery *g)
{
    const struct copy_state *newest = NULL;
    for (struct copy_at at = {0}; recover_next_copy(c, g, &at);) {
        const struct copy_state *k = at.copy;
        if (!k->found.defect &&
            (!newest || k->history > newest->history ||
             (k->history == newest->history && raft_entry_is_before(known_end(newest), known_end(k)))))
            newest = k;
    }
    return newest;
}

static const struct peer_state *peer_of(const struct node_state *s, uint64_t node)
{
    ARRAY_FOR_EACH(const struct peer_state, p, s->peers, s->n_peers)
        if (p->node == node)
            return p;
    return NULL;
}

/* Adds the members whose nodes have sent no state, unless the survivor has given them up already. Learners count too,
 * because they may have become voters. The survivor knows newer addresses than a configuration does. */
static void add_missing(const struct recover_census *c, struct group_recovery *g, const struct raft_config *config)
{
    static const struct recover_machine unknown = {.addr = "an unknown address"};
    ARRAY_FOR_EACH(const struct raft_member, m, config->members, config->n) {
        const struct peer_state *peer = g->survivor.copy ? peer_of(&g->survivor.machine->state, m->node) : NULL;
        const struct recover_machine *machine = recover_census_at(c, peer ? peer->addr : m->addr);
        bool is_known = !m->node || recover_census_of_node(c, m->node) || (peer && peer->is_given_up);
        ARRAY_FOR_EACH(const struct missing_member, other, g->missing, g->n_missing)
            is_known |= other->node == m->node;
        if (!is_known)
            g->missing[g->n_missing++] = (struct missing_member){m->node, machine ? machine : &unknown};
    }
}

static void find_missing(const struct recover_census *c, struct group_recovery *g, const struct copy_state *newest)
{
    const struct node_state *informed = best_informed(c);
    ARRAY_FOR_EACH(const struct group_state_in_view, v, informed->groups, informed->n_groups)
        if (v->gid == g->gid && v->incarnation == g->incarnation && !g->n_missing)
            add_missing(c, g, &v->members);
    if (newest)
        add_missing(c, g, &newest->found.config);
    if (g->survivor.copy)
        add_missing(c, g, &g->survivor.copy->found.config);
}

static bool has_healthy_quorum(const struct recover_census *c, const struct group_recovery *g,
                               const struct raft_config *config)
{
    unsigned voters = 0, healthy = 0;
    ARRAY_FOR_EACH(const struct raft_member, m, config->members, config->n) {
        const struct copy_state *copy = copy_of(c, g, m->id);
        voters += m->voter;
        healthy += m->voter && copy && copy->is_healthy;
    }
    return 2 * healthy > voters;
}

/* ---- the loss ---- */

/* Two recoveries can share a clock id (P151), so that id proves nothing about a copy that has left its group. */
bool recover_copies_are_comparable(const struct copy_state *copy, const struct copy_state *survivor)
{
    return copy->history == survivor->history &&
           (copy == survivor || !copy->is_old || !history_is_ambiguous(copy->history));
}

bool recover_copy_is_ahead(const struct copy_state *copy, const struct copy_state *survivor)
{
    return !recover_copies_are_comparable(copy, survivor) ||
           raft_entry_is_before(survivor->found.reach, copy->found.change);
}

/* True if the survivor has every acknowledged change. Each such change is in the logs of a quorum, so none is lost if a
 * quorum is known to have no change beyond the survivor's.
 * An old copy is no proof, because its disk may have been set back. */
static bool has_all_changes(const struct recover_census *c, const struct group_recovery *g,
                            const struct copy_state *newest)
{
    unsigned voters = 0, covered = 0;
    ARRAY_FOR_EACH(const struct raft_member, m, newest->found.config.members, newest->found.config.n) {
        const struct copy_state *copy = copy_of(c, g, m->id);
        voters += m->voter;
        covered += m->voter && copy && !copy->is_old && !recover_copy_is_ahead(copy, g->survivor.copy);
    }
    return 2 * covered > voters;
}

/* ---- one group ---- */

static enum recover_verdict blocked_by(struct group_recovery *g, const struct recover_machine *m,
                                       enum recover_verdict verdict)
{
    g->blocker = m;
    return verdict;
}

/* Judges the missing members. A machine on which a new node answers has been reinstalled, and needs no naming. */
static enum recover_verdict judge_missing(const struct recover_census *c, struct group_recovery *g)
{
    enum recover_verdict verdict = RECOVER_CONTINUES;
    ARRAY_FOR_EACH(const struct missing_member, m, g->missing, g->n_missing) {
        const bool is_reinstalled = m->machine->state.node;
        if (m->machine->has_answered && !is_reinstalled)
            return blocked_by(g, m->machine, RECOVER_UNUSABLE);
        if (recover_census_who_hears(c, m->node, is_reinstalled ? "" : m->machine->addr))
            return blocked_by(g, m->machine, RECOVER_IS_HEARD);
        if (!is_reinstalled && !m->machine->is_named)
            verdict = RECOVER_NEEDS_NAMES;
    }
    return !g->survivor.copy ? RECOVER_NO_COPY : g->survivor.copy->lacks_space ? RECOVER_NEEDS_SPACE : verdict;
}

static enum recover_verdict judge(const struct recover_census *c, struct group_recovery *g)
{
    if (recover_census_group_works(c, g->gid, g->incarnation))
        return RECOVER_WORKS;
    for (struct copy_at at = {0}; recover_next_copy(c, g, &at);) {
        if (at.machine->state.format < FORMAT_FLOOR) /* Only a node of the previous release has such a manifest. */
            return blocked_by(g, at.machine, RECOVER_UNUSABLE);
        if (at.copy->is_starting && !at.copy->lacks_space)
            return blocked_by(g, at.machine, RECOVER_STARTS);
        if (!at.copy->is_inspected)
            return blocked_by(g, at.machine, RECOVER_UNINSPECTED);
    }
    const struct copy_state *newest = newest_copy(c, g);
    if (newest && has_healthy_quorum(c, g, &newest->found.config))
        return RECOVER_HAS_QUORUM;
    g->survivor = choose(c, g);
    g->has_all_changes = newest && g->survivor.copy && has_all_changes(c, g, newest);
    find_missing(c, g, newest);
    return judge_missing(c, g);
}

/* ---- all groups ---- */

static void add_group(struct recover_plan *p, uint64_t gid, uint64_t incarnation)
{
    unsigned at = 0;
    while (at < p->n && p->groups[at].gid < gid)
        at++;
    if (at == p->n || p->groups[at].gid != gid) {
        p->groups = array_insert(p->groups, &p->n, sizeof(*p->groups), at);
        p->groups[at] = (struct group_recovery){gid};
    }
    p->groups[at].incarnation = MAX(p->groups[at].incarnation, incarnation);
}

/* Lists the groups of the newest view, and judges each. While the controller is down, views are missing or out of date,
 * so the groups of all reported copies are added too. */
void recover_plan(const struct recover_census *c, struct recover_plan *ret_p)
{
    const struct node_state *informed = best_informed(c);
    *ret_p = (struct recover_plan){.has_current_view = informed->view && recover_census_group_works(c, 0, 0)};
    add_group(ret_p, 0, 0);
    ARRAY_FOR_EACH(const struct group_state_in_view, g, informed->groups, informed->n_groups)
        add_group(ret_p, g->gid, g->incarnation);
    for (struct copy_at at = {0}; !ret_p->has_current_view && recover_census_next_copy(c, &at);)
        if (!at.copy->is_removed)
            add_group(ret_p, at.copy->gid, at.copy->incarnation);
    ARRAY_FOR_EACH(struct group_recovery, g, ret_p->groups, ret_p->n)
        g->verdict = judge(c, g);
}

unsigned recover_plan_count(const struct recover_plan *p, enum recover_verdict verdict)
{
    unsigned n = 0;
    ARRAY_FOR_EACH(const struct group_recovery, g, p->groups, p->n)
        n += g->verdict == verdict;
    return n;
}

bool recover_plan_loses_nothing(const struct recover_plan *p)
{
    ARRAY_FOR_EACH(const struct group_recovery, g, p->groups, p->n) {
        const struct copy_state *s = g->survivor.copy;
        if (g->verdict != RECOVER_WORKS && (g->verdict < RECOVER_NEEDS_SPACE || !g->has_all_changes ||
                                            s->needs_lost_block || s->found.table_is_damaged))
            return false;
    }
    return true;
}

enum discard_verdict recover_judge_discard(const struct recover_plan *p, const struct copy_at *at)
{
    if (!at->machine->is_named || !at->copy->is_old || !at->copy->has_files)
        return DISCARD_NOT_ASKED;
    ARRAY_FOR_EACH(const struct group_recovery, g, p->groups, p->n)
        if (g->gid == at->copy->gid && g->incarnation == at->copy->incarnation)
            return g->verdict == RECOVER_WORKS ? DISCARD_GROUP_WORKS : DISCARD_REFUSED;
    return p->has_current_view ? DISCARD_GROUP_IS_GONE : DISCARD_REFUSED;
}

void recover_plan_release(struct recover_plan *p)
{
    mem_free(p->groups);
    *p = (struct recover_plan){0};
}
