/* The controller's leader has judged each step by the reports. Here a step is only checked against the stored state. */
#include "base/mutant.h"
#include "ctrl/growth/record.h"
#include "ctrl/state.h"

/* ---- the beginning of a step ---- */

static bool is_well_formed(const struct ctrl *c, const struct growth_step *s)
{
    for (unsigned i = 0; i < s->n_shards; i++)
        if (s->shards[i] >= c->view.nshards)
            return false;
    for (unsigned i = 0; i < s->n_nodes; i++) {
        const struct machine_record *m = machines_record(&c->machines, s->nodes[i]);
        if (!m || !m->addr[0])
            return false;
    }
    return s->gid != 0;
}

static bool begin_replacement(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r)
{
    const struct growth_step *s = &k->growth.step;
    struct ctrl_members all;
    if (s->n_nodes != 2 || !ctrl_members_of(c, s->gid, &all) || ctrl_group_has_node(all.group, s->nodes[1]))
        return false;
    const struct ctrl_member *old = ctrl_member_on_node(all.all, *all.n, s->nodes[0]);
    const char *addr = machines_record(&c->machines, s->nodes[1])->addr;
    struct ctrl_member *m = old ? ctrl_members_add(c, &all, addr, old->id, r) : NULL;
    if (!m)
        return false;
    m->paced = s->reason != REASON_DRAIN;
    ctrl_members_take_node(c, &all, m,
                           &(struct ctrl_command){.node = s->nodes[1], .shares_machine = k->shares_machine});
    ctrl_members_store(c, &all);
    return true;
}

/* The members are bound at once, because the planner has chosen nodes and not addresses. */
static bool found_group(struct ctrl *c, const struct growth_step *s, struct ctrl_config *next)
{
    struct ctrl_join_group join = {.gid = s->gid};
    for (unsigned i = 0; i < s->n_nodes; i++) {
        const char *addr = machines_record(&c->machines, s->nodes[i])->addr;
        if (addr_listed(join.addrs, join.n, addr))
            return false;
        addr_copy(join.addrs[join.n++], addr);
    }
    if (!join.n || ctrl_view_group(&c->view, s->gid) || c->view.n_groups == GROUPS_MAX)
        return false;
    struct ctrl_group *g = ctrl_group_found(c, &join, next->num);
    for (unsigned i = 0; i < s->n_nodes; i++)
        g->members[i].node = s->nodes[i];
    g->founded = true;
    ctrl_rows_put_group(c, g);
    ctrl_config_add(next, &join, g->incarnation);
    c->growth.last_gid = s->gid;
    return true;
}

/* Unlike Join and Leave, a step never redistributes the shards that it does not name. */
static bool edit_config(struct ctrl *c, const struct growth_step *s, struct ctrl_config *next)
{
    if (s->kind == STEP_FOUND ? !found_group(c, s, next) : !ctrl_config_has(next, s->gid))
        return false;
    for (unsigned i = 0; i < s->n_shards; i++)
        next->shards[s->shards[i]] = s->gid;
    if (s->kind != STEP_RETIRE)
        return true;
    for (uint32_t shard = 0; shard < next->nshards; shard++)
        if (next->shards[shard] == s->gid)
            return false;
    ctrl_config_remove(next, s->gid);
    return true;
}

static bool begin_in_config(struct ctrl *c, const struct growth_step *s, struct ctrl_result *r)
{
    struct ctrl_config next;
    ctrl_config_next(c, &next);
    if (!edit_config(c, s, &next)) {
        ctrl_config_release(&next);
        return false;
    }
    ctrl_config_install(c, &next, r);
    return true;
}

static void begin(struct ctrl *c, const struct ctrl_command *k, struct growth_step *slot, struct ctrl_result *r)
{
    const struct growth_step *s = &k->growth.step;
    struct growth_step *aside = &c->growth.running[SLOT_ASIDE];
    bool takes_slot = c->view.format >= FORMAT_UPKEEP && s->reason == REASON_DRAIN && !aside->kind;
    bool may_begin = s->kind && (!slot->kind || takes_slot) && is_well_formed(c, s);
    if (may_begin && (s->kind == STEP_REPLACE ? begin_replacement(c, k, r) : begin_in_config(c, s, r))) {
        if (slot->kind)
            *aside = *slot;
        *slot = *s;
    } else if (!r->err) {
        ctrl_refuse(r, RGKV_CONFLICT, "the step does not fit the cluster");
    }
}

/* ---- a member dies during a replacement ---- */

static const struct ctrl_member *member_to_replace(const struct ctrl *c, const struct growth_step *s,
                                                   const struct ctrl_group *g)
{
    const struct ctrl_member *planned = ctrl_member_on_node(g->members, g->n, s->nodes[0]);
    if (machine_has_failed(machines_record(&c->machines, s->nodes[0])))
        return planned;
    for (unsigned i = 0; i < g->n; i++)
        if (g->members[i].state == CTRL_MEMBER_IN &&
            machine_has_failed(machines_record(&c->machines, g->members[i].node)))
            return &g->members[i];
    return planned;
}

