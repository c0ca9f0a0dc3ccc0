#include "client/recover/run.h"

#include "base/array.h"
#include "base/mutant.h"

/* A group counts as down after this time and two election timeouts. That is enough for damaged members to go on with
 * their logs alone (P133), and for the nodes to notice that a peer has died. */
#define DOWN_US 6000000u
#define SILENT_US 10000000u /* The state of a machine is forgotten after this silence. */
#define START_US 60000000u  /* The wait for a copy that is opening its files. */
#define INSPECTION_US 900000000u
#define RECHECK_US 1000000u /* After the confirmation, missing machines get this time to show that they are back. */
#define ORDER_US 30000000u
#define DISCARD_US 3600000000u

/* Ids begin at a number from the ticket, so that a late reply to an earlier run is ignored. */
static uint64_t first_id(const struct recover_run *r) { return r->ticket >> 8; }

static void send(struct recover_run *r, const struct recover_machine *to, struct msg m)
{
    m.id = first_id(r) + ++r->requests;
    r->send(r->arg, to->addr, &m);
}

static void send_step(struct recover_run *r, const struct recover_machine *to, struct msg_recover step)
{
    step.since_us = to->since_us ? to->since_us : UINT64_MAX;
    send(r, to, (struct msg){.kind = MSG_RECOVER, .cluster = step.step ? r->census.cluster : 0, .recover = step});
}

/* Asks each machine for its state. Each node is first asked for its account, because only the account of a controller
 * has the host names of the unreachable machines. */
static void ask_all(struct recover_run *r)
{
    ARRAY_FOR_EACH(const struct recover_machine, m, r->census.machines, r->census.n_machines)
        if (m->has_account)
            send_step(r, m, (struct msg_recover){RECOVER_DESCRIBE});
        else
            send(r, m, (struct msg){.kind = MSG_CTRL_READ, .ctrl_read = {CTRL_READ_NODES, CTRL_READ_OWN_ACCOUNT}});
}

static struct msg_recover step_for(const struct recover_run *r, enum recover_step step, const struct copy_state *c)
{
    return (struct msg_recover){step, c->gid, c->incarnation, c->member, .stamp = c->stamp, .ticket = r->ticket};
}

/* ---- the survey ---- */

static void inspect(struct recover_run *r, const struct recover_plan *p)
{
    ARRAY_FOR_EACH(const struct group_recovery, g, p->groups, p->n)
        for (struct copy_at at = {0}; g->verdict == RECOVER_UNINSPECTED && recover_next_copy(&r->census, g, &at);)
            if (!at.copy->is_inspected)
                send_step(r, at.machine, step_for(r, RECOVER_INSPECT, at.copy));
}

static uint64_t longest_election_us(const struct recover_census *c)
{
    uint64_t election_us = 0;
    ARRAY_FOR_EACH(const struct recover_machine, m, c->machines, c->n_machines)
        election_us = MAX(election_us, m->state.election_us);
    return election_us;
}

static uint64_t down_us(const struct recover_census *c) { return DOWN_US + 2 * longest_election_us(c); }

/* Returns the time after which the survey ends with this plan. It ends at once only with the controller's current view,
 * because no machine reports a group that has no copy left. */
static uint64_t survey_us(const struct recover_census *c, const struct recover_plan *p)
{
    if (recover_plan_count(p, RECOVER_WORKS) == p->n && p->has_current_view && !recover_census_awaits_stranger(c))
        return 0;
    if (recover_plan_count(p, RECOVER_UNINSPECTED))
        return INSPECTION_US;
    return recover_plan_count(p, RECOVER_STARTS) ? START_US : down_us(c);
}

/* One tick of the survey: forgets unreachable machines, plans again, and ends the phase when its time is up. Because
 * inspections are expensive, they begin only after a working group has had time to show that it commits. */
static void survey(struct recover_run *r, uint64_t now_us)
{
    struct recover_plan p;
    r->begun_us = r->requests ? r->begun_us : now_us;
    ARRAY_FOR_EACH(struct recover_machine, m, r->census.machines, r->census.n_machines) {
        if (now_us > m->replied_us + SILENT_US)
            node_state_release(&m->state);
        m->is_first_contact |= !r->requests;
    }
    recover_census_watch_leaders(&r->census);
    recover_plan(&r->census, &p);
    if (recover_census_is_ambiguous(&r->census))
        r->phase = now_us >= r->begun_us + DOWN_US / 2 ? RECOVER_AMBIGUOUS : RECOVER_SURVEYING; /* Others may reply. */
    else if (now_us >= r->begun_us + survey_us(&r->census, &p))
        r->phase = RECOVER_SURVEYED;
    else if (now_us >= r->begun_us + down_us(&r->census) / 2)
        inspect(r, &p);
    recover_plan_release(&p);
}

