#include "ctrl/status/fleet_advice.h"

#include "base/array.h"
#include "ctrl/machines/roles.h"
#include "ctrl/status/members.h"
#include "ctrl/status/phrase.h"
#include "ctrl/status/roster.h"

#define GROUP_SIZE_DEFAULT 3u

static bool has_policy(const struct fleet *f) { return f->stored->policy.copies || f->stored->policy.heal_s; }

static void advise_token(struct problem *p, const char *sentence)
{
    buf_printf(&p->advice, "%s Type `rgkvfs connect TOKEN MOUNTPOINT` there, with a token from:", sentence);
    buf_printf(&p->commands, "rgkvfs token\n");
}

/* ---- a silent machine ---- */

/* Scripts run the commands of a cluster without a policy, so those stay writes to control files. */
static void advise_members(const struct status *s, const struct status_machine *m, const char *spare, struct problem *p)
{
    bool reinstalled = machine_is_reinstalled(s, m);
    machine_print_replacements(s, m, &p->commands);
    if (!p->commands.len)
        return;
    const char *successor = reinstalled ? m->addr : spare;
    buf_printf(&p->advice, reinstalled ? " Else copy the data there"
                                       : " If that machine is lost for ever, start rgkvd on another one, and type");
    if (s->view->format >= FORMAT_MACHINES)
        buf_printf(&p->advice, "%s `rgkvfs replace %s %s`, or group by group", reinstalled ? " with" : "", m->addr,
                   successor[0] ? successor : "HOST:PORT");
    buf_printf(&p->advice, reinstalled ? ":" : ", with its HOST:PORT:");
}

static void advise_without_spare(const struct fleet *f, const struct status_machine *m, struct problem *p)
{
    uint64_t beside = fleet_spare_beside_member(f, m->node);
    buf_printf(&p->advice, " No spare can replace it%s.",
               f->growth->mode == GROWTH_OFF ? "" : ", and no other machine can take its copies");
    if (beside)
        buf_printf(&p->advice, " The spare %s is on a machine that has a member already.", fleet_addr(f, beside));
    buf_printf(&p->advice, " `rgkvfs remove --force %s` goes on with fewer copies.", m->addr);
    advise_token(p, f->stored->policy.heal_s ? " To keep them all, connect another machine."
                                             : " To keep them all, connect another machine, and ask again.");
}

static void advise_drain(const struct fleet *f, const struct status_machine *m, struct healing h, struct problem *p)
{
    if (h.needed_bytes) {
        buf_printf(&p->advice, " The other machines lack %s for its copies.", phrase_bytes(h.needed_bytes).text);
        advise_token(p, " Make room, or connect another machine.");
        return;
    }
    if (f->stored->policy.heal_s)
        buf_printf(&p->advice,
                   " Its copies go to the other machines in %s. To begin now, type:", phrase_duration(h.left_us).text);
    else
        buf_printf(&p->advice, " Healing is off. If its data is lost for ever, type:");
    buf_printf(&p->commands, "rgkvfs remove %s\n", m->addr);
}

static void advise_healing(const struct fleet *f, const struct status_machine *m, struct healing h, struct problem *p)
{
    const char *spare = fleet_addr(f, h.spare);
    switch (h.state == HEALING_OFF && !h.spare ? HEALING_NO_SPARE : h.state) {
    case HEALING_NOT_NEEDED:
        buf_printf(&p->advice, " It is not replaced while a leader hears it.");
        return;
    case HEALING_STEP_WAITS: /* judge_growth.c has the advice. */
        return;
    case HEALING_NO_MAJORITY:
        buf_printf(&p->advice, " It cannot be replaced until all its groups have a majority.");
        return;
    case HEALING_NO_SPARE:
        advise_without_spare(f, m, p);
        return;
    case HEALING_NO_ROOM:
        buf_printf(&p->advice, " The spare %s cannot replace it before it has %s free.", spare,
                   phrase_bytes(h.needed_bytes).text);
        advise_token(p, " Make room, or connect another machine.");
        return;
    case HEALING_PORT_CLOSED:
        buf_printf(&p->advice, " The spare %s cannot replace it before its TCP port %s is open.", spare,
                   addr_port(spare));
        return;
    case HEALING_RUNS:
        buf_printf(&p->advice, " It is being %s%s.", h.spare ? "replaced by " : "removed", spare);
        fleet_print_obstacle(f, m->node, &p->advice, &p->commands);
        return;
    case HEALING_DRAIN_DUE:
        advise_drain(f, m, h, p);
        return;
    case HEALING_DRAINS:
        buf_printf(&p->advice, " Its copies go to the other machines.");
        fleet_print_obstacle(f, m->node, &p->advice, &p->commands);
        return;
    case HEALING_OFF:
        buf_printf(&p->advice, " Healing is off. If its data is lost for ever, type:");
        break;
    case HEALING_DUE:
        buf_printf(&p->advice, " The spare %s replaces it in %s. To begin now, type:", spare,
                   phrase_duration(h.left_us).text);
        break;
    }
    if (fleet_role(f, m->node) != ROLE_COPYING)
        buf_printf(&p->commands, "rgkvfs replace %s %s\n", m->addr, spare);
    else /* A joining member cannot be replaced. The spare fills the gap by itself. */
        buf_printf(&p->commands, "rgkvfs remove --force %s\n", m->addr);
}

