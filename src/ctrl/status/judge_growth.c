#include "ctrl/status/judge_growth.h"

#include "base/quote.h"
#include "ctrl/plan/plan_room.h"
#include "ctrl/status/fleet_advice.h"
#include "ctrl/status/members.h"
#include "ctrl/status/phrase.h"

enum growth_mode status_growth_mode(const struct status *s)
{
    return s->plan ? fleet_of(s->view, s->plan, s->now_us).growth->mode : GROWTH_OFF;
}

bool status_balances_group(const struct status *s, uint64_t gid)
{
    const struct growth_step *running = fleet_of(s->view, s->plan, s->now_us).growth->running;
    for (const struct growth_step *step = running; step < running + SLOT_COUNT; step++)
        if (step->kind == STEP_REPLACE && step->reason != REASON_DRAIN && step->gid == gid)
            return true;
    return false;
}

void growth_advise_room(const struct status *s, struct problem *p)
{
    if (status_growth_mode(s) == GROWTH_PAUSED)
        buf_printf(&p->detail, " No files move to other machines while the balancing is paused.");
    if (status_growth_mode(s) != GROWTH_ON)
        return;
    buf_printf(&p->detail, " Balancing moves files away if other machines have free space.");
    advise_token(s, p, "Or connect another machine.");
}

/* ---- large directories ---- */

/* Returns the name of the shard's largest directory, or NULL if the leader has not reported it. */
static const char *largest_directory(const struct plan_leader *l, uint32_t shard)
{
    ARRAY_FOR_EACH(const struct ctrl_report_directory, d, l->replica->directories, l->replica->n_directories)
        if (d->fact == DIRECTORY_LARGEST && d->shard == shard)
            return d->name;
    return NULL;
}

/* A shard cannot be split, so its other directories and its snapshots count, too. */
static void note_large_shard(struct status *s, const struct plan_leader *l, uint32_t shard)
{
    const char *name = largest_directory(l, shard);
    struct problem *p = problem_add(&s->problems, PROBLEM_DIRECTORY_LARGE, NULL, "%s", "");
    if (s->plan->inventory.shows_directories && name) {
        buf_put(&p->volume, bytes_str(name));
        buf_printf(&p->text, "the directory ");
        quote_name(&p->text, buf_bytes(&p->volume));
    } else {
        buf_printf(&p->text, "a directory");
    }
    const uint64_t bytes = plan_shard_table_bytes(l, shard), bytes_max = s->outlook.group_bytes_max;
    buf_printf(&p->text, " %s the most that a group can hold (its shard %u takes %s of %s)",
               bytes > bytes_max ? "exceeds" : "nears", shard, phrase_bytes(bytes).text, phrase_bytes(bytes_max).text);
    remedy_add(p, REMEDY_FREE_SPACE, NULL,
               "Each copy of a top-level directory must fit on one disk. Delete files or snapshots, move "
               "files to another top-level directory, or connect machines with larger disks.");
}

static void judge_shards(struct status *s)
{
    uint64_t mark_bytes = s->outlook.group_bytes_max / 100 * DIRECTORY_WARNING_PERCENT;
    if (!mark_bytes || s->outlook.largest_shard_bytes < mark_bytes)
        return;
    ARRAY_FOR_EACH(const struct status_group, g, s->groups, s->n_groups) {
        struct plan_leader l = status_leader(s, g);
        for (uint32_t shard = 0; shard < s->view->nshards; shard++)
            if (s->view->shards[shard].holder == g->group.gid && plan_shard_table_bytes(&l, shard) >= mark_bytes)
                note_large_shard(s, &l, shard);
    }
}

/* ---- steps that cannot begin ---- */

/* Skips a silent machine, because the advice of its own problem already says how much room is lacking. */
static void judge_drain(struct status *s, const struct fleet *f, const struct status_machine *m)
{
    const struct machine_record *record = machines_record(f->stored, m->node);
    if (!m->up || !record || !record->drains || f->growth->running[SLOT_DATA].kind)
        return;
    struct drain_forecast drain = growth_forecast_drain(f, m->node);
    if (drain.verdict != DRAIN_LACKS_ROOM && drain.verdict != DRAIN_LACKS_MACHINE)
        return;
    struct problem *p = problem_add(&s->problems, PROBLEM_DRAIN_BLOCKED, m->addr, "%s cannot leave: ", m->addr);
    if (drain.verdict == DRAIN_LACKS_ROOM)
        buf_printf(&p->text, "the other machines lack %s for its copies", phrase_bytes(drain.missing_bytes).text);
    else
        buf_printf(&p->text, "too few healthy machines would be left for its copies");
    struct remedy *r =
        remedy_add(p, REMEDY_RUN, NULL, "%s, or connect another machine. To let it stay, run:",
                   drain.verdict == DRAIN_LACKS_ROOM ? "Free some space" : "Start or repair the other machines");
    remedy_set_script(r, "echo keep %s > .ctrl/machines", m->addr);
}

static void note_blockage(struct status *s, const struct fleet *f)
{
    const char *addr = fleet_addr(f, s->outlook.blockage.node);
    struct problem *p = problem_add(&s->problems, PROBLEM_BALANCE_BLOCKED, addr,
                                    "no directory can move to the free disks: %s lacks %s during the move", addr,
                                    phrase_bytes(s->outlook.blockage.missing_bytes).text);
    remedy_add(p, REMEDY_FREE_SPACE, NULL,
               "A machine that keeps a directory stores it twice while it moves. Free that much on the full machines, "
               "or connect machines until %u have enough free space.",
               f->stored->policy.copies);
}

static void note_pause(struct status *s)
{
    struct problem *p = problem_add(&s->problems, PROBLEM_GROWTH_PAUSED, NULL,
                                    "balancing is paused, because shards, members or leaders were placed by hand");
    struct remedy *r =
        remedy_add(p, REMEDY_RUN, NULL,
                   "Healing continues, but a full disk gets no relief, and a new machine gets no files. To "
                   "resume the balancing, which may undo those commands, run:");
    remedy_put_words(r, "rgkvfs grow on");
}

/* A machine without a voter does not count as lost, but its absence holds up all balancing. */
static void note_absent_joiner(struct status *s, const struct fleet *f, const struct status_machine *m)
{
    if (m->silent_us < UNREACHABLE_US || fleet_healing(f, m->node).state != HEALING_STEP_WAITS)
        return;
    struct problem *p = problem_add(&s->problems, PROBLEM_MEMBER_CHANGE, m->addr,
                                    "%s has an unfinished copy, and has been silent for %s", m->addr,
                                    phrase_duration(m->silent_us).text);
    buf_printf(&p->detail, "The copy waits for a day at most.");
    advise_removal(s, m->node, p, "If that machine is lost permanently, remove it.");
}

void judge_growth(struct status *s)
{
    struct fleet f = fleet_of(s->view, s->plan, s->now_us);
    ARRAY_FOR_EACH(const struct status_machine, m, s->machines, s->n_machines) {
        judge_drain(s, &f, m);
        note_absent_joiner(s, &f, m);
    }
    if (f.growth->mode == GROWTH_OFF)
        return;
    s->outlook = growth_outlook(&f);
    judge_shards(s);
    if (f.growth->mode == GROWTH_PAUSED)
        note_pause(s);
    else if (s->outlook.blockage.node)
        note_blockage(s, &f);
}
