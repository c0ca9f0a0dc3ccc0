/* Administrators who run `rgkvfs recover`, as fuse/cli/admin/recover.c does. They name the machines that are dead or
 * cut off, take their time to confirm, and are sometimes interrupted. */
#include <limits.h>

#include "tests/sim/recover/model.h"

static void send(void *arg, const char *addr, const struct msg *m)
{
    const struct recover_admin *a = arg;
    const unsigned to = sim_machine_at(a->sim, addr);
    struct buf frame = {0};
    ASSERT(to != UINT_MAX);
    msg_encode(m, &frame);
    network_send(a->sim, SIM_MACHINES_MAX + a->caller->index, to, buf_bytes(&frame));
    buf_release(&frame);
}

static void receive(struct sim *s, struct sim_caller *c, unsigned from, const struct msg *m)
{
    for (unsigned i = 0; s->recovery && i < s->recovery->n_admins; i++) {
        struct recover_admin *a = &s->recovery->admins[i];
        if (a->caller == c && a->run.ticket)
            recover_run_receive(&a->run, s->machines[from].addr, m, s->now_us);
    }
}

void admins_begin(struct sim *s)
{
    s->recovery->n_admins = draw(s, 3) && !s->recovery->focus ? 1 : 2;
    ARRAY_FOR_EACH(struct recover_admin, a, s->recovery->admins, s->recovery->n_admins) {
        *a = (struct recover_admin){s, caller_add(s)};
        a->caller->on_frame = receive;
    }
}

static void begin_run(struct sim *s, struct recover_admin *a)
{
    a->run = (struct recover_run){(uint64_t)draw(s, UINT32_MAX) << 32 | 1, send, a};
    for (unsigned i = 0; i < s->n_controllers; i++)
        recover_census_add(&a->run.census, s->machines[i].addr);
}

static void end_run(struct sim *s, struct recover_admin *a)
{
    sim_trace(s, "admin %u ends in phase %d after %u of %u orders", a->caller->index, a->run.phase, a->run.n_obeyed,
              a->run.n_orders);
    recover_plan_release(&a->plan);
    recover_run_release(&a->run);
    *a = (struct recover_admin){s, a->caller, .next_us = s->now_us + draw(s, 1000000)};
}

/* ---- the plan ---- */

static unsigned machines_with_state(const struct sim *s, const struct recover_census *c)
{
    unsigned machines = 0;
    ARRAY_FOR_EACH(const struct recover_machine, m, c->machines, c->n_machines)
        machines |= (m->state.node != 0) << sim_machine_at(s, m->addr);
    return machines;
}

/* Notes what the administrator reads about a group, and does what the report advises. */
static void read_verdict(struct sim *s, const struct recover_admin *a, const struct group_recovery *g)
{
    struct sim_recovery *r = s->recovery;
    sim_trace(s, "admin %u: group %lu has verdict %d, blocker %s, survivor %lu, all changes %d", a->caller->index,
              g->gid, g->verdict, g->blocker ? g->blocker->addr : "none",
              g->survivor.copy ? g->survivor.copy->member : 0, g->has_all_changes);
    if (g->verdict == RECOVER_NEEDS_SPACE)
        troubles_free_space(s, &s->machines[sim_machine_at(s, g->survivor.machine->addr)]);
    for (unsigned i = 0; g->verdict == RECOVER_NO_COPY && i < s->n_machines; i++)
        troubles_bring_back(s, i);
    if (g->verdict != RECOVER_CONTINUES)
        return;
    ASSERT(r->n_confirmed < ORDERS_KNOWN_MAX);
    r->confirmed[r->n_confirmed++] = (struct confirmed){a->run.ticket,
                                                        g->gid,
                                                        s->now_us,
                                                        g->survivor.copy->found.reach,
                                                        g->has_all_changes,
                                                        known_group(s, g->gid)->choices,
                                                        machines_with_state(s, &a->run.census)};
}

static void make_plan(struct sim *s, struct recover_admin *a)
{
    const unsigned away = s->recovery->dead | s->recovery->cut_off;
    ARRAY_FOR_EACH(const struct sim_machine, m, s->machines, s->n_machines)
        if (a->discards ? m == a->discards : away >> m->index & 1)
            recover_census_name(&a->run.census, bytes_str(m->addr));
    recover_plan(&a->run.census, &a->plan);
    ARRAY_FOR_EACH(const struct group_recovery, g, a->plan.groups, a->plan.n)
        read_verdict(s, a, g);
    for (unsigned i = 0; recover_plan_count(&a->plan, RECOVER_WORKS) == a->plan.n && i < s->n_machines; i++)
        troubles_free_space(s, &s->machines[i]); /* As `status` advises next. */
    if (a->discards)
        recover_run_discard(&a->run, &a->plan, s->now_us);
    else if (recover_plan_count(&a->plan, RECOVER_CONTINUES))
        a->next_us = s->now_us + (draw(s, 3) ? 0 : draw(s, 8000000));
    else
        end_run(s, a);
}

static void step(struct sim *s, struct recover_admin *a)
{
    if (a->run.phase == RECOVER_SURVEYED)
        recover_run_confirm(&a->run, &a->plan, s->now_us);
    recover_run_tick(&a->run, s->now_us);
    if (a->run.phase == RECOVER_STUCK) /* The command advises to check that machine's free space. */
        troubles_free_space(
            s, &s->machines[sim_machine_at(s, a->run.census.machines[a->run.orders[a->run.n_obeyed].machine].addr)]);
    if (a->run.phase == RECOVER_SURVEYED)
        make_plan(s, a);
    else if (a->run.phase >= RECOVER_DONE || troubles_draw_mishap(s, a->run.n_obeyed ? 8 : 200))
        end_run(s, a);
}

void admins_tick(struct sim *s, bool has_cause)
{
    ARRAY_FOR_EACH(struct recover_admin, a, s->recovery->admins, s->recovery->n_admins) {
        if (s->now_us >= a->next_us && !a->run.ticket && has_cause && draw(s, 2))
            begin_run(s, a);
        if (s->now_us >= a->next_us && a->run.ticket)
            step(s, a);
    }
}

void admins_discard(struct sim *s, const struct sim_machine *m)
{
    struct recover_admin *a = s->recovery->admins;
    if (a->run.ticket)
        return;
    begin_run(s, a);
    a->discards = m;
}

bool admins_have_plan(const struct sim *s) { return s->recovery->admins[0].plan.n || s->recovery->admins[1].plan.n; }

void admins_stop(struct sim *s)
{
    ARRAY_FOR_EACH(struct recover_admin, a, s->recovery->admins, s->recovery->n_admins)
        if (a->run.ticket)
            end_run(s, a);
}
