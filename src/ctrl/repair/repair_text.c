#include "ctrl/repair/repair_text.h"

#include <inttypes.h>

#include "base/array.h"
#include "ctrl/plan/plan_state.h"
#include "ctrl/verify/verify_text.h"

static const struct {
    const char *word, *says;
} causes[DAMAGE_CAUSE_COUNT] = {
    [DAMAGE_IO_ERRORS] = {"io_errors", "has met input/output errors on its disk"},
    [DAMAGE_NO_ROOM] = {"no_room", "ran full, and can only come back with a new copy"},
    [DAMAGE_CORRUPT] = {"corrupt", "has damaged files on its disk"},
};

static const struct {
    const char *repair, *step, *says;
} stages[] = {
    [REPAIR_IMPOSSIBLE] = {"impossible", "none", "its copy is kept, because no majority of the members is sound"},
    [REPAIR_NEEDS_REQUEST] = {"possible", "none", NULL},
    [REPAIR_NEEDS_FORCE] = {"risky", "none", "its copy is kept, because there is no spare and no room for a new copy"},
    [REPAIR_AWAITS_TURN] = {"running", "waits", "another member is replaced first"},
    [REPAIR_AWAITS_MEMBER] = {"running", "waits", "its repair waits until the member answers"},
    [REPAIR_AWAITS_OTHERS] = {"running", "waits", VERIFY_REPAIR_WAITS},
    [REPAIR_AWAITS_MENDS] = {"running", "waits", "its repair waits until the other members have no bad blocks"},
    [REPAIR_AWAITS_RETRY] = {"running", "waits", "its repair waits for the next verification of the group"},
    [REPAIR_MEMBERS_DIFFER] = {"impossible", "none", "its copy is kept, because the members differ"},
    [REPAIR_AUDITS] = {"running", "verifies", "the group is being verified for its repair"},
    [REPAIR_REPLACES] = {"running", "copies", "it is being replaced"},
};

void repair_print_damage(const struct fleet *f, const struct copy_damage *d, struct buf *out)
{
    struct ctrl_group g;
    char name[32];
    const char *stage = stages[repair_stage(f, d)].says;
    buf_printf(out, "member %" PRIu64 " of %s on %s %s", d->member, ctrl_group_name(d->gid, name),
               damage_member(f->view, d, &g)->addr, causes[d->cause].says);
    if (stage)
        buf_printf(out, "; %s", stage);
}

/* Prints a line for each damage in the group that the controller has yet to record. A request for a repair applies
 * only to recorded damages, so `rgkvfs repair` waits until these lines are gone. */
static void print_unrecorded(const struct fleet *f, const struct ctrl_group *g, struct buf *out)
{
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
        if (repair_unrecorded_cause(f, g, m) != DAMAGE_CAUSE_COUNT)
            buf_printf(out, "reported group=%" PRIu64 " member=%" PRIu64 " addr=%s\n", g->gid, m->id, m->addr);
}

void repair_print(const struct fleet *f, struct buf *out)
{
    const struct damages *all = f->plan->repairs.damages;
    struct ctrl_group g;
    for (unsigned i = 0; all && i < all->n; i++) {
        const struct copy_damage *d = &all->all[i];
        enum repair_stage stage = repair_stage(f, d);
        if (stage == REPAIR_CLOSED)
            continue;
        buf_printf(out, "damaged group=%" PRIu64 " member=%" PRIu64 " addr=%s repair=%s cause=%s step=%s why=\"",
                   d->gid, d->member, damage_member(f->view, d, &g)->addr, stages[stage].repair, causes[d->cause].word,
                   stages[stage].step);
        repair_print_damage(f, d, out);
        buf_printf(out, "\"\n");
    }
    for (unsigned i = 0; all && ctrl_view_group_at(f->view, i, &g); i++)
        print_unrecorded(f, &g, out);
}

bool repair_refuses_without_force(const struct fleet *f, struct buf *why)
{
    const struct verify_record *r = f->plan->verification.record;
    const struct damages *all = f->plan->repairs.damages;
    const struct copy_damage *risky = NULL;
    char name[32];
    ARRAY_FOR_EACH(const struct copy_damage, d, all->all, all->n) {
        enum repair_stage stage = repair_stage(f, d);
        if (stage == REPAIR_NEEDS_REQUEST)
            return false;
        risky = stage == REPAIR_NEEDS_FORCE ? d : risky;
    }
    for (unsigned i = 0; r && i < r->n_findings; i++) {
        const struct verify_finding *x = &r->findings[i];
        if (x->fault == FAULT_DIFFERS && !x->repair && verify_finding_member(f->view, x) &&
            verify_can_repair(r, ctrl_view_group(f->view, x->gid)))
            return false;
    }
    if (risky)
        buf_printf(why, "%s has no room for a new copy. `repair force` " REPAIR_RISK,
                   ctrl_group_name(risky->gid, name));
    return risky != NULL;
}
