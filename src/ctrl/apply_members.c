/* Members of a group, or of the controller, come and go (P20). What is written here is the wish; the group's own log decides
 * (one change at a time), and what it has committed comes back as PROMOTED and REMOVED. Only after REMOVED is there a
 * tombstone: until the group has done without it, a member that leaves keeps what it holds.
 *
 * One wish at a time: with an even number of members, or with two that come and go at once, the loss of one machine more would
 * stop the group. A member that joins may always be given up: it may be a machine that never comes. One that leaves may be
 * kept: it may turn out that the group cannot do without it. */
#include "base/array.h"
#include "base/mutant.h"
#include "ctrl/machines/record.h"
#include "ctrl/state.h"


/* ---- what is wanted ---- */

/* A member that is being replaced counts as gone, the one that comes as there. */
static bool wanted(const struct ctrl_members *all, const struct ctrl_member *m)
{
    return m->state != CTRL_MEMBER_LEAVING && !ctrl_member_successor(all->all, *all->n, m->id);
}

static void config_list(const struct ctrl_members *all, struct ctrl_config_group *g)
{
    g->n = 0;
    for (unsigned i = 0; i < *all->n; i++)
        if (wanted(all, &all->all[i]))
            addr_copy(g->addrs[g->n++], all->all[i].addr);
}

/* The wish of a group that is in the cluster is a new config; the controller is in none, nor is a group that left. */
static void wish_recorded(struct ctrl *c, const struct ctrl_members *all, struct ctrl_result *r)
{
    struct ctrl_config next;
    ctrl_members_store(c, all);
    r->config_num = c->config.num;
    if (!all->group || !ctrl_config_has(&c->config, all->gid))
        return;
    ctrl_config_next(c, &next);
    config_list(all, &next.groups[ctrl_config_group_at(&next, all->gid)]);
    ctrl_config_install(c, &next, r);
}

/* ---- refusals: sentences for a person ---- */

static const struct ctrl_member *under_way(const struct ctrl_members *all)
{
    for (unsigned i = 0; i < *all->n; i++)
        if (all->all[i].state != CTRL_MEMBER_IN && !all->all[i].non_voter)
            return &all->all[i];
    return NULL;
}

static void refuse_under_way(const struct ctrl_members *all, const struct ctrl_member *busy, struct ctrl_result *r)
{
    char name[32];
    if (busy->state == CTRL_MEMBER_LEAVING)
        ctrl_refuse(r, RGKV_BUSY, "%s: member %lu is still leaving: wait, or keep %lu", ctrl_group_name(all->gid, name), busy->id, busy->id);
    else
        ctrl_refuse(r, RGKV_BUSY, "%s: member %lu at %s is still joining: wait, or remove %lu to give it up",
                    ctrl_group_name(all->gid, name), busy->id, busy->addr, busy->id);
}

/* Nobody leaves or comes while it is not even known who there is, or while somebody else does. */
static bool may_change(const struct ctrl_members *all, struct ctrl_result *r)
{
    const struct ctrl_member *busy = under_way(all);
    if (all->group && !all->group->founded)
        ctrl_refuse(r, RGKV_BUSY, "group %lu is still forming: leave it and join it with other addresses", all->gid);
    else if (*all->n == 0)
        ctrl_refuse(r, RGKV_BUSY, "the controllers are not known yet");
    else if (busy)
        refuse_under_way(all, busy, r);
    return !r->err;
}

static uint64_t group_of_member(struct ctrl *c, uint64_t id)
{
    struct ctrl_members all;
    for (unsigned i = 0; i < c->view.n_groups; i++)
        if (ctrl_members_of(c, c->view.groups[i].gid, &all) && ctrl_members_find(&all, id))
            return all.gid;
    return 0;
}

static void refuse_unknown(struct ctrl *c, const struct ctrl_members *all, uint64_t id, struct ctrl_result *r)
{
    uint64_t other = group_of_member(c, id);
    char name[32];
    if (other)
        ctrl_refuse(r, RGKV_NOT_FOUND, "%s has no member %lu: it is one of group %lu", ctrl_group_name(all->gid, name), id, other);
    else
        ctrl_refuse(r, RGKV_NOT_FOUND, "%s has no member %lu", ctrl_group_name(all->gid, name), id);
}

/* ---- the administrator's commands ---- */

static void add_check(struct ctrl *c, const struct ctrl_members *all, const char *addr, uint64_t replaces, struct ctrl_result *r)
{
    const struct ctrl_member *there = ctrl_member_at_addr(all->all, *all->n, addr);
    char name[32];
    if (!may_change(all, r))
        return;
    if (replaces && !ctrl_members_find(all, replaces))
        refuse_unknown(c, all, replaces, r);
    else if (there && there->id != replaces)
        ctrl_refuse(r, RGKV_EXISTS, "%s is member %lu of %s already", addr, there->id, ctrl_group_name(all->gid, name));
    else if (*all->n == MEMBERS_MAX)
        ctrl_refuse(r, RGKV_RANGE, "%s has %u members, which is the limit: remove one first", ctrl_group_name(all->gid, name), MEMBERS_MAX);
}

