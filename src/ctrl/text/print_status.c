/* The details: the text of `rgkvfs status --verbose`. The state comes first, then what to do, then the groups. */
#include <stdio.h>

#include "ctrl/status/phrase.h"
#include "ctrl/plan/plan_progress.h"
#include "ctrl/status/backups.h"
#include "ctrl/status/fleet_advice.h"
#include "ctrl/status/members.h"
#include "ctrl/status/room.h"
#include "ctrl/status/roster.h"
#include "ctrl/status/snapshots.h"
#include "ctrl/status/verification.h"
#include "ctrl/text/text.h"

#define GROUP_ROW "%-8s %-8s %8s %8s %12s %10s "

/* ---- the state ---- */

static void print_steps(const struct problem *p, struct buf *out)
{
    for (unsigned i = 0; i < p->n_remedies; i++) {
        buf_printf(out, "  %u. ", i + 1);
        remedy_print(&p->remedies[i], out);
        buf_put_u8(out, '\n');
        remedy_print_commands(&p->remedies[i], COMMAND_INDENT, out);
    }
}

static void print_problem(const struct problem *p, struct buf *out)
{
    struct buf intro = {0};
    problem_print_intro(p, &intro);
    bool is_brief = !intro.len && p->n_remedies == 1 && p->remedies[0].command.len;
    buf_printf(out, "- ");
    buf_put(out, buf_bytes(&p->text));
    buf_printf(out, is_brief ? ": " : intro.len ? ". " : "");
    buf_put(out, buf_bytes(&intro));
    buf_printf(out, is_brief ? "" : "\n");
    if (p->n_remedies == 1)
        remedy_print_commands(p->remedies, is_brief ? "" : COMMAND_INDENT, out);
    else
        print_steps(p, out);
    buf_release(&intro);
}

void ctrl_print_problems(const struct problems *list, struct buf *out)
{
    problems_print_summary(list, out);
    buf_printf(out, list->n ? "\n\nneeds attention\n" : "\n");
    for (unsigned i = 0; i < list->n; i++)
        print_problem(&list->all[i], out);
}

/* ---- the cluster ---- */

static void print_placement(const struct status *s, struct buf *out)
{
    const struct ctrl_view *v = s->view;
    struct progress progress;
    buf_printf(out, "\ncluster %016lx   config %lu   placement %lu\n", v->cluster, v->config_num, v->version);
    buf_printf(out, "shards  %u of %u served", s->shards_served, v->nshards);
    if (s->shards_moving)
        buf_printf(out, ", %u moving (see .ctrl/moves)", s->shards_moving);
    else if (s->shards_served == v->nshards)
        buf_printf(out, ", settled");
    if (s->shards_moving && plan_progress_of_moves(s->plan, &progress)) {
        buf_printf(out, "\nmoved   ");
        progress_print(&progress, out);
    }
    buf_printf(out, "\n");
    moves_print_slowed(s, out);
}

/* Counts the machines in [from, to) that are up and run this release. */
static unsigned count_release(const struct status_machine *from, const struct status_machine *to, const char *version)
{
    unsigned n = 0;
    for (const struct status_machine *m = from; m < to; m++)
        n += m->up && !strcmp(m->report->version, version);
    return n;
}

static void print_releases(const struct status *s, struct buf *out)
{
    const char *before = "release ";
    ARRAY_FOR_EACH(const struct status_machine, m, s->machines, s->n_machines) {
        if (!m->up || count_release(s->machines, m, m->report->version))
            continue;
        unsigned n = count_release(m, s->machines + s->n_machines, m->report->version);
        buf_printf(out, "%s%s on %u node%s", before, m->report->version, n, n == 1 ? "" : "s");
        before = ", ";
    }
    buf_printf(out, *before == ',' ? "\n" : "");
}

static void print_roles(const struct status *s, struct buf *out)
{
    for (unsigned i = 0; i < s->n_machines; i++)
        if (s->machines[i].avoids_leading)
            buf_printf(out, "node    %s avoids leading\n", s->machines[i].addr);
}

/* ---- the table of groups ---- */

static const char *member_mark(const struct status *s, const struct status_group *g, const struct ctrl_member *m)
{
    if (!m->node)
        return "?";
    if (g->leader == m->id)
        return "*";
    ARRAY_FOR_EACH(const struct problem, p, s->problems.all, s->problems.n)
        if (problem_state(p->kind) != CLUSTER_SOUND && p->kind != PROBLEM_NEW_LEADER && !strcmp(p->machine, m->addr))
            return "!";
    return s->plan && plan_silent_us(s->plan, m->node, s->now_us) ? "!" : "";
}

static void print_group(const struct status *s, const struct status_group *g, struct buf *out)
{
    char id[24] = "ctl", spare[16] = "-", shards[32] = "-";
    bool has_totals = g->group.gid && g->leader;
    if (g->group.gid) {
        snprintf(id, sizeof(id), "%lu", g->group.gid);
        snprintf(shards, sizeof(shards), g->arriving ? "%u+%u" : "%u", g->shards, g->arriving);
    }
    if (g->voters)
        snprintf(spare, sizeof(spare), "%u", g->spare);
    buf_printf(out, GROUP_ROW, id, g->state == GROUP_UNKNOWN ? "-" : group_state_word(g->state), spare, shards,
               has_totals ? phrase_count(g->keys).text : "-", has_totals ? phrase_bytes(g->bytes).text : "-");
    for (unsigned i = 0; i < g->group.n; i++)
        buf_printf(out, " %s%s", g->group.members[i].addr, member_mark(s, g, &g->group.members[i]));
    buf_printf(out, "\n");
}

static void print_groups(const struct status *s, struct buf *out)
{
    buf_printf(out, "\n" GROUP_ROW " %s\n", "group", "state", "can lose", "shards", "files", "bytes",
               "members (* leader, ! needs attention, ? not there yet)");
    for (unsigned i = 0; i < s->n_groups; i++)
        if (s->groups[i].group.n)
            print_group(s, &s->groups[i], out);
}

void ctrl_print_status(const struct ctrl_view *v, const struct ctrl_plan *p, uint64_t now_us, struct buf *out)
{
    struct status s;
    status_init(&s, v, p, now_us);
    reword_silent_spares(&s);
    ctrl_print_problems(&s.problems, out);
    print_placement(&s, out);
    room_print_least_free(&s, out);
    room_print_lines(&s, out);
    print_releases(&s, out);
    print_roles(&s, out);
    snapshots_print_line(&s, out);
    backups_print_line(&s, out);
    verification_print_line(&s, out);
    print_groups(&s, out);
    roster_print(&s, out);
    status_release(&s);
}
