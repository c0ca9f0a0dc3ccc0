#include "client/recover/census.h"

#include <stdio.h>

#include "base/array.h"
#include "base/json.h"

const struct recover_machine *recover_census_at(const struct recover_census *c, const char *addr)
{
    ARRAY_FOR_EACH(const struct recover_machine, m, c->machines, c->n_machines)
        if (!strcmp(m->addr, addr))
            return m;
    return NULL;
}

const struct recover_machine *recover_census_of_node(const struct recover_census *c, uint64_t node)
{
    ARRAY_FOR_EACH(const struct recover_machine, m, c->machines, c->n_machines)
        if (node && m->state.node == node)
            return m;
    return NULL;
}

struct recover_machine *recover_census_add(struct recover_census *c, const char *addr)
{
    const struct recover_machine *known = recover_census_at(c, addr);
    if (known || !addr[0] || c->n_machines == NODES_MAX)
        return known ? &c->machines[known - c->machines] : NULL;
    c->machines = array_insert(c->machines, &c->n_machines, sizeof(*c->machines), c->n_machines);
    struct recover_machine *m = &c->machines[c->n_machines - 1];
    *m = (struct recover_machine){0};
    snprintf(m->addr, sizeof(m->addr), "%s", addr);
    return m;
}

/* ---- replies ---- */

static void mention(struct recover_census *c, const char *addr)
{
    struct recover_machine *m = recover_census_add(c, addr);
    if (m)
        m->is_mentioned = true;
}

static void add_members(struct recover_census *c, const struct raft_config *config)
{
    ARRAY_FOR_EACH(const struct raft_member, m, config->members, config->n)
        mention(c, m->addr);
}

static void add_mentioned(struct recover_census *c, const struct node_state *s)
{
    ARRAY_FOR_EACH(const struct peer_state, p, s->peers, s->n_peers)
        mention(c, p->addr);
    ARRAY_FOR_EACH(const struct group_state_in_view, g, s->groups, s->n_groups)
        add_members(c, &g->members);
    ARRAY_FOR_EACH(const struct copy_state, copy, s->copies, s->n_copies)
        add_members(c, &copy->found.config);
}

/* Stores `s` as the machine's state, and takes ownership of it. If the node belongs to another cluster, only its
 * identity is kept, which shows that this cluster's node at that address is gone. */
static void take_state(struct recover_census *c, struct recover_machine *m, struct node_state s)
{
    const struct recover_machine *same = recover_census_of_node(c, s.node);
    memcpy(m->host, s.host, sizeof(m->host));
    if (same && same != m && !strcmp(same->state.addr, s.addr)) {
        m->is_mentioned = true;
        c->machines[same - c->machines].is_first_contact |= m->is_first_contact;
        node_state_release(&s);
        return;
    }
    c->cluster = c->cluster ? c->cluster : s.cluster;
    if (s.cluster != c->cluster)
        s.view = s.n_copies = s.n_peers = s.n_groups = 0;
    if (!m->since_us || s.now_us < m->since_us) /* A reboot sets the clock back. */
        m->since_us = MAX(s.now_us, 1);
    node_state_release(&m->state);
    m->state = s;
    add_mentioned(c, &s);
}

static void take_account(struct recover_census *c, struct recover_machine *m, struct bytes text)
{
    json_t *account = json_parse(text), *hosts = json_object_get(account, "hosts");
    m->has_account = json_is_object(account);
    for (void *at = json_object_iter(hosts); at; at = json_object_iter_next(hosts, at)) {
        struct recover_machine *named = recover_census_add(c, json_object_iter_key(at));
        if (named && !named->host[0])
            snprintf(named->host, sizeof(named->host), "%s", json_get_string(hosts, named->addr));
    }
    json_decref(account);
}

void recover_census_add_reply(struct recover_census *c, const char *addr, uint64_t id, struct bytes text,
                              uint64_t now_us)
{
    struct recover_machine *m = recover_census_add(c, addr);
    struct node_state s;
    if (!m)
        return;
    m->has_answered = true;
    if (id <= m->reply_id)
        return;
    m->reply_id = id;
    m->replied_us = now_us;
    if (node_state_decode(text, &s))
        take_state(c, m, s);
    else if (!m->has_account)
        take_account(c, m, text);
}

/* ---- conclusions ---- */

