/* The reports that the user of `rgkvfs recover` reads and confirms. */
#include <inttypes.h>

#include "client/recover/plan.h"

void recover_print_machine(const struct recover_machine *m, struct buf *out)
{
    if (m->host[0])
        buf_printf(out, "%s (%s)", m->host, m->addr);
    else
        buf_printf(out, "%s", m->addr);
}

static void print_around(const char *before, const struct recover_machine *m, const char *after, struct buf *out)
{
    buf_printf(out, "%s", before);
    recover_print_machine(m, out);
    buf_printf(out, "%s", after);
}

/* ---- the copies of a group ---- */

static void print_condition(const struct copy_state *c, struct buf *out)
{
    const struct copy_findings *f = &c->found;
    if (f->defect || c->is_removed) {
        buf_printf(out, "cannot continue: %s", f->defect ? copy_defect_phrase(f->defect) : "it is no member any more");
        return;
    }
    buf_printf(out, "%s term %" PRIu64 ", entry %" PRIu64, c->is_old ? "an old copy up to" : "reaches", f->reach.term,
               f->reach.index);
    if (raft_entry_is_before(f->reach, f->promise))
        buf_printf(out, "; its log is damaged after that");
    else if (f->log_is_damaged)
        buf_printf(out, "; its log is damaged before that");
    if (f->table_is_damaged)
        buf_printf(out, "; its table is damaged");
    if (c->needs_lost_block)
        buf_printf(out, "; halted at a bad block");
    if (c->lacks_space)
        buf_printf(out, "; its disk is full");
}

static void print_copies(const struct recover_census *c, const struct group_recovery *g, struct buf *out)
{
    for (struct copy_at at = {0}; recover_next_copy(c, g, &at);) {
        print_around("    ", at.machine, ": ", out);
        print_condition(at.copy, out);
        if (g->survivor.copy && at.copy->history < g->survivor.copy->history)
            buf_printf(out, "; it has missed the latest recovery");
        buf_printf(out, "\n");
    }
    ARRAY_FOR_EACH(const struct missing_member, m, g->missing, g->n_missing)
        print_around("    ", m->machine, m->machine->state.node ? ": reinstalled\n" : ": unreachable\n", out);
}

/* Says which changes of a reachable copy the survivor lacks. The copy may be the survivor itself, if its log is cut. */
static void print_lost_changes(const struct copy_at *at, const struct copy_state *survivor, struct buf *out)
{
    const uint64_t last = at->copy->found.change.index, reach = survivor->found.reach.index;
    const bool is_comparable = recover_copies_are_comparable(at->copy, survivor);
    if (is_comparable && last == reach + 1)
        buf_printf(out, "  LOST: one later change");
    else if (is_comparable && last > reach)
        buf_printf(out, "  LOST: up to %" PRIu64 " later changes", last - reach);
    else
        buf_printf(out, "  MAY BE LOST: later changes");
    print_around(" on ", at->machine,
                 at->copy == survivor ? ", whose log is cut off at the damage.\n" : ". Its copy stays on its disk.\n",
                 out);
}

static void print_losses(const struct recover_census *c, const struct group_recovery *g, struct buf *out)
{
    const struct copy_state *survivor = g->survivor.copy;
    const size_t before = out->len;
    for (struct copy_at at = {0}; !g->has_all_changes && recover_next_copy(c, g, &at);)
        if (at.copy->found.defect != DEFECT_GONE && recover_copy_is_ahead(at.copy, survivor))
            print_lost_changes(&at, survivor, out);
    if (g->has_all_changes)
        buf_printf(out, "  The chosen copy has all acknowledged changes.\n");
    else if (g->n_missing || out->len == before)
        print_around(g->gid ? "  MAY BE LOST: changes of files that " : "  MAY BE LOST: changes of settings that ",
                     g->survivor.machine, " has missed.\n", out);
    if (survivor->needs_lost_block)
        buf_printf(out,
                   "  LOST: the bad block, unless another copy has it. Reading it fails until it is overwritten.\n");
    if (survivor->found.table_is_damaged)
        buf_printf(out, "  LOST: the files in the damaged parts of its table.\n");
}

/* ---- one group ---- */

static void print_unusable(const struct recover_machine *m, struct buf *out)
{
    print_around(" is down, and ", m, "", out);
    if (!m->state.node)
        buf_printf(out, " has stopped answering. Run this command again.\n");
    else
        buf_printf(out, " has a data format from before release %s. Upgrade the nodes first: see rgkv-one-stop(7).\n",
                   FLOOR_RELEASE);
}

static void print_no_copy(const struct recover_census *c, const struct group_recovery *g, struct buf *out)
{
    buf_printf(out, " is down, and no copy can continue.\n");
    print_copies(c, g, out);
    buf_printf(out, "  Start any other machine that has a copy. If there is none, ");
    if (g->gid)
        buf_printf(out,
                   "give up ALL FILES of the group, and restore\n  them from a backup: echo %" PRIu64 " %" PRIu64
                   " > /mnt/kv/.ctrl/abandon\n",
                   g->gid, g->gid);
    else
        buf_printf(out, "restore a backup into a new cluster.\n");
}