/* ---- orders ---- */

static struct recover_order *add_order(struct recover_run *r, unsigned at, enum recover_step step, struct copy_at to)
{
    r->orders = array_insert(r->orders, &r->n_orders, sizeof(*r->orders), at);
    r->orders[at] = (struct recover_order){(unsigned)(to.machine - r->census.machines), step_for(r, step, to.copy)};
    return &r->orders[at];
}

/* Adds one group's orders: RECOVER_STEP_ASIDE for each other copy, and then RECOVER_CONTINUE for the survivor. The
 * copies are sorted by member id, so that of two concurrent runs with the same plan, one fails at its first order and
 * the other succeeds. */
static void add_group_orders(struct recover_run *r, const struct group_recovery *g)
{
    const unsigned first = r->n_orders;
    uint64_t history = 0;
    for (struct copy_at at = {0}; recover_next_copy(&r->census, g, &at);) {
        unsigned place = first;
        while (place < r->n_orders && r->orders[place].message.member < at.copy->member)
            place++;
        if (at.copy != g->survivor.copy && !MUTANT(recover_skips_aside))
            add_order(r, place, RECOVER_STEP_ASIDE, at);
        history = MAX(history, at.copy->history);
    }
    struct recover_order *o = add_order(r, r->n_orders, RECOVER_CONTINUE, g->survivor);
    o->message.history = history;
    ARRAY_FOR_EACH(const struct missing_member, m, g->missing, g->n_missing) {
        if (!m->machine->state.node)
            memcpy(o->missing[o->n_missing].addr, m->machine->addr, ADDR_BYTES_MAX);
        o->missing[o->n_missing++].node = m->node;
    }
}

void recover_run_confirm(struct recover_run *r, const struct recover_plan *p, uint64_t now_us)
{
    ARRAY_FOR_EACH(const struct group_recovery, g, p->groups, p->n)
        if (g->verdict == RECOVER_CONTINUES)
            add_group_orders(r, g);
    r->phase = RECOVER_ORDERING;
    r->begun_us = now_us + RECHECK_US;
}

/* Begins to observe the groups from scratch. */
static void observe_again(struct recover_run *r, uint64_t now_us)
{
    recover_census_forget_leaders(&r->census, first_id(r) + r->requests);
    r->observed_us = now_us;
}

void recover_run_discard(struct recover_run *r, const struct recover_plan *p, uint64_t now_us)
{
    for (struct copy_at at = {0}; recover_census_next_copy(&r->census, &at);) {
        const enum discard_verdict verdict = recover_judge_discard(p, &at);
        if (verdict >= DISCARD_GROUP_WORKS)
            add_order(r, r->n_orders, RECOVER_DISCARD, at)->confirmed = verdict;
    }
    r->phase = RECOVER_ORDERING;
    r->begun_us = now_us;
    observe_again(r, now_us);
}

static bool missing_machine_is_back(const struct recover_run *r)
{
    for (const struct recover_order *o = r->orders + r->n_obeyed; o < r->orders + r->n_orders; o++)
        for (unsigned i = 0; i < o->n_missing; i++) {
            const struct recover_machine *m = recover_census_at(&r->census, o->missing[i].addr);
            if ((m && m->has_answered) || recover_census_of_node(&r->census, o->missing[i].node) ||
                recover_census_who_hears(&r->census, o->missing[i].node, o->missing[i].addr))
                return true;
        }
    return false;
}

/* Returns RECOVER_DONE if the order has been obeyed, and RECOVER_OVERTAKEN if it never will be. */
static enum recover_phase outcome_of(const struct recover_run *r, const struct recover_order *o)
{
    const struct node_state *s = &r->census.machines[o->machine].state;
    const bool discards = o->message.step == RECOVER_DISCARD;
    ARRAY_FOR_EACH(const struct copy_state, c, s->copies, s->n_copies) {
        if (c->gid != o->message.gid || c->member != o->message.member)
            continue;
        if (discards ? !c->has_files : c->ticket == r->ticket)
            return s->is_saving && !discards ? RECOVER_ORDERING : RECOVER_DONE;
        return c->stamp == o->message.stamp || MUTANT(recover_ignores_stamp) ? RECOVER_ORDERING : RECOVER_OVERTAKEN;
    }
    return discards ? RECOVER_DONE : RECOVER_OVERTAKEN;
}

/* True if a copy that still awaits its order has changed. A halted copy keeps its stamp even if its group works again,
 * so the stamps of the group's other copies must protect it. */
