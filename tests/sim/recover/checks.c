/* Judges inspections, orders and deletions by the simulator's own knowledge: the acknowledged changes, the copies that
 * have continued, and the trials of trial.c. */
#include "node/internal.h"
#include "tests/sim/recover/model.h"

#define STEADY_US 3000000u /* An order may cross the first entries of a group that has just begun to work. */

bool next_stored(struct sim *s, uint64_t gid, struct stored_at *at)
{
    for (at->machine = at->machine ? at->machine : s->machines; at->machine < s->machines + s->n_machines;) {
        at->stored = at->stored ? at->stored + 1 : at->machine->stored;
        if (at->stored == at->machine->stored + at->machine->n_stored)
            *at = (struct stored_at){at->machine + 1};
        else if (at->stored->gid == gid)
            return true;
    }
    return false;
}

struct known_group *known_group(struct sim *s, uint64_t gid)
{
    return &s->recovery->groups[gid ? 1 + gid - BED_FIRST_GROUP : 0];
}

struct known_copy *known_copy(struct sim *s, const struct sim_machine *m, const struct sim_stored *st)
{
    struct sim_recovery *r = s->recovery;
    ARRAY_FOR_EACH(struct known_copy, c, r->copies, r->n_copies)
        if (c->machine == m->index && c->gid == st->gid && c->member == st->member)
            return c;
    ASSERT(r->n_copies < COPIES_KNOWN_MAX);
    r->copies[r->n_copies] = (struct known_copy){m->index, st->gid, st->member};
    return &r->copies[r->n_copies++];
}

struct holdings current_copies_hold(struct sim *s, uint64_t gid, const struct sim_stored *except)
{
    struct holdings all = {0};
    for (struct stored_at at = {0}; next_stored(s, gid, &at);) {
        if (at.stored == except || known_copy(s, at.machine, at.stored)->left_at)
            continue;
        const struct holdings one = trial_open(s, at.machine, at.stored);
        all.changes |= one.changes;
        all.intact |= one.intact;
    }
    return all;
}

/* ---- groups that work ---- */

static struct replica *replica_of(const struct sim_machine *m, const struct sim_stored *st)
{
    return m->node ? node_member(m->node, st->gid, st->incarnation, st->member) : NULL;
}

static bool leads_and_has_applied_all(const struct replica *r)
{
    struct raft_status status;
    if (!r || r->state != REPLICA_RUNNING)
        return false;
    raft_status(r->raft, &status);
    return status.role == RAFT_LEADER && status.applied == status.last_index;
}

static bool has_quorum_with_space(struct sim *s, uint64_t gid, const struct raft_config *config)
{
    unsigned n = 0;
    for (struct stored_at at = {0}; next_stored(s, gid, &at);)
        n += raft_config_has_voter(config, at.stored->member) && at.machine->node && !at.machine->sickness.full &&
             !(s->recovery->cut_off >> at.machine->index & 1);
    return 2 * n > raft_config_voters(config);
}

static bool group_works(struct sim *s, uint64_t gid)
{
    for (struct stored_at at = {0}; next_stored(s, gid, &at);) {
        const struct replica *r = replica_of(at.machine, at.stored);
        if (leads_and_has_applied_all(r) && has_quorum_with_space(s, gid, raft_config(r->raft)))
            return true;
    }
    return false;
}

bool all_groups_work(struct sim *s)
{
    bool all = true;
    ARRAY_FOR_EACH(struct known_group, g, s->recovery->groups, s->recovery->n_groups) {
        g->works_since_us = !group_works(s, g->gid) ? 0 : g->works_since_us ? g->works_since_us : s->now_us;
        all &= g->works_since_us != 0;
    }
    return all;
}

/* ---- inspections ---- */

void recover_sim_check_inspection(struct sim *s, const struct sim_machine *m, const struct sim_stored *st)
{
    const struct copy_findings *f = &st->inspection->found;
    if (!st->inspection->check_bytes || !st->table)
        return;
    const struct holdings t = trial_open(s, m, st);
    if (t.can_continue != !f->defect)
        sim_fail(s, "%s: member %lu has defect %lu, but its clone %s", m->addr, st->member, f->defect,
                 t.can_continue ? "can continue" : "cannot continue");
    if (t.can_continue && (t.reach.index != f->reach.index || t.reach.term != f->reach.term))
        sim_fail(s, "%s: member %lu reports entry %lu of term %lu, but entry %lu of term %lu survives", m->addr,
                 st->member, f->reach.index, f->reach.term, t.reach.index, t.reach.term);
}

/* ---- orders ---- */

static const struct confirmed *confirmation_of(const struct sim *s, const struct msg_recover *order)
{
    const struct confirmed *c = s->recovery->confirmed;
    while (c->ticket != order->ticket || c->gid != order->gid)
        c++;
    return c;
}

