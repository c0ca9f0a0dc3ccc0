#include "ctrl/status/judge_repairs.h"

#include <inttypes.h>

#include "base/array.h"
#include "ctrl/plan/plan_state.h"
#include "ctrl/repair/old_copies.h"
#include "ctrl/repair/repair_text.h"
#include "ctrl/status/fleet_advice.h"
#include "ctrl/status/outage_advice.h"
#include "ctrl/status/phrase.h"
#include "ctrl/verify/verify_text.h"

#define REPAIRED_NOTICE_S (UINT64_C(7) * 86400)
#define REPAIRED_ADVICE "Check the disk and the memory of that machine. This notice ends after 7 days."

void advise_repair(const struct status *s, const struct ctrl_group *g, struct problem *p)
{
    const struct status_group *stuck = stuck_for_group(s, g->gid);
    if (stuck)
        advise_blocked(s, stuck, p);
    else
        remedy_put_words(remedy_add(p, REMEDY_RUN, NULL, "%s", ""), "rgkvfs repair");
}

/* Offers a second recovery if the only voter has turned out to be damaged, and an old copy could continue instead. */
static void advise_old_copy(const struct status *s, const struct ctrl_group *g, struct problem *p)
{
    const struct fleet f = fleet_of(s->view, s->plan, s->now_us);
    const struct plan_leader leader = plan_leader(s->plan, g, s->now_us);
    if (!leader.replica || plan_strength(&leader).voters != 1 || !old_copy_can_continue(&f, g))
        return;
    struct remedy *r = remedy_add(p, REMEDY_GIVE_UP_NODE, leader.node->report.addr,
                                  "To continue with an old copy, without the changes since the recovery, stop rgkvd, "
                                  "run this command, and start rgkvd again.");
    r->loses_data = r->is_inline = true;
    remedy_put_words(r, "rgkvfs recover --lost %s", r->machine);
}

void advise_unrepairable(const struct status *s, const struct ctrl_group *g, struct problem *p)
{
    const struct status_group *stuck = stuck_for_files(s);
    const struct verify_record *record = s->plan->verification.record;
    buf_printf(&p->detail, "The group has no quorum of healthy members to repair from: see rgkv-damage(7).");
    if (stuck) {
        advise_blocked(s, stuck, p);
        return;
    }
    advise_absent_members(s, g, p);
    if (record && record->running)
        remedy_add(p, REMEDY_WAIT, NULL, "Wait for the verification that is running.");
    else
        remedy_put_words(remedy_add(p, REMEDY_RUN, NULL, "Check all copies again."), "rgkvfs verify");
    advise_old_copy(s, g, p);
    struct remedy *r = remedy_add(p, REMEDY_RESTORE_BACKUP, NULL,
                                  "Copy the readable files into a new cluster, and restore the others from a backup.");
    r->loses_data = true;
}

static void advise_room(const struct status *s, const struct fleet *f, const struct ctrl_group *g, struct problem *p)
{
    struct rescue next = rescue_next(f, g);
    remedy_add(p, REMEDY_FREE_SPACE, fleet_addr(f, next.damage->node), "Free %s.",
               phrase_bytes(next.missing_bytes).text);
    if (ctrl_member_successor(g->members, g->n, next.damage->member))
        remedy_add(p, REMEDY_ADD_MACHINE, NULL, "Or replace that machine.");
    else
        advise_token(s, p, "Or connect a spare.");
    struct remedy *r = remedy_add(p, REMEDY_RUN, NULL, "This command " REPAIR_RISK ".");
    r->loses_data = true;
    remedy_put_words(r, "rgkvfs repair --force");
}

static bool is_log_only(const struct status *s, const struct ctrl_group *g, const struct copy_damage *d)
{
    const struct plan_node *n = plan_node_fresh(s->plan, d->node, s->now_us);
    const struct ctrl_report_replica *r = n ? plan_replica(n, g->gid, g->incarnation, d->member) : NULL;
    return r && r->disk_flags & DISK_LOG_ONLY;
}

static bool leads_rescue(const struct status *s, const struct ctrl_group *g, const struct copy_damage *d)
{
    const struct plan_leader leader = plan_leader(s->plan, g, s->now_us);
    return leader.replica && leader.replica->member == d->member &&
           repair_is_rescue(s->plan->repairs.damages, s->view, g);
}

static void advise(const struct status *s, const struct fleet *f, const struct ctrl_group *g, enum repair_stage stage,
                   struct problem *p)
{
    const struct status_group *stuck = stuck_for_group(s, g->gid);
    if (stage == REPAIR_IMPOSSIBLE || stage == REPAIR_MEMBERS_DIFFER) {
        advise_unrepairable(s, g, p);
    } else if (stuck) {
        advise_blocked(s, stuck, p);
    } else if (stage == REPAIR_NEEDS_FORCE) {
        advise_room(s, f, g, p);
    } else if (rescue_lacks_leader(f, g)) {
        advise_election_wait(p);
    } else if (stage == REPAIR_NEEDS_REQUEST) {
        advise_repair(s, g, p);
    } else {
        remedy_add(p, REMEDY_WAIT, NULL, "The repair needs no command.");
    }
}