static void print_group(const struct recover_census *c, const struct group_recovery *g, struct buf *out)
{
    if (g->gid)
        buf_printf(out, "Group %" PRIu64, g->gid);
    else
        buf_printf(out, "The controller");
    switch (g->verdict) {
    case RECOVER_WORKS:
        buf_printf(out, " works, and is left alone.\n");
        return;
    case RECOVER_STARTS:
        print_around(" is still starting on ", g->blocker, ". Wait, and run this command again.\n", out);
        return;
    case RECOVER_UNINSPECTED:
        print_around(" is down, and the disk of ", g->blocker, " hangs. Switch that machine off first.\n", out);
        return;
    case RECOVER_HAS_QUORUM:
        buf_printf(out, " has enough healthy copies, and is left alone. If it stays down, check the network between "
                        "its machines.\n");
        return;
    case RECOVER_UNUSABLE:
        print_unusable(g->blocker, out);
        return;
    case RECOVER_IS_HEARD:
        print_around(" is left alone: ", g->blocker,
                     " is not lost, because other nodes reach it. Run this command on one of those machines.\n", out);
        return;
    case RECOVER_NO_COPY:
        print_no_copy(c, g, out);
        return;
    case RECOVER_NEEDS_SPACE:
    case RECOVER_NEEDS_NAMES:
    case RECOVER_CONTINUES:
        print_around(" is down, and can continue on ", g->survivor.machine,
                     g->verdict == RECOVER_NEEDS_SPACE ? " after you have freed some space there.\n" : ".\n", out);
        print_copies(c, g, out);
        print_losses(c, g, out);
    }
}

/* ---- all groups ---- */

static bool is_given_up(const struct recover_plan *p, const struct recover_machine *machine)
{
    ARRAY_FOR_EACH(const struct group_recovery, g, p->groups, p->n)
        ARRAY_FOR_EACH(const struct missing_member, m, g->missing, g->n_missing)
            if (m->machine == machine && !machine->has_answered && g->verdict >= RECOVER_NEEDS_NAMES)
                return true;
    return false;
}

void recover_plan_print_lost(const struct recover_census *c, const struct recover_plan *p, struct buf *out)
{
    const size_t before = out->len;
    ARRAY_FOR_EACH(const struct recover_machine, m, c->machines, c->n_machines)
        if (is_given_up(p, m))
            buf_printf(out, "%s%s", out->len > before ? "," : "", m->addr);
}

static bool has_survivor(const struct recover_plan *p, const struct recover_machine *machine)
{
    ARRAY_FOR_EACH(const struct group_recovery, g, p->groups, p->n)
        if (g->survivor.machine == machine && g->verdict >= RECOVER_NEEDS_NAMES)
            return true;
    return false;
}

/* Says when the lost machines may start again. Nothing on their disks shows that they were given up, so they serve
 * whenever they have a quorum of their own, until a survivor informs them. */
static void print_return(const struct recover_census *c, const struct recover_plan *p, struct buf *out)
{
    unsigned survivors = 0;
    ARRAY_FOR_EACH(const struct recover_machine, m, c->machines, c->n_machines)
        if (has_survivor(p, m))
            print_around(survivors++ ? ", " : "Afterwards, start them only while they can reach ", m, "", out);
    buf_printf(out, ".\nOtherwise they may form a second cluster, which serves old files, and whose writes this "
                    "cluster never receives.\n");
}

void recover_plan_print(const struct recover_census *c, const struct recover_plan *p, struct buf *out)
{
    unsigned lost = 0;
    ARRAY_FOR_EACH(const struct group_recovery, g, p->groups, p->n)
        print_group(c, g, out);
    if (recover_plan_loses_nothing(p))
        buf_printf(out, "\nNothing is lost.\n");
    ARRAY_FOR_EACH(const struct recover_machine, m, c->machines, c->n_machines)
        if (is_given_up(p, m))
            print_around(lost++ ? ", " : "\nThese machines must stay off until the recovery has ended: ", m, "", out);
    if (!lost)
        return;
    buf_printf(out, ".\n");
    print_return(c, p, out);
    buf_printf(out, "If they run a release before %s, upgrade them first, because this cluster refuses such nodes.\n",
               FLOOR_RELEASE);
    buf_printf(out, "If you can start them now, or if only their network has failed, repair that instead.\n");
}

/* ---- other reports ---- */

void recover_plan_print_discards(const struct recover_census *c, const struct recover_plan *p, struct buf *out)
{
    static const char *const fates[] = {
        [DISCARD_REFUSED] = " stays, because its group is down and may need it.\n",
        [DISCARD_GROUP_WORKS] = " will be deleted.\n",
        [DISCARD_GROUP_IS_GONE] = " will be deleted. The cluster no longer has that group, so this may be the LAST "
                                  "COPY of its files.\n",
    };
    for (struct copy_at at = {0}; recover_census_next_copy(c, &at);) {
        const enum discard_verdict verdict = recover_judge_discard(p, &at);
        char group[32];
        if (verdict == DISCARD_NOT_ASKED)
            continue;
        buf_printf(out, "The old copy of %s", ctrl_group_name(at.copy->gid, group));
        print_around(" on ", at.machine, fates[verdict], out);
    }
}

void recover_print_clusters(const struct recover_census *c, struct buf *out)
{
    buf_printf(out, "Nodes of several clusters answer:\n");
    ARRAY_FOR_EACH(const struct recover_machine, m, c->machines, c->n_machines)
        if (m->state.cluster) {
            print_around("    ", m, ": ", out);
            buf_printf(out, "cluster %016" PRIx64 "\n", m->state.cluster);
        }
    buf_printf(out, "Nothing was changed. Run this command with --cluster=ADDRESS, and give one machine of the cluster "
                    "that you mean.\n");
}