void advise_replacement(struct status *s, const struct status_machine *m, struct problem *p)
{
    struct fleet f = fleet_of(s->view, s->plan, s->now_us);
    f.offered = s->offered;
    struct healing h = fleet_healing(&f, m->node);
    if (has_policy(&f) || h.state == HEALING_RUNS || h.state == HEALING_DRAINS)
        advise_healing(&f, m, h, p);
    else
        advise_members(s, m, fleet_addr(&f, h.spare), p);
    if (h.spare && (h.state == HEALING_DUE || h.state == HEALING_OFF)) {
        s->offered.nodes = array_insert(s->offered.nodes, &s->offered.n, sizeof(*s->offered.nodes), 0);
        s->offered.nodes[0] = h.spare;
    }
}

/* ---- groups below the policy ---- */

static void advise_growth(const struct status *s, const struct ctrl_group *g, struct problem *p, const char *sentence)
{
    struct fleet f = fleet_of(s->view, s->plan, s->now_us);
    uint64_t needed_bytes, spare = fleet_spare_without_room(&f, g, &needed_bytes);
    if (p->advice.len)
        buf_put_u8(&p->advice, ' ');
    if (spare)
        buf_printf(&p->advice, "The %s %s gets a copy when it has %s free. ",
                   f.growth->mode == GROWTH_OFF ? "spare" : "machine", fleet_addr(&f, spare),
                   phrase_bytes(needed_bytes).text);
    advise_token(p, spare ? "Make room, or connect another machine." : sentence);
}

static void note_one_disk(struct status *s, const struct ctrl_group *g, const struct ctrl_member *voter)
{
    struct problem *p =
        problem_add(&s->problems, PROBLEM_ONE_DISK, voter->addr, "writes rest on one disk, that of %s", voter->addr);
    if (g->n == 1) {
        advise_growth(s, g, p, "Connect two more machines.");
    } else if (g->n == 2) {
        buf_printf(&p->advice, "%s copies them without a vote, because two voters would stop if either failed.",
                   g->members[voter == g->members].addr);
        advise_growth(s, g, p, "Connect a third machine.");
    } else {
        buf_printf(&p->advice, "That ends when two other machines have caught up.");
    }
}

static void judge_size(struct status *s, const struct ctrl_group *g, unsigned copies)
{
    const struct ctrl_member *voter = NULL;
    unsigned voters = 0;
    for (const struct ctrl_member *m = g->members; m < g->members + g->n; m++)
        if (m->state == CTRL_MEMBER_IN) {
            voter = m;
            voters++;
        }
    if (voters == 1 && g->gid)
        note_one_disk(s, g, voter);
    else if (voters == 1)
        problem_add(&s->problems, PROBLEM_ONE_DISK, voter->addr, "the controller rests on one disk, that of %s",
                    voter->addr);
    else if (g->gid && g->n < copies)
        advise_growth(s, g,
                      problem_add(&s->problems, PROBLEM_MACHINES_WANTED, NULL,
                                  "group %lu has %u of the %u copies that were asked for", g->gid, g->n, copies),
                      "Connect another machine.");
}

/* ---- spares ---- */