static void add_open(struct status *s, const struct fleet *f, const struct copy_damage *d)
{
    struct ctrl_group g;
    enum repair_stage stage = repair_stage(f, d);
    if (stage == REPAIR_CLOSED || (old_copy_blocks_successor(f, d->member) &&
                                   problems_name(&s->problems, PROBLEM_OLD_COPY_NEEDS_SPACE, fleet_addr(f, d->node))))
        return;
    struct problem *p =
        problem_add(&s->problems, PROBLEM_REPLICA_FAULTY, damage_member(s->view, d, &g)->addr, "%s", "");
    repair_print_damage(f, d, &p->text);
    if (is_log_only(s, &g, d))
        buf_printf(&p->text, "; until the repair its log grows with each write");
    if (stage == REPAIR_AWAITS_OTHERS && leads_rescue(s, &g, d))
        buf_printf(&p->detail, "After a long absence no member can catch up from this copy: "
                               "see \"No copy is known to be intact\" in rgkv-damage(7).");
    advise(s, f, &g, stage, p);
}

static void add_failing(struct status *s, const struct fleet *f, uint64_t node, unsigned incidents)
{
    const char *addr = fleet_addr(f, node);
    const struct machine_record *m = machines_record(f->stored, node);
    struct problem *p =
        problem_add(&s->problems, PROBLEM_DISK_UNRELIABLE, addr,
                    "the disk of %s is failing: it has damaged its data %u times in 30 days", addr, incidents);
    if (machine_departs(m) && m->successor)
        buf_printf(&p->text, "; %s takes its place", fleet_addr(f, m->successor));
    else if (m && m->phase == MACHINE_REMOVED)
        buf_printf(&p->text, "; the machine has left the cluster");
    remedy_add(p, REMEDY_INSPECT, addr, "Give the machine a new disk: see \"A disk died\" in rgkv-recovery(7).");
}

static void add_repaired(struct status *s, const struct fleet *f, const struct copy_damage *d)
{
    char name[32];
    const char *addr = fleet_addr(f, d->node);
    struct problem *p = problem_add(&s->problems, PROBLEM_REPLICA_REPAIRED, addr,
                                    "the copy of %s on %s was damaged at ", ctrl_group_name(d->gid, name), addr);
    verify_print_time(d->wall_s, &p->text);
    buf_printf(&p->text, ", and has been replaced");
    remedy_add(p, REMEDY_INSPECT, NULL, REPAIRED_ADVICE);
}

static void add_mended(struct status *s, const struct fleet *f, uint64_t node)
{
    const struct plan_repairs *repairs = &s->plan->repairs;
    const char *addr = fleet_addr(f, node);
    uint64_t rows = 0, since_s = UINT64_MAX;
    ARRAY_FOR_EACH(const struct mend_incident, i, repairs->mends->all, repairs->mends->n)
        if (i->node == node && mend_age_s(i, repairs->wall_s) < REPAIRED_NOTICE_S) {
            rows += i->rows;
            since_s = MIN(since_s, i->wall_s);
        }
    struct problem *p = problem_add(&s->problems, PROBLEM_REPLICA_REPAIRED, addr,
                                    "%s has mended %" PRIu64 " bad block%s since ", addr, rows, rows == 1 ? "" : "s");
    verify_print_time(since_s, &p->text);
    remedy_add(p, REMEDY_INSPECT, NULL, REPAIRED_ADVICE);
}

static const struct copy_damage *newest_of_disk(const struct damages *all, uint64_t node)
{
    for (unsigned i = all->n; i-- > 0;)
        if (all->all[i].node == node && all->all[i].cause == DAMAGE_CORRUPT)
            return &all->all[i];
    return NULL;
}

/* For a removed machine, the notice of a failing disk ends after REPAIRED_NOTICE_S. A machine with a new disk is a new
 * node, so the old node gets no notice. */
static void add_notice(struct status *s, const struct fleet *f, uint64_t node)
{
    const struct plan_repairs *repairs = &s->plan->repairs;
    const struct copy_damage *d = newest_of_disk(repairs->damages, node);
    const struct mend_incident *i = mends_newest(repairs->mends, node);
    const bool was_damaged = d && damage_age_s(d, repairs->wall_s) < REPAIRED_NOTICE_S;
    const bool has_mended = i && mend_age_s(i, repairs->wall_s) < REPAIRED_NOTICE_S;
    const unsigned incidents = repair_incidents(f, node);
    if (!fleet_addr(f, node)[0] || fleet_is_superseded(f, node))
        return;
    if (incidents >= DAMAGES_FAILING && (was_damaged || has_mended || fleet_role(f, node) != ROLE_REMOVED))
        add_failing(s, f, node, incidents);
    else if (was_damaged && repair_stage(f, d) == REPAIR_CLOSED)
        add_repaired(s, f, d);
    else if (has_mended)
        add_mended(s, f, node);
}

void judge_repairs(struct status *s)
{
    const struct damages *all = s->plan ? s->plan->repairs.damages : NULL;
    if (!all)
        return;
    struct fleet f = fleet_of(s->view, s->plan, s->now_us);
    ARRAY_FOR_EACH(const struct copy_damage, d, all->all, all->n) {
        add_open(s, &f, d);
        if (d == newest_of_disk(all, d->node))
            add_notice(s, &f, d->node);
    }
    const struct mends *mends = s->plan->repairs.mends;
    for (unsigned i = 0; mends && i < mends->n; i++)
        if (&mends->all[i] == mends_newest(mends, mends->all[i].node) && !newest_of_disk(all, mends->all[i].node))
            add_notice(s, &f, mends->all[i].node);
    judge_bad_rows(s);
}

bool damage_retires(const struct status *s, uint64_t member)
{
    const struct damages *all = s->plan ? s->plan->repairs.damages : NULL;
    const struct copy_damage *d = all ? damages_find(all, member) : NULL;
    return d && d->state == DAMAGE_ORDERED;
}