static void slot_add(struct ctrl *c, const struct ctrl_members *all, const char *addr, uint64_t replaces)
{
    struct ctrl_member *m = &all->all[(*all->n)++];
    *m = (struct ctrl_member){.id = c->member_next++, .state = CTRL_MEMBER_JOINING, .replaces = replaces};
    addr_copy(m->addr, addr);
}

struct ctrl_member *ctrl_members_add(struct ctrl *c, const struct ctrl_members *all, const char *addr, uint64_t replaces, struct ctrl_result *r)
{
    add_check(c, all, addr, replaces, r);
    if (r->err)
        return NULL;
    slot_add(c, all, addr, replaces);
    wish_recorded(c, all, r);
    return &all->all[*all->n - 1];
}

void ctrl_members_redirect(struct ctrl *c, const struct ctrl_members *all, uint64_t id, uint64_t replaces,
                           struct ctrl_result *r)
{
    ctrl_members_find(all, id)->replaces = replaces;
    wish_recorded(c, all, r);
}

void ctrl_apply_add_member(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r)
{
    struct ctrl_members all;
    if (!ctrl_members_of(c, k->gid, &all)) {
        ctrl_refuse(r, RGKV_NOT_FOUND, "group %lu is not known", k->gid);
        return;
    }
    if (!ctrl_members_add(c, &all, k->addr, k->member, r))
        return;
    if (k->member)
        machines_placed_by_hand(c);
    else
        machines_group_edited(c, k->gid);
}

/* A group has one replacement at a time, and so at most one pair of members with `shares_machine`. */
static void end_pair(const struct ctrl_members *all, const struct ctrl_member *m)
{
    if (!m->shares_machine)
        return;
    for (unsigned i = 0; i < *all->n; i++)
        all->all[i].shares_machine = false;
}

static void member_drop(const struct ctrl_members *all, struct ctrl_member *m)
{
    end_pair(all, m);
    array_remove(all->all, all->n, sizeof(*all->all), (unsigned)(m - all->all));
    memset(&all->all[*all->n], 0, sizeof(*all->all));
}

static void member_leaves(struct ctrl_member *m)
{
    m->state = CTRL_MEMBER_LEAVING;
    m->replaces = 0;
    m->non_voter = m->paced = false;
}

static unsigned count_voters(const struct ctrl_members *all)
{
    unsigned voters = 0;
    for (unsigned i = 0; i < *all->n; i++)
        voters += !all->all[i].non_voter;
    return voters;
}

static bool another_stays(const struct ctrl_members *all, const struct ctrl_member *m)
{
    for (unsigned i = 0; i < *all->n; i++)
        if (&all->all[i] != m && all->all[i].state != CTRL_MEMBER_LEAVING)
            return true;
    return false;
}

/* After a recovery, a joining member can be its group's only member. That member must stay, because a config with an
 * empty group cannot be loaded. */
static void remove_check(struct ctrl *c, const struct ctrl_members *all, const struct ctrl_member *m, uint64_t id, struct ctrl_result *r)
{
    char name[32];
    if (!m)
        refuse_unknown(c, all, id, r);
    else if (m->state == CTRL_MEMBER_LEAVING)
        ctrl_refuse(r, RGKV_BUSY, "%s: member %lu is leaving already", ctrl_group_name(all->gid, name), id);
    else if (m->state == CTRL_MEMBER_JOINING && c->view.format >= FORMAT_GROWTH && !another_stays(all, m))
        ctrl_refuse(r, RGKV_INVALID, "member %lu is the last one of %s", id, ctrl_group_name(all->gid, name));
    else if (m->state == CTRL_MEMBER_JOINING || !may_change(all, r))
        return;
    else if (*all->n == 1)
        ctrl_refuse(r, RGKV_INVALID, all->gid ? "member %lu is the last one of %s: let the group leave instead" :
                    "member %lu is the last one of %s: without it there is no cluster", id, ctrl_group_name(all->gid, name));
    else if (count_voters(all) == 1)
        ctrl_refuse(r, RGKV_INVALID, "member %lu is the only voter of %s: use rgkvfs remove --force", id, ctrl_group_name(all->gid, name));
}

void ctrl_members_remove(struct ctrl *c, const struct ctrl_members *all, uint64_t id, struct ctrl_result *r)
{
    struct ctrl_member *m = ctrl_members_find(all, id);
    remove_check(c, all, m, id, r);
    if (r->err)
        return;
    member_leaves(m);
    if (m->node == 0)
        member_drop(all, m); /* no node was ever told of it */
    else if (MUTANT(buried_early))
        ctrl_bury_later(c, &(struct ctrl_tombstone){all->gid, all->incarnation, m->id, m->node});
    wish_recorded(c, all, r);
}

