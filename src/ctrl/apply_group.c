/* Groups from founding to burial: slots are bound to nodes once (P1), a group that left is retired when it holds nothing
 * (P3), its replicas are deleted by tombstones only (P4). */
#include "base/mutant.h"
#include "ctrl/machines/record.h"
#include "ctrl/state.h"

bool ctrl_group_idle(const struct ctrl *c, uint64_t gid)
{
    return !ctrl_view_group_holds(&c->view, gid) && !ctrl_drops_of(c, gid);
}

/* A recovered controller gives out config numbers again, so the incarnation includes the version of its recovery. */
struct ctrl_group *ctrl_group_found(struct ctrl *c, const struct ctrl_join_group *join, uint64_t config_num)
{
    struct ctrl_group *g = ctrl_view_group_add(&c->view, join->gid);
    g->incarnation = config_num + c->view.recovery.version;
    g->n = join->n;
    for (unsigned i = 0; i < join->n; i++) {
        struct ctrl_member *m = &g->members[i];
        m->id = c->member_next++;
        m->founding = true;
        addr_copy(m->addr, join->addrs[i]);
    }
    ctrl_rows_put_group(c, g);
    return g;
}

void ctrl_bury_later(struct ctrl *c, const struct ctrl_tombstone *t)
{
    ctrl_view_tombstone_add(&c->view, t);
    ctrl_rows_put_tombstone(c, t);
}

void ctrl_group_retire(struct ctrl *c, uint64_t gid)
{
    const struct ctrl_group *g = ctrl_view_group(&c->view, gid);
    ASSERT(g && ctrl_group_idle(c, gid));
    for (unsigned i = 0; i < g->n; i++)
        if (g->members[i].node)
            ctrl_bury_later(c, &(struct ctrl_tombstone){g->gid, g->incarnation, g->members[i].id, g->members[i].node});
    ctrl_rows_delete_group(c, gid);
    ctrl_view_group_remove(&c->view, gid);
    machines_group_changed(c, gid);
    c->view_changed = true;
}

void ctrl_config_install(struct ctrl *c, struct ctrl_config *next, struct ctrl_result *r)
{
    ctrl_config_release(&c->config);
    c->config = *next;
    ctrl_view_follow_config(c);
    ctrl_rows_put_config(c);
    c->view_changed = true;
    r->config_num = c->config.num;
}

bool ctrl_members_of(struct ctrl *c, uint64_t gid, struct ctrl_members *ret_m)
{
    struct ctrl_group *g = gid ? ctrl_view_group_mut(&c->view, gid) : NULL;
    if (gid && !g)
        return false;
    *ret_m = gid ? (struct ctrl_members){gid, g->incarnation, g->members, &g->n, g}
                 : (struct ctrl_members){0, 0, c->view.controllers, &c->view.n_controllers, NULL};
    return true;
}

bool ctrl_members_named(struct ctrl *c, const struct ctrl_command *k, struct ctrl_members *ret_m, struct ctrl_result *r)
{
    if (!ctrl_members_of(c, k->gid, ret_m))
        ctrl_refuse(r, RGKV_NOT_FOUND, "group %lu is not known", k->gid);
    else if (ret_m->incarnation != k->incarnation)
        ctrl_refuse(r, RGKV_STALE, "group %lu is of config %lu, not %lu", k->gid, ret_m->incarnation, k->incarnation);
    return !r->err;
}

struct ctrl_member *ctrl_members_find(const struct ctrl_members *m, uint64_t id)
{
    return (struct ctrl_member *)ctrl_member_find(m->all, *m->n, id);
}

void ctrl_members_take_node(const struct ctrl *c, const struct ctrl_members *all, struct ctrl_member *m, const struct ctrl_command *k)
{
    struct ctrl_member *old = m->replaces ? ctrl_members_find(all, m->replaces) : NULL;
    m->node = k->node;
    if (old && k->shares_machine && c->view.format >= FORMAT_HEALTH)
        m->shares_machine = old->shares_machine = true;
}

void ctrl_members_store(struct ctrl *c, const struct ctrl_members *m)
{
    if (m->group)
        ctrl_rows_put_group(c, m->group);
    else
        ctrl_rows_put_controllers(c);
    machines_group_changed(c, m->gid);
    c->view_changed = true;
}

static struct ctrl_group *group_named(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r)
{
    struct ctrl_group *g = ctrl_view_group_mut(&c->view, k->gid);
    if (!g)
        ctrl_refuse(r, RGKV_NOT_FOUND, "group %lu is not known", k->gid);
    else if (g->incarnation != k->incarnation)
        ctrl_refuse(r, RGKV_STALE, "group %lu is of config %lu, not %lu", k->gid, g->incarnation, k->incarnation);
    return r->err ? NULL : g;
}

