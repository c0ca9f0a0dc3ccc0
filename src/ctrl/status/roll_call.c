#include "ctrl/status/roll_call.h"

#include <stdio.h>

#include "base/array.h"

/* Returns NULL if there are too many machines. */
static struct roll_call_machine *find_or_add_machine(struct roll_call *s, const char *addr)
{
    ARRAY_FOR_EACH(struct roll_call_machine, m, s->machines, s->n_machines)
        if (!strcmp(m->addr, addr))
            return m;
    if (s->n_machines == ROLL_CALL_MACHINES_MAX)
        return NULL;
    s->machines = array_insert(s->machines, &s->n_machines, sizeof(*s->machines), s->n_machines);
    struct roll_call_machine *m = &s->machines[s->n_machines - 1];
    *m = (struct roll_call_machine){0};
    snprintf(m->addr, sizeof(m->addr), "%s", addr);
    return m;
}

void roll_call_group_add(struct roll_call_group *g, const char *addr, bool votes)
{
    if (!addr || !addr[0] || g->n == MEMBERS_MAX)
        return;
    snprintf(g->addrs[g->n], ADDR_BYTES_MAX, "%s", addr);
    g->votes[g->n++] = votes;
}

void roll_call_add_group(struct roll_call *s, const struct roll_call_group *g)
{
    unsigned at = 0;
    while (at < s->n_groups && s->groups[at].gid != g->gid)
        at++;
    if (!g->n || at > GROUPS_MAX || (at < s->n_groups && s->groups[at].rank > g->rank))
        return;
    if (at == s->n_groups)
        s->groups = array_insert(s->groups, &s->n_groups, sizeof(*s->groups), at);
    s->groups[at] = *g;
    for (unsigned i = 0; i < g->n; i++)
        find_or_add_machine(s, g->addrs[i]);
}

void roll_call_add_view_group(struct roll_call *s, const struct ctrl_group *from)
{
    struct roll_call_group g = {.gid = from->gid, .rank = ROLL_CALL_RANK_VIEW};
    for (const struct ctrl_member *m = from->members; m < from->members + from->n; m++)
        roll_call_group_add(&g, m->addr, m->state == CTRL_MEMBER_IN);
    if (from->founded)
        roll_call_add_group(s, &g);
}

void roll_call_add_view(struct roll_call *s, const struct ctrl_view *v)
{
    struct ctrl_group g;
    for (unsigned i = 0; ctrl_view_group_at(v, i, &g); i++)
        roll_call_add_view_group(s, &g);
}

void roll_call_init(struct roll_call *s, uint64_t rank, const char (*controllers)[ADDR_BYTES_MAX],
                    unsigned n_controllers)
{
    struct roll_call_group g = {.rank = rank};
    *s = (struct roll_call){0};
    s->groups = array_insert(NULL, &s->n_groups, sizeof(*s->groups), 0);
    s->groups[0] = g;
    for (unsigned i = 0; i < n_controllers; i++)
        roll_call_group_add(&g, controllers[i], true);
    roll_call_add_group(s, &g);
}

void roll_call_release(struct roll_call *s)
{
    for (unsigned i = 0; i < s->n_machines; i++)
        json_decref(s->machines[i].account);
    mem_free(s->machines);
    mem_free(s->groups);
    *s = (struct roll_call){0};
}

/* ---- accounts ---- */

static json_t *members_json(const struct roll_call_group *g, bool voters)
{
    json_t *all = json_array();
    for (unsigned i = 0; i < g->n; i++)
        if (g->votes[i] == voters)
            json_add(all, json_text(bytes_str(g->addrs[i])));
    return all;
}

json_t *roll_call_groups_json(const struct roll_call *s)
{
    json_t *all = json_array();
    ARRAY_FOR_EACH(const struct roll_call_group, g, s->groups, s->n_groups)
        json_add(all, json_pack("{s:o, s:o, s:o, s:o}", "gid", json_count(g->gid), "rank", json_count(g->rank),
                                "voters", members_json(g, true), "others", members_json(g, false)));
    return all;
}

static void add_members(struct roll_call_group *g, const json_t *addrs, bool voters)
{
    for (size_t i = 0; i < json_array_size(addrs); i++)
        roll_call_group_add(g, json_string_value(json_array_get(addrs, i)), voters);
}

void roll_call_add_handshake(struct roll_call *s, const char *addr, uint64_t valid_until_us)
{
    struct roll_call_machine *m = find_or_add_machine(s, addr);
    if (!m)
        return;
    m->proven_until_us = valid_until_us;
    json_decref(m->account);
    m->account = NULL;
}

void roll_call_add_reply(struct roll_call *s, const char *addr, struct bytes account, uint64_t now_us)
{
    struct roll_call_machine *m = find_or_add_machine(s, addr);
    if (!m)
        return;
    m->proven_until_us = 0;
    m->fresh_until_us = now_us + ROLL_CALL_FRESH_US;
    json_decref(m->account);
    m->account = account.len ? json_parse(account) : NULL;
    const json_t *groups = json_object_get(m->account, "groups");
    for (size_t i = 0; i < json_array_size(groups); i++) {
        const json_t *from = json_array_get(groups, i);
        struct roll_call_group g = {.gid = json_get_count(from, "gid"), .rank = json_get_count(from, "rank")};
        add_members(&g, json_object_get(from, "voters"), true);
        add_members(&g, json_object_get(from, "others"), false);
        roll_call_add_group(s, &g);
    }
}