static void note_silent_spare(struct status *s, const struct status_machine *m)
{
    struct problem *p = problem_add(&s->problems, PROBLEM_SPARE_LOST, m->addr, "the spare %s has been silent for %s",
                                    m->addr, phrase_duration(roster_silent_us(s, m)).text);
    buf_printf(&p->advice, "It can replace no machine until rgkvd runs there. If it is gone for ever, type:");
    buf_printf(&p->commands, "rgkvfs remove %s\n", m->addr);
}

static void reword_silent_spare(const struct status *s, const struct status_machine *m, struct problem *p)
{
    buf_clear(&p->text);
    buf_printf(&p->text, "%s is unused, and has been silent for %s", m->addr,
               phrase_duration(roster_silent_us(s, m)).text);
    buf_set(&p->advice, bytes_str("If it is gone for ever:"));
}

void reword_silent_spares(struct status *s)
{
    ARRAY_FOR_EACH(struct problem, p, s->problems.all, s->problems.n)
        ARRAY_FOR_EACH(const struct status_machine, m, s->machines, s->n_machines)
            if (p->kind == PROBLEM_SPARE_LOST && m->silent_us && !strcmp(m->addr, p->machine))
                reword_silent_spare(s, m, p);
}

static uint64_t unused_gid(const struct ctrl_view *v)
{
    uint64_t gid = v->groups[0].gid;
    while (!gid || ctrl_view_group(v, gid))
        gid++;
    return gid;
}

static bool shares_machine_with_any(const struct fleet *f, uint64_t node, const uint64_t *others, unsigned n)
{
    for (unsigned i = 0; i < n; i++)
        if (fleet_share_machine(f, node, others[i]))
            return true;
    return false;
}

/* The new group must be as large as the others, or files would lose copies. */
static void offer_group(struct status *s, const struct fleet *f)
{
    unsigned size = f->stored->policy.copies ? f->stored->policy.copies : GROUP_SIZE_DEFAULT, spares = 0;
    uint64_t chosen[MEMBERS_MAX];
    unsigned n_chosen = 0;
    struct buf addrs = {0};
    ARRAY_FOR_EACH(const struct ctrl_group, g, s->view->groups, s->view->n_groups)
        size = MAX(size, g->n);
    ARRAY_FOR_EACH(const struct status_machine, m, s->machines, s->n_machines) {
        if (!fleet_is_free_spare(f, m->node) || ctrl_report_metric(m->report, 0, CTRL_METRIC_KEPT_SPARE))
            continue;
        spares++;
        if (n_chosen == size || shares_machine_with_any(f, m->node, chosen, n_chosen))
            continue;
        chosen[n_chosen++] = m->node;
        buf_printf(&addrs, " %s", m->addr);
    }
    if (n_chosen == size) {
        struct problem *p = problem_add(&s->problems, PROBLEM_SPARES_IDLE, NULL, "%u spares hold no files", spares);
        if (f->stored->policy.copies && s->view->format >= FORMAT_GROWTH)
            buf_printf(&p->advice, "After `rgkvfs grow on` the cluster uses them by itself. ");
        buf_printf(&p->advice, "They can form another group, for more room and speed%s:",
                   spares == size ? ". No spare is then left for healing" : "");
        buf_printf(&p->commands, "rgkvfs join %lu%s\n", unused_gid(s->view), buf_string(&addrs));
    }
    buf_release(&addrs);
}

void judge_fleet(struct status *s)
{
    struct fleet f = fleet_of(s->view, s->plan, s->now_us);
    if (!has_policy(&f))
        return;
    ARRAY_FOR_EACH(const struct status_group, g, s->groups, s->n_groups)
        if (g->shards && f.stored->policy.copies && !machines_is_manual(f.stored, g->group.gid))
            judge_size(s, &g->group, f.stored->policy.copies);
    if (f.stored->policy.copies && !problem_find(&s->problems, PROBLEM_ONE_DISK))
        judge_size(s, &s->groups[0].group, f.stored->policy.copies);
    ARRAY_FOR_EACH(const struct status_machine, m, s->machines, s->n_machines)
        if (m->silent_us && fleet_role(&f, m->node) == ROLE_SPARE)
            note_silent_spare(s, m);
    bool needs_spare = problem_find(&s->problems, PROBLEM_LOST);
    if (s->view->n_groups && !needs_spare && f.growth->mode == GROWTH_OFF)
        offer_group(s, &f);
}