bool recover_census_next_copy(const struct recover_census *c, struct copy_at *at)
{
    unsigned next = at->copy ? (unsigned)(at->copy - at->machine->state.copies) + 1 : 0;
    for (unsigned i = at->copy ? (unsigned)(at->machine - c->machines) : 0; i < c->n_machines; i++, next = 0)
        if (next < c->machines[i].state.n_copies) {
            *at = (struct copy_at){&c->machines[i], &c->machines[i].state.copies[next]};
            return true;
        }
    return false;
}

static void watch_leader(struct recover_census *c, const struct copy_state *copy)
{
    ARRAY_FOR_EACH(struct leader_watch, w, c->leaders, c->n_leaders)
        if (w->gid == copy->gid && w->member == copy->member) {
            w->works |= copy->applied >= w->last;
            return;
        }
    c->leaders = array_insert(c->leaders, &c->n_leaders, sizeof(*c->leaders), 0);
    c->leaders[0] = (struct leader_watch){copy->gid, copy->incarnation, copy->member, copy->last};
}

/* A leader believes in its quorum for an election timeout after the other members have died. So its state counts only
 * when that time has passed since the census began. */
void recover_census_watch_leaders(struct recover_census *c)
{
    for (struct copy_at at = {0}; recover_census_next_copy(c, &at);) {
        const struct recover_machine *m = at.machine;
        if (at.copy->leads && m->since_us && m->state.now_us > m->since_us + m->state.election_us)
            watch_leader(c, at.copy);
    }
}

void recover_census_forget_leaders(struct recover_census *c, uint64_t last_id)
{
    c->n_leaders = 0;
    ARRAY_FOR_EACH(struct recover_machine, m, c->machines, c->n_machines) {
        m->since_us = 0;
        m->reply_id = MAX(m->reply_id, last_id);
    }
}

bool recover_census_group_works(const struct recover_census *c, uint64_t gid, uint64_t incarnation)
{
    ARRAY_FOR_EACH(const struct leader_watch, w, c->leaders, c->n_leaders)
        if (w->gid == gid && w->incarnation == incarnation && w->works)
            return true;
    return false;
}

bool recover_census_is_ambiguous(const struct recover_census *c)
{
    bool has_other = false, contact_has_own = false, contact_has_other = false;
    ARRAY_FOR_EACH(const struct recover_machine, m, c->machines, c->n_machines) {
        const bool is_other = m->state.cluster && m->state.cluster != c->cluster;
        has_other |= is_other;
        contact_has_other |= m->is_first_contact && is_other;
        contact_has_own |= m->is_first_contact && m->state.cluster == c->cluster;
    }
    return contact_has_other || (has_other && !contact_has_own);
}

bool recover_census_awaits_stranger(const struct recover_census *c)
{
    ARRAY_FOR_EACH(const struct recover_machine, m, c->machines, c->n_machines)
        if (m->is_first_contact && !m->state.node && !m->is_mentioned)
            return true;
    return false;
}

const struct recover_machine *recover_census_who_hears(const struct recover_census *c, uint64_t node, const char *addr)
{
    ARRAY_FOR_EACH(const struct recover_machine, m, c->machines, c->n_machines)
        ARRAY_FOR_EACH(const struct peer_state, p, m->state.peers, m->state.n_peers)
            if (p->is_heard && (p->node ? p->node == node : !strcmp(p->addr, addr)))
                return m;
    return NULL;
}

static bool addr_has_name(const char *addr, struct bytes name)
{
    const char *port = strrchr(addr, ':');
    return bytes_eq(bytes_str(addr), name) || (port && bytes_eq(bytes_of(addr, (size_t)(port - addr)), name));
}

bool recover_census_name(struct recover_census *c, struct bytes name)
{
    bool found = false;
    ARRAY_FOR_EACH(struct recover_machine, m, c->machines, c->n_machines)
        if (name.len &&
            (addr_has_name(m->addr, name) || addr_has_name(m->state.addr, name) || bytes_eq(bytes_str(m->host), name)))
            found = m->is_named = true;
    return found;
}

void recover_census_release(struct recover_census *c)
{
    ARRAY_FOR_EACH(struct recover_machine, m, c->machines, c->n_machines)
        node_state_release(&m->state);
    mem_free(c->machines);
    mem_free(c->leaders);
    *c = (struct recover_census){0};
}
