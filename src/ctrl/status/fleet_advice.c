#include "ctrl/status/fleet_advice.h"

#include <stdio.h>

#include "base/array.h"
#include "ctrl/machines/admin.h"
#include "ctrl/status/judge_repairs.h"
#include "ctrl/status/members.h"
#include "ctrl/status/outage_advice.h"
#include "ctrl/status/phrase.h"
#include "ctrl/status/roster.h"

#define GROUP_SIZE_DEFAULT 3u
#define IF_LOST "If it is lost permanently"

static bool has_policy(const struct fleet *f) { return f->stored->policy.copies || f->stored->policy.heal_s; }

/* ---- commands that are offered only if they can work ---- */

/* A token is stored like a file, in the list of keys. */
void advise_token(const struct status *s, struct problem *p, const char *sentence)
{
    if (stuck_for_files(s))
        return;
    struct remedy *r = remedy_add(p, REMEDY_ADD_MACHINE, NULL,
                                  "%s Run `rgkvfs connect - MOUNTPOINT` there, and paste a new token.", sentence);
    remedy_put_words(r, "rgkvfs token");
}

void advise_deleting(const struct status *s, uint64_t node, struct problem *p)
{
    if (!stuck_for_machine(s, node))
        remedy_add(p, REMEDY_FREE_SPACE, NULL, DELETE_FILES);
}

/* A command `replace`, or without a successor `remove`. */
struct departure {
    uint64_t node, successor;
    bool force, is_inline;
};

/* True if the controller's own check would accept the command. An error without a message counts as acceptance,
 * because it only delays the command. */
static bool is_accepted(const struct status *s, struct departure d)
{
    if (stuck_for_machine(s, d.node) || ctrl_recovery_runs(s->view))
        return false;
    struct fleet f = fleet_of(s->view, s->plan, s->now_us);
    struct ctrl_command k = {.op = CTRL_MACHINES,
                             .machines = {d.successor ? MACHINES_REPLACE : MACHINES_REMOVE, d.force}};
    struct buf why = {0};
    snprintf(k.machines.name, sizeof(k.machines.name), "%s", fleet_addr(&f, d.node));
    snprintf(k.machines.successor_name, sizeof(k.machines.successor_name), "%s", fleet_addr(&f, d.successor));
    bool accepted = !machines_resolve(&f, NULL, &k, &why) || !why.len;
    buf_release(&why);
    return accepted;
}

/* True if the machine may have the only intact copy of a block. It deletes its copies when it has left. */
static bool may_have_last_copy(const struct status *s, uint64_t node)
{
    ARRAY_FOR_EACH(const struct ctrl_group, g, s->view->groups, s->view->n_groups)
        if (ctrl_group_has_node(g, node) && group_has_bad_rows(s, g))
            return true;
    return false;
}

/* Returns false, and adds nothing, if the command would be refused. */
static bool advise_departure(const struct status *s, struct departure d, struct problem *p, const char *sentence)
{
    if (!is_accepted(s, d))
        return false;
    struct fleet f = fleet_of(s->view, s->plan, s->now_us);
    struct remedy *r = remedy_add(p, REMEDY_RUN, NULL, "%s", sentence);
    r->loses_data = may_have_last_copy(s, d.node);
    r->is_inline = d.is_inline;
    remedy_put_words(r, "rgkvfs %s%s %s", d.successor ? "replace" : "remove", d.force ? " --force" : "",
                     fleet_addr(&f, d.node));
    if (d.successor)
        remedy_put_words(r, "%s", fleet_addr(&f, d.successor));
    return true;
}

void advise_removal(const struct status *s, uint64_t node, struct problem *p, const char *sentence)
{
    advise_departure(s, (struct departure){node}, p, sentence);
}

void advise_successor(const struct status *s, uint64_t node, struct problem *p)
{
    struct fleet f = fleet_of(s->view, s->plan, s->now_us);
    uint64_t spare = fleet_spare_for(&f, node);
    if (fleet_role(&f, node) == ROLE_LEAVING)
        return;
    if (!spare)
        advise_token(s, p, "If that does not help, connect a machine to replace it.");
    else if (!advise_departure(s, (struct departure){node, spare}, p, "If that does not help, replace the machine."))
        advise_removal(s, node, p, "If that does not help, remove the machine.");
}