static bool group_all_bound(const struct ctrl_group *g)
{
    for (unsigned i = 0; i < g->n; i++)
        if (g->members[i].founding && !g->members[i].node)
            return false;
    return true;
}

/* What is left of an earlier member there must be gone first: one node is never two members of a group. */
static bool node_to_bury(const struct ctrl *c, const struct ctrl_command *k)
{
    for (unsigned i = 0; i < c->view.n_tombstones; i++) {
        const struct ctrl_tombstone *t = &c->view.tombstones[i];
        if (t->gid == k->gid && t->incarnation == k->incarnation && t->node == k->node)
            return true;
    }
    return false;
}

/* Only what has lost its data, or has an older copy, makes place for another one at the same node (plan.c). */
static bool takes_its_place(const struct ctrl *c, const struct ctrl_members *all, const struct ctrl_member *m, uint64_t node)
{
    const struct ctrl_member *old = m->replaces ? ctrl_members_find(all, m->replaces) : NULL;
    return c->view.format >= FORMAT_BOOT_EPOCHS && old && old->node == node;
}

static void bind_check(const struct ctrl *c, const struct ctrl_command *k, const struct ctrl_members *all, const struct ctrl_member *m,
                       struct ctrl_result *r)
{
    if (!m)
        ctrl_refuse(r, RGKV_NOT_FOUND, "group %lu has no member %lu", k->gid, k->member);
    else if (m->node && !MUTANT(bound_again))
        ctrl_refuse(r, RGKV_CONFLICT, "member %lu is taken by node %016lx", m->id, m->node);
    else if (ctrl_member_on_node(all->all, *all->n, k->node) && !takes_its_place(c, all, m, k->node))
        ctrl_refuse(r, RGKV_CONFLICT, "node %016lx is a member of group %lu already", k->node, k->gid);
    else if (node_to_bury(c, k))
        ctrl_refuse(r, RGKV_BUSY, "node %016lx has not yet deleted its old copy of group %lu", k->node, k->gid);
    else if (m->state == CTRL_MEMBER_LEAVING)
        ctrl_refuse(r, RGKV_STALE, "member %lu is leaving", m->id);
    else if (c->view.format > FORMAT_FIRST && k->epoch < c->view.format)
        ctrl_refuse(r, RGKV_STALE, "node %016lx knows format %lu, and the cluster has %u: it needs a newer release", k->node, k->epoch, c->view.format);
    else if (strcmp(m->addr, k->addr) != 0)
        ctrl_refuse(r, RGKV_STALE, "member %lu is at %s, not at %s", m->id, m->addr, k->addr);
}

void ctrl_apply_bind(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r)
{
    struct ctrl_members all;
    if (!ctrl_members_named(c, k, &all, r))
        return;
    struct ctrl_member *m = ctrl_members_find(&all, k->member);
    bind_check(c, k, &all, m, r);
    if (r->err)
        return;
    ctrl_members_take_node(c, &all, m, k);
    machines_node_bound(c, k->node);
    if (all.group)
        all.group->founded = group_all_bound(all.group);
    ctrl_members_store(c, &all);
}

static void members_move_node(struct ctrl *c, const struct ctrl_members *all, const struct ctrl_command *k)
{
    bool changed = false;
    for (unsigned i = 0; i < *all->n; i++) {
        struct ctrl_member *m = &all->all[i];
        if (m->node == k->node && strcmp(m->addr, k->addr) != 0) {
            addr_copy(m->addr, k->addr);
            changed = true;
        }
    }
    if (changed)
        ctrl_members_store(c, all);
}

void ctrl_apply_addr(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r)
{
    struct ctrl_members all;
    if (ctrl_members_of(c, 0, &all))
        members_move_node(c, &all, k);
    for (unsigned i = 0; i < c->view.n_groups; i++)
        if (ctrl_members_of(c, c->view.groups[i].gid, &all))
            members_move_node(c, &all, k);
}

void ctrl_apply_retire(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r)
{
    const struct ctrl_group *g = group_named(c, k, r);
    if (!g)
        return;
    if (g->in_config)
        ctrl_refuse(r, RGKV_BUSY, "group %lu is in the cluster", k->gid);
    else if (!ctrl_group_idle(c, k->gid))
        ctrl_refuse(r, RGKV_BUSY, "group %lu still holds or has to drop shards", k->gid);
    else
        ctrl_group_retire(c, k->gid);
}

void ctrl_apply_buried(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r)
{
    struct ctrl_tombstone t = {.gid = k->gid, .incarnation = k->incarnation, .member = k->member};
    if (!ctrl_view_tombstone_remove(&c->view, &t)) {
        ctrl_refuse(r, RGKV_NOT_FOUND, "no tombstone for member %lu of group %lu", k->member, k->gid);
        return;
    }
    ctrl_rows_delete_tombstone(c, &t);
    c->view_changed = true;
}