static bool group_has_changed(const struct recover_run *r, uint64_t gid)
{
    for (const struct recover_order *o = r->orders + r->n_obeyed; o < r->orders + r->n_orders; o++)
        if (o->message.gid == gid && outcome_of(r, o) == RECOVER_OVERTAKEN)
            return true;
    return false;
}

/* True if the group has a copy for which the plan has no order. That copy would not step aside, so the run stops. */
static bool group_has_new_copy(const struct recover_run *r, const struct msg_recover *order)
{
    const struct group_recovery g = {order->gid, order->incarnation};
    for (struct copy_at at = {0}; order->step != RECOVER_DISCARD && recover_next_copy(&r->census, &g, &at);) {
        bool has_order = false;
        ARRAY_FOR_EACH(const struct recover_order, o, r->orders, r->n_orders)
            has_order |= o->message.gid == g.gid && o->message.member == at.copy->member;
        if (!has_order)
            return true;
    }
    return false;
}

static void send_order(struct recover_run *r, const struct recover_order *o)
{
    struct msg_recover m = o->message;
    struct buf lost = {0};
    for (unsigned i = 0; i < o->n_missing; i++)
        buf_put_le64(&lost, o->missing[i].node);
    m.lost = buf_bytes(&lost);
    send_step(r, &r->census.machines[o->machine], m);
    buf_release(&lost);
}

/* True if the current observation shows again why the order's copy may go. */
static bool discard_is_justified(struct recover_run *r, const struct recover_order *o)
{
    struct recover_plan p;
    bool is_justified = false;
    recover_census_watch_leaders(&r->census);
    recover_plan(&r->census, &p);
    for (struct copy_at at = {0}; recover_census_next_copy(&r->census, &at);)
        if (at.machine == &r->census.machines[o->machine] && at.copy->gid == o->message.gid &&
            at.copy->member == o->message.member)
            is_justified = recover_judge_discard(&p, &at) == o->confirmed;
    recover_plan_release(&p);
    return is_justified;
}

/* Sends a RECOVER_DISCARD once it is justified. Each message needs an observation of its own, because a node may ignore
 * the order for a long time. Returns the next phase. */
static enum recover_phase try_discard(struct recover_run *r, const struct recover_order *o, uint64_t now_us)
{
    if (discard_is_justified(r, o)) {
        observe_again(r, now_us);
        send_order(r, o);
    }
    return now_us > r->observed_us + down_us(&r->census) ? RECOVER_OVERTAKEN : RECOVER_ORDERING;
}

/* Repeats the first order that has not been obeyed. Returns the next phase. */
static enum recover_phase give_orders(struct recover_run *r, uint64_t now_us)
{
    for (; r->n_obeyed < r->n_orders && outcome_of(r, &r->orders[r->n_obeyed]) == RECOVER_DONE; r->n_obeyed++)
        r->begun_us = now_us;
    if (r->n_obeyed == r->n_orders)
        return RECOVER_DONE;
    const struct recover_order *o = &r->orders[r->n_obeyed];
    if (group_has_changed(r, o->message.gid) || group_has_new_copy(r, &o->message) || missing_machine_is_back(r))
        return RECOVER_OVERTAKEN;
    const uint64_t heard_us = MAX(r->begun_us, r->census.machines[o->machine].replied_us);
    if (now_us > heard_us + ORDER_US ||
        now_us > r->begun_us + (o->message.step == RECOVER_DISCARD ? DISCARD_US : ORDER_US))
        return RECOVER_STUCK;
    if (o->message.step == RECOVER_DISCARD)
        return try_discard(r, o, now_us);
    if (now_us >= r->begun_us)
        send_order(r, o);
    return RECOVER_ORDERING;
}

/* ---- inputs ---- */

static bool is_active(const struct recover_run *r)
{
    return r->phase == RECOVER_SURVEYING || r->phase == RECOVER_ORDERING;
}

void recover_run_tick(struct recover_run *r, uint64_t now_us)
{
    if (r->phase == RECOVER_SURVEYING)
        survey(r, now_us);
    else if (r->phase == RECOVER_ORDERING)
        r->phase = give_orders(r, now_us);
    if (is_active(r))
        ask_all(r);
}

void recover_run_receive(struct recover_run *r, const char *addr, const struct msg *m, uint64_t now_us)
{
    const bool is_reply = m && m->kind == MSG_CTRL_TEXT && m->id - first_id(r) <= r->requests;
    if (is_active(r))
        recover_census_add_reply(&r->census, addr, is_reply ? m->id : 0, is_reply ? m->ctrl_text.text : BYTES_EMPTY,
                                 now_us);
}

void recover_run_release(struct recover_run *r)
{
    recover_census_release(&r->census);
    mem_free(r->orders);
}
