#include "ctrl/inventory/sightings.h"

#include <stdio.h>

#include "base/array.h"
#include "ctrl/plan/plan_state.h"

#define KEEP_US (UINT64_C(3) * UNREACHABLE_US) /* By then the inventory has a mount's silence or end. */
#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

void sightings_release(struct sightings *s)
{
    mem_free(s->machines);
    mem_free(s->mounts);
    *s = (struct sightings){0};
}

/* Host names become words of commands that people paste. */
static void sanitize(char *text, const char *allowed)
{
    while (*(text += strspn(text, allowed)))
        *text = '_';
}

/* ---- machines ---- */

const struct machine_sighting *sightings_machine(const struct sightings *s, uint64_t node)
{
    unsigned at = ARRAY_SEARCH(s->machines, s->n_machines, node, node);
    return at < s->n_machines && s->machines[at].node == node ? &s->machines[at] : NULL;
}

/* NULL: there is no room. */
static struct machine_sighting *place_of_machine(struct sightings *s, uint64_t node)
{
    unsigned at = ARRAY_SEARCH(s->machines, s->n_machines, node, node);
    if (!sightings_machine(s, node)) {
        if (s->n_machines == NODES_MAX)
            return NULL;
        s->machines = array_insert(s->machines, &s->n_machines, sizeof(*s->machines), at);
        s->machines[at].node = node;
    }
    return &s->machines[at];
}

bool sightings_note_host(struct sightings *s, uint64_t node, const char *host)
{
    struct machine_sighting *m = place_of_machine(s, node);
    if (!m)
        return false;
    bool is_new = !m->host[0];
    snprintf(m->host, sizeof(m->host), "%s", host);
    sanitize(m->host, NAME_CHARACTERS);
    return is_new;
}

static void note_successors(struct sightings *s, const struct ctrl_group *g)
{
    for (const struct ctrl_member *m = g->members; m < g->members + g->n; m++) {
        const struct ctrl_member *old = m->replaces ? ctrl_member_find(g->members, g->n, m->replaces) : NULL;
        bool replaces = old && old->node && m->node && old->node != m->node;
        struct machine_sighting *sighting = replaces ? place_of_machine(s, old->node) : NULL;
        if (sighting)
            sighting->successor = m->node;
    }
}

void sightings_note_view(struct sightings *s, const struct ctrl_view *v)
{
    struct ctrl_group g;
    ARRAY_FOR_EACH(struct machine_sighting, m, s->machines, s->n_machines)
        if (m->successor && view_membership(v, m->node) == MEMBERSHIP_STAYS)
            m->successor = 0;
    for (unsigned i = 0; ctrl_view_group_at(v, i, &g); i++)
        note_successors(s, &g);
}

static enum membership membership_among(const struct ctrl_member *members, unsigned n, uint64_t node)
{
    const struct ctrl_member *m = ctrl_member_on_node(members, n, node);
    if (!m)
        return MEMBERSHIP_NONE;
    bool leaves = m->state == CTRL_MEMBER_LEAVING || ctrl_member_successor(members, n, m->id);
    return leaves ? MEMBERSHIP_LEAVES : m->state == CTRL_MEMBER_IN ? MEMBERSHIP_STAYS : MEMBERSHIP_JOINS;
}

enum membership view_membership(const struct ctrl_view *v, uint64_t node)
{
    enum membership all = membership_among(v->controllers, v->n_controllers, node);
    ARRAY_FOR_EACH(const struct ctrl_group, g, v->groups, v->n_groups) {
        enum membership one = membership_among(g->members, g->n, node);
        all = MAX(all, one);
    }
    return all;
}

/* ---- mounts ---- */

const struct mount_sighting *sightings_mount(const struct sightings *s, uint64_t client)
{
    unsigned at = ARRAY_SEARCH(s->mounts, s->n_mounts, mount.client, client);
    return at < s->n_mounts && s->mounts[at].mount.client == client ? &s->mounts[at] : NULL;
}

bool sightings_note_mount(struct sightings *s, const struct mount_sighting *heard)
{
    unsigned at = ARRAY_SEARCH(s->mounts, s->n_mounts, mount.client, heard->mount.client);
    bool is_new = !sightings_mount(s, heard->mount.client);
    if (is_new ? s->n_mounts == INVENTORY_MOUNTS_MAX : s->mounts[at].unmounted)
        return false;
    if (is_new)
        s->mounts = array_insert(s->mounts, &s->n_mounts, sizeof(*s->mounts), at);
    s->mounts[at] = *heard;
    sanitize(s->mounts[at].mount.name.host, NAME_CHARACTERS);
    sanitize(s->mounts[at].mount.release, NAME_CHARACTERS);
    sanitize(s->mounts[at].mount.description.options, NAME_CHARACTERS "=,+");
    return is_new || heard->unmounted;
}

uint64_t sightings_mount_age_us(const struct sightings *s, uint64_t client, uint64_t now_us)
{
    const struct mount_sighting *m = sightings_mount(s, client);
    return now_us - (m ? m->heard_us : s->began_us);
}

void sightings_prune(struct sightings *s, const struct ctrl_plan *p, uint64_t now_us)
{
    for (unsigned i = s->n_mounts; i--;)
        if (now_us - s->mounts[i].heard_us >= KEEP_US)
            array_remove(s->mounts, &s->n_mounts, sizeof(*s->mounts), i);
    for (unsigned i = s->n_machines; i--;)
        if (!s->machines[i].successor && plan_silent_us(p, s->machines[i].node, now_us) >= KEEP_US)
            array_remove(s->machines, &s->n_machines, sizeof(*s->machines), i);
}
