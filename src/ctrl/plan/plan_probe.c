#include "ctrl/plan/plan_probe.h"

#include "ctrl/plan/plan_state.h"

#define PROBE_GAP_US 1000000u
#define REPLY_FRESH_US 2500000u
#define REFUSAL_FRESH_US 5000000u
#define SERIES_US_MIN 1500000u /* A node that has just come back may reply a moment before it reports. */

static unsigned find(const struct plan_probes *probes, uint64_t node)
{
    unsigned i = 0;
    while (i < probes->n && probes->all[i].node != node)
        i++;
    return i;
}

static void add(struct plan_probes *to, const struct plan_probes *before, const struct ctrl_member *m)
{
    unsigned known = find(before, m->node);
    if (to->n == PROBES_MAX || find(to, m->node) < to->n)
        return;
    struct plan_probe *probe = &to->all[to->n++];
    *probe = known < before->n ? before->all[known] : (struct plan_probe){.node = m->node};
    memcpy(probe->addr, m->addr, sizeof(probe->addr));
}

const struct plan_probes *plan_probes_due(struct ctrl_plan *p, const struct ctrl_view *v, uint64_t now_us)
{
    if (now_us < p->probes.next_us)
        return NULL;
    struct plan_probes next = {.next_us = now_us + PROBE_GAP_US};
    struct ctrl_group g;
    for (unsigned i = 0; ctrl_view_group_at(v, i, &g); i++)
        for (const struct ctrl_member *m = g.members; m < g.members + g.n; m++)
            if (m->state == CTRL_MEMBER_IN && plan_silent_us(p, m->node, now_us))
                add(&next, &p->probes, m);
    p->probes = next;
    return &p->probes;
}

static bool replied_lately(const struct plan_probe *probe, uint64_t now_us)
{
    return probe->last_reply_us && probe->last_reply_us + REPLY_FRESH_US >= now_us;
}

void plan_probe_replied(struct ctrl_plan *p, uint64_t node, uint64_t now_us)
{
    unsigned at = find(&p->probes, node);
    if (at == p->probes.n)
        return;
    struct plan_probe *probe = &p->probes.all[at];
    if (!replied_lately(probe, now_us))
        probe->first_reply_us = now_us;
    probe->last_reply_us = now_us;
}

bool plan_answers_probes(const struct ctrl_plan *p, uint64_t node, uint64_t now_us)
{
    const struct plan_probe *probe = p->probes.all + find(&p->probes, node);
    return probe < p->probes.all + p->probes.n && replied_lately(probe, now_us) &&
           probe->last_reply_us >= probe->first_reply_us + SERIES_US_MIN;
}

void plan_probe_refused(struct ctrl_plan *p, const char *addr, uint64_t now_us)
{
    ARRAY_FOR_EACH(struct plan_probe, probe, p->probes.all, p->probes.n)
        if (!strcmp(probe->addr, addr))
            probe->other_secret_us = now_us;
}

bool plan_has_other_secret(const struct ctrl_plan *p, uint64_t node, uint64_t now_us)
{
    const struct plan_probe *probe = p->probes.all + find(&p->probes, node);
    return probe < p->probes.all + p->probes.n && probe->other_secret_us &&
           probe->other_secret_us + REFUSAL_FRESH_US >= now_us;
}