/* Fails if `other` would have been a better survivor. A damaged table and an older history excuse a loss (P147). */
static void check_alternative(struct sim *s, struct stored_at chosen, struct stored_at other)
{
    const struct known_copy *a = known_copy(s, chosen.machine, chosen.stored);
    const struct known_copy *b = known_copy(s, other.machine, other.stored);
    const struct holdings t = trial_open(s, other.machine, other.stored);
    const uint64_t more = t.changes & known_group(s, a->gid)->acknowledged & ~a->when_chosen.changes;
    const bool is_older = b->left_at && (!a->left_at || b->left_at < a->left_at);
    const bool has_failed = b->was_chosen && other.stored->damage.rows;
    if (!t.can_continue || has_failed || other.stored->damage.rows > chosen.stored->damage.rows)
        return;
    if (other.stored->damage.rows < chosen.stored->damage.rows)
        sim_fail(s, "member %lu continues with a damaged table, although member %lu could", a->member, b->member);
    if (more & ~s->recovery->removed && !is_older)
        sim_fail(s, "member %lu continues, but member %lu also has the changes %#lx", a->member, b->member, more);
}

/* Compares the survivor with each other copy on the machines that have answered, and with what the user was told. */
static void check_choice(struct sim *s, struct stored_at chosen, const struct confirmed *told)
{
    struct known_copy *c = known_copy(s, chosen.machine, chosen.stored);
    struct known_group *g = known_group(s, c->gid);
    const struct holdings t = c->when_chosen = trial_open(s, chosen.machine, chosen.stored);
    const uint64_t lost = g->acknowledged & ~g->forfeited & ~s->recovery->removed & ~t.changes;
    if (!t.can_continue || raft_entry_is_before(t.reach, told->reach))
        sim_fail(s, "member %lu cannot continue with entry %lu, as was reported", c->member, told->reach.index);
    if (told->choices != g->choices)
        sim_fail(s, "member %lu continues by a plan from before another recovery", c->member);
    if (told->loses_nothing && lost)
        sim_fail(s, "nothing was to be lost, but member %lu lacks the changes %#lx", c->member, lost);
    for (struct stored_at at = {0}; next_stored(s, c->gid, &at);) {
        const struct manifest_replica desc = trial_manifest_entry(at.machine, at.stored);
        if (at.stored == chosen.stored || !(told->answered >> at.machine->index & 1) || desc.kept)
            continue;
        if ((!desc.old || desc.alone) && trial_open(s, at.machine, at.stored).can_continue)
            sim_fail(s, "member %lu continues, but member %lu has not stepped aside", c->member, desc.member);
        check_alternative(s, chosen, at);
    }
    c->is_chosen = c->was_chosen = s->histories_fork = true;
    g->forfeited |= lost;
    g->choices++;
}

void recover_sim_deliver(struct sim *s, struct sim_machine *m, struct node_input *in)
{
    const struct msg_recover *q = &in->message->recover;
    const struct replica *r = m->node ? node_member(m->node, q->gid, q->incarnation, q->member) : NULL;
    struct sim_stored *st = r ? disk_stored(m, r->id) : NULL;
    const uint64_t ticket = r ? r->order.ticket : 0;
    const bool was_old = r && r->desc.old;
    if (st && q->step == RECOVER_DISCARD && !in->peer)
        known_copy(s, m, st)->is_discarded = true;
    machine_step(s, m, in);
    if (!st || r->order.ticket == ticket)
        return;
    const uint64_t works_since_us = known_group(s, q->gid)->works_since_us;
    if (works_since_us && s->now_us > works_since_us + STEADY_US && (q->step == RECOVER_CONTINUE || !was_old))
        sim_fail(s, "member %lu obeys an order, although group %lu works", q->member, q->gid);
    if (known_copy(s, m, st)->obeyed_us > confirmation_of(s, q)->planned_us)
        sim_fail(s, "member %lu obeys two runs that know nothing of each other", q->member);
    known_copy(s, m, st)->obeyed_us = s->now_us;
    if (q->step == RECOVER_CONTINUE)
        check_choice(s, (struct stored_at){m, st}, confirmation_of(s, q));
    if (troubles_draw_mishap(s, 6))
        sim_at(s, draw(s, 4000),
               (struct sim_event){.kind = SIM_END, .who = m->index, .boot = m->boot, .up = draw(s, 2)});
}

