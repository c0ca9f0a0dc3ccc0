/* The controller's leader has judged each command by the reports (admin.c, plan.c). A step compares
 * the view's version, and each decision here raises that version. So a step meets the state that it was planned for. */
#include "ctrl/growth/record.h"
#include "ctrl/machines/record.h"
#include "ctrl/state.h"

static struct machine_record record_for(const struct ctrl *c, const struct ctrl_command *k)
{
    const struct machine_record *known = machines_record(&c->machines, k->node);
    struct machine_record m = known ? *known : (struct machine_record){.node = k->node};
    addr_copy(m.addr, k->addr);
    return m;
}

/* True if a step of growth has added the member, and still needs it after the command `k` (P137). Only the commands of
 * an administrator have a client. A machine that has returned needs no drain. */
static bool step_keeps(const struct ctrl *c, const struct ctrl_command *k, uint64_t member)
{
    const struct growth_step *s = growth_step_of_joiner(&c->growth, &c->view, member);
    return s && c->view.format >= FORMAT_UPKEEP && !k->client &&
           (k->machines.action != MACHINES_CANCEL || s->reason != REASON_DRAIN);
}

/* Gives up the members that are joining in the place of `node`, but not those on `successor`. */
static void drop_successors(struct ctrl *c, const struct ctrl_command *k, uint64_t node, uint64_t successor,
                            struct ctrl_result *r)
{
    struct ctrl_members all;
    for (unsigned i = 0; i <= c->view.n_groups; i++) {
        ctrl_members_of(c, i ? c->view.groups[i - 1].gid : 0, &all);
        const struct ctrl_member *old = ctrl_member_on_node(all.all, *all.n, node);
        const struct ctrl_member *next = old ? ctrl_member_successor(all.all, *all.n, old->id) : NULL;
        if (next && (!successor || next->node != successor) && !step_keeps(c, k, next->id))
            ctrl_members_remove(c, &all, next->id, r);
    }
}

static void cancel(struct ctrl *c, const struct ctrl_command *k, uint64_t node, struct ctrl_result *r)
{
    if (!machine_departs(machines_record(&c->machines, node)))
        return;
    machines_reactivate(c, node);
    growth_redirect_joiners(c, r);
    drop_successors(c, k, node, 0, r);
}

/* A command that is repeated neither begins nor ends a drain, unless it uses force. */
static bool shall_drain(const struct ctrl *c, const struct machine_record *m, const struct machines_command *k)
{
    if (k->successor || k->force)
        return false;
    return machine_departs(m) && !m->successor ? m->drains : c->growth.mode != GROWTH_OFF;
}

static void order_departure(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r)
{
    struct machine_record m = record_for(c, k);
    if (m.phase == MACHINE_REMOVED)
        return;
    for (unsigned i = 0; i < c->machines.n_records; i++)
        if (c->machines.records[i].successor == m.node)
            cancel(c, k, c->machines.records[i].node, r);
    bool drained = m.drains;
    m.drains = shall_drain(c, &m, &k->machines);
    if (k->op == CTRL_MACHINES)
        m.phase = MACHINE_LEAVING;
    else if (m.phase == MACHINE_ACTIVE)
        m.phase = MACHINE_HEALING;
    m.successor = k->machines.successor;
    m.successor_named = k->machines.action == MACHINES_REPLACE;
    if (!drained || !m.drains)
        drop_successors(c, k, m.node, m.successor, r);
    machines_store(c, &m);
    if (machine_has_failed(&m))
        growth_redirect_joiners(c, r);
}

static void finish(struct ctrl *c, const struct ctrl_command *k)
{
    bool removed = record_for(c, k).phase == MACHINE_LEAVING;
    struct machine_record m = {.node = k->node, .phase = removed ? MACHINE_REMOVED : MACHINE_ACTIVE};
    addr_copy(m.addr, k->addr);
    machines_store(c, &m);
}

static void record(struct ctrl *c, const struct ctrl_command *k)
{
    struct machine_record m = record_for(c, k);
    m.silent_s = k->machines.silent_s;
    machines_store(c, &m);
}

static void set_policy(struct ctrl *c, const struct machines_command *k)
{
    if (k->action == MACHINES_SET_HEAL) {
        c->machines.policy.heal_s = k->heal_s;
    } else {
        c->machines.policy.copies = k->copies;
        c->machines.n_manual = 0;
        c->machines.placed_by_hand = false;
    }
    machines_store_policy(c);
}

/* ---- steps in one group ---- */

static void add_member(struct ctrl *c, const struct ctrl_members *all, const struct ctrl_command *k,
                       struct ctrl_result *r)
{
    struct ctrl_member *m = ctrl_members_add(c, all, k->addr, k->member, r);
    if (!m)
        return;
    ctrl_members_take_node(c, all, m, k);
    m->non_voter = !k->member;
    ctrl_members_store(c, all);
}

static void set_vote(struct ctrl *c, const struct ctrl_members *all, uint64_t member, bool votes)
{
    struct ctrl_member *m = ctrl_members_find(all, member);
    if (!m || m->state == CTRL_MEMBER_LEAVING)
        return;
    m->state = CTRL_MEMBER_JOINING;
    m->non_voter = !votes;
    ctrl_members_store(c, all);
}

static void execute(struct ctrl *c, const struct ctrl_members *all, const struct ctrl_command *k, struct ctrl_result *r)
{
    switch (k->machines.action) {
    case MACHINES_SET_COPIES:
    case MACHINES_SET_HEAL:
        set_policy(c, &k->machines);
        break;
    case MACHINES_REMOVE:
    case MACHINES_REPLACE:
    case MACHINES_ASSIGN:
        order_departure(c, k, r);
        break;
    case MACHINES_KEEP:
    case MACHINES_CANCEL:
        cancel(c, k, k->node, r);
        break;
    case MACHINES_RECORD:
        record(c, k);
        break;
    case MACHINES_FINISH:
        finish(c, k);
        break;
    case MACHINES_FORGET:
        machines_forget(c, k->node);
        break;
    case MACHINES_ADD_MEMBER:
        add_member(c, all, k, r);
        break;
    case MACHINES_DROP_MEMBER:
        ctrl_members_remove(c, all, k->member, r);
        break;
    case MACHINES_TAKE_VOTE:
        set_vote(c, all, k->member, false);
        break;
    case MACHINES_GIVE_VOTE:
        set_vote(c, all, k->member, true);
        set_vote(c, all, k->machines.second_member, true);
        break;
    }
}

void ctrl_apply_machines(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r)
{
    enum machines_action action = k->machines.action;
    bool decides = action != MACHINES_RECORD, needs_record = action >= MACHINES_REMOVE && action <= MACHINES_FORGET;
    struct ctrl_members all;
    if (c->view.format < FORMAT_MACHINES)
        ctrl_refuse(r, RGKV_NOT_PERMITTED, MACHINES_NEED_UPGRADE);
    else if (k->op == CTRL_MACHINES_STEP && decides && k->machines.view_version != c->view.version)
        ctrl_refuse(r, RGKV_STALE, "the step was planned for another view");
    else if (needs_record && !machines_can_store(&c->machines, k->node))
        ctrl_refuse(r, RGKV_RANGE, "a cluster has at most %u machines", NODES_MAX);
    else if (!ctrl_members_of(c, k->gid, &all))
        ctrl_refuse(r, RGKV_NOT_FOUND, "group %lu is not known", k->gid);
    else
        execute(c, &all, k, r);
    if (r->err)
        return;
    r->config_num = c->config.num;
    c->view_changed |= decides;
}
