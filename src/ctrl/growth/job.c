#include "ctrl/growth/job.h"

#include "base/array.h"
#include "ctrl/growth/input.h"
#include "ctrl/machines/internal.h"

#define FORECAST_GAP_US (10 * US_PER_S)
#define BACKLOG_GAP_US (10 * US_PER_S)
#define RATE_SAMPLES_MAX 240u /* The rounds of about a minute. */

/* ---- writers that outrun a copy ---- */

/* Each leader of the group measures anew, so only samples of one term are compared. */
static void sample_backlog(struct backlog_sample *b, const struct fleet *f, const struct growth_step *s)
{
    const struct ctrl_member *m = growth_step_joiner(f->view, s);
    struct plan_leader l =
        m ? plan_leader(f->plan, ctrl_view_group(f->view, s->gid), f->now_us) : (struct plan_leader){0};
    struct progress p;
    if (!m || !plan_progress_of_member(&l, m->id, &p) || !fleet_hears(f, m->node)) {
        *b = (struct backlog_sample){0};
        return;
    }
    bool is_comparable = b->member == m->id && b->term == l.replica->term;
    if (is_comparable && f->now_us < b->at_us + BACKLOG_GAP_US)
        return;
    uint64_t left_bytes = p.total_bytes - p.done_bytes;
    bool is_outrun = is_comparable && p.total_bytes > b->total_bytes && left_bytes >= b->left_bytes;
    *b = (struct backlog_sample){m->id, l.replica->term, f->now_us, p.total_bytes, left_bytes, is_outrun};
}

bool job_is_outrun(const struct job_watch *w, uint64_t member)
{
    for (unsigned slot = 0; slot < SLOT_COUNT; slot++)
        if (w->backlogs[slot].member == member)
            return w->backlogs[slot].is_outrun;
    return false;
}

/* ---- the estimate ---- */

/* The sum of all moves and new members. A member that its leader has not heard yet counts with the whole group. */
static struct progress running_copies(const struct fleet *f)
{
    struct progress sum = {0};
    plan_progress_of_moves(f->plan, &sum);
    ARRAY_FOR_EACH(const struct ctrl_group, g, f->view->groups, f->view->n_groups)
        ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n) {
            if (m->state != CTRL_MEMBER_JOINING)
                continue;
            const struct plan_leader l = plan_leader(f->plan, g, f->now_us);
            struct progress p = {0};
            if (!plan_progress_of_member(&l, m->id, &p) && !fleet_member_caught_up(&l, m->id))
                p.total_bytes = fleet_copy_bytes(f, &l);
            sum = progress_of(sum.done_bytes + p.done_bytes, sum.total_bytes + p.total_bytes,
                              sum.bytes_per_second + p.bytes_per_second);
        }
    return sum;
}

/* The planner leaves out missing machines and unmeasured groups, so more steps may follow once they are back. */
static void renew_forecast(struct job_watch *w, const struct fleet *f)
{
    struct layout l;
    growth_build_final_layout(f, &l);
    w->later = forecast_steps(&l, f->growth->mode == GROWTH_ON);
    ARRAY_FOR_EACH(const struct layout_group, g, l.groups, l.n_groups)
        w->later.is_partial |= !g->is_measured;
    ARRAY_FOR_EACH(const struct layout_disk, d, l.disks, l.n_disks)
        w->later.is_partial |= d->use == USE_ALL && !d->is_healthy;
    w->forecast_after = f->growth->running[SLOT_DATA];
    w->forecast_due_us = f->now_us + FORECAST_GAP_US;
    layout_release(&l);
}

/* The status shows the running step's time at its present rate, and the whole job must not seem shorter. */
static uint64_t time_left_us(const struct job_watch *w, const struct progress *now, const struct job_estimate *e)
{
    uint64_t all_us, running_us;
    if (!progress_left_us(&(struct progress){0, e->left_bytes, (uint64_t)MIN(w->bytes_per_second, 1e18)}, &all_us))
        return 0;
    if (progress_left_us(now, &running_us))
        all_us = MAX(all_us, running_us);
    return all_us + (uint64_t)e->steps * GROWTH_REST_US;
}

void job_follow(struct job_watch *w, const struct fleet *f)
{
    const struct growth_step *running = f->growth->running;
    const struct progress now = running_copies(f);
    for (unsigned slot = 0; slot < SLOT_COUNT; slot++)
        sample_backlog(&w->backlogs[slot], f, &running[slot]);
    if (f->now_us >= w->forecast_due_us || !growth_step_eq(&w->forecast_after, &running[SLOT_DATA]))
        renew_forecast(w, f);
    if (now.bytes_per_second && running[SLOT_DATA].kind) {
        w->rate_samples = MIN(w->rate_samples + 1, RATE_SAMPLES_MAX);
        w->bytes_per_second += ((double)now.bytes_per_second - w->bytes_per_second) / w->rate_samples;
    }
    struct job_estimate e = {.steps = w->later.steps + (running[SLOT_DATA].kind != STEP_NONE) +
                                      (running[SLOT_ASIDE].kind != STEP_NONE),
                             .left_bytes = now.total_bytes - now.done_bytes + w->later.bytes,
                             .is_partial = w->later.is_partial};
    e.left_us = time_left_us(w, &now, &e);
    w->estimate = e.steps ? e : (struct job_estimate){0};
    w->rate_samples = e.steps ? w->rate_samples : 0;
}