void advise_member_replacement(const struct status *s, uint64_t gid, const struct ctrl_member *m, struct problem *p)
{
    if (stuck_for_group(s, gid))
        return;
    struct fleet f = fleet_of(s->view, s->plan, s->now_us);
    uint64_t spare = fleet_spare_for(&f, m->node);
    if (spare)
        advise_departure(s, (struct departure){m->node, spare, .is_inline = true}, p, "Let a spare take its place.");
    struct buf line = {0};
    member_print_replacement(gid, m->id, "HOST:PORT", &line);
    struct remedy *r = remedy_add(
        p, REMEDY_ADD_MACHINE, NULL,
        "Start a new node on a machine without another member of the group, and run this with its HOST:PORT.");
    remedy_set_template(r, "%s", buf_string(&line));
    buf_release(&line);
}

/* ---- a silent machine ---- */

/* Scripts run the commands of a cluster without a policy, so those stay writes to control files. */
static void advise_members(const struct status *s, const struct status_machine *m, uint64_t spare, struct problem *p)
{
    struct buf lines = {0};
    machine_print_replacements(s, m, &lines);
    if (!lines.len)
        return;
    struct departure d = {m->node, spare, .is_inline = true};
    bool has_command = spare && advise_departure(s, d, p, IF_LOST ", replace it.");
    bool reinstalled = machine_is_reinstalled(s, m);
    struct remedy *r =
        remedy_add(p, reinstalled ? REMEDY_RUN : REMEDY_ADD_MACHINE, NULL, "%s %s.", has_command ? "Or" : IF_LOST ",",
                   reinstalled ? "copy the data there group by group"
                               : "start rgkvd on another machine, and run this with its HOST:PORT");
    r->loses_data = may_have_last_copy(s, m->node);
    (reinstalled ? remedy_set_script : remedy_set_template)(r, "%s", buf_string(&lines));
    buf_release(&lines);
}

/* Adds the last remedies for a machine whose copies no other machine can take. */
static void advise_new_machine(const struct status *s, uint64_t node, struct problem *p)
{
    advise_token(s, p, IF_LOST ", connect another machine.");
    advise_departure(s, (struct departure){node, .force = true, .is_inline = true}, p,
                     "If you have no other machine, continue with fewer copies.");
}

static void advise_without_spare(const struct status *s, const struct fleet *f, uint64_t node, struct problem *p)
{
    uint64_t beside = fleet_spare_beside_member(f, node);
    buf_printf(&p->detail, "No spare can replace it%s.",
               f->growth->mode == GROWTH_OFF ? "" : ", and no other machine can take its copies");
    if (beside)
        buf_printf(&p->detail, " The spare %s is on a machine that has a member already.", fleet_addr(f, beside));
    advise_new_machine(s, node, p);
}

static void advise_drain(const struct status *s, uint64_t node, struct healing h, struct problem *p)
{
    if (h.needed_bytes) {
        buf_printf(&p->detail, "The other machines lack %s for its copies.", phrase_bytes(h.needed_bytes).text);
        advise_deleting(s, node, p);
        advise_new_machine(s, node, p);
        return;
    }
    if (fleet_of(s->view, s->plan, s->now_us).stored->policy.heal_s)
        buf_printf(&p->detail, "Its copies go to the other machines in %s.", phrase_duration(h.left_us).text);
    else
        buf_printf(&p->detail, "Healing is off.");
    advise_removal(s, node, p, IF_LOST ", remove it now.");
}

/* Adds the remedies for a machine that is leaving. Unless something blocks that, nothing else is left to do. */
static void advise_on_departure(const struct status *s, const struct fleet *f, uint64_t node, struct problem *p)
{
    struct buf lines = {0};
    size_t before = p->detail.len;
    uint64_t spare = fleet_print_obstacle(f, node, &p->detail, &lines);
    if (p->detail.len == before)
        remedy_add(p, REMEDY_WAIT, NULL, IF_LOST ", wait until it has left.");
    else if (lines.len)
        remedy_set_script(remedy_add(p, REMEDY_RUN, NULL, "Remove the member that waits."), "%s", buf_string(&lines));
    else if (!spare || !advise_departure(s, (struct departure){node, spare}, p, "Choose another successor."))
        advise_new_machine(s, node, p);
    buf_release(&lines);
}

