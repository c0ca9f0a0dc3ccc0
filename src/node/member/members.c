/* The configuration of a group follows the controller's wish (P20): a learner for each member that joins, a voter when it has
 * caught up, out with those that leave. The group's leader does it, one entry of the log at a time; for the controller's own group
 * the wish is its own table, for all others the newest view.
 *
 *   in the wish      in the configuration   the leader proposes
 *   ---------------  ---------------------  ------------------------------------------------------------
 *   joining, bound   no                     a learner
 *   joining          learner                a voter, once it has caught up (4.2.1), unless it is sick
 *   in               no                     the same as joining: a leader that had not heard that it is to be kept took it out, when
 *                                           the one before had told the controller that it is in
 *   non-voter        voter                  a learner, if a majority of the others answers just now and stores
 *   leaving          yes                    without it, on the same condition
 *   no               yes                    the same: the controller knows that it never was to be one
 *
 * A machine gets no second vote (P93). If a successor has caught up on the machine of the member that it replaces,
 * that member first becomes a learner. It gets its vote back if the successor falls silent or sick, or is given up.
 *
 * A configuration names the version of the wish that it follows, and raft takes none of an older one: a leader whose view is
 * old waits, instead of bringing back whom a newer one removed. */
#include "base/mutant.h"
#include "node/internal.h"

#define CHECK_GAP_US 20000u

struct wish {
    uint64_t version;
    unsigned n;
    const struct ctrl_member *members;
    bool one_vote_per_machine;
};

static bool wish_of(const struct node *n, const struct replica *r, struct wish *ret_w)
{
    const struct ctrl_view *v = r->ctrl ? ctrl_view(r->ctrl) : &n->view;
    const struct ctrl_group *g = r->ctrl || !v->version ? NULL : ctrl_view_group(v, r->desc.gid);
    if (r->ctrl)
        *ret_w = (struct wish){v->version, v->n_controllers, v->controllers};
    else if (g && g->incarnation == r->desc.incarnation && !v->recovery.running) /* Else it may lack members. */
        *ret_w = (struct wish){v->version, g->n, g->members};
    else
        return false;
    ret_w->one_vote_per_machine = !MUTANT(successor_votes_beside);
    return ret_w->n > 0;
}

static bool wanted(const struct ctrl_member *m) { return m->node && m->state != CTRL_MEMBER_LEAVING; }

/* A new leader takes all members for healthy until it could have heard them, so a change also needs a real answer. */
static bool answers(const struct replica *r, uint64_t id)
{
    struct raft_peer_status p;
    return raft_peer_status(r->raft, id, &p) && p.answers;
}

static bool can_do_without(const struct node *n, const struct replica *r, uint64_t id)
{
    const struct raft_config *c = raft_config(r->raft);
    unsigned voters = 0, able = 0;
    for (unsigned i = 0; i < c->n; i++) {
        if (!c->members[i].voter || c->members[i].id == id)
            continue;
        voters++;
        able += answers(r, c->members[i].id) && member_health(n, r, c->members[i].id).stores;
    }
    return able * 2 > voters;
}

/* ---- who comes ---- */

static void round_begin(const struct node *n, struct replica *r, uint64_t member)
{
    struct raft_status s;
    raft_status(r->raft, &s);
    r->members.catch_up = (struct catch_up){member, s.last_index, n->now_us};
}

/* A round ends when the learner has what was there at its beginning. When one took less than an election timeout, the
 * learner as a voter does not hold up the group. */
static bool caught_up(const struct node *n, struct replica *r, uint64_t member)
{
    struct raft_peer_status p;
    if (!raft_peer_status(r->raft, member, &p) || !p.answers || p.snapshotting)
        return false;
    if (r->members.catch_up.member != member)
        round_begin(n, r, member);
    if (p.match < r->members.catch_up.target)
        return false;
    bool fast = n->now_us - r->members.catch_up.since_us <= n->options.election_us;
    if (!fast)
        round_begin(n, r, member);
    return fast;
}

static bool member_in(struct raft_config *c, const struct ctrl_member *m)
{
    if (c->n == MEMBERS_MAX)
        return false;
    struct raft_member *to = &c->members[c->n++];
    *to = (struct raft_member){.id = m->id, .node = m->node};
    memcpy(to->addr, m->addr, sizeof(to->addr));
    return true;
}

static bool set_vote(struct raft_config *c, uint64_t id, bool votes)
{
    for (unsigned i = 0; i < c->n; i++)
        if (c->members[i].id == id)
            c->members[i].voter = votes;
    return true;
}

/* Learners get their votes one after the other. A silent or sick learner is skipped, because it may never recover. */
static bool is_unfit(const struct node *n, const struct replica *r, uint64_t id)
{
    return !answers(r, id) || !health_may_vote(member_health(n, r, id));
}

/* If a member is being replaced on the machine of `m`, returns the predecessor or successor of `m`; else NULL.
 * Addresses are compared too, because a reinstalled machine has a new node at the old address. */
static const struct ctrl_member *partner_of(const struct wish *w, const struct raft_config *c, const struct ctrl_member *m)
{
    for (unsigned i = 0; w->one_vote_per_machine && i < w->n; i++) {
        const struct ctrl_member *other = &w->members[i];
        bool replacement = other->state != m->state && raft_config_member(c, other->id);
        if (replacement && (other->node == m->node || !strcmp(other->addr, m->addr) || (other->shares_machine && m->shares_machine)))
            return other;
    }
    return NULL;
}