void ctrl_apply_remove_member(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r)
{
    struct ctrl_members all;
    if (!ctrl_members_of(c, k->gid, &all)) {
        ctrl_refuse(r, RGKV_NOT_FOUND, "group %lu is not known", k->gid);
        return;
    }
    const struct ctrl_member *m = ctrl_members_find(&all, k->member), *old = m ? ctrl_members_find(&all, m->replaces) : NULL;
    uint64_t replaced_node = old ? old->node : 0;
    ctrl_members_remove(c, &all, k->member, r);
    if (r->err)
        return;
    if (replaced_node)
        machines_reactivate(c, replaced_node);
    else
        machines_group_edited(c, k->gid);
}

/* Perhaps the group has done without it already: then it comes back as it is, for nothing of it was deleted yet. */
void ctrl_apply_keep_member(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r)
{
    struct ctrl_members all;
    char name[32];
    if (!ctrl_members_of(c, k->gid, &all)) {
        ctrl_refuse(r, RGKV_NOT_FOUND, "group %lu is not known", k->gid);
        return;
    }
    struct ctrl_member *m = ctrl_members_find(&all, k->member);
    if (!m)
        refuse_unknown(c, &all, k->member, r);
    else if (m->state != CTRL_MEMBER_LEAVING)
        ctrl_refuse(r, RGKV_INVALID, "%s: member %lu is not leaving", ctrl_group_name(k->gid, name), k->member);
    if (r->err)
        return;
    m->state = CTRL_MEMBER_JOINING;
    end_pair(&all, m); /* The administrator wants both members, so both get a vote. */
    machines_reactivate(c, m->node);
    machines_group_edited(c, k->gid);
    wish_recorded(c, &all, r);
}

/* ---- what the group has committed ---- */

void ctrl_apply_promoted(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r)
{
    struct ctrl_members all;
    if (!ctrl_members_named(c, k, &all, r))
        return;
    struct ctrl_member *m = ctrl_members_find(&all, k->member);
    if (!m || m->state != CTRL_MEMBER_JOINING || m->non_voter) {
        ctrl_refuse(r, RGKV_STALE, "member %lu of group %lu is not joining", k->member, k->gid);
        return;
    }
    struct ctrl_member *old = m->replaces ? ctrl_members_find(&all, m->replaces) : NULL;
    if (old) {
        member_leaves(old);
        machines_member_replaced(c, old->node);
    }
    m->state = CTRL_MEMBER_IN;
    m->replaces = 0;
    m->paced = false;
    ctrl_members_store(c, &all);
}

/* What is left without a founder is no founding list any more. A majority of the founders made their replicas, or they could not have
 * committed this; one that has not yet begins as an empty one and learns from that entry who the members are. (When another member goes, the
 * group may have logged nothing: it may never have let that one in.) */
static void founder_removed(const struct ctrl_members *all)
{
    for (unsigned i = 0; i < *all->n; i++)
        all->all[i].founding = false;
}

void ctrl_apply_removed(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r)
{
    struct ctrl_members all;
    if (!ctrl_members_named(c, k, &all, r))
        return;
    struct ctrl_member *m = ctrl_members_find(&all, k->member);
    if (!m || m->state != CTRL_MEMBER_LEAVING) {
        ctrl_refuse(r, RGKV_STALE, "member %lu of group %lu is not leaving", k->member, k->gid);
        return;
    }
    if (m->node && !MUTANT(buried_early))
        ctrl_bury_later(c, &(struct ctrl_tombstone){all.gid, all.incarnation, m->id, m->node});
    bool founder = m->founding;
    member_drop(&all, m);
    if (founder)
        founder_removed(&all);
    ctrl_members_store(c, &all);
}

/* ---- a member that was set back ---- */

/* A recovery's survivor may be a member that was leaving. It can leave only after an old copy has got a successor, so
 * since FORMAT_GUIDED a leaving member does not block a renewal. */
static bool may_renew(const struct ctrl *c, const struct ctrl_members *all, struct ctrl_result *r)
{
    bool only_leaves = c->view.format >= FORMAT_GUIDED && under_way(all);
    ARRAY_FOR_EACH(const struct ctrl_member, m, all->all, *all->n)
        only_leaves &= m->state != CTRL_MEMBER_JOINING || m->non_voter;
    return only_leaves || may_change(all, r);
}

/* Gives a member a successor at the same address, so the config stays as it is. A member that was still joining is
 * removed instead, and the member that it was to replace is reported again. */
void ctrl_apply_renew(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r)
{
    struct ctrl_members all;
    if (!ctrl_members_named(c, k, &all, r))
        return;
    struct ctrl_member *m = ctrl_members_find(&all, k->member);
    bool joining = m && m->state == CTRL_MEMBER_JOINING;
    if (!m || !m->node || m->state == CTRL_MEMBER_LEAVING)
        ctrl_refuse(r, RGKV_STALE, "member %lu of group %lu cannot be renewed", k->member, k->gid);
    else if (!joining && may_renew(c, &all, r) && *all.n == MEMBERS_MAX)
        ctrl_refuse(r, RGKV_RANGE, "group %lu has %u members: remove member %lu", k->gid, MEMBERS_MAX, k->member);
    if (r->err)
        return;
    if (joining)
        member_leaves(m);
    else
        slot_add(c, &all, m->addr, m->id);
    ctrl_members_store(c, &all);
}