static void advise_healing(const struct status *s, const struct fleet *f, uint64_t node, struct healing h,
                           struct problem *p)
{
    const char *spare = fleet_addr(f, h.spare);
    switch (h.state == HEALING_OFF && !h.spare ? HEALING_NO_SPARE : h.state) {
    case HEALING_NOT_NEEDED:
        buf_printf(&p->detail, "It is not replaced while a leader hears it.");
        return;
    case HEALING_STEP_WAITS: /* judge_growth.c has the advice. */
        return;
    case HEALING_NO_MAJORITY:
        buf_printf(&p->detail, "It cannot be replaced until all its groups have a quorum.");
        return;
    case HEALING_NO_SPARE:
        advise_without_spare(s, f, node, p);
        return;
    case HEALING_NO_ROOM:
        buf_printf(&p->detail, "The spare %s cannot replace it before it has %s free.", spare,
                   phrase_bytes(h.needed_bytes).text);
        advise_free_space(p, spare);
        advise_new_machine(s, node, p);
        return;
    case HEALING_PORT_CLOSED:
        buf_printf(&p->detail, "The spare %s cannot replace it before its TCP port %s is open.", spare,
                   addr_port(spare));
        remedy_add(p, REMEDY_FIX_NETWORK, spare, "Open that port in the firewall.");
        return;
    case HEALING_RUNS:
        buf_printf(&p->detail, "It is being %s%s.", h.spare ? "replaced by " : "removed", spare);
        advise_on_departure(s, f, node, p);
        return;
    case HEALING_DRAIN_DUE:
        advise_drain(s, node, h, p);
        return;
    case HEALING_DRAINS:
        buf_printf(&p->detail, "Its copies go to the other machines.");
        advise_on_departure(s, f, node, p);
        return;
    case HEALING_OFF:
        buf_printf(&p->detail, "Healing is off.");
        break;
    case HEALING_DUE:
        buf_printf(&p->detail, "The spare %s replaces it in %s.", spare, phrase_duration(h.left_us).text);
        break;
    }
    /* A joining member cannot be replaced. After its removal the spare fills the gap by itself. */
    if (fleet_role(f, node) == ROLE_COPYING ||
        !advise_departure(s, (struct departure){node, h.spare}, p, IF_LOST ", replace it now."))
        advise_departure(s, (struct departure){node, .force = true}, p, IF_LOST ", remove it.");
}

void advise_replacement(struct status *s, const struct status_machine *m, struct problem *p)
{
    struct fleet f = fleet_of(s->view, s->plan, s->now_us);
    f.offered = s->offered;
    struct healing h = fleet_healing(&f, m->node);
    if (stuck_for_machine(s, m->node))
        h = (struct healing){HEALING_NO_MAJORITY};
    if (has_policy(&f) || h.state == HEALING_RUNS || h.state == HEALING_DRAINS)
        advise_healing(s, &f, m->node, h, p);
    else
        advise_members(s, m, h.spare, p);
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
    if (spare && p->detail.len)
        buf_put_u8(&p->detail, ' ');
    if (spare)
        buf_printf(&p->detail, "The %s %s gets a copy when it has %s free.",
                   f.growth->mode == GROWTH_OFF ? "spare" : "machine", fleet_addr(&f, spare),
                   phrase_bytes(needed_bytes).text);
    advise_token(s, p, spare ? "Free space there, or connect another machine." : sentence);
}

static void note_one_disk(struct status *s, const struct ctrl_group *g, const struct ctrl_member *voter)
{
    struct problem *p =
        problem_add(&s->problems, PROBLEM_ONE_DISK, voter->addr, "writes rest on one disk, that of %s", voter->addr);
    if (g->n == 1) {
        advise_growth(s, g, p, "Connect two more machines.");
    } else if (g->n == 2) {
        buf_printf(&p->detail, "%s copies them without a vote, because two voters would stop if either failed.",
                   g->members[voter == g->members].addr);
        advise_growth(s, g, p, "Connect a third machine.");
    } else {
        buf_printf(&p->detail, "That ends when two other machines have caught up.");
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
    buf_printf(&p->detail, "It can replace no machine until rgkvd runs there.");
    advise_removal(s, m->node, p, IF_LOST ", remove it.");
}

static void reword_silent_spare(const struct status *s, const struct status_machine *m, struct problem *p)
{
    buf_clear(&p->text);
    buf_printf(&p->text, "%s is unused, and has been silent for %s", m->addr,
               phrase_duration(roster_silent_us(s, m)).text);
    buf_clear(&p->detail);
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
        if (f->stored->policy.copies)
            buf_printf(&p->detail, "After `rgkvfs grow on` the cluster uses them by itself.");
        struct remedy *r =
            remedy_add(p, REMEDY_RUN, NULL, "They can form another group, for more capacity and speed%s.",
                       spares == size ? ". No spare is then left for healing" : "");
        remedy_put_words(r, "rgkvfs join %lu%s", unused_gid(s->view), buf_string(&addrs));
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
    if (s->view->n_groups && !needs_spare && !stuck_for_group(s, 0) && f.growth->mode == GROWTH_OFF)
        offer_group(s, &f);
}