enum turn { TURN_NOW, TURN_AFTER_PARTNER, TURN_NOT_YET };

/* Decides when a fit learner may get its vote. Its partner normally loses its vote first, unless that partner is the
 * group's only voter. */
static enum turn turn_of(const struct node *n, const struct replica *r, const struct raft_config *c, const struct ctrl_member *partner)
{
    if (!partner)
        return TURN_NOW;
    bool is_successor = partner->state == CTRL_MEMBER_JOINING && !partner->non_voter;
    if (!raft_config_has_voter(c, partner->id))
        return is_successor && !is_unfit(n, r, partner->id) ? TURN_NOT_YET : TURN_NOW;
    if (raft_config_voters(c) == 1)
        return TURN_NOW;
    return partner->state == CTRL_MEMBER_IN && can_do_without(n, r, partner->id) ? TURN_AFTER_PARTNER : TURN_NOT_YET;
}

static bool let_in(const struct node *n, struct replica *r, const struct wish *w, struct raft_config *c)
{
    for (unsigned i = 0; i < w->n; i++) {
        const struct ctrl_member *m = &w->members[i];
        if (!wanted(m) || raft_config_has_voter(c, m->id))
            continue;
        if (!raft_config_member(c, m->id))
            return member_in(c, m);
        const struct ctrl_member *partner = partner_of(w, c, m);
        enum turn turn = turn_of(n, r, c, partner);
        if (m->non_voter || is_unfit(n, r, m->id) || turn == TURN_NOT_YET)
            continue;
        return caught_up(n, r, m->id) && (turn == TURN_NOW ? set_vote(c, m->id, true) : set_vote(c, partner->id, false));
    }
    return false;
}

/* ---- who goes ---- */

static void member_out(struct raft_config *c, unsigned at)
{
    memmove(&c->members[at], &c->members[at + 1], (c->n - at - 1) * sizeof(c->members[0]));
    memset(&c->members[--c->n], 0, sizeof(c->members[0]));
}

static bool goes(const struct wish *w, uint64_t id)
{
    const struct ctrl_member *m = ctrl_member_find(w->members, w->n, id);
    return !m || m->state == CTRL_MEMBER_LEAVING;
}

static bool let_go(const struct node *n, const struct replica *r, const struct wish *w, struct raft_config *c)
{
    for (unsigned i = 0; i < c->n; i++) {
        if (!goes(w, c->members[i].id) || !can_do_without(n, r, c->members[i].id))
            continue;
        member_out(c, i);
        return true;
    }
    return false;
}

static bool demote(const struct node *n, const struct replica *r, const struct wish *w, struct raft_config *c)
{
    for (unsigned i = 0; i < c->n; i++) {
        const struct ctrl_member *m = ctrl_member_find(w->members, w->n, c->members[i].id);
        if (!m || !m->non_voter || !c->members[i].voter || !can_do_without(n, r, m->id))
            continue;
        c->members[i].voter = false;
        return true;
    }
    return false;
}

/* ---- when ---- */

static bool fulfilled(const struct wish *w, const struct raft_config *c)
{
    for (unsigned i = 0; i < c->n; i++)
        if (goes(w, c->members[i].id))
            return false;
    for (unsigned i = 0; i < w->n; i++) {
        const struct raft_member *m = raft_config_member(c, w->members[i].id);
        if (wanted(&w->members[i]) && (!m || m->voter == w->members[i].non_voter))
            return false;
    }
    return true;
}

void members_tick(struct node *n, struct replica *r)
{
    struct wish w;
    if (n->now_us < r->members.next_us || !replica_is_leader(r))
        return;
    r->members.next_us = UINT64_MAX; /* a new view or role looks again */
    const struct raft_config *now = raft_config(r->raft);
    if (n->stopping || !wish_of(n, r, &w) || (w.version < now->wish && !MUTANT(config_old_wish)) || fulfilled(&w, now))
        return;
    r->members.next_us = n->now_us + CHECK_GAP_US;
    struct raft_config next = *now;
    next.wish = w.version;
    if (!let_in(n, r, &w, &next) && !let_go(n, r, &w, &next) && !demote(n, r, &w, &next))
        return;
    replica_try_step(n, r, &(struct raft_input){.kind = RAFT_CONFIG_PROPOSED, .config = &next}); /* one is under way, or nothing of this term is committed yet: again at the next look */
}

void members_wake(struct replica *r) { r->members.next_us = 0; }

uint64_t members_deadline_us(const struct node *n, const struct replica *r)
{
    return replica_is_leader(r) ? r->members.next_us : UINT64_MAX;
}

/* ---- what the controller is told ---- */

void members_report(const struct replica *r, struct ctrl_report_replica *to)
{
    const struct raft_config *c = raft_config(r->raft);
    struct raft_status s;
    raft_status(r->raft, &s);
    to->configured = raft_config_index(r->raft) <= s.commit && raft_term_at(r->raft, s.commit) == s.term;
    to->n_members = c->n;
    for (unsigned i = 0; i < c->n; i++) {
        struct raft_peer_status p = {0};
        raft_peer_status(r->raft, c->members[i].id, &p);
        to->members[i] = (struct ctrl_report_member){c->members[i].id, c->members[i].voter, p.answers, s.last_index - MIN(p.match, s.last_index)};
    }
}