/* Records that a chosen copy leads alone. All other copies of its group are former from now on. */
static void note_recovery(struct sim *s, const struct sim_machine *m, const struct sim_stored *st)
{
    struct known_copy *survivor = known_copy(s, m, st);
    struct known_group *g = known_group(s, st->gid);
    g->survivor = survivor->when_chosen;
    g->forfeited |= g->acknowledged & ~g->survivor.changes;
    g->recoveries++;
    for (struct stored_at at = {0}; next_stored(s, st->gid, &at);) {
        struct known_copy *c = known_copy(s, at.machine, at.stored);
        const struct holdings t = trial_open(s, at.machine, at.stored);
        const bool is_empty_learner = !t.reach.index && !t.can_continue && !at.stored->is_struck;
        c->left_at = c == survivor || is_empty_learner ? 0 : c->left_at ? c->left_at : g->recoveries;
    }
    survivor->is_chosen = false;
    sim_trace(s, "group %lu has continued on %s without the changes %#lx", g->gid, m->addr, g->forfeited);
}

/* A recovered controller may list a member whose copy was deleted. Its node then makes a new copy with the same id. */
static void forget_recreated_copies(struct sim *s, const struct sim_machine *m)
{
    ARRAY_FOR_EACH(struct known_copy, c, s->recovery->copies, s->recovery->n_copies)
        for (unsigned i = 0; m->node && c->machine == m->index && c->left_at && i < m->node->n_replicas; i++) {
            const struct replica *r = m->node->replicas[i];
            if (r->state == REPLICA_NEW && r->desc.blank && !r->desc.old && r->desc.gid == c->gid &&
                r->desc.member == c->member)
                *c = (struct known_copy){c->machine, c->gid, c->member};
        }
}

void recover_sim_observe(struct sim *s, struct sim_machine *m)
{
    forget_recreated_copies(s, m);
    ARRAY_FOR_EACH(const struct known_copy, c, s->recovery->copies, s->recovery->n_copies)
        for (struct stored_at at = {0}; c->is_chosen && c->machine == m->index && next_stored(s, c->gid, &at);) {
            const struct replica *r =
                at.machine == m && at.stored->member == c->member ? replica_of(m, at.stored) : NULL;
            if (r && replica_votes(r) && replica_is_leader(r) && raft_config_voters(raft_config(r->raft)) == 1)
                note_recovery(s, m, at.stored);
        }
}

/* ---- deletions ---- */

/* Returns what the current copies hold without `st`. A controller that has forgotten the groups places their shards
 * again, so files may have moved to another group. */
static struct holdings cluster_holds(struct sim *s, const struct sim_stored *st)
{
    struct holdings all = current_copies_hold(s, st->gid, st);
    ARRAY_FOR_EACH(const struct known_group, g, s->recovery->groups, s->recovery->n_groups) {
        if (!st->gid || !g->gid || g->gid == st->gid)
            continue;
        const struct holdings other = current_copies_hold(s, g->gid, NULL);
        all.changes |= other.changes;
        all.intact |= other.intact;
    }
    return all;
}

void recover_sim_check_deletion(struct sim *s, const struct sim_machine *m, const struct sim_stored *st)
{
    if (!st->table || known_copy(s, m, st)->is_discarded)
        return;
    const uint64_t held = trial_open(s, m, st).intact & known_group(s, st->gid)->acknowledged & ~s->recovery->removed;
    const struct holdings group = cluster_holds(s, st);
    const uint64_t lost = held & ~group.intact & ~(group.changes & known_copy(s, m, st)->decayed);
    if (lost)
        sim_fail(s, "%s deletes member %lu, whose changes or blocks %#lx group %lu lacks", m->addr, st->member, lost,
                 st->gid);
}

static bool fork_is_forgotten(struct sim *s, uint64_t gid)
{
    const struct ctrl_group *g = gid ? ctrl_view_group(caller_newest_view(s), gid) : NULL;
    return g && known_group(s, 0)->recoveries && !g->recovery.fork.term;
}

/* A copy may stay if it cannot be compared: its files are damaged, the group was recovered more than once, or the
 * controller has forgotten the group or its fork in a recovery of its own. */
bool needless_copy_exists(struct sim *s)
{
    if (changes_first_setting_is_lost(s))
        return false;
    ARRAY_FOR_EACH(const struct known_group, g, s->recovery->groups, s->recovery->n_groups)
        for (struct stored_at at = {0}; g->choices == 1 && next_stored(s, g->gid, &at);) {
            const struct known_copy *c = known_copy(s, at.machine, at.stored);
            if (!c->left_at || c->log_is_struck || fork_is_forgotten(s, g->gid))
                continue;
            const struct holdings t = trial_open(s, at.machine, at.stored);
            if (t.can_continue && !(t.changes & ~g->survivor.changes) &&
                !raft_entry_is_before(g->survivor.reach, t.last_change))
                return true;
        }
    return false;
}
