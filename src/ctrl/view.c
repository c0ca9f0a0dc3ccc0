/* Views as values, and the groups and tombstones in them. The machine's own view is its state: what nodes are told
 * cannot differ from what is decided on. */
#include "base/array.h"
#include "ctrl/state.h"


#include <stdio.h>

void ctrl_view_release(struct ctrl_view *v)
{
    mem_free(v->shards);
    mem_free(v->groups);
    mem_free(v->tombstones);
    *v = (struct ctrl_view){0};
}

void ctrl_view_copy(const struct ctrl_view *from, struct ctrl_view *ret_to)
{
    *ret_to = *from;
    ret_to->shards = array_copy(from->shards, from->nshards, sizeof(*from->shards));
    ret_to->groups = array_copy(from->groups, from->n_groups, sizeof(*from->groups));
    ret_to->tombstones = array_copy(from->tombstones, from->n_tombstones, sizeof(*from->tombstones));
}

static unsigned group_at(const struct ctrl_view *v, uint64_t gid)
{
    return ARRAY_SEARCH(v->groups, v->n_groups, gid, gid);
}

const struct ctrl_group *ctrl_view_group(const struct ctrl_view *v, uint64_t gid)
{
    unsigned at = group_at(v, gid);
    return at < v->n_groups && v->groups[at].gid == gid ? &v->groups[at] : NULL;
}

struct ctrl_group *ctrl_view_group_mut(struct ctrl_view *v, uint64_t gid)
{
    const struct ctrl_group *found = ctrl_view_group(v, gid);
    return found ? &v->groups[found - v->groups] : NULL;
}

struct ctrl_group *ctrl_view_group_add(struct ctrl_view *v, uint64_t gid)
{
    ASSERT(!ctrl_view_group(v, gid));
    unsigned at = group_at(v, gid);
    v->groups = array_insert(v->groups, &v->n_groups, sizeof(*v->groups), at);
    v->groups[at].gid = gid;
    return &v->groups[at];
}

void ctrl_view_group_remove(struct ctrl_view *v, uint64_t gid)
{
    ASSERT(ctrl_view_group(v, gid));
    array_remove(v->groups, &v->n_groups, sizeof(*v->groups), group_at(v, gid));
}

void ctrl_view_follow_config(struct ctrl *c)
{
    c->view.config_num = c->config.num;
    for (uint32_t s = 0; s < c->view.nshards; s++)
        c->view.shards[s].wanted = c->config.shards[s];
    for (unsigned i = 0; i < c->view.n_groups; i++)
        c->view.groups[i].in_config = ctrl_config_has(&c->config, c->view.groups[i].gid);
}

void ctrl_view_controllers(const struct ctrl_view *v, struct ctrl_group *ret_g)
{
    *ret_g = (struct ctrl_group){.founded = true, .n = v->n_controllers, .recovery = v->recovery};
    memcpy(ret_g->members, v->controllers, sizeof(ret_g->members));
}

bool ctrl_view_group_at(const struct ctrl_view *v, unsigned i, struct ctrl_group *ret_g)
{
    if (i == 0)
        ctrl_view_controllers(v, ret_g);
    else if (i <= v->n_groups)
        *ret_g = v->groups[i - 1];
    return i <= v->n_groups;
}

bool ctrl_view_copy_group(const struct ctrl_view *v, uint64_t gid, struct ctrl_group *ret_g)
{
    return (!gid || ctrl_view_group(v, gid)) && ctrl_view_group_at(v, gid ? group_at(v, gid) + 1 : 0, ret_g);
}

const struct ctrl_member *ctrl_member_find(const struct ctrl_member *members, unsigned n, uint64_t id)
{
    for (unsigned i = 0; i < n; i++)
        if (members[i].id == id)
            return &members[i];
    return NULL;
}

const struct ctrl_member *ctrl_member_successor(const struct ctrl_member *members, unsigned n, uint64_t id)
{
    for (unsigned i = 0; i < n; i++)
        if (members[i].replaces == id)
            return &members[i];
    return NULL;
}

const char *ctrl_group_name(uint64_t gid, char to[32])
{
    if (gid)
        snprintf(to, 32, "group %lu", gid);
    else
        snprintf(to, 32, "the controller");
    return to;
}

const struct ctrl_member *ctrl_member_on_node(const struct ctrl_member *members, unsigned n, uint64_t node)
{
    for (unsigned i = 0; i < n; i++)
        if (members[i].node == node)
            return &members[i];
    return NULL;
}

const struct ctrl_member *ctrl_member_at_addr(const struct ctrl_member *members, unsigned n, const char *addr)
{
    for (unsigned i = 0; i < n; i++)
        if (strcmp(members[i].addr, addr) == 0)
            return &members[i];
    return NULL;
}

bool ctrl_group_has_node(const struct ctrl_group *g, uint64_t node)
{
    return ctrl_member_on_node(g->members, g->n, node) != NULL;
}

bool ctrl_view_is_holder(const struct ctrl_view *v, uint64_t gid)
{
    for (uint32_t s = 0; s < v->nshards; s++)
        if (v->shards[s].holder == gid)
            return true;
    return false;
}

/* A group may be forgotten only when no shard names it. */
bool ctrl_view_group_holds(const struct ctrl_view *v, uint64_t gid)
{
    for (uint32_t s = 0; s < v->nshards; s++)
        if (v->shards[s].holder == gid || v->shards[s].target == gid)
            return true;
    return false;
}

static int tombstone_cmp(const struct ctrl_tombstone *a, const struct ctrl_tombstone *b)
{
    if (a->gid != b->gid)
        return a->gid < b->gid ? -1 : 1;
    if (a->incarnation != b->incarnation)
        return a->incarnation < b->incarnation ? -1 : 1;
    return a->member < b->member ? -1 : a->member > b->member;
}

static unsigned tombstone_at(const struct ctrl_view *v, const struct ctrl_tombstone *t)
{
    unsigned at = 0;
    while (at < v->n_tombstones && tombstone_cmp(&v->tombstones[at], t) < 0)
        at++;
    return at;
}

void ctrl_view_tombstone_add(struct ctrl_view *v, const struct ctrl_tombstone *t)
{
    unsigned at = tombstone_at(v, t);
    v->tombstones = array_insert(v->tombstones, &v->n_tombstones, sizeof(*v->tombstones), at);
    v->tombstones[at] = *t;
}

bool ctrl_view_tombstone_remove(struct ctrl_view *v, const struct ctrl_tombstone *t)
{
    unsigned at = tombstone_at(v, t);
    if (at == v->n_tombstones || tombstone_cmp(&v->tombstones[at], t) != 0)
        return false;
    array_remove(v->tombstones, &v->n_tombstones, sizeof(*v->tombstones), at);
    return true;
}