/* Nodes do not learn whom a member replaces, so the copy notices nothing. A successor on its predecessor's machine
 * cannot replace another member, because that machine would keep two members (P93). */
void growth_redirect_joiners(struct ctrl *c, struct ctrl_result *r)
{
    for (unsigned slot = 0; slot < SLOT_COUNT && c->view.format >= FORMAT_UPKEEP; slot++) {
        const struct growth_step *s = &c->growth.running[slot];
        const struct ctrl_member *joiner = growth_step_joiner(&c->view, s);
        struct ctrl_members all;
        if (!joiner || !joiner->replaces || joiner->shares_machine || !ctrl_members_of(c, s->gid, &all))
            continue;
        const struct ctrl_member *old = member_to_replace(c, s, all.group);
        if (old && old->id != joiner->replaces && !MUTANT(joiner_not_redirected))
            ctrl_members_redirect(c, &all, joiner->id, old->id, r);
    }
}

/* ---- cancellation ---- */

static void cancel_replacement(struct ctrl *c, const struct growth_step *s, struct ctrl_result *r)
{
    struct ctrl_members all;
    if (!ctrl_members_of(c, s->gid, &all))
        return;
    const struct ctrl_member *m = ctrl_member_on_node(all.all, *all.n, s->nodes[1]);
    if (m && m->state == CTRL_MEMBER_JOINING && m->replaces)
        ctrl_members_remove(c, &all, m->id, r);
}

static void cancel_moves(struct ctrl *c, const struct growth_step *s, struct ctrl_result *r)
{
    struct ctrl_config next;
    ctrl_config_next(c, &next);
    for (unsigned i = 0; i < s->n_shards; i++) {
        const struct ctrl_shard *shard = &c->view.shards[s->shards[i]];
        if (shard->wanted == s->gid && ctrl_config_has(&next, shard->holder))
            next.shards[s->shards[i]] = shard->holder;
    }
    ctrl_config_install(c, &next, r);
}

static void cancel(struct ctrl *c, struct growth_step *slot, struct ctrl_result *r)
{
    if (slot->kind == STEP_REPLACE)
        cancel_replacement(c, slot, r);
    else if (slot->n_shards)
        cancel_moves(c, slot, r);
    *slot = (struct growth_step){0};
}

/* ---- the mode ---- */

static void turn_off(struct ctrl *c, struct ctrl_result *r)
{
    c->growth.mode = GROWTH_OFF;
    for (unsigned slot = 0; slot < SLOT_COUNT; slot++)
        if (c->growth.running[slot].reason != REASON_DRAIN)
            cancel(c, &c->growth.running[slot], r);
}

static void pause_balancing(struct growth_state *g)
{
    if (g->mode == GROWTH_ON && !MUTANT(growth_undoes_command))
        g->mode = GROWTH_PAUSED;
}

/* Join, Leave and Move make a whole config, which includes the moves of a running step. Such a step is forgotten, so
 * that its cancellation cannot change that config. Its moves go on like moves by hand. */
void growth_note_command(struct ctrl *c, const struct ctrl_command *k)
{
    if (!growth_is_paused_by(k) || (c->growth.mode == GROWTH_OFF && !c->growth.running[SLOT_DATA].kind))
        return;
    pause_balancing(&c->growth);
    for (unsigned slot = 0; slot < SLOT_COUNT; slot++) {
        struct growth_step *s = &c->growth.running[slot];
        if (s->kind == STEP_REPLACE ? !ctrl_op_places_shards(k->op) && k->gid == s->gid : ctrl_op_places_shards(k->op))
            *s = (struct growth_step){0};
    }
    growth_store(c);
}

static void execute(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r)
{
    struct growth_step *slot = &c->growth.running[growth_slot_of(&k->growth.step)];
    struct growth_step *aside = &c->growth.running[SLOT_ASIDE];
    if (aside->kind && growth_step_eq(aside, &k->growth.step))
        slot = aside;
    switch (k->growth.action) {
    case GROWTH_TURN_OFF:
        turn_off(c, r);
        break;
    case GROWTH_TURN_ON:
        c->growth.mode = GROWTH_ON;
        break;
    case GROWTH_PAUSE:
        pause_balancing(&c->growth);
        break;
    case GROWTH_BEGIN:
        begin(c, k, slot, r);
        break;
    case GROWTH_END:
        *slot = (struct growth_step){0};
        break;
    case GROWTH_CANCEL:
        cancel(c, slot, r);
        break;
    }
}

void ctrl_apply_growth(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r)
{
    enum growth_action action = k->growth.action;
    if (c->view.format < FORMAT_GROWTH)
        ctrl_refuse(r, RGKV_NOT_PERMITTED, GROWTH_NEEDS_UPGRADE);
    else if (action >= GROWTH_BEGIN && k->growth.view_version != c->view.version)
        ctrl_refuse(r, RGKV_STALE, "the step was planned for another view");
    else if (action == GROWTH_TURN_ON && !c->machines.policy.copies)
        ctrl_refuse(r, RGKV_INVALID, "growth needs a number of copies: run rgkvfs copies 3 first");
    else
        execute(c, k, r);
    if (r->err)
        return;
    r->config_num = c->config.num;
    growth_store(c);
}
